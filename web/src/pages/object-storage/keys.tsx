// The access keys of an S3 account, without their secrets.

import { writePermission } from "../../api/dry-run";
import type { AccessKey, Bucket, ObjectStorageAccount } from "../../api/resource";
import { workflowRequest } from "../../api/workflow";
import { RequestButton } from "../../components/action-buttons";
import { actionsColumn } from "../../components/columns";
import { Checkbox, NameField, Select, useForm } from "../../components/field";
import { Table, type Column } from "../../components/listing";
import { dialog } from "../../components/opening";
import { Section } from "../../components/section";
import { Badge } from "../../components/state";
import { RelativeTime } from "../../components/values";
import { accountCommand, t, type SectionProps } from "./account";

const MAX_KEYS = 2;

/** A new key is read-only until the user allows more. */
const BLANK = { name: "", bucket: "", mayWrite: false };

const CreateKey = dialog(({ view, buckets = [] }: { view: ObjectStorageAccount; buckets: Bucket[] | undefined }) => {
  const { form, bind, tick } = useForm(BLANK);
  const [name, bucket, readOnly] = [form.name || "website", form.bucket, !form.mayWrite];
  return (
    <RequestButton
      label={t.createKey}
      confirm={t.create}
      requires={writePermission(view.metadata.ref)}
      request={workflowRequest(view.metadata.ref, "create-access-key", { name, ...(bucket && { bucket }), ...(readOnly && { readOnly }) })}
      rempart={accountCommand(view, "create-key", name, bucket && `--bucket=${bucket}`, readOnly && "--read-only")}
    >
      <p>{t.createKeyHint}</p>
      <NameField {...bind("name")} placeholder="website" maxLength={64} />
      <Select {...bind("bucket")} label={t.bucket} empty={t.allBuckets} options={buckets.map(({ name }) => name)} />
      <Checkbox {...tick("mayWrite")} label={t.mayWrite} />
    </RequestButton>
  );
});

const RevokeKey = ({ view, revoked: { accessKey, limits } }: { view: ObjectStorageAccount; revoked: AccessKey }) => (
  <RequestButton
    label={t.revoke}
    kind="quiet"
    danger
    title={t.revokeTitle(limits?.name ?? accessKey)}
    requires={writePermission(view.metadata.ref)}
    request={workflowRequest(view.metadata.ref, "revoke-access-key", { accessKey })}
    rempart={accountCommand(view, "revoke-key", accessKey)}
  >
    <p>{t.revokeHint}</p>
    {!limits && !view.status.keys?.some((other) => other.active && !other.limits && other.accessKey !== accessKey) && (
      <p class="notice busy">{t.lastKeyWarning}</p>
    )}
  </RequestButton>
);

export function AccessKeys({ view, mayChange, buckets }: SectionProps & { buckets: Bucket[] | undefined }) {
  const { metadata: { ref }, status: { keys = [] } } = view;
  const mainKeys = keys.filter(({ limits }) => !limits);
  const columns: Column<AccessKey>[] = [
    { title: t.name, cell: ({ limits, accessKey }) => limits?.name ?? `${t.mainKey} …${accessKey.slice(-4)}` },
    { title: t.accessKey, wide: true, cell: ({ accessKey }) => <code>{accessKey}</code> },
    { title: t.keyAccess, cell: ({ limits }) => t.keyAccesses[!limits ? "full" : limits.readOnly ? "read" : "write"] },
    { title: t.bucket, cell: ({ limits }) => limits?.bucket ?? t.allBuckets },
    { title: t.state, cell: ({ active }) => <Badge tone={active ? "good" : "busy"}>{t.keyStates[active ? "active" : "pending"]}</Badge> },
    { title: t.created, wide: true, number: true, cell: ({ createdAt }) => <RelativeTime at={createdAt} /> },
    ...(mayChange ? [actionsColumn<AccessKey>((key) => <RevokeKey view={view} revoked={key} />)] : []),
  ];
  const actions = (
    <div class="row">
      <CreateKey view={view} buckets={buckets} />
      <RequestButton
        label={t.rotateKey}
        requires={writePermission(ref)}
        blocked={mainKeys.length >= MAX_KEYS && t.tooManyKeys}
        request={workflowRequest(ref, "rotate-access-key", {})}
        rempart={accountCommand(view, "rotate-key")}
      >
        <p>
          {t.rotateHint} {mainKeys.length > 0 && t.rotateNext}
        </p>
      </RequestButton>
    </div>
  );
  return (
    <Section title={t.accessKeys} action={mayChange && actions}>
      <Table caption={t.accessKeys} rows={keys} keyOf={({ accessKey }) => accessKey} columns={columns} empty={t.noKeys} />
    </Section>
  );
}
