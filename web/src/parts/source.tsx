// The YAML view of a form.

import { useState } from "preact/hooks";
import { t } from "../words";
import type { Draft } from "./draft";
import { Editor, type Mark } from "./editor";
import { WrongLine, manifestsFromYaml, manifestsToYaml } from "./yaml";

export function Source({ draft }: { draft: Draft }) {
  const [first] = useState(draft.manifests);
  const [text, setText] = useState(() => manifestsToYaml(first));
  const [marks, setMarks] = useState<Mark[]>([]);
  const typed = (text: string) => {
    setText(text);
    try {
      draft.write(manifestsFromYaml(text, first));
      setMarks([]);
    } catch (error) {
      draft.write(undefined);
      setMarks([error instanceof WrongLine ? { line: error.line, why: error.message } : { line: 1, why: t.yaml.other }]);
    }
  };
  return <Editor label={t.document} value={text} onValue={typed} marks={marks} />;
}
