//! Reads the kernel's counters of NICs, load balancers, NAT gateways, connections and the provider interface.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::Value;
use uuid::Uuid;

use crate::data_plane::DataPlane;
use crate::error::{Error, ErrorContext as _};
use crate::firewall::balancers::COUNTERS;
use crate::firewall::connection_limits::DROPPED;
use crate::firewall::frames::FRAMES_TABLE;
use crate::firewall::routers;
use crate::kernel::links::{Link, Traffic, with_links};
use crate::kernel::namespace::in_namespace;
use crate::kernel::ruleset::MAIN_TABLE;
use crate::kernel::{connections, nft};
use crate::network::{LocalNic, Network};
use crate::{edge, uplink};

/// The connections that the guests of this host have opened to a load balancer.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct BalancerTraffic {
    /// Those that the security groups of the client and the balancer admitted.
    pub connections: u64,
    /// Those among them that were refused, because their port had no frontend or no member in service.
    pub refused: u64,
}

/// The traffic of a NAT gateway since it came to this host.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct NatTraffic {
    /// The connections that it has translated.
    pub connections: u64,
    /// The bytes to the external network.
    pub sent_bytes: u64,
    /// The bytes from the external network.
    pub received_bytes: u64,
}

/// Usage of a host's conntrack tables.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ConnectionUsage {
    /// Capacity of each table.
    pub table_size: u64,
    /// Entries in each network's table.
    pub networks: BTreeMap<Uuid, u64>,
    /// Entries in the edge's table, or in the host's own table if guests use its uplink.
    pub edge: Option<u64>,
    /// Packets that the edge dropped because their network was at its connection limit.
    pub over_limit_packets: BTreeMap<Uuid, u64>,
}

impl DataPlane {
    /// Returns the usage of the conntrack tables of `networks` and the edge. Tables that do not exist yet are omitted.
    pub fn connection_usage(&self, networks: &[&Network]) -> ConnectionUsage {
        let count = |path: &Path| {
            in_namespace(path, || connections::count().with_action(|| "count connections".to_owned())).ok()
        };
        let (edge, table, device): (_, _, fn(u32) -> String) = match &self.edge {
            Some(edge) => (edge.path(), MAIN_TABLE, edge::device),
            None => (self.uplink.path(), uplink::FILTER_TABLE, uplink::device),
        };
        let read = || nft::elements(table, DROPPED).with_action(|| "read the edge's counters".to_owned());
        let dropped = edge.as_ref().and_then(|path| in_namespace(path, read).ok()).unwrap_or_default();
        let entries = |network: &&Network| Some((network.uid, count(&self.path(network.uid))?));
        let over_limit = |network: &&Network| (network.uid, packets(&dropped, &device(network.vni)));
        ConnectionUsage {
            table_size: connections::table_size(),
            networks: networks.iter().filter_map(entries).collect(),
            edge: edge.as_deref().and_then(count),
            over_limit_packets: networks.iter().map(over_limit).collect(),
        }
    }

    /// Returns the bytes that a physical provider interface has received and sent in the edge, where the host cannot see it. A virtual
    /// one yields `None`, because the NIC below it has counted the same bytes.
    pub fn provider_bytes(&self) -> Option<[u64; 2]> {
        let read = |_: &mut _, link: &Link| {
            if link.is_virtual {
                return Ok(None);
            }
            // A link's counters are from the point of view of its other end.
            Ok(Some([link.traffic.sent_bytes, link.traffic.received_bytes]))
        };
        self.edge.as_ref()?.on_provider("read the provider interface's counters", read).ok()?
    }

    /// Returns the counters of each load balancer of a network.
    ///
    /// # Errors
    /// When the network does not exist.
    pub fn balancer_traffic(&self, network: &Network) -> Result<BTreeMap<Uuid, BalancerTraffic>, Error> {
        if network.balancers.is_empty() {
            return Ok(BTreeMap::new());
        }
        in_namespace(&self.path(network.uid), || {
            let read = |prefix: &str| {
                let [v4, v6] = [4, 6].map(|version| nft::elements(MAIN_TABLE, &format!("{prefix}{version}")));
                let both = v4.and_then(|v4| Ok([v4, v6?].concat()));
                both.with_action(|| format!("read the counters of network {}", network.uid))
            };
            let (opened, refused) = (read(COUNTERS[0])?, read(COUNTERS[1])?);
            let counters = network.balancers.iter().map(|balancer| {
                let sum =
                    |set| balancer.addresses.iter().map(|address| packets(set, &address.to_string())).sum();
                (balancer.uid, BalancerTraffic { connections: sum(&opened), refused: sum(&refused) })
            });
            Ok(counters.collect())
        })
    }

    /// Returns the counters of each NAT gateway that this host has in a network.
    ///
    /// # Errors
    /// When the network does not exist.
    pub fn nat_traffic(&self, network: &Network) -> Result<BTreeMap<Uuid, NatTraffic>, Error> {
        let mut gateways = network.marked_routers();
        gateways.retain(|(router, _)| router.local_nat().is_some());
        if gateways.is_empty() {
            return Ok(BTreeMap::new());
        }
        in_namespace(&self.path(network.uid), || {
            let [opened, sent, received] = routers::COUNTERS.map(|set| {
                nft::elements(MAIN_TABLE, set)
                    .with_action(|| format!("read the counters of network {}", network.uid))
            });
            let (opened, sent, received) = (opened?, sent?, received?);
            let traffic = |mark: Value| NatTraffic {
                connections: counter(&opened, &mark, "packets"),
                sent_bytes: counter(&sent, &mark, "bytes"),
                received_bytes: counter(&received, &mark, "bytes"),
            };
            Ok(gateways.iter().map(|(router, mark)| (router.uid, traffic((*mark).into()))).collect())
        })
    }

    /// Returns the counters of each attached NIC of a network.
    ///
    /// # Errors
    /// When the network does not exist.
    pub fn traffic(&self, network: &Network) -> Result<BTreeMap<Uuid, Traffic>, Error> {
        let action = || format!("read the counters of network {}", network.uid);
        in_namespace(&self.path(network.uid), || {
            let is_bridged = network.bridging.is_some();
            let spoofed = nft::elements(if is_bridged { FRAMES_TABLE } else { MAIN_TABLE }, "spoofed")
                .with_action(action)?;
            let over_limit = nft::elements(MAIN_TABLE, DROPPED).with_action(action)?;
            let counters = |nic: &LocalNic, counted: &Traffic| {
                let sender = if is_bridged { nic.mac.to_string() } else { nic.tap() };
                let (spoofed_packets, over_limit_packets) =
                    (packets(&spoofed, &nic.tap()), packets(&over_limit, &sender));
                (nic.uid, Traffic { spoofed_packets, over_limit_packets, ..*counted })
            };
            with_links(|_, links| {
                Ok(network
                    .nics
                    .iter()
                    .filter_map(|nic| Some(counters(nic, &links.get(&nic.tap())?.traffic)))
                    .collect())
            })
            .with_action(action)
        })
    }
}

/// Returns the packet counter of a device or an address among the elements of a set.
fn packets(elements: &[Value], key: &str) -> u64 {
    counter(elements, &key.into(), "packets")
}

fn counter(elements: &[Value], key: &Value, unit: &str) -> u64 {
    let element = elements.iter().map(|element| &element["elem"]).find(|element| element["val"] == *key);
    element.and_then(|element| element["counter"][unit].as_u64()).unwrap_or_default()
}
