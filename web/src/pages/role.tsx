// Creates a custom role with an access level each for instances, storage and networks. Its YAML can list individual resources.

import { useState } from "preact/hooks";
import { differences } from "../api/change";
import { collection } from "../api/path";
import { CreateButton } from "../components/create-button";
import { asList, asText } from "../components/draft";
import { Select, NameField } from "../components/field";
import { dialog } from "../components/opening";
import { t } from "../locales/tenant";

const VERBS = {
  none: [],
  read: ["get", "list"],
  operate: ["get", "list", "post"],
  change: ["get", "list", "post", "put"],
  all: ["get", "list", "post", "put", "delete"],
} as const;
type Level = keyof typeof VERBS;
const LEVELS = Object.keys(VERBS) as Level[];

/** The providers of SECA's foundation. Their permissions also cover extensions: `seca.network` covers load balancers and NAT gateways. */
const AREAS = ["compute", "storage", "network"] as const;
type Area = (typeof AREAS)[number];

/** A permission as parsed from YAML, not yet validated. */
type Permission = { provider?: unknown; resources?: unknown; verb?: unknown } | null;

const permission = (area: string, level: Level): Permission => ({
  provider: `seca.${area}/v1`,
  resources: ["*"],
  verb: VERBS[level],
});
const isOf = (area: Area) => (item: Permission) => asText(item?.provider).startsWith(`seca.${area}`);

/** Returns the access level that matches an area's permissions, or a literal summary if none does. */
function levelOf(area: Area, given: Permission[]): string {
  const level = LEVELS.find((level) => !differences(given, level === "none" ? [] : [permission(area, level)]).length);
  return level ?? given.map((item) => `${asList(item?.resources).join(", ")}: ${asList(item?.verb).join(", ")}`).join("; ");
}

export const NewRole = dialog(({ tenant }: { tenant: string }) => {
  const [name, setName] = useState("");
  // Include read access to workspaces, without which the user could not navigate to their resources.
  const [permissions, setPermissions] = useState(() => [
    permission("workspace", "read"),
    permission("compute", "operate"),
    permission("storage", "read"),
    permission("network", "read"),
  ]);
  const choose = (area: Area, level: Level) =>
    setPermissions([...permissions.filter((item) => !isOf(area)(item)), ...(level === "none" ? [] : [permission(area, level)])]);
  return (
    <CreateButton
      label={t.createRole}
      resource={{ ref: `${collection("roles", { tenant })}/${name || "on-call"}`, body: { spec: { permissions } } }}
      read={(name, spec) => (setName(name), setPermissions(asList(spec.permissions) as Permission[]))}
    >
      <NameField value={name} onValue={setName} placeholder="on-call" hint={t.createRoleHint} />
      {AREAS.map((area) => (
        <Select
          key={area}
          label={t.permissionAreas[area]}
          value={levelOf(area, permissions.filter(isOf(area)))}
          onValue={(level) => choose(area, level as Level)}
          // Networks have no actions, so the `operate` level does not apply.
          options={LEVELS.filter((level) => area !== "network" || level !== "operate").map((level) => [
            level,
            t.accessLevels[level],
          ])}
        />
      ))}
    </CreateButton>
  );
});
