// The dialog of an action. It shows concurrent changes and warnings before it acts, and stops its task when it is cancelled.

import type { ComponentChildren } from "preact";
import { useContext, useEffect, useId, useRef, useState } from "preact/hooks";
import { Problem, find, type Request } from "../api/call";
import { Conflict, bodyOf, checkAccepted, differences, replacementOf, type Difference } from "../api/change";
import { writePermission, type RequiredPermission } from "../api/dry-run";
import { siblings } from "../api/path";
import { Dormant, useLoaded } from "../api/poll";
import type { Resource } from "../api/resource";
import { tick } from "../api/tick";
import { t } from "../locales";
import { Button, ErrorNotice, type ButtonProps } from "./button";
import { Commands, type Snippets } from "./commands";
import { confirmRequest } from "./confirmation";
import { ConflictNotice } from "./conflict";
import { DraftViews, type Draft } from "./draft";
import { DialogRole, dialog, type Opening } from "./opening";
import { Warnings, useWriteWarnings } from "./warnings";

export function errorMessage(error: unknown): string {
  if (error instanceof Problem && error.status === 0) return t.unreachable;
  return error instanceof Error ? error.message : String(error);
}

/** Runs an asynchronous task and tracks its busy state and error. */
export function useTask(): {
  busy: boolean;
  problem: string | undefined;
  run: (task: () => Promise<unknown>) => Promise<boolean>;
} {
  const [busy, setBusy] = useState(false);
  const [problem, setProblem] = useState<string>();
  const run = async (task: () => Promise<unknown>) => {
    setBusy(true);
    setProblem(undefined);
    try {
      await task();
      return true;
    } catch (error) {
      setProblem(errorMessage(error));
      return false;
    } finally {
      setBusy(false);
    }
  };
  return { busy, problem, run };
}

/** Loads data that a form needs, whenever `inputs` change. */
export function useRequired<T>(load: () => Promise<T>, inputs: readonly unknown[] = []): { value?: T; problem?: string } {
  const attempt = () => load().then((value) => ({ value }), (error: unknown) => ({ problem: errorMessage(error) }));
  return useLoaded<{ value?: T; problem?: string }>(attempt, inputs) ?? {};
}

/** One attempt to carry out a dialog's action. */
export interface Attempt {
  /** Aborts when the dialog closes. A task with several steps must then stop, and undo the earlier ones. */
  signal: AbortSignal;
  /** The concurrent changes that the user has seen, and has chosen to continue despite. */
  accepted: readonly Difference[];
}

interface DialogProps {
  title: string;
  children?: ComponentChildren;
  confirm: string;
  danger?: boolean;
  snippets?: Snippets | undefined;
  /** The draft of a creation form, which adds a YAML view. */
  draft?: Draft;
  /** Text that the user must type to confirm an irreversible action. */
  typed?: string | undefined;
  disabledReason?: string | undefined;
  /** Keeps the dialog open after success, to show the results. */
  staysOpen?: boolean;
  /** Omits the confirmation, because the dialog has shown the results itself. */
  isSilent?: boolean;
  /** The requests of `task`, if they are not those of the snippets. If the server warns of them, the dialog asks again. */
  requests?: readonly Request[];
  /** The warnings that are known before the confirmation. */
  warnings?: readonly string[] | undefined;
  /** Whether `task` itself finds the concurrent changes that matter. Otherwise the dialog shows all of them. */
  findsConflicts?: boolean;
  task: (attempt: Attempt) => Promise<unknown>;
  onDone?: (() => void) | undefined;
}

/** Returns the changes to a resource since it was read. */
async function changesSince(view: Resource<unknown, unknown>): Promise<Difference[]> {
  const now = await find<Resource>(view.metadata.ref);
  if (!now || now.metadata.resourceVersion === view.metadata.resourceVersion) return replacementOf(view, now ?? view);
  return [...replacementOf(view, now), ...differences(bodyOf(view), bodyOf(now))];
}

/** A modal dialog that explains an action and runs it on confirmation. */
function Dialog({ title, children, confirm, danger, snippets, draft, typed, view, onClose, ...props }: DialogProps & Opening) {
  const element = useRef<HTMLDialogElement>(null);
  const { busy, problem, run } = useTask();
  const [text, setText] = useState("");
  const [conflicts, setConflicts] = useState<readonly Difference[]>([]);
  const [closing] = useState(() => new AbortController());
  const { requests = snippets?.requests ?? [], warnings: known = [] } = props;
  const { warnings, mayWrite } = useWriteWarnings(JSON.stringify(requests), known);
  const heading = useId();
  useEffect(() => {
    const before = document.activeElement;
    element.current?.showModal();
    // Focus the first field. Without one, focus Cancel for a destructive action and the submit button otherwise.
    const first =
      element.current?.querySelector("input, select, textarea") ??
      element.current?.querySelector(danger ? ".end button" : "[type=submit]");
    if (first instanceof HTMLElement) first.focus();
    return () => {
      closing.abort();
      if (before instanceof HTMLElement && before.isConnected) before.focus();
    };
  }, []);
  const cancel = () => {
    closing.abort();
    onClose(false);
  };
  const carryOut = async () => {
    await draft?.check();
    if (view && !props.findsConflicts) checkAccepted(await changesSince(view), conflicts);
    if (!(await mayWrite(requests))) return;
    closing.signal.throwIfAborted();
    await props.task({ signal: closing.signal, accepted: conflicts });
    // A request that was already sent cannot be cancelled, so its success is reported even if the dialog has closed.
    draft?.forget();
    tick();
    if (props.staysOpen) return;
    // An action with several requests is named after its last one that is not a clean-up.
    const request = snippets?.requests.findLast(({ method }) => method !== "DELETE") ?? snippets?.requests.at(-1);
    if (request && !props.isSilent) confirmRequest(request);
    if (!closing.signal.aborted) onClose(true);
    props.onDone?.();
  };
  const showConflict = (error: unknown) => {
    if (!(error instanceof Conflict)) throw error;
    setConflicts(error.changes);
  };
  const submit = (event: Event) => {
    event.preventDefault();
    if (!disabledReason && !busy) void run(() => carryOut().catch(showConflict));
  };
  const disabledReason =
    draft?.syntaxError ?? props.disabledReason ?? (typed && text !== typed ? t.confirmationRequired(typed) : undefined);
  return (
    <dialog ref={element} aria-labelledby={heading} onCancel={(event) => event.target === element.current && cancel()} onClose={cancel}>
      <form onSubmit={submit}>
        <h2 id={heading}>{title}</h2>
        {draft ? <DraftViews draft={draft}>{children}</DraftViews> : children}
        {typed && (
          <label>
            {t.typeToConfirm(typed)}
            <input value={text} autocomplete="off" spellcheck={false} onInput={(event) => setText(event.currentTarget.value)} />
          </label>
        )}
        {conflicts.length > 0 && <ConflictNotice changes={conflicts} />}
        <Warnings warnings={[...known, ...warnings]} />
        <ErrorNotice>{problem}</ErrorNotice>
        {snippets && <Commands snippets={snippets} />}
        <div class="row end">
          <Button onClick={cancel}>{t.cancel}</Button>
          <Button type="submit" kind={danger ? "danger" : "main"} busy={busy} disabledReason={disabledReason}>
            {warnings.length || conflicts.length ? t.continueAnyway : confirm}
          </Button>
        </div>
      </form>
    </dialog>
  );
}

/** Returns the permission needed for an action's first request. For a creation, the name is not known yet. */
function permissionOf(snippets: Snippets | undefined): RequiredPermission | undefined {
  const first = snippets?.requests[0];
  return first?.headers?.["if-none-match"] ? { method: "PUT", path: siblings(first.path) } : first;
}

export interface DialogButtonProps extends Omit<DialogProps, "title" | "confirm"> {
  /** The text of the button, and the default for `title` and `confirm`. */
  label: string;
  title?: string;
  confirm?: string;
  /** A sign that replaces the label, except for screen readers. */
  symbol?: string;
  kind?: ButtonProps["kind"];
  /** The resource that the action changes. Its button is disabled while that is being deleted. */
  view?: Resource<unknown, unknown> | undefined;
  /** The required permission, if it is neither that to change `view` nor that of the first request. */
  requires?: ButtonProps["requires"];
  blocked?: string | false | undefined;
}

/** A button that opens a confirmation dialog. */
export const DialogButton = dialog(({ label, symbol, kind, blocked, requires, view, ...props }: DialogButtonProps) => {
  const role = useContext(DialogRole)!;
  const reason = view?.metadata.deletedAt ? t.errors.deleting : blocked;
  const permission = requires ?? (view ? writePermission(view.metadata.ref) : permissionOf(props.snippets));
  const content =
    "open" in role ? (
      <Button opens disabledReason={reason} requires={permission} kind={kind} onClick={role.open}>
        {symbol && <span aria-hidden="true">{symbol}</span>}
        {symbol ? <span class="visually-hidden">{label}</span> : label}
      </Button>
    ) : (
      <Dialog title={label} confirm={label} {...props} {...role} />
    );
  // The button checks its permission while the dialog is closed, and the dialog may contain further ones.
  return (
    <DialogRole.Provider value={undefined}>
      <Dormant.Provider value={false}>{content}</Dormant.Provider>
    </DialogRole.Provider>
  );
});
