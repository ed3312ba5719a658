// Form fields shared by backups, backup schedules and snapshots: quiescing and the destination.

import { collection, type Scope } from "../api/path";
import { useNames } from "../components/choices";
import { Checkbox, Select, type Binding } from "../components/field";
import { t } from "../locales/tenant";

export function Quiesce(field: { checked: boolean; onValue: (checked: boolean) => void }) {
  return <Checkbox {...field} label={t.quiesce} hint={t.quiesceHint} />;
}

/** The destination field, shown only if the workspace has its own buckets. An empty name selects the operator's backup target. */
export function Bucket({ scope, ...field }: Binding & { scope: Scope }) {
  const names = useNames(collection("backup-buckets", scope));
  if (!names.length) return null;
  return <Select {...field} label={t.destination} empty={t.operatorStorage} options={names} />;
}

/** Returns both options as spec fields. */
export const optionsOf = (quiesce: boolean, bucket = "") => ({
  ...(quiesce && { quiesce }),
  ...(bucket && { bucketRef: { resource: `backup-buckets/${bucket}` } }),
});
