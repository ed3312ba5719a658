// Asks for confirmation before a change of a backup schedule releases backups.

import { Problem, type Request } from "../api/call";
import { writePermission } from "../api/dry-run";
import { apiPath } from "../api/path";
import type { ResourceWrite } from "../api/resource";
import { batchRequest, planWorkflow } from "../api/workflow";
import { Opened, type Opening } from "../components/opening";
import { WorkflowButton } from "../components/workflow";
import { t } from "../locales/tenant";

/** Returns the request that updates a schedule, if that releases backups. */
export async function planRetentionChange({ ref, body }: ResourceWrite, version?: number): Promise<Request | undefined> {
  const request = batchRequest({ path: apiPath(ref), body, ...(version !== undefined && { ifUnmodifiedSince: version }) });
  try {
    const plan = await planWorkflow(request);
    return plan.changes.some(({ action }) => action === "delete") ? request : undefined;
  } catch (error) {
    // The PUT refuses an invalid or outdated document too, with errors that the editor can show at their line.
    if (error instanceof Problem && [400, 412, 422].includes(error.status)) return undefined;
    throw error;
  }
}

export const RetentionDialog = ({ resource, request, onClose }: Opening & { resource: string; request: Request }) => (
  <Opened onClose={onClose}>
    <WorkflowButton
      label={t.shortenRetentionTitle}
      confirm={t.save}
      danger
      requires={writePermission(resource)}
      request={request}
      equivalents={() => ({})}
    />
  </Opened>
);
