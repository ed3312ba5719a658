// The security groups of an instance, and the traffic that they allow.

import { useEffect, useState } from "preact/hooks";
import { Problem, get, listFirstOrEmpty } from "../../api/call";
import { withSpec } from "../../api/change";
import { managerOf } from "../../api/managed";
import { apiPath, collection, nameOf, resolve, type Scope } from "../../api/path";
import type { Nic, SecurityGroup } from "../../api/resource";
import { DEFAULT_NETWORK } from "../../api/workflow";
import { ChangeButton } from "../../components/action-buttons";
import { errorMessage } from "../../components/dialog";
import { Checkbox } from "../../components/field";
import { t } from "../../locales";
import { AllowedTraffic } from "../networks/rules";

/** Shows the rules of the security group selected for a new instance. */
export function GroupPreview({ scope, name }: { scope: Scope; name: string }) {
  const [found, setFound] = useState<SecurityGroup | string>(t.loading);
  useEffect(() => {
    const explain = (error: unknown) =>
      name === DEFAULT_NETWORK && error instanceof Problem && error.status === 404 ? t.defaultGroupHint : errorMessage(error);
    void get<SecurityGroup>(apiPath(`${collection("security-groups", scope)}/${name}`))
      .catch(explain)
      .then(setFound);
  }, []);
  return typeof found === "string" ? <small>{found}</small> : <AllowedTraffic groups={[found]} />;
}

export function GroupsOf({ nic }: { nic: Nic }) {
  const { tenant = "", workspace, name } = nic.metadata;
  const scope = { tenant, workspace };
  const groupsOf = ({ spec }: Nic) =>
    (spec.securityGroupRefs ?? []).flatMap((item) => resolve(item, scope, "security-groups") ?? []);
  const [offered, setOffered] = useState<string[]>([]);
  // Track only the boxes changed here, so that concurrent changes to other groups are preserved.
  const [ticks, setTicks] = useState<Record<string, boolean>>({});
  const wanted = (current: Nic) =>
    [...new Set([...groupsOf(current), ...Object.keys(ticks)])].filter((item) => ticks[item] ?? true);
  const edit = (current: Nic) => withSpec(current, { securityGroupRefs: wanted(current).map((resource) => ({ resource })) });
  const load = () => {
    setTicks({});
    void listFirstOrEmpty(collection("security-groups", scope)).then(
      (all) => setOffered(all.map((item) => item.metadata.ref)),
      () => {},
    );
  };
  const names = groupsOf(nic).map(nameOf).join(", ") || t.none;
  if (managerOf(nic)) return <dd>{names}</dd>;
  return (
    <dd>
      {names}{" "}
      <ChangeButton
        view={nic}
        label={t.edit}
        kind="quiet"
        title={t.securityGroupsOf(name)}
        confirm={t.save}
        onOpen={load}
        edit={edit}
        warns
      >
        <p>{t.securityGroupsHint}</p>
        {[...new Set([...groupsOf(nic), ...offered])].sort().map((group) => (
          <Checkbox
            key={group}
            label={nameOf(group)}
            checked={wanted(nic).includes(group)}
            onValue={(ticked) => setTicks({ ...ticks, [group]: ticked })}
          />
        ))}
      </ChangeButton>
    </dd>
  );
}
