// The controllers, with their roles and replication progress.

import { actionRequest } from "../../api/call";
import type { Replica } from "../../api/resource";
import { RequestButton } from "../../components/action-buttons";
import { ErrorNotice } from "../../components/button";
import { command } from "../../components/commands";
import { ago, mebibytes, number } from "../../components/format";
import { Table } from "../../components/listing";
import { Badge } from "../../components/state";
import { t } from "../../locales/region";
import { ClusterBackup, RecoveryKit } from "./cluster-backup";
import { useInstallation } from "./status";

const TONES = { leader: "good", voter: "good", joining: "busy", leaving: "busy" } as const;
const toMebibytes = (bytes: number) => bytes / 2 ** 20;

export function Controllers() {
  const { now, problem } = useInstallation();
  return (
    <>
      <div class="row">
        <h1>{t.nav.controllers}</h1>
        <span class="end">
          <RecoveryKit />
          <ClusterBackup />
        </span>
      </div>
      <ErrorNotice>{problem}</ErrorNotice>
      {now && (
        <>
          <p>{t.clusterVersion(now.clusterVersion)}</p>
          <Table
            caption={t.nav.controllers}
            rows={now.controllers}
            keyOf={(replica) => String(replica.id)}
            columns={[
              { title: t.id, cell: ({ id }) => id, number: true },
              {
                title: t.state,
                cell: ({ status }) =>
                  status.own ? (
                    <Badge tone={TONES[status.role]}>{t.controllerRoles[status.role]}</Badge>
                  ) : (
                    <Badge tone="bad">{t.controllerUnreachable}</Badge>
                  ),
              },
              { title: t.address, cell: ({ spec }) => <code>{spec.address}</code>, wide: true },
              { title: t.version, cell: ({ status }) => status.own?.version ?? "–" },
              { title: t.lastSeen, cell: ({ status }) => ago(status.heardAt) },
              { title: t.logIndex, cell: ({ status }) => number(status.own?.appliedIndex ?? 0), number: true, wide: true },
              {
                title: t.diskFree,
                cell: ({ status }) => (status.own?.machine ? mebibytes(toMebibytes(status.own.machine.diskFreeBytes)) : "–"),
                number: true,
                wide: true,
              },
              { title: "", cell: (replica) => <TransferLeadership replica={replica} /> },
            ]}
          />
        </>
      )}
    </>
  );
}

function TransferLeadership({ replica }: { replica: Replica }) {
  const blocked = replica.status.role === "leader" ? t.alreadyLeader : replica.status.role !== "voter" ? t.notAVoter : false;
  return (
    <RequestButton
      label={t.transferLeadership}
      kind="quiet"
      blocked={blocked}
      title={t.labelled(t.transferLeadership, replica.id)}
      request={actionRequest(`rempart.cluster/v1/replicas/${replica.id}`, "lead")}
      rempart={command("rempart", "cluster", "lead", String(replica.id))}
    >
      <p>{t.transferLeadershipHint}</p>
    </RequestButton>
  );
}
