// The URLs of the pages of kinds, and links to a resource that is known only by its `ref`.

import { KINDS, MENU, type MenuKind } from "rempart-api";
import { metadataOf, nameOf, type Scope } from "../api/path";
import { kindLabel } from "../locales/kinds";
import { OVERRIDES } from "../pages/overrides";

export const MENU_KINDS = Object.keys(MENU) as MenuKind[];

export function listUrl(kind: MenuKind, { tenant, workspace }: Partial<Scope>): string {
  const parent = { global: "/region", tenant: `/t/${tenant}`, workspace: `/t/${tenant}/w/${workspace}` }[KINDS[kind].scope];
  return `${parent}/${OVERRIDES[kind]?.path ?? MENU[kind].plural}`;
}

/** Returns the URL of a resource's page, or else of its YAML editor. */
export function pageUrl(ref: string): string {
  const metadata = metadataOf(ref);
  const kind = MENU_KINDS.find((other) => other === metadata.kind);
  if (kind === "security-group") return `${listUrl(kind, metadata)}?search=${metadata.name}`;
  if (kind && OVERRIDES[kind]?.detail !== null) return `${listUrl(kind, metadata)}/${metadata.name}`;
  return `/document?ref=${encodeURIComponent(ref)}`;
}

export const PageLink = ({ to }: { to: string | undefined }) => (to ? <a href={pageUrl(to)}>{nameOf(to)}</a> : <>–</>);

/** A link for a column in which resources of several kinds appear. */
export const KindAndLink = ({ to }: { to: string | undefined }) => (
  <div>
    <PageLink to={to} />
    {to && <small class="caption">{kindLabel(metadataOf(to).kind)}</small>}
  </div>
);
