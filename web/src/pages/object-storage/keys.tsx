// The access keys of an S3 account, without their secrets.

import { writePermission } from "../../api/dry-run";
import type { AccessKey, ObjectStorageAccount } from "../../api/resource";
import { workflowRequest } from "../../api/workflow";
import { RequestButton } from "../../components/action-buttons";
import { actionsColumn } from "../../components/columns";
import { Table, type Column } from "../../components/listing";
import { Section } from "../../components/section";
import { Badge } from "../../components/state";
import { RelativeTime } from "../../components/values";
import { accountCommand, t, type SectionProps } from "./account";

const MAX_KEYS = 2;

const RevokeKey = ({ view, accessKey }: { view: ObjectStorageAccount; accessKey: string }) => (
  <RequestButton
    label={t.revoke}
    kind="quiet"
    danger
    title={t.revokeTitle(accessKey)}
    requires={writePermission(view.metadata.ref)}
    request={workflowRequest(view.metadata.ref, "revoke-access-key", { accessKey })}
    rempart={accountCommand(view, "revoke-key", accessKey)}
  >
    <p>{t.revokeHint}</p>
    {!view.status.keys?.some((other) => other.active && other.accessKey !== accessKey) && <p class="notice busy">{t.lastKeyWarning}</p>}
  </RequestButton>
);

export function AccessKeys({ view, mayChange }: SectionProps) {
  const { metadata: { ref }, status: { keys = [] } } = view;
  const columns: Column<AccessKey>[] = [
    { title: t.accessKey, cell: ({ accessKey }) => <code>{accessKey}</code> },
    { title: t.state, cell: ({ active }) => <Badge tone={active ? "good" : "busy"}>{t.keyStates[active ? "active" : "pending"]}</Badge> },
    { title: t.created, number: true, cell: ({ createdAt }) => <RelativeTime at={createdAt} /> },
    ...(mayChange ? [actionsColumn<AccessKey>(({ accessKey }) => <RevokeKey view={view} accessKey={accessKey} />)] : []),
  ];
  const rotate = (
    <RequestButton
      label={t.rotateKey}
      requires={writePermission(ref)}
      blocked={keys.length >= MAX_KEYS && t.tooManyKeys}
      request={workflowRequest(ref, "rotate-access-key", {})}
      rempart={accountCommand(view, "rotate-key")}
    >
      <p>
        {t.rotateHint} {keys.length > 0 && t.rotateNext}
      </p>
    </RequestButton>
  );
  return (
    <Section title={t.accessKeys} action={mayChange && rotate}>
      <Table caption={t.accessKeys} rows={keys} keyOf={({ accessKey }) => accessKey} columns={columns} empty={t.noKeys} />
    </Section>
  );
}
