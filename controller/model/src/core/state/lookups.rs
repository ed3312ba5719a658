//! The indexes that keep requests and heartbeats from scanning all hosts, services, routes or backups.
//!
//! The keys of an object depend on that object alone, so the order in which a state is loaded does not matter.

use std::net::IpAddr;
use std::sync::Arc;

use rempart_api::fleet::Acceleration;
use rempart_api::{Kind, Urn};
use uuid::Uuid;

use super::multi_index::MultiIndex;
use super::{Name, State};
use crate::core::cidr_block::CidrBlock;
use crate::core::object::{Detail, Object};
use crate::core::spec::{Spec, has_custom_routes};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Lookups {
    /// The hosts that count for the hardware baseline of their zone.
    pub(crate) hosts_by_hardware: MultiIndex<Arc<HardwareClass>>,
    /// Hosts by their own addresses, and by those that their external networks reserve.
    pub(crate) hosts_by_own_address: MultiIndex<IpAddr>,
    /// Hosts by the tenants' public addresses for which they answer.
    pub(crate) hosts_by_public_address: MultiIndex<IpAddr>,
    /// Hosts by their routed blocks; `None` stands for a malformed one.
    pub(crate) hosts_by_routed_block: MultiIndex<Option<CidrBlock>>,
    /// Load balancers and NAT gateways.
    pub(crate) services_by_host: MultiIndex<Name>,
    /// The route tables that lead to anything but an internet gateway.
    pub(crate) custom_tables_by_network: MultiIndex<Urn>,
    /// Bridged networks by the names of their provider networks.
    pub(crate) networks_by_provider: MultiIndex<Name>,
    pub(crate) backups_by_volume: MultiIndex<Uuid>,
    pub(crate) backups_by_schedule: MultiIndex<Urn>,
    /// Tenants by their owners. Looking up the tenant instead would show an outsider, by the time it takes, whether that exists.
    pub(crate) tenants_by_owner: MultiIndex<Name>,
}

/// All that a host contributes to the hardware baseline. A fleet has few classes, however many hosts it has.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct HardwareClass {
    zone: String,
    is_emulated: bool,
    newest_cpu: Option<String>,
    /// The machine types, CPU models and CPU flags.
    offer: Option<[Vec<String>; 3]>,
}

impl State {
    /// Updates the lookups when the second version of an object replaces the first.
    pub(super) fn index_lookups(&mut self, kind: Kind, versions: [Option<&Object>; 2]) {
        let lookups = &mut self.lookups;
        match kind {
            Kind::Host => {
                lookups.hosts_by_hardware.update(versions, hardware_class);
                lookups.hosts_by_own_address.update(versions, own_addresses);
                lookups.hosts_by_public_address.update(versions, public_addresses);
                lookups.hosts_by_routed_block.update(versions, routed_blocks);
                let [old, new] = versions.map(|host| {
                    host.map(|host| (server_addresses(host), host.spec.zone(), tunnel_keys(host)))
                });
                if old != new {
                    self.servers_changed = self.applied_index;
                }
            }
            Kind::ProviderNetwork | Kind::ObjectGateway => self.servers_changed = self.applied_index,
            Kind::Tenant => lookups.tenants_by_owner.update(versions, owners),
            Kind::Network => lookups.networks_by_provider.update(versions, provider_network),
            Kind::LoadBalancer | Kind::NatGateway => lookups.services_by_host.update(versions, service_hosts),
            Kind::RouteTable => lookups.custom_tables_by_network.update(versions, network_if_custom),
            Kind::Backup => {
                lookups.backups_by_volume.update(versions, volumes);
                lookups.backups_by_schedule.update(versions, schedule);
            }
            _ => {}
        }
        // A service has the public addresses of its NIC.
        let is_nic_update =
            kind == Kind::Nic && matches!(versions, [Some(old), Some(new)] if old.spec != new.spec);
        if is_nic_update || matches!(kind, Kind::Host | Kind::LoadBalancer | Kind::NatGateway) {
            self.services_changed = self.applied_index;
        }
    }

    /// Returns a number that changes whenever a provider network or the object gateway does, or the addresses, keys or zone of a host.
    pub fn servers_changed(&self) -> u64 {
        self.servers_changed
    }

    /// Returns a number that changes with every object on which the choice of hosts for network services depends.
    pub fn services_changed(&self) -> u64 {
        self.services_changed
    }

    /// Returns the objects with these names.
    pub(crate) fn named<'a>(
        &'a self,
        urns: impl Iterator<Item = &'a Urn>,
    ) -> impl Iterator<Item = &'a Object> {
        urns.filter_map(|urn| self.get(urn)).map(|object| &**object)
    }
}

fn hardware_class(object: &Object) -> Vec<Arc<HardwareClass>> {
    let (Spec::Host(spec), Detail::Host(host)) = (&object.spec, &object.detail) else { return Vec::new() };
    if !host.was_seen() || host.is_revoked() {
        return Vec::new();
    }
    let virtualization = &host.report.virtualization;
    let hardware = virtualization.guest_hardware.as_deref().cloned();
    vec![Arc::new(HardwareClass {
        zone: spec.zone.clone(),
        is_emulated: virtualization.acceleration == Acceleration::Emulation,
        newest_cpu: spec.cpu_model.clone(),
        offer: hardware.map(|own| [own.machines, own.cpu_models, own.cpu_features]),
    })]
}

/// Returns the addresses of a host's uplink and tunnel.
fn server_addresses(object: &Object) -> Vec<IpAddr> {
    let Detail::Host(host) = &object.detail else { return Vec::new() };
    let tunnel = host.report.network.as_ref().map(|network| network.tunnel_address);
    host.uplink.addresses.iter().copied().chain(tunnel).collect()
}

/// Returns the public keys of a host's tunnels; `None` if it is revoked.
fn tunnel_keys(object: &Object) -> Option<Vec<(&u32, &String)>> {
    let Detail::Host(host) = &object.detail else { return None };
    (!host.is_revoked()).then(|| host.uplink.tunnel_keys().collect())
}

fn own_addresses(object: &Object) -> Vec<IpAddr> {
    let Detail::Host(host) = &object.detail else { return Vec::new() };
    let on_external_network = host.addresses.own.iter().chain(&host.addresses.reserved);
    on_external_network.copied().chain(server_addresses(object)).collect()
}

fn public_addresses(object: &Object) -> Vec<IpAddr> {
    let Detail::Host(host) = &object.detail else { return Vec::new() };
    host.addresses.public.keys().copied().collect()
}

fn routed_blocks(object: &Object) -> Vec<Option<CidrBlock>> {
    let Detail::Host(host) = &object.detail else { return Vec::new() };
    host.uplink.routed_blocks.iter().map(|block| CidrBlock::parse_any(block).ok()).collect()
}

fn owners(object: &Object) -> Vec<Name> {
    let Spec::Tenant(tenant) = &object.spec else { return Vec::new() };
    tenant.owners.iter().map(|owner| owner.as_str().into()).collect()
}

fn provider_network(object: &Object) -> Vec<Name> {
    Vec::from_iter(object.provider_network().map(Name::from))
}

fn service_hosts(object: &Object) -> Vec<Name> {
    object.service_hosts().iter().map(|host| host.as_str().into()).collect()
}

fn network_if_custom(object: &Object) -> Vec<Urn> {
    Vec::from_iter(object.urn.parent().filter(|_| has_custom_routes(object)))
}

fn volumes(object: &Object) -> Vec<Uuid> {
    let Detail::Backup(backup) = &object.detail else { return Vec::new() };
    backup.volume_uids()
}

fn schedule(object: &Object) -> Vec<Urn> {
    let Spec::Backup(backup) = &object.spec else { return Vec::new() };
    backup.schedule.iter().map(|name| object.urn.sibling(Kind::BackupSchedule, name)).collect()
}
