// The outcome of one step of a trace. The last step's outcome is that of the whole trace.

import type { TraceStep } from "../../api/resource";
import { Badge } from "../../components/state";
import { t } from "../../locales/tenant";

export function Outcome({ step }: { step: TraceStep }) {
  if (step.passes) return <Badge tone="good">{t.allowed}</Badge>;
  if (step.onlyFor) return <Badge tone="good">{t.allowedForListed}</Badge>;
  if (step.message.startsWith("unknown: ")) return <Badge tone="busy">{t.outcomeUnknown}</Badge>;
  return <Badge tone="bad">{t.blocked}</Badge>;
}
