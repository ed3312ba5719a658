// Shows and checks the tenant's remaining quota.

import { find } from "../api/call";
import { tenantRef } from "../api/path";
import { useLoaded } from "../api/poll";
import { quotaLabel, usageOf } from "../api/quota";
import type { Countable, Tenant, Usage, Usages } from "../api/resource";
import { number } from "../components/format";
import { t } from "../locales";

export type Amounts = Partial<Record<Countable, number>>;

export const remaining = (amount: Usage | undefined) =>
  amount?.limit === undefined ? Infinity : Math.max(0, amount.limit - amount.used);

const counted = (wanted: Amounts) => Object.keys(wanted) as Countable[];

/** Returns the label of the first quota that `wanted` would exceed. */
export function exceededQuota(usage: Usages, wanted: Amounts): string | undefined {
  const what = counted(wanted).find((what) => remaining(usage[what]) < wanted[what]!);
  return what && quotaLabel(what);
}

/** Returns the tenant's usage, which is empty if the user may not read the tenant. */
export const useUsage = (tenant: string): Usages => usageOf(useLoaded(() => find<Tenant>(tenantRef(tenant)), [tenant]));

/** Fetches the tenant's usage and shows the remaining quota. */
export function RemainingQuota({ tenant, wanted }: { tenant: string; wanted: Amounts }) {
  return <QuotaNote usage={useUsage(tenant)} wanted={wanted} />;
}

/** Shows the remaining quota for those of `wanted` that have a limit. */
export function QuotaNote({ usage, wanted }: { usage: Usages; wanted: Amounts }) {
  const limited = counted(wanted).filter((what) => wanted[what] && remaining(usage[what]) < Infinity);
  if (!limited.length) return null;
  const exceeded = exceededQuota(usage, wanted);
  return (
    <p class={exceeded ? "notice bad" : "note"} aria-live="polite">
      {exceeded && `${t.errors.quotaExceeded(exceeded)} `}
      {t.remainingQuota(limited.map((what) => `${quotaLabel(what)} ${number(remaining(usage[what]))}`).join(", "))}
    </p>
  );
}
