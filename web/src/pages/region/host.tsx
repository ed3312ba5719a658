// The page of one host: its capacity and load, the progress of its drain or failover, and its instances and volumes.

import { apiPath } from "../../api/path";
import { usePolled } from "../../api/poll";
import type { Placement, Placements } from "../../api/resource";
import { ErrorNotice } from "../../components/button";
import { errorMessage } from "../../components/dialog";
import { Fact } from "../../components/fact";
import { dateTime, formatList, mebibytes } from "../../components/format";
import { Table } from "../../components/listing";
import { ResourceLink } from "../../components/resource";
import type { Params } from "../../components/router";
import { Section } from "../../components/section";
import { MessageCaption } from "../../components/values";
import { t } from "../../locales/region";
import { ApiMessage } from "../../messages";
import { Graphs } from "../graphs";
import { DrainButton, DrainProgress } from "./drain";
import { FailoverActions, FailoverProgress } from "./failover";
import { Capacity, Cordon, HOSTS, HostExplanation, HostState, type Host } from "./host-status";
import { MigrateButton, PLACEMENTS } from "./migrate";
import { TenantResource } from "./tenant-resource";

const POLL_MS = 2000;

export function HostDetail({ params: { name = "" } }: { params: Params }) {
  const { now: view, error } = usePolled<Host>(apiPath(`${HOSTS}/${name}`), POLL_MS);
  const drain = view?.status?.drain;
  const failover = view?.status?.failover;
  return (
    <>
      <div class="row title">
        <h1>{name}</h1>
        {view && (
          <>
            <HostState view={view} />
            <span class="end row">
              {failover && <FailoverActions host={view.metadata} failover={failover} hasBmc={!!view.status?.bmc} />}
              <DrainButton host={view.metadata} current={drain} />
              <Cordon view={view} />
            </span>
          </>
        )}
      </div>
      {error ? <ErrorNotice>{errorMessage(error)}</ErrorNotice> : !view && <p class="waiting">{t.loading}</p>}
      {view && (
        <>
          <HostExplanation view={view} />
          {view.status && <Capacity status={view.status} />}
          <HostFacts view={view} />
          {view.status?.bmc?.trouble && (
            <p class="notice bad">
              <ApiMessage>{view.status.bmc.trouble}</ApiMessage>
            </p>
          )}
          {view.status?.host.gpus?.map(
            ({ address, problem }) =>
              problem && (
                <p key={address} class="notice bad">
                  <b>GPU {address}</b> <ApiMessage>{problem}</ApiMessage>
                </p>
              ),
          )}
          {failover && <FailoverProgress failover={failover} />}
          {drain && <DrainProgress drain={drain} events={view.status?.drainEvents ?? []} />}
          <Graphs of={view.metadata.ref} title={t.hostLoad} empty={t.noHostLoad} memoryGB={(view.status?.host.memoryMiB ?? 0) / 1024} />
          <HostedResources host={name} />
          <p>
            <ResourceLink view={view}>{t.editYaml}</ResourceLink>
          </p>
        </>
      )}
    </>
  );
}

/** Shows what the host has reported about itself, once it has connected. */
function HostFacts({ view: { spec, status } }: { view: Host }) {
  if (!status?.since) return null;
  const { agentVersion, virtualization, disk, network, pools = [] } = status.host;
  const versions = `Rempart ${agentVersion}, ${virtualization.hypervisorVersion}, libvirt ${virtualization.libvirtVersion}`;
  return (
    <dl class="facts">
      <Fact term={t.zone}>{spec.zone}</Fact>
      <Fact term={status.hostState === "unreachable" ? t.unreachableSince : t.connectedSince}>
        {status.hostState !== "revoked" && dateTime(status.since)}
      </Fact>
      <Fact term={t.virtualisation}>{t.accelerations[virtualization.acceleration]}</Fact>
      <Fact term={t.version}>{versions}</Fact>
      <Fact term={t.freeDiskSpace}>{disk && t.countOfTotal(mebibytes(disk.freeMiB), mebibytes(disk.sizeMiB))}</Fact>
      <Fact term={t.storagePools}>{pools.length > 0 && formatList(pools.map((pool) => pool.name))}</Fact>
      <Fact term={t.tunnelAddress}>{network?.tunnelAddress}</Fact>
    </dl>
  );
}

const sizeOf = ({ vcpus, memoryMiB = 0, diskMiB = 0, gpu }: Placement) =>
  vcpus === undefined
    ? mebibytes(diskMiB)
    : `${vcpus} vCPU · ${mebibytes(memoryMiB)}${gpu ? ` · ${gpu.count} × ${gpu.model}` : ""}`;

const stateOf = ({ state, power }: Placement) =>
  (state === "active" && power ? t.power[power as keyof typeof t.power] : t.states[state as keyof typeof t.states]) ?? state;

function HostedResources({ host }: { host: string }) {
  const { now, error } = usePolled<Placements>(`${PLACEMENTS}?host=${encodeURIComponent(host)}`, POLL_MS);
  return (
    <Section title={t.hostedResources}>
      {error ? <ErrorNotice>{errorMessage(error)}</ErrorNotice> : !now && <p class="waiting">{t.loading}</p>}
      {now && (
        <Table
          caption={t.hostedResources}
          rows={now.items}
          keyOf={(item) => item.uid}
          empty={t.noHostedResources}
          columns={[
            { title: t.resource, cell: (item) => <TenantResource of={item.ref} /> },
            {
              title: t.state,
              cell: (item) => (
                <>
                  {stateOf(item)}
                  <MessageCaption text={item.message} />
                </>
              ),
            },
            { title: t.size, cell: sizeOf, wide: true },
            { title: "", cell: (item) => <MigrateButton resource={item.ref} /> },
          ]}
        />
      )}
    </Section>
  );
}
