// The state badge of a resource, and the explanation shown while it is not ready.

import { useEffect, useState } from "preact/hooks";
import { get } from "../api/call";
import { explainPath } from "../api/path";
import { isProtected } from "../api/protection";
import type { Instance, MessageId, Resource, Standing, Status, Volume } from "../api/resource";
import { unfinishedUpload } from "../api/uploads";
import { ApiMessage } from "../messages";
import { t } from "../locales";
import { ago } from "./format";

type Any = Resource<unknown, Status & { messageId?: MessageId }>;
export type Tone = "good" | "off" | "busy" | "bad";

export function stateOf(view: Any): { label: string; tone: Tone } {
  const power = (view as unknown as Instance).status?.powerState;
  const state = view.metadata.deletedAt ? "deleting" : (view.status?.state ?? "active");
  if (state === "active" && power) return { label: t.power[power], tone: power === "on" ? "good" : "off" };
  const upload = unfinishedUpload(view as Volume);
  if (upload && state === "active") return { label: t.uploadStates[upload], tone: upload === "mismatch" ? "bad" : "busy" };
  const tone = state === "active" ? "good" : state === "error" ? "bad" : "busy";
  return { label: t.states[state], tone };
}

/** The time after which a condition with a reason counts as stalled. */
const STALLED_MS = 60_000;

/** Returns whether a resource has failed or stalled. */
export function needsAttention(view: Any): boolean {
  const newest = view.status?.conditions?.[0];
  if (view.status?.state === "error" || newest?.reason === "BackupRefused") return true;
  return Boolean(newest?.reason && Date.now() - Date.parse(newest.lastTransitionAt) > STALLED_MS);
}

export function Badge({ tone, children }: { tone: Tone; children: string }) {
  return <span class={`badge ${tone}`}>{children}</span>;
}

const isRescued = ({ status }: Instance) => status?.rescue && !status.rescue.pending;

export function State({ view }: { view: Any }) {
  const { label, tone } = stateOf(view);
  return (
    <>
      <Badge tone={tone}>{label}</Badge>
      {(view as Volume).status?.locked && (
        <>
          {" "}
          <Badge tone="bad">{t.volumeLocked}</Badge>
        </>
      )}
      {isRescued(view as Instance) && (
        <>
          {" "}
          <Badge tone="busy">{t.inRescueMode}</Badge>
        </>
      )}
      {isProtected(view) && <small> {t.protectedFromDeletion}</small>}
    </>
  );
}

/** Returns whether there is nothing to explain about a resource. SKUs have no state. */
export const isSettled = ({ metadata, status }: Any) =>
  (status?.state ?? "active") === "active" && !status?.conditions?.[0]?.reason && !metadata.deletedAt;

/** Shows the result of `explain` for a resource that has not reached its desired state. */
export function Explanation({ view }: { view: Any }) {
  const { ref, resourceVersion } = view.metadata;
  const condition = view.status?.conditions?.[0];
  const settled = isSettled(view);
  const [standing, setStanding] = useState<Standing>();
  useEffect(() => {
    setStanding(undefined);
    if (settled) return;
    const controller = new AbortController();
    // Wait briefly, so that short transitions trigger no request.
    const timer = setTimeout(() => void get<Standing>(explainPath(ref), controller.signal).then(setStanding, () => {}), 400);
    return () => (clearTimeout(timer), controller.abort());
  }, [ref, resourceVersion, settled, condition?.reason, condition?.state, condition?.message]);
  const message = standing?.message ?? condition?.message;
  if (settled || !(message || standing?.step)) return null;
  const { step } = standing ?? {};
  return (
    <div class={`notice ${view.status?.state === "error" || step?.overdue ? "bad" : "busy"}`} role="status">
      <p>
        <ApiMessage id={message ? (standing?.message ? standing : view.status)?.messageId : step?.waitsForId}>
          {message ?? step?.waitsFor}
        </ApiMessage>
      </p>
      {step && (step.overdue || !message) && (
        <p>
          <ApiMessage id={step.nextId}>{step.next}</ApiMessage>
        </p>
      )}
      {step && <small>{t.stepSummary(ago(step.since), t.actors[step.owner as keyof typeof t.actors] ?? step.owner)}</small>}
    </div>
  );
}
