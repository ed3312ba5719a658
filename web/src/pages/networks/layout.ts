// Computes the layout of the network diagram, and the traffic that each instance accepts from the internet.

import { nameOf, resolve, type Scope } from "../../api/path";
import { bridgedTo } from "../../api/provider-networks";
import type { Instance, Network, Nic, PublicIp, Resource, SecurityGroup, Subnet } from "../../api/resource";
import { t } from "../../locales/tenant";
import { exposure, groupRefsOf, trafficOf } from "./rules";

export interface Node {
  name: string;
  address: string;
  publicAddress: string | undefined;
  /** Inbound traffic that external addresses may send: `tcp 22, icmp`. */
  open: string;
  /** Whether the NIC is on a provider network. */
  isBridged: boolean;
  x: number;
  y: number;
}

export interface Box {
  name: string;
  cidr: string;
  /** The name of the provider network that a network is bridged to. */
  provider?: string | undefined;
  x: number;
  y: number;
  width: number;
  height: number;
}

export interface Layout {
  nodes: Node[];
  subnets: Box[];
  networks: Box[];
  width: number;
  height: number;
}

export const NODE = { width: 176, height: 58 };
const [GAP, HEAD, LINE, TOP] = [16, 30, 15, 70];

/** Returns the traffic that these groups admit to public addresses, unrestricted traffic first. */
function openTraffic(groups: readonly (SecurityGroup | undefined)[], addresses: readonly string[]): string {
  if (groups.some((group) => !group?.status?.effectiveRules)) return t.rulesUnknown;
  const rules = groups.flatMap((group) => group?.status?.effectiveRules ?? []);
  const exposed = (level: "all" | "listed") =>
    rules.filter((rule) => addresses.some((address) => exposure(rule, address) === level)).map(trafficOf);
  const open = exposed("all");
  const restricted = exposed("listed").filter((traffic) => !open.includes(traffic));
  return [...new Set([...open, ...restricted.map(t.restricted)])].join(", ");
}

/** A reference may omit the network if the subnet's name is unique in the workspace. */
function isIn({ spec: { subnetRef } }: Nic, { metadata }: Subnet, scope: Scope): boolean {
  if (subnetRef.resource.includes("networks/")) return resolve(subnetRef, scope) === metadata.ref;
  return nameOf(subnetRef.resource) === metadata.name;
}

/** Returns the name of what an instance's external traffic reaches first: the internet, or on a provider network the site's network. */
export function externalLabel({ nodes }: Layout, instance: string): string {
  const own = nodes.filter(({ name }) => name === instance);
  if (!own.some(({ isBridged }) => isBridged)) return t.internet;
  return own.every(({ isBridged }) => isBridged) ? t.siteNetwork : t.internetOrSite;
}

export function computeLayout(items: ReadonlyMap<string, Resource>, scope: Scope): Layout {
  const of = <R>(kind: string) =>
    [...items.values()]
      .filter((item) => item.metadata.kind === kind)
      .sort((a, b) => (a.metadata.name < b.metadata.name ? -1 : 1)) as unknown as R[];
  const instances = new Map<string, Instance>();
  for (const instance of of<Instance>("instance")) {
    for (const nic of [instance.spec.primaryNicRef, ...(instance.spec.additionalNicRefs ?? [])]) {
      const ref = resolve(nic, scope, "nics");
      if (ref) instances.set(ref, instance);
    }
  }
  const nics = of<Nic>("nic");
  const map: Layout = { nodes: [], subnets: [], networks: [], width: GAP, height: 0 };
  for (const network of of<Network>("network")) {
    const inside = of<Subnet>("subnet").filter((item) => item.metadata.network === network.metadata.name);
    const provider = bridgedTo(network)?.name;
    // The name of a provider network takes a second line in the heading.
    const top = TOP + HEAD + (provider ? LINE : 0);
    const start = map.width;
    let lowest = 0;
    for (const subnet of inside) {
      const here = nics.filter((nic) => isIn(nic, subnet, scope) && instances.has(nic.metadata.ref));
      const [x, y] = [map.width + GAP, top];
      here.forEach((nic, index) => {
        const instance = instances.get(nic.metadata.ref)!;
        const groups = groupRefsOf(instance, nic, scope).map((ref) => items.get(ref) as unknown as SecurityGroup | undefined);
        const addresses = (nic.spec.publicIpRefs ?? []).flatMap(
          (item) => (items.get(resolve(item, scope, "public-ips") ?? "") as unknown as PublicIp)?.status?.ipAddress ?? [],
        );
        map.nodes.push({
          name: instance.metadata.name,
          address: nic.status?.addresses[0] ?? "",
          publicAddress: addresses[0],
          open: openTraffic(groups, addresses),
          isBridged: Boolean(provider),
          x: x + GAP,
          y: y + HEAD + index * (NODE.height + GAP),
        });
      });
      const height = HEAD + Math.max(1, here.length) * (NODE.height + GAP);
      const { ipv4, ipv6 } = subnet.status?.cidr ?? {};
      map.subnets.push({ name: subnet.metadata.name, cidr: ipv4 ?? ipv6 ?? "", x, y, width: NODE.width + 2 * GAP, height });
      map.width = x + NODE.width + 2 * GAP;
      lowest = Math.max(lowest, y + height);
    }
    if (!inside.length) map.width += NODE.width;
    const { ipv4, ipv6 } = network.status?.cidr ?? {};
    const height = Math.max(lowest, top + NODE.height) + GAP - TOP;
    map.networks.push({
      name: network.metadata.name,
      cidr: ipv4 ?? ipv6 ?? "",
      provider,
      x: start,
      y: TOP,
      width: map.width + GAP - start,
      height,
    });
    map.width += 2 * GAP;
    map.height = Math.max(map.height, TOP + height + GAP);
  }
  return map;
}
