// Actions that ask first: they say that they are at it, and what was refused.

import type { ComponentChildren } from "preact";
import { useEffect, useId, useRef, useState } from "preact/hooks";
import { Problem } from "../api/call";
import type { Need } from "../api/dry-run";
import { siblings } from "../api/path";
import { tick } from "../api/tick";
import { t } from "../words";
import { Button, Refused, type ButtonProps } from "./button";
import { Commands, type Forms } from "./commands";
import { Views, type Draft } from "./draft";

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

interface Ask {
  title: string;
  children?: ComponentChildren;
  confirm: string;
  danger?: boolean;
  forms?: Forms | undefined;
  /** Of a form that makes something: it can be written as YAML, too. */
  draft?: Draft;
  /** Typed before it is done, where nothing brings it back. */
  typed?: string | undefined;
  why?: string | undefined;
  /** After it is done, to show what came of it. */
  staysOpen?: boolean;
  task: () => Promise<unknown>;
  onClose: (done: boolean) => void;
}

/** A question in front of the page, with all that follows from the answer. */
export function Dialog({ title, children, confirm, danger, forms, draft, typed, why, staysOpen, task, onClose }: Ask) {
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
    if (!(await run(async () => (await draft?.check(), task())))) return;
    draft?.forget();
    tick();
    if (!staysOpen) onClose(true);
  };
  const missing = draft?.wrong ?? why ?? (typed && text !== typed ? t.typeFirst(typed) : undefined);
  return (
    <dialog ref={dialog} aria-labelledby={heading} onCancel={() => onClose(false)} onClose={() => onClose(false)}>
      <form onSubmit={submit}>
        <h2 id={heading}>{title}</h2>
        {draft ? <Views draft={draft}>{children}</Views> : children}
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

/** The right to the first request of an action. What is new has no name yet. */
function needOf(forms: Forms | undefined): Need | undefined {
  const first = forms?.requests[0];
  return first?.headers?.["if-none-match"] ? { method: "PUT", path: siblings(first.path) } : first;
}

/** A button that asks first. */
export function Asks({
  label,
  kind,
  blocked,
  need,
  ...ask
}: Omit<Ask, "onClose"> & {
  label: ComponentChildren;
  kind?: ButtonProps["kind"];
  /** Where that is not the first of its requests. */
  need?: Need | undefined;
  blocked?: string | false | undefined;
  /** Where a form begins with what is so now. */
  onOpen?: (() => void) | undefined;
  onDone?: () => void;
}) {
  const [open, setOpen] = useState(false);
  const closed = (done: boolean) => {
    setOpen(false);
    if (done) ask.onDone?.();
    // What no field shows must not come back with the next use.
    else ask.draft?.forget();
  };
  return (
    <>
      <Button opens why={blocked} need={need ?? needOf(ask.forms)} kind={kind} onClick={() => (ask.onOpen?.(), setOpen(true))}>
        {label}
      </Button>
      {open && <Dialog {...ask} onClose={closed} />}
    </>
  );
}
