// Changes the hardware profile of an instance. A running guest keeps its devices until its next start.

import { useState } from "preact/hooks";
import { bodyOf } from "../../api/change";
import { writePermission } from "../../api/dry-run";
import type { Instance } from "../../api/resource";
import { ChangeButton } from "../../components/action-buttons";
import { cliIn } from "../../components/commands";
import { Select } from "../../components/field";
import { t } from "../../locales/tenant";
import { isWindowsProfile, type HardwareProfile } from "../hardware-profile";

const HARDWARE_PROFILE = "rempart.compute/hardware-profile";

export function hardwareProfileOf({ extensions }: Instance): HardwareProfile {
  const profile = extensions?.[HARDWARE_PROFILE];
  return profile === "compatible" || isWindowsProfile(profile) ? profile : "virtio";
}

export const isWindows = (view: Instance) => isWindowsProfile(hardwareProfileOf(view));

/** Returns whether the guest is Windows. In rescue mode, a Windows instance boots another system. */
export const bootsWindows = (view: Instance) => isWindows(view) && !view.status?.rescue;

export function ChangeHardware({ view }: { view: Instance }) {
  const { name, ref, deletedAt } = view.metadata;
  const current = hardwareProfileOf(view);
  const [profile, setProfile] = useState<string>(current);
  // The server refuses a change from one pair of profiles to the other.
  const choices: HardwareProfile[] = isWindows(view) ? ["windows", "windows-virtio"] : ["virtio", "compatible"];
  return (
    <ChangeButton
      view={view}
      label={t.changeHardware}
      kind="quiet"
      title={`${t.changeHardware} · ${name}`}
      confirm={t.save}
      blocked={deletedAt && t.errors.deleting}
      requires={writePermission(ref)}
      disabledReason={profile === current ? t.sameHardware : undefined}
      onOpen={() => setProfile(current)}
      // The server keeps the profile if the extension is omitted, so `virtio` is written too.
      edit={(latest) => bodyOf({ ...latest, extensions: { ...latest.extensions, [HARDWARE_PROFILE]: profile } })}
      rempart={cliIn(view.metadata, "set-hardware", name, "--profile", profile)}
    >
      <Select
        label={t.hardware}
        hint={isWindows(view) ? t.windowsHardwareHint : t.hardwareHint}
        options={choices.map((choice) => [choice, t.hardwareProfiles[choice]] as const)}
        value={profile}
        onValue={setProfile}
      />
      <p>{t.hardwareDriversHint}</p>
      {view.status?.powerState === "on" && <p>{t.hardwareRunningHint}</p>}
    </ChangeButton>
  );
}
