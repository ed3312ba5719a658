// What is done to a machine, from wherever: turned on and off, and deleted with what is its own.

import { act, find, remove, someIfAny } from "../../api/call";
import { toMake, type Need } from "../../api/dry-run";
import { collection, deedPath, resolve, type Place } from "../../api/path";
import type { Instance, Resource, Snapshot } from "../../api/resource";
import { command, type Forms } from "../../parts/commands";
import { t } from "../../words";

export type Deed = "start" | "stop" | "restart";

export function whyNot(deed: Deed, view: Instance): string | undefined {
  if (view.metadata.deletedAt) return t.why.deleting;
  const on = view.status?.powerState === "on";
  if (deed === "start" && on) return t.why.isOn;
  if (deed !== "start" && !on) return t.why.isOff;
  return undefined;
}

export const order = (deed: Deed, view: Instance) => act(deedPath(view.metadata.ref, deed));

export const toOrder = (deed: Deed, view: Instance): Need => ({ method: "POST", path: deedPath(view.metadata.ref, deed) });
/** Who may restart a machine may open its terminal and its screen. */
export const toEnter = (view: Instance) => toOrder("restart", view);
export const toMakeMachine = (place: Place) => toMake(collection("instances", place));

export const at = ({ tenant, workspace }: { tenant?: string; workspace?: string }) => ["-t", tenant, "-w", workspace] as const;

export function forms(deed: Deed, view: Instance): Forms {
  const { name } = view.metadata;
  return {
    rempart: command("rempart", deed, name, ...at(view.metadata)),
    requests: [toOrder(deed, view)],
    ...(deed !== "restart" && { terraform: `power_state = "${deed === "start" ? "on" : "off"}"  # rempart_instance.${name}` }),
  };
}

/** What `run` and these pages make for one machine alone says so. */
const MADE_FOR = "rempart.run.made-for";

/** What goes with a machine, in the order in which it can be deleted. */
export async function belongings(view: Instance): Promise<Resource[]> {
  const place = { tenant: view.metadata.tenant!, workspace: view.metadata.workspace };
  const { bootVolume, dataVolumes = [], primaryNicRef } = view.spec;
  const nicRef = resolve(primaryNicRef, place);
  const nic = nicRef ? await find<Resource<{ publicIpRefs?: { resource: string }[] }>>(nicRef) : undefined;
  const addresses = (nic?.spec.publicIpRefs ?? []).map((reference) => resolve(reference, place));
  const own = await Promise.all(addresses.map((ref) => (ref ? find<Resource>(ref) : undefined)));
  const made = [nic as Resource | undefined, ...own].filter((one) => one?.annotations?.[MADE_FOR] === view.metadata.name);
  const volumes = [bootVolume, ...dataVolumes].map(({ deviceRef }) => resolve(deviceRef, place));
  const found = await Promise.all(volumes.map((ref) => (ref ? find<Resource>(ref) : undefined)));
  return [...made, ...found].filter((one): one is Resource => Boolean(one));
}

/** What a machine uses goes when the machine has gone: the server keeps the order. */
export async function removeAll(view: Instance, parts: readonly string[]): Promise<void> {
  // The server deletes no volume that has snapshots, and would say so when the machine is gone already.
  const place = { tenant: view.metadata.tenant!, workspace: view.metadata.workspace };
  const holding = (await someIfAny<Snapshot>(collection("snapshots", place), 10_000)).filter(
    ({ metadata, status }) => !metadata.deletedAt && status?.volumes.some((one) => parts.includes(resolve(one, place)!)),
  );
  if (holding.length) throw new Error(t.why.hasSnapshots(holding.map((one) => one.metadata.name).join(", ")));
  await remove(view.metadata.ref);
  for (const part of parts) await remove(part);
}

export const removeWhole = async (view: Instance) =>
  removeAll(
    view,
    (await belongings(view)).map((part) => part.metadata.ref),
  );
