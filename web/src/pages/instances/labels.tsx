// Shows and edits the labels of an instance.

import { useState } from "preact/hooks";
import { bodyOf, merged } from "../../api/change";
import type { Instance } from "../../api/resource";
import { ChangeButton } from "../../components/action-buttons";
import { TextArea } from "../../components/field";
import { asLines, parseLabels, type LabelMap } from "../../components/label-lines";
import { Chips } from "../../components/values";
import { t } from "../../locales/tenant";

export function Labels({ view, isEditable }: { view: Instance; isEditable: boolean }) {
  const labels = view.labels ?? {};
  const [opened, setOpened] = useState<LabelMap>({});
  const [text, setText] = useState("");
  // Only the lines that were edited are written, so that concurrent changes to other labels are preserved.
  const edit = (now: Instance) =>
    bodyOf({ ...now, labels: merged(parseLabels(asLines(opened).join("\n")), now.labels ?? {}, parseLabels(text)) });
  return (
    <dd>
      <Chips texts={asLines(labels)} />
      {!Object.keys(labels).length && t.none}{" "}
      {isEditable && (
        <ChangeButton
          view={view}
          label={t.editLabels}
          kind="quiet"
          confirm={t.save}
          onOpen={() => (setOpened(labels), setText(asLines(labels).join("\n")))}
          edit={edit}
          warns
        >
          <TextArea label={t.labels} rows={5} placeholder="env=prod" hint={t.labelsHint} value={text} onValue={setText} />
        </ChangeButton>
      )}
    </dd>
  );
}
