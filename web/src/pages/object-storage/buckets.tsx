// The buckets of an S3 account. They are not resources, so their buttons name the account's permission and confirm for themselves.

import { writePermission } from "../../api/dry-run";
import type { Bucket, ObjectStorageAccount } from "../../api/resource";
import { RequestButton } from "../../components/action-buttons";
import { ErrorNotice } from "../../components/button";
import { actionsColumn } from "../../components/columns";
import { showConfirmation } from "../../components/confirmation";
import { errorMessage } from "../../components/dialog";
import { Checkbox, NameField, useForm } from "../../components/field";
import { byteSize, number } from "../../components/format";
import { Table, type Column } from "../../components/listing";
import { dialog } from "../../components/opening";
import { Section } from "../../components/section";
import { RelativeTime } from "../../components/values";
import { accountCommand, accountPath, t, type SectionProps } from "./account";

const BLANK = { name: "", objectLock: false };

const CreateBucket = dialog(({ view }: { view: ObjectStorageAccount }) => {
  const { form, bind, tick } = useForm(BLANK);
  const [name, objectLock] = [form.name || "photos", form.objectLock];
  return (
    <RequestButton
      label={t.createBucket}
      confirm={t.create}
      requires={writePermission(view.metadata.ref)}
      blocked={!view.status.accessKey && t.noActiveKey}
      request={{ method: "POST", path: accountPath(view, "buckets"), body: { name, ...(objectLock && { objectLock }) } }}
      rempart={accountCommand(view, "create-bucket", name, objectLock && "--object-lock")}
      isSilent
      onDone={() => showConfirmation(t.bucketCreated(name))}
    >
      <NameField {...bind("name")} placeholder="photos" maxLength={63} hint={t.bucketNameRule} />
      <Checkbox {...tick("objectLock")} label={t.objectLock} hint={t.objectLockHint} />
    </RequestButton>
  );
});

const DeleteBucket = ({ view, name }: { view: ObjectStorageAccount; name: string }) => (
  <RequestButton
    label={t.delete}
    kind="quiet"
    danger
    title={t.deleteTitle(name)}
    requires={writePermission(view.metadata.ref)}
    request={{ method: "DELETE", path: accountPath(view, `buckets/${encodeURIComponent(name)}`) }}
    rempart={accountCommand(view, "delete-bucket", name)}
    isSilent
    onDone={() => showConfirmation(t.bucketDeleted(name))}
  >
    <p>{t.deleteBucketHint}</p>
  </RequestButton>
);

export function Buckets({ view, mayChange, buckets, error }: SectionProps & { buckets: Bucket[] | undefined; error: unknown }) {
  // A gateway that hangs produces no error before the next refresh replaces the request, so the account's condition counts too.
  const isDown = view.status.conditions[0]?.reason === "GatewayUnavailable";
  const columns: Column<Bucket>[] = [
    { title: t.name, cell: ({ name }) => name },
    { title: t.size, number: true, cell: ({ bytes }) => byteSize(bytes) },
    { title: t.objects, number: true, cell: ({ objects }) => number(objects) },
    { title: t.created, wide: true, number: true, cell: ({ createdAt }) => <RelativeTime at={createdAt} /> },
    ...(mayChange ? [actionsColumn<Bucket>(({ name }) => <DeleteBucket view={view} name={name} />)] : []),
  ];
  return (
    <Section title={t.headings.BUCKETS} action={mayChange && <CreateBucket view={view} />}>
      {buckets ? (
        <Table caption={t.headings.BUCKETS} rows={buckets} keyOf={({ name }) => name} columns={columns} empty={t.noBuckets} />
      ) : isDown ? (
        <div class="empty">{t.bucketsUnavailable}</div>
      ) : error ? (
        <ErrorNotice>{errorMessage(error)}</ErrorNotice>
      ) : (
        <p class="waiting">{t.loading}</p>
      )}
    </Section>
  );
}
