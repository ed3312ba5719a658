//! The hosts that could run a new instance if its volumes were moved there. `fleet::migration::gather` moves them.

use rempart_api::Kind;

use super::{PlacementDemand, PlacementVerdict, check};
use crate::core::capacity::HostOffer;
use crate::core::capacity::requirements::{Connectivity, PlacementRule, size};
use crate::core::object::Object;
use crate::core::state::State;

/// A host with room for an instance and all its volumes.
#[derive(Debug)]
pub(crate) struct GatheringHost<'a> {
    pub(crate) name: &'a str,
    /// The part of the connectivity that the instance needs which this host provides.
    pub(crate) connectivity: Connectivity,
    /// The size of the volumes that would be copied or created.
    pub(crate) space_gb: u64,
}

impl PlacementDemand {
    /// Returns the hosts that could take the instance together with its placed `volumes`, starting with the emptiest.
    pub(crate) fn gathering_hosts<'a>(
        &'a self,
        state: &'a State,
        volumes: &'a [&Object],
    ) -> impl Iterator<Item = GatheringHost<'a>> {
        let hosts = state.hosts_by_capacity(&self.zone);
        let hosts = hosts.take_while(|(free_mib, _)| *free_mib >= self.memory_mib);
        hosts.filter_map(move |(_, host)| self.check_gathering(state, volumes, host).ok())
    }

    /// Returns the rules that reject hosts although `volumes` could move to them.
    pub(crate) fn gathering_verdict(&self, state: &State, volumes: &[&Object]) -> PlacementVerdict {
        let mut verdict = PlacementVerdict::default();
        for host in state.of_kind(Kind::Host).map(|host| host.urn.name()) {
            if let Err(rule) = self.check_gathering(state, volumes, host) {
                verdict.refuse(host, rule);
            }
        }
        verdict
    }

    fn check_gathering<'a>(
        &self,
        state: &State,
        volumes: &[&Object],
        name: &'a str,
    ) -> Result<GatheringHost<'a>, PlacementRule> {
        let offer = HostOffer::named(state, name).ok_or(PlacementRule::Unknown)?;
        let mut demand = PlacementDemand { volume_hosts: Vec::new(), ..self.clone() };
        for volume in volumes.iter().filter(|volume| !volume.is_on_host(name)) {
            demand.space.add_moved(volume, volume.pool());
        }
        // An unplaced instance reserves nothing. Without this, many of them would copy their volumes to a host that can run only one.
        let mut allocated = state.allocated(name);
        let users = state.incoming_to(name).flat_map(|volume| state.referrers(&volume.urn));
        for expected in users.filter(|user| user.placement().is_none()).filter_map(|user| size(state, user)) {
            allocated.vcpus += u64::from(expected.vcpus);
            allocated.memory_mib += expected.memory_mib;
        }
        check(state, &demand, name, offer, allocated)?;
        let connectivity = offer.connectivity.min(self.connectivity);
        Ok(GatheringHost { name, connectivity, space_gb: demand.space.gb() })
    }
}
