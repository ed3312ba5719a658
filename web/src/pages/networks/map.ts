// Where machines, subnets and the internet stand in the picture, and what the internet may open.

import { resolve, type Place } from "../../api/path";
import type {
  Instance,
  Network,
  Nic,
  PublicIp,
  Resource,
  SecurityGroupRuleSpec as Rule,
  SecurityGroup,
  Subnet,
} from "../../api/resource";
import { t } from "../../words";

export interface Node {
  name: string;
  address: string;
  publicAddress: string | undefined;
  /** What may be opened from anywhere: `tcp 22, icmp`. */
  open: string;
  x: number;
  y: number;
}

export interface Box {
  name: string;
  cidr: string;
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
const [GAP, HEAD, TOP] = [16, 30, 70];

export function ruleText({ protocol, ports }: Rule): string {
  const numbers = [
    ports?.list?.join(" "),
    ports && (ports.from ?? ports.to) && [...new Set([ports.from ?? ports.to, ports.to ?? ports.from])].join("–"),
  ];
  if (!protocol && !ports) return t.everything;
  const which = numbers.filter(Boolean).join(" ") || (protocol !== "icmp" && t.allPorts);
  return [protocol ?? "tcp+udp", which].filter(Boolean).join(" ");
}

const anywhere = ({ direction, sourceRef }: Rule) =>
  direction === "ingress" && (!sourceRef?.length || sourceRef.some(({ resource }) => ["0.0.0.0/0", "::/0"].includes(resource)));

export function draw(items: ReadonlyMap<string, Resource>, place: Place): Layout {
  const of = <R>(kind: string) =>
    [...items.values()]
      .filter((one) => one.metadata.kind === kind)
      .sort((one, other) => (one.metadata.name < other.metadata.name ? -1 : 1)) as unknown as R[];
  const machines = new Map<string, string>();
  for (const { spec, metadata } of of<Instance>("instance")) {
    for (const nic of [spec.primaryNicRef, ...(spec.additionalNicRefs ?? [])]) {
      const ref = resolve(nic, place);
      if (ref) machines.set(ref, metadata.name);
    }
  }
  const nics = of<Nic>("nic");
  const map: Layout = { nodes: [], subnets: [], networks: [], width: GAP, height: 0 };
  for (const network of of<Network>("network")) {
    const inside = of<Subnet>("subnet").filter((one) => one.metadata.network === network.metadata.name);
    const start = map.width;
    let lowest = 0;
    for (const subnet of inside) {
      const here = nics.filter(
        (nic) => resolve(nic.spec.subnetRef, place) === subnet.metadata.ref && machines.has(nic.metadata.ref),
      );
      const [x, y] = [map.width + GAP, TOP + HEAD];
      here.forEach((nic, index) => {
        const open = (nic.spec.securityGroupRefs ?? [])
          .flatMap((one) => (items.get(resolve(one, place) ?? "") as unknown as SecurityGroup)?.spec.rules ?? [])
          .filter(anywhere)
          .map(ruleText);
        const ip = (nic.spec.publicIpRefs ?? []).map(
          (one) => (items.get(resolve(one, place) ?? "") as unknown as PublicIp)?.status?.ipAddress,
        )[0];
        map.nodes.push({
          name: machines.get(nic.metadata.ref)!,
          address: nic.status?.addresses[0] ?? "",
          publicAddress: ip,
          open: [...new Set(open)].join(", "),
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
    const height = Math.max(lowest, TOP + HEAD + NODE.height) + GAP - TOP;
    map.networks.push({
      name: network.metadata.name,
      cidr: ipv4 ?? ipv6 ?? "",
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
