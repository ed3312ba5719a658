//! Batches: several writes in one log entry, applied completely or not at all.

use rempart_api::{Reference, Urn};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{DeleteCommand, PutCommand};
use crate::core::object::{PendingBootVolume, RescueSystem};

/// See [`super::Command::Batch`].
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct BatchCommand {
    /// The origin of the steps.
    pub origin: BatchOrigin,
    /// The resources that the steps were planned from. The batch is refused if any has changed.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub expected: Vec<ExpectedVersion>,
    /// The steps, in order. Each sees the effects of the preceding ones.
    pub steps: Vec<BatchStep>,
}

/// The origin of a batch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum BatchOrigin {
    /// A client listed the writes.
    Client,
    /// The leader planned them for a workflow.
    Workflow {
        /// Name of the workflow, for the audit trail.
        name: String,
        /// The resource that it was requested for.
        urn: Urn,
    },
    /// The leader reconciles the parts of this composite resource. Only such a batch may write them.
    Composite(Urn),
}

/// A resource as the planner saw it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ExpectedVersion {
    /// Uid of the resource.
    pub uid: Uuid,
    /// The resource version.
    pub resource_version: u64,
}

/// A write in a batch.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase", deny_unknown_fields)]
pub enum BatchStep {
    /// Creates or replaces a resource.
    Put(Box<PutCommand>),
    /// Creates a resource, or refuses if it exists.
    Create {
        /// The resource.
        put: Box<PutCommand>,
        /// The resource that it is a part of.
        #[serde(skip_serializing_if = "Option::is_none", default)]
        owner: Option<Urn>,
    },
    /// Requests a deletion.
    Delete(DeleteCommand),
    /// Starts an instance as soon as possible.
    Start(Urn),
    /// Changes an instance's SKU, and restarts a running guest for it.
    Resize {
        /// The instance.
        urn: Urn,
        /// The new SKU.
        sku_ref: Reference,
    },
    /// Gives an instance another boot volume, and restarts a running guest for it.
    ReplaceBootVolume {
        /// The instance.
        urn: Urn,
        /// The new boot volume.
        volume: Urn,
        /// Whether to delete the old boot volume once it is replaced.
        delete_old: bool,
    },
    /// Gives an instance the volumes that are restored from its backup, and restarts a running guest for it.
    RollBack {
        /// The instance.
        urn: Urn,
        /// The new boot volume, and what changes with it.
        boot_volume: Box<PendingBootVolume>,
    },
    /// Gives a model endpoint the settings with which its model last answered.
    RevertEndpoint {
        /// The endpoint.
        urn: Urn,
        /// The reason why its change has failed.
        reason: String,
    },
    /// Starts or restarts an instance in rescue mode.
    Rescue {
        /// The instance.
        urn: Urn,
        /// The system to boot.
        system: Box<RescueSystem>,
    },
    /// Takes an instance out of rescue mode.
    Unrescue(Urn),
    /// Records the progress of an upload into a volume.
    Checkpoint {
        /// The volume.
        urn: Urn,
        /// The progress.
        checkpoint: rempart_api::upload::UploadCheckpoint,
    },
    /// Confirms the address of a notification channel. The leader has checked the code.
    ConfirmAddress(Urn),
    /// Queues a test notification, or the code of an unconfirmed address.
    SendTest(Urn),
    /// Adds an access key to an object storage account.
    AddAccessKey {
        /// The account.
        urn: Urn,
        /// The ID of the key.
        key: String,
        /// The name and limits of a limited key.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        limits: Option<rempart_api::object_storage::KeyLimits>,
    },
    /// Removes an access key from an object storage account.
    RevokeAccessKey {
        /// The account.
        urn: Urn,
        /// The ID of the key.
        key: String,
    },
    /// Deletes an object storage account with its objects.
    Purge(Urn),
    /// Requests the rotation of a workspace key's wrapping key.
    RotateKey(Urn),
    /// Deletes a workspace key although data depends on it.
    DestroyKey(Urn),
    /// Takes the deletion of a workspace key back.
    CancelDestruction(Urn),
}

impl BatchStep {
    /// Returns the resource that the step writes.
    pub fn urn(&self) -> &Urn {
        match self {
            BatchStep::Put(put) | BatchStep::Create { put, .. } => &put.urn,
            BatchStep::Delete(DeleteCommand { urn, .. })
            | BatchStep::Start(urn)
            | BatchStep::Rescue { urn, .. }
            | BatchStep::Unrescue(urn)
            | BatchStep::ConfirmAddress(urn)
            | BatchStep::SendTest(urn)
            | BatchStep::AddAccessKey { urn, .. }
            | BatchStep::RevokeAccessKey { urn, .. }
            | BatchStep::Purge(urn)
            | BatchStep::RotateKey(urn)
            | BatchStep::DestroyKey(urn)
            | BatchStep::CancelDestruction(urn)
            | BatchStep::Checkpoint { urn, .. }
            | BatchStep::Resize { urn, .. }
            | BatchStep::RollBack { urn, .. }
            | BatchStep::RevertEndpoint { urn, .. }
            | BatchStep::ReplaceBootVolume { urn, .. } => urn,
        }
    }

    /// Returns the step's action in the audit trail.
    pub fn action(&self) -> &'static str {
        match self {
            BatchStep::Put(_) | BatchStep::Create { .. } => "put",
            BatchStep::Delete(_) => "delete",
            BatchStep::Start(_) => "start",
            BatchStep::Resize { .. } => "resize",
            BatchStep::Rescue { .. } => "rescue",
            BatchStep::Unrescue(_) => "unrescue",
            BatchStep::Checkpoint { .. } => "checkpoint-upload",
            BatchStep::ConfirmAddress(_) => "confirm-address",
            BatchStep::SendTest(_) => "send-test",
            BatchStep::AddAccessKey { limits: Some(_), .. } => "create-access-key",
            BatchStep::AddAccessKey { .. } => "rotate-access-key",
            BatchStep::RevokeAccessKey { .. } => "revoke-access-key",
            BatchStep::Purge(_) => "purge",
            BatchStep::RotateKey(_) => "rotate",
            BatchStep::DestroyKey(_) => "destroy",
            BatchStep::CancelDestruction(_) => "cancel-destruction",
            BatchStep::ReplaceBootVolume { .. } => "rebuild",
            BatchStep::RollBack { .. } | BatchStep::RevertEndpoint { .. } => "restore",
        }
    }
}
