// The parts of model endpoints. They appear in the ordinary lists, but the server refuses to change them.

import { t } from "../locales";
import { metadataOf, nameOf } from "./path";

/** Returns the `ref` of the endpoint that manages a resource, if there is one. */
export function managerOf({ status }: { status?: unknown }): string | undefined {
  const owner = (status as { owner?: string } | undefined)?.owner;
  return owner && metadataOf(owner).kind === "model-endpoint" ? owner : undefined;
}

/** Returns the reason why a resource cannot be changed, if an endpoint manages it. */
export function managedReason(view: { status?: unknown }): string | undefined {
  const manager = managerOf(view);
  return manager && t.errors.managed(nameOf(manager));
}
