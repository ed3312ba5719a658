// The effective rules of security groups, as the server reports them. No page interprets a group's spec.

import type { ComponentChildren } from "preact";
import { nameOf, resolve, type Scope } from "../../api/path";
import type { EffectiveRule, Instance, Nic, SecurityGroup } from "../../api/resource";
import { Fact } from "../../components/fact";
import { ResourceLink } from "../../components/resource";
import { t } from "../../locales/tenant";

/** Returns the groups that filter a NIC: its own, and that of its instance. */
export const groupRefsOf = (instance: Instance, nic: Nic, scope: Scope) => [
  ...new Set(
    [...(nic.spec.securityGroupRefs ?? []), instance.spec.securityGroupRef].flatMap(
      (item) => resolve(item, scope, "security-groups") ?? [],
    ),
  ),
];

/** Returns the traffic that a rule matches: `tcp 80, 8000–8100`. */
export function trafficOf({ protocol, ports, icmp, version }: EffectiveRule): string {
  const ranges = ports?.map(({ from, to }) => (from === to ? from : `${from}–${to}`)).join(", ");
  const detail = protocol === "icmp" ? icmp && `type ${icmp.type} code ${icmp.code}` : protocol && (ranges ?? t.allPorts);
  return [protocol ?? t.allTraffic, detail, version].filter(Boolean).join(" ");
}

const collectionOf = (ref: string) => ref.split("/").at(-2) as keyof typeof t.peerKinds;

function peersOf({ peers, peerBlocks = [], peerRefs = [] }: EffectiveRule): string {
  if (peers !== "listed") return t[peers];
  return [...peerBlocks, ...peerRefs.map(({ resource }) => t.peerKinds[collectionOf(resource)](nameOf(resource)))].join(", ");
}

/** Returns the part of the internet that an inbound rule admits to a public address, if any. */
export const exposure = (rule: EffectiveRule, address: string) =>
  rule.direction !== "ingress" ? undefined : address.includes(":") ? rule.internetIpv6 : rule.internetIpv4;

interface Props {
  groups: readonly SecurityGroup[];
  direction: EffectiveRule["direction"];
  /** Controls for a group's own rule, by its index in `spec.rules`. */
  controls?: (index: number, rule: EffectiveRule) => ComponentChildren;
}

export function RuleList({ groups, direction, controls }: Props) {
  const rules = groups.flatMap((group) => group.status?.effectiveRules ?? []);
  if (!rules.some((rule) => rule.direction === direction)) return <>{t.noneSelected}</>;
  return (
    <ul class="plain">
      {rules.map(
        (rule, index) =>
          rule.direction === direction && (
            <li key={JSON.stringify([index, rule])} class="row">
              <code>{trafficOf(rule)}</code> <span>{`${t.peerPrepositions[direction]} ${peersOf(rule)}`}</span>
              {rule.ruleRef ? (
                <small>
                  <ResourceLink
                    view={{ metadata: { name: t.sharedRule(nameOf(rule.ruleRef.resource)), ref: rule.ruleRef.resource } }}
                  />
                </small>
              ) : (
                controls?.(index, rule)
              )}
            </li>
          ),
      )}
    </ul>
  );
}

/** The traffic that these groups allow together. A NIC without any group accepts nothing and may send everything. */
export function AllowedTraffic({ groups }: Pick<Props, "groups">) {
  return (
    <dl class="facts traffic">
      <Fact term={t.inbound}>
        <RuleList groups={groups} direction="ingress" />
      </Fact>
      <Fact term={t.outbound}>{groups.length ? <RuleList groups={groups} direction="egress" /> : t.allTraffic}</Fact>
    </dl>
  );
}
