// Public IPs and the instances or NAT gateways that they are attached to.

import { useState } from "preact/hooks";
import { find } from "../../api/call";
import { createPermission } from "../../api/dry-run";
import { collection, metadataOf, nameOf, resolve } from "../../api/path";
import { useLoaded } from "../../api/poll";
import type { Instance, MoveAddress, NetworkLoadBalancer, PublicIp } from "../../api/resource";
import { workflowRequest } from "../../api/workflow";
import { RequestButton } from "../../components/action-buttons";
import { actionsColumn, createdColumn, nameColumn, stateColumn } from "../../components/columns";
import { cliIn, flag } from "../../components/commands";
import { CreateButton } from "../../components/create-button";
import { asText } from "../../components/draft";
import { NameField, Select, useForm } from "../../components/field";
import { ListFrame } from "../../components/list-frame";
import type { Column } from "../../components/listing";
import { RowActions } from "../../components/managed";
import { dialog } from "../../components/opening";
import { KindAndLink } from "../../components/page-link";
import type { Params } from "../../components/router";
import { DeleteButton } from "../../components/resource";
import { ResourcePicker } from "../../components/resource-picker";
import { t as routing } from "../../locales/routing";
import { t } from "../../locales/tenant";
import { PublicIpCost } from "../price";
import { ProtectionButton } from "../protection";
import { RemainingQuota } from "../quota";

/** Returns the `ref` of the instance, NIC or NAT gateway that has a public IP. */
const userOf = ({ metadata: { tenant = "", workspace }, status }: PublicIp) => resolve(status.attachedTo, { tenant, workspace });

/** Returns the reason why a public IP cannot be moved, detached or deleted, if a NAT gateway has it. */
function gatewayBlocker(view: PublicIp): string | undefined {
  const { kind, name } = metadataOf(userOf(view) ?? "");
  return kind === "internet-nat-gateway-instance" ? routing.usedByGateway(name) : undefined;
}

export function Addresses({ params }: { params: Params }) {
  const { tenant = "", workspace } = params;
  const columns: Column<PublicIp>[] = [
    { title: t.address, cell: (view) => <code>{view.status?.ipAddress}</code> },
    nameColumn(),
    { title: t.addressUser, cell: (view) => <KindAndLink to={userOf(view)} /> },
    stateColumn(),
    createdColumn(),
    actionsColumn((view) => (
      <RowActions view={view}>
        <Move view={view} />
        {view.status.attachedTo && <Detach view={view} />}
        <ProtectionButton view={view} />
        <Delete view={view} />
      </RowActions>
    )),
  ];
  return (
    <ListFrame kind="public-ip" scope={{ tenant, workspace }} columns={columns} empty={t.noPublicIps}>
      <NewAddress tenant={tenant} workspace={workspace} />
    </ListFrame>
  );
}

const NewAddress = dialog(({ tenant, workspace }: { tenant: string; workspace: string | undefined }) => {
  const [name, setName] = useState("");
  const [version, setVersion] = useState("IPv4");
  const ref = `${collection("public-ips", { tenant, workspace })}/${name || "web"}`;
  const body = { spec: { version } };
  return (
    <CreateButton
      label={t.createPublicIp}
      kind="main"
      resource={{ ref, body }}
      read={(name, spec) => (setName(name), setVersion(asText(spec.version)))}
      rempart={cliIn({ tenant, workspace }, "create", "public-ip", name || "web", version === "IPv6" && "--ipv6")}
    >
      <NameField value={name} onValue={setName} />
      <Select label={t.version} value={version} onValue={setVersion} options={["IPv4", "IPv6"]} />
      <RemainingQuota tenant={tenant} wanted={{ publicIps: 1 }} />
      <PublicIpCost version={version} />
    </CreateButton>
  );
});

/** Returns the dialog props that move a public IP, or without a destination detach it. */
function moveProps(view: PublicIp, destination: MoveAddress) {
  const { tenant = "", workspace, ref, name } = view.metadata;
  const flags = Object.entries(destination).map(([kind, target]) => flag(`--${kind}`, target));
  return {
    view,
    kind: "quiet" as const,
    blocked: gatewayBlocker(view),
    requires: createPermission(collection("nics", { tenant, workspace })),
    request: workflowRequest(ref, "move", destination),
    rempart: cliIn(view.metadata, "public-ip", flags.length ? "move" : "detach", name, ...flags),
  };
}

const Move = dialog(({ view }: { view: PublicIp }) => {
  const { tenant = "", workspace } = view.metadata;
  const { attachedTo, ipAddress } = view.status;
  const { form, set, bind } = useForm({ kind: "instance", name: "" });
  const isInstance = form.kind === "instance";
  const targets = collection(isInstance ? "instances" : "network-load-balancers", { tenant, workspace });
  const ref = `${targets}/${encodeURIComponent(form.name)}`;
  const found = useLoaded(async () => (isInstance || !form.name ? undefined : find<NetworkLoadBalancer>(ref)), [ref]);
  const nic = found?.metadata.ref === ref ? nameOf(found.spec.nicRef.resource) : undefined;
  const label = attachedTo ? t.move : t.attach;
  return (
    <RequestButton
      {...moveProps(view, isInstance ? { instance: form.name || "web-1" } : { nic: nic ?? "NIC" })}
      label={label}
      title={`${label} ${ipAddress}`}
      disabledReason={isInstance || nic ? undefined : t.chooseBalancer}
    >
      <Select
        label={t.kind}
        options={[["instance", t.instance], ["balancer", t.loadBalancer]]}
        value={form.kind}
        onValue={(kind) => set({ kind, name: "" })}
      />
      <ResourcePicker<Instance>
        key={form.kind}
        label={isInstance ? t.instance : t.loadBalancer}
        collection={targets}
        {...(isInstance && { filter: ({ spec }: Instance) => Boolean(spec.primaryNicRef), none: t.noInstanceWithNic })}
        hint={attachedTo && t.movePublicIpHint}
        required
        {...bind("name")}
      />
    </RequestButton>
  );
});

const Detach = ({ view }: { view: PublicIp }) => (
  <RequestButton {...moveProps(view, {})} label={t.detach} title={`${t.detach} ${view.status.ipAddress}`}>
    <p>{t.detachPublicIpHint}</p>
  </RequestButton>
);

function Delete({ view }: { view: PublicIp }) {
  const { name } = view.metadata;
  const blocked = gatewayBlocker(view) ?? (view.status.attachedTo && t.addressAttached);
  return (
    <DeleteButton
      view={view}
      blocked={blocked}
      title={t.deleteTitle(view.status?.ipAddress ?? name)}
      hint={t.deletePublicIpHint}
    />
  );
}
