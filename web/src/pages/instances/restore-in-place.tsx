// Rolls the volumes of an existing instance back to a backup.

import { useState } from "preact/hooks";
import { writePermission } from "../../api/dry-run";
import { collection, nameOf } from "../../api/path";
import type { Backup, Restore } from "../../api/resource";
import { workflowRequest } from "../../api/workflow";
import { command, scopeFlags } from "../../components/commands";
import { Checkbox } from "../../components/field";
import { dialog } from "../../components/opening";
import { ResourcePicker } from "../../components/resource-picker";
import { navigate } from "../../components/router";
import { WorkflowButton } from "../../components/workflow";
import { t } from "../../locales/tenant";

export const RestoreInPlace = dialog(({ view, blocked }: { view: Backup; blocked: string | false }) => {
  const { name: backup, tenant = "", workspace } = view.metadata;
  const instances = collection("instances", { tenant, workspace });
  // The source's name is only a suggestion: the server decides whether the backup belongs to an instance.
  const source = nameOf(view.spec.instanceRef?.resource ?? "");
  const [name, setName] = useState(source);
  const [keepVolumes, setKeepVolumes] = useState(false);
  const body: Restore = { backup, inPlace: true, ...(keepVolumes && { keepVolumes }) };
  const flags = ["--in-place", keepVolumes && "--keep-volumes", ...scopeFlags(view.metadata)];
  const isNamed = /^[a-z0-9][a-z0-9.-]*$/.test(name);
  return (
    <WorkflowButton
      label={t.restoreInPlace}
      kind="quiet"
      blocked={blocked}
      title={t.restoreInPlaceTitle(backup)}
      confirm={t.restore}
      danger
      typed={name}
      disabledReason={isNamed ? undefined : t.nameRule}
      requires={writePermission(`${instances}/${source}`)}
      request={isNamed ? workflowRequest(`${instances}/${name}`, "restore", body) : undefined}
      equivalents={() => ({ rempart: command("rempart", "backup", "restore", backup, name, ...flags) })}
      onDone={() => navigate(`/t/${tenant}/w/${workspace}/instances/${name}`)}
    >
      <p>{t.restoreInPlaceHint}</p>
      <ResourcePicker label={t.instance} collection={instances} value={name} onValue={setName} required />
      <Checkbox label={t.keepReplacedVolumes} hint={t.keepReplacedVolumesHint} checked={keepVolumes} onValue={setKeepVolumes} />
    </WorkflowButton>
  );
});
