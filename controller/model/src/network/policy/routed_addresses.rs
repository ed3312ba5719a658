//! Allocates and attaches public addresses when blocks are routed to single hosts.

use std::net::IpAddr;

use rempart_api::network::IpVersion;
use rempart_api::{ErrorCode, Kind};

use crate::core::cidr_block::{CidrBlock, number_of, pool_blocks};
use crate::core::conflicts::Operation;
use crate::core::object::Object;
use crate::core::refusal::Refusal;
use crate::core::spec::Spec;
use crate::core::tx::Tx;

impl Tx {
    /// Returns a free address for a new public IP on the host that suits it best.
    pub(crate) fn address_of_best_host(
        &self,
        public_ip: &Object,
        version: IpVersion,
    ) -> Result<IpAddr, Refusal> {
        let hosts = self.state.hosts_for_address(public_ip);
        self.free_address_on(&hosts, version, public_ip.urn.tenant()).ok_or_else(|| {
            let why = message!(
                "address.none-routed",
                "no free public {version} address is routed to a host; release one, or ask the operator to check the \
                 address pools and routed blocks"
            );
            Refusal::conflict_at("/spec/version", why).with_code(ErrorCode::NoPublicAddress, [])
        })
    }

    /// Returns an address of an address pool that works on one of `hosts`, which are tried in order.
    fn free_address_on(&self, hosts: &[&str], version: IpVersion, tenant: &str) -> Option<IpAddr> {
        let state = &self.state;
        let pools = state
            .of_kind(Kind::AddressPool)
            .filter_map(|pool| if let Spec::AddressPool(spec) = &pool.spec { Some(spec) } else { None });
        let pools: Vec<CidrBlock> =
            pools.flat_map(|pool| pool_blocks(pool)).filter(|block| block.version == version).collect();
        let routed: Vec<CidrBlock> = state.hosts().flat_map(|(_, host)| host.uplink.blocks()).collect();
        let free = |block: CidrBlock| self.free_address_in(block, tenant);
        let shared = pools
            .iter()
            .copied()
            .filter(|pool| !routed.iter().any(|block| block.overlaps(pool)))
            .find_map(free);
        hosts.iter().find_map(|host| {
            if state.network_settings(host)?.outside {
                return shared;
            }
            state.host_detail(host)?.uplink.blocks().find_map(|own| {
                let overlapping = pools.iter().filter(|pool| pool.overlaps(&own));
                overlapping.map(|pool| if pool.contains(&own) { own } else { *pool }).find_map(free)
            })
        })
    }

    /// Refuses to give a placed instance, or its NIC, an address that is routed to another host. `object` is not written yet.
    pub(crate) fn check_routed_addresses(&self, object: &Object) -> Result<(), Refusal> {
        let state = &self.state;
        let instance = match object.urn.kind() {
            Kind::Instance => state.get(&object.urn),
            Kind::Nic => state.referrers(&object.urn).find(|user| user.urn.kind() == Kind::Instance),
            _ => None,
        };
        let Some((instance, placement)) =
            instance.and_then(|instance| Some((instance, instance.placement()?)))
        else {
            return Ok(());
        };
        let has_blocks =
            state.host_detail(&placement.host).is_some_and(|host| !host.uplink.routed_blocks.is_empty());
        let is_new = |address: &IpAddr| state.all_public_addresses(instance).all(|old| old != *address);
        for address in state
            .all_public_addresses(object)
            .filter(|address| is_new(address) && (has_blocks || state.is_routed(*address)))
        {
            let name = instance.urn.name();
            state.check_conflicts(Operation::AddRoutedAddress, instance)?;
            if !state.is_routed_to(&placement.host, address) {
                return Err(Refusal::conflict(
                    match self.free_address_on(&[&placement.host], number_of(address).0, object.urn.tenant())
                    {
                        Some(free) => message!(
                            "address.other-host",
                            "{address} is not routed to the host of instance {name}; create a public IP with the address {free} instead"
                        ),
                        None => message!(
                            "address.other-host-only",
                            "{address} is not routed to the host of instance {name}; ask the operator to migrate the instance"
                        ),
                    },
                ));
            }
        }
        Ok(())
    }
}
