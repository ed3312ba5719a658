// The page of an S3 account. Its sections stay usable during a deletion, which waits until the last bucket is gone.

import { deletePermission, usePermissionError, writePermission } from "../../api/dry-run";
import { usePolled } from "../../api/poll";
import type { BucketList, ObjectStorageAccount } from "../../api/resource";
import { workflowRequest } from "../../api/workflow";
import { DetailFrame, detailPage, type DetailProps } from "../../components/detail-frame";
import { Fact } from "../../components/fact";
import { byteSize } from "../../components/format";
import { Meter } from "../../components/meter";
import { listUrl } from "../../components/page-link";
import { DeleteButton } from "../../components/resource";
import { navigate } from "../../components/router";
import { CopyRow } from "../../components/values";
import { WorkflowButton } from "../../components/workflow";
import { accountCommand, accountPath, t } from "./account";
import { Buckets } from "./buckets";
import { ClientSettingsPanel } from "./clients";
import { AccessKeys } from "./keys";
import { EditLimits } from "./limits";

type Props = DetailProps<ObjectStorageAccount>;

/** Buckets have no events, because S3 clients change them at the gateway. */
const POLL_MS = 15_000;

function DeleteActions({ view, scope, hasBuckets }: Props & { hasBuckets: boolean }) {
  const { name, ref } = view.metadata;
  const common = { typed: name, onDone: () => navigate(listUrl("object-storage-account", scope)) };
  return (
    <>
      <DeleteButton {...common} view={view} kind="s3-account" isProminent hint={t.deleteHint} blocked={hasBuckets && t.hasBuckets} />
      <WorkflowButton
        {...common}
        label={t.purge}
        kind="danger"
        danger
        title={t.purgeTitle(name)}
        requires={deletePermission(ref)}
        request={workflowRequest(ref, "purge", {})}
        equivalents={() => ({ rempart: accountCommand(view, "purge") })}
      >
        <p>
          <b>{t.purgeHint}</b>
        </p>
        <p>{t.purgeLockHint}</p>
      </WorkflowButton>
    </>
  );
}

function Account({ view, scope }: Props) {
  const { metadata, spec, status } = view;
  const mayChange = !usePermissionError(writePermission(metadata.ref));
  const mayDelete = !usePermissionError(deletePermission(metadata.ref));
  const { now, error } = usePolled<BucketList>(accountPath(view, "buckets"), POLL_MS);
  // The status has the last measurement, which can be a minute older than the list below it.
  const buckets = error ? undefined : now?.items;
  const total = (amount: "bytes" | "objects") => buckets?.reduce((sum, bucket) => sum + bucket[amount], 0) ?? status.usage?.[amount] ?? 0;
  const actions = (
    <>
      {mayChange && <EditLimits view={view} scope={scope} />}
      {mayDelete && <DeleteActions view={view} scope={scope} hasBuckets={Boolean(buckets?.length)} />}
    </>
  );
  return (
    <DetailFrame view={view} actions={actions}>
      <div class="meters">
        <Meter label={t.headings.USED} used={total("bytes")} limit={spec.quotaGB && spec.quotaGB * 2 ** 30} show={byteSize} />
        <Meter label={t.headings.BUCKETS} used={buckets?.length ?? status.usage?.buckets ?? 0} limit={spec.maxBuckets} />
        <Meter label={t.objects} used={total("objects")} />
      </div>
      <dl class="facts long">
        <Fact term={t.endpoint}>{status.endpoint && <CopyRow text={status.endpoint} />}</Fact>
        <Fact term={t.region}>{status.region && <CopyRow text={status.region} />}</Fact>
        {status.publicUrl && (
          <Fact term={t.publicUrl}>
            <CopyRow text={status.publicUrl} />
            <p class="note">{t.publicUrlHint}</p>
          </Fact>
        )}
        <Fact term={t.canonicalUserId}>
          <code>{status.canonicalUserId}</code>
        </Fact>
      </dl>
      <Buckets view={view} mayChange={mayChange} buckets={buckets} error={error} />
      <AccessKeys view={view} mayChange={mayChange} buckets={buckets} />
      {mayChange && <ClientSettingsPanel view={view} />}
    </DetailFrame>
  );
}

export const AccountDetail = detailPage<ObjectStorageAccount>(
  "object-storage-account",
  (props) => <Account key={props.view.metadata.ref} {...props} />,
  (name) => t.accountNotFound(name),
);
