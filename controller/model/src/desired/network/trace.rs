//! Whether a connection passes, told from State alone: in the order in which a kernel would judge it.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use rempart_api::network::{Direction, Protocol};
use rempart_api::trace::{Connection, Trace, TraceStep};
use rempart_api::{Kind, Urn};

use super::groups::alone;
use super::{DesiredGroup, Member, Peers, inside, network_of};
use crate::cidr_block::{CidrBlock, number_of, parse_address};
use crate::kinds::{NOT_ROUTED, PRIVATE, UNIQUE_LOCAL, is_host_range};
use crate::object::{Detail, Object};
use crate::refusal::{FieldError, Refusal};
use crate::state::State;

/// What has been found so far.
#[derive(Default)]
struct Steps(Vec<TraceStep>);

impl Steps {
    fn pass(&mut self, by: Option<&Urn>, message: String) {
        self.0.push(TraceStep { passes: true, reference: by.map(Urn::to_string), message });
    }

    fn end(mut self, by: Option<&Urn>, message: String) -> Trace {
        self.0.push(TraceStep { passes: false, reference: by.map(Urn::to_string), message });
        Trace { passes: false, steps: self.0 }
    }

    fn arrived(self) -> Trace {
        Trace { passes: true, steps: self.0 }
    }
}

/// A connection as rules see it, from one side.
struct Asked {
    direction: Direction,
    other: IpAddr,
    protocol: u32,
    port: Option<u16>,
}

impl Asked {
    fn of(connection: &Connection, direction: Direction, other: IpAddr) -> Asked {
        let protocol = match connection.protocol {
            None | Some(Protocol::Tcp | Protocol::TcpAndUdp) => 6,
            Some(Protocol::Udp) => 17,
            Some(Protocol::Icmp) => 1,
        };
        Asked { direction, other, protocol, port: connection.port }
    }
}

/// What a connection of `instance` meets on its way.
///
/// # Errors
/// `to` is neither an address nor an instance of the workspace.
pub fn trace(state: &State, instance: &Object, connection: &Connection) -> Result<Trace, Refusal> {
    if connection.inbound {
        return from_outside(state, instance, connection);
    }
    let mut steps = Steps::default();
    let from = &instance.urn;
    let networks = state.networks_of_instance(instance);
    let Some(to) = destination(state, from, &networks, &connection.to)? else {
        let there = from.sibling(Kind::Instance, &connection.to);
        let why = format!("{} is in no network of {}, and has no public address", there.name(), from.name());
        return Ok(steps.end(Some(&there), why));
    };
    // The one that holds the address, or else that of its way out.
    let holds = |network: &&Urn| {
        state.get(network).is_some_and(|network| network.blocks().iter().any(|block| block.holds(to)))
    };
    let Some(network) = networks.iter().find(holds).or(state.primary_network(instance, &networks)) else {
        return Ok(steps.end(Some(from), format!("{} has no network interface", from.name())));
    };
    let members = state.members(network);
    let Some(own) = members.iter().find(|member| member.instance.urn == *from) else {
        return Ok(steps.end(Some(from), format!("{} has no host yet", from.name())));
    };
    let source = own.detail.addresses.iter().find(|source| number_of(**source).0 == number_of(to).0);
    let Some(source) = source.copied() else {
        let why = format!("it has no {} address, and {to} is one", number_of(to).0);
        return Ok(steps.end(Some(&own.nic.urn), why));
    };
    steps.pass(Some(&own.nic.urn), format!("{} sends from {source} to {to}", from.name()));

    let asked = |direction, other| Asked::of(connection, direction, other);
    let blocks = state.get(network).map(|network| network.blocks()).unwrap_or_default();
    if let Some(refused) = state.judge(&mut steps, own, &members, &blocks, &asked(Direction::Egress, to)) {
        return Ok(steps.end(refused.0.as_ref(), refused.1));
    }
    if blocks.iter().any(|block| block.holds(to)) {
        let Some(there) = members.iter().find(|member| member.detail.addresses.contains(&to)) else {
            return Ok(steps.end(Some(network), format!("no instance of the network has the address {to}")));
        };
        if !state.are_joined(own.host, there.host) {
            let why = "no tunnel joins the machines that they are on: an operator has to look at their tunnel-address";
            return Ok(steps.end(None, why.to_owned()));
        }
        return Ok(state.arrive(steps, there, &members, &blocks, &asked(Direction::Ingress, source)));
    }
    let steps = match state.leave(steps, own, network, to) {
        Ok(steps) => steps,
        Err(ended) => return Ok(ended),
    };
    let seen_as = state.public_address(own.nic, to).unwrap_or(match to {
        IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    });
    Ok(state.enter(steps, from, to, &asked(Direction::Ingress, seen_as)))
}

/// What a connection from outside meets: at a public address of `instance` that lets it in, or else at the first.
fn from_outside(state: &State, instance: &Object, connection: &Connection) -> Result<Trace, Refusal> {
    let source = parse_address(&connection.to)
        .map_err(|why| Refusal::invalid(vec![FieldError::new("/to", why.to_string())]))?;
    let asked = Asked::of(connection, Direction::Ingress, source);
    let nics = state.targets(instance, Kind::Nic).filter_map(|nic| state.get(&nic));
    let ways = nics.filter_map(|nic| {
        let public = state.public_address(nic, source)?;
        let mut steps = Steps::default();
        steps.pass(Some(&nic.urn), format!("{} has the public address {public}", instance.urn.name()));
        Some(state.enter(steps, &instance.urn, public, &asked))
    });
    Ok(ways.min_by_key(|way| !way.passes).unwrap_or_else(|| {
        let why = format!("{} has no public {} address", instance.urn.name(), number_of(source).0);
        Steps::default().end(Some(&instance.urn), why)
    }))
}

/// The address that is meant: of an instance, the one in a network of the asking one, or else its public one. Its others may be
/// somebody else's in the asking one's networks.
fn destination(
    state: &State,
    from: &Urn,
    networks: &BTreeSet<Urn>,
    to: &str,
) -> Result<Option<IpAddr>, Refusal> {
    if let Ok(address) = parse_address(to) {
        return Ok(Some(address));
    }
    let refuse = |why: String| Err(Refusal::invalid(vec![FieldError::new("/to", why)]));
    let urn = from.sibling(Kind::Instance, to);
    let Some(instance) = state.get(&urn) else {
        return refuse(format!("{to:?} is neither an address nor an instance of this workspace"));
    };
    let nics: Vec<_> = state.targets(instance, Kind::Nic).filter_map(|nic| state.get(&nic)).collect();
    if nics.is_empty() {
        return refuse(format!("{to} has no network interface"));
    }
    let beside = nics.iter().find_map(|nic| match &nic.detail {
        Detail::Nic(detail) if networks.contains(&detail.subnet.parent()?) => {
            detail.addresses.first().copied()
        }
        _ => None,
    });
    Ok(beside.or_else(|| nics.iter().find_map(|nic| state.public_addresses(nic).next())))
}

impl State {
    /// What the security groups of `member` say; none if one of them lets the connection pass.
    fn judge(
        &self,
        steps: &mut Steps,
        member: &Member<'_>,
        members: &[Member<'_>],
        blocks: &[CidrBlock],
        asked: &Asked,
    ) -> Option<(Option<Urn>, String)> {
        let name = member.instance.urn.name();
        let way = if asked.direction == Direction::Egress { "out of" } else { "in to" };
        if member.groups.is_empty() {
            if asked.direction == Direction::Egress {
                steps.pass(None, format!("{name} is in no security group, which lets everything out"));
                return None;
            }
            return Some((None, format!("{name} is in no security group, which lets nothing in")));
        }
        let groups = self.groups(&[member], members, blocks);
        for urn in &member.groups {
            let uid = self.get(urn).map(|group| group.uid);
            let group = groups.iter().find(|group| Some(group.uid) == uid);
            if group.is_some_and(|group| lets_pass(group, &groups, asked)) {
                steps.pass(Some(urn), format!("security group {} lets it {way} {name}", urn.name()));
                return None;
            }
        }
        let names: Vec<_> = member.groups.iter().map(Urn::name).collect();
        let names = names.join(", ");
        let ports = some_ports(&groups, asked);
        let why = match ports.is_empty() {
            true => format!("no rule of security group {names} lets it {way} {name}"),
            false => format!(
                "security group {names} lets it {way} {name} on some ports only: {}; name one",
                ports.join(", ")
            ),
        };
        Some((member.groups.first().cloned(), why))
    }

    /// Whether guests of two hosts can be in one network: a tunnel has one version of IP.
    fn are_joined(&self, one: &str, other: &str) -> bool {
        let version = |host| self.carrier(host).map(|carrier| carrier.tunnel_address.is_ipv4());
        version(one).is_some() && version(one) == version(other)
    }

    /// The public address of a NIC that is of the same family as `like`.
    fn public_address(&self, nic: &Object, like: IpAddr) -> Option<IpAddr> {
        self.public_addresses(nic).find(|address| address.is_ipv4() == like.is_ipv4())
    }

    /// Judges the other end of a connection to a public address of the same workspace. The caller is not shown the security
    /// groups of other workspaces.
    fn enter(&self, steps: Steps, from: &Urn, to: IpAddr, asked: &Asked) -> Trace {
        let public = self.collection(&from.sibling(Kind::PublicIp, ""));
        let mut nics = public.flat_map(|public| self.referrers(&public.urn));
        let Some(nic) = nics.find(|nic| self.public_address(nic, to) == Some(to)) else {
            return steps.arrived();
        };
        let Some(network) = network_of(nic) else { return steps.arrived() };
        let members = self.members(&network);
        let Some(member) = members.iter().find(|member| member.nic.urn == nic.urn) else {
            return steps.end(Some(&nic.urn), format!("no instance with a host has the address {to}"));
        };
        let routes = self.get(&member.detail.subnet).map(|subnet| self.subnet(subnet).routes);
        if routes.unwrap_or_default().iter().all(|(_, egress_only)| *egress_only) {
            let why =
                format!("no route of its subnet has an internet gateway that lets connections in to {to}");
            return steps.end(Some(&member.detail.subnet), why);
        }
        if !self.carrier(member.host).is_some_and(|host| host.outside) {
            return steps.end(None, "the machine that it is on has no way to the outside".to_owned());
        }
        let blocks = self.get(&network).map(|network| network.blocks()).unwrap_or_default();
        if blocks.iter().any(|block| block.holds(asked.other)) {
            let why = format!("{} belongs to its own network: nobody outside may send from it", asked.other);
            return steps.end(Some(&network), why);
        }
        self.arrive(steps, member, &members, &blocks, asked)
    }

    /// What a connection meets at its other end.
    fn arrive(
        &self,
        mut steps: Steps,
        member: &Member<'_>,
        members: &[Member<'_>],
        blocks: &[CidrBlock],
        asked: &Asked,
    ) -> Trace {
        match self.judge(&mut steps, member, members, blocks, asked) {
            Some((decides, why)) => steps.end(decides.as_ref(), why),
            None => steps.arrived(),
        }
    }

    /// The network of an instance's first NIC, which has its default route.
    fn primary_network<'a>(&self, instance: &Object, networks: &'a BTreeSet<Urn>) -> Option<&'a Urn> {
        let network = network_of(self.get(&self.targets(instance, Kind::Nic).next()?)?)?;
        networks.get(&network)
    }

    /// The way out of the network.
    fn leave(&self, mut steps: Steps, own: &Member<'_>, network: &Urn, to: IpAddr) -> Result<Steps, Trace> {
        if !is_host_range(alone(to)) {
            return Err(steps.end(None, format!("{to} is no address of a machine")));
        }
        let closed = PRIVATE.iter().chain([&UNIQUE_LOCAL]).chain(&NOT_ROUTED).any(|block| block.holds(to));
        if closed {
            return Err(steps.end(
                Some(network),
                format!("{to} is private and not of this network: nothing leads there"),
            ));
        }
        let subnet = self.collection(&inside(network, Kind::Subnet)).find(|one| one.urn == own.detail.subnet);
        let routes = subnet.map(|subnet| self.subnet(subnet).routes).unwrap_or_default();
        let leads = routes.iter().any(|(destination, _)| {
            CidrBlock::parse_any(destination).is_ok_and(|destination| destination.holds(to))
        });
        if !leads {
            let why = format!("its route table has no route to {to} through an internet gateway");
            return Err(steps.end(Some(&own.detail.subnet), why));
        }
        if !self.carrier(own.host).is_some_and(|host| host.outside) {
            return Err(steps.end(None, "the machine that it is on has no way to the outside".to_owned()));
        }
        let public = self.public_address(own.nic, to);
        let seen = if public.is_some() { "its public address" } else { "an address of its host" };
        steps.pass(Some(&own.detail.subnet), format!("it leaves through an internet gateway, as {seen}"));
        Ok(steps)
    }
}

/// Ports on which a connection would pass, where none was told.
fn some_ports(groups: &[DesiredGroup], asked: &Asked) -> Vec<String> {
    if asked.port.is_some() {
        return Vec::new();
    }
    let ranges: BTreeSet<(u16, u16)> =
        groups.iter().flat_map(|group| &group.rules).flat_map(|rule| &rule.ports).copied().collect();
    let open = ranges.into_iter().filter(|(first, _)| {
        let asked = Asked { port: Some(*first), ..*asked };
        groups.iter().any(|group| lets_pass(group, groups, &asked))
    });
    open.map(|(first, last)| if first == last { first.to_string() } else { format!("{first}-{last}") })
        .collect()
}

fn lets_pass(group: &DesiredGroup, groups: &[DesiredGroup], asked: &Asked) -> bool {
    group.rules.iter().any(|rule| {
        let ports = &rule.ports;
        let port = ports.is_empty()
            || asked
                .port
                .is_some_and(|port| ports.iter().any(|(first, last)| (*first..=*last).contains(&port)));
        // Ports without a protocol mean TCP and UDP.
        let protocol = match rule.protocols.is_empty() {
            true => ports.is_empty() || asked.protocol != 1,
            false => rule.protocols.contains(&asked.protocol),
        };
        let peer = match &rule.peers {
            Peers::Any => true,
            Peers::Listed { blocks, groups: named } => {
                let other = alone(asked.other);
                blocks
                    .iter()
                    .any(|block| CidrBlock::parse_any(block).is_ok_and(|block| block.contains(&other)))
                    || groups
                        .iter()
                        .any(|group| named.contains(&group.uid) && group.members.contains(&asked.other))
            }
        };
        rule.direction == asked.direction
            && rule.version.is_none_or(|version| version == number_of(asked.other).0)
            && port
            && protocol
            // Who asks about ICMP means ping.
            && rule.icmp.is_none_or(|message| message == (8, 0))
            && peer
    })
}
