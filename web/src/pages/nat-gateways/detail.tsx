// The page of a NAT gateway. Its routes are edited on the page of its network.

import { deletePermission } from "../../api/dry-run";
import { collection, nameOf, resolve } from "../../api/path";
import type { NatGateway } from "../../api/resource";
import { useResource } from "../../api/watch";
import { workflowRequest } from "../../api/workflow";
import { AbsentResource } from "../../components/absent";
import { CopyButton, command, scopeFlags } from "../../components/commands";
import { Fact } from "../../components/fact";
import { ago } from "../../components/format";
import { PageLink, pageUrl } from "../../components/page-link";
import { ResourceLink, deletionBlocker } from "../../components/resource";
import { navigate, type Params } from "../../components/router";
import { Explanation, State } from "../../components/state";
import { WorkflowButton } from "../../components/workflow";
import { kindTitle } from "../../locales/kinds";
import { t } from "../../locales/routing";

export const subnetNames = ({ status }: NatGateway) =>
  status.subnetRefs?.map(({ resource }) => nameOf(resource)).join(", ") || t.none;

export function NatGatewayDetail({ params: { tenant = "", workspace = "", name = "" } }: { params: Params }) {
  const scope = { tenant, workspace };
  const ref = `${collection("internet-nat-gateway-instances", scope)}/${name}`;
  const { view, gone, problem } = useResource<NatGateway>(ref);
  const list = `/t/${tenant}/w/${workspace}/nat-gateways`;
  if (!view) {
    return (
      <AbsentResource name={name} gone={gone} problem={problem}>
        <p>{t.gatewayNotFound(name)}</p>
        <p>
          <a href={list}>{kindTitle("internet-nat-gateway-instance")}</a>
        </p>
      </AbsentResource>
    );
  }
  const { metadata, spec, status } = view;
  const network = resolve(status.networkRef, scope);
  const group = resolve(spec.securityGroupRef, scope, "security-groups");
  return (
    <>
      <div class="row title">
        <h1>{name}</h1>
        <State view={view} />
        <span class="end">
          <WorkflowButton
            label={t.delete}
            kind="danger"
            danger
            blocked={deletionBlocker(view)}
            title={t.deleteTitle(name)}
            confirm={t.delete}
            typed={name}
            requires={deletePermission(ref)}
            request={workflowRequest(ref, "delete", {})}
            equivalents={() => ({ rempart: command("rempart", "nat-gateway", "delete", name, ...scopeFlags(scope)) })}
            onDone={() => navigate(list)}
          >
            <p>{t.deleteGatewayHint}</p>
          </WorkflowButton>
        </span>
      </div>
      <Explanation view={view} />
      <dl class="facts">
        <Fact term={t.publicIp}>
          {status.publicAddress && (
            <span class="row">
              <code>{status.publicAddress}</code>
              <CopyButton text={status.publicAddress} />
            </span>
          )}
        </Fact>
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
      <p>
        {network && <a href={pageUrl(network)}>{t.showRoutes}</a>}
        {network && " · "}
        <ResourceLink view={view}>{t.editYaml}</ResourceLink>
      </p>
    </>
  );
}
