//! The ports that security groups open to the internet, for the warning about a change that closes one.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use rempart_api::Urn;
use rempart_api::effective_rules::{EffectiveRule, Exposure};
use rempart_api::network::{Direction, Protocol};

use crate::core::state::State;
use crate::network::trace::ports::{ALL_PORTS, PortRange, difference, format_ranges, merged};

/// The open ports of each protocol: first those for the whole internet, then those for any part of it.
#[derive(Clone)]
pub(crate) struct OpenPorts([[Vec<PortRange>; 2]; 2]);

const PROTOCOLS: [(Protocol, &str); 2] = [(Protocol::Tcp, "tcp"), (Protocol::Udp, "udp")];

impl OpenPorts {
    fn of(rules: &[EffectiveRule], is_ipv4: bool) -> OpenPorts {
        let open = |protocol: Protocol, to_all: bool| {
            let matching = rules.iter().filter(|rule| {
                let exposure = if is_ipv4 { rule.internet_ipv4 } else { rule.internet_ipv6 };
                rule.direction == Direction::Ingress
                    && rule.protocol.is_none_or(|own| own == protocol || own == Protocol::TcpAndUdp)
                    && exposure.is_some_and(|exposure| !to_all || exposure == Exposure::All)
            });
            let ranges = matching.flat_map(|rule| {
                let listed = rule.ports.iter().map(|range| (range.from, range.to));
                listed.chain(rule.ports.is_empty().then_some(ALL_PORTS))
            });
            merged(ranges.collect())
        };
        OpenPorts(PROTOCOLS.map(|(protocol, _)| [open(protocol, true), open(protocol, false)]))
    }

    /// Describes the ports that are less open in `later`, such as `tcp 80, 443`; empty if there are none.
    pub(crate) fn closed_in(&self, later: &OpenPorts) -> String {
        let closed =
            PROTOCOLS.iter().zip(self.0.iter().zip(&later.0)).filter_map(|((_, name), (old, new))| {
                let ranges = merged([difference(&old[0], &new[0]), difference(&old[1], &new[1])].concat());
                (!ranges.is_empty()).then(|| format!("{name} {}", format_ranges(&ranges)))
            });
        closed.collect::<Vec<_>>().join("; ")
    }
}

impl State {
    /// Returns the ports that are open at each public address of the instances in a network.
    pub(crate) fn open_ports(&self, network: &Urn) -> BTreeMap<(Urn, IpAddr), OpenPorts> {
        let mut by_groups: BTreeMap<(BTreeSet<Urn>, bool), OpenPorts> = BTreeMap::new();
        let mut open = BTreeMap::new();
        for member in self.members(network).iter().filter(|member| !member.instance.is_deleting()) {
            for address in self.public_addresses(member.nic) {
                let ports =
                    by_groups.entry((member.groups.clone(), address.is_ipv4())).or_insert_with(|| {
                        let groups = member.groups.iter().filter_map(|group| self.get(group));
                        let rules: Vec<_> = groups.flat_map(|group| self.effective_rules(group)).collect();
                        OpenPorts::of(&rules, address.is_ipv4())
                    });
                open.insert((member.instance.urn.clone(), address), ports.clone());
            }
        }
        open
    }
}
