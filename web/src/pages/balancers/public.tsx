// The public IPs of a load balancer, and the dialogs that make it public or internal.

import type { NetworkLoadBalancer, Nic } from "../../api/resource";
import { CopyRow } from "../../components/values";
import { ChangeList } from "../../components/workflow";
import { t } from "../../locales/balancers";
import { RemainingQuota } from "../quota";
import { ConfigureButton } from "./configure";
import { proxiedPorts, publicHint } from "./modes";

export function PublicAddresses({ view, nic }: { view: NetworkLoadBalancer; nic: Nic | undefined }) {
  const addresses = view.status.publicAddresses ?? [];
  // The status omits a public IP if the NIC has no address of its IP version. It must still be possible to detach that one.
  const isPublic = addresses.length > 0 || Boolean(nic?.spec.publicIpRefs?.length);
  const label = isPublic ? t.makeInternal : t.makePublic;
  return (
    <>
      {addresses.map((address) => (
        <CopyRow key={address} text={address} />
      ))}
      {!addresses.length && <div>{t.none}</div>}
      <ConfigureButton
        view={view}
        label={label}
        kind="quiet"
        danger={isPublic}
        title={(isPublic ? t.makeInternalTitle : t.makePublicTitle)(view.metadata.name)}
        body={{ publicIp: !isPublic }}
        renderPlan={ChangeList}
      >
        <p>{isPublic ? t.makeInternalHint : publicHint(proxiedPorts(view))}</p>
        {isPublic ? <ReleaseNotice view={view} /> : <RemainingQuota tenant={view.metadata.tenant ?? ""} wanted={{ publicIps: 1 }} />}
      </ConfigureButton>
    </>
  );
}

/** Names the public addresses that a load balancer is about to lose. The plan shows which of them are released. */
export function ReleaseNotice({ view }: { view: NetworkLoadBalancer }) {
  const addresses = view.status.publicAddresses ?? [];
  return addresses.length ? <p class="notice busy">{t.releaseWarning(addresses.join(", "))}</p> : null;
}
