// Restores a whole instance from a backup, with its settings and identity, into any workspace of the tenant.

import { useState } from "preact/hooks";
import { find } from "../../api/call";
import { collection, skusOf } from "../../api/path";
import { useLoaded } from "../../api/poll";
import type { Backup, Restore } from "../../api/resource";
import { workflowRequest } from "../../api/workflow";
import { GroupSelect, NameSelect, NetworkSelect } from "../../components/choices";
import { cliIn, flag } from "../../components/commands";
import { Checkbox, NameField, useForm } from "../../components/field";
import { dialog } from "../../components/opening";
import { navigate } from "../../components/router";
import { WorkflowButton } from "../../components/workflow";
import { t } from "../../locales/tenant";
import { createInstancePermission } from "./actions";
import { networkFlags } from "./launch";

export const RestoreInstance = dialog(({ view, blocked }: { view: Backup; blocked: string | false }) => {
  const { name: backup, tenant = "", workspace: origin = "" } = view.metadata;
  const [typed, setName] = useState<string>();
  const [workspace, setWorkspace] = useState(origin);
  const proposed = useFreeName(collection("instances", { tenant, workspace }), view.status.instance?.name ?? "");
  const name = typed ?? proposed;
  const { form, set, bind, tick } = useForm({ sku: "", network: "", group: "", start: false });
  const { sku, network, group, start } = form;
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
        rempart: cliIn(view.metadata, "backup", "restore", backup, name, ...flags),
      })}
      onDone={() => navigate(`/t/${tenant}/w/${workspace}/instances/${name}`)}
    >
      <p>{t.restoreInstanceHint}</p>
      <NameField value={name} onValue={setName} />
      <NameSelect
        label={t.workspace}
        collection={collection("workspaces", { tenant })}
        value={workspace}
        onValue={(name) => (setWorkspace(name), set({ network: "", group: "" }))}
      />
      <Checkbox label={t.startAfterRestore} {...tick("start")} />
      <details>
        <summary>{t.advancedOptions}</summary>
        <div class="columns">
          <NameSelect empty={t.sameAsBackup} label={t.size} collection={skusOf("instances", scope)} {...bind("sku")} />
          <NetworkSelect scope={scope} empty={t.sameAsBackup} {...bind("network")} />
          <GroupSelect scope={scope} empty={t.sameAsBackup} {...bind("group")} />
        </div>
      </details>
    </WorkflowButton>
  );
});

/** Returns `original`, or a variant of it if an instance has that name. It is empty until that is known. */
function useFreeName(instances: string, original: string): string {
  const search = async () => {
    const names = [original, `${original}-restored`, ...[2, 3, 4, 5].map((count) => `${original}-restored-${count}`)];
    for (const name of names) if (!(await find(`${instances}/${name}`))) return name;
    return "";
  };
  const found = useLoaded(async () => ({ instances, name: await search().catch(() => original) }), [instances]);
  return found?.instances === instances ? found.name : "";
}
