// The image cards of a new instance, and the disk sizes that follow from an image.

import type { Image } from "../../api/resource";
import { t } from "../../locales/tenant";
import { ImageCard, osOf, proposedGigabytes } from "../images/card";
import { imageName } from "./catalogue";
import { needsPull } from "./distributions";

export const minimumGigabytes = (image: Image | undefined) => Math.max(1, Math.ceil((image?.status.sizeMB ?? 1) / 1024));

export const defaultGigabytes = (image: Image) => Math.max(minimumGigabytes(image), proposedGigabytes(image));

interface Props {
  images: readonly Image[];
  tenant: string;
  value: string;
  onValue: (name: string, image: Image) => void;
}

export function ImageCards({ images, tenant, value, onValue }: Props) {
  return (
    <fieldset class="cards">
      <legend class="visually-hidden">{t.image}</legend>
      {images.map((image) => {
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
      {!images.length && (
        <p>
          {t.noImages} <a href={`/t/${tenant}/images`}>{t.addDistribution}</a>
        </p>
      )}
    </fieldset>
  );
}
