// Security groups and their inbound and outbound rules. Traffic that no rule allows is denied.

import { useState } from "preact/hooks";
import { managerOf } from "../../api/managed";
import { collection } from "../../api/path";
import type { EffectiveRule, Protocol, SecurityGroupRuleSpec as Rule, SecurityGroup } from "../../api/resource";
import { ChangeButton } from "../../components/action-buttons";
import { actionsColumn, nameColumn } from "../../components/columns";
import { cliIn } from "../../components/commands";
import { CreateButton } from "../../components/create-button";
import { Checkbox, NameField, NumberField, Select, TextField, useForm } from "../../components/field";
import { ListFrame } from "../../components/list-frame";
import type { Column } from "../../components/listing";
import { RowActions } from "../../components/managed";
import type { Params } from "../../components/router";
import { DeleteButton } from "../../components/resource";
import { t } from "../../locales/tenant";
import { withSpec } from "../../api/change";
import { dialog } from "../../components/opening";
import { RuleList, trafficOf } from "./rules";

const EGRESS: Rule = { direction: "egress" };

export function Groups({ params }: { params: Params }) {
  const { tenant = "", workspace } = params;
  const columns: Column<SecurityGroup>[] = [
    nameColumn(),
    { title: t.inbound, cell: (view) => <Rules view={view} direction="ingress" /> },
    { title: t.outbound, cell: (view) => <Rules view={view} direction="egress" /> },
    actionsColumn((view) => (
      <RowActions view={view}>
        <AddRule view={view} />
        <DeleteButton view={view} hint={t.deleteSecurityGroupHint} />
      </RowActions>
    )),
  ];
  return (
    <ListFrame kind="security-group" scope={{ tenant, workspace }} columns={columns} empty={t.noSecurityGroups}>
      <NewGroup tenant={tenant} workspace={workspace} />
    </ListFrame>
  );
}

function Rules({ view, direction }: { view: SecurityGroup; direction: Rule["direction"] }) {
  const without = (index: number) => (now: SecurityGroup) => {
    const removed = JSON.stringify(view.spec.rules?.[index]);
    const rules = now.spec.rules ?? [];
    const position = rules.findIndex((rule) => JSON.stringify(rule) === removed);
    return withSpec(now, { rules: rules.filter((_, other) => other !== position) });
  };
  const removeButton = (index: number, rule: EffectiveRule) => (
    <ChangeButton
      view={view}
      label={t.deleteRule(trafficOf(rule))}
      symbol="×"
      kind="quiet"
      danger
      confirm={t.delete}
      edit={without(index)}
    >
      <p>{t.deleteRuleHint}</p>
    </ChangeButton>
  );
  return <RuleList groups={[view]} direction={direction} controls={managerOf(view) ? () => null : removeButton} />;
}

/** Returns a text that is equal for two rules that differ only in their notes, or in the order of their peers. */
const meaningOf = ({ direction, version, protocol, ports, icmp, sourceRef }: Rule) =>
  JSON.stringify([direction, version, protocol, ports?.from, ports?.to, ports?.list, icmp, sourceRef?.map(({ resource }) => resource).sort()]);

const AddRule = dialog(({ view }: { view: SecurityGroup }) => {
  const [direction, setDirection] = useState<Rule["direction"]>("ingress");
  const [protocol, setProtocol] = useState<Protocol | "">("tcp");
  const { form, bind, tick } = useForm({ port: "443", allPorts: false, source: "" });
  const { port, allPorts } = form;
  const peers = form.source.split(/[\s,;]+/).filter(Boolean);
  // A separator that is left over must not open the port to everyone.
  const sourceError = form.source.trim() && !peers.length ? t.peerMissing : undefined;
  const hasPorts = ["tcp", "udp"].includes(protocol);
  const rule: Rule = {
    direction,
    ...(protocol && { protocol }),
    ...(hasPorts && !allPorts && { ports: { from: Number(port) } }),
    ...(peers.length > 0 && { sourceRef: peers.map((resource) => ({ resource })) }),
  };
  const has = ({ spec }: SecurityGroup) => spec.rules?.some((other) => meaningOf(other) === meaningOf(rule));
  const added = (now: SecurityGroup) => withSpec(now, has(now) ? {} : { rules: [...(now.spec.rules ?? []), rule] });
  return (
    <ChangeButton view={view} label={t.addRule} title={t.addRuleTitle(view.metadata.name)} edit={added} disabledReason={has(view) ? t.ruleExists : sourceError}>
      <Select
        label={t.direction}
        value={direction}
        onValue={(value) => setDirection(value as Rule["direction"])}
        options={[
          ["ingress", t.inbound],
          ["egress", t.outbound],
        ]}
      />
      <Select
        label={t.protocol}
        value={protocol}
        onValue={(value) => setProtocol(value as Protocol | "")}
        options={[
          ["tcp", "TCP"],
          ["udp", "UDP"],
          ["icmp", "ICMP"],
          ["", t.any],
        ]}
      />
      {hasPorts && !allPorts && (
        <NumberField label={t.port} required max={65535} {...bind("port")} hint={t.portHint} />
      )}
      {hasPorts && <Checkbox label={t.openAllPorts} {...tick("allPorts")} />}
      <TextField label={t.peer} {...bind("source")} placeholder={t.anybody} hint={t.peerHint} />
    </ChangeButton>
  );
});

const NewGroup = dialog(({ tenant, workspace }: { tenant: string; workspace: string | undefined }) => {
  const [name, setName] = useState("");
  const ref = `${collection("security-groups", { tenant, workspace })}/${name || "web"}`;
  const body = { spec: { rules: [EGRESS] } };
  return (
    <CreateButton
      label={t.createSecurityGroup}
      kind="main"
      resource={{ ref, body }}
      read={setName}
      rempart={cliIn({ tenant, workspace }, "create", "security-group", name || "web")}
    >
      <NameField value={name} onValue={setName} hint={t.createSecurityGroupHint} />
    </CreateButton>
  );
});
