//! The features that the agents of earlier releases lack.
//!
//! An agent ignores the parts of its desired state that it does not know, so a feature that adds such a part must be declared here.
//! `fleet::agents` derives the features that each instance uses, and holds the rules that follow from them.

use rempart_api::release::Release;

use super::message::Message;
use super::object::{Detail, HostDetail, Object};
use super::state::State;

/// Something that a host can do only with a recent agent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum AgentFeature {
    /// Routes to anything but an internet gateway.
    CustomRoutes,
    /// The translation of guests' connections to a load balancer, and the health checks of its members.
    LoadBalancers,
    /// The configuration of a model endpoint's guest.
    ModelEndpoints,
    /// The passthrough of GPUs.
    Gpus,
    /// The closing of servers and of port 25.
    NetworkPolicy,
    /// The report on the host's own network, which network checks and the hosts of network services need.
    NetworkSurvey,
    /// The preflight check of a migration, and the report of locked volumes.
    Preflight,
    /// The routes of load balancers, and their settings for TLS, HTTP/2, least connections and the `Host` of checks.
    BalancerRoutes,
    /// Answers to the challenges of the shared ACME account.
    AcmeChallenges,
    /// Dirty bitmaps in volume files. An older agent cannot restore a snapshot of a file that has one.
    ChangeTracking,
    /// ISO images in the CD drives of guests.
    CdDrives,
    /// All hardware profiles but the default one, hardware revisions, and the TPMs of volumes.
    HardwareProfiles,
    /// The watchdog of a guest.
    Watchdogs,
    /// An SMBIOS UUID that differs from the uid of the instance.
    SmbiosUuids,
    /// Networks that are bridged to a provider network.
    ProviderNetworks,
    /// Uploads that stream into a volume, and their verification.
    VolumeUploads,
    /// Encrypted images. An older agent would store its copy of a volume in plain text, and refuses an encrypted CD.
    EncryptedImages,
    /// The encryption of an encrypted volume's TPM on its host.
    EncryptedTpms,
    /// Volumes in Ceph that librbd encrypts. An older agent refuses them.
    EncryptedRbdImages,
    /// The encryption of a volume that exists.
    LateEncryption,
    /// The encryption of the user data and the serial log of a guest with an encrypted boot volume.
    EncryptedGuestFiles,
}

impl AgentFeature {
    const ALL: [AgentFeature; 21] = [
        Self::CustomRoutes,
        Self::LoadBalancers,
        Self::ModelEndpoints,
        Self::Gpus,
        Self::NetworkPolicy,
        Self::NetworkSurvey,
        Self::Preflight,
        Self::BalancerRoutes,
        Self::AcmeChallenges,
        Self::ChangeTracking,
        Self::CdDrives,
        Self::HardwareProfiles,
        Self::Watchdogs,
        Self::SmbiosUuids,
        Self::ProviderNetworks,
        Self::VolumeUploads,
        Self::EncryptedImages,
        Self::EncryptedTpms,
        Self::EncryptedRbdImages,
        Self::LateEncryption,
        Self::EncryptedGuestFiles,
    ];

    /// Returns the first release whose agents have the feature.
    pub const fn release(self) -> Release {
        match self {
            Self::CustomRoutes
            | Self::LoadBalancers
            | Self::ModelEndpoints
            | Self::Gpus
            | Self::NetworkPolicy
            | Self::NetworkSurvey
            | Self::Preflight => Release::new(0, 4),
            Self::BalancerRoutes
            | Self::AcmeChallenges
            | Self::ChangeTracking
            | Self::CdDrives
            | Self::HardwareProfiles
            | Self::Watchdogs
            | Self::SmbiosUuids
            | Self::ProviderNetworks
            | Self::VolumeUploads => Release::new(0, 5),
            Self::EncryptedImages
            | Self::EncryptedTpms
            | Self::EncryptedRbdImages
            | Self::LateEncryption
            | Self::EncryptedGuestFiles => Release::new(0, 6),
        }
    }

    /// Returns the name in messages.
    pub const fn noun(self) -> Message {
        match self {
            Self::CustomRoutes => {
                message!("agent.feature-routes", "NAT gateways and routes through instances")
            }
            Self::LoadBalancers => message!("quota.load-balancers", "load balancers"),
            Self::ModelEndpoints => message!("agent.feature-endpoints", "model endpoints"),
            Self::Gpus => message!("quota.gpus", "GPUs"),
            Self::NetworkPolicy => message!("agent.feature-policy", "the network policy"),
            Self::NetworkSurvey => message!("agent.feature-checks", "network checks"),
            Self::Preflight => message!("agent.feature-preflight", "preflight checks"),
            Self::BalancerRoutes => {
                message!("agent.feature-balancer-routes", "the routes and member settings of load balancers")
            }
            Self::AcmeChallenges => message!("agent.feature-shared-acme", "the shared ACME account"),
            Self::ChangeTracking => message!("agent.feature-change-tracking", "change tracking"),
            Self::CdDrives => message!("agent.feature-cd-drives", "CD drives"),
            Self::HardwareProfiles => message!("agent.feature-hardware-profiles", "hardware profiles"),
            Self::Watchdogs => message!("agent.feature-watchdogs", "watchdogs"),
            Self::SmbiosUuids => message!("agent.feature-smbios-uuids", "imported SMBIOS UUIDs"),
            Self::ProviderNetworks => message!("agent.feature-provider-networks", "provider networks"),
            Self::EncryptedTpms => message!("agent.feature-encrypted-tpms", "encrypted TPMs"),
            Self::EncryptedRbdImages => {
                message!("agent.feature-encrypted-rbd-images", "new encrypted volumes in Ceph")
            }
            Self::LateEncryption => {
                message!("agent.feature-late-encryption", "the encryption of existing volumes")
            }
            Self::EncryptedGuestFiles => {
                message!("agent.feature-encrypted-guest-files", "encrypted user data and serial logs")
            }
            Self::VolumeUploads => message!("agent.feature-volume-uploads", "uploads into volumes"),
            Self::EncryptedImages => {
                message!("agent.feature-encrypted-images", "encrypted images")
            }
        }
    }

    /// Returns whether an instance that uses the feature must not get a host without it. Otherwise such a host is only avoided.
    pub const fn is_essential(self) -> bool {
        match self {
            Self::CustomRoutes
            | Self::LoadBalancers
            | Self::ModelEndpoints
            | Self::Gpus
            | Self::BalancerRoutes
            | Self::CdDrives
            | Self::HardwareProfiles
            | Self::Watchdogs
            | Self::SmbiosUuids
            | Self::ProviderNetworks
            | Self::VolumeUploads => true,
            // The policy is on in every new installation, and a guest works without it.
            Self::NetworkPolicy
            | Self::NetworkSurvey
            | Self::Preflight
            | Self::AcmeChallenges
            | Self::ChangeTracking
            | Self::EncryptedImages
            | Self::EncryptedTpms
            | Self::EncryptedRbdImages
            | Self::LateEncryption
            | Self::EncryptedGuestFiles => false,
        }
    }
}

impl HostDetail {
    /// Returns whether the host's agent has a feature.
    pub fn supports(&self, feature: AgentFeature) -> bool {
        match feature {
            // Entries of cluster version 5 depend on these reports, not on the release.
            AgentFeature::NetworkSurvey => self.uplink.migration_address.is_some(),
            AgentFeature::Preflight => self.traits.preflight,
            _ => !self.predates(feature),
        }
    }

    /// Returns whether the agent is older than a feature. A host that has never connected has no release.
    fn predates(&self, feature: AgentFeature) -> bool {
        Release::parse(&self.report.agent_version).is_some_and(|own| own < feature.release())
    }
}

impl State {
    /// Returns the hosts whose agents are older than some feature.
    pub fn outdated_hosts(&self) -> impl Iterator<Item = &str> {
        self.outdated.iter().map(|host| &**host)
    }

    /// Returns whether the agent of `host` is older than a feature.
    pub(crate) fn lacks(&self, host: &str, feature: AgentFeature) -> bool {
        self.outdated.contains(host) && self.host_detail(host).is_some_and(|host| host.predates(feature))
    }

    /// Updates the index of outdated hosts after `host` was added, changed or removed.
    pub(crate) fn index_agent(&mut self, host: &str, new: Option<&Object>) {
        let is_outdated = matches!(new.map(|new| &new.detail), Some(Detail::Host(detail))
            if AgentFeature::ALL.into_iter().any(|feature| detail.predates(feature)));
        match (self.outdated.contains(host), is_outdated) {
            (false, true) => _ = self.outdated.insert(host.into()),
            (true, false) => _ = self.outdated.remove(host),
            _ => {}
        }
    }
}
