// Lists, creates, restores and copies snapshots.

import { useState } from "preact/hooks";
import { actionRequest, get } from "../api/call";
import { apiPath, collection, nameOf } from "../api/path";
import type { Instance, Snapshot, Volume } from "../api/resource";
import { RequestButton } from "../components/action-buttons";
import { actionsColumn, nameColumn, stateColumn } from "../components/columns";
import { useRequired } from "../components/dialog";
import { ErrorNotice } from "../components/button";
import { cliIn, flag } from "../components/commands";
import { CreateButton } from "../components/create-button";
import { asTarget } from "../components/draft";
import { Select, NameField } from "../components/field";
import { ago, gigabytes } from "../components/format";
import { ListFrame } from "../components/list-frame";
import type { Column } from "../components/listing";
import { dialog } from "../components/opening";
import type { Params } from "../components/router";
import { DeleteButton } from "../components/resource";
import { t } from "../locales/tenant";
import { Quiesce, optionsOf } from "./backup-options";
import { RemainingQuota } from "./quota";
import { StorageClass } from "./storage-class";

export function Snapshots({ params }: { params: Params }) {
  const { tenant = "", workspace } = params;
  const columns: Column<Snapshot>[] = [
    nameColumn(),
    stateColumn(),
    { title: t.source, cell: ({ spec }) => nameOf((spec.instanceRef ?? spec.blockStorageRef)?.resource ?? "") },
    { title: t.size, cell: ({ status }) => gigabytes(status?.sizeGB ?? 0), number: true, wide: true },
    { title: t.takenAt, cell: ({ status }) => ago(status?.takenAt), wide: true },
    actionsColumn((view) => (
      <div class="row end">
        <Restore view={view} />
        <Copy view={view} />
        <DeleteButton view={view} hint={t.deleteSnapshotHint} />
      </div>
    )),
  ];
  return <ListFrame kind="snapshot" scope={{ tenant, workspace }} intro={t.snapshotsIntro} columns={columns} empty={t.noSnapshots} />;
}

/** Returns the current time as a suffix for default names. */
export const timestampSuffix = () => new Date().toISOString().slice(0, 16).replace(/[T:]/g, "-");

/** Takes a snapshot of a volume, or of all volumes of an instance at the same point in time. */
export const TakeSnapshot = dialog(({ of, blocked }: { of: Volume | Instance; blocked?: string | false }) => {
  const { name: source, tenant = "", workspace, kind, ref: sourceRef, deletedAt } = of.metadata;
  const [name, setName] = useState(`${source.slice(0, 100)}-${timestampSuffix()}`);
  const [quiesce, setQuiesce] = useState(false);
  const ref = `${collection("snapshots", { tenant, workspace })}/${name}`;
  const isInstance = kind === "instance";
  const body = { spec: { [isInstance ? "instanceRef" : "blockStorageRef"]: { resource: sourceRef }, ...optionsOf(quiesce) } };
  return (
    <CreateButton
      label={t.takeSnapshot}
      kind={isInstance ? undefined : "quiet"}
      blocked={deletedAt ? t.errors.deleting : blocked}
      title={t.snapshotOf(source)}
      resource={{ ref, body }}
      read={(name, spec) => (setName(name), setQuiesce(spec.quiesce === true))}
      rempart={cliIn(
        of.metadata,
        "snapshot",
        "create",
        name,
        isInstance ? "--instance" : "--volume",
        source,
        quiesce && "--quiesce",
      )}
    >
      <NameField value={name} onValue={setName} hint={t.snapshotsIntro} />
      <Quiesce checked={quiesce} onValue={setQuiesce} />
    </CreateButton>
  );
});

function Restore({ view }: { view: Snapshot }) {
  const { name, ref } = view.metadata;
  return (
    <RequestButton
      label={t.restore}
      kind="quiet"
      blocked={view.status?.state !== "active" ? t.notReady : false}
      title={t.restoreTitle(name)}
      danger
      typed={name}
      request={actionRequest(ref, "restore")}
      rempart={cliIn(view.metadata, "snapshot", "restore", name)}
    >
      <p>{t.restoreSnapshotHint}</p>
    </RequestButton>
  );
}

const Copy = dialog(({ view }: { view: Snapshot }) => {
  const { name, tenant = "", workspace } = view.metadata;
  const volumes = (view.status?.volumes ?? []).map(({ resource }) => nameOf(resource));
  const [from, setFrom] = useState(volumes[0] ?? "");
  const [to, setTo] = useState(`${name}-copy`.slice(0, 128));
  const target = `${collection("block-storages", { tenant, workspace })}/${to}`;
  const [sku, setSku] = useState("");
  const original = `${collection("block-storages", { tenant, workspace })}/${from || volumes[0]}`;
  const { value: source, problem } = useRequired(() => get<Volume>(apiPath(original)), [original]);
  // The copy inherits the source volume's size, and its storage class unless another is selected.
  const body = {
    extensions: { "rempart.storage/snapshot": `${name}/${from || volumes[0]}` },
    spec: { sizeGB: source?.status?.sizeGB ?? 1, skuRef: sku ? { resource: `skus/${sku}` } : source?.spec.skuRef },
  };
  return (
    <CreateButton
      label={t.createVolume}
      kind="quiet"
      blocked={view.status?.state !== "active" ? t.notReady : false}
      title={t.createVolumeFrom(name)}
      disabledReason={problem}
      isPending={source?.metadata.ref !== original}
      resource={{ ref: target, body }}
      read={(name, spec) => (setTo(name), setSku(asTarget(spec.skuRef)))}
      rempart={cliIn(view.metadata, "snapshot", "copy", name, to, volumes.length > 1 && `--volume=${from}`, flag("--sku", sku))}
    >
      {volumes.length > 1 && <Select label={t.volume} value={from} onValue={setFrom} options={volumes} />}
      <NameField value={to} onValue={setTo} />
      <StorageClass tenant={tenant} value={sku} onValue={setSku} unchanged={t.sameAsSource} />
      <RemainingQuota tenant={tenant} wanted={{ volumes: 1, storageGB: body.spec.sizeGB }} />
      <ErrorNotice>{problem}</ErrorNotice>
    </CreateButton>
  );
});
