// Public IPs and the instances or NAT gateways that they are attached to.

import { useState } from "preact/hooks";
import { createPermission } from "../../api/dry-run";
import { collection, metadataOf, resolve } from "../../api/path";
import type { Instance, PublicIp } from "../../api/resource";
import { workflowRequest } from "../../api/workflow";
import { RequestButton } from "../../components/action-buttons";
import { actionsColumn, createdColumn, nameColumn, stateColumn } from "../../components/columns";
import { cliIn } from "../../components/commands";
import { CreateButton } from "../../components/create-button";
import { asText } from "../../components/draft";
import { Select, NameField } from "../../components/field";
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

/** Returns the dialog props that move a public IP to an instance's primary NIC, or detach it. */
function moveProps(view: PublicIp, instance?: string) {
  const { metadata } = view;
  const { tenant = "", workspace, ref, name, deletedAt } = metadata;
  const action = instance === undefined ? ["detach", name] : ["move", name, "--instance", instance];
  return {
    kind: "quiet" as const,
    blocked: deletedAt ? t.errors.deleting : gatewayBlocker(view),
    requires: createPermission(collection("nics", { tenant, workspace })),
    request: workflowRequest(ref, "move", instance === undefined ? {} : { instance }),
    rempart: cliIn(metadata, "public-ip", ...action),
  };
}

const Move = dialog(({ view }: { view: PublicIp }) => {
  const { tenant = "", workspace } = view.metadata;
  const { attachedTo, ipAddress } = view.status;
  const [instance, setInstance] = useState("");
  const label = attachedTo ? t.move : t.attach;
  return (
    <RequestButton {...moveProps(view, instance || "web-1")} label={label} title={`${label} ${ipAddress}`}>
      <ResourcePicker<Instance>
        label={t.instance}
        collection={collection("instances", { tenant, workspace })}
        filter={({ spec }) => Boolean(spec.primaryNicRef)}
        none={t.noInstanceWithNic}
        hint={attachedTo && t.movePublicIpHint}
        required
        value={instance}
        onValue={setInstance}
      />
    </RequestButton>
  );
});

function Detach({ view }: { view: PublicIp }) {
  return (
    <RequestButton {...moveProps(view)} label={t.detach} title={`${t.detach} ${view.status.ipAddress}`}>
      <p>{t.detachPublicIpHint}</p>
    </RequestButton>
  );
}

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
