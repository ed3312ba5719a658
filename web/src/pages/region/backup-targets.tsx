// Backup targets: an S3 bucket, or a directory that is mounted on every host.

import { useState } from "preact/hooks";
import { create } from "../../api/call";
import type { BackupTarget } from "../../api/resource";
import { actionsColumn, createdColumn, nameColumn, stateColumn } from "../../components/columns";
import { DialogButton } from "../../components/dialog";
import { createSnippets } from "../../components/commands";
import { Checkbox, LiteralField, NameField, Select, TextField, useForm } from "../../components/field";
import { ListFrame } from "../../components/list-frame";
import { dialog } from "../../components/opening";
import { DeleteButton } from "../../components/resource";
import { t } from "../../locales/region";

const TARGETS = "rempart.catalogue/v1/backup-targets";

export function BackupTargets() {
  return (
    <>
      <ListFrame<BackupTarget>
        kind="backup-target"
        intro={t.backupTargetsIntro}
        empty={
          <>
            <p>{t.noBackupTargets}</p>
            <p>{t.firstBackupTargetHint}</p>
          </>
        }
        columns={[
          nameColumn(),
          stateColumn(),
          {
            title: t.location,
            cell: ({ spec }) => (
              <>
                <code>{spec.place}</code> {spec.sameDisk && <small>{t.sameDisk}</small>}
              </>
            ),
          },
          { title: t.endpoint, cell: ({ spec }) => (spec.endpoint ? <code>{spec.endpoint}</code> : "–"), wide: true },
          createdColumn(),
          actionsColumn((view) => <DeleteButton view={view} typed={view.metadata.name} hint={t.deleteBackupTargetHint} />),
        ]}
      >
        <NewTarget />
      </ListFrame>
      <p class="note">{t.rootKeyWarning}</p>
    </>
  );
}

const BUCKET = "s3://";

const NewTarget = dialog(() => {
  const { form, set, bind, tick } = useForm({ name: "main", isBucket: true, place: "", sameDisk: false });
  const { name, isBucket, place, sameDisk } = form;
  const [bucket, setBucketParts] = useState({ endpoint: "", region: "", accessKeyId: "", secretAccessKey: "" });
  const ref = `${TARGETS}/${name}`;
  const given = Object.fromEntries(Object.entries(bucket).filter(([, text]) => text));
  const spec = isBucket
    ? { place: place.startsWith(BUCKET) ? place : `${BUCKET}${place}`, ...given }
    : { place, ...(sameDisk && { sameDisk }) };
  // Mask the secret in the displayed commands, to keep it out of shell history.
  const shown = { spec: { ...spec, ...(isBucket && { secretAccessKey: "SECRET" }) } };
  const part = (member: keyof typeof bucket, label: string, required: boolean, placeholder?: string) => (
    <LiteralField
      label={label}
      required={required}
      value={bucket[member]}
      onValue={(text) => setBucketParts({ ...bucket, [member]: text.trim() })}
      {...(member === "secretAccessKey" && { type: "password" as const, autocomplete: "new-password" as const })}
      {...(placeholder && { placeholder })}
    />
  );
  return (
    <DialogButton
      label={t.createBackupTarget}
      kind="main"
      confirm={t.create}
      snippets={createSnippets({ ref, body: shown })}
      task={() => create(ref, { spec })}
    >
      <NameField {...bind("name")} />
      <Select
        label={t.kind}
        value={isBucket ? "bucket" : "directory"}
        onValue={(kind) => set({ isBucket: kind === "bucket" })}
        options={[
          ["bucket", t.bucket],
          ["directory", t.directory],
        ]}
      />
      <TextField
        label={t.location}
        required
        spellcheck={false}
        value={place}
        onValue={(text) => set({ place: text.trim() })}
        placeholder={isBucket ? "backups/site-1" : "/mnt/backups"}
        hint={isBucket ? t.bucketHint : t.directoryHint}
      />
      {isBucket ? (
        <>
          {part("endpoint", t.endpoint, false, "https://...")}
          {part("region", t.region, false)}
          {part("accessKeyId", t.accessKey, true)}
          {part("secretAccessKey", t.secretKey, true)}
        </>
      ) : (
        <Checkbox label={t.sameDisk} {...tick("sameDisk")} hint={t.sameDiskHint} />
      )}
    </DialogButton>
  );
});
