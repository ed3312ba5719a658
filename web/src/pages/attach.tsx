// Attaches and detaches volumes by a read-modify-write of the instance's volume list.

import { useState } from "preact/hooks";
import { create, find, orRemove } from "../api/call";
import { change, withSpec } from "../api/change";
import { apiPath, collection, metadataOf, nameOf, resolve, type Scope } from "../api/path";
import { useLoaded } from "../api/poll";
import type { Body, Instance, InstanceSpec, Volume, ResourceWrite } from "../api/resource";
import { ChangeButton } from "../components/action-buttons";
import { DialogButton, type Attempt } from "../components/dialog";
import { cliIn, createSnippets, terraform, type Snippets } from "../components/commands";
import { useNewResource } from "../components/create-button";
import { dialog } from "../components/opening";
import { ResourcePicker } from "../components/resource-picker";
import { t } from "../locales/tenant";

type Attached = NonNullable<InstanceSpec["dataVolumes"]>;

function withVolumes(view: Instance, edit: (volumes: Attached) => Attached): Body {
  return withSpec(view, { dataVolumes: edit(view.spec.dataVolumes ?? []) });
}

const scopeOf = ({ metadata }: Instance): Scope => ({ tenant: metadata.tenant ?? "", workspace: metadata.workspace });

function attachSnippets(view: Instance, volume: string, edit: (volumes: Attached) => Attached): Snippets {
  const { name, ref } = view.metadata;
  return {
    rempart: cliIn(view.metadata, "volume", "attach", name, volume),
    requests: [{ method: "PUT", path: apiPath(ref), body: withVolumes(view, edit) }],
    terraform: terraform("instance", ref, withVolumes(view, edit)),
  };
}

const attach = (instance: string, volume: string) =>
  change<Instance>(instance, (view) => withVolumes(view, (volumes) => [...volumes, { deviceRef: { resource: volume } }]));

/** Creates a volume and attaches it to `instance`, if given. */
async function createVolume({ ref, body }: ResourceWrite, instance: string, signal: AbortSignal): Promise<void> {
  await create(ref, body);
  if (instance) await orRemove(ref, signal, () => attach(instance, ref));
}

/** Returns the dialog props for creating a volume and optionally attaching it. `createCommand` is the equivalent CLI command. */
export function useNewVolume(
  createCommand: string,
  resource: ResourceWrite,
  target: Instance | string,
  read: (name: string, spec: Body["spec"]) => void,
) {
  const { tenant = "", workspace } = metadataOf(resource.ref);
  const [instanceName, known] = typeof target === "string" ? [target] : [target.metadata.name, target];
  const instance = instanceName && `${collection("instances", { tenant, workspace })}/${instanceName}`;
  const found = useLoaded(() => (instance && !known ? find<Instance>(instance) : undefined), [instance]) ?? known;
  const { draft, written: volume, snippets: all } = useNewResource(resource, read, createCommand);
  if (found?.metadata.name === instanceName) {
    const more = (volumes: Attached) => [...volumes, { deviceRef: { resource: volume.ref } }];
    const attached = attachSnippets(found, nameOf(volume.ref), more);
    all.rempart += `\n${attached.rempart}`;
    all.requests = [...all.requests, ...attached.requests];
    all.terraform = createSnippets(volume, { ref: instance, body: withVolumes(found, more) }).terraform;
  }
  return { draft, snippets: all, task: ({ signal }: Attempt) => createVolume(volume, instance, signal) };
}

const isFree = (volume: Volume) => !volume.status?.attachedTo && !volume.metadata.deletedAt;

export const Attach = dialog(({ view }: { view: Instance }) => {
  const [chosen, choose] = useState("");
  const volumes = collection("block-storages", scopeOf(view));
  const ref = `${volumes}/${chosen}`;
  return (
    <DialogButton
      view={view}
      label={t.attach}
      title={t.attachTitle(view.metadata.name)}
      snippets={attachSnippets(view, chosen || "data", (before) => [...before, { deviceRef: { resource: ref } }])}
      findsConflicts
      task={() => attach(view.metadata.ref, ref)}
    >
      <ResourcePicker<Volume>
        label={t.volume}
        collection={volumes}
        filter={isFree}
        none={t.noFreeVolume}
        required
        value={chosen}
        onValue={choose}
        hint={t.attachHint}
      />
    </DialogButton>
  );
});

export function Detach({ view, volume }: { view: Instance; volume: string }) {
  const others = (volumes: Attached) =>
    volumes.filter(({ deviceRef }) => resolve(deviceRef, scopeOf(view), "block-storages") !== volume);
  return (
    <ChangeButton
      label={t.detach}
      kind="quiet"
      title={t.detachTitle(nameOf(volume), view.metadata.name)}
      view={view}
      edit={(now) => withVolumes(now, others)}
      rempart={cliIn(view.metadata, "volume", "detach", view.metadata.name, nameOf(volume))}
    >
      <p>{t.detachHint}</p>
    </ChangeButton>
  );
}
