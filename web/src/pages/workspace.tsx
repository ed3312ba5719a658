// Deletes a workspace, along with resources created automatically for its instances. Any other resource blocks the deletion.

import { deletePermission } from "../api/dry-run";
import type { Workspace } from "../api/resource";
import { workflowRequest } from "../api/workflow";
import { command } from "../components/commands";
import { deletionBlocker } from "../components/resource";
import { WorkflowButton } from "../components/workflow";
import { t } from "../locales";

export function RemoveWorkspace({ view }: { view: Workspace }) {
  const { name, ref, tenant } = view.metadata;
  return (
    <WorkflowButton
      label={t.delete}
      kind="quiet"
      blocked={deletionBlocker(view)}
      title={t.deleteTitle(name)}
      confirm={t.delete}
      danger
      typed={name}
      requires={deletePermission(ref)}
      request={workflowRequest(ref, "delete", {})}
      equivalents={() => ({ rempart: command("rempart", "delete", "workspace", name, "-t", tenant) })}
    >
      <p>{t.deleteWorkspaceHint}</p>
    </WorkflowButton>
  );
}
