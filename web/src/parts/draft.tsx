// What a form will make is one document with two views: the form's fields, and YAML. What is typed in one shows in the other, and what
// the form has no field for stays.

import type { ComponentChildren, ComponentType } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { differences, merged } from "../api/change";
import { checkFields } from "../api/dry-run";
import { metadataOf, nameOf, siblings } from "../api/path";
import type { Manifest, Written } from "../api/resource";
import { t } from "../words";
import { Button, Refused } from "./button";

/** By kind: a form makes one of each. */
export type Manifests = Record<string, Manifest>;

const manifestsOf = (all: readonly Written[]): Manifests =>
  Object.fromEntries(all.map(({ ref, body }) => [metadataOf(ref).kind, { metadata: metadataOf(ref), ...body }]));

export interface Draft {
  /** What the fields say, with what was written as YAML. */
  onto: <W extends Written>(made: W) => W;
  manifests: Manifests;
  /** Where it differs from what the fields say. */
  extras: string[];
  /** It shows what the fields say now. */
  isReady: boolean;
  view: "form" | "yaml";
  /** Why the YAML cannot be used. */
  wrong: string | undefined;
  show: (view: Draft["view"]) => void;
  /** Nothing: the text is no document now. */
  write: (manifests: Manifests | undefined) => void;
  /** Before it is sent. */
  check: () => Promise<void>;
  forget: () => void;
}

/** `made` is what the fields say; `read` sets them to what was written as YAML. While `isPending`, `made` lags behind the fields. */
export function useDraft(made: readonly Written[], read: (written: Manifests) => void, isPending = false): Draft {
  const [{ view, isTyped, wrong }, setState] = useState<{ view: Draft["view"]; isTyped?: true; wrong?: string }>({
    view: "form",
  });
  const edit = useRef<{ fields: Manifests; written: Manifests } | undefined>(undefined);
  const fields = manifestsOf(made);
  // While somebody writes YAML, their text alone counts.
  const followed = (now: Manifests) =>
    !edit.current ? now : isTyped ? edit.current.written : merged(edit.current.fields, edit.current.written, now);
  const manifests = followed(fields);
  if (edit.current) edit.current = { fields, written: manifests };
  const onto: Draft["onto"] = (one) => {
    const { kind } = metadataOf(one.ref);
    const { metadata, ...body } = followed({ ...fields, ...manifestsOf([one]) })[kind] ?? manifestsOf([one])[kind]!;
    const inside = metadata.network ? siblings(one.ref).replace(/[^/]+(?=\/[^/]+$)/, metadata.network) : siblings(one.ref);
    return { ...one, ref: `${inside}/${metadata.name}`, body };
  };
  return {
    onto,
    manifests,
    extras: differences(fields, manifests).map(
      ([path, , is]) => `${made.length > 1 ? path : path.replace(/^[^.]*\./, "")}: ${JSON.stringify(is) ?? "–"}`,
    ),
    isReady: isTyped || !isPending,
    view,
    wrong,
    show: (next) => next !== view && setState({ view: next }),
    write: (written) => {
      if (written) read((edit.current = { fields, written }).written);
      setState({ view, isTyped: true, ...(!written && { wrong: t.why.mendYaml }) });
    },
    check: async () => edit.current && checkFields(made.map(onto)),
    forget: () => {
      edit.current = undefined;
      setState({ view: "form" });
    },
  };
}

/** What was written for a field, whatever it is, as a field shows it. */
export const asText = (value: unknown) => (typeof value === "string" || typeof value === "number" ? String(value) : "");
export const asList = (value: unknown): unknown[] => (Array.isArray(value) ? value : []);
/** The name in a reference, which is a path or has one. */
export const asTarget = (value: unknown) => nameOf(asText(value) || asText((value as { resource?: unknown } | null)?.resource));

/** The fields of a form, or the same as YAML. */
export function Views({ draft, children }: { draft: Draft; children: ComponentChildren }) {
  const isYaml = draft.view === "yaml";
  return (
    <>
      <div class="row" role="group" aria-label={t.view}>
        <Button kind="tab" pressed={!isYaml} why={draft.wrong} onClick={() => draft.show("form")}>
          {t.form}
        </Button>
        <Button kind="tab" pressed={isYaml} onClick={() => draft.show("yaml")}>
          YAML
        </Button>
      </div>
      {/* Disabled fields are not asked for. */}
      <fieldset class="fields" hidden={isYaml} disabled={isYaml}>
        {children}
      </fieldset>
      {isYaml ? <Yaml draft={draft} /> : draft.extras.length > 0 && <p class="note">{t.fromYaml(draft.extras.join("; "))}</p>}
    </>
  );
}

/** What reads YAML is loaded when somebody wants it. */
function Yaml({ draft }: { draft: Draft }) {
  const [{ Source, problem }, set] = useState<{ Source?: ComponentType<{ draft: Draft }>; problem?: string }>({});
  useEffect(() => void import("./source").then(set, () => set({ problem: t.notLoadedWhy })), []);
  if (problem) return <Refused>{problem}</Refused>;
  return Source && draft.isReady ? <Source draft={draft} /> : <p class="waiting">{t.loading}</p>;
}
