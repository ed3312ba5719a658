// Deletion protection of instances, volumes and public IPs, which the server enforces.

import type { Resource } from "./resource";

export const DELETION_PROTECTION = "rempart.lifecycle/deletion-protection";

export const isProtected = ({ extensions }: Pick<Resource, "extensions">) => extensions?.[DELETION_PROTECTION] === "on";
