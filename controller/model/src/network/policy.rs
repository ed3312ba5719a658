//! The installation's network policy, and the facts about servers that it depends on.
//!
//! Invariant: while guests use their hosts' uplinks, the servers are closed to them. Guests then send from the addresses of hosts,
//! which other hosts trust.

mod apply;
mod check;
mod routed;
mod routed_addresses;
mod tunnels;

use std::net::IpAddr;

use rempart_api::effective_rules::Exposure;
use rempart_api::fleet_network::{NetworkPolicy, SMTP, SMTP_ALLOWED};
use rempart_api::network::IpVersion;
use rempart_api::{Kind, Urn};

use super::rules::{NOT_ROUTED, PRIVATE, UNIQUE_LOCAL};
use crate::core::cidr_block::CidrBlock;
use crate::core::command::network::{HostUplink, ServerAddresses};
use crate::core::object::Object;
use crate::core::state::State;
pub use check::CheckPeer;
pub use tunnels::{TunnelOrder, TunnelPeer};

/// Returns whether an address is outside the ranges that are always closed to guests.
pub fn is_public(address: IpAddr) -> bool {
    let mut closed = PRIVATE.iter().chain([&UNIQUE_LOCAL]).chain(&NOT_ROUTED);
    !address.is_loopback() && !closed.any(|block| block.contains_address(address))
}

/// The blocks in which no other computer has an address: unspecified, loopback, multicast and reserved addresses.
pub(super) const NOT_UNICAST: [CidrBlock; 5] = [
    CidrBlock::new(IpVersion::V4, 0, 8),
    CidrBlock::new(IpVersion::V4, 127 << 24, 8),
    CidrBlock::new(IpVersion::V4, 224 << 24, 3),
    CidrBlock::new(IpVersion::V6, 0, 8),
    CidrBlock::new(IpVersion::V6, 0xff << 120, 8),
];

/// Returns the blocks in which no computer on the internet has an address.
pub(super) fn non_public_blocks() -> impl Iterator<Item = CidrBlock> {
    PRIVATE.into_iter().chain([UNIQUE_LOCAL]).chain(NOT_ROUTED).chain(NOT_UNICAST)
}

/// Returns how much of the internet's addresses of one IP version `blocks` include; `None` if they include none.
pub(super) fn exposure(blocks: &[CidrBlock], version: IpVersion) -> Option<Exposure> {
    let non_public: Vec<_> = non_public_blocks().collect();
    if CidrBlock::new(version, 0, 0).first_outside(blocks.iter().chain(&non_public)).is_none() {
        return Some(Exposure::All);
    }
    let is_listed =
        |block: &CidrBlock| block.version == version && block.first_outside(&non_public).is_some();
    blocks.iter().any(is_listed).then_some(Exposure::Listed)
}

pub(crate) fn is_smtp_allowed(tenant: &Object) -> bool {
    tenant.extensions.get(SMTP).is_some_and(|value| value == SMTP_ALLOWED)
}

impl State {
    /// Returns the network policy in force.
    pub fn network_policy(&self) -> NetworkPolicy {
        self.core.network.policy.unwrap_or_default()
    }

    /// Returns whether outbound port 25 is blocked for the guests of `tenant`.
    pub(crate) fn blocks_smtp(&self, tenant: &str) -> bool {
        self.network_policy().block_smtp
            && !self.get(&Urn::global(Kind::Tenant, tenant)).is_some_and(|tenant| is_smtp_allowed(tenant))
    }

    /// Returns the addresses that the policy closes to guests, with the exceptions. Linear in the number of hosts.
    pub fn closed_servers(&self) -> ServerAddresses {
        let mut all = ServerAddresses::default();
        // Private addresses are closed under every policy, so the gateway always needs its exception.
        let gateway = self.gateway_report();
        all.api.extend(gateway.iter().flat_map(|report| &report.open_endpoints));
        if !self.network_policy().close_servers {
            return all;
        }
        all.public
            .extend(gateway.iter().flat_map(|report| &report.admin_addresses).filter(|own| is_public(**own)));
        for controller in self.core.network.controllers.values() {
            all.public.extend(&controller.public);
            all.api.extend(&controller.api);
        }
        for (_, host) in self.hosts() {
            // An agent of an earlier release reports only its tunnel address.
            let tunnel = host.report.network.as_ref().map(|network| network.tunnel_address);
            all.public
                .extend(host.uplink.addresses.iter().copied().chain(tunnel.filter(|own| is_public(*own))));
        }
        all
    }

    /// Returns a host's last report on its own network.
    pub fn uplink_of(&self, host: &str) -> Option<&HostUplink> {
        self.host_detail(host).map(|host| &host.uplink)
    }

    /// Returns whether a host's report would change nothing. Reports of revoked and removed hosts are ignored.
    pub fn knows_uplink(&self, host: &str, uplink: &HostUplink) -> bool {
        self.host_detail(host).is_none_or(|known| {
            known.is_revoked()
                || known.uplink == *uplink
                || known.uplink == self.accepted_uplink(host, uplink)
        })
    }
}
