// The member labels and the security group of a load balancer: their form fields, and the dialogs that change them.

import { useState } from "preact/hooks";
import { nameOf, type Scope } from "../../api/path";
import type { NetworkLoadBalancer } from "../../api/resource";
import { GroupSelect } from "../../components/choices";
import { TextArea, type Binding } from "../../components/field";
import { asLines, parseLabels } from "../../components/label-lines";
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

export function MemberLabels({ view }: { view: NetworkLoadBalancer }) {
  const byPort = view.spec.frontends.map(({ target }) => asLines(target.memberLabels ?? {}));
  const texts = [...new Set(byPort.map((lines) => lines.join("\n")))];
  const labels = [...new Set(byPort.flat())];
  const [text, setText] = useState("");
  return (
    <>
      <Chips texts={labels} />
      {!labels.length && <div>{t.none}</div>}
      <ConfigureButton
        view={view}
        label={t.editMemberLabels}
        kind="quiet"
        confirm={t.save}
        body={texts.some((stored) => stored !== text) ? { memberLabels: parseLabels(text) } : undefined}
        onOpen={() => setText(texts[0] ?? "")}
      >
        {texts.length > 1 && <p class="notice busy">{t.differsByPort}</p>}
        <LabelsField value={text} onValue={setText} />
      </ConfigureButton>
    </>
  );
}

export function SecurityGroup({ view, scope }: { view: NetworkLoadBalancer; scope: Scope }) {
  const stored = nameOf(view.spec.securityGroupRef?.resource ?? "");
  const [group, setGroup] = useState("");
  return (
    <>
      <div>{stored ? <a href={`/t/${scope.tenant}/w/${scope.workspace}/groups?search=${stored}`}>{stored}</a> : t.none}</div>
      <ConfigureButton
        view={view}
        label={t.editSecurityGroup}
        kind="quiet"
        confirm={t.save}
        body={group === stored ? undefined : { securityGroup: group }}
        onOpen={() => setGroup(stored)}
      >
        <GroupField scope={scope} value={group} onValue={setGroup} />
        <p class="note">{sourceNote(proxiedPorts(view))}</p>
      </ConfigureButton>
    </>
  );
}
