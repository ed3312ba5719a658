// The name of a tenant's resource on an operator page, where resources of all tenants appear together.

import { metadataOf } from "../../api/path";
import type { Column } from "../../components/listing";
import { kindLabel } from "../../locales/kinds";
import { t } from "../../locales/region";

/** `of` is the resource's `ref`. */
export function TenantResource({ of }: { of: string }) {
  const { kind, name, tenant, workspace } = metadataOf(of);
  return (
    <span title={of}>
      <b>{name}</b>
      <small class="caption">
        {kindLabel(kind)} · {tenant}/{workspace}
      </small>
    </span>
  );
}

/** Returns the first column of the tables of drains and failovers. */
export const resourceColumn = (): Column<{ resource: string }> => ({
  title: t.resource,
  cell: ({ resource }) => <TenantResource of={resource} />,
});
