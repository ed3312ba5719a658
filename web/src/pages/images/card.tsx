// A card that offers an image or a distribution, with the initial of its operating system.

import type { Image } from "../../api/resource";

type Described = Pick<Image, "annotations">;

const OS = "rempart.image.os";
const TYPE = "rempart.image.type";
const HARDWARE_PROFILE = "rempart.image.hardware-profile";

export const osOf = ({ annotations }: Described) => annotations?.[OS];

export const ISO_ANNOTATIONS = { [TYPE]: "iso" };

/** Returns the annotations with which an image proposes a hardware profile, or none for an empty text. */
export const hardwareAnnotations = (profile: string) => (profile ? { [HARDWARE_PROFILE]: profile } : {});

export const proposedProfile = (image: Described | undefined) => image?.annotations?.[HARDWARE_PROFILE];

export const isIso = (image: Described | undefined) => image?.annotations?.[TYPE]?.toLowerCase() === "iso";

/** Returns the default size of a boot volume that the image proposes; 0 if it proposes none. */
export const proposedGigabytes = ({ annotations }: Described) => Math.trunc(Number(annotations?.["rempart.image.disk-size-gb"])) || 0;

interface Props {
  title: string;
  detail: string;
  checked: boolean;
  onChange: () => void;
}

export function ImageCard({ title, detail, checked, onChange }: Props) {
  return (
    <label class="image">
      <input type="radio" name="image" checked={checked} onChange={onChange} />
      <span class="initial" data-os={title.toLowerCase()} data-initial={[...title][0]?.toUpperCase()} aria-hidden="true" />
      <b>{title}</b>
      <small>{detail}</small>
    </label>
  );
}
