// The page of a NAT gateway. Its routes are edited on the page of its network.

import { nameOf, resolve } from "../../api/path";
import type { NatGateway } from "../../api/resource";
import { DeleteAction, DetailFrame, detailPage, type DetailProps } from "../../components/detail-frame";
import { Fact } from "../../components/fact";
import { ago } from "../../components/format";
import { PageLink, pageUrl } from "../../components/page-link";
import { CopyRow } from "../../components/values";
import { t } from "../../locales/routing";

export const subnetNames = ({ status }: NatGateway) =>
  status.subnetRefs?.map(({ resource }) => nameOf(resource)).join(", ") || t.none;

export const NatGatewayDetail = detailPage("internet-nat-gateway-instance", Content, (name) => t.gatewayNotFound(name));

function Content({ view, scope }: DetailProps<NatGateway>) {
  const { metadata, spec, status } = view;
  const network = resolve(status.networkRef, scope);
  const group = resolve(spec.securityGroupRef, scope, "security-groups");
  const actions = <DeleteAction view={view} hint={t.deleteGatewayHint} words={["nat-gateway", "delete"]} />;
  return (
    <DetailFrame view={view} actions={actions} link={network && <a href={pageUrl(network)}>{t.showRoutes}</a>}>
      <dl class="facts">
        <Fact term={t.publicIp}>{status.publicAddress && <CopyRow text={status.publicAddress} />}</Fact>
        <Fact term={t.network}>
          <PageLink to={network} />
        </Fact>
        <Fact term={t.subnets}>{subnetNames(view)}</Fact>
        <Fact term={t.securityGroup}>{group ? <PageLink to={group} /> : t.none}</Fact>
        <Fact term={t.nic}>
          <PageLink to={resolve(spec.nicRef, scope, "nics")} />
        </Fact>
        <Fact term={t.zone}>{spec.zone}</Fact>
        <Fact term={t.created}>{ago(metadata.createdAt)}</Fact>
      </dl>
    </DetailFrame>
  );
}
