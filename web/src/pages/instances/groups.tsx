// The security groups of an instance, and the traffic that they allow.

import { useEffect, useState } from "preact/hooks";
import { Problem, get, listFirstOrEmpty } from "../../api/call";
import { withSpec } from "../../api/change";
import { managerOf } from "../../api/managed";
import { apiPath, collection, nameOf, resolve, type Scope } from "../../api/path";
import { useLoaded } from "../../api/poll";
import type { Nic, SecurityGroup } from "../../api/resource";
import { DEFAULT_NETWORK } from "../../api/workflow";
import { EditButton } from "../../components/action-buttons";
import { errorMessage } from "../../components/dialog";
import { Checkbox } from "../../components/field";
import { dialog } from "../../components/opening";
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

const scopeOf = ({ metadata: { tenant = "", workspace } }: Nic) => ({ tenant, workspace });
const groupsOf = (nic: Nic) => (nic.spec.securityGroupRefs ?? []).flatMap((item) => resolve(item, scopeOf(nic), "security-groups") ?? []);

export const GroupsOf = ({ nic }: { nic: Nic }) => (
  <dd>
    {groupsOf(nic).map(nameOf).join(", ") || t.none} {!managerOf(nic) && <EditGroups view={nic} />}
  </dd>
);

const EditGroups = dialog(({ view }: { view: Nic }) => {
  const offered = useLoaded(() => listFirstOrEmpty(collection("security-groups", scopeOf(view))), []) ?? [];
  const [ticks, setTicks] = useState<Record<string, boolean>>({});
  const wanted = (now: Nic) => [...new Set([...groupsOf(now), ...Object.keys(ticks)])].filter((item) => ticks[item] ?? true);
  const edit = (now: Nic) => withSpec(now, { securityGroupRefs: wanted(now).map((resource) => ({ resource })) });
  return (
    <EditButton view={view} label={t.edit} kind="quiet" title={t.securityGroupsOf(view.metadata.name)} edit={edit}>
      <p>{t.securityGroupsHint}</p>
      {[...new Set([...groupsOf(view), ...offered.map(({ metadata }) => metadata.ref)])].sort().map((group) => (
        <Checkbox
          key={group}
          label={nameOf(group)}
          checked={wanted(view).includes(group)}
          onValue={(ticked) => setTicks({ ...ticks, [group]: ticked })}
        />
      ))}
    </EditButton>
  );
});
