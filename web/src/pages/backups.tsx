// Lists, creates and restores backups of volumes and instances.

import { useState } from "preact/hooks";
import { collection, nameOf, type Scope } from "../api/path";
import type { BackedUpVolume, Backup, Instance, Volume } from "../api/resource";
import { actionsColumn, nameColumn, stateColumn } from "../components/columns";
import { DialogButton } from "../components/dialog";
import { cliIn, command, flag } from "../components/commands";
import { CreateButton } from "../components/create-button";
import { asTarget, asText } from "../components/draft";
import { NameField, NumberField, Select } from "../components/field";
import { gigabytes, mebibytes } from "../components/format";
import { Listing, type Column } from "../components/listing";
import { dialog } from "../components/opening";
import { ResourcePicker } from "../components/resource-picker";
import { DeleteButton } from "../components/resource";
import type { Params } from "../components/router";
import { RelativeTime } from "../components/values";
import { kindTitle } from "../locales/kinds";
import { t } from "../locales/tenant";
import { useNewVolume } from "./attach";
import { Bucket, Quiesce, optionsOf } from "./backup-options";
import { RestoreInstance } from "./instances/restore";
import { RestoreInPlace } from "./instances/restore-in-place";
import { RemainingQuota } from "./quota";
import { Schedules } from "./schedules";
import { VolumeCost } from "./storage-class";
import { timestampSuffix } from "./snapshots";

const restoreBlocker = ({ metadata, status }: Backup) =>
  metadata.deletedAt ? t.errors.deleting : status.storedMB === undefined && t.notReady;

const columns: () => Column<Backup>[] = () => [
  nameColumn(),
  stateColumn(),
  { title: t.source, cell: ({ spec }) => nameOf((spec.instanceRef ?? spec.blockStorageRef)?.resource ?? "") },
  { title: t.date, cell: ({ status }) => <RelativeTime at={status?.takenAt} />, wide: true },
  { title: t.verified, cell: ({ status }) => <RelativeTime at={status?.verifiedAt} /> },
  { title: t.size, cell: ({ status }) => gigabytes(status?.sizeGB ?? 0), number: true, wide: true },
  {
    title: t.addedData,
    cell: ({ status }) => (status?.storedMB === undefined ? "–" : mebibytes(status.storedMB)),
    number: true,
    wide: true,
  },
  actionsColumn((view) => (
    <div class="row end">
      {view.spec.instanceRef && <RestoreInstance view={view} blocked={restoreBlocker(view)} />}
      {view.spec.instanceRef && <RestoreInPlace view={view} blocked={restoreBlocker(view)} />}
      {view.status?.volumes?.map((volumeBackup) => (
        <Restore key={volumeBackup.name} view={view} volumeBackup={volumeBackup} />
      ))}
      <DeleteButton view={view} hint={t.deleteBackupHint} />
    </div>
  )),
];

export function Backups({ params }: { params: Params }) {
  const { tenant = "", workspace = "" } = params;
  const scope = { tenant, workspace };
  return (
    <>
      <h1>{kindTitle("backup")}</h1>
      <p>{t.backupsIntro}</p>
      <Schedules scope={scope} />
      <h2>{t.backupList}</h2>
      <Listing<Backup> collection={collection("backups", scope)} caption={t.backupList} columns={columns()} empty={t.noBackups}>
        <TakeBackup scope={scope} />
      </Listing>
    </>
  );
}

/** Backs up the volume or instance `of`, or lets the user select one. An instance backup includes all its volumes. */
export const TakeBackup = dialog(({ scope, of, blocked }: { scope: Scope; of?: Volume | Instance; blocked?: string | false }) => {
  const [source, setSource] = useState(of?.metadata.name ?? "");
  const [kind, setKind] = useState(of?.metadata.kind ?? "block-storage");
  const [quiesce, setQuiesce] = useState(false);
  const [bucket, setBucket] = useState("");
  const [now] = useState(timestampSuffix);
  const [typed, setName] = useState<string>();
  const name = typed ?? (source && `${source.slice(0, 100)}-${now}`);
  const ref = `${collection("backups", scope)}/${name || "monday"}`;
  const isInstance = kind === "instance";
  const sources = isInstance ? "instances" : "block-storages";
  const body = {
    spec: {
      [isInstance ? "instanceRef" : "blockStorageRef"]: { resource: `${sources}/${source}` },
      ...optionsOf(quiesce, bucket),
    },
  };
  return (
    <CreateButton
      label={of ? t.backUp : t.createBackup}
      kind={!of ? "main" : isInstance ? undefined : "quiet"}
      blocked={of?.metadata.deletedAt ? t.errors.deleting : blocked}
      title={of ? t.backupOf(source) : t.createBackup}
      confirm={t.backUp}
      resource={{ ref, body }}
      read={(name, spec) => {
        setName(name);
        setQuiesce(spec.quiesce === true);
        setBucket(asTarget(spec.bucketRef));
        if (of) return;
        setKind(spec.instanceRef ? "instance" : "block-storage");
        setSource(asTarget(spec.instanceRef ?? spec.blockStorageRef));
      }}
      rempart={cliIn(
        scope,
        "backup",
        "create",
        name || "monday",
        isInstance ? "--instance" : "--volume",
        source || "data",
        quiesce && "--quiesce",
        flag("--bucket", bucket),
      )}
    >
      {!of && (
        <>
          <Select
            label={t.kind}
            value={kind}
            onValue={(kind) => (setKind(kind), setSource(""))}
            options={[
              ["block-storage", t.volume],
              ["instance", t.wholeInstance],
            ]}
          />
          <ResourcePicker
            label={isInstance ? t.instance : t.volume}
            collection={collection(sources, scope)}
            value={source}
            onValue={setSource}
            required
          />
        </>
      )}
      <NameField value={name} onValue={setName} hint={t.backupWhileRunningHint} />
      <Bucket scope={scope} value={bucket} onValue={setBucket} />
      <Quiesce checked={quiesce} onValue={setQuiesce} />
    </CreateButton>
  );
});

const Restore = dialog(({ view, volumeBackup }: { view: Backup; volumeBackup: BackedUpVolume }) => {
  const { name, tenant = "", workspace = "" } = view.metadata;
  const scope = { tenant, workspace };
  const minimumGB = volumeBackup.sizeGB;
  const [to, setTo] = useState(`${volumeBackup.name.slice(0, 110)}-restored`);
  const [size, setSize] = useState(String(minimumGB));
  const [instanceName, setInstanceName] = useState("");
  const body = {
    extensions: { "rempart.storage/backup": `${name}/${volumeBackup.name}` },
    spec: { sizeGB: Number(size), skuRef: volumeBackup.skuRef },
  };
  const options = [`--volume=${volumeBackup.name}`, Number(size) > minimumGB && `--size=${size}`, "-t", tenant, "-w", workspace];
  const createCommand = command("rempart", "backup", "restore", name, to, ...options);
  const ref = `${collection("block-storages", scope)}/${to}`;
  const volume = useNewVolume(
    createCommand,
    { ref, body },
    instanceName,
    (name, spec) => (setTo(name), setSize(asText(spec.sizeGB))),
  );
  return (
    <DialogButton
      label={view.spec.instanceRef ? `${t.restore} ${volumeBackup.name}` : t.restore}
      kind="quiet"
      blocked={restoreBlocker(view)}
      title={t.createVolumeFrom(name)}
      confirm={t.restore}
      {...volume}
    >
      <NameField value={to} onValue={setTo} />
      <NumberField label={t.sizeGB} min={minimumGB} max={1_000_000} required value={size} onValue={setSize} />
      <ResourcePicker
        label={t.attachedTo}
        collection={collection("instances", scope)}
        placeholder={t.noneSelected}
        value={instanceName}
        onValue={setInstanceName}
        hint={t.restoreBackupHint}
      />
      <RemainingQuota tenant={tenant} wanted={{ volumes: 1, storageGB: Number(size) }} />
      <VolumeCost tenant={tenant} sku={nameOf(body.spec.skuRef.resource)} sizeGB={Number(size)} />
    </DialogButton>
  );
});
