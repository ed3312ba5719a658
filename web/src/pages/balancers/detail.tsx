// The page of a load balancer: its addresses, ports, routes, members and settings.

import { metadataOf, nameOf, resolve, type Scope } from "../../api/path";
import type { NetworkLoadBalancer, Nic } from "../../api/resource";
import { useWatch } from "../../api/watch";
import { DeleteAction, DetailFrame, detailPage, type DetailProps } from "../../components/detail-frame";
import { Fact } from "../../components/fact";
import { ago } from "../../components/format";
import { ResourceLink } from "../../components/resource";
import { CopyRow } from "../../components/values";
import { t } from "../../locales/balancers";
import { AdmitButton } from "./admission";
import { HealthyCount, Members } from "./members";
import { proxiedPorts, sourceNote } from "./modes";
import { Ports } from "./ports";
import { PublicAddresses, ReleaseNotice } from "./public";
import { Routes } from "./routes";
import { MemberLabels, SecurityGroup } from "./settings";

export const BalancerDetail = detailPage("network-load-balancer", Content, (name) => t.balancerNotFound(name));

function Content({ view, scope }: DetailProps<NetworkLoadBalancer>) {
  const hasProxy = proxiedPorts(view).includes(true);
  return (
    <DetailFrame view={view} actions={<DeleteAction view={view} hint={t.deleteBalancerHint} notice={<ReleaseNotice view={view} />} />}>
      {view.status.conditions?.[0]?.reason === "MemberClosed" && <AdmitButton view={view} />}
      {view.status.hasStandby === false && (
        <div class="notice busy" role="status">
          {view.status.publicAddresses && <p>{t.noStandbyWarning}</p>}
          {hasProxy && <p>{t.noProxyStandbyWarning}</p>}
        </div>
      )}
      <Facts view={view} scope={scope} />
      <Ports view={view} scope={scope} />
      <Routes view={view} scope={scope} />
      <Members view={view} scope={scope} />
      <p class="note">{sourceNote(proxiedPorts(view))}</p>
    </DetailFrame>
  );
}

function Facts({ view, scope }: { view: NetworkLoadBalancer; scope: Scope }) {
  const { metadata, spec, status } = view;
  const nicRef = resolve(spec.nicRef, scope, "nics") ?? "";
  const nic = useWatch([nicRef]).items.get(nicRef) as Nic | undefined;
  const dnsName = `${metadata.name}.internal`;
  return (
    <dl class="facts balancer-facts">
      <Fact term={t.dnsName}>
        <CopyRow text={dnsName} />
      </Fact>
      <Fact term={t.ipAddresses}>{status.addresses?.map((address) => <code key={address}>{address}</code>)}</Fact>
      <Fact term={t.publicIp}>
        <PublicAddresses view={view} nic={nic} />
      </Fact>
      <Fact term={t.network}>{metadataOf(resolve(nic?.spec.subnetRef, scope) ?? "").network}</Fact>
      <Fact term={t.nic}>
        <ResourceLink view={{ metadata: { ref: nicRef, name: nameOf(nicRef) } }} />
      </Fact>
      <Fact term={t.healthyMembers}>
        <HealthyCount view={view} />
      </Fact>
      <Fact term={t.memberLabels}>
        <MemberLabels view={view} />
      </Fact>
      <Fact term={t.securityGroup}>
        <SecurityGroup view={view} scope={scope} />
      </Fact>
      <Fact term={t.standby}>{status.hasStandby !== undefined && (status.hasStandby ? t.standbyReady : t.none)}</Fact>
      <Fact term={t.balancerHosts}>{status.hosts?.map((host, position) => (position ? t.asStandby(host) : host)).join(", ")}</Fact>
      {status.retainedCertificates && (
        <Fact term={t.retainedCertificates}>
          <div>{status.retainedCertificates.join(", ")}</div>
          <small>{t.retainedCertificatesHint}</small>
        </Fact>
      )}
      <Fact term={t.created}>{ago(metadata.createdAt)}</Fact>
    </dl>
  );
}
