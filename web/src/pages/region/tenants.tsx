// Tenants, with their owners, usage and quotas.

import { useState } from "preact/hooks";
import { tenantRef } from "../../api/path";
import type { Countable, Tenant } from "../../api/resource";
import { DialogButton } from "../../components/dialog";
import { writeSnippets } from "../../components/commands";
import { CreateButton } from "../../components/create-button";
import { asList, asText } from "../../components/draft";
import { Checkbox, NameField, TextField } from "../../components/field";
import { formatList, number } from "../../components/format";
import { Listing, type Column } from "../../components/listing";
import { Badge, State } from "../../components/state";
import { t } from "../../locales/region";
import { bodyOf, change, merged } from "../../api/change";
import { useAccounts, useSubjects } from "../account/subjects";

export const COUNTED: Countable[] = [
  "instances",
  "vCPU",
  "ramGB",
  "gpus",
  "volumes",
  "storageGB",
  "publicIps",
  "loadBalancers",
  "natGateways",
  "addresses",
  "resources",
];

function Amount({ view, what }: { view: Tenant; what: Countable }) {
  const { used = 0, limit } = view.status?.usage?.[what] ?? {};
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
  { title: t.name, cell: ({ metadata }) => <a href={`/region/tenants/${metadata.name}`}>{metadata.name}</a> },
  { title: t.owners, cell: ({ spec }) => formatList(spec.owners), wide: true },
  { title: t.state, cell: (view) => <TenantState view={view} /> },
  ...(["instances", "vCPU", "ramGB", "storageGB"] as const).map((what) => ({
    title: t.quotas[what],
    cell: (view: Tenant) => <Amount view={view} what={what} />,
    number: true,
    wide: what !== "instances",
  })),
  {
    title: "",
    cell: (view) => (
      <div class="row end">
        <Quota view={view} kind="quiet" />
        <Suspend view={view} kind="quiet" />
      </div>
    ),
  },
];

export function Tenants() {
  return (
    <>
      <h1>{t.nav.tenants}</h1>
      <Listing<Tenant>
        collection="rempart.tenancy/v1/tenants"
        caption={t.nav.tenants}
        columns={columns()}
        empty={<p>{t.noTenants}</p>}
      >
        <NewTenant />
      </Listing>
    </>
  );
}

/** The quota that forms propose for a new tenant. */
export const DEFAULT_AMOUNTS: Record<string, string> = { instances: "20", vCPU: "64", ramGB: "256", storageGB: "2000", publicIps: "8" };

/** Converts form values to a quota. An empty field means no limit. */
export const quotaOf = (amounts: Record<string, string>) =>
  Object.fromEntries(
    Object.entries(amounts)
      .filter(([, amount]) => amount !== "")
      .map(([what, amount]) => [what, Number(amount)]),
  );

export function Amounts({
  amounts,
  onAmount,
}: {
  amounts: Record<string, string>;
  onAmount: (what: Countable, amount: string) => void;
}) {
  return (
    <fieldset class="columns amounts">
      <legend>{t.quota}</legend>
      {COUNTED.map((what) => (
        <TextField
          key={what}
          label={t.quotas[what]}
          type="number"
          min={0}
          placeholder={t.unlimited}
          value={amounts[what] ?? ""}
          onValue={(amount) => onAmount(what, amount)}
        />
      ))}
    </fieldset>
  );
}

function NewTenant() {
  const [name, setName] = useState("");
  const owners = useSubjects(t.owners, useAccounts(), true);
  const [amounts, setAmounts] = useState(DEFAULT_AMOUNTS);
  const ref = tenantRef(name || "acme");
  const body = { spec: { owners: owners.subjects, quota: quotaOf(amounts) } };
  return (
    <CreateButton
      label={t.createTenant}
      kind="main"
      title={t.createTenant}
      resource={{ ref, body }}
      disabledReason={owners.disabledReason}
      read={(name, spec) => {
        setName(name);
        owners.setSubjects(asList(spec.owners).map(asText));
        setAmounts(Object.fromEntries(Object.entries(spec.quota ?? {}).map(([what, amount]) => [what, asText(amount)])));
      }}
    >
      <NameField label={t.name} value={name} onValue={setName} />
      {owners.field}
      <Amounts amounts={amounts} onAmount={(what, amount) => setAmounts({ ...amounts, [what]: amount })} />
    </CreateButton>
  );
}

export function Owners({ view }: { view: Tenant }) {
  const { name, ref } = view.metadata;
  const owners = useSubjects(t.owners, useAccounts(), true);
  const [opened, setOpened] = useState(view.spec.owners);
  // Apply only this form's additions and removals, so that another operator's concurrent changes are preserved.
  const edit = (now: Tenant) => bodyOf({ ...now, spec: { ...now.spec, owners: merged(opened, now.spec.owners, owners.subjects) } });
  return (
    <DialogButton
      label={t.owners}
      title={t.labelled(t.owners, name)}
      confirm={t.save}
      onOpen={() => (setOpened(view.spec.owners), owners.setSubjects(view.spec.owners))}
      disabledReason={owners.disabledReason}
      snippets={writeSnippets("tenant", ref, edit(view))}
      task={() => change<Tenant>(ref, edit)}
    >
      {owners.field}
    </DialogButton>
  );
}

export function Quota({ view, kind }: { view: Tenant; kind?: "quiet" }) {
  const { name, ref } = view.metadata;
  // Write only the edited fields, so that another operator's concurrent changes are preserved.
  const [typed, setTyped] = useState<Record<string, string>>({});
  const amounts = ({ spec }: Tenant) => ({
    ...Object.fromEntries(Object.entries(spec.quota ?? {}).map(([what, amount]) => [what, String(amount)])),
    ...typed,
  });
  const edit = (now: Tenant) => bodyOf({ ...now, spec: { ...now.spec, quota: quotaOf(amounts(now)) } });
  return (
    <DialogButton
      label={t.quota}
      kind={kind}
      title={t.labelled(t.quota, name)}
      confirm={t.save}
      onOpen={() => setTyped({})}
      snippets={writeSnippets("tenant", ref, edit(view))}
      task={() => change<Tenant>(ref, edit)}
    >
      <Amounts amounts={amounts(view)} onAmount={(what, amount) => setTyped({ ...typed, [what]: amount })} />
    </DialogButton>
  );
}

export function Suspend({ view, kind }: { view: Tenant; kind?: "quiet" }) {
  const { name, ref } = view.metadata;
  const [sure, setSure] = useState(false);
  const suspended = !view.spec.suspended;
  const edit = (now: Tenant) => bodyOf({ ...now, spec: { ...now.spec, suspended } });
  const label = suspended ? t.suspend : t.resume;
  return (
    <DialogButton
      label={label}
      kind={kind}
      danger={suspended}
      title={t.labelled(label, name)}
      confirm={label}
      disabledReason={suspended && !sure ? t.checkboxRequired : undefined}
      snippets={writeSnippets("tenant", ref, edit(view))}
      task={() => change<Tenant>(ref, edit)}
    >
      {suspended ? <Checkbox label={t.suspendHint} checked={sure} onValue={setSure} /> : <p>{t.resumeHint}</p>}
    </DialogButton>
  );
}
