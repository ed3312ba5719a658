// Removing a workspace. What was made beside its machines, and nobody uses any more, goes with it; anything else is in the way.

import { remove, someIfAny } from "../api/call";
import { apiPath, collection, type Collection } from "../api/path";
import type { Resource, Workspace } from "../api/resource";
import { Asks } from "../parts/action";
import { command, destroyed } from "../parts/commands";
import { t } from "../words";

const MADE_FOR = "rempart.run.made-for";

/** Who uses something comes before it. */
const KINDS: Collection[] = ["nics", "public-ips", "security-groups", "internet-gateways", "networks"];

async function leftovers(tenant: string, workspace: string): Promise<Resource[]> {
  const place = { tenant, workspace };
  const found = await Promise.all(KINDS.map((kind) => someIfAny(collection(kind, place))));
  const inNetwork = await Promise.all(
    ["subnets", "route-tables"].map((kind) => someIfAny(`${collection("networks", place)}/default/${kind}`)),
  );
  return [...found[0]!, ...inNetwork.flat(), ...found.slice(1).flat()];
}

async function removeAll(tenant: string, workspace: string, ref: string) {
  const [instances, volumes, snapshots] = await Promise.all(
    (["instances", "block-storages", "snapshots"] as const).map((kind) => someIfAny(collection(kind, { tenant, workspace }), 1)),
  );
  const others = await leftovers(tenant, workspace);
  const isEmpty = !instances!.length && !volumes!.length && !snapshots!.length;
  if (isEmpty && others.every((one) => one.annotations?.[MADE_FOR])) {
    for (const one of others) await remove(one.metadata.ref);
  }
  // Where there is more, the server says what is in the way.
  await remove(ref);
}

export function RemoveWorkspace({ view }: { view: Workspace }) {
  const { name, tenant = "", ref, deletedAt } = view.metadata;
  return (
    <Asks
      label={t.delete}
      kind="quiet"
      blocked={deletedAt ? t.why.deleting : false}
      title={t.askDelete(name)}
      confirm={t.delete}
      danger
      forms={{
        rempart: command("rempart", "delete", "workspace", name, "-t", tenant),
        requests: [{ method: "DELETE", path: apiPath(ref) }],
        terraform: destroyed(view.metadata),
      }}
      task={() => removeAll(tenant, name, ref)}
    >
      <p>{t.workspaceEmpty}</p>
    </Asks>
  );
}
