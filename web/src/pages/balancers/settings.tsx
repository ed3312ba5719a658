// The member labels and the security group of a load balancer: their form fields, and the dialogs that change them.

import { useState } from "preact/hooks";
import { nameOf, type Scope } from "../../api/path";
import type { NetworkLoadBalancer } from "../../api/resource";
import { GroupSelect } from "../../components/choices";
import { TextArea, type Binding } from "../../components/field";
import { asLines, parseLabels } from "../../components/label-lines";
import { dialog } from "../../components/opening";
import { Chips } from "../../components/values";
import { t } from "../../locales/balancers";
import { ConfigureButton } from "./configure";
import { proxiedPorts, sourceNote } from "./modes";

export const LabelsField = (field: Binding) => (
  <TextArea {...field} label={t.memberLabels} rows={2} placeholder="app=web" hint={t.memberLabelsHint} />
);

export const GroupField = ({ scope, ...field }: Binding & { scope: Scope }) => (
  <GroupSelect scope={scope} {...field} empty={t.noSecurityGroup} hint={t.securityGroupHint} />
);

const labelsByPort = ({ spec }: NetworkLoadBalancer) => spec.frontends.map(({ target }) => asLines(target.memberLabels ?? {}));
const groupOf = ({ spec }: NetworkLoadBalancer) => nameOf(spec.securityGroupRef?.resource ?? "");

export function MemberLabels({ view }: { view: NetworkLoadBalancer }) {
  const labels = [...new Set(labelsByPort(view).flat())];
  return (
    <>
      {labels.length ? <Chips texts={labels} /> : <div>{t.none}</div>}
      <EditMemberLabels view={view} />
    </>
  );
}

const EditMemberLabels = dialog(({ view }: { view: NetworkLoadBalancer }) => {
  const texts = [...new Set(labelsByPort(view).map((lines) => lines.join("\n")))];
  const [text, setText] = useState(texts[0] ?? "");
  const body = texts.some((stored) => stored !== text) ? { memberLabels: parseLabels(text) } : undefined;
  return (
    <ConfigureButton view={view} label={t.editMemberLabels} kind="quiet" confirm={t.save} body={body}>
      {texts.length > 1 && <p class="notice busy">{t.differsByPort}</p>}
      <LabelsField value={text} onValue={setText} />
    </ConfigureButton>
  );
});

export function SecurityGroup({ view, scope }: { view: NetworkLoadBalancer; scope: Scope }) {
  const group = groupOf(view);
  return (
    <>
      <div>{group ? <a href={`/t/${scope.tenant}/w/${scope.workspace}/groups?search=${group}`}>{group}</a> : t.none}</div>
      <EditSecurityGroup view={view} scope={scope} />
    </>
  );
}

const EditSecurityGroup = dialog(({ view, scope }: { view: NetworkLoadBalancer; scope: Scope }) => {
  const [group, setGroup] = useState(groupOf(view));
  const body = group === groupOf(view) ? undefined : { securityGroup: group };
  return (
    <ConfigureButton view={view} label={t.editSecurityGroup} kind="quiet" confirm={t.save} body={body}>
      <GroupField scope={scope} value={group} onValue={setGroup} />
      <p class="note">{sourceNote(proxiedPorts(view))}</p>
    </ConfigureButton>
  );
});
