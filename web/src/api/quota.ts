// The quota items that the API declares. A tenant has the items that are newer than 0.4.0 in `extendedQuota` and `extendedUsage`.

import { QUOTA_ITEMS } from "rempart-api";
import { t } from "../locales";
import { kindTitle } from "../locales/kinds";
import type { Countable, Tenant, Usages } from "./resource";

/** The items that the overview leaves out, and that forms list last. */
export const MINOR_ITEMS: Countable[] = ["addresses", "resources"];

export function quotaLabel(name: Countable): string {
  const item = QUOTA_ITEMS.find((other) => other.name === name)!;
  return item.kind === null ? t.quotas[item.name] : kindTitle(item.kind);
}

export const usageOf = (tenant: Tenant | undefined): Usages => ({ ...tenant?.status?.usage, ...tenant?.status?.extendedUsage });
