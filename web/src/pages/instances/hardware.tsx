// Changes the hardware profile and the watchdog of an instance. A running guest keeps its devices until its next start.

import { useState } from "preact/hooks";
import { bodyOf } from "../../api/change";
import type { Instance } from "../../api/resource";
import { EditButton } from "../../components/action-buttons";
import { cliIn, flag } from "../../components/commands";
import { Checkbox, Select } from "../../components/field";
import { dialog } from "../../components/opening";
import { t } from "../../locales/tenant";
import { isWindowsProfile, type HardwareProfile } from "../hardware-profile";

const HARDWARE_PROFILE = "rempart.compute/hardware-profile";
const WATCHDOG = "rempart.compute/watchdog";

export function hardwareProfileOf({ extensions }: Instance): HardwareProfile {
  const profile = extensions?.[HARDWARE_PROFILE];
  return profile === "compatible" || profile === "ignition" || isWindowsProfile(profile) ? profile : "virtio";
}

export const hasSataDisk = (profile: string) => profile === "compatible" || profile === "windows";

export const hasWatchdog = ({ extensions }: Instance) => extensions?.[WATCHDOG] === "on";

export const isWindows = (view: Instance) => isWindowsProfile(hardwareProfileOf(view));

/** Returns whether the guest is Windows. In rescue mode, a Windows instance boots another system. */
export const bootsWindows = (view: Instance) => isWindows(view) && !view.status?.rescue;

export const ChangeHardware = dialog(({ view }: { view: Instance }) => {
  const { name } = view.metadata;
  const current = hardwareProfileOf(view);
  const [profile, setProfile] = useState<string>(current);
  const [watchdog, setWatchdog] = useState(hasWatchdog(view));
  const newProfile = profile === current ? undefined : profile;
  const newWatchdog = watchdog === hasWatchdog(view) ? undefined : watchdog ? "on" : "off";
  // The server keeps the profile if the extension is omitted, so `virtio` is written too.
  const changes = { ...(newProfile && { [HARDWARE_PROFILE]: newProfile }), ...(newWatchdog && { [WATCHDOG]: newWatchdog }) };
  // The server refuses a change to or from the profiles for Windows.
  const choices: HardwareProfile[] = isWindows(view) ? ["windows", "windows-virtio"] : ["virtio", "compatible", "ignition"];
  return (
    <EditButton
      view={view}
      label={t.changeHardware}
      kind="quiet"
      title={`${t.changeHardware} · ${name}`}
      edit={(latest) => bodyOf({ ...latest, extensions: { ...latest.extensions, ...changes } })}
      rempart={cliIn(view.metadata, "set-hardware", name, flag("--profile", newProfile), flag("--watchdog", newWatchdog))}
    >
      <Select
        label={t.hardware}
        hint={isWindows(view) ? t.windowsHardwareHint : t.otherHardwareHint}
        options={choices.map((choice) => [choice, t.hardwareProfiles[choice]] as const)}
        value={profile}
        onValue={setProfile}
      />
      {hasSataDisk(profile) !== hasSataDisk(current) && <p>{t.hardwareDriversHint}</p>}
      {(!isWindows(view) || hasWatchdog(view)) && (
        <Checkbox label={t.watchdog} hint={t.watchdogHint} checked={watchdog} onValue={setWatchdog} />
      )}
      {view.status?.powerState === "on" && <p>{t.hardwareRunningHint}</p>}
    </EditButton>
  );
});
