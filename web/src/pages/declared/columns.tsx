// Renders the columns that a kind declares in the API.

import type { ComponentChildren } from "preact";
import { KINDS, type Kind } from "rempart-api";
import { DECLARATIONS } from "rempart-api/declarations";
import { resolve } from "../../api/path";
import type { MenuKind, Reference, Resource } from "../../api/resource";
import { ago, dateTime, mebibytes, number, plainSize } from "../../components/format";
import { PageLink } from "../../components/page-link";
import { Badge, State } from "../../components/state";
import { t } from "../../locales/tenant";

type Any = Resource<unknown>;

/** The headings that a kind need not translate, with their keys in the common text. */
const HEADINGS = { NAME: "name", STATE: "state", AGE: "created", ZONE: "zone", SIZE: "size", ADDRESS: "address", NETWORK: "network" } as const;
export type CommonHeading = keyof typeof HEADINGS;

function linkTo(value: unknown, { metadata: { tenant = "", workspace } }: Any, target?: Kind) {
  const reference = typeof value === "string" ? { resource: value } : (value as Reference);
  // The bare name of an image or SKU may be that of a shared one.
  const bare = target && KINDS[target].scope === "workspace" ? KINDS[target].collection : undefined;
  return bare || reference.resource.includes("/") ? <PageLink to={resolve(reference, { tenant, workspace }, bare)} /> : reference.resource;
}

/** Each format receives the values at the column's pointer: none, one, or the items of a list. */
const FORMATS = {
  name: (_, view) => <PageLink to={view.metadata.ref} />,
  age: (_, view) => ago(view.metadata.createdAt),
  text: (values) => values.join(", "),
  time: (values) => values.map(String).map(dateTime).join(", "),
  state: (values) => values.length > 0 && <Badge tone="off">{values.join(", ")}</Badge>,
  reference: (values, view, target) =>
    values.length > 0 && <span>{values.map((value, at) => [at > 0 && ", ", linkTo(value, view, target)])}</span>,
  count: (values) => number(values.length),
  flag: ([value]) => (value ? t.yes : t.no),
  bytes: (values) => values.map((value) => mebibytes(Number(value) / 2 ** 20)).join(", "),
  gigabytes: (values) => values.map(Number).map(plainSize).join(", "),
} satisfies Record<string, (values: unknown[], view: Any, target?: Kind) => ComponentChildren>;

/** Hand-written cells by the heading of their column. `view` is a resource of the kind. */
export type Cells = Record<string, (view: any) => ComponentChildren>;

/** Returns a kind's columns, except the computed ones and the reason, which the explanation replaces. */
export function declaredColumns(kind: MenuKind, headings: Record<string, string> = {}, cells: Cells = {}) {
  const columns: readonly { heading: string; format: keyof typeof FORMATS | "computed"; pointer?: string; target?: Kind }[] =
    DECLARATIONS[kind].columns;
  return columns.flatMap(({ heading, format, pointer = "", target }) => {
    if (format === "computed" || heading === "REASON") return [];
    const isState = pointer === "/status/state";
    const keys = pointer.split("/").slice(1);
    const valueOf = (view: Any) => keys.reduce<unknown>((value, key) => (value as Record<string, unknown> | undefined)?.[key], view);
    const cell = (view: Any) => (isState ? <State view={view} /> : FORMATS[format]([valueOf(view) ?? []].flat(), view, target) || "–");
    return {
      title: headings[heading] ?? t[HEADINGS[heading as CommonHeading]],
      cell: cells[heading] ?? cell,
      wide: format === "age",
      // The title of a detail page already shows the name and the state.
      isFact: format !== "name" && !isState,
    };
  });
}
