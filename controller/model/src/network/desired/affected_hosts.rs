//! Finds the hosts that must be notified of a change because of a network that they carry.

use std::collections::BTreeSet;

use rempart_api::{Kind, Urn};

use super::network_of;
use crate::core::object::{Detail, Object};
use crate::core::spec::Spec;
use crate::core::state::{Name, State};
use crate::core::tx::ObjectChange;
use crate::network::policy::is_smtp_allowed;
use crate::network::service_hosts::SERVICE_KINDS;

impl State {
    /// Returns the affected hosts, each with a network whose desired state may have changed there. `self` is the state after the
    /// change.
    pub fn hosts_to_notify(&self, change: &ObjectChange) -> BTreeSet<(Name, Urn)> {
        if !concerns_networks(self, change) {
            return BTreeSet::new();
        }
        let versions = || change.before.iter().chain(&change.after);
        let mut networks: BTreeSet<Urn> = versions().flat_map(|object| self.networks_with(object)).collect();
        if change.urn.kind() == Kind::Host {
            // Every bridged network lists the addresses of all hosts.
            networks.extend(self.all_bridged_networks().cloned());
        }
        let mut affected = BTreeSet::new();
        for network in networks {
            let members = self.members(&network);
            let member_hosts =
                members.iter().flat_map(|member| [Some(member.host), member.incoming]).flatten();
            // Include the host that a guest has just left, or no longer moves to.
            let placements =
                versions().flat_map(|object| [object.placement(), object.incoming().map(|to| &to.placement)]);
            let left = placements.flatten().map(|placement| &*placement.host);
            let services = SERVICE_KINDS.into_iter().flat_map(|kind| self.of_tenant(kind, network.tenant()));
            let services =
                services.filter(|service| service.service_network() == Some(&network)).chain(versions());
            let service_hosts = services.flat_map(|service| service.service_hosts());
            let hosts: BTreeSet<&str> =
                member_hosts.chain(left).chain(service_hosts.map(String::as_str)).collect();
            affected.extend(hosts.into_iter().map(|host| (self.shared_name(host), network.clone())));
        }
        affected
    }

    /// Returns the networks that an object belongs to or affects.
    pub(crate) fn networks_with(&self, object: &Object) -> BTreeSet<Urn> {
        if let Some(network) = object.service_network() {
            return [network.clone()].into();
        }
        match object.urn.kind() {
            Kind::Network => [object.urn.clone()].into(),
            Kind::Subnet | Kind::RouteTable => object.urn.parent().into_iter().collect(),
            Kind::Nic => network_of(object).into_iter().collect(),
            Kind::LoadBalancer => {
                self.balancer_nic(object).and_then(|nic| network_of(nic)).into_iter().collect()
            }
            Kind::NatGateway => self.linked(object, Kind::Nic).filter_map(network_of).collect(),
            Kind::Instance => self.networks_of_instance(object),
            Kind::SecurityGroup | Kind::Certificate => {
                let users = self.referrers(&object.urn);
                users.flat_map(|user| self.networks_with(user)).collect()
            }
            Kind::SecurityGroupRule => {
                let groups = self.of_tenant(Kind::SecurityGroup, object.urn.tenant());
                groups.flat_map(|group| self.networks_with(group)).collect()
            }
            Kind::InternetGateway => {
                let tables = self.of_tenant(Kind::RouteTable, object.urn.tenant());
                tables.filter_map(|table| table.urn.parent()).collect()
            }
            Kind::NetworkSku => {
                let parts =
                    [Kind::Network, Kind::Subnet, Kind::Nic].into_iter().flat_map(|kind| self.of_kind(kind));
                let users = parts.filter(|part| self.network_sku(part).as_ref() == Some(&object.urn));
                users.flat_map(|part| self.networks_with(part)).collect()
            }
            Kind::Tenant => {
                self.of_tenant(Kind::Network, object.urn.name()).map(|network| network.urn.clone()).collect()
            }
            Kind::ProviderNetwork => self.networks_bridged_to(object.urn.name()).cloned().collect(),
            Kind::ObjectGateway => self.all_bridged_networks().cloned().collect(),
            Kind::Host => self.networks_on(object.urn.name()).into_keys().collect(),
            _ => BTreeSet::new(),
        }
    }

    /// Returns the networks that are bridged to any provider network.
    fn all_bridged_networks(&self) -> impl Iterator<Item = &Urn> {
        self.provider_networks().flat_map(|(name, _)| self.networks_bridged_to(name))
    }
}

/// Returns whether a change can affect a network. Most cannot: they change only a status, or an instance without a NIC.
fn concerns_networks(state: &State, change: &ObjectChange) -> bool {
    let (Some(before), Some(after)) = (&change.before, &change.after) else { return true };
    match (&before.detail, &after.detail) {
        (Detail::Host(old), Detail::Host(new)) => {
            let concerns_bridging = old.uplink != new.uplink
                || old.addresses.own != new.addresses.own
                || before.spec.zone() != after.spec.zone();
            old.report.network != new.report.network
                || concerns_bridging && !state.lookups.networks_by_provider.is_empty()
        }
        (Detail::Instance(_), Detail::Instance(_)) => {
            let (Spec::Instance(old), Spec::Instance(new)) = (&before.spec, &after.spec) else { return true };
            before.placement() != after.placement()
                || before.incoming() != after.incoming()
                || old.primary_nic_ref != new.primary_nic_ref
                || old.additional_nic_refs != new.additional_nic_refs
                || old.security_group_ref != new.security_group_ref
                || state.changes_membership(before, after)
        }
        // Hosts act on their own health checks, not on the recorded results.
        (Detail::Nic(old), Detail::Nic(new)) => before.spec != after.spec || old.addresses != new.addresses,
        (Detail::LoadBalancer(old), Detail::LoadBalancer(new)) => {
            before.spec != after.spec || old.hosts != new.hosts
        }
        _ if after.urn.kind() == Kind::Tenant => is_smtp_allowed(before) != is_smtp_allowed(after),
        (old, new) => before.spec != after.spec || old != new,
    }
}
