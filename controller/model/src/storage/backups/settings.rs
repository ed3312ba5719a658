//! Records an instance's settings for its backup.
//!
//! `apply` stores the result, so it can change only with the cluster version. Extensions are saved without being listed, and
//! `workflow/tests/round_trip.rs` fails if a new spec field is not restored.

use std::collections::BTreeSet;

use rempart_api::network::SecurityGroupRuleSpec;
use rempart_api::settings::is_creation_only;
use rempart_api::workflow::ORIGINAL_IMAGE_ANNOTATION;
use rempart_api::{Kind, Reference, StringMap, Urn};
use serde::Serialize;

use crate::core::object::{
    Detail, InstanceSettings, InternetAccess, Object, SavedGroup, SavedMetadata, SavedNic, SavedPublicIp,
};
use crate::core::safeguards::KEPT;
use crate::core::spec::{ReferenceTarget, Spec};
use crate::core::state::State;
use crate::core::state::claims::effective_cidrs;
use crate::core::version::ClusterVersion;
use crate::network::routes::target_of;
use crate::network::security_groups::PEERS;

/// Limit of the rules and metadata in one backup, in bytes of JSON. Every controller keeps them in memory.
const BUDGET_BYTES: usize = 96 << 10;

/// Maximum number of internet routes that are recorded for a NIC.
const MAX_ROUTES: usize = 32;

/// The bytes that are left of [`BUDGET_BYTES`].
struct Budget(usize);

impl Budget {
    /// Returns `value` if it still fits.
    fn spend<T: Serialize>(&mut self, value: T) -> Option<T> {
        self.0 = self.0.checked_sub(serde_json::to_vec(&value).ok()?.len())?;
        Some(value)
    }
}

impl State {
    fn saved_metadata(&self, object: &Object, budget: &mut Budget) -> SavedMetadata {
        let mut save = |map: &StringMap| budget.spend(map.clone()).unwrap_or_default();
        SavedMetadata {
            labels: save(&object.labels),
            annotations: save(&object.annotations),
            ..self.saved_extensions(object)
        }
    }

    /// Saves the extensions outside the budget, because `apply` accepts only known ones with short values.
    fn saved_extensions(&self, object: &Object) -> SavedMetadata {
        let mut extensions = (*object.extensions).clone();
        extensions.retain(|key, _| {
            self.core.version >= ClusterVersion::WITH_SAVED_EXTENSIONS
                && !is_creation_only(key)
                && key != KEPT
        });
        SavedMetadata { protected: object.is_protected(), extensions, ..SavedMetadata::default() }
    }

    pub(crate) fn instance_settings(&self, instance: &Object) -> Option<InstanceSettings> {
        let (Spec::Instance(spec), Detail::Instance(detail)) = (&instance.spec, &instance.detail) else {
            return None;
        };
        let mut budget = Budget(BUDGET_BYTES);
        let labels = budget.spend((*instance.labels).clone()).unwrap_or_default();
        let nics = || self.linked(instance, Kind::Nic);
        let mut seen = BTreeSet::new();
        let groups = nics().chain([instance]).flat_map(|user| self.linked(user, Kind::SecurityGroup));
        let groups = groups.filter(|group| seen.insert(group.uid)).map(|group| SavedGroup {
            urn: group.urn.clone(),
            uid: group.uid,
            rules: budget.spend(self.flattened_rules(group)),
        });
        let buses = || {
            std::iter::once(&spec.boot_volume).chain(spec.data_volumes.iter().flatten()).map(|disk| disk.bus)
        };
        let saves_buses =
            self.core.version >= ClusterVersion::WITH_SAVED_EXTENSIONS && buses().any(|bus| bus.is_some());
        Some(InstanceSettings {
            groups: groups.collect(),
            metadata: SavedMetadata { labels, ..self.saved_extensions(instance) },
            buses: if saves_buses { buses().collect() } else { Vec::new() },
            zone: spec.zone.to_string(),
            instance_id: detail.instance_id(instance.uid),
            anti_affinity_group: spec.anti_affinity_group.clone(),
            security_group: self.targets(instance, Kind::SecurityGroup).next(),
            volumes: self
                .linked(instance, Kind::BlockStorage)
                .map(|volume| self.saved_volume(volume, &mut budget))
                .collect(),
            nics: nics().filter_map(|nic| self.saved_nic(nic, &mut budget)).collect(),
        })
    }

    fn saved_volume(&self, volume: &Object, budget: &mut Budget) -> SavedMetadata {
        let mut saved = self.saved_metadata(volume, budget);
        if let Some(image) = self.targets(volume, Kind::Image).next() {
            saved
                .annotations
                .insert(ORIGINAL_IMAGE_ANNOTATION.to_owned(), format!("{}/{}", image.tenant(), image.name()));
        }
        saved
    }

    fn saved_nic(&self, nic: &Object, budget: &mut Budget) -> Option<SavedNic> {
        let (Spec::Nic(spec), Detail::Nic(detail)) = (&nic.spec, &nic.detail) else { return None };
        let (subnet, network) = (self.get(&detail.subnet)?, self.get(&detail.subnet.parent()?)?);
        let public_ips = self.linked(nic, Kind::PublicIp).filter_map(|public| {
            let Detail::PublicIp(detail) = &public.detail else { return None };
            Some(SavedPublicIp {
                name: public.urn.name().to_owned(),
                metadata: self.saved_metadata(public, budget),
                address: detail.address,
            })
        });
        let public_ips = public_ips.collect();
        Some(SavedNic {
            urn: nic.urn.clone(),
            metadata: self.saved_metadata(nic, budget),
            subnet: detail.subnet.clone(),
            network_cidr: effective_cidrs(&network.spec, &network.detail).cidr,
            subnet_cidr: effective_cidrs(&subnet.spec, &subnet.detail).cidr,
            internet: self.internet_access(subnet),
            addresses: detail.addresses.clone(),
            mac: detail.mac,
            sku_ref: spec.sku_ref.clone(),
            groups: self.targets(nic, Kind::SecurityGroup).collect(),
            public_ips,
            provider_network: detail.provider_network.clone(),
        })
    }

    pub(crate) fn internet_access(&self, subnet: &Object) -> InternetAccess {
        let mut access = InternetAccess::default();
        let Some(table) = self.linked(subnet, Kind::RouteTable).next() else { return access };
        let Spec::RouteTable(spec) = &table.spec else { return access };
        let to_gateway = Ok(ReferenceTarget::Resource(Kind::InternetGateway));
        for route in spec.routes.iter().filter(|route| target_of(route) == to_gateway).take(MAX_ROUTES) {
            let gateway = self.resolve(&route.target_ref, Kind::InternetGateway, &table.urn).ok();
            if let Some(Spec::InternetGateway(gateway)) =
                gateway.and_then(|urn| self.get(&urn)).map(|found| &found.spec)
            {
                access.destinations.push(route.destination_cidr_block.clone());
                access.egress_only |= gateway.egress_only == Some(true);
            }
        }
        access
    }

    /// Returns a group's inline and shared rules as they are in force, with every peer that is a resource as a full URN.
    pub(crate) fn flattened_rules(&self, group: &Object) -> Vec<SecurityGroupRuleSpec> {
        let absolute = |peer: &Reference, from: &Urn| {
            let Some(kind) = ReferenceTarget::classify(peer, &PEERS).ok()?.kind() else {
                return Some(peer.clone());
            };
            // A deleted group or gateway matches nothing.
            let target = self
                .resolve(peer, kind, from)
                .ok()
                .filter(|urn| kind == Kind::Instance || self.get(urn).is_some());
            target.as_ref().map(Reference::to_urn)
        };
        let flatten = |(from, rule): (Urn, &SecurityGroupRuleSpec)| {
            let peers = rule
                .source_ref
                .as_ref()
                .map(|peers| Vec::from_iter(peers.iter().filter_map(|peer| absolute(peer, &from))));
            let matches_any = peers.as_ref().is_none_or(|peers| !peers.is_empty());
            matches_any.then(|| SecurityGroupRuleSpec { source_ref: peers, ..rule.clone() })
        };
        self.rules_of(group).filter_map(flatten).collect()
    }
}
