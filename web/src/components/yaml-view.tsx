// The YAML view of a form.

import "../pages/routes"; // Keeps the first page in one chunk.
import { useState } from "preact/hooks";
import type { Manifest } from "../api/resource";
import { t } from "../locales";
import type { Draft } from "./draft";
import { Editor, type LineMark } from "./editor";
import { LineError, manifestFromYaml, requestFromYaml, serialise } from "./yaml";

export function YamlView({ draft }: { draft: Draft }) {
  // The text follows the form fields until the user edits it.
  const [text, setText] = useState<string>();
  const [marks, setMarks] = useState<LineMark[]>([]);
  const typed = (text: string) => {
    setText(text);
    try {
      draft.write(
        draft.format === "request" ? requestFromYaml(text) : manifestFromYaml(text, (draft.document as Manifest).metadata),
      );
      setMarks([]);
    } catch (error) {
      draft.write(undefined);
      setMarks([error instanceof LineError ? { line: error.line, reason: error.message } : { line: 1, reason: t.yaml.syntax }]);
    }
  };
  return (
    <Editor
      label={draft.format === "request" ? t.requestBody : t.manifest}
      value={text ?? serialise(draft.document)}
      onValue={typed}
      marks={marks}
    />
  );
}
