// Links to the page of a resource that is known only by its `ref`.

import { metadataOf, nameOf } from "../api/path";
import { kindLabel } from "../locales/kinds";

/** The part of a page's URL between the workspace and the name, by kind. */
const PAGES: Record<string, string> = {
  instance: "instances/",
  network: "networks/",
  "internet-nat-gateway-instance": "nat-gateways/",
  "security-group": "groups?search=",
};

/** Returns the URL of a resource's page, or else of its YAML editor. */
export function pageUrl(ref: string): string {
  const { kind, tenant, workspace, name } = metadataOf(ref);
  return PAGES[kind] ? `/t/${tenant}/w/${workspace}/${PAGES[kind]}${name}` : `/document?ref=${encodeURIComponent(ref)}`;
}

export const PageLink = ({ to }: { to: string | undefined }) => (to ? <a href={pageUrl(to)}>{nameOf(to)}</a> : <>–</>);

/** A link for a column in which resources of several kinds appear. */
export const KindAndLink = ({ to }: { to: string | undefined }) => (
  <div>
    <PageLink to={to} />
    {to && <small class="caption">{kindLabel(metadataOf(to).kind)}</small>}
  </div>
);
