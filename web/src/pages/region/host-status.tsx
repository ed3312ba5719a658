// The type of a host, and the parts that the list of hosts and a host's page share.

import { actionRequest } from "../../api/call";
import type { HostResources, HostSpec, Resource, Status } from "../../api/resource";
import { RequestButton } from "../../components/action-buttons";
import { command } from "../../components/commands";
import { mebibytes } from "../../components/format";
import { Meter } from "../../components/meter";
import { dialog } from "../../components/opening";
import { Badge, Explanation } from "../../components/state";
import { t } from "../../locales/region";
import type { DrainEvent, DrainStatus } from "./drain";
import type { FailoverStatus } from "./failover";

export const HOSTS = "rempart.fleet/v1/hosts";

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
  since?: string;
  host: {
    agentVersion: string;
    memoryMiB: number;
    virtualization: { acceleration: "kvm" | "emulation"; hypervisorVersion: string; libvirtVersion: string };
    disk?: { freeMiB: number; sizeMiB: number };
    network?: { tunnelAddress: string };
    pools?: { name: string }[];
    gpus?: { address: string; problem?: string }[];
  };
  gpuCapacity?: { model: string; usable: number; allocated: number }[];
  drain?: DrainStatus;
  drainEvents?: DrainEvent[];
  failover?: FailoverStatus;
  bmc?: { trouble?: string };
}
export type Host = Resource<HostSpec, HostStatus>;

export const hostPage = (name: string) => `/region/hosts/${name}`;

export const HostLink = ({ name }: { name: string }) => <a href={hostPage(name)}>{name}</a>;

export const HostState = ({ view: { status } }: { view: Host }) =>
  status ? <Badge tone={TONES[status.hostState]}>{t.hostStates[status.hostState]}</Badge> : null;

/** Omits the explanation of a cordon during a drain, whose own progress says more. */
export const HostExplanation = ({ view }: { view: Host }) =>
  view.status?.drain && view.status.hostState === "cordoned" ? null : <Explanation view={view} />;

export function Capacity({ status, small }: { status: HostStatus; small?: boolean }) {
  const { allocated, allocatable, gpuCapacity = [] } = status;
  return (
    <div class={small ? "meters small" : "meters"}>
      <Meter label="vCPU" used={allocated.vcpus} limit={allocatable.vcpus} />
      <Meter label={t.memory} used={allocated.memoryMiB} limit={allocatable.memoryMiB} show={mebibytes} />
      {allocatable.diskMiB !== undefined && (
        <Meter label={t.disk} used={allocated.diskMiB ?? 0} limit={allocatable.diskMiB} show={mebibytes} />
      )}
      {gpuCapacity.map((gpus) => (
        <Meter key={gpus.model} label={`GPU ${gpus.model}`} used={gpus.allocated} limit={gpus.usable} />
      ))}
    </div>
  );
}

export const Cordon = dialog(({ view, kind }: { view: Host; kind?: "quiet" }) => {
  const { name, ref } = view.metadata;
  const action = view.spec.cordoned ? "uncordon" : "cordon";
  return (
    <RequestButton
      label={t.cordonActions[action]}
      kind={kind}
      title={t.labelled(t.cordonActions[action], name)}
      request={actionRequest(ref, action)}
      rempart={command("rempart", "host", action, name)}
    >
      <p>{t.cordonHints[action]}</p>
      {view.status?.drain && <p>{t.endDrainHint}</p>}
    </RequestButton>
  );
});
