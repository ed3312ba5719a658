// The hosts, with their state and capacity.

import { post } from "../../api/call";
import { apiPath } from "../../api/path";
import type { HostResources, HostSpec, Resource, Status } from "../../api/resource";
import { DialogButton } from "../../components/dialog";
import { command } from "../../components/commands";
import { mebibytes, number } from "../../components/format";
import { Listing, type Column } from "../../components/listing";
import { Meter } from "../../components/meter";
import { Badge } from "../../components/state";
import { NameWithExplanation } from "../../components/resource";
import { t } from "../../locales/region";

const TONES = {
  ready: "good",
  joining: "busy",
  cordoned: "off",
  "no-hypervisor": "bad",
  unreachable: "bad",
  revoked: "off",
} as const;

/** The OpenAPI document describes only the common part of a host's status. */
interface HostStatus extends Status {
  hostState: keyof typeof TONES;
  allocatable: HostResources;
  allocated: HostResources;
  instances: number;
  host: { agentVersion: string; virtualization: { hypervisorVersion: string } };
}
type Host = Resource<HostSpec, HostStatus>;

const columns: () => Column<Host>[] = () => [
  { title: t.name, cell: (view) => <NameWithExplanation view={view} /> },
  {
    title: t.state,
    cell: ({ status }) => (status ? <Badge tone={TONES[status.hostState]}>{t.hostStates[status.hostState]}</Badge> : null),
  },
  { title: t.zone, cell: ({ spec }) => spec.zone, wide: true },
  { title: t.nav.instances, cell: ({ status }) => number(status?.instances ?? 0), number: true },
  {
    title: t.allocated,
    cell: ({ status }) => status && <Capacity allocated={status.allocated} allocatable={status.allocatable} />,
  },
  {
    title: t.version,
    cell: ({ status }) => `${status?.host.agentVersion} · ${status?.host.virtualization.hypervisorVersion}`,
    wide: true,
  },
  { title: "", cell: (view) => <Cordon view={view} /> },
];

function Capacity({ allocated, allocatable }: Pick<HostStatus, "allocated" | "allocatable">) {
  return (
    <div class="meters small">
      <Meter label="vCPU" used={allocated.vcpus} limit={allocatable.vcpus} />
      <Meter label={t.memory} used={allocated.memoryMiB} limit={allocatable.memoryMiB} show={mebibytes} />
      {allocatable.diskMiB !== undefined && (
        <Meter label={t.disk} used={allocated.diskMiB ?? 0} limit={allocatable.diskMiB} show={mebibytes} />
      )}
    </div>
  );
}

function Cordon({ view }: { view: Host }) {
  const { name, ref } = view.metadata;
  const action = view.spec.cordoned ? "uncordon" : "cordon";
  const path = `${apiPath(ref)}/${action}`;
  return (
    <DialogButton
      label={t.cordonActions[action]}
      kind="quiet"
      title={t.labelled(t.cordonActions[action], name)}
      confirm={t.cordonActions[action]}
      snippets={{ rempart: command("rempart", "host", action, name), requests: [{ method: "POST", path }] }}
      task={() => post(path)}
    >
      <p>{t.cordonHints[action]}</p>
    </DialogButton>
  );
}

export function Hosts() {
  return (
    <>
      <h1>{t.nav.hosts}</h1>
      <Listing<Host> collection="rempart.fleet/v1/hosts" caption={t.nav.hosts} columns={columns()} empty={<p>{t.noHosts}</p>} />
    </>
  );
}
