// The type of an entry in `kinds.ts`. Its required members follow from the kind's declaration in the API.

import type { DeclaredWorkflow, Kind, MenuKind } from "rempart-api";
import type { DECLARATIONS } from "rempart-api/declarations";
import type { Language } from ".";
import type { IconName, IconPath } from "../components/icon";
import type { CommonHeading } from "../pages/declared/columns";
import type { HandWrittenKind } from "../pages/overrides";
import type { activity } from "./activity/en";

export type VerbForms = readonly [done: string, tried: string];
type Verbs<Workflow extends string> = Record<Language, Record<Workflow, VerbForms>>;
type Text<Headings> = () => Promise<Record<Language, { intro?: string; empty?: string; deleteHint?: string } & Headings>>;

export interface AnyKindEntry {
  en: readonly [noun: string, title: string];
  fr: readonly [noun: string, title: string, gender: "m" | "f"];
  icon?: IconName | IconPath;
  /** The activity log's words for the kind's workflows. Creations and the actions in `activity/en.ts` need none. */
  verbs?: Verbs<string>;
  /** The text of the derived pages: `() => import("./widgets")`, a file that exports `en` and `fr`, keeps it out of the first page. */
  text?: Text<{ headings?: Record<string, string> }>;
}

type Heading<K> = Exclude<(typeof DECLARATIONS)[K & MenuKind]["columns"][number], { format: "computed" }>["heading"];
type OwnHeading<K> = K extends Exclude<MenuKind, HandWrittenKind> ? Exclude<Heading<K>, CommonHeading | "REASON"> : never;
type WordedWorkflow = { verb: "create" } | { name: keyof typeof activity.verbs | "serve" };
type OwnWorkflow<K> = Extract<Exclude<DeclaredWorkflow, WordedWorkflow>, { kind: K }>["name"];

export type KindEntry<K extends Kind> = AnyKindEntry &
  (K extends MenuKind ? { icon: string } : unknown) &
  ([OwnWorkflow<K>] extends [never] ? unknown : { verbs: Verbs<OwnWorkflow<K>> }) &
  ([OwnHeading<K>] extends [never] ? unknown : { text: Text<{ headings: Record<OwnHeading<K>, string> }> });
