// The workflow `configure`: its equivalent in the CLI, and the dialog that changes a load balancer with it.

import { metadataOf } from "../../api/path";
import type { ConfigureBalancer, NetworkLoadBalancer, PortMapping } from "../../api/resource";
import { workflowRequest } from "../../api/workflow";
import { cliIn } from "../../components/commands";
import { asLines } from "../../components/label-lines";
import { dialog } from "../../components/opening";
import { ChangeList, WorkflowButton, type WorkflowButtonProps } from "../../components/workflow";
import { t } from "../../locales/balancers";

const portArgument = ({ port, targetPort, protocol = "tcp" }: PortMapping) =>
  `${port}${targetPort ? `:${targetPort}` : ""}${protocol === "tcp" ? "" : `/${protocol}`}`;

const option = (name: string, value: string | number | undefined) => value !== undefined && `${name}=${value}`;
const toggle = (name: string, isOn: boolean | undefined) => isOn !== undefined && `--${isOn ? "" : "no-"}${name}`;

/** Returns the CLI command for a request. A request that changes the members of existing ports must change nothing else. */
export function configureCommand(ref: string, body: ConfigureBalancer): string {
  const { create, route, addMembers = [], removeMembers, memberLabels, securityGroup, healthCheck: check } = body;
  const metadata = metadataOf(ref);
  const line = (verb: string, ...args: (string | false | undefined)[]) =>
    cliIn(metadata, "load-balancer", verb, metadata.name, ...args);
  const clearsLabels = memberLabels && !Object.keys(memberLabels).length;
  if (body.removeRoutes) return line("remove-route", ...body.removeRoutes);
  if (removeMembers) {
    const { removeMembers: _, ...others } = body;
    const removal = line("remove-member", ...removeMembers, option("--route", route));
    return Object.keys(others).some((field) => field !== "route") ? `${configureCommand(ref, others)}\n${removal}` : removal;
  }
  if (!create && !route && addMembers.length) return line("add-member", ...addMembers);
  return line(
    create ? "create" : body.addRoute ? "add-route" : route ? "update-route" : "update",
    route,
    option("--network", body.network),
    ...(body.addPorts ?? []).map((mapping) => option("--port", portArgument(mapping))),
    ...(body.removePorts ?? []).map((port) => option("--remove-port", port)),
    ...addMembers.map((name) => option("--member", name)),
    ...asLines(memberLabels ?? {}).map((label) => option("--member-label", label)),
    clearsLabels && "--no-member-labels",
    body.publicIp !== undefined && (body.publicIp ? "--public" : "--internal"),
    securityGroup === "" ? "--no-security-group" : option("--security-group", securityGroup),
    ...(body.domains ?? []).map((domain) => option("--domain", domain)),
    ...(body.certificates ?? []).map((name) => option("--certificate", name)),
    toggle("redirect-http", body.redirectToHttps),
    toggle("sticky-sessions", body.stickySessions),
    option("--idle-timeout", body.idleTimeout),
    toggle("proxy-protocol", body.proxyProtocol),
    option("--target-port", body.targetPort),
    toggle("least-connections", body.leastConnections),
    toggle("member-http2", body.http2),
    toggle("member-tls", body.tls),
    option("--member-server-name", body.tlsServerName),
    option("--member-ca", body.tlsCaCertificate && "FILE"),
    check?.off && "--no-check",
    option("--check-interval", check?.interval),
    option("--check-timeout", check?.timeout),
    option("--check-retries", check?.retry),
    option("--check-port", check?.port),
    option("--check-path", check?.path),
    option("--check-host", check?.host),
    toggle("check-tls", check?.tls),
    toggle("admit", body.admit),
  );
}

type Props = Pick<WorkflowButtonProps, "label" | "kind" | "title" | "confirm" | "danger" | "blocked" | "renderPlan" | "children"> & {
  view: NetworkLoadBalancer;
  /** The request's body, or `undefined` while there is nothing to send. */
  body: ConfigureBalancer | undefined;
  /** The reason shown while `body` is undefined. */
  missing?: string;
};

export const ConfigureButton = dialog(({ view, body, missing = t.nothingChanged, ...props }: Props) => {
  const { ref } = view.metadata;
  return (
    <WorkflowButton
      view={view}
      // Most plans list only the balancer itself. The others may change the members' security groups.
      renderPlan={({ plan }) => plan?.changes.some((change) => change.ref !== ref) && <ChangeList plan={plan} />}
      {...props}
      disabledReason={body ? undefined : missing}
      request={body && workflowRequest(ref, "configure", body)}
      equivalents={() => ({ rempart: configureCommand(ref, body ?? {}) })}
    />
  );
});
