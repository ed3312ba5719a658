// The choices that a tenant has for a new instance.

import { find, listFirst, listFirstOrEmpty } from "../../api/call";
import { collection, tenantRef } from "../../api/path";
import { usageOf } from "../../api/quota";
import { bridgedTo } from "../../api/provider-networks";
import type { Image, Network, Region, SecurityGroup, Sku, SshKey, StorageSku, Tenant, Usages, Workspace } from "../../api/resource";
import { listSkus } from "../../api/skus";
import { DEFAULT_NETWORK } from "../../api/workflow";
import { isIso } from "../images/card";
import { listPullable, needsPull } from "./distributions";
import { smallestFirst } from "./sizes";

export interface Catalogue {
  /** The bootable images, followed by the distributions that must be pulled first. */
  images: Image[];
  skus: Sku[];
  storageSkus: StorageSku[];
  zones: string[];
  networks: string[];
  /** Those of the networks that are bridged to a provider network. */
  bridged: string[];
  groups: string[];
  hasDefaultGroup: boolean;
  keys: SshKey[];
  usage: Usages;
  /** Whether the workspace does not exist yet. */
  isNew: boolean;
}

async function listAllImages(tenant: string): Promise<Image[]> {
  const lists = await Promise.all([tenant, "public"].map((tenant) => listFirstOrEmpty<Image>(collection("images", { tenant }))));
  return lists.flat();
}

const bootable = (images: readonly Image[]) => images.filter((image) => !needsPull(image));

/** Lists the bootable images, the tenant's own first. */
export const listImages = (tenant: string) => listAllImages(tenant).then(bootable);

async function listImagesAndDistributions(tenant: string): Promise<Image[]> {
  const existing = await listAllImages(tenant);
  // The existing images remain usable without the catalogue.
  return [...bootable(existing), ...(await listPullable(tenant, existing).catch(() => []))];
}

/** Returns the name by which a workflow finds an image. A tenant's image hides a shared one of the same name. */
export function imageName({ metadata: { name, ref } }: Image, all: readonly Image[]): string {
  const isHidden = all.find((image) => image.metadata.name === name)?.metadata.ref !== ref;
  return isHidden ? `public/${name}` : name;
}

/** Lists the names by which a workflow finds the ISO images. */
export async function listIsoNames(tenant: string): Promise<string[]> {
  const images = await listImages(tenant);
  return images.filter(isIso).map((image) => imageName(image, images));
}

export async function loadCatalogue(tenant: string, workspace: string): Promise<Catalogue> {
  const scope = { tenant, workspace };
  const [images, sizes, storageSkus, regions, networks, groups, keys, owner, existing] = await Promise.all([
    listImagesAndDistributions(tenant),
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
    bridged: networks.filter(bridgedTo).map(({ metadata }) => metadata.name),
    groups: names(groups),
    hasDefaultGroup: groups.some(({ metadata }) => metadata.name === DEFAULT_NETWORK),
    keys,
    usage: usageOf(owner),
    isNew: !existing,
  };
}
