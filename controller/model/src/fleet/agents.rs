//! Keeps instances from depending on a feature that the agent of their host lacks (`core::agents`).
//!
//! Invariant, from cluster version 6 on: no request, placement or move gives an instance a new need of an essential feature that its
//! host lacks. Such a gap can still come from earlier data, or from the rollback of an agent. It is then reported, and it prevents
//! neither the requests that reduce it nor a move to an equally old host.

use std::collections::{BTreeMap, BTreeSet};

use rempart_api::hardware::HardwareProfile;
use rempart_api::{ErrorCode, Kind, Urn};
use uuid::Uuid;

use crate::core::agents::AgentFeature;
use crate::core::explanation::Explanation;
use crate::core::object::{Detail, Object};
use crate::core::refusal::{MAX_LISTED, Refusal, list_names};
use crate::core::state::State;
use crate::core::version::ClusterVersion;
use crate::network::agents::{FeatureUse, feature_of_service};

/// The instances that use a feature which their hosts lack.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FeatureGap {
    /// The hosts, in order.
    pub hosts: BTreeSet<String>,
    /// The number of instances.
    pub instances: usize,
}

/// Returns the features for those devices of an instance that it did not have `before`.
fn device_features(instance: &Object, before: Option<&Object>) -> impl Iterator<Item = AgentFeature> {
    let earlier = before.map(Object::loaded_cds).unwrap_or_default();
    let mut new_cds = instance.loaded_cds();
    new_cds.retain(|cd| cd.is_some() && !earlier.contains(cd));
    let has_encrypted_cd = new_cds.iter().flatten().any(|cd| cd.key_id.is_some());
    let has_profile = instance.profile() != HardwareProfile::default()
        && Some(instance.profile()) != before.map(Object::profile);
    let has_watchdog = instance.has_watchdog() && !before.is_some_and(Object::has_watchdog);
    [
        (!new_cds.is_empty()).then_some(AgentFeature::CdDrives),
        has_encrypted_cd.then_some(AgentFeature::EncryptedImages),
        has_profile.then_some(AgentFeature::HardwareProfiles),
        has_watchdog.then_some(AgentFeature::Watchdogs),
        instance.smbios_uuid().filter(|_| before.is_none()).map(|_| AgentFeature::SmbiosUuids),
    ]
    .into_iter()
    .flatten()
}

impl State {
    /// Returns the features that the encryption of a volume uses.
    fn encryption_features(&self, volume: &Object) -> Vec<AgentFeature> {
        let mut features = Vec::new();
        if let Detail::Volume(detail) = &volume.detail
            && detail.encrypted
        {
            let host = volume.placement().and_then(|on| self.host_detail(&on.host));
            let is_in_ceph = host.is_some_and(|host| host.ceph_pool_of(volume).is_some());
            features.extend(detail.has_tpm.then_some(AgentFeature::EncryptedTpms));
            features.extend(detail.encrypting.then_some(AgentFeature::LateEncryption));
            features.extend(is_in_ceph.then_some(AgentFeature::EncryptedRbdImages));
        }
        features
    }

    /// Returns whether some agent is outdated, and every controller takes that into account.
    pub(crate) fn gates_agents(&self) -> bool {
        !self.outdated.is_empty() && self.core.version >= ClusterVersion::WITH_AGENT_GATE
    }

    /// Returns the volumes of an instance that have a TPM, which an older agent would leave out of their copies.
    fn volumes_with_tpm(&self, instance: &Object) -> BTreeSet<Uuid> {
        let has_tpm = |volume: &&Object| matches!(&volume.detail, Detail::Volume(detail) if detail.has_tpm);
        self.linked(instance, Kind::BlockStorage).filter(has_tpm).map(|volume| volume.uid).collect()
    }

    /// Returns the features that an instance uses; none for any other object.
    fn used_features(&self, instance: &Object) -> BTreeSet<AgentFeature> {
        let mut features = BTreeSet::new();
        if instance.urn.kind() != Kind::Instance {
            return features;
        }
        for network in self.networks_depending_on(instance) {
            features.extend(self.feature_uses(&network).iter().map(FeatureUse::feature));
        }
        let is_endpoint = instance.manager().is_some_and(|manager| manager.kind() == Kind::ModelEndpoint);
        features.extend(is_endpoint.then_some(AgentFeature::ModelEndpoints));
        features.extend(instance.gpus().map(|_| AgentFeature::Gpus));
        features.extend(device_features(instance, None));
        features.extend(self.volumes_with_tpm(instance).first().map(|_| AgentFeature::HardwareProfiles));
        // Controllers of 0.5.0 would decide differently.
        if self.core.version >= ClusterVersion::WITH_ENCRYPTED_IMAGES {
            let volumes = self.linked(instance, Kind::BlockStorage);
            features.extend(volumes.flat_map(|volume| self.encryption_features(volume)));
        }
        features.extend(self.is_guest_encrypted(instance).then_some(AgentFeature::EncryptedGuestFiles));
        features.extend(self.incomplete_volumes(instance).next().map(|_| AgentFeature::VolumeUploads));
        features
    }

    /// Returns the features that an instance wants of its next host: those that it uses, unless it does without them already.
    pub(crate) fn wanted_features(&self, instance: &Object) -> BTreeSet<AgentFeature> {
        if !self.gates_agents() {
            return BTreeSet::new();
        }
        let mut features = self.used_features(instance);
        features.retain(|feature| instance.placement().is_none_or(|on| !self.lacks(&on.host, *feature)));
        features
    }

    /// Returns the features that an instance uses, and that `host` lacks.
    pub fn missing_features(&self, instance: &Object, host: &str) -> BTreeSet<AgentFeature> {
        if !self.outdated.contains(host) {
            return BTreeSet::new();
        }
        self.used_features(instance).into_iter().filter(|feature| self.lacks(host, *feature)).collect()
    }

    /// Returns the features that instances use although their hosts lack them.
    pub fn feature_gaps(&self) -> BTreeMap<AgentFeature, FeatureGap> {
        let mut gaps: BTreeMap<AgentFeature, FeatureGap> = BTreeMap::new();
        for host in self.outdated_hosts() {
            for feature in self.on_host(host).flat_map(|object| self.missing_features(object, host)) {
                let gap = gaps.entry(feature).or_default();
                gap.hosts.insert(host.to_owned());
                gap.instances += 1;
            }
        }
        gaps
    }

    /// Refuses a request that has led from `before` to this state by writing `written`, if it needs more of an outdated agent.
    pub(crate) fn check_agents<'a>(
        &'a self,
        before: &State,
        written: impl Iterator<Item = &'a Urn>,
    ) -> Result<(), Refusal> {
        if !self.gates_agents() {
            return Ok(());
        }
        let written: Vec<&Object> = self.named(written).collect();
        let changes_policy = self.network_policy() != before.network_policy();
        let networks: BTreeSet<Urn> = if changes_policy {
            self.of_kind(Kind::Network).map(|network| network.urn.clone()).collect()
        } else {
            written.iter().flat_map(|object| self.networks_depending_on(object)).collect()
        };
        // One instance stands for each host.
        let mut affected: BTreeMap<AgentFeature, BTreeMap<&str, &Urn>> = BTreeMap::new();
        for (instance, on) in written.into_iter().filter_map(|object| Some((object, object.placement()?))) {
            let old = before.get(&instance.urn).map(|old| &**old);
            let gains_tpm = instance.urn.kind() == Kind::Instance
                && !self
                    .volumes_with_tpm(instance)
                    .is_subset(&old.map(|old| before.volumes_with_tpm(old)).unwrap_or_default());
            let had = |volume: &Object| {
                old.is_some_and(|old| before.incomplete_volumes(old).any(|own| own.uid == volume.uid))
            };
            let gains_upload = self.incomplete_volumes(instance).any(|volume| !had(volume));
            let added = device_features(instance, old)
                .chain(gains_tpm.then_some(AgentFeature::HardwareProfiles))
                .chain(gains_upload.then_some(AgentFeature::VolumeUploads));
            for feature in added.filter(|feature| self.lacks(&on.host, *feature)) {
                affected.entry(feature).or_default().entry(&on.host).or_insert(&instance.urn);
            }
        }
        for network in &networks {
            let (uses, earlier_uses) = (self.feature_uses(network), before.feature_uses(network));
            let mut added: BTreeSet<_> = uses.difference(&earlier_uses).map(FeatureUse::feature).collect();
            // One outdated host must not keep an operator from revoking a tenant's exemption on all the others.
            added.retain(|feature| feature.is_essential() || changes_policy);
            let essential: BTreeSet<_> =
                uses.iter().map(FeatureUse::feature).filter(|feature| feature.is_essential()).collect();
            if added.is_empty() && essential.is_empty() {
                continue;
            }
            let earlier: BTreeSet<_> = before.instances_in(network).map(|(member, _)| member.uid).collect();
            for (instance, host) in self.instances_in(network) {
                // An instance that joins the network meets all its uses for the first time.
                let new = if earlier.contains(&instance.uid) { &added } else { &essential };
                for feature in new.iter().filter(|feature| self.lacks(host, **feature)) {
                    affected.entry(*feature).or_default().entry(host).or_insert(&instance.urn);
                }
            }
        }
        affected.pop_first().map_or(Ok(()), |(feature, hosts)| Err(refusal(feature, &hosts)))
    }

    /// Adds the hosts to a refusal that outdated agents have caused, if the caller is an operator.
    #[must_use]
    pub fn name_outdated_hosts(&self, refusal: Refusal, is_operator: bool) -> Refusal {
        if !is_operator || refusal.code != Some(ErrorCode::AgentTooOld) {
            return refusal;
        }
        let instances = refusal.resources.iter().filter_map(|urn| self.get(urn));
        let fronts = instances.clone().flat_map(|own| own.service_hosts()).map(String::as_str);
        let placements = instances.flat_map(|own| [own.placement(), own.incoming().map(|to| &to.placement)]);
        let hosts: BTreeSet<&str> = placements
            .flatten()
            .map(|on| &*on.host)
            .chain(fronts)
            .filter(|host| self.outdated.contains(*host))
            .collect();
        if hosts.is_empty() {
            return refusal;
        }
        let hosts = list_names(hosts.into_iter().map(str::to_owned));
        Refusal { detail: message!("agent.hosts", "{}; the hosts are {hosts}", refusal.detail), ..refusal }
    }
}

fn refusal(feature: AgentFeature, instances: &BTreeMap<&str, &Urn>) -> Refusal {
    let (noun, release) = (feature.noun(), feature.release());
    let example = instances.values().next().map(|urn| urn.name()).unwrap_or_default();
    let why = message!(
        "agent.refused",
        "this affects instances such as {example}, whose hosts have an agent that is too old for {noun}; an operator must first \
         upgrade those agents to {release} or later"
    );
    // One more than is listed shows that the list is incomplete.
    let resources = instances.values().take(MAX_LISTED + 1).map(|urn| (*urn).clone());
    Refusal::conflict(why).with_code(ErrorCode::AgentTooOld, resources)
}

/// Explains an instance that lacks an essential feature, or the load balancer or NAT gateway that it therefore cannot use.
pub(crate) fn explain(state: &State, object: &Object) -> Option<Explanation> {
    if state.outdated.is_empty() || object.is_deleting() {
        return None;
    }
    let Some(feature) = feature_of_service(object.urn.kind()) else {
        let host = &object.placement()?.host;
        let feature = state.missing_features(object, host).into_iter().find(|own| own.is_essential())?;
        return Some(explain_gap(object, host, feature));
    };
    let network = state.networks_depending_on(object).pop_first()?;
    let (instance, host) = state.instances_in(&network).find(|(_, host)| state.lacks(host, feature))?;
    state.used_features(instance).contains(&feature).then(|| explain_gap(instance, host, feature))
}

fn explain_gap(instance: &Object, host: &str, feature: AgentFeature) -> Explanation {
    let (name, noun, release) = (instance.urn.name(), feature.noun(), feature.release());
    let cause =
        message!("agent.gap", "Instance {name} cannot use {noun}, because the agent on its host is too old.");
    Explanation::new(
        "AgentTooOld",
        cause.followed_by(message!("agent.gap-tenant", "Ask your operator to upgrade it.")),
        cause.followed_by(message!(
            "agent.gap-operator",
            "Upgrade the agent on {host} to {release} or later."
        )),
    )
}

#[cfg(test)]
mod tests;
