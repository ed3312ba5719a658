// Lists, creates, extends and deletes the volumes of a workspace.

import { useState } from "preact/hooks";
import { withSpec } from "../api/change";
import { collection, nameOf, resolve } from "../api/path";
import type { Instance, Volume } from "../api/resource";
import { unfinishedUpload } from "../api/uploads";
import { ChangeButton } from "../components/action-buttons";
import { actionsColumn, nameColumn, stateColumn } from "../components/columns";
import { DialogButton } from "../components/dialog";
import { cliIn } from "../components/commands";
import { asTarget, asText } from "../components/draft";
import { NameField, NumberField, useForm } from "../components/field";
import { gigabytes } from "../components/format";
import { ListFrame } from "../components/list-frame";
import type { Column } from "../components/listing";
import { RowActions } from "../components/managed";
import { dialog } from "../components/opening";
import { ResourcePicker } from "../components/resource-picker";
import type { Params } from "../components/router";
import { DeleteButton } from "../components/resource";
import { RelativeTime } from "../components/values";
import { t } from "../locales/tenant";
import { useNewVolume } from "./attach";
import { TakeBackup } from "./backups";
import { ProtectionButton } from "./protection";
import { RemainingQuota } from "./quota";
import { TakeSnapshot } from "./snapshots";
import { StorageClass, VolumeCost, speed } from "./storage-class";

export function Volumes({ params }: { params: Params }) {
  const { tenant = "", workspace = "" } = params;
  const columns: Column<Volume>[] = [
    nameColumn(),
    stateColumn(),
    { title: t.size, cell: ({ status, spec }) => gigabytes(status?.sizeGB ?? spec.sizeGB), number: true },
    { title: t.attachedTo, cell: ({ status }) => <AttachedInstance reference={status?.attachedTo?.resource} /> },
    { title: t.serial, cell: ({ status }) => <code>{status?.serial}</code>, wide: true },
    { title: t.lastBackup, cell: ({ status }) => <RelativeTime at={status?.backedUpAt} />, wide: true },
    {
      title: t.storageClass,
      cell: ({ spec, status }) => (
        <>
          {nameOf(spec.skuRef.resource).replace(/^seca\./, "")} {status?.limits && <small>{speed(status.limits)}</small>}
        </>
      ),
      wide: true,
    },
    actionsColumn((view) => (
      <RowActions view={view}>
        {!unfinishedUpload(view) && (
          <>
            <Extend view={view} />
            <TakeSnapshot of={view} />
            <TakeBackup scope={{ tenant, workspace }} of={view} />
          </>
        )}
        <ProtectionButton view={view} />
        <Delete view={view} />
      </RowActions>
    )),
  ];
  return (
    <ListFrame kind="block-storage" scope={{ tenant, workspace }} columns={columns} empty={t.noVolumes}>
      <NewVolume tenant={tenant} workspace={workspace} />
    </ListFrame>
  );
}

/** Links to the instance that a resource is attached to. */
function AttachedInstance({ reference }: { reference: string | undefined }) {
  const found = reference && /tenants\/([^/]+)\/workspaces\/([^/]+)\/instances\/([^/]+)$/.exec(reference);
  if (!found) return <>{reference ? nameOf(reference) : "–"}</>;
  return <a href={`/t/${found[1]}/w/${found[2]}/instances/${found[3]}`}>{found[3]}</a>;
}

/** Creates a volume. It is attached to `instance` if that is given, and otherwise to the one that the user chooses. */
export const NewVolume = dialog(({ tenant, workspace, instance }: { tenant: string; workspace: string; instance?: Instance }) => {
  const { form, set, bind } = useForm({ name: "", size: "10", sku: "", instanceName: "" });
  const { name, size, sku, instanceName } = form;
  const scope = { tenant, workspace };
  const body = { spec: { sizeGB: Number(size), skuRef: { resource: `skus/${sku}` } } };
  const shown = name || "data";
  const createCommand = cliIn(scope, "create", "volume", shown, "--size-gb", size, "--sku", sku);
  const ref = `${collection("block-storages", scope)}/${shown}`;
  const volume = useNewVolume(createCommand, { ref, body }, instance ?? instanceName, (name, spec) => {
    set({ name, size: asText(spec.sizeGB), sku: asTarget(spec.skuRef) });
  });
  return (
    <DialogButton
      label={t.createVolume}
      kind={instance ? undefined : "main"}
      confirm={instance ? t.createAndAttach : t.create}
      view={instance}
      disabledReason={sku ? undefined : t.loading}
      {...volume}
    >
      <NameField {...bind("name")} />
      <NumberField label={t.sizeGB} max={1_000_000} required {...bind("size")} />
      <StorageClass tenant={tenant} {...bind("sku")} />
      {instance ? (
        <p>{t.attachHint}</p>
      ) : (
        <ResourcePicker
          label={t.attachedTo}
          collection={collection("instances", scope)}
          placeholder={t.noneSelected}
          {...bind("instanceName")}
        />
      )}
      <RemainingQuota tenant={tenant} wanted={{ volumes: 1, storageGB: Number(size) }} />
      <VolumeCost tenant={tenant} sku={sku} sizeGB={Number(size)} />
    </DialogButton>
  );
});

const Extend = dialog(({ view }: { view: Volume }) => {
  const now = view.spec.sizeGB;
  const [size, setSize] = useState(String(now * 2));
  const { name, tenant = "", workspace } = view.metadata;
  const grown = (volume: Volume) => withSpec(volume, { sizeGB: Number(size) });
  return (
    <ChangeButton
      view={view}
      label={t.extend}
      kind="quiet"
      title={t.extendTitle(name)}
      disabledReason={Number(size) > now ? undefined : t.mustBeLarger}
      edit={grown}
      rempart={cliIn({ tenant, workspace }, "grow", name, size)}
      terraform={`size_gb = ${size}  # rempart_block_storage.${name}`}
    >
      <NumberField label={t.sizeGB} min={now + 1} max={1_000_000} required value={size} onValue={setSize} hint={t.extendHint} />
      <RemainingQuota tenant={tenant} wanted={{ storageGB: Number(size) - now }} />
      <VolumeCost tenant={tenant} sku={nameOf(view.spec.skuRef.resource)} sizeGB={Number(size)} />
    </ChangeButton>
  );
});

function Delete({ view }: { view: Volume }) {
  const { name, tenant = "", workspace } = view.metadata;
  const user = resolve(view.status?.attachedTo, { tenant, workspace });
  const blocked = user && t.volumeAttached(nameOf(user));
  return <DeleteButton view={view} kind="volume" blocked={blocked} typed={name} hint={t.deleteVolumeHint} />;
}
