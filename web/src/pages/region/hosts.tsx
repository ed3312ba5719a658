// The hosts, with their state and capacity.

import { actionsColumn } from "../../components/columns";
import { number } from "../../components/format";
import { ListFrame } from "../../components/list-frame";
import type { Column } from "../../components/listing";
import { navigate } from "../../components/router";
import { isSettled } from "../../components/state";
import { kindTitle } from "../../locales/kinds";
import { t } from "../../locales/region";
import { DrainButton } from "./drain";
import { Capacity, Cordon, HostExplanation, HostLink, HostState, hostPage, type Host } from "./host-status";

const columns: () => Column<Host>[] = () => [
  { title: t.name, cell: (view) => <HostLink name={view.metadata.name} /> },
  {
    title: t.state,
    // Only the host's page shows the progress of a drain, which changes without an event for the host.
    cell: (view) => (
      <>
        <HostState view={view} /> {view.status?.drain && <small>{t.inMaintenance}</small>}
      </>
    ),
  },
  { title: t.zone, cell: ({ spec }) => spec.zone, wide: true },
  { title: kindTitle("instance"), cell: ({ status }) => number(status?.instances ?? 0), number: true },
  { title: t.allocated, cell: ({ status }) => status && <Capacity status={status} small /> },
  {
    title: t.version,
    cell: ({ status }) => `${status?.host.agentVersion} · ${status?.host.virtualization.hypervisorVersion}`,
    wide: true,
  },
  actionsColumn((view) => (
    <span class="row end">
      <DrainButton
        host={view.metadata}
        current={view.status?.drain}
        kind="quiet"
        onDone={() => navigate(hostPage(view.metadata.name))}
      />
      <Cordon view={view} kind="quiet" />
    </span>
  )),
];

export function Hosts() {
  return <ListFrame kind="host" columns={columns()} remark={(view) => !isSettled(view) && <HostExplanation view={view} />} empty={t.noHosts} />;
}
