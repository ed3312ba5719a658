// Changes the hardware profile of an instance. A running guest keeps its devices until its next start.

import { useState } from "preact/hooks";
import { bodyOf } from "../../api/change";
import { writePermission } from "../../api/dry-run";
import type { Instance } from "../../api/resource";
import { ChangeButton } from "../../components/action-buttons";
import { cliIn } from "../../components/commands";
import { t } from "../../locales/tenant";
import { HardwareProfileField } from "../hardware-profile";

const HARDWARE_PROFILE = "rempart.compute/hardware-profile";

export const hardwareProfileOf = ({ extensions }: Instance) =>
  extensions?.[HARDWARE_PROFILE] === "compatible" ? "compatible" : "virtio";

export function ChangeHardware({ view }: { view: Instance }) {
  const { name, ref, deletedAt } = view.metadata;
  const current = hardwareProfileOf(view);
  const [profile, setProfile] = useState<string>(current);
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
      <HardwareProfileField value={profile} onValue={setProfile} />
      <p>{t.hardwareDriversHint}</p>
      {view.status?.powerState === "on" && <p>{t.hardwareRunningHint}</p>}
    </ChangeButton>
  );
}
