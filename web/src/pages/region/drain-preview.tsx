// The server's prediction of what a drain would do to each resource. It is advisory, so its failure never prevents the drain.

import { useEffect, useState } from "preact/hooks";
import { call } from "../../api/call";
import type { DrainFallback, MovePreview, MoveRequest, PlannedMove } from "../../api/resource";
import { useTick } from "../../api/tick";
import { ErrorNotice } from "../../components/button";
import { errorMessage } from "../../components/dialog";
import { Table } from "../../components/listing";
import { Badge } from "../../components/state";
import { MessageCaption } from "../../components/values";
import { Warnings } from "../../components/warnings";
import { t } from "../../locales/region";
import { rememberWarnings } from "../../messages";
import { resourceColumn } from "./tenant-resource";

const MOVES = "/providers/rempart.dry-run/v1/moves";

/** The effects on a resource, in the order in which they are listed. */
const TONES = {
  keepRunning: "bad",
  shutdown: "bad",
  restart: "busy",
  wait: "off",
  stay: "off",
  live: "good",
  cold: "good",
} as const;
const ORDER = Object.keys(TONES);

/** Distinguishes the actions that matter more for a running guest: a cold migration interrupts it, and staying blocks the drain. */
function effectOf({ action, running }: PlannedMove): keyof typeof TONES {
  if (running && action === "cold") return "restart";
  if (running && action === "stay") return "keepRunning";
  return action;
}

/** Previews a request whenever it changes. The answer to an earlier request is never returned. */
function usePreview(body: MoveRequest): { preview?: MovePreview; error?: unknown } {
  const key = JSON.stringify(body);
  const [answer, setAnswer] = useState<{ key: string; preview?: MovePreview; error?: unknown }>();
  // The answer also depends on the state of other hosts.
  const tick = useTick();
  useEffect(() => {
    const controller = new AbortController();
    void call<MovePreview>({ method: "POST", path: MOVES, body }, controller.signal).then(
      (preview) => controller.signal.aborted || setAnswer({ key, preview: rememberWarnings(preview) }),
      (error: unknown) => controller.signal.aborted || setAnswer({ key, error }),
    );
    return () => controller.abort();
  }, [key, tick]);
  return answer?.key === key ? answer : {};
}

export function DrainPreview({ host, fallback }: { host: string; fallback: DrainFallback }) {
  const { preview, error } = usePreview({ drain: { host, fallback } });
  if (error) return <ErrorNotice>{t.labelled(t.drainPreviewFailed, errorMessage(error))}</ErrorNotice>;
  if (!preview) return <p class="waiting">{t.loading}</p>;
  if (!preview.moves.length) return <p>{t.noHostedResources}</p>;
  return (
    <>
      <Warnings warnings={preview.warnings} />
      <Table
        caption={t.drainPreview}
        rows={[...preview.moves].sort((a, b) => ORDER.indexOf(effectOf(a)) - ORDER.indexOf(effectOf(b)))}
        keyOf={(move) => move.resource}
        columns={[
          resourceColumn(),
          {
            title: t.expectedEffect,
            cell: (move) => (
              <>
                <Badge tone={TONES[effectOf(move)]}>{t.moveEffects[effectOf(move)]}</Badge>
                {move.target && ` → ${move.target}`}
                <MessageCaption text={move.reason} id={move.reasonId} />
              </>
            ),
          },
        ]}
      />
      <small>{t.drainPreviewHint}</small>
    </>
  );
}
