// Host drains: the request with its fallback, and the progress and setbacks that the server reports.

import { useState } from "preact/hooks";
import type { MessageId } from "rempart-api";
import { actionRequest } from "../../api/call";
import type { DrainFallback } from "../../api/resource";
import { RequestButton } from "../../components/action-buttons";
import { command } from "../../components/commands";
import { Fact } from "../../components/fact";
import { Select } from "../../components/field";
import { ago, number } from "../../components/format";
import { Table } from "../../components/listing";
import { dialog } from "../../components/opening";
import { Section } from "../../components/section";
import { Badge } from "../../components/state";
import { t } from "../../locales/region";
import { ApiMessage } from "../../messages";
import { DrainPreview } from "./drain-preview";
import { resourceColumn } from "./tenant-resource";

/** The states of the remaining resources, in the order in which they are listed. */
const TONES = { blocked: "bad", migrating: "busy", waiting: "off", stopped: "off" } as const;
const ORDER = Object.keys(TONES);
const STAGE_TONES = { active: "busy", blocked: "bad", leftOff: "bad", done: "good" };
const EVENT_TONES = { "cold-fallback": "off", "migration-failed": "bad", "guest-left-off": "bad" } as const;

/** Part of a host's status, which the OpenAPI document does not describe. */
export interface DrainStatus {
  since: string;
  fallback: DrainFallback;
  settled: boolean;
  running: number;
  remaining: { resource: string; state: keyof typeof TONES; message: string; messageId?: MessageId }[];
}

/** A setback since the drain was last requested. The OpenAPI document does not describe it either. */
export interface DrainEvent {
  resource: string;
  migration: string;
  kind: keyof typeof EVENT_TONES;
  message: string;
}

interface DrainButtonProps {
  host: { name: string; ref: string };
  current: DrainStatus | undefined;
  kind?: "quiet";
  onDone?: () => void;
}

export const DrainButton = dialog(({ host, current, kind, onDone }: DrainButtonProps) => {
  const [fallback, setFallback] = useState<DrainFallback>(current?.fallback ?? "none");
  const flags = fallback === "none" ? [] : ["--fallback", fallback];
  return (
    <RequestButton
      label={t.drain}
      kind={kind}
      title={t.labelled(t.drain, host.name)}
      danger={fallback !== "none"}
      onDone={onDone}
      request={actionRequest(host.ref, "drain", { fallback })}
      rempart={command("rempart", "host", "drain", host.name, ...flags)}
    >
      <p>{current ? t.drainAgainHint : t.drainHint}</p>
      <Select
        label={t.fallback}
        value={fallback}
        onValue={(value) => setFallback(value as DrainFallback)}
        options={Object.entries(t.fallbacks)}
        hint={t.fallbackHints[fallback]}
      />
      <DrainPreview host={host.name} fallback={fallback} />
    </RequestButton>
  );
});

export function DrainProgress({ drain, events }: { drain: DrainStatus; events: DrainEvent[] }) {
  const { since, fallback, settled, running, remaining } = drain;
  // A drain that left a guest off has failed, even if the host is empty.
  const hasLeftGuestOff = events.some(({ kind }) => kind === "guest-left-off");
  const stage = !settled ? "active" : running ? "blocked" : hasLeftGuestOff ? "leftOff" : "done";
  return (
    <Section title={t.drainProgress}>
      <div class={`notice ${STAGE_TONES[stage]}`} role="status">
        <p>{t.drainStages[stage]}</p>
      </div>
      <dl class="facts">
        <Fact term={t.runningGuests}>{number(running)}</Fact>
        <Fact term={t.resourcesLeft}>{number(remaining.length)}</Fact>
        <Fact term={t.started}>{ago(since)}</Fact>
        <Fact term={t.fallback}>{t.fallbacks[fallback]}</Fact>
      </dl>
      {remaining.length > 0 && (
        <Table
          caption={t.resourcesLeft}
          rows={[...remaining].sort((a, b) => ORDER.indexOf(a.state) - ORDER.indexOf(b.state))}
          keyOf={(item) => item.resource + item.message}
          columns={[
            resourceColumn(),
            { title: t.state, cell: ({ state }) => <Badge tone={TONES[state]}>{t.drainItemStates[state]}</Badge> },
            {
              title: t.details,
              cell: ({ state, message, messageId }) =>
                state === "migrating" ? <a href="/region/migrations">{message}</a> : <ApiMessage id={messageId}>{message}</ApiMessage>,
            },
          ]}
        />
      )}
      {events.length > 0 && <DrainEvents events={events} />}
    </Section>
  );
}

function DrainEvents({ events }: { events: DrainEvent[] }) {
  return (
    <>
      <h2>{t.drainEvents}</h2>
      <Table
        caption={t.drainEvents}
        rows={events}
        keyOf={({ migration, kind }) => `${migration}/${kind}`}
        columns={[
          resourceColumn(),
          {
            title: t.drainEvent,
            cell: ({ kind, migration }) => (
              <>
                <Badge tone={EVENT_TONES[kind]}>{t.drainEventKinds[kind]}</Badge>
                <small class="caption">
                  <a href="/region/migrations">{migration}</a>
                </small>
              </>
            ),
          },
          { title: t.details, cell: ({ message }) => <ApiMessage>{message}</ApiMessage> },
        ]}
      />
    </>
  );
}
