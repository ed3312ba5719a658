// Removing a workspace. What was made beside its machines goes with it if that is all it holds; anything else is in the way.

import { useState } from "preact/hooks";
import { Problem, find, remove, someIfAny } from "../api/call";
import { collection, type Collection } from "../api/path";
import type { Metadata, Workspace } from "../api/resource";
import { Asks } from "../parts/action";
import { deleted } from "../parts/commands";
import { t } from "../words";

const MADE_FOR = "rempart.run.made-for";

/** Who uses something comes before it. */
const KINDS: Collection[] = ["nics", "public-ips", "security-groups", "internet-gateways", "networks"];

/** In the order of deleting them; none if the workspace holds anything else, of whatever kind. */
async function leftovers({ tenant = "", name, ref }: Metadata): Promise<Metadata[]> {
  const place = { tenant, workspace: name };
  const [nics, ...others] = KINDS.map((kind) => collection(kind, place));
  const inNetwork = ["subnets", "route-tables"].map((kind) => `${collection("networks", place)}/default/${kind}`);
  const found = (await Promise.all([nics!, ...inNetwork, ...others].map((one) => someIfAny(one)))).flat();
  const made = found.filter((one) => one.annotations?.[MADE_FOR]).map((one) => one.metadata);
  return made.length === (await find<Workspace>(ref))?.status?.resourceCount ? made : [];
}

async function removeAll(workspace: Metadata, named: readonly Metadata[]) {
  try {
    // First, so that who may not delete it loses nothing in it.
    await remove(workspace.ref);
  } catch (error) {
    // That is how the API says that it is not empty.
    const going = error instanceof Problem && error.status === 412 ? await leftovers(workspace) : [];
    if (!going.length || !going.every(({ ref }) => named.some((one) => one.ref === ref))) throw error;
    for (const { ref } of [...going, workspace]) await remove(ref);
  }
}

export function RemoveWorkspace({ view: { metadata } }: { view: Workspace }) {
  const [going, setGoing] = useState<Metadata[]>();
  const look = () => {
    setGoing(undefined);
    void leftovers(metadata).then(setGoing, () => setGoing([]));
  };
  return (
    <Asks
      label={t.delete}
      kind="quiet"
      blocked={metadata.deletedAt ? t.why.deleting : false}
      title={t.askDelete(metadata.name)}
      confirm={t.delete}
      danger
      typed={metadata.name}
      why={going ? undefined : t.loading}
      need={deleted(metadata).requests[0]}
      onOpen={look}
      forms={deleted(...(going ?? []), metadata)}
      task={() => removeAll(metadata, going ?? [])}
    >
      <p>{!going ? t.loading : going.length ? t.leftoversGo : t.workspaceEmpty}</p>
      <ul class="plain">
        {going?.map(({ ref, kind, name }) => (
          <li key={ref}>
            {t.kinds[kind as keyof typeof t.kinds] ?? kind} <b>{name}</b>
          </li>
        ))}
      </ul>
    </Asks>
  );
}
