// The tenant overview: running instances, quota usage and resources that need attention.

import { useState } from "preact/hooks";
import { QUOTA_ITEMS } from "rempart-api";
import { find, listFirstOrEmpty } from "../api/call";
import { collection, nameOf, tenantRef } from "../api/path";
import { useLoaded } from "../api/poll";
import { MINOR_ITEMS, quotaLabel, usageOf } from "../api/quota";
import type { Instance, Resource, Status, Tenant, Workspace } from "../api/resource";
import { useTick } from "../api/tick";
import { useWatch } from "../api/watch";
import { Link, ErrorNotice } from "../components/button";
import { actionsColumn } from "../components/columns";
import { cliIn } from "../components/commands";
import { CreateButton } from "../components/create-button";
import { NameField } from "../components/field";
import { lastWorkspace } from "../components/frame";
import { number } from "../components/format";
import { ResourceTable } from "../components/listing";
import { Meter } from "../components/meter";
import { dialog } from "../components/opening";
import { ResourceLink } from "../components/resource";
import { navigate, type Params } from "../components/router";
import { Section } from "../components/section";
import { Explanation, State, needsAttention } from "../components/state";
import { DeleteWithParts } from "../components/workflow";
import { t } from "../locales";
import { kindLabel } from "../locales/kinds";
import { createInstancePermission } from "./instances/actions";

/** Limits on the workspaces that this page watches: their number, and their total resources. */
const [MAX_WATCHED, MAX_RESOURCES] = [15, 3000];

function watchable(workspaces: Workspace[]): Workspace[] {
  let left = MAX_RESOURCES;
  const fits = ({ status }: Workspace) => {
    const count = status?.resourceCount ?? 0;
    if (count > left) return false;
    left -= count;
    return true;
  };
  return workspaces.filter(fits).slice(0, MAX_WATCHED);
}

/** The maximum number of problems shown. */
const MAX_SHOWN = 10;

export function Overview({ params }: { params: Params }) {
  const { tenant = "" } = params;
  const all = collection("workspaces", { tenant });
  const { items, current, problem } = useWatch([all]);
  const workspaces = [...items.values()] as unknown as Workspace[];
  workspaces.sort((a, b) => (a.metadata.name < b.metadata.name ? -1 : 1));
  const monitored = watchable(workspaces);
  const watched = monitored.flatMap(({ metadata }) =>
    (["instances", "block-storages", "backups", "backup-schedules"] as const).map((kind) =>
      collection(kind, { tenant, workspace: metadata.name }),
    ),
  );
  const inside = useWatch(watched);
  const found = [...inside.items.values()];
  // A budget's rate changes with other resources, without an event of its own.
  const budgets = useLoaded(() => listFirstOrEmpty<Resource>(collection("budgets", { tenant })), [tenant, found.length, useTick()]) ?? [];
  const instances = found.filter((item) => item.metadata.kind === "instance") as unknown as Instance[];
  const names = workspaces.map((item) => item.metadata.name);
  const workspace = lastWorkspace(tenant, names);
  const createInstance = {
    href: `/t/${tenant}/w/${workspace}/new-instance`,
    requires: createInstancePermission({ tenant, workspace }),
  };
  return (
    <>
      <div class="row">
        <h1>{tenant}</h1>
        <span class="end">
          <Link class="main" {...createInstance}>
            {t.createInstance}
          </Link>
        </span>
      </div>
      <ErrorNotice>{problem?.message}</ErrorNotice>
      <AttentionList resources={found} budgets={budgets} />
      {monitored.length < workspaces.length && (
        <p class="note">{t.unmonitoredWorkspaces(number(workspaces.length - monitored.length))}</p>
      )}
      <QuotaUsage tenant={tenant} changed={found.length} />
      <Section title={t.workspaces} action={<NewWorkspace tenant={tenant} />}>
        {problem ? null : !current ? (
          <p class="waiting">{t.loading}</p>
        ) : workspaces.length ? (
          <ResourceTable
            caption={t.workspaces}
            rows={workspaces}
            columns={[
              {
                title: t.name,
                cell: ({ metadata }) => <a href={`/t/${tenant}/w/${metadata.name}/instances`}>{metadata.name}</a>,
              },
              {
                title: t.runningInstances,
                cell: (view) =>
                  monitored.includes(view) ? (
                    <Running instances={instances.filter((item) => item.metadata.workspace === view.metadata.name)} />
                  ) : (
                    "–"
                  ),
              },
              { title: t.resources, cell: ({ status }) => number(status?.resourceCount ?? 0), number: true, wide: true },
              { title: t.state, cell: (view) => <State view={view} />, wide: true },
              actionsColumn<Workspace>((view) => (
                <div class="row end">
                  <ResourceLink view={view}>{t.manifest}</ResourceLink>
                  <DeleteWithParts view={view} typed={view.metadata.name}>
                    <p>{t.deleteWorkspaceHint}</p>
                  </DeleteWithParts>
                </div>
              )),
            ]}
          />
        ) : (
          <div class="empty">
            <p>{t.noInstances}</p>
            <p>
              <Link class="main" {...createInstance}>
                {t.createFirstInstance}
              </Link>
            </p>
          </div>
        )}
      </Section>
    </>
  );
}

function Running({ instances }: { instances: Instance[] }) {
  const on = instances.filter((item) => item.status?.powerState === "on").length;
  return <>{t.countOfTotal(number(on), number(instances.length))}</>;
}

/** Lists the budgets that warn, and failed and stalled resources, with the reason. */
function AttentionList({ resources, budgets }: { resources: Resource<unknown, Status>[]; budgets: Resource<unknown, Status>[] }) {
  const affected = [...budgets.filter(({ status }) => status?.conditions?.[0]?.reason?.startsWith("Budget")), ...resources.filter(needsAttention)];
  if (!affected.length) return null;
  return (
    <section aria-label={t.needsAttention}>
      <h2>{t.needsAttention}</h2>
      {affected.slice(0, MAX_SHOWN).map((view) => (
        <article key={view.metadata.ref} class="trouble">
          <p>
            {kindLabel(view.metadata.kind)}{" "}
            <a href={urlOf(view)}>
              <b>{view.metadata.name}</b>
            </a>{" "}
            {view.metadata.kind !== "budget" && <State view={view} />}
          </p>
          <Explanation view={view} />
        </article>
      ))}
      {affected.length > MAX_SHOWN && <p>{t.andMore(number(affected.length - MAX_SHOWN))}</p>}
    </section>
  );
}

function urlOf({ metadata: { kind, tenant, workspace, name } }: Resource<unknown, unknown>): string {
  const inside = `/t/${tenant}/w/${workspace}`;
  if (kind === "budget") return `/t/${tenant}/budgets/${name}`;
  if (kind === "instance") return `${inside}/instances/${name}`;
  return kind.startsWith("backup") ? `${inside}/backups` : `${inside}/volumes?search=${name}`;
}

/** Shows quota usage. It has no events, so it is refetched periodically and when other resources change. */
function QuotaUsage({ tenant, changed }: { tenant: string; changed: number }) {
  const tick = useTick();
  const view = useLoaded(() => find<Tenant>(tenantRef(tenant)), [tenant, changed, tick]);
  if (!view?.status?.usage) return null;
  const usage = usageOf(view);
  // The usage lists the items of later cluster versions only if they are used or limited.
  const shown = QUOTA_ITEMS.filter(({ name, since }) => !MINOR_ITEMS.includes(name) && (since === 1 || usage[name]));
  return (
    <section class="meters" aria-label={t.usage}>
      {view.spec.suspended && <p class="notice bad">{t.tenantSuspended}</p>}
      {shown.map(({ name: what }) => (
        <Meter key={what} label={quotaLabel(what)} used={usage[what]?.used ?? 0} limit={usage[what]?.limit} />
      ))}
    </section>
  );
}

const NewWorkspace = dialog(({ tenant }: { tenant: string }) => {
  const [name, setName] = useState("");
  return (
    <CreateButton
      label={t.createWorkspace}
      resource={{ ref: `${collection("workspaces", { tenant })}/${name || "shop"}`, body: { spec: {} } }}
      read={setName}
      rempart={cliIn({ tenant }, "create", "workspace", name || "shop")}
      onCreated={(ref) => navigate(`/t/${tenant}/w/${nameOf(ref)}/instances`)}
    >
      <NameField value={name} onValue={setName} hint={t.workspaceHint} />
    </CreateButton>
  );
});
