// Creates and deletes a network with its subnet, route table and internet gateway.

import { useState } from "preact/hooks";
import { createPermission, deletePermission } from "../../api/dry-run";
import { collection, skusOf, type Scope } from "../../api/path";
import type { Network } from "../../api/resource";
import { runWorkflow, workflowRequest } from "../../api/workflow";
import { NameSelect } from "../../components/choices";
import { DialogButton } from "../../components/dialog";
import { cliIn, flag } from "../../components/commands";
import { NameField, TextField } from "../../components/field";
import { deletionBlocker } from "../../components/resource";
import { WorkflowButton } from "../../components/workflow";
import { t } from "../../locales/tenant";

export function NewNetwork({ scope }: { scope: Scope }) {
  const [name, setName] = useState("");
  const [cidr, setCidr] = useState("");
  const [sku, setSku] = useState("");
  const networks = collection("networks", scope);
  const shown = name || "back";
  const request = workflowRequest(`${networks}/${shown}`, "create-network", { ...(cidr && { cidr }), ...(sku && { sku }) });
  return (
    <DialogButton
      label={t.createNetwork}
      title={t.createNetwork}
      confirm={t.create}
      requires={createPermission(networks)}
      snippets={{
        rempart: cliIn(scope, "create", "network", shown, flag("--cidr", cidr), flag("--sku", sku)),
        requests: [request],
      }}
      task={() => runWorkflow(request)}
    >
      <NameField label={t.name} value={name} onValue={setName} hint={t.createNetworkHint} />
      <TextField label={t.ipv4Range} value={cidr} onValue={setCidr} placeholder={t.automatic} hint={t.ipv4RangeHint} />
      <NameSelect
        label={t.networkClass}
        collection={skusOf("networks", scope)}
        empty={t.automatic}
        value={sku}
        onValue={setSku}
      />
    </DialogButton>
  );
}

export function RemoveNetwork({ view }: { view: Network }) {
  const { name, ref } = view.metadata;
  return (
    <WorkflowButton
      label={t.delete}
      kind="quiet"
      blocked={deletionBlocker(view)}
      title={t.deleteTitle(name)}
      confirm={t.delete}
      danger
      requires={deletePermission(ref)}
      request={workflowRequest(ref, "delete", {})}
      equivalents={() => ({ rempart: cliIn(view.metadata, "delete", "network", name) })}
    >
      <p>{t.deleteNetworkHint}</p>
    </WorkflowButton>
  );
}
