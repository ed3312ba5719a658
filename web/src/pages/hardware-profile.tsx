// The choice of a hardware profile, which the forms for instances and images share.

import { Select, type Binding } from "../components/field";
import { t } from "../locales";

export type HardwareProfile = keyof typeof t.hardwareProfiles;

export const isWindowsProfile = (profile: string | undefined) => profile === "windows" || profile === "windows-virtio";

/** `empty` is the label of an additional option that selects no profile. */
export const HardwareProfileField = (props: Binding & { empty?: string }) => (
  <Select label={t.hardware} hint={t.hardwareHint} options={Object.entries(t.hardwareProfiles)} {...props} />
);
