// The instance size selector, with prices and remaining quota.

import type { Sku, Usages } from "../../api/resource";
import type { Binding } from "../../components/field";
import { plainSize } from "../../components/format";
import { t } from "../../locales";
import { rate, sizePrice, type Prices } from "../price";
import { exceededQuota, remaining } from "../quota";

const gpusOf = ({ spec }: Sku) => spec.gpu?.count ?? 0;

export const smallestFirst = (skus: Sku[]) =>
  [...skus].sort((a, b) => gpusOf(a) - gpusOf(b) || a.spec.ram - b.spec.ram || a.spec.vCPU - b.spec.vCPU);

/** Returns a size as text, such as "8 vCPU · 64 GB · 1 × l40s". */
export const describeSize = ({ vCPU, ram, gpu }: Sku["spec"]) =>
  `${vCPU} vCPU · ${plainSize(ram)}${gpu ? ` · ${gpu.count} × ${gpu.model}` : ""}`;

/** Returns the quota that another instance of this size would exceed, if any. */
export const quotaExceededBy = (sku: Sku, usage: Usages) =>
  exceededQuota(usage, { instances: 1, vCPU: sku.spec.vCPU, ramGB: sku.spec.ram, gpus: gpusOf(sku) });

interface Props extends Binding {
  skus: readonly Sku[];
  usage: Usages;
  prices: Prices;
}

export function Sizes({ skus, usage, prices, value, onValue }: Props) {
  const [vcpus, memory] = [remaining(usage.vCPU), remaining(usage.ramGB)];
  const bounded = [vcpus < Infinity && `${vcpus} vCPU`, memory < Infinity && t.ofMemory(plainSize(memory))]
    .filter(Boolean)
    .join(", ");
  return (
    <fieldset class="cards">
      <legend>{t.size}</legend>
      {bounded && <p class="note">{t.remainingQuota(bounded)}</p>}
      {skus.map((sku) => {
        const { name } = sku.metadata;
        const exceeded = quotaExceededBy(sku, usage);
        const price = rate(sizePrice(prices, sku), "instance");
        return (
          <label key={name} class={exceeded && "off"}>
            <input
              type="radio"
              name="size"
              checked={name === value}
              disabled={Boolean(exceeded)}
              onChange={() => onValue(name)}
            />
            <b>{describeSize(sku.spec)}</b>
            <small>{exceeded ? t.overQuota(exceeded) : name.replace(/^seca\./, "")}</small>
            {price && <small>{price}</small>}
          </label>
        );
      })}
    </fieldset>
  );
}
