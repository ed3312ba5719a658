// The choices that a tenant has for a new instance.

import { find, listFirst, listFirstOrEmpty } from "../../api/call";
import { collection, tenantRef } from "../../api/path";
import type { Image, Network, Region, SecurityGroup, Sku, SshKey, StorageSku, Tenant, Usages, Workspace } from "../../api/resource";
import { listSkus } from "../../api/skus";
import { DEFAULT_NETWORK } from "../../api/workflow";
import { smallestFirst } from "./sizes";

export interface Catalogue {
  images: Image[];
  skus: Sku[];
  storageSkus: StorageSku[];
  zones: string[];
  networks: string[];
  groups: string[];
  hasDefaultGroup: boolean;
  keys: SshKey[];
  usage: Usages;
  /** Whether the workspace does not exist yet. */
  isNew: boolean;
}

/** Lists the bootable images, the tenant's own first. */
export async function listImages(tenant: string): Promise<Image[]> {
  const lists = await Promise.all([tenant, "public"].map((tenant) => listFirstOrEmpty<Image>(collection("images", { tenant }))));
  return lists.flat().filter((image) => image.status.state === "active");
}

/** Returns the name by which a workflow finds an image. A tenant's image hides a shared one of the same name. */
export function imageName({ metadata: { name, ref } }: Image, all: readonly Image[]): string {
  const isHidden = all.find((image) => image.metadata.name === name)?.metadata.ref !== ref;
  return isHidden ? `public/${name}` : name;
}

export async function loadCatalogue(tenant: string, workspace: string): Promise<Catalogue> {
  const scope = { tenant, workspace };
  const [images, sizes, storageSkus, regions, networks, groups, keys, owner, existing] = await Promise.all([
    listImages(tenant),
    listSkus<Sku>("instances", tenant),
    listSkus<StorageSku>("block-storages", tenant),
    listFirst<Region>("seca.region/v1/regions"),
    listFirstOrEmpty<Network>(collection("networks", scope)),
    listFirstOrEmpty<SecurityGroup>(collection("security-groups", scope)),
    listFirstOrEmpty<SshKey>(collection("ssh-keys", { tenant })),
    find<Tenant>(tenantRef(tenant)),
    find<Workspace>(`${collection("workspaces", { tenant })}/${workspace}`),
  ]);
  const names = (all: { metadata: { name: string } }[]) => [
    ...new Set([DEFAULT_NETWORK, ...all.map((item) => item.metadata.name)]),
  ];
  return {
    images,
    skus: smallestFirst(sizes),
    storageSkus,
    zones: regions.flatMap((region) => region.spec.availableZones),
    networks: names(networks),
    groups: names(groups),
    hasDefaultGroup: groups.some(({ metadata }) => metadata.name === DEFAULT_NETWORK),
    keys,
    usage: owner?.status?.usage ?? {},
    isNew: !existing,
  };
}
