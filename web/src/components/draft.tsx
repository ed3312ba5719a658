// The draft of a creation form: one document with two views, form fields and YAML. Edits in one view appear in the other, and values
// without a form field are preserved.

import type { ComponentChildren, ComponentType } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { differences, merged } from "../api/change";
import { nameOf } from "../api/path";
import { t } from "../locales";
import { Button, ErrorNotice } from "./button";
import { useLeaveGuard } from "./router";

export interface Draft<D extends object = object> {
  /** The document as the form fields describe it, with the YAML edits applied. */
  document: D;
  /** Whether the document is a resource's manifest or a workflow's request body. */
  format: "manifest" | "request";
  /** The values in which the YAML differs from the form fields. */
  extras: string[];
  /** Whether the draft reflects the current form fields. */
  isReady: boolean;
  view: "form" | "yaml";
  /** The reason why the YAML is invalid. */
  syntaxError: string | undefined;
  show: (view: Draft["view"]) => void;
  /** Stores the parsed YAML. `undefined` means that the text is currently invalid. */
  write: (document: object | undefined) => void;
  /** Validates the draft before it is submitted. */
  check: () => Promise<void>;
  /** Discards the YAML edits, once they have been submitted. */
  forget: () => void;
}

interface DraftOptions<D> {
  format: Draft["format"];
  /** Updates the form fields from the YAML, whose values may have any type. */
  read: (written: D) => void;
  /** Validates a document that was edited as YAML. */
  check?: (edited: D) => Promise<void>;
  /** Whether the document lags behind the form fields. */
  isPending?: boolean | undefined;
}

/** Tracks the YAML edits to `fields`, the document that the form fields describe. */
export function useDraft<D extends object>(fields: D, { format, read, check, isPending }: DraftOptions<D>): Draft<D> {
  const [{ view, isTyped, syntaxError }, setState] = useState<{ view: Draft["view"]; isTyped?: true; syntaxError?: string }>({
    view: "form",
  });
  const edit = useRef<{ fields: D; written: D } | undefined>(undefined);
  // While the user edits the YAML, it overrides the form fields.
  const document = !edit.current
    ? fields
    : isTyped
      ? edit.current.written
      : merged(edit.current.fields, edit.current.written, fields);
  if (edit.current) edit.current = { fields, written: document };
  useLeaveGuard(() => edit.current !== undefined);
  return {
    document,
    format,
    extras: differences(fields, document).map(([path, , is]) => `${path}: ${JSON.stringify(is) ?? "–"}`),
    isReady: isTyped || !isPending,
    view,
    syntaxError,
    show: (next) => next !== view && setState({ view: next }),
    write: (written) => {
      if (written) read((edit.current = { fields, written: written as D }).written);
      setState({ view, isTyped: true, ...(!written && { syntaxError: t.errors.invalidYaml }) });
    },
    check: async () => edit.current && check?.(document),
    forget: () => {
      edit.current = undefined;
      setState({ view: "form" });
    },
  };
}

/** Converts a YAML value of any type to the text of a form field. */
export const asText = (value: unknown) => (typeof value === "string" || typeof value === "number" ? String(value) : "");
export const asList = (value: unknown): unknown[] => (Array.isArray(value) ? value : []);
/** Returns the name in a reference, which is either a path or an object that holds one. */
export const asTarget = (value: unknown) => nameOf(asText(value) || asText((value as { resource?: unknown } | null)?.resource));

/** Tabs that switch between the form fields and the YAML view. */
export function DraftViews({ draft, children }: { draft: Draft; children: ComponentChildren }) {
  const isYaml = draft.view === "yaml";
  return (
    <>
      <div class="row" role="group" aria-label={t.view}>
        <Button kind="tab" pressed={!isYaml} disabledReason={draft.syntaxError} onClick={() => draft.show("form")}>
          {t.form}
        </Button>
        <Button kind="tab" pressed={isYaml} onClick={() => draft.show("yaml")}>
          YAML
        </Button>
      </div>
      {/* Disabled fields are exempt from form validation. */}
      <fieldset class="fields" hidden={isYaml} disabled={isYaml}>
        {children}
      </fieldset>
      {isYaml ? <Yaml draft={draft} /> : draft.extras.length > 0 && <p class="note">{t.setInYaml(draft.extras.join("; "))}</p>}
    </>
  );
}

/** Loads the YAML editor on first use. */
function Yaml({ draft }: { draft: Draft }) {
  const [{ YamlView, problem }, set] = useState<{ YamlView?: ComponentType<{ draft: Draft }>; problem?: string }>({});
  useEffect(() => void import("./yaml-view").then(set, () => set({ problem: t.loadFailedHint })), []);
  if (problem) return <ErrorNotice>{problem}</ErrorNotice>;
  return YamlView && draft.isReady ? <YamlView draft={draft} /> : <p class="waiting">{t.loading}</p>;
}
