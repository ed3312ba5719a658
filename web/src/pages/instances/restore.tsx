// Restores a whole instance from a backup, with its settings and identity, into any workspace of the tenant.

import { useState } from "preact/hooks";
import { collection, skusOf } from "../../api/path";
import type { Backup, Restore } from "../../api/resource";
import { workflowRequest } from "../../api/workflow";
import { NameSelect, useNames } from "../../components/choices";
import { command, scopeFlags } from "../../components/commands";
import { Checkbox, NameField, Select } from "../../components/field";
import { navigate } from "../../components/router";
import { WorkflowButton } from "../../components/workflow";
import { t } from "../../locales/tenant";
import { createInstancePermission } from "./actions";
import { flag, networkFlags } from "./launch";

export function RestoreInstance({ view, blocked }: { view: Backup; blocked: string | false }) {
  const { name: backup, tenant = "", workspace: origin = "" } = view.metadata;
  const [name, setName] = useState("");
  const [workspace, setWorkspace] = useState(origin);
  const [sku, setSku] = useState("");
  const [network, setNetwork] = useState("");
  const [group, setGroup] = useState("");
  const [start, setStart] = useState(false);
  const scope = { tenant, workspace };
  const body: Restore = {
    backup,
    ...(workspace !== origin && { backupWorkspace: origin }),
    ...(sku && { sku }),
    network: { ...(network && { name: network }), ...(group && { securityGroups: [group] }) },
    ...(start && { start }),
  };
  const flags = [
    workspace !== origin && `--to-workspace=${workspace}`,
    flag("--sku", sku),
    ...networkFlags(body.network),
    start && "--start",
  ];
  const isNamed = /^[a-z0-9][a-z0-9.-]*$/.test(name);
  return (
    <WorkflowButton
      label={t.restoreInstance}
      kind="quiet"
      blocked={blocked}
      title={t.restoreInstanceTitle(backup)}
      confirm={t.restore}
      disabledReason={isNamed ? undefined : t.nameRule}
      requires={createInstancePermission({ tenant, workspace: origin })}
      request={isNamed ? workflowRequest(`${collection("instances", scope)}/${name}`, "restore", body) : undefined}
      equivalents={() => ({
        rempart: command("rempart", "backup", "restore", backup, name, ...flags, ...scopeFlags(view.metadata)),
      })}
      onOpen={() => setName(view.status.instance?.name ?? "")}
      onDone={() => navigate(`/t/${tenant}/w/${workspace}/instances/${name}`)}
    >
      <p>{t.restoreInstanceHint}</p>
      <NameField label={t.name} value={name} onValue={setName} />
      <WorkspaceSelect tenant={tenant} value={workspace} onValue={(name) => (setWorkspace(name), setNetwork(""), setGroup(""))} />
      <Checkbox label={t.startAfterRestore} checked={start} onValue={setStart} />
      <details>
        <summary>{t.advancedOptions}</summary>
        <div class="columns">
          <NameSelect
            empty={t.sameAsBackup}
            label={t.size}
            collection={skusOf("instances", scope)}
            value={sku}
            onValue={setSku}
          />
          <NameSelect
            empty={t.sameAsBackup}
            label={t.network}
            collection={collection("networks", scope)}
            value={network}
            onValue={setNetwork}
          />
          <NameSelect
            empty={t.sameAsBackup}
            label={t.securityGroup}
            collection={collection("security-groups", scope)}
            value={group}
            onValue={setGroup}
          />
        </div>
      </details>
    </WorkflowButton>
  );
}

function WorkspaceSelect({ tenant, ...field }: { tenant: string; value: string; onValue: (name: string) => void }) {
  const names = useNames(collection("workspaces", { tenant }));
  return <Select {...field} label={t.workspace} options={names.map((name) => [name, name])} />;
}
