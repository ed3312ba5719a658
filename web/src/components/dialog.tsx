// Confirmation dialogs for actions, with busy state and error display.

import type { ComponentChildren } from "preact";
import { useEffect, useId, useRef, useState } from "preact/hooks";
import { Problem } from "../api/call";
import type { RequiredPermission } from "../api/dry-run";
import { siblings } from "../api/path";
import type { ResourceWrite } from "../api/resource";
import { tick } from "../api/tick";
import { t } from "../locales";
import { Button, ErrorNotice, type ButtonProps } from "./button";
import { Commands, type Snippets } from "./commands";
import { confirmRequest } from "./confirmation";
import { DraftViews, type Draft } from "./draft";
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
  /** The PUT that `task` makes. If its dry run has warnings, the dialog shows them and asks again. */
  warnsOf?: ResourceWrite | undefined;
  task: () => Promise<unknown>;
  onClose: (done: boolean) => void;
}

/** A modal dialog that explains an action and runs it on confirmation. */
export function Dialog({
  title,
  children,
  confirm,
  danger,
  snippets,
  draft,
  typed,
  disabledReason,
  staysOpen,
  isSilent,
  warnsOf,
  task,
  onClose,
}: DialogProps) {
  const dialog = useRef<HTMLDialogElement>(null);
  const { busy, problem, run } = useTask();
  const [text, setText] = useState("");
  const { warnings, mayWrite } = useWriteWarnings(JSON.stringify(warnsOf));
  const heading = useId();
  useEffect(() => {
    const before = document.activeElement;
    dialog.current?.showModal();
    // Focus the first field. Without one, focus Cancel for a destructive action and the submit button otherwise.
    const first =
      dialog.current?.querySelector("input, select, textarea") ??
      dialog.current?.querySelector(danger ? ".end button" : "[type=submit]");
    if (first instanceof HTMLElement) first.focus();
    // Return the focus to the opener if it still exists.
    return () => void (before instanceof HTMLElement && before.isConnected && before.focus());
  }, []);
  const submit = async (event: Event) => {
    event.preventDefault();
    if (submitDisabledReason || busy) return;
    let isDone = false;
    await run(async () => {
      await draft?.check();
      if (warnsOf && !(await mayWrite(warnsOf))) return;
      await task();
      isDone = true;
    });
    if (!isDone) return;
    draft?.forget();
    tick();
    if (staysOpen) return;
    // An action with several requests is named after its last, for which the others prepare.
    const request = snippets?.requests.at(-1);
    if (request && !isSilent) confirmRequest(request);
    onClose(true);
  };
  const submitDisabledReason =
    draft?.syntaxError ?? disabledReason ?? (typed && text !== typed ? t.confirmationRequired(typed) : undefined);
  return (
    <dialog ref={dialog} aria-labelledby={heading} onCancel={() => onClose(false)} onClose={() => onClose(false)}>
      <form onSubmit={submit}>
        <h2 id={heading}>{title}</h2>
        {draft ? <DraftViews draft={draft}>{children}</DraftViews> : children}
        {typed && (
          <label>
            {t.typeToConfirm(typed)}
            <input value={text} autocomplete="off" spellcheck={false} onInput={(event) => setText(event.currentTarget.value)} />
          </label>
        )}
        <Warnings warnings={warnings} />
        <ErrorNotice>{problem}</ErrorNotice>
        {snippets && <Commands snippets={snippets} />}
        <div class="row end">
          <Button onClick={() => onClose(false)}>{t.cancel}</Button>
          <Button type="submit" kind={danger ? "danger" : "main"} busy={busy} disabledReason={submitDisabledReason}>
            {warnings.length ? t.continueAnyway : confirm}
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

export interface DialogButtonProps extends Omit<DialogProps, "title" | "confirm" | "onClose"> {
  /** The text of the button, and the default for `title` and `confirm`. */
  label: string;
  title?: string;
  confirm?: string;
  /** A sign that replaces the label, except for screen readers. */
  symbol?: string;
  kind?: ButtonProps["kind"];
  /** The required permission, if it differs from that of the first request. */
  requires?: RequiredPermission | undefined;
  blocked?: string | false | undefined;
  /** Called on opening, to initialise the form from the current state. */
  onOpen?: (() => void) | undefined;
  onDone?: (() => void) | undefined;
  /** Called on closing, whether or not the action was carried out. */
  onClosed?: () => void;
}

/** A button that opens a confirmation dialog. */
export function DialogButton({ label, symbol, kind, blocked, requires, ...props }: DialogButtonProps) {
  const [open, setOpen] = useState(false);
  const closed = (done: boolean) => {
    setOpen(false);
    props.onClosed?.();
    if (done) props.onDone?.();
    // Discard YAML-only edits, which would otherwise reappear the next time.
    else props.draft?.forget();
  };
  return (
    <>
      <Button
        opens
        disabledReason={blocked}
        requires={requires ?? permissionOf(props.snippets)}
        kind={kind}
        onClick={() => (props.onOpen?.(), setOpen(true))}
      >
        {symbol && <span aria-hidden="true">{symbol}</span>}
        {symbol ? <span class="visually-hidden">{label}</span> : label}
      </Button>
      {open && <Dialog title={label} confirm={label} {...props} onClose={closed} />}
    </>
  );
}
