// The network interfaces of an instance. They can be attached while it runs, and detached while it is stopped.

import { managerOf } from "../../api/managed";
import { collection, metadataOf, resolve, type Scope } from "../../api/path";
import type { Instance, NetworkOptions, Nic } from "../../api/resource";
import { workflowRequest } from "../../api/workflow";
import { RequestButton } from "../../components/action-buttons";
import { GroupSelect, NetworkSelect } from "../../components/choices";
import { nameColumn } from "../../components/columns";
import { cliIn } from "../../components/commands";
import { Checkbox, TextField, useForm } from "../../components/field";
import { ResourceTable } from "../../components/listing";
import { dialog } from "../../components/opening";
import { ResourcePicker } from "../../components/resource-picker";
import { Section } from "../../components/section";
import { kindTitle } from "../../locales/kinds";
import { t } from "../../locales/tenant";
import { networkFlags, requestedAddresses } from "./launch";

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

const AttachNic = dialog(({ view, scope }: { view: Instance; scope: Scope }) => {
  const { name, ref } = view.metadata;
  const { form, bind, tick } = useForm({ nic: "", network: "", group: "", publicIp: false, addresses: "" });
  const { nic, network, group, publicIp, addresses } = form;
  const options: NetworkOptions = {
    ...(network && { name: network }),
    ...(group && { securityGroups: [group] }),
    ...(publicIp && { publicIp }),
    ...requestedAddresses(addresses),
  };
  return (
    <RequestButton
      view={view}
      label={t.attachNic}
      title={t.attachNicTitle(name)}
      confirm={t.attach}
      request={workflowRequest(ref, "attach-nic", nic ? { nic } : { network: options })}
      rempart={cliIn(scope, "nic", "attach", name, ...(nic ? [nic] : networkFlags(options)))}
    >
      <ResourcePicker<Nic>
        label={t.existingNic}
        collection={collection("nics", scope)}
        filter={({ status }) => !NETWORK_SERVICES.includes(metadataOf(status.owner ?? "").kind)}
        {...bind("nic")}
        hint={t.existingNicHint}
      />
      {!nic && (
        <>
          <NetworkSelect scope={scope} empty={t.automatic} {...bind("network")} />
          <TextField label={t.nicAddresses} hint={t.nicAddressesHint} placeholder={t.automatic} {...bind("addresses")} />
          <GroupSelect scope={scope} empty={t.automatic} {...bind("group")} />
          <Checkbox label={t.publicIp} {...tick("publicIp")} hint={t.publicIpHint} />
        </>
      )}
      <p>{t.attachNicHint}</p>
    </RequestButton>
  );
});

function DetachNic({ view, nic }: { view: Instance; nic: string }) {
  const { name, ref } = view.metadata;
  return (
    <RequestButton
      view={view}
      label={t.detach}
      kind="quiet"
      blocked={view.status.powerState === "on" && t.stopFirst}
      title={t.detachTitle(nic, name)}
      request={workflowRequest(ref, "detach-nic", { nic })}
      rempart={cliIn(view.metadata, "nic", "detach", name, nic)}
    >
      <p>{t.detachNicHint}</p>
    </RequestButton>
  );
}
