// The equivalent of `rempart status`: findings in order of urgency, then capacity.

import { usePolled } from "../../api/poll";
import type { Installation } from "../../api/resource";
import { errorMessage } from "../../components/dialog";
import { ErrorNotice } from "../../components/button";
import { Commands } from "../../components/commands";
import { ago, mebibytes, number } from "../../components/format";
import { Table } from "../../components/listing";
import { Meter } from "../../components/meter";
import { Section } from "../../components/section";
import { Badge } from "../../components/state";
import { kindTitle } from "../../locales/kinds";
import { ApiMessage } from "../../messages";
import { t } from "../../locales/region";
import { RecoveryKit } from "./cluster-backup";
import { TenantResource } from "./tenant-resource";

export const STATUS_PATH = "/providers/rempart.cluster/v1/status";
/** The polling interval. The status is aggregated from all controllers and has no events. */
const POLL_MS = 5000;

export function useInstallation(): { now: Installation | undefined; problem: string | undefined } {
  const { now, error } = usePolled<Installation>(STATUS_PATH, POLL_MS);
  return { now, problem: error ? errorMessage(error) : undefined };
}

const TONES = { now: "bad", soon: "busy", note: "off" } as const;

export function Status() {
  const { now, problem } = useInstallation();
  const zones = now?.zones.filter(({ hosts }) => hosts > 0) ?? [];
  return (
    <>
      <div class="row title">
        <h1>{now?.region ?? t.region}</h1>
        {now && <Badge tone={now.well ? "good" : "bad"}>{now.well ? t.healthy : t.actionRequired}</Badge>}
      </div>
      <ErrorNotice>{problem}</ErrorNotice>
      {!now ? (
        !problem && <p class="waiting">{t.loading}</p>
      ) : (
        <>
          {now.findings.map((item) => (
            <article key={item.symptom + item.message} class={`notice ${TONES[item.urgency]}`}>
              <Badge tone={TONES[item.urgency]}>{t.urgencies[item.urgency]}</Badge>
              <p>
                <ApiMessage id={item.messageId}>{item.message}</ApiMessage>
              </p>
              <p>
                <b>
                  <ApiMessage id={item.nextId}>{item.next}</ApiMessage>
                </b>
              </p>
              {item.symptom === "recovery-kit" && <RecoveryKit />}
            </article>
          ))}
          <section class="meters" aria-label={t.usage}>
            <Meter label={kindTitle("instance")} used={now.instances} />
            <Meter label={t.awaitingPlacement} used={now.waiting} />
            <Meter
              label={t.nav.controllers}
              used={now.controllers.filter((item) => item.status.own).length}
              limit={now.controllers.length}
              whole
            />
          </section>
          {zones.map(({ zone, hosts, ready, allocatable, allocated }) => (
            <section key={zone}>
              <h2>
                {t.zone} {zone}
              </h2>
              <div class="meters">
                <Meter label={t.readyHosts} used={ready} limit={hosts} whole />
                <Meter label="vCPU" used={allocated.vcpus} limit={allocatable.vcpus} />
                <Meter label={t.memory} used={allocated.memoryMiB} limit={allocatable.memoryMiB} show={mebibytes} />
                {allocatable.diskMiB !== undefined && (
                  <Meter label={t.disk} used={allocated.diskMiB ?? 0} limit={allocatable.diskMiB} show={mebibytes} />
                )}
              </div>
            </section>
          ))}
          {now.overdue.length > 0 && (
            <Section title={t.overdue(number(now.overdue.length))}>
              <Table
                caption={t.overdue(number(now.overdue.length))}
                rows={now.overdue}
                keyOf={(item) => item.ref}
                columns={[
                  { title: t.resource, cell: (item) => <TenantResource of={item.ref} /> },
                  { title: t.step, cell: (item) => item.step },
                  { title: t.progress, cell: (item) => t.actors[item.owner as keyof typeof t.actors] ?? item.owner },
                  { title: t.started, cell: (item) => ago(item.since) },
                ]}
              />
            </Section>
          )}
          <Commands snippets={{ rempart: "rempart status", requests: [{ method: "GET", path: STATUS_PATH }] }} />
        </>
      )}
    </>
  );
}
