// The catalogue offered to all tenants: instance sizes, storage and network classes, and images.

import { skusOf } from "../../api/path";
import type { NetworkSku, Sku, StorageSku } from "../../api/resource";
import { useWatch } from "../../api/watch";
import { ErrorNotice } from "../../components/button";
import { nameColumn } from "../../components/columns";
import { number, plainSize } from "../../components/format";
import { ResourceTable } from "../../components/listing";
import { t } from "../../locales/region";
import { OwnImages } from "../images/list";
import { usePrices } from "../price";
import { defaultColumn } from "./default-sku";
import { priceColumns } from "./prices";

/** The tenant whose resources are shared with all others. */
const SHARED = { tenant: "public" };
const [INSTANCE_SKUS, STORAGE_SKUS, NETWORK_SKUS] = [
  skusOf("instances", SHARED),
  skusOf("block-storages", SHARED),
  skusOf("networks", SHARED),
] as const;

export function Catalogue() {
  const { items, problem } = useWatch([INSTANCE_SKUS, STORAGE_SKUS, NETWORK_SKUS]);
  const prices = usePrices();
  const below = <R,>(prefix: string) =>
    [...items].filter(([ref]) => ref.startsWith(`${prefix}/`)).map(([, view]) => view as unknown as R);
  const sizes = below<Sku>(INSTANCE_SKUS).sort((a, b) => a.spec.ram - b.spec.ram || a.spec.vCPU - b.spec.vCPU);
  return (
    <>
      <h1>{t.nav.catalogue}</h1>
      <ErrorNotice>{problem?.message}</ErrorNotice>
      <h2>{t.instanceSizes}</h2>
      <ResourceTable<Sku>
        caption={t.instanceSizes}
        rows={sizes}
        columns={[
          nameColumn(),
          { title: "vCPU", cell: ({ spec }) => spec.vCPU, number: true },
          { title: t.memory, cell: ({ spec }) => plainSize(spec.ram), number: true },
          { title: t.quotas.gpus, cell: ({ spec }) => spec.gpu && `${spec.gpu.count} × ${spec.gpu.model}`, wide: true },
          defaultColumn(),
          ...priceColumns("instance", prices),
        ]}
      />
      <h2>{t.storageClasses}</h2>
      <ResourceTable<StorageSku>
        caption={t.storageClasses}
        rows={below<StorageSku>(STORAGE_SKUS)}
        columns={[
          nameColumn(),
          { title: "IOPS", cell: ({ spec }) => number(spec.iops), number: true },
          { title: t.kind, cell: ({ spec }) => spec.type },
          defaultColumn(),
          ...priceColumns("gigabyte", prices),
        ]}
      />
      <h2>{t.networkClasses}</h2>
      <ResourceTable<NetworkSku>
        caption={t.networkClasses}
        rows={below<NetworkSku>(NETWORK_SKUS)}
        columns={[nameColumn(), { title: "Mbit/s", cell: ({ spec }) => number(spec.bandwidth), number: true }, defaultColumn()]}
      />
      <h2>{t.sharedImages}</h2>
      <OwnImages tenant={SHARED.tenant} caption={t.sharedImages} />
    </>
  );
}
