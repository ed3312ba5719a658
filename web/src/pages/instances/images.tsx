// The image cards of a new instance, and the disk sizes that follow from an image.

import type { Image } from "../../api/resource";
import { t } from "../../locales/tenant";
import { ImageCard, isIso, osOf, proposedGigabytes } from "../images/card";
import { imageName } from "./catalogue";
import { needsPull } from "./distributions";
import type { BootSource } from "./launch";

/** The size of the blank boot volume for an ISO image that proposes none. */
const BLANK_GIGABYTES = 20;

export const minimumGigabytes = (image: Image | undefined) =>
  isIso(image) ? 1 : Math.max(1, Math.ceil((image?.status.sizeMB ?? 1) / 1024));

export const defaultGigabytes = (image: Image) =>
  Math.max(minimumGigabytes(image), proposedGigabytes(image) || (isIso(image) ? BLANK_GIGABYTES : 0));

/** Returns the images that a boot source offers. */
export const imagesFor = (source: BootSource, images: readonly Image[]) =>
  images.filter((image) => source === (isIso(image) ? "iso" : "image"));

export const NoIsoImages = ({ tenant }: { tenant: string }) => (
  <p>
    {t.noIsoImages} <a href={`/t/${tenant}/images`}>{t.addIsoImage}</a>
  </p>
);

interface Props {
  images: readonly Image[];
  source: BootSource;
  tenant: string;
  value: string;
  onValue: (name: string, image: Image) => void;
}

export function ImageCards({ images, source, tenant, value, onValue }: Props) {
  const offered = imagesFor(source, images);
  return (
    <fieldset class="cards">
      <legend class="visually-hidden">{t.bootSources[source]}</legend>
      {offered.map((image) => {
        const [name, os] = [imageName(image, images), osOf(image)];
        const detail = [os && image.metadata.name, image.spec.cpuArchitecture, !os && image.metadata.tenant === tenant && t.customImage];
        return (
          <ImageCard
            key={name}
            title={os ?? image.metadata.name}
            detail={needsPull(image) ? t.pulledOnLaunch : detail.filter(Boolean).join(" · ")}
            checked={name === value}
            onChange={() => onValue(name, image)}
          />
        );
      })}
      {!offered.length && source === "iso" && <NoIsoImages tenant={tenant} />}
      {!offered.length && source === "image" && (
        <p>
          {t.noImages} <a href={`/t/${tenant}/images`}>{t.addDistribution}</a>
        </p>
      )}
    </fieldset>
  );
}
