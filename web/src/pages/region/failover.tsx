// The failover of an unreachable host: its fence, the resources that are left on it, and the operator's actions.

import type { MessageId } from "rempart-api";
import { actionRequest } from "../../api/call";
import { RequestButton } from "../../components/action-buttons";
import { command } from "../../components/commands";
import { Fact } from "../../components/fact";
import { ago, dateTime, number } from "../../components/format";
import { Table } from "../../components/listing";
import { Section } from "../../components/section";
import { Badge } from "../../components/state";
import { MessageCaption } from "../../components/values";
import { t } from "../../locales/region";
import { resourceColumn } from "./tenant-resource";

const FENCE_TONES = { unfenced: "bad", fencing: "busy", fenced: "bad", lifting: "busy" };
const ITEM_TONES = { blocked: "bad", recovering: "busy", automatic: "busy", manual: "off" } as const;

interface FailoverItem {
  resource: string;
  automatic: boolean;
  blocked?: string;
  blockedId?: MessageId;
  localVolumes?: { name: string; backedUpAt?: string }[];
}

/** Part of a host's status, which the OpenAPI document does not describe. */
export interface FailoverStatus {
  state: keyof typeof FENCE_TONES;
  since?: string;
  hold?: keyof typeof t.fenceHolds;
  blocklisted?: string[];
  confirmedBy?: string;
  recovering?: boolean;
  evicted: number;
  remaining: FailoverItem[];
}

interface FailoverActionsProps {
  host: { name: string; ref: string };
  failover: FailoverStatus;
  hasBmc: boolean;
}

/** Each action requires typing the host's name, because a mistake loses data. */
export function FailoverActions({ host, failover, hasBmc }: FailoverActionsProps) {
  const { state, confirmedBy, recovering, remaining } = failover;
  if (state === "lifting") return null;
  const dialog = (action: keyof typeof t.failoverActions) => ({
    label: t.failoverActions[action],
    title: t.labelled(t.failoverActions[action], host.name),
    danger: true,
    typed: host.name,
    request: actionRequest(host.ref, action),
    rempart: command("rempart", "host", action, host.name),
  });
  return (
    <>
      {!confirmedBy && hasBmc && (
        <RequestButton {...dialog("power-off")}>
          <p>{t.powerOffHint}</p>
        </RequestButton>
      )}
      {!confirmedBy && (
        <RequestButton {...dialog("fence")}>
          <p>{t.fenceHint}</p>
          <p class="notice bad">{t.fenceWarning}</p>
        </RequestButton>
      )}
      {!recovering && remaining.length > 0 && (
        <RequestButton {...dialog("recover")} blocked={!confirmedBy && t.fenceFirst}>
          <p>{t.recoverHint}</p>
          <Table
            caption={t.dataLoss}
            rows={remaining}
            keyOf={(item) => item.resource}
            columns={[resourceColumn(), { title: t.dataLoss, cell: (item) => <DataLoss item={item} /> }]}
          />
        </RequestButton>
      )}
    </>
  );
}

function DataLoss({ item: { localVolumes = [] } }: { item: FailoverItem }) {
  if (localVolumes.length === 0) return <>{t.noDataLoss}</>;
  return (
    <>
      {localVolumes.map(({ name, backedUpAt }) => (
        <div key={name}>{backedUpAt ? t.losesChanges(name, dateTime(backedUpAt)) : <b>{t.losesAllData(name)}</b>}</div>
      ))}
    </>
  );
}

export function FailoverProgress({ failover }: { failover: FailoverStatus }) {
  const { state, since, hold, blocklisted, confirmedBy, recovering, evicted, remaining } = failover;
  const isFinished = state === "fenced" && remaining.length === 0;
  // The obstacle of a resource that is not yet due to move is only a forecast.
  const isDue = (item: FailoverItem) => state === "fenced" && (item.automatic || recovering);
  const stateOf = (item: FailoverItem) =>
    item.blocked && isDue(item) ? "blocked" : recovering ? "recovering" : item.automatic ? "automatic" : "manual";
  return (
    <Section title={t.failover}>
      <div class={isFinished ? "notice" : `notice ${FENCE_TONES[state]}`} role="status">
        <p>{isFinished ? t.failoverFinished : t.fenceStates[state]}</p>
        {hold && <p>{t.fenceHolds[hold]}</p>}
      </div>
      <dl class="facts">
        <Fact term={t.started}>{ago(since)}</Fact>
        <Fact term={t.blocklisted}>{blocklisted?.join(", ")}</Fact>
        <Fact term={t.confirmedBy}>{confirmedBy}</Fact>
        <Fact term={t.evictedInstances}>{number(evicted)}</Fact>
      </dl>
      {remaining.length > 0 && (
        <Table
          caption={t.resourcesLeft}
          rows={remaining}
          keyOf={(item) => item.resource}
          columns={[
            resourceColumn(),
            {
              title: t.state,
              cell: (item) => (
                <>
                  <Badge tone={ITEM_TONES[stateOf(item)]}>{t.failoverItemStates[stateOf(item)]}</Badge>
                  <MessageCaption text={item.blocked} id={item.blockedId} />
                </>
              ),
            },
            { title: t.dataLoss, cell: (item) => <DataLoss item={item} /> },
          ]}
        />
      )}
    </Section>
  );
}
