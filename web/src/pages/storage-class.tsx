// The storage class selector, with the performance and price of each class.

import { useEffect, useState } from "preact/hooks";
import { find } from "../api/call";
import { skusOf } from "../api/path";
import type { StorageSku, VolumeLimits } from "../api/resource";
import { defaultOf, listSkus } from "../api/skus";
import { Select, type Binding } from "../components/field";
import { mebibytes, number } from "../components/format";
import { t } from "../locales";
import { Cost, priceOf, rate, usePrices, type Prices } from "./price";

export const speed = ({ iops, bandwidthMB }: VolumeLimits) =>
  [`${number(iops)} IOPS`, bandwidthMB && `${mebibytes(bandwidthMB)}/s`].filter(Boolean).join(" · ");

export function classLabel(sku: StorageSku, prices: Prices): string {
  const { metadata, spec, extensions } = sku;
  const isLimited = extensions?.["rempart.storage/limits"] === "on";
  const bandwidthMB = isLimited ? Number(extensions?.["rempart.storage/bandwidth"] ?? 0) : 0;
  const price = rate(priceOf(prices, sku, "gigabyte"), "gigabyte");
  return [metadata.name, speed({ iops: spec.iops, bandwidthMB }), price].filter(Boolean).join(" · ");
}

/** Shows the cost of a volume of this class and size. */
export function VolumeCost({ tenant, sku, sizeGB }: { tenant: string; sku: string; sizeGB: number }) {
  const [known, setCurrent] = useState<Record<string, StorageSku | undefined>>({});
  const prices = usePrices();
  useEffect(() => {
    if (!sku) return;
    void find<StorageSku>(`${skusOf("block-storages", { tenant })}/${sku}`).then(
      (view) => setCurrent((before) => ({ ...before, [sku]: view })),
      () => {},
    );
  }, [sku]);
  return <Cost price={priceOf(prices, known[sku], "gigabyte", sizeGB)} />;
}

interface Props extends Binding {
  tenant: string;
  /** The label of the empty option. Without it, the default class is preselected. */
  unchanged?: string;
}

export function StorageClass({ tenant, value, onValue, unchanged }: Props) {
  const [skus, setSkus] = useState<StorageSku[]>([]);
  const prices = usePrices();
  useEffect(() => {
    void listSkus<StorageSku>("block-storages", tenant).then(
      (all) => {
        setSkus(all);
        if (!unchanged && !value) onValue(defaultOf(all)?.metadata.name ?? "");
      },
      () => {},
    );
  }, []);
  const options = skus.map((sku) => [sku.metadata.name, classLabel(sku, prices)] as const);
  return <Select label={t.storageClass} value={value} onValue={onValue} empty={unchanged} options={options} />;
}
