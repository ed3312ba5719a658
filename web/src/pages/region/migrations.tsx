// The migrations of the region: those in progress first, then the most recent.

import { useState } from "preact/hooks";
import { actionRequest } from "../../api/call";
import type { MigrationSpec, MigrationStatus, Resource } from "../../api/resource";
import { useWatch } from "../../api/watch";
import { RequestButton } from "../../components/action-buttons";
import { Button, ErrorNotice } from "../../components/button";
import { command } from "../../components/commands";
import { mebibytes } from "../../components/format";
import { ResourceTable, type Column } from "../../components/listing";
import { Meter } from "../../components/meter";
import { ResourceLink } from "../../components/resource";
import { Badge } from "../../components/state";
import { MessageCaption, RelativeTime } from "../../components/values";
import { kindTitle } from "../../locales/kinds";
import { t } from "../../locales/region";
import { HostLink } from "./host-status";
import { MIGRATIONS, MigrateButton } from "./migrate";
import { TenantResource } from "./tenant-resource";

type Migration = Resource<MigrationSpec> & { status: MigrationStatus };

const ROWS = 30;
const MIB = 2 ** 20;
const TONES = { succeeded: "good", failed: "bad", cancelled: "off", superseded: "off", guestLeftOff: "bad" } as const;

const columns: () => Column<Migration>[] = () => [
  { title: t.resource, cell: ({ status }) => <TenantResource of={status.subject} /> },
  {
    title: kindTitle("host"),
    cell: ({ status: { source, target, live, cause } }) => (
      <>
        <HostLink name={source} /> → <HostLink name={target} />
        <small class="caption">
          {t.migrationModes[live ? "live" : "cold"]} · {t.migrationCauses[cause]}
        </small>
      </>
    ),
  },
  { title: t.progress, cell: ({ status }) => <Progress status={status} /> },
  { title: t.started, cell: ({ metadata }) => <RelativeTime at={metadata.createdAt} />, wide: true },
  { title: t.name, cell: (view) => <ResourceLink view={view} />, wide: true },
  { title: "", cell: (view) => !view.status.outcome && <Cancel view={view} /> },
];

function Progress({ status: { phase, outcome, failure, sentBytes, totalBytes, conditions } }: { status: MigrationStatus }) {
  // A transfer that is being aborted has another reason, and shows its message instead.
  if (conditions?.[0]?.reason === "Transferring" && totalBytes > 0)
    return (
      <div class="meters small">
        <Meter label={t.migrationPhases[phase]} used={sentBytes / MIB} limit={totalBytes / MIB} show={mebibytes} progress />
      </div>
    );
  // The outcome says only whether the resource has moved. After a move, a failure means that the guest does not run.
  const result = outcome === "succeeded" && failure ? "guestLeftOff" : outcome;
  return (
    <>
      {phase === "finished" && result ? (
        <Badge tone={TONES[result]}>{t.migrationOutcomes[result]}</Badge>
      ) : (
        <Badge tone="busy">{t.migrationPhases[phase]}</Badge>
      )}
      <MessageCaption text={failure ?? conditions?.[0]?.message} />
    </>
  );
}

function Cancel({ view: { metadata } }: { view: Migration }) {
  return (
    <RequestButton
      label={t.cancelMigration}
      kind="quiet"
      title={t.labelled(t.cancelMigration, metadata.name)}
      request={actionRequest(metadata.ref, "cancel")}
      rempart={command("rempart", "migration", "cancel", metadata.name)}
    >
      <p>{t.cancelMigrationHint}</p>
    </RequestButton>
  );
}

const isFinished = ({ status }: Migration) => Number(status.phase === "finished");
const startOf = ({ metadata }: Migration) => Date.parse(metadata.createdAt ?? "");
const inListOrder = (a: Migration, b: Migration) => isFinished(a) - isFinished(b) || startOf(b) - startOf(a);

export function Migrations() {
  // The server keeps a bounded number of finished migrations, so the whole collection can be watched.
  const { items, current, problem } = useWatch([MIGRATIONS]);
  const [limit, setLimit] = useState(ROWS);
  const all = ([...items.values()] as unknown as Migration[]).sort(inListOrder);
  return (
    <>
      <div class="row title">
        <h1>{kindTitle("migration")}</h1>
        <span class="end row">
          <MigrateButton />
        </span>
      </div>
      <ErrorNotice>{problem?.message}</ErrorNotice>
      {!current ? (
        <p class="waiting">{t.loading}</p>
      ) : all.length ? (
        <ResourceTable caption={kindTitle("migration")} rows={all.slice(0, limit)} columns={columns()} />
      ) : (
        !problem && <div class="empty">{t.noMigrations}</div>
      )}
      {all.length > limit && (
        <p>
          <Button onClick={() => setLimit(limit + ROWS)}>{t.showMore}</Button>
        </p>
      )}
    </>
  );
}
