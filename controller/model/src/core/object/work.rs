//! A host's assignment for an instance or volume, and its progress.
//!
//! Only this module changes the fields. Each change of desired state gets a new generation ([`HostAssignment::change`]), and is done once
//! the host has reported that generation.

use rempart_api::Timestamp;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::IncomingPlacement;
use crate::core::state::Name;

/// The placement, desired generation and observed state of an object.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct HostAssignment {
    pub(super) placement: Option<Placement>,
    #[serde(rename = "hostGeneration")]
    pub(super) generation: u64,
    #[serde(default)]
    pub(super) realised: ObservedState,
    pub(super) request_id: Option<Uuid>,
    pub(super) incoming: Option<Box<IncomingPlacement>>,
}

impl Default for HostAssignment {
    /// Starts at generation 1, the first that a host receives.
    fn default() -> HostAssignment {
        HostAssignment {
            placement: None,
            generation: 1,
            realised: ObservedState::default(),
            request_id: None,
            incoming: None,
        }
    }
}

impl HostAssignment {
    /// Returns the placement; `None` until a host is chosen.
    pub fn placement(&self) -> Option<&Placement> {
        self.placement.as_ref()
    }

    /// Returns the placement on the target of an undecided migration. Until the handover, only the source may write.
    pub fn incoming(&self) -> Option<&IncomingPlacement> {
        self.incoming.as_deref()
    }

    /// Replaces the incoming placement, and returns the previous one.
    pub(crate) fn set_incoming(&mut self, incoming: Option<IncomingPlacement>) -> Option<IncomingPlacement> {
        std::mem::replace(&mut self.incoming, incoming.map(Box::new)).map(|previous| *previous)
    }

    /// Returns the desired generation: the resource version of the last change, or higher after a change without a request for this
    /// object.
    pub fn generation(&self) -> u64 {
        self.generation
    }

    /// Returns the host's last report.
    pub fn observed(&self) -> &ObservedState {
        &self.realised
    }

    /// Whether a host has ever realised any of it: the object has bytes, or a definition.
    pub fn is_provisioned(&self) -> bool {
        self.realised.generation > 0
    }

    /// Returns whether the host has reached the newest generation without a failure.
    pub fn is_done(&self) -> bool {
        self.placement.is_some()
            && self.realised.generation >= self.generation
            && self.realised.failure.is_none()
    }

    /// The request that last changed it, for the host's logs.
    pub fn request_id(&self) -> Option<Uuid> {
        self.request_id
    }

    /// Binds the object to `host`.
    pub fn bind(&mut self, host: Name, epoch: u64) {
        self.placement = Some(Placement { host, epoch });
    }

    /// Removes the placement, once no host has anything of the object.
    pub(crate) fn unbind(&mut self) {
        self.placement = None;
    }

    /// Starts a new generation, for the given resource version or for a change without a request of its own.
    pub fn change(&mut self, resource_version: u64) {
        self.generation = resource_version.max(self.generation + 1);
    }

    /// Records the host's reported progress.
    pub fn report(&mut self, observed: ObservedState) {
        self.realised = observed;
    }

    /// Records the request that caused the last change.
    pub fn note_request(&mut self, request_id: Uuid) {
        self.request_id = Some(request_id);
    }
}

/// Binding of an object to a host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Placement {
    /// Name of the host, shared by all objects bound to it.
    pub host: Name,
    /// Fencing token that increases with every placement of the object, so that a former host's reports are not mistaken for the
    /// current host's.
    pub epoch: u64,
}

/// A host's last report on an object bound to it.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Default)]
#[serde(rename_all = "camelCase")]
pub struct ObservedState {
    /// Newest desired generation the host has realised.
    pub generation: u64,
    /// The reason that the host has not realised the current generation.
    pub failure: Option<Box<Failure>>,
    /// Start of the current run of failures, whatever their reasons. Recorded from cluster version 2 on.
    pub failing_since: Option<Timestamp>,
}

/// A host's failure to reach the desired state. The host keeps retrying.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Failure {
    /// Stable identifier, such as `ImageMissing`.
    pub reason: String,
    /// For the tenant.
    pub message: String,
    /// For operators: paths, hosts, the hypervisor's own messages.
    #[serde(skip_serializing_if = "String::is_empty", default)]
    pub detail: String,
}

impl Failure {
    /// Returns whether only the tenant's key is missing.
    pub(crate) fn awaits_key(&self) -> bool {
        self.reason == "VolumeLocked"
    }

    /// Returns whether this only withdraws a request for the key: the host has resumed work but has not finished.
    pub(crate) fn is_progress(&self) -> bool {
        self.reason == "AtWorkAgain"
    }
}

impl ObservedState {
    /// Returns the failure that blocks the host, if any.
    pub(crate) fn obstacle(&self) -> Option<&Failure> {
        self.failure.as_deref().filter(|failure| !failure.is_progress())
    }

    /// Whether its host waited for a key, and works again.
    pub(crate) fn has_resumed(&self) -> bool {
        self.failure.as_ref().is_some_and(|failure| failure.is_progress())
    }
}
