// A role of the tenant's own: how far it goes with machines, storage and networks. Its YAML can name single resources.

import { useState } from "preact/hooks";
import { collection } from "../api/path";
import { Creates } from "../parts/creates";
import { asList, asText } from "../parts/draft";
import { Choice, Name } from "../parts/field";
import { t } from "../words";

const VERBS = {
  none: [],
  read: ["get", "list"],
  operate: ["get", "list", "post"],
  change: ["get", "list", "post", "put"],
  all: ["get", "list", "post", "put", "delete"],
} as const;
type Level = keyof typeof VERBS;
const LEVELS = Object.keys(VERBS) as Level[];

const AREAS = ["compute", "storage", "network"] as const;
type Levels = Record<(typeof AREAS)[number], Level>;

const permission = (area: string, level: Level) => ({ provider: `seca.${area}/v1`, resources: ["*"], verb: VERBS[level] });

/** The highest level whose verbs the permissions all give somewhere in an area. */
function levelOf(permissions: unknown, area: string): Level {
  const given = (asList(permissions) as ({ provider?: unknown; verb?: unknown } | null)[])
    .filter((one) => asText(one?.provider).startsWith(`seca.${area}`))
    .flatMap((one) => asList(one?.verb));
  return LEVELS.findLast((level) => VERBS[level].every((verb) => given.includes(verb) || given.includes("*")))!;
}

export function NewRole({ tenant }: { tenant: string }) {
  const [name, setName] = useState("");
  const [levels, setLevels] = useState<Levels>({ compute: "operate", storage: "read", network: "read" });
  const given = AREAS.filter((area) => levels[area] !== "none").map((area) => permission(area, levels[area]));
  return (
    <Creates
      label={t.newRole}
      title={t.newRole}
      made={{
        ref: `${collection("roles", { tenant })}/${name || "on-call"}`,
        // Who cannot see a workspace finds nothing in it.
        body: { spec: { permissions: [permission("workspace", "read"), ...given] } },
      }}
      read={(name, { permissions }) => {
        setName(name);
        setLevels(Object.fromEntries(AREAS.map((area) => [area, levelOf(permissions, area)])) as Levels);
      }}
    >
      <Name label={t.name} value={name} onValue={setName} placeholder="on-call" hint={t.newRoleHint} />
      {AREAS.map((area) => (
        <Choice
          key={area}
          label={t.areas[area]}
          value={levels[area]}
          onValue={(level) => setLevels({ ...levels, [area]: level })}
          options={LEVELS.map((level) => [level, t.levels[level]])}
        />
      ))}
    </Creates>
  );
}
