// Restores a whole instance from a backup, with its settings and identity, into any workspace of the tenant.

import { useState } from "preact/hooks";
import { find } from "../../api/call";
import { collection, skusOf } from "../../api/path";
import { useLoaded } from "../../api/poll";
import type { Backup, Restore } from "../../api/resource";
import { workflowRequest } from "../../api/workflow";
import { GroupSelect, NameSelect, NetworkSelect } from "../../components/choices";
import { cliIn, flag } from "../../components/commands";
import { Checkbox, NameField } from "../../components/field";
import { navigate } from "../../components/router";
import { WorkflowButton } from "../../components/workflow";
import { t } from "../../locales/tenant";
import { createInstancePermission } from "./actions";
import { networkFlags } from "./launch";

export function RestoreInstance({ view, blocked }: { view: Backup; blocked: string | false }) {
  const { name: backup, tenant = "", workspace: origin = "" } = view.metadata;
  const [typed, setName] = useState<string>();
  const [workspace, setWorkspace] = useState(origin);
  const [openings, setOpenings] = useState(0);
  const proposed = useFreeName(collection("instances", { tenant, workspace }), view.status.instance?.name ?? "", openings);
  const name = typed ?? proposed;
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
        rempart: cliIn(view.metadata, "backup", "restore", backup, name, ...flags),
      })}
      onOpen={() => (setName(undefined), setOpenings(openings + 1))}
      onDone={() => navigate(`/t/${tenant}/w/${workspace}/instances/${name}`)}
    >
      <p>{t.restoreInstanceHint}</p>
      <NameField value={name} onValue={setName} />
      <NameSelect
        label={t.workspace}
        collection={collection("workspaces", { tenant })}
        value={workspace}
        onValue={(name) => (setWorkspace(name), setNetwork(""), setGroup(""))}
      />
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
          <NetworkSelect scope={scope} empty={t.sameAsBackup} value={network} onValue={setNetwork} />
          <GroupSelect scope={scope} empty={t.sameAsBackup} value={group} onValue={setGroup} />
        </div>
      </details>
    </WorkflowButton>
  );
}

/** Returns `original`, or a variant of it if an instance has that name. It is looked up at each opening, and is empty meanwhile. */
function useFreeName(instances: string, original: string, openings: number): string {
  const key = `${instances} ${openings}`;
  const search = async () => {
    const names = [original, `${original}-restored`, ...[2, 3, 4, 5].map((count) => `${original}-restored-${count}`)];
    for (const name of names) if (!(await find(`${instances}/${name}`))) return name;
    return "";
  };
  const found = useLoaded(async () => (openings ? { key, name: await search().catch(() => original) } : undefined), [key]);
  return found?.key === key ? found.name : "";
}
