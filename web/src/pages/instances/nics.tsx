// The network interfaces of an instance. They can be attached while it runs, and detached while it is stopped.

import { useState } from "preact/hooks";
import { writePermission } from "../../api/dry-run";
import { managerOf } from "../../api/managed";
import { collection, metadataOf, resolve, type Scope } from "../../api/path";
import type { Instance, NetworkOptions, Nic } from "../../api/resource";
import { runWorkflow, workflowRequest } from "../../api/workflow";
import { NameSelect } from "../../components/choices";
import { nameColumn } from "../../components/columns";
import { cliIn } from "../../components/commands";
import { DialogButton } from "../../components/dialog";
import { Checkbox } from "../../components/field";
import { ResourceTable } from "../../components/listing";
import { ResourcePicker } from "../../components/resource-picker";
import { Section } from "../../components/section";
import { kindTitle } from "../../locales/kinds";
import { t } from "../../locales/tenant";
import { networkFlags } from "./launch";

/** The kinds whose NICs no instance can use. */
const NETWORK_SERVICES = ["network-load-balancer", "internet-nat-gateway-instance"];

export function Nics({ view, nics, scope }: { view: Instance; nics: Nic[]; scope: Scope }) {
  return (
    <Section title={kindTitle("nic")} action={!managerOf(view) && <AttachNic view={view} scope={scope} />}>
      {nics.length > 0 && (
        <ResourceTable
          caption={kindTitle("nic")}
          rows={nics}
          columns={[
            nameColumn(),
            { title: t.network, cell: ({ spec }) => metadataOf(resolve(spec.subnetRef, scope) ?? "").network ?? "–" },
            { title: t.privateIps, cell: ({ status }) => <code>{status.addresses.join(" · ")}</code>, wide: true },
            { title: "", cell: (nic) => !managerOf(view) && <DetachNic view={view} nic={nic.metadata.name} /> },
          ]}
        />
      )}
    </Section>
  );
}

function AttachNic({ view, scope }: { view: Instance; scope: Scope }) {
  const { name, ref, deletedAt } = view.metadata;
  const [nic, setNic] = useState("");
  const [network, setNetwork] = useState("");
  const [group, setGroup] = useState("");
  const [publicIp, setPublicIp] = useState(false);
  const options: NetworkOptions = {
    ...(network && { name: network }),
    ...(group && { securityGroups: [group] }),
    ...(publicIp && { publicIp }),
  };
  const request = workflowRequest(ref, "attach-nic", nic ? { nic } : { network: options });
  return (
    <DialogButton
      label={t.attachNic}
      blocked={deletedAt ? t.errors.deleting : false}
      title={t.attachNicTitle(name)}
      confirm={t.attach}
      requires={writePermission(ref)}
      snippets={{
        rempart: cliIn(scope, "nic", "attach", name, ...(nic ? [nic] : networkFlags(options))),
        requests: [request],
      }}
      onOpen={() => setNic("")}
      task={() => runWorkflow(request)}
    >
      <ResourcePicker<Nic>
        label={t.existingNic}
        collection={collection("nics", scope)}
        filter={({ status }) => !NETWORK_SERVICES.includes(metadataOf(status.owner ?? "").kind)}
        value={nic}
        onValue={setNic}
        hint={t.existingNicHint}
      />
      {!nic && (
        <>
          <NameSelect
            label={t.network}
            collection={collection("networks", scope)}
            empty={t.automatic}
            value={network}
            onValue={setNetwork}
          />
          <NameSelect
            label={t.securityGroup}
            collection={collection("security-groups", scope)}
            empty={t.automatic}
            value={group}
            onValue={setGroup}
          />
          <Checkbox label={t.publicIp} checked={publicIp} onValue={setPublicIp} hint={t.publicIpHint} />
        </>
      )}
      <p>{t.attachNicHint}</p>
    </DialogButton>
  );
}

function DetachNic({ view, nic }: { view: Instance; nic: string }) {
  const { name, ref, deletedAt } = view.metadata;
  const request = workflowRequest(ref, "detach-nic", { nic });
  return (
    <DialogButton
      label={t.detach}
      kind="quiet"
      blocked={deletedAt ? t.errors.deleting : view.status.powerState === "on" && t.stopFirst}
      title={t.detachTitle(nic, name)}
      confirm={t.detach}
      requires={writePermission(ref)}
      snippets={{ rempart: cliIn(view.metadata, "nic", "detach", name, nic), requests: [request] }}
      task={() => runWorkflow(request)}
    >
      <p>{t.detachNicHint}</p>
    </DialogButton>
  );
}
