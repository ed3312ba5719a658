// Tenants, with their owners, usage and quotas.

import { useState } from "preact/hooks";
import { QUOTA_ITEMS } from "rempart-api";
import { tenantRef } from "../../api/path";
import { MINOR_ITEMS, quotaLabel, usageOf } from "../../api/quota";
import type { Countable, Tenant } from "../../api/resource";
import { ChangeButton, EditButton } from "../../components/action-buttons";
import { actionsColumn, pageColumn } from "../../components/columns";
import { CreateButton } from "../../components/create-button";
import { asList, asText } from "../../components/draft";
import { Checkbox, NameField, NumberField, type Binding } from "../../components/field";
import { formatList, number } from "../../components/format";
import { ListFrame } from "../../components/list-frame";
import type { Column } from "../../components/listing";
import { Badge, State } from "../../components/state";
import { t } from "../../locales/region";
import { bodyOf, merged, withSpec } from "../../api/change";
import { dialog } from "../../components/opening";
import { useAccounts, useSubjects } from "../account/subjects";

const MAJOR_ITEMS = QUOTA_ITEMS.map(({ name }) => name).filter((name) => !MINOR_ITEMS.includes(name));
/** Every quota item, starting with those of instances. */
export const COUNTED = [...new Set<Countable>(["instances", "vCPU", "ramGB", "gpus", ...MAJOR_ITEMS, ...MINOR_ITEMS])];

function Amount({ view, what }: { view: Tenant; what: Countable }) {
  const { used = 0, limit } = usageOf(view)[what] ?? {};
  return (
    <>
      {number(used)}
      {limit !== undefined && <small> / {number(limit)}</small>}
    </>
  );
}

export const TenantState = ({ view }: { view: Tenant }) =>
  view.spec.suspended ? <Badge tone="off">{t.suspended}</Badge> : <State view={view} />;

const columns: () => Column<Tenant>[] = () => [
  pageColumn(),
  { title: t.owners, cell: ({ spec }) => formatList(spec.owners), wide: true },
  { title: t.state, cell: (view) => <TenantState view={view} /> },
  ...(["instances", "vCPU", "ramGB", "storageGB"] as const).map((what) => ({
    title: quotaLabel(what),
    cell: (view: Tenant) => <Amount view={view} what={what} />,
    number: true,
    wide: what !== "instances",
  })),
  actionsColumn((view) => (
    <div class="row end">
      <Quota view={view} kind="quiet" />
      <Suspend view={view} kind="quiet" />
    </div>
  )),
];

export const Tenants = () => (
  <ListFrame kind="tenant" columns={columns()} empty={t.noTenants}>
    <NewTenant />
  </ListFrame>
);

/** The quota that forms propose for a new tenant. */
export const DEFAULT_AMOUNTS: Record<string, string> = { instances: "20", vCPU: "64", ramGB: "256", storageGB: "2000", publicIps: "8" };

/** Converts form values to a quota. An empty field means no limit, or the server's default for `resources`. */
export const quotaOf = (amounts: Record<string, string>) =>
  Object.fromEntries(
    Object.entries(amounts)
      .filter(([, amount]) => amount !== "")
      .map(([what, amount]) => [what, Number(amount)]),
  );

/** Converts the limits in a tenant's spec to form values. */
const amountsOf = ({ quota, extendedQuota }: { quota?: object; extendedQuota?: object }) =>
  Object.fromEntries(Object.entries({ ...quota, ...extendedQuota }).map(([what, amount]) => [what, asText(amount)]));

/** Replaces the limits in a tenant's spec. */
function withAmounts({ extendedQuota: old, ...spec }: Tenant["spec"] & { extendedQuota?: object }, amounts: Record<string, string>) {
  const limits = Object.entries(quotaOf(amounts));
  const extended = limits.filter(([what]) => QUOTA_ITEMS.some((item) => item.name === what && item.extended));
  const quota = Object.fromEntries(limits.filter((limit) => !extended.includes(limit)));
  return { ...spec, quota, ...((old !== undefined || extended.length > 0) && { extendedQuota: Object.fromEntries(extended) }) };
}

export function Amounts({ value: amounts, onValue }: Binding<Record<string, string>>) {
  return (
    <fieldset class="columns amounts">
      <legend>{t.quota}</legend>
      {COUNTED.map((what) => (
        <NumberField
          key={what}
          label={quotaLabel(what)}
          min={0}
          placeholder={what === "resources" ? t.defaultLimit : t.unlimited}
          value={amounts[what] ?? ""}
          onValue={(amount) => onValue({ ...amounts, [what]: amount })}
        />
      ))}
    </fieldset>
  );
}

const NewTenant = dialog(() => {
  const [name, setName] = useState("");
  const owners = useSubjects(t.owners, useAccounts(), []);
  const [amounts, setAmounts] = useState(DEFAULT_AMOUNTS);
  const ref = tenantRef(name || "acme");
  const body = { spec: withAmounts({ owners: owners.subjects }, amounts) };
  return (
    <CreateButton
      label={t.createTenant}
      kind="main"
      resource={{ ref, body }}
      disabledReason={owners.disabledReason}
      read={(name, spec) => {
        setName(name);
        owners.setSubjects(asList(spec.owners).map(asText));
        setAmounts(amountsOf(spec));
      }}
    >
      <NameField value={name} onValue={setName} />
      {owners.field}
      <Amounts value={amounts} onValue={setAmounts} />
    </CreateButton>
  );
});

export const Owners = dialog(({ view }: { view: Tenant }) => {
  const owners = useSubjects(t.owners, useAccounts(), view.spec.owners);
  // Apply only this form's additions and removals, so that another operator's concurrent changes are preserved.
  const edit = (now: Tenant) => withSpec(now, { owners: merged(view.spec.owners, now.spec.owners, owners.subjects) });
  return (
    <EditButton
      view={view}
      label={t.owners}
      title={t.labelled(t.owners, view.metadata.name)}
      disabledReason={owners.disabledReason}
      edit={edit}
    >
      {owners.field}
    </EditButton>
  );
});

export const Quota = dialog(({ view, kind }: { view: Tenant; kind?: "quiet" }) => {
  const [amounts, setAmounts] = useState(amountsOf(view.spec));
  const edit = (now: Tenant) => bodyOf({ ...now, spec: withAmounts(now.spec, amounts) });
  return (
    <EditButton view={view} label={t.quota} kind={kind} title={t.labelled(t.quota, view.metadata.name)} edit={edit}>
      <Amounts value={amounts} onValue={setAmounts} />
    </EditButton>
  );
});

export const Suspend = dialog(({ view, kind }: { view: Tenant; kind?: "quiet" }) => {
  const [sure, setSure] = useState(false);
  const suspended = !view.spec.suspended;
  const edit = (now: Tenant) => withSpec(now, { suspended });
  const label = suspended ? t.suspend : t.resume;
  return (
    <ChangeButton
      view={view}
      label={label}
      kind={kind}
      danger={suspended}
      title={t.labelled(label, view.metadata.name)}
      disabledReason={suspended && !sure ? t.checkboxRequired : undefined}
      edit={edit}
    >
      {suspended ? <Checkbox label={t.suspendHint} checked={sure} onValue={setSure} /> : <p>{t.resumeHint}</p>}
    </ChangeButton>
  );
});
