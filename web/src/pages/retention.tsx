// Asks for confirmation before a change of a backup schedule releases backups.

import { useState } from "preact/hooks";
import { Problem, type Request } from "../api/call";
import { apiPath } from "../api/path";
import type { Plan, ResourceWrite } from "../api/resource";
import { batchRequest, isPlanChanged, planWorkflow, runWorkflow } from "../api/workflow";
import { Dialog } from "../components/dialog";
import { Warnings } from "../components/warnings";
import { ChangeList } from "../components/workflow";
import { t } from "../locales/tenant";

/** An update of a schedule that releases backups, with its dry run. */
export interface RetentionChange {
  request: Request;
  plan: Plan;
}

/** Plans the update of a schedule. Returns `undefined` if there is nothing to confirm. */
export async function planRetentionChange({ ref, body }: ResourceWrite, version?: number): Promise<RetentionChange | undefined> {
  const request = batchRequest({ path: apiPath(ref), body, ...(version !== undefined && { ifUnmodifiedSince: version }) });
  try {
    const plan = await planWorkflow(request);
    return plan.changes.some(({ action }) => action === "delete") ? { request, plan } : undefined;
  } catch (error) {
    // The PUT refuses an invalid or outdated document too, with errors that the editor can show at their line.
    if (error instanceof Problem && [400, 412, 422].includes(error.status)) return undefined;
    throw error;
  }
}

export function RetentionDialog({ change, onClose }: { change: RetentionChange; onClose: (done: boolean) => void }) {
  const [plan, setPlan] = useState(change.plan);
  const task = () =>
    runWorkflow(change.request, plan).catch(async (error: unknown) => {
      if (!isPlanChanged(error)) throw error;
      setPlan(await planWorkflow(change.request));
      throw new Error(t.errors.planChanged);
    });
  return (
    <Dialog title={t.shortenRetentionTitle} confirm={t.save} danger task={task} onClose={onClose}>
      <ChangeList plan={plan} />
      <Warnings warnings={plan.warnings} />
    </Dialog>
  );
}
