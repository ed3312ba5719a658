// The form for a new NAT gateway.

import { useState } from "preact/hooks";
import { createPermission } from "../../api/dry-run";
import { collection, type Scope } from "../../api/path";
import type { CreateNatGateway, PublicIp } from "../../api/resource";
import { DEFAULT_NETWORK, workflowRequest } from "../../api/workflow";
import { GroupSelect, NameChoices, useNames } from "../../components/choices";
import { cliIn, flag } from "../../components/commands";
import { NameField, Select, useForm } from "../../components/field";
import { dialog } from "../../components/opening";
import { pageUrl } from "../../components/page-link";
import { ResourcePicker } from "../../components/resource-picker";
import { navigate } from "../../components/router";
import { WorkflowButton } from "../../components/workflow";
import { t } from "../../locales/routing";
import { RemainingQuota } from "../quota";

const flagsOf = ({ network, subnets, publicIp, securityGroup }: CreateNatGateway) => [
  flag("--network", network),
  ...(subnets ?? []).map((subnet) => flag("--subnet", subnet)),
  subnets?.length === 0 && "--no-routes",
  flag("--public-ip", publicIp),
  flag("--security-group", securityGroup),
];

export const CreateGateway = dialog(({ scope }: { scope: Scope }) => {
  const { form, bind } = useForm({ name: "", publicIp: "", securityGroup: "" });
  const { name, publicIp, securityGroup } = form;
  const [chosenNetwork, setNetwork] = useState<string>();
  const [chosenSubnets, setSubnets] = useState<string[]>();
  const networks = useNames(collection("networks", scope));
  const network = chosenNetwork ?? networks.find((other) => other === DEFAULT_NETWORK) ?? networks[0] ?? DEFAULT_NETWORK;
  const subnetCollection = `${collection("networks", scope)}/${network}/subnets`;
  const offered = useNames(subnetCollection);
  // A single subnet is preselected. If none is known, the server chooses, because it may have to create the default network first.
  const subnets = chosenSubnets ?? (offered.length > 1 ? [] : offered.length ? offered : undefined);
  const gateways = collection("internet-nat-gateway-instances", scope);
  const ref = `${gateways}/${encodeURIComponent(name)}`;
  const body = { network, ...(subnets && { subnets }), ...(publicIp && { publicIp }), ...(securityGroup && { securityGroup }) };
  return (
    <WorkflowButton
      label={t.createGateway}
      kind="main"
      confirm={t.create}
      requires={createPermission(gateways)}
      disabledReason={name ? undefined : t.enterName}
      request={name ? workflowRequest(ref, "create-nat-gateway", body) : undefined}
      equivalents={() => ({ rempart: cliIn(scope, "nat-gateway", "create", name, ...flagsOf(body)) })}
      onDone={() => navigate(pageUrl(ref))}
    >
      <NameField {...bind("name")} />
      <Select
        label={t.network}
        options={networks}
        value={network}
        onValue={(other) => (setNetwork(other), setSubnets(undefined))}
      />
      <NameChoices label={t.subnets} collection={subnetCollection} value={subnets ?? []} onValue={setSubnets} />
      {subnets?.length === 0 ? <p class="note">{t.noReroutingNote}</p> : <p class="notice busy">{t.reroutingWarning}</p>}
      <ResourcePicker<PublicIp>
        label={t.existingPublicIp}
        collection={collection("public-ips", scope)}
        filter={({ metadata, status }) => !status.attachedTo && !metadata.deletedAt}
        {...bind("publicIp")}
        hint={t.existingPublicIpHint}
      />
      <GroupSelect scope={scope} empty={t.noSecurityGroup} {...bind("securityGroup")} hint={t.securityGroupHint} />
      <RemainingQuota tenant={scope.tenant} wanted={{ natGateways: 1, publicIps: Number(!publicIp) }} />
    </WorkflowButton>
  );
});
