// Buttons that do something: they say why they cannot, that they are at it, and what was refused.

import type { ComponentChildren } from "preact";
import { useEffect, useId, useRef, useState } from "preact/hooks";
import { Problem } from "../api/call";
import { tick } from "../api/tick";
import { languageOf } from "../said";
import { t } from "../words";
import { Commands, type Forms } from "./commands";

export function words(error: unknown): string {
  if (error instanceof Problem && error.status === 0) return t.unreachable;
  return error instanceof Error ? error.message : String(error);
}

/** Runs something once at a time, and keeps what went wrong. */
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
      setProblem(words(error));
      return false;
    } finally {
      setBusy(false);
    }
  };
  return { busy, problem, run };
}

export function Refused({ children }: { children: string | undefined }) {
  return children ? (
    <p class="notice bad" role="alert" lang={languageOf(children)}>
      {children}
    </p>
  ) : null;
}

interface Button {
  children: ComponentChildren;
  /** Why it does nothing now. */
  why?: string | false | undefined;
  kind?: "main" | "danger" | "quiet" | undefined;
  busy?: boolean;
  type?: "button" | "submit";
  onClick?: () => void;
}

/** One that is disabled can still be reached, and says why. */
export function Button({ children, why, kind, busy, type = "button", onClick }: Button) {
  const id = useId();
  const click = (event: Event) => {
    if (why || busy) event.preventDefault();
    else onClick?.();
  };
  // Escape takes the reason away, which may hide something, until one comes back.
  const [read, setRead] = useState(false);
  return (
    <span
      class="button"
      onKeyDown={(event) => event.key === "Escape" && setRead(true)}
      onMouseLeave={() => setRead(false)}
      onBlur={() => setRead(false)}
    >
      <button
        type={type}
        class={kind}
        aria-disabled={Boolean(why || busy)}
        aria-describedby={why ? id : undefined}
        aria-busy={busy}
        onClick={click}
      >
        {children}
      </button>
      {why && (
        <span role="tooltip" id={id} hidden={read}>
          {why}
        </span>
      )}
    </span>
  );
}

interface Ask {
  title: string;
  children?: ComponentChildren;
  confirm: string;
  danger?: boolean;
  forms?: Forms | undefined;
  /** Typed before it is done, where nothing brings it back. */
  typed?: string | undefined;
  why?: string | undefined;
  /** After it is done, to show what came of it. */
  staysOpen?: boolean;
  task: () => Promise<unknown>;
  onClose: (done: boolean) => void;
}

/** A question in front of the page, with all that follows from the answer. */
export function Dialog({ title, children, confirm, danger, forms, typed, why, staysOpen, task, onClose }: Ask) {
  const dialog = useRef<HTMLDialogElement>(null);
  const { busy, problem, run } = useTask();
  const [text, setText] = useState("");
  const heading = useId();
  useEffect(() => {
    const before = document.activeElement;
    dialog.current?.showModal();
    // Where one types; else on the answer that harms nobody.
    const first =
      dialog.current?.querySelector("input, select, textarea") ??
      dialog.current?.querySelector(danger ? ".end button" : "[type=submit]");
    if (first instanceof HTMLElement) first.focus();
    // Back to where it was opened from, if that is still there.
    return () => void (before instanceof HTMLElement && before.isConnected && before.focus());
  }, []);
  const submit = async (event: Event) => {
    event.preventDefault();
    if (missing || busy) return;
    if (!(await run(task))) return;
    tick();
    if (!staysOpen) onClose(true);
  };
  const missing = why ?? (typed && text !== typed ? t.typeFirst(typed) : undefined);
  return (
    <dialog ref={dialog} aria-labelledby={heading} onCancel={() => onClose(false)} onClose={() => onClose(false)}>
      <form onSubmit={submit}>
        <h2 id={heading}>{title}</h2>
        {children}
        {typed && (
          <label>
            {t.typeToConfirm(typed)}
            <input value={text} autocomplete="off" spellcheck={false} onInput={(event) => setText(event.currentTarget.value)} />
          </label>
        )}
        <Refused>{problem}</Refused>
        {forms && <Commands forms={forms} />}
        <div class="row end">
          <Button onClick={() => onClose(false)}>{t.cancel}</Button>
          <Button type="submit" kind={danger ? "danger" : "main"} busy={busy} why={missing}>
            {confirm}
          </Button>
        </div>
      </form>
    </dialog>
  );
}

/** A button that asks first. */
export function Asks({
  label,
  kind,
  blocked,
  ...ask
}: Omit<Ask, "onClose"> & {
  label: ComponentChildren;
  kind?: Button["kind"];
  blocked?: string | false | undefined;
  /** Where a form begins with what is so now. */
  onOpen?: () => void;
  onDone?: () => void;
}) {
  const [open, setOpen] = useState(false);
  const closed = (done: boolean) => {
    setOpen(false);
    if (done) ask.onDone?.();
  };
  return (
    <>
      <Button why={blocked} kind={kind} onClick={() => (ask.onOpen?.(), setOpen(true))}>
        {label}
      </Button>
      {open && <Dialog {...ask} onClose={closed} />}
    </>
  );
}
