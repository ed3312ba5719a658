// Shows and edits the labels of an instance.

import { useState } from "preact/hooks";
import { bodyOf } from "../../api/change";
import type { Instance } from "../../api/resource";
import { EditButton } from "../../components/action-buttons";
import { TextArea } from "../../components/field";
import { asLines, parseLabels } from "../../components/label-lines";
import { dialog } from "../../components/opening";
import { Chips } from "../../components/values";
import { t } from "../../locales/tenant";

export function Labels({ view, isEditable }: { view: Instance; isEditable: boolean }) {
  const lines = asLines(view.labels ?? {});
  return (
    <dd>
      {lines.length ? <Chips texts={lines} /> : t.none} {isEditable && <EditLabels view={view} />}
    </dd>
  );
}

const EditLabels = dialog(({ view }: { view: Instance }) => {
  const [text, setText] = useState(asLines(view.labels ?? {}).join("\n"));
  return (
    <EditButton view={view} label={t.editLabels} kind="quiet" edit={(now) => bodyOf({ ...now, labels: parseLabels(text) })}>
      <TextArea label={t.labels} rows={5} placeholder="env=prod" hint={t.labelsHint} value={text} onValue={setText} />
    </EditButton>
  );
});
