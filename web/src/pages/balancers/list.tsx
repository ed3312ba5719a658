// The load balancers of a workspace.

import { collection } from "../../api/path";
import type { NetworkLoadBalancer } from "../../api/resource";
import { Listing, type Column } from "../../components/listing";
import { navigate, type Params } from "../../components/router";
import { Badge, State } from "../../components/state";
import { t } from "../../locales/balancers";
import { CreateBalancer } from "./create";
import { HealthyCount } from "./members";
import { describePort } from "./ports";

export function Balancers({ params: { tenant = "", workspace } }: { params: Params }) {
  const scope = { tenant, workspace };
  const urlOf = (name: string) => `/t/${tenant}/w/${workspace}/load-balancers/${name}`;
  const columns: Column<NetworkLoadBalancer>[] = [
    { title: t.name, cell: ({ metadata }) => <a href={urlOf(metadata.name)}>{metadata.name}</a> },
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
    <>
      <h1>{t.nav.loadBalancers}</h1>
      <p>{t.balancersIntro}</p>
      <Listing<NetworkLoadBalancer>
        collection={collection("network-load-balancers", scope)}
        caption={t.nav.loadBalancers}
        columns={columns}
        empty={<p>{t.noBalancers}</p>}
      >
        <CreateBalancer scope={scope} onCreated={(name) => navigate(urlOf(name))} />
      </Listing>
    </>
  );
}
