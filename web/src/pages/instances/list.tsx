// The instance list of a workspace.

import { deletePermission } from "../../api/dry-run";
import { metadataOf, nameOf, resolve, type Scope } from "../../api/path";
import { safeguardOf } from "../../api/protection";
import type { Instance, Nic, PublicIp, Resource } from "../../api/resource";
import { planWorkflow, runWorkflow } from "../../api/workflow";
import { Bulk, type PreparedAction } from "../../components/bulk";
import { Link } from "../../components/button";
import { createdColumn, pageColumn, stateColumn } from "../../components/columns";
import { ListFrame } from "../../components/list-frame";
import type { Column } from "../../components/listing";
import { deletionBlocker } from "../../components/resource";
import type { Params } from "../../components/router";
import { t } from "../../locales";
import {
  deleteEquivalents,
  deleteRequest,
  powerSnippets,
  separateVolumes,
  runPowerAction,
  consolePermission,
  createInstancePermission,
  powerPermission,
  powerDisabledReason,
} from "./actions";

type Known = ReadonlyMap<string, Resource>;

/** Returns an instance's primary NIC and the refs of its public IPs. */
function networkOf({ spec }: Instance, known: Known, scope: Scope) {
  const nicRef = resolve(spec.primaryNicRef, scope, "nics");
  const nic = known.get(nicRef ?? "") as unknown as Nic | undefined;
  return { nicRef, nic, publicIpRefs: (nic?.spec.publicIpRefs ?? []).map((item) => resolve(item, scope, "public-ips")) };
}

function Addresses({ view, known, scope }: { view: Instance; known: Known; scope: Scope }) {
  const { nic, publicIpRefs } = networkOf(view, known, scope);
  const publicIps = publicIpRefs.flatMap((ref) => (known.get(ref ?? "") as unknown as PublicIp)?.status?.ipAddress ?? []);
  return <code>{[...publicIps, nic?.status?.addresses[0]].filter(Boolean).join(" · ")}</code>;
}

/** Returns the failover priority that is set on an instance. The default depends on its storage, and is left to the server. */
function failoverPriorityOf(view: Instance): string {
  const priority = safeguardOf(view, "rempart.compute/failover") ?? "default";
  return t.failoverPriorities[priority as keyof typeof t.failoverPriorities] ?? priority;
}

async function prepareDeletion(view: Instance, withAllVolumes: boolean): Promise<PreparedAction> {
  const request = withAllVolumes ? deleteRequest(view, []) : deleteRequest(view, await separateVolumes(view), "none");
  const plan = await planWorkflow(request);
  const namesOf = (kind: string, wanted: string) =>
    plan.changes.flatMap(({ ref, action }) => (metadataOf(ref).kind === kind && action === wanted ? nameOf(ref) : [])).join(", ");
  const [deleted, kept, released] = [namesOf("block-storage", "delete"), namesOf("block-storage", "keep"), namesOf("public-ip", "delete")];
  return {
    snippets: { ...deleteEquivalents(view, plan), requests: [request] },
    sideEffects: [deleted && t.deletesVolumes(deleted), kept && t.keepsVolumes(kept), released && t.releasesAddresses(released)]
      .filter(Boolean)
      .join(" · "),
    warnings: plan.warnings,
    task: () => runWorkflow(request, plan),
  };
}

function BulkActions({ rows }: { rows: Instance[] }) {
  const power = (["start", "stop", "restart"] as const).map((action) => ({
    label: t.powerActions[action],
    description: action === "start" ? t.bulkStartHint : `${t.shutdownHints.several} ${t.powerHints[action]}`,
    disabledReason: (view: Instance) => powerDisabledReason(action, view),
    requires: (view: Instance) => powerPermission(action, view),
    prepare: async (view: Instance) => ({ snippets: powerSnippets(action, view), task: () => runPowerAction(action, view) }),
  }));
  const deletion = {
    label: t.delete,
    description: t.bulkDeleteHint,
    danger: true,
    option: t.alsoDeleteVolumes,
    disabledReason: deletionBlocker,
    requires: ({ metadata }: Instance) => deletePermission(metadata.ref),
    prepare: prepareDeletion,
  };
  return <Bulk rows={rows} nameOf={(view) => view.metadata.name} actions={[...power, deletion]} />;
}

export function Instances({ params }: { params: Params }) {
  const { tenant = "", workspace } = params;
  const inside = `/t/${tenant}/w/${workspace}`;
  const scope = { tenant, workspace };
  const columns: Column<Instance>[] = [
    pageColumn(),
    stateColumn(),
    { title: t.ipAddresses, cell: (view, known) => <Addresses view={view} known={known} scope={scope} />, wide: true },
    { title: t.size, cell: ({ spec }) => nameOf(spec.skuRef.resource).replace(/^seca\./, ""), wide: true },
    { title: t.zone, cell: ({ spec }) => spec.zone, wide: true },
    { title: t.failoverPriority, cell: failoverPriorityOf, wide: true },
    createdColumn(),
    {
      title: t.console,
      cell: (view) =>
        view.status?.powerState === "on" && (
          <Link
            href={`${inside}/instances/${view.metadata.name}/terminal`}
            requires={consolePermission(view)}
            aria-label={t.serialConsoleOf(view.metadata.name)}
          >
            {t.serialConsole}
          </Link>
        ),
    },
  ];
  return (
    <ListFrame<Instance>
      kind="instance"
      scope={{ tenant, workspace }}
      columns={columns}
      actions={(rows) => <BulkActions rows={rows} />}
      related={(view, known) => (({ nicRef, publicIpRefs }) => [nicRef, ...publicIpRefs])(networkOf(view, known, scope))}
      empty={t.noInstances}
    >
      <Link class="main" href={`${inside}/new-instance`} requires={createInstancePermission(scope)}>
        {t.createInstance}
      </Link>
    </ListFrame>
  );
}
