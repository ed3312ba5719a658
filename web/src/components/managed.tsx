// The row actions of a resource that may be a part of a model endpoint.

import type { ComponentChildren } from "preact";
import { managerOf } from "../api/managed";
import { nameOf } from "../api/path";
import { t } from "../locales/tenant";
import { pageUrl } from "./page-link";

/** Shows the actions, or a link to the endpoint that manages the resource, because the server would refuse them. */
export function RowActions({ view, children }: { view: { status?: unknown }; children: ComponentChildren }) {
  const manager = managerOf(view);
  return <div class="row end">{manager ? <a href={pageUrl(manager)}>{t.managedBy(nameOf(manager))}</a> : children}</div>;
}
