//! The operator's view of the network policy, and of its effect on each host.

use rempart_api::fleet_network::{FleetNetwork, HostAccess};
use rempart_api::{Kind, Timestamp};

use crate::core::object::HostDetail;
use crate::core::state::State;
use crate::network::policy::is_smtp_allowed;

impl State {
    /// Returns the policy and its effect, for operators.
    pub fn fleet_network(&self, now: Timestamp) -> FleetNetwork {
        let (mut view, closed) = (FleetNetwork::default(), self.closed_servers());
        (view.policy, view.closed_addresses, view.api_endpoints) =
            (self.network_policy(), closed.public, closed.api);
        let exempt = self.of_kind(Kind::Tenant).filter(|tenant| is_smtp_allowed(tenant));
        view.smtp_tenants = exempt.map(|tenant| tenant.urn.name().to_owned()).collect();
        view.tunnels = self.tunnel_status();
        let contested = self.contested_blocks();
        for (name, host) in self.hosts().filter(|(_, host)| !host.is_revoked()) {
            let access = match &host.report.network {
                None => continue,
                Some(network) if network.outside => "provider-interface",
                Some(_) if host.uplink.forwards() => "host-uplink",
                Some(_) => "none",
            };
            let mut own = HostAccess {
                name: name.to_owned(),
                access: access.to_owned(),
                problems: host.uplink.problems.clone(),
                routed_blocks: host.uplink.routed_blocks.clone(),
                ..HostAccess::default()
            };
            own.problems.extend(self.routing_problem(host, &contested));
            own.pinned_instances = self.pinned_instances(name, host);
            self.add_check_result(&mut own, now);
            view.hosts.push(own);
        }
        view
    }

    pub(super) fn pinned_instances(&self, name: &str, host: &HostDetail) -> u64 {
        if host.uplink.routed_blocks.is_empty() {
            return 0;
        }
        self.on_host(name)
            .filter(|object| self.qualifies_for_restart(object, host) && self.is_pinned(object))
            .count() as u64
    }
}
