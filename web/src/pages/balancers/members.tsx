// The members of a load balancer, with their live state for each port, route and address.

import { useState } from "preact/hooks";
import { collection, nameOf, type Scope } from "../../api/path";
import type { Instance, MemberState, MemberStatus, NetworkLoadBalancer } from "../../api/resource";
import { number } from "../../components/format";
import { Table } from "../../components/listing";
import { dialog } from "../../components/opening";
import { ResourcePicker } from "../../components/resource-picker";
import { Badge, type Tone } from "../../components/state";
import { t } from "../../locales/balancers";
import { ConfigureButton } from "./configure";
import { EditMemberSettings } from "./member-settings";
import { proxiedPorts, sourceNote } from "./modes";
import { describePort } from "./ports";
import { routeName } from "./routes";

/** The number of members shown until the user asks for all. */
const MAX_SHOWN = 50;

const TONES: Record<MemberState, Tone> = {
  healthy: "good",
  unchecked: "good",
  checking: "busy",
  refused: "bad",
  unresponsive: "bad",
  failing: "bad",
  stopped: "off",
  unusable: "bad",
  unknown: "busy",
};

/** The statuses of one NIC. */
type Member = [MemberStatus, ...MemberStatus[]];

const memberName = ([{ instance, nicRef }]: Member) => instance ?? nameOf(nicRef.resource);
const isByLabel = (member: Member) => member.every(({ byLabel }) => byLabel);

function groupBy(statuses: readonly MemberStatus[], keyOf: (status: MemberStatus) => string): Member[] {
  const groups = new Map<string, Member>();
  for (const status of statuses) groups.set(keyOf(status), [...(groups.get(keyOf(status)) ?? []), status] as Member);
  return [...groups.values()];
}

const membersOf = ({ status }: NetworkLoadBalancer) =>
  groupBy(status.members ?? [], ({ nicRef }) => nicRef.resource).sort((a, b) => memberName(a).localeCompare(memberName(b)));

/** Shows how many of the members are in service. */
export function HealthyCount({ view }: { view: NetworkLoadBalancer }) {
  const [healthy, all] = [view.status.healthyMembers?.length ?? 0, membersOf(view).length];
  const tone = !all ? "off" : !healthy ? "bad" : healthy < all ? "busy" : "good";
  return <Badge tone={tone}>{t.countOfTotal(number(healthy), number(all))}</Badge>;
}

export function Members({ view, scope }: { view: NetworkLoadBalancer; scope: Scope }) {
  const [showsAll, setShowsAll] = useState(false);
  const members = membersOf(view);
  const shown = showsAll ? members : members.slice(0, MAX_SHOWN);
  return (
    <section>
      <div class="row">
        <h2>{t.members}</h2>
        <span class="end row">
          <EditMemberSettings view={view} />
          <AddMember view={view} scope={scope} />
        </span>
      </div>
      <Table
        caption={t.members}
        rows={shown}
        keyOf={([{ nicRef }]) => nicRef.resource}
        empty={t.noMembers}
        columns={[
          { title: t.member, cell: (member) => <MemberName member={member} scope={scope} /> },
          { title: t.state, cell: (member) => <States view={view} member={member} /> },
          { title: "", cell: (member) => <Drain view={view} member={member} /> },
        ]}
      />
      {shown.length < members.length && (
        <div class="row">
          <button type="button" onClick={() => setShowsAll(true)}>
            {t.showAll(number(members.length))}
          </button>
        </div>
      )}
    </section>
  );
}

function MemberName({ member, scope }: { member: Member; scope: Scope }) {
  const name = memberName(member);
  return (
    <>
      {member[0].instance ? <a href={`/t/${scope.tenant}/w/${scope.workspace}/instances/${name}`}>{name}</a> : name}
      {isByLabel(member) && <small> {t.byLabel}</small>}
    </>
  );
}

/** Lists a member's state for each port and route. Addresses in the same state share a line. */
function States({ view, member }: { view: NetworkLoadBalancer; member: Member }) {
  const lines = groupBy(member, ({ frontend, route, state }) => `${frontend} ${route} ${state}`);
  return (
    <ul class="plain member-states">
      {lines.map((statuses) => {
        const [{ frontend: position, route: routePosition, state }] = statuses;
        const frontend = view.spec.frontends[position];
        const route = routePosition === undefined ? undefined : frontend?.http?.routes?.[routePosition];
        return (
          <li key={`${position} ${routePosition} ${state}`}>
            <Badge tone={TONES[state]}>{t.memberStates[state]}</Badge>
            <span>{frontend && describePort(frontend)}</span>
            {route && <span class="route-name">{routeName(route)}</span>}
            {statuses.map(({ address }) => address && <code key={address}>{address}</code>)}
            <small>{t.memberStateHints[state]}</small>
          </li>
        );
      })}
    </ul>
  );
}

const AddMember = dialog(({ view, scope }: { view: NetworkLoadBalancer; scope: Scope }) => {
  const [name, setName] = useState("");
  const ofPorts = view.status.members?.filter(({ route }) => route === undefined);
  const listed = new Set(ofPorts?.flatMap(({ instance, byLabel }) => (byLabel ? [] : instance)));
  return (
    <ConfigureButton view={view} label={t.addMember} body={name ? { addMembers: [name] } : undefined} missing={t.enterName}>
      <ResourcePicker<Instance>
        label={t.instance}
        collection={collection("instances", scope)}
        filter={({ metadata, spec }) => Boolean(spec.primaryNicRef) && !listed.has(metadata.name)}
        hint={t.addMemberHint}
        required
        value={name}
        onValue={setName}
      />
      <p class="note">{sourceNote(proxiedPorts(view))}</p>
    </ConfigureButton>
  );
});

const Drain = ({ view, member }: { view: NetworkLoadBalancer; member: Member }) => (
  <ConfigureButton
    view={view}
    label={t.drain}
    kind="quiet"
    blocked={isByLabel(member) && t.drainByLabel}
    title={t.drainMember(memberName(member))}
    body={{ removeMembers: [memberName(member)] }}
  >
    <p>{t.drainHint}</p>
  </ConfigureButton>
);
