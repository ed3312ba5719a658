// The NAT gateways of a workspace.

import { collection, resolve } from "../../api/path";
import type { NatGateway } from "../../api/resource";
import { Listing, type Column } from "../../components/listing";
import { PageLink } from "../../components/page-link";
import type { Params } from "../../components/router";
import { State } from "../../components/state";
import { kindTitle } from "../../locales/kinds";
import { t } from "../../locales/routing";
import { CreateGateway } from "./create";
import { subnetNames } from "./detail";

export function NatGateways({ params: { tenant = "", workspace } }: { params: Params }) {
  const scope = { tenant, workspace };
  const title = kindTitle("internet-nat-gateway-instance");
  const columns: Column<NatGateway>[] = [
    { title: t.name, cell: ({ metadata }) => <PageLink to={metadata.ref} /> },
    { title: t.state, cell: (view) => <State view={view} /> },
    { title: t.publicIp, cell: ({ status }) => <code>{status.publicAddress ?? "–"}</code> },
    { title: t.network, cell: ({ status }) => <PageLink to={resolve(status.networkRef, scope)} /> },
    { title: t.subnets, cell: subnetNames },
  ];
  return (
    <>
      <h1>{title}</h1>
      <p>{t.gatewaysIntro}</p>
      <Listing<NatGateway>
        collection={collection("internet-nat-gateway-instances", scope)}
        caption={title}
        columns={columns}
        empty={<p>{t.noGateways}</p>}
      >
        <CreateGateway scope={scope} />
      </Listing>
    </>
  );
}
