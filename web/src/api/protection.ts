// Deletion protection of instances, volumes and public IPs, which the server enforces.

import type { Resource } from "./resource";

export const DELETION_PROTECTION = "rempart.lifecycle/deletion-protection";

type Extended = Pick<Resource, "extensions"> & { status?: unknown };

/** Returns an extension that is a safeguard. The status has it if the last PUT omitted it. */
export const safeguardOf = ({ extensions, status }: Extended, key: string): string | undefined =>
  extensions?.[key] ?? (status as { keptExtensions?: Record<string, string> } | undefined)?.keptExtensions?.[key];

export const isProtected = (view: Extended) => safeguardOf(view, DELETION_PROTECTION) === "on";
