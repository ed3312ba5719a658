//! Validates a network before any kernel configuration is built from it.

use std::collections::HashSet;
use std::net::IpAddr;

use ipnet::IpNet;

use super::{Balancer, LocalNic, NetworkSpec, Peers, Rule};
use crate::network::connection::{TCP, UDP};

/// The reason why a network is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("network {uid}: {reason}")]
pub struct InvalidNetwork {
    uid: uuid::Uuid,
    reason: String,
}

/// The minimum MTU of IPv6.
const MIN_MTU: u32 = 1280;

const MAX_VNI: u32 = (1 << 24) - 1;

/// Blocks that no tenant may use: loopback, link-local, multicast, and 240/4, where hosts have their transit addresses.
const RESERVED: [&str; 8] = [
    "0.0.0.0/8",
    "127.0.0.0/8",
    "169.254.0.0/16",
    "224.0.0.0/3",
    "::/128",
    "::1/128",
    "fe80::/10",
    "ff00::/8",
];

impl NetworkSpec {
    pub(super) fn check(&self) -> Result<(), InvalidNetwork> {
        self.validate().map_err(|why| InvalidNetwork { uid: self.uid, reason: why })
    }

    fn validate(&self) -> Result<(), String> {
        ensure((1..=MAX_VNI).contains(&self.vni), || format!("VNI {} is not in 1..{MAX_VNI}", self.vni))?;
        ensure((MIN_MTU..=65_535).contains(&self.mtu), || {
            format!("MTU {} is not in {MIN_MTU}..65535", self.mtu)
        })?;
        for block in &self.blocks {
            let reserved = RESERVED.iter().filter_map(|text| text.parse::<IpNet>().ok());
            let clash =
                reserved.into_iter().find(|reserved| reserved.contains(block) || block.contains(reserved));
            ensure(clash.is_none(), || format!("block {block} is reserved"))?;
        }
        for block in self.subnets.iter().flat_map(|subnet| &subnet.blocks) {
            ensure(self.blocks.iter().any(|parent| parent.contains(block)), || {
                format!("subnet {block} is outside the network's CIDR blocks")
            })?;
        }
        self.check_nics()?;
        self.check_routers()?;
        self.balancers.iter().try_for_each(|balancer| self.check_balancer(balancer))?;
        for rule in self.groups.iter().flat_map(|group| &group.rules) {
            self.check_rule(rule)?;
        }
        Ok(())
    }

    fn check_nics(&self) -> Result<(), String> {
        let mut addresses = HashSet::new();
        let (mut macs, mut taps) = (HashSet::new(), HashSet::new());
        let local = self.nics.iter().flat_map(|nic| &nic.addresses);
        let virtual_addresses = self.balancers.iter().flat_map(|balancer| &balancer.addresses);
        for address in
            local.chain(virtual_addresses).chain(self.remote_nics.iter().flat_map(|nic| &nic.addresses))
        {
            ensure(addresses.insert(address), || format!("two NICs have the address {address}"))?;
            ensure(self.subnet_block(*address).is_some(), || {
                format!("address {address} is not in any subnet")
            })?;
        }
        for nic in &self.nics {
            ensure(nic.mac.is_unicast(), || {
                format!("NIC {} has the MAC {}, which is not a unicast address", nic.uid, nic.mac)
            })?;
            ensure(macs.insert(nic.mac), || format!("two NICs have the MAC {}", nic.mac))?;
            ensure(taps.insert(nic.tap()), || format!("two NICs have the tap {}", nic.tap()))?;
            ensure(is_label(&nic.hostname), || format!("{:?} is not a valid host name", nic.hostname))?;
            for group in &nic.groups {
                ensure(self.group(*group).is_some(), || {
                    format!("NIC {} is in unknown security group {group}", nic.uid)
                })?;
            }
            check_public(nic)?;
        }
        Ok(())
    }

    fn check_routers(&self) -> Result<(), String> {
        let known: HashSet<uuid::Uuid> = self.routers.iter().map(|router| router.uid).collect();
        for router in
            self.subnets.iter().flat_map(|subnet| &subnet.custom_routes).filter_map(|route| route.router)
        {
            ensure(known.contains(&router), || format!("a route leads to unknown router {router}"))?;
        }
        for group in self.routers.iter().flat_map(|router| &router.nat).flat_map(|nat| &nat.groups) {
            ensure(self.group(*group).is_some(), || {
                format!("a NAT gateway is in unknown security group {group}")
            })?;
        }
        Ok(())
    }

    fn check_balancer(&self, balancer: &Balancer) -> Result<(), String> {
        let uid = balancer.uid;
        for group in &balancer.groups {
            ensure(self.group(*group).is_some(), || {
                format!("balancer {uid} is in unknown security group {group}")
            })?;
        }
        for pair in balancer.front.iter().flat_map(|front| &front.public_addresses) {
            let fits =
                balancer.addresses.contains(&pair.private) && pair.public.is_ipv4() == pair.private.is_ipv4();
            ensure(fits, || {
                format!(
                    "balancer {uid} has no address {} that can be mapped to {}",
                    pair.private, pair.public
                )
            })?;
        }
        // These are the only texts that enter the configuration of a proxy as they are.
        let is_base64url =
            |text: &String| text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
        let orders = balancer.front.iter().flat_map(|front| &front.acme_challenges);
        let own = balancer.front.iter().flat_map(|front| &front.acme_thumbprint);
        ensure(own.chain(orders.map(|order| &order.thumbprint)).all(is_base64url), || {
            format!("balancer {uid} has an invalid ACME thumbprint")
        })?;
        let mut ports = HashSet::new();
        for frontend in &balancer.frontends {
            let port = frontend.port;
            let is_valid = |protocol: &u8| [TCP, UDP].contains(protocol) && ports.insert((*protocol, port));
            ensure(frontend.protocols.iter().all(is_valid), || {
                format!("balancer {uid} has an unknown or repeated protocol on port {port}")
            })?;
            frontend.backends().try_for_each(|backend| self.check_backend(uid, port, backend))?;
        }
        Ok(())
    }

    fn check_backend(&self, uid: uuid::Uuid, port: u16, backend: &super::Backend) -> Result<(), String> {
        ensure(backend.check.as_ref().is_none_or(|check| check.interval_seconds > 0), || {
            format!("balancer {uid} has a health check without an interval on port {port}")
        })?;
        let request = backend.check.iter().flat_map(|check| &check.http);
        let texts = request.flat_map(|request| request.host.iter().chain([&request.path]));
        ensure(texts.flat_map(|text| text.bytes()).all(|byte| byte.is_ascii_graphic()), || {
            format!("balancer {uid} has an invalid path or host in the health check of port {port}")
        })?;
        backend.members.iter().try_for_each(|member| {
            ensure(self.subnet_block(*member).is_some(), || {
                format!("member {member} of balancer {uid} is not in any subnet")
            })
        })
    }

    fn check_rule(&self, rule: &Rule) -> Result<(), String> {
        for range in &rule.ports {
            ensure(range.first <= range.last, || {
                format!("port range {}..{} is empty", range.first, range.last)
            })?;
        }
        if let Peers::Listed { groups, .. } = &rule.peers {
            for group in groups {
                ensure(self.group(*group).is_some(), || {
                    format!("a rule references unknown security group {group}")
                })?;
            }
        }
        Ok(())
    }

    /// Returns the subnet block that contains `address`.
    pub(crate) fn subnet_block(&self, address: IpAddr) -> Option<IpNet> {
        self.subnets.iter().flat_map(|subnet| &subnet.blocks).find(|block| block.contains(&address)).copied()
    }

    pub(crate) fn group(&self, uid: uuid::Uuid) -> Option<&super::SecurityGroup> {
        self.groups.iter().find(|group| group.uid == uid)
    }
}

fn check_public(nic: &LocalNic) -> Result<(), String> {
    for pair in &nic.public_addresses {
        let fits = nic.addresses.contains(&pair.private) && pair.public.is_ipv4() == pair.private.is_ipv4();
        ensure(fits, || {
            format!("NIC {} has no address {} that can be mapped to {}", nic.uid, pair.private, pair.public)
        })?;
    }
    Ok(())
}

fn is_label(name: &str) -> bool {
    let inner = |c: char| c.is_ascii_alphanumeric() || c == '-';
    (1..=63).contains(&name.len())
        && name.chars().all(inner)
        && !name.starts_with('-')
        && !name.ends_with('-')
}

fn ensure(holds: bool, why: impl FnOnce() -> String) -> Result<(), String> {
    if holds { Ok(()) } else { Err(why()) }
}
