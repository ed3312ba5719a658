// The form of a workspace key, and the actions on its derived pages.

import { create } from "../api/call";
import { deletePermission } from "../api/dry-run";
import { collection, type Scope } from "../api/path";
import type { WorkspaceKey } from "../api/resource";
import { workflowRequest } from "../api/workflow";
import { RequestButton } from "../components/action-buttons";
import { useNames } from "../components/choices";
import { command, createSnippets, flag } from "../components/commands";
import { DialogButton } from "../components/dialog";
import { LiteralField, NameField, Select, TextArea, TextField, useForm } from "../components/field";
import { dialog } from "../components/opening";
import { WorkflowButton } from "../components/workflow";
import { withCommonText } from "../locales";
import { en, fr } from "../locales/workspace-keys";

const t = withCommonText({ en, fr });

const BLANK = { name: "", workspace: "", service: "operator", address: "", roleId: "", secretId: "", caCertificate: "" };

export const KEY_CELLS = {
  SERVICE: ({ spec }: WorkspaceKey) => spec.address ?? t.services.operator,
};

export const CreateWorkspaceKey = dialog(({ scope: { tenant } }: { scope: Scope }) => {
  const { form, bind } = useForm(BLANK);
  const workspaces = useNames(collection("workspaces", { tenant }));
  const workspace = form.workspace || (workspaces[0] ?? "");
  const [name, isOwn] = [form.name || workspace, form.service === "own"];
  const { address, roleId, secretId, caCertificate } = form;
  const ref = `${collection("workspace-keys", { tenant })}/${name}`;
  // The displayed commands get a placeholder, which keeps the secret out of shell history.
  const body = (secretId: string) => {
    const own = { address: address.trim(), roleId: roleId.trim(), secretId, ...(caCertificate && { caCertificate }) };
    return { spec: { workspaceRef: `workspaces/${workspace}`, ...(isOwn && own) } };
  };
  const flags = [flag("--address", address), flag("--role-id", roleId), flag("--secret-id-file", "FILE"), flag("--service-ca-file", caCertificate && "FILE")];
  const rempart = command("rempart", "workspace-key", "create", name, "-t", tenant, flag("--for-workspace", workspace), ...(isOwn ? flags : []));
  return (
    <DialogButton
      label={t.createKey}
      kind="main"
      confirm={t.create}
      snippets={{ ...createSnippets({ ref, body: body("SECRET") }), rempart }}
      task={() => create(ref, body(secretId))}
    >
      <Select {...bind("workspace")} label={t.headings["FOR-WORKSPACE"]} hint={t.existingHint} value={workspace} options={workspaces} />
      <NameField {...bind("name")} placeholder={workspace} />
      <Select {...bind("service")} label={t.headings.SERVICE} options={Object.entries(t.services)} />
      {isOwn && (
        <>
          <LiteralField {...bind("address")} label={t.serviceAddress} hint={t.ownHint} required placeholder="https://" />
          <LiteralField {...bind("roleId")} label={t.roleId} required />
          <TextField {...bind("secretId")} label={t.secretId} type="password" autocomplete="new-password" required />
          <TextArea {...bind("caCertificate")} label={t.authority} />
        </>
      )}
    </DialogButton>
  );
});

export function WorkspaceKeyPanels({ view, scope: { tenant } }: { view: WorkspaceKey; scope: Scope }) {
  const { name, ref } = view.metadata;
  const rempart = (verb: string) => command("rempart", "workspace-key", verb, name, "-t", tenant);
  return (
    <div class="row">
      {view.status.state === "deleting" ? (
        <RequestButton label={t.keepKey} kind="main" request={workflowRequest(ref, "cancel-destruction", {})} rempart={rempart("cancel-destruction")}>
          <p>{t.keepHint}</p>
        </RequestButton>
      ) : (
        <>
          <RequestButton label={t.rotateKey} request={workflowRequest(ref, "rotate", {})} rempart={rempart("rotate")}>
            <p>{t.rotateHint}</p>
          </RequestButton>
          <WorkflowButton
            label={t.destroyKey}
            title={t.labelled(t.destroyKey, name)}
            danger
            requires={deletePermission(ref)}
            request={workflowRequest(ref, "destroy", {})}
            equivalents={() => ({ rempart: rempart("destroy") })}
          >
            <p>{t.destroyHint}</p>
          </WorkflowButton>
        </>
      )}
    </div>
  );
}
