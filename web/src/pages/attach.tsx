// Attaching and detaching volumes. An instance names its volumes: its list is read, changed, and written if nobody else has meanwhile.

import { useEffect, useState } from "preact/hooks";
import { create, creation, find, remove } from "../api/call";
import { bodyOf, change } from "../api/change";
import { apiPath, collection, nameOf, resolve, type Place } from "../api/path";
import type { Body, Instance, InstanceSpec, Volume } from "../api/resource";
import { Asks } from "../parts/action";
import { command, terraform, terraformInOrder, type Forms } from "../parts/commands";
import { Pick } from "../parts/pick";
import { t } from "../words";

type Attached = NonNullable<InstanceSpec["dataVolumes"]>;

function withVolumes(view: Instance, edit: (volumes: Attached) => Attached): Body {
  return bodyOf({ ...view, spec: { ...view.spec, dataVolumes: edit(view.spec.dataVolumes ?? []) } });
}

const placeOf = ({ metadata }: Instance): Place => ({ tenant: metadata.tenant ?? "", workspace: metadata.workspace });

function forms(view: Instance, deed: "attach" | "detach", volume: string, edit: (volumes: Attached) => Attached): Forms {
  const { name, tenant, workspace, ref } = view.metadata;
  return {
    rempart: command("rempart", "volume", deed, name, volume, "-t", tenant, "-w", workspace),
    requests: [{ method: "PUT", path: apiPath(ref), body: withVolumes(view, edit) }],
    terraform: terraform("instance", ref, withVolumes(view, edit)),
  };
}

const attach = (instance: string, volume: string) =>
  change<Instance>(instance, (view) => withVolumes(view, (volumes) => [...volumes, { deviceRef: { resource: volume } }]));

/** A new volume, for a machine if one is named; there is none when that machine cannot take it. */
export async function makeVolume(place: Place, name: string, body: Body, machine: string): Promise<void> {
  const ref = `${collection("block-storages", place)}/${name}`;
  await create(ref, body);
  if (!machine) return;
  try {
    await attach(`${collection("instances", place)}/${machine}`, ref);
  } catch (error) {
    await remove(ref);
    throw error;
  }
}

/** All forms of `makeVolume`; `making` is the command that makes the volume. */
export function useVolumeForms(making: string, place: Place, name: string, body: Body, machine: string): Forms {
  const [found, setFound] = useState<Instance>();
  useEffect(() => {
    let stale = false;
    if (machine)
      void find<Instance>(`${collection("instances", place)}/${machine}`).then(
        (view) => stale || setFound(view),
        () => {},
      );
    return () => void (stale = true);
  }, [machine]);
  const volume = { kind: "block_storage", ref: `${collection("block-storages", place)}/${name}`, body };
  const made = { rempart: making, requests: [creation(volume.ref, body)], terraform: terraformInOrder([volume]) };
  if (found?.metadata.name !== machine) return made;
  const more = (volumes: Attached) => [...volumes, { deviceRef: { resource: volume.ref } }];
  const attached = forms(found, "attach", name, more);
  return {
    rempart: `${making}\n${attached.rempart}`,
    requests: [...made.requests, ...attached.requests],
    terraform: terraformInOrder([volume, { kind: "instance", ref: found.metadata.ref, body: withVolumes(found, more) }]),
  };
}

const isFree = (volume: Volume) => !volume.status?.attachedTo && !volume.metadata.deletedAt;

export function Attach({ view }: { view: Instance }) {
  const [chosen, choose] = useState("");
  const volumes = collection("block-storages", placeOf(view));
  const ref = `${volumes}/${chosen}`;
  return (
    <Asks
      label={t.attach}
      title={t.attachTo(view.metadata.name)}
      confirm={t.attach}
      blocked={view.metadata.deletedAt ? t.why.deleting : false}
      forms={forms(view, "attach", chosen || "data", (before) => [...before, { deviceRef: { resource: ref } }])}
      task={() => attach(view.metadata.ref, ref)}
    >
      <Pick<Volume>
        label={t.volume}
        collection={volumes}
        fits={isFree}
        none={t.why.noFreeVolume}
        required
        value={chosen}
        onValue={choose}
        hint={t.attachHint}
      />
    </Asks>
  );
}

export function Detach({ view, volume }: { view: Instance; volume: string }) {
  const others = (volumes: Attached) => volumes.filter(({ deviceRef }) => resolve(deviceRef, placeOf(view)) !== volume);
  return (
    <Asks
      label={t.detach}
      kind="quiet"
      title={t.askDetach(nameOf(volume), view.metadata.name)}
      confirm={t.detach}
      forms={forms(view, "detach", nameOf(volume), others)}
      task={() => change<Instance>(view.metadata.ref, (now) => withVolumes(now, others))}
    >
      <p>{t.detachHint}</p>
    </Asks>
  );
}
