// Creates and deletes a network with its subnet, route table and internet gateway.

import { find } from "../../api/call";
import { createPermission } from "../../api/dry-run";
import { collection, skusOf, tenantRef, type Scope } from "../../api/path";
import { useLoaded } from "../../api/poll";
import type { ProviderNetworkOffer } from "../../api/provider-networks";
import type { Network, Resource } from "../../api/resource";
import { workflowRequest } from "../../api/workflow";
import { RequestButton } from "../../components/action-buttons";
import { NameSelect } from "../../components/choices";
import { cliIn, flag } from "../../components/commands";
import { NameField, Select, TextField, useForm } from "../../components/field";
import { number } from "../../components/format";
import { dialog } from "../../components/opening";
import { DeleteWithParts } from "../../components/workflow";
import { t } from "../../locales/tenant";
import { usableAddresses } from "./subnet-size";

type Tenant = Resource<unknown, { providerNetworks?: ProviderNetworkOffer[] }>;

export const NewNetwork = dialog(({ scope }: { scope: Scope }) => {
  const { form, bind } = useForm({ name: "", block: "", providerNetwork: "", sku: "" });
  const { name, block, providerNetwork, sku } = form;
  const cidr = providerNetwork ? "" : block.trim();
  // The subnet of a new network takes a sixteenth of its block, and at least a /29.
  const prefix = cidr ? Number(/\/(\d\d?)$/.exec(cidr)?.[1]) : 16;
  const subnetHint = prefix <= 28 ? t.firstSubnetHint(number(usableAddresses(Math.min(prefix + 4, 29)))) : "";
  const offers = useLoaded(() => find<Tenant>(tenantRef(scope.tenant)).catch(() => undefined), [scope.tenant])?.status?.providerNetworks;
  const networks = collection("networks", scope);
  const shown = name || "back";
  return (
    <RequestButton
      label={t.createNetwork}
      confirm={t.create}
      requires={createPermission(networks)}
      request={workflowRequest(`${networks}/${shown}`, "create-network", {
        ...(cidr && { cidr }),
        ...(providerNetwork && { providerNetwork }),
        ...(sku && { sku }),
      })}
      rempart={cliIn(scope, "create", "network", shown, flag("--cidr", cidr), flag("--provider-network", providerNetwork), flag("--sku", sku))}
    >
      <NameField {...bind("name")} hint={t.createNetworkHint} />
      {offers && (
        <Select
          label={t.providerNetwork}
          hint={t.providerNetworkHint}
          empty={t.notBridged}
          options={offers.map((offer) => offer.name)}
          {...bind("providerNetwork")}
        />
      )}
      {!providerNetwork && <TextField label={t.ipv4Range} {...bind("block")} placeholder={t.automatic} hint={`${t.ipv4RangeHint} ${subnetHint}`} />}
      <NameSelect label={t.networkClass} collection={skusOf("networks", scope)} empty={t.automatic} {...bind("sku")} />
    </RequestButton>
  );
});

export const RemoveNetwork = ({ view }: { view: Network }) => (
  <DeleteWithParts view={view}>
    <p>{t.deleteNetworkHint}</p>
  </DeleteWithParts>
);
