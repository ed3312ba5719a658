// Shows and edits the labels of an instance.

import { useState } from "preact/hooks";
import { bodyOf, change, merged } from "../../api/change";
import type { Instance } from "../../api/resource";
import { writeSnippets } from "../../components/commands";
import { DialogButton } from "../../components/dialog";
import { TextArea } from "../../components/field";
import { t } from "../../locales/tenant";

type LabelMap = Record<string, string>;

const asLines = (labels: LabelMap) => Object.entries(labels).map(([key, value]) => `${key}=${value}`);

function parse(text: string): LabelMap {
  const lines = text.split("\n").filter((line) => line.trim());
  return Object.fromEntries(lines.map((line) => line.split(/=(.*)/, 2).map((part) => part.trim())).map(([key, value = ""]) => [key, value]));
}

export function Labels({ view, isEditable }: { view: Instance; isEditable: boolean }) {
  const labels = view.labels ?? {};
  const [opened, setOpened] = useState<LabelMap>({});
  const [text, setText] = useState("");
  // Only the lines that were edited are written, so that concurrent changes to other labels are preserved.
  const edit = (now: Instance) =>
    bodyOf({ ...now, labels: merged(parse(asLines(opened).join("\n")), now.labels ?? {}, parse(text)) });
  return (
    <dd>
      {asLines(labels).map((line) => (
        <code key={line} class="chip">
          {line}
        </code>
      ))}
      {!Object.keys(labels).length && t.none}{" "}
      {isEditable && (
        <DialogButton
          label={t.editLabels}
          kind="quiet"
          title={t.editLabels}
          confirm={t.save}
          onOpen={() => (setOpened(labels), setText(asLines(labels).join("\n")))}
          snippets={writeSnippets("instance", view.metadata.ref, edit(view))}
          task={() => change(view.metadata.ref, edit)}
        >
          <TextArea label={t.labels} rows={5} placeholder="env=prod" hint={t.labelsHint} value={text} onValue={setText} />
        </DialogButton>
      )}
    </dd>
  );
}
