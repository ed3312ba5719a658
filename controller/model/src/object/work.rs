//! What a host has to do with an instance or a volume, and how far it has come.
//!
//! Its fields change here alone. What is to be done differently gets a new generation ([`HostWork::change`]), and counts as done once
//! its host has reported that generation.

use rempart_api::Timestamp;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::state::Name;

/// See the module.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct HostWork {
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub(super) placement: Option<Placement>,
    #[serde(rename = "hostGeneration")]
    pub(super) generation: u64,
    #[serde(default)]
    pub(super) realised: Realised,
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub(super) request_id: Option<Uuid>,
}

impl Default for HostWork {
    /// Of a new object: its first version is the first that a host hears of.
    fn default() -> HostWork {
        HostWork { placement: None, generation: 1, realised: Realised::default(), request_id: None }
    }
}

impl HostWork {
    /// Whose it is; none while no host is chosen.
    pub fn placement(&self) -> Option<&Placement> {
        self.placement.as_ref()
    }

    /// Resource version at which it last changed, or a later number where it changed without a request for the object.
    pub fn generation(&self) -> u64 {
        self.generation
    }

    /// What the host said.
    pub fn realised(&self) -> &Realised {
        &self.realised
    }

    /// Whether a host has ever realised any of it: the object has bytes, or a definition.
    pub fn is_made(&self) -> bool {
        self.realised.generation > 0
    }

    /// Whether its host has done the newest of it.
    pub fn is_done(&self) -> bool {
        self.placement.is_some()
            && self.realised.generation >= self.generation
            && self.realised.failure.is_none()
    }

    /// The request that last changed it, for the host's logs.
    pub fn request_id(&self) -> Option<Uuid> {
        self.request_id
    }

    /// It is this host's from now on.
    pub fn bind(&mut self, host: Name, epoch: u64) {
        self.placement = Some(Placement { host, epoch });
    }

    /// No host has anything of the object any more.
    pub fn unbind(&mut self) {
        self.placement = None;
    }

    /// Something else is to be done, with this version of the object or without a request of its own.
    pub fn change(&mut self, resource_version: u64) {
        self.generation = resource_version.max(self.generation + 1);
    }

    /// Its host said how far it is.
    pub fn report(&mut self, realised: Realised) {
        self.realised = realised;
    }

    /// Which request changed it.
    pub fn note_request(&mut self, request_id: Uuid) {
        self.request_id = Some(request_id);
    }
}

/// Binding of an object to a host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Placement {
    /// Name of the host. All that is bound there shares it.
    pub host: Name,
    /// Grows with every placement of the same object, so that an old host's words are not taken for the new one's.
    pub epoch: u64,
}

/// What a host last said of an object bound to it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Default)]
#[serde(rename_all = "camelCase")]
pub struct Realised {
    /// Newest desired generation the host has realised.
    pub generation: u64,
    /// Why it has not realised the current one.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub failure: Option<Box<Failure>>,
    /// Since when there has been a failure, whatever it was. Kept from cluster version 2 on.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub failing_since: Option<Timestamp>,
}

/// Why a host could not do what is desired. It keeps trying.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Failure {
    /// Stable word: `ImageMissing`.
    pub reason: String,
    /// For the tenant.
    pub message: String,
    /// For operators: paths, hosts, the hypervisor's own words.
    #[serde(skip_serializing_if = "String::is_empty", default)]
    pub detail: String,
}

impl Failure {
    /// Whether only its tenant's key is missing.
    pub(crate) fn awaits_key(&self) -> bool {
        self.reason == "VolumeLocked"
    }

    /// Whether it only takes back a request for that key: the host is at work again, and not done yet.
    pub(crate) fn is_progress(&self) -> bool {
        self.reason == "AtWorkAgain"
    }
}

impl Realised {
    /// What holds its host up.
    pub(crate) fn obstacle(&self) -> Option<&Failure> {
        self.failure.as_deref().filter(|failure| !failure.is_progress())
    }

    /// Whether its host waited for a key, and works again.
    pub(crate) fn has_resumed(&self) -> bool {
        self.failure.as_ref().is_some_and(|failure| failure.is_progress())
    }
}
