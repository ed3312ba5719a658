// The form for a new load balancer.

import { useState } from "preact/hooks";
import { createPermission } from "../../api/dry-run";
import { collection, type Scope } from "../../api/path";
import type { ConfigureBalancer } from "../../api/resource";
import { workflowRequest } from "../../api/workflow";
import { Button } from "../../components/button";
import { NameChoices, NetworkSelect } from "../../components/choices";
import { Checkbox, NameField } from "../../components/field";
import { parseLabels } from "../../components/label-lines";
import { dialog } from "../../components/opening";
import { WorkflowButton } from "../../components/workflow";
import { t } from "../../locales/balancers";
import { RemainingQuota } from "../quota";
import { AdmitField } from "./admission";
import { configureCommand } from "./configure";
import { CheckFields, DEFAULT_CHECK, checkChange } from "./health-check";
import { MemberSettingsFields, memberSettingsChange, memberSettingsOf } from "./member-settings";
import { isHttp, proxiedModes, publicHint, sourceNote } from "./modes";
import { NO_OPTIONS, OptionFields, optionsChange } from "./options";
import { EMPTY_PORT, PortFields, mappingOf, type PortForm } from "./ports";
import { GroupField, LabelsField } from "./settings";

const EXAMPLE_NAME = "web";

export const CreateBalancer = dialog(({ scope, onCreated }: { scope: Scope; onCreated: (name: string) => void }) => {
  const [name, setName] = useState("");
  const [network, setNetwork] = useState("");
  const [ports, setPorts] = useState([{ ...EMPTY_PORT, port: "80" }]);
  const [members, setMembers] = useState<string[]>([]);
  const [labels, setLabels] = useState("");
  const [publicIp, setPublicIp] = useState(false);
  const [securityGroup, setSecurityGroup] = useState("");
  const [check, setCheck] = useState(DEFAULT_CHECK);
  const [options, setOptions] = useState({ ...NO_OPTIONS, redirectToHttps: true });
  const [settings, setSettings] = useState(memberSettingsOf());
  const [admit, setAdmit] = useState(true);
  const modes = ports.map(({ protocol }) => protocol);
  const proxied = proxiedModes(modes, options.proxyProtocol);
  const [hasProxy, hasHttp] = [proxied.includes(true), modes.some(isHttp)];
  const balancers = collection("network-load-balancers", scope);
  const ref = `${balancers}/${encodeURIComponent(name)}`;
  const healthCheck = checkChange(DEFAULT_CHECK, check);
  const body: ConfigureBalancer = {
    create: true,
    ...(network && { network }),
    addPorts: ports.map(mappingOf),
    ...optionsChange(modes, NO_OPTIONS, options),
    ...(members.length > 0 && { addMembers: members }),
    ...(labels.trim() && { memberLabels: parseLabels(labels) }),
    ...(publicIp && { publicIp }),
    ...(securityGroup && { securityGroup }),
    ...(healthCheck && { healthCheck }),
    ...(hasProxy && memberSettingsChange(hasHttp, memberSettingsOf(), settings)),
    ...(hasProxy && admit && { admit }),
  };
  const missing = !name ? t.enterName : ports.some(({ port }) => !port) ? t.enterPort : undefined;
  return (
    <WorkflowButton
      label={t.createBalancer}
      kind="main"
      confirm={t.create}
      requires={createPermission(balancers)}
      disabledReason={missing}
      request={missing ? undefined : workflowRequest(ref, "configure", body)}
      equivalents={() => ({ rempart: configureCommand(ref, body) })}
      onDone={() => onCreated(name)}
    >
      <NameField value={name} onValue={setName} placeholder={EXAMPLE_NAME} hint={t.balancerNameHint(name || EXAMPLE_NAME)} />
      <NetworkSelect scope={scope} empty={t.automatic} value={network} onValue={setNetwork} hint={t.balancerNetworkHint} />
      <PortList ports={ports} hasTls={settings.tls} onPorts={setPorts} />
      <OptionFields scope={scope} modes={modes} value={options} onValue={setOptions} />
      <div class="member-choices">
        <NameChoices label={t.members} collection={collection("instances", scope)} value={members} onValue={setMembers} />
      </div>
      <LabelsField value={labels} onValue={setLabels} />
      <p class="note">{sourceNote(proxied)}</p>
      {hasProxy && <AdmitField checked={admit} onValue={setAdmit} />}
      <Checkbox label={t.publicIp} checked={publicIp} onValue={setPublicIp} hint={publicHint(proxied)} />
      <GroupField scope={scope} value={securityGroup} onValue={setSecurityGroup} />
      {hasProxy && (
        <details class="more-settings">
          <summary>{t.memberSettings}</summary>
          <MemberSettingsFields hasHttp={hasHttp} value={settings} onValue={setSettings} />
        </details>
      )}
      <details class="more-settings">
        <summary>{t.healthCheck}</summary>
        <CheckFields before={DEFAULT_CHECK} value={check} onValue={setCheck} />
      </details>
      <RemainingQuota tenant={scope.tenant} wanted={{ loadBalancers: 1, publicIps: Number(publicIp) }} />
    </WorkflowButton>
  );
});

function PortList({ ports, hasTls, onPorts }: { ports: PortForm[]; hasTls: boolean; onPorts: (ports: PortForm[]) => void }) {
  return (
    <fieldset class="port-list">
      <legend>{t.ports}</legend>
      {ports.map((port, position) => (
        <PortFields
          key={position}
          label={t.portNumber(position + 1)}
          hasTls={hasTls}
          value={port}
          onValue={(changed) => onPorts(ports.map((other, at) => (at === position ? changed : other)))}
        >
          {ports.length > 1 && (
            <Button kind="quiet" onClick={() => onPorts(ports.filter((_, at) => at !== position))}>
              {t.remove}
            </Button>
          )}
        </PortFields>
      ))}
      <small>{t.portsHint}</small>
      <div class="row">
        <Button onClick={() => onPorts([...ports, EMPTY_PORT])}>{t.addPort}</Button>
      </div>
    </fieldset>
  );
}
