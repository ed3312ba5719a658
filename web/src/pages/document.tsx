// The YAML editor for any resource. It preserves fields that no form covers, shows errors at their line, and shows concurrent changes
// before overwriting them.

import "./routes"; // Keeps the first page in one chunk.
import { useEffect, useRef, useState } from "preact/hooks";
import { Problem, create, createRequest, get, put, type Request } from "../api/call";
import { checkFields } from "../api/dry-run";
import { apiPath, nameOf } from "../api/path";
import type { Resource, Status } from "../api/resource";
import { confirmRequest } from "../components/confirmation";
import { useTask, errorMessage } from "../components/dialog";
import { Button, ErrorNotice } from "../components/button";
import { Commands, CopyButton, CodeDisclosure, createSnippets, writeSnippets, type Snippets } from "../components/commands";
import { Editor, type LineMark } from "../components/editor";
import { DeleteButton } from "../components/resource";
import { useLeaveGuard, useUrl } from "../components/router";
import { Heading } from "../components/section";
import { Explanation } from "../components/state";
import { Warnings, useWriteWarnings } from "../components/warnings";
import { t } from "../locales";
import { bodyOf, differences, type Difference } from "../api/change";
import { ConflictNotice } from "../components/conflict";
import { LineError, blankYaml, fromYaml, toYaml, fullYaml, type ParsedManifest } from "../components/yaml";
import { RetentionDialog, planRetentionChange } from "./retention";

export function Document() {
  const query = useUrl().searchParams;
  const ref = query.get("ref") ?? "";
  const isNew = query.has("new");
  const [current, setCurrent] = useState<Resource>();
  const [text, setText] = useState<string>();
  const [changed, setChanged] = useState<{ now: Resource; by: Difference[] }>();
  const [missing, setMissing] = useState<string>();
  const [marks, setMarks] = useState<LineMark[]>([]);
  const [unconfirmed, setUnconfirmed] = useState<Request>();
  const { busy, problem, run } = useTask();
  const { warnings, mayWrite } = useWriteWarnings(text);
  /** The text that was loaded or last saved. */
  const saved = useRef<string | undefined>(undefined);
  useLeaveGuard(() => text !== saved.current);
  const show = (view: Resource) => {
    saved.current = toYaml(view);
    setCurrent(view);
    setText(saved.current);
    setChanged(undefined);
  };
  useEffect(() => {
    void get<Resource>(apiPath(ref)).then(show, (error: unknown) => {
      if (isNew && error instanceof Problem && error.status === 404) setText((saved.current = blankYaml(nameOf(ref))));
      else setMissing(errorMessage(error));
    });
  }, [ref]);
  const write = async (version: number | undefined) => {
    setMarks([]);
    let written: ParsedManifest | undefined;
    try {
      written = fromYaml(text ?? "");
      await checkFields([{ ref, body: written.body }]);
      if (!(await mayWrite([{ method: "PUT", path: apiPath(ref), body: written.body }]))) return;
      if (current?.metadata.kind === "backup-schedule") {
        const request = await planRetentionChange({ ref, body: written.body }, version);
        if (request) return setUnconfirmed(request);
      }
      if (current) {
        show(await put(ref, written.body, version));
        return confirmRequest({ method: "PUT", path: apiPath(ref) });
      }
      await create(ref, written.body);
      confirmRequest(createRequest(ref, written.body));
      show(await get<Resource>(apiPath(ref)));
    } catch (error) {
      if (error instanceof LineError) return setMarks([{ line: error.line, reason: error.message }]);
      if (written && error instanceof Problem && error.fieldErrors.length) {
        const { lineOf } = written;
        return setMarks(
          error.fieldErrors.map(({ pointer, reason }) => ({ line: lineOf(pointer), field: nameOf(pointer), reason })),
        );
      }
      const now = current && error instanceof Problem && error.status === 412 ? await get<Resource>(apiPath(ref)) : undefined;
      if (!current || !now || now.metadata.resourceVersion === current.metadata.resourceVersion) throw error;
      setChanged({ now, by: differences(bodyOf(current), bodyOf(now)) });
    }
  };
  const submit = (event: Event) => {
    event.preventDefault();
    void run(() => write(current?.metadata.resourceVersion));
  };
  const closeConfirmation = (isSaved: boolean) => {
    setUnconfirmed(undefined);
    if (isSaved) void run(async () => show(await get<Resource>(apiPath(ref))));
  };
  const snippets = text === undefined ? undefined : saveSnippets(ref, text, current);
  return (
    <>
      <h1>{nameOf(ref)}</h1>
      <p>
        <code>{ref}</code>
      </p>
      <ErrorNotice>{missing}</ErrorNotice>
      {current && <Explanation view={current as Resource<unknown, Status>} />}
      {text !== undefined && (
        <form onSubmit={submit}>
          <Heading title={t.manifest} action={<CopyButton text={text} />} />
          <Editor label={t.manifest} value={text} onValue={setText} marks={marks} />
          <Warnings warnings={warnings} />
          <ErrorNotice>{problem}</ErrorNotice>
          {changed && (
            <ConflictNotice changes={changed.by}>
              <div class="row">
                <Button onClick={() => show(changed.now)}>{t.discardChanges}</Button>
                <Button kind="danger" onClick={() => void run(() => write(changed.now.metadata.resourceVersion))}>
                  {t.overwrite}
                </Button>
              </div>
            </ConflictNotice>
          )}
          <div class="row">
            <Button type="submit" kind="main" busy={busy} requires={{ method: "PUT", path: apiPath(ref) }}>
              {warnings.length ? t.continueAnyway : current ? t.save : t.create}
            </Button>
            {current && (
              <span class="end">
                <DeleteButton
                  view={current}
                  typed={current.metadata.name}
                  onDone={() => ((saved.current = text), history.back())}
                  hint={t.deleteResourceHint}
                />
              </span>
            )}
          </div>
          {snippets && <Commands snippets={snippets} />}
        </form>
      )}
      {unconfirmed && <RetentionDialog resource={ref} request={unconfirmed} onClose={closeConfirmation} />}
      {current && <CodeDisclosure summary={t.fullResource} text={fullYaml(current)} />}
    </>
  );
}

/** Returns the equivalent commands for saving `text`, or `undefined` if it is not a valid document. */
function saveSnippets(ref: string, text: string, current: Resource | undefined): Snippets | undefined {
  try {
    const { body } = fromYaml(text);
    return current ? writeSnippets(current.metadata.kind, ref, body) : createSnippets({ ref, body });
  } catch {
    return undefined;
  }
}
