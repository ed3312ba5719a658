// The NAT gateways of a workspace.

import { resolve } from "../../api/path";
import type { NatGateway } from "../../api/resource";
import { pageColumn, stateColumn } from "../../components/columns";
import { ListFrame } from "../../components/list-frame";
import type { Column } from "../../components/listing";
import { PageLink } from "../../components/page-link";
import type { Params } from "../../components/router";
import { t } from "../../locales/routing";
import { CreateGateway } from "./create";
import { subnetNames } from "./detail";

export function NatGateways({ params: { tenant = "", workspace } }: { params: Params }) {
  const scope = { tenant, workspace };
  const columns: Column<NatGateway>[] = [
    pageColumn(),
    stateColumn(),
    { title: t.publicIp, cell: ({ status }) => <code>{status.publicAddress ?? "–"}</code> },
    { title: t.network, cell: ({ status }) => <PageLink to={resolve(status.networkRef, scope)} /> },
    { title: t.subnets, cell: subnetNames },
  ];
  return (
    <ListFrame kind="internet-nat-gateway-instance" scope={scope} intro={t.gatewaysIntro} columns={columns} empty={t.noGateways}>
      <CreateGateway scope={scope} />
    </ListFrame>
  );
}
