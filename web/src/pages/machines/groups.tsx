// The security groups of a machine. They are those of its network card.

import { useState } from "preact/hooks";
import { someIfAny } from "../../api/call";
import { bodyOf, change } from "../../api/change";
import { collection, nameOf, resolve } from "../../api/path";
import type { Nic } from "../../api/resource";
import { Asks } from "../../parts/action";
import { written } from "../../parts/commands";
import { Check } from "../../parts/field";
import { t } from "../../words";

export function GroupsOf({ nic }: { nic: Nic }) {
  const { tenant = "", workspace, name, ref } = nic.metadata;
  const place = { tenant, workspace };
  const groupsOf = ({ spec }: Nic) => (spec.securityGroupRefs ?? []).flatMap((one) => resolve(one, place) ?? []);
  const [offered, setOffered] = useState<string[]>([]);
  // Only what is ticked or unticked here is changed: the rest stays as others may have set it meanwhile.
  const [ticks, setTicks] = useState<Record<string, boolean>>({});
  const wanted = (card: Nic) => [...new Set([...groupsOf(card), ...Object.keys(ticks)])].filter((one) => ticks[one] ?? true);
  const edit = (card: Nic) =>
    bodyOf({ ...card, spec: { ...card.spec, securityGroupRefs: wanted(card).map((resource) => ({ resource })) } });
  const look = () => {
    setTicks({});
    void someIfAny(collection("security-groups", place)).then(
      (all) => setOffered(all.map((one) => one.metadata.ref)),
      () => {},
    );
  };
  return (
    <dd>
      {groupsOf(nic).map(nameOf).join(", ") || t.none}{" "}
      <Asks
        label={t.change}
        kind="quiet"
        title={t.groupsOf(name)}
        confirm={t.save}
        onOpen={look}
        forms={written("nic", ref, edit(nic))}
        task={() => change<Nic>(ref, edit)}
      >
        <p>{t.groupsMean}</p>
        {[...new Set([...groupsOf(nic), ...offered])].sort().map((group) => (
          <Check
            key={group}
            label={nameOf(group)}
            checked={wanted(nic).includes(group)}
            onValue={(ticked) => setTicks({ ...ticks, [group]: ticked })}
          />
        ))}
      </Asks>
    </dd>
  );
}
