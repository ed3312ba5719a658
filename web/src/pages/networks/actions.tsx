// Creates and deletes a network with its subnet, route table and internet gateway.

import { useState } from "preact/hooks";
import { createPermission } from "../../api/dry-run";
import { collection, skusOf, type Scope } from "../../api/path";
import type { Network } from "../../api/resource";
import { workflowRequest } from "../../api/workflow";
import { RequestButton } from "../../components/action-buttons";
import { NameSelect } from "../../components/choices";
import { cliIn, flag } from "../../components/commands";
import { NameField, TextField } from "../../components/field";
import { DeleteWithParts } from "../../components/workflow";
import { t } from "../../locales/tenant";

export function NewNetwork({ scope }: { scope: Scope }) {
  const [name, setName] = useState("");
  const [cidr, setCidr] = useState("");
  const [sku, setSku] = useState("");
  const networks = collection("networks", scope);
  const shown = name || "back";
  return (
    <RequestButton
      label={t.createNetwork}
      confirm={t.create}
      requires={createPermission(networks)}
      request={workflowRequest(`${networks}/${shown}`, "create-network", { ...(cidr && { cidr }), ...(sku && { sku }) })}
      rempart={cliIn(scope, "create", "network", shown, flag("--cidr", cidr), flag("--sku", sku))}
    >
      <NameField value={name} onValue={setName} hint={t.createNetworkHint} />
      <TextField label={t.ipv4Range} value={cidr} onValue={setCidr} placeholder={t.automatic} hint={t.ipv4RangeHint} />
      <NameSelect
        label={t.networkClass}
        collection={skusOf("networks", scope)}
        empty={t.automatic}
        value={sku}
        onValue={setSku}
      />
    </RequestButton>
  );
}

export const RemoveNetwork = ({ view }: { view: Network }) => (
  <DeleteWithParts view={view}>
    <p>{t.deleteNetworkHint}</p>
  </DeleteWithParts>
);
