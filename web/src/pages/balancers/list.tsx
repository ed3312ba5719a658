// The load balancers of a workspace.

import type { NetworkLoadBalancer } from "../../api/resource";
import { pageColumn } from "../../components/columns";
import { ListFrame } from "../../components/list-frame";
import type { Column } from "../../components/listing";
import { listUrl } from "../../components/page-link";
import { navigate, type Params } from "../../components/router";
import { Badge, State } from "../../components/state";
import { t } from "../../locales/balancers";
import { CreateBalancer } from "./create";
import { HealthyCount } from "./members";
import { describePort } from "./ports";

export function Balancers({ params: { tenant = "", workspace } }: { params: Params }) {
  const scope = { tenant, workspace };
  const columns: Column<NetworkLoadBalancer>[] = [
    pageColumn(),
    {
      title: t.state,
      cell: (view) => (
        <>
          <State view={view} /> {view.status.hasStandby === false && <Badge tone="busy">{t.noStandby}</Badge>}
        </>
      ),
    },
    { title: t.ipAddresses, cell: ({ status }) => <code>{status.addresses?.join(" · ")}</code>, wide: true },
    { title: t.publicIp, cell: ({ status }) => (status.publicAddresses ? <code>{status.publicAddresses.join(" · ")}</code> : "–") },
    { title: t.ports, cell: ({ spec }) => spec.frontends.map(describePort).join(", ") },
    { title: t.healthyMembers, cell: (view) => <HealthyCount view={view} /> },
  ];
  return (
    <ListFrame kind="network-load-balancer" scope={scope} intro={t.balancersIntro} columns={columns} empty={t.noBalancers}>
      <CreateBalancer scope={scope} onCreated={(name) => navigate(`${listUrl("network-load-balancer", scope)}/${name}`)} />
    </ListFrame>
  );
}
