//! The stored state of a workspace key. It holds the key only in wrapped form, which not even the root key opens.

use rempart_api::Timestamp;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{Detail, Object};

/// Internal state of a workspace key.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct KeyDetail {
    /// The key; `None` until the leader has created it.
    pub wrapped: Option<WrappedKey>,
    /// The log entry that created it, until a backup target has a backup of the control plane that includes this entry.
    pub awaits_backup: Option<u64>,
    /// The last failure at the key service, while it lasts.
    pub problem: Option<KeyProblem>,
    /// Whether a rotation has been requested, and is not finished.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub rotating: bool,
    /// The time of the last rotation.
    pub rotated_at: Option<Timestamp>,
    /// The end of the delay before the destruction; `None` until the leader has set it.
    pub destroy_at: Option<Timestamp>,
    /// The time at which the destruction began. It cannot be cancelled from then on.
    pub destroying_since: Option<Timestamp>,
    /// Whether the tenant has asked for the destruction although data depends on the key.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub erases_data: bool,
}

/// A workspace key under its wrapping key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct WrappedKey {
    /// The key service's ciphertext of the key, which is an age identity in text form.
    pub ciphertext: String,
    /// The public half of that identity, by which an unwrapped key is recognised.
    pub recipient: String,
    /// The name of the wrapping key, with that of its key service.
    pub holder: String,
}

/// A failure at a key service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct KeyProblem {
    /// The cause, as the end of a sentence.
    pub cause: String,
    /// Whether the service has refused to unwrap the key. That revokes the key, which an outage never does.
    pub is_revoked: bool,
    /// The start of the failures.
    pub since: Timestamp,
}

/// The stage of a workspace key, as far as its data is concerned.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyCondition {
    /// The leader has not generated the key yet.
    Creating,
    /// The key is in no control plane backup yet, so a restore would lose it.
    AwaitingBackup,
    /// The key is sent to the hosts that need it.
    Usable,
    /// The key service denies requests to unwrap the key, so its data is locked.
    Revoked,
    /// The key is scheduled for destruction. Its data is locked, and erased after the delay.
    Destroying,
}

impl Object {
    /// Returns the detail of a workspace key.
    pub fn key_detail(&self) -> Option<&KeyDetail> {
        if let Detail::WorkspaceKey(detail) = &self.detail { Some(detail) } else { None }
    }

    /// Returns the stage of a workspace key.
    pub fn key_condition(&self) -> Option<KeyCondition> {
        let detail = self.key_detail()?;
        Some(match detail {
            _ if self.is_deleting() => KeyCondition::Destroying,
            KeyDetail { wrapped: None, .. } => KeyCondition::Creating,
            KeyDetail { problem: Some(KeyProblem { is_revoked: true, .. }), .. } => KeyCondition::Revoked,
            KeyDetail { awaits_backup: Some(_), .. } => KeyCondition::AwaitingBackup,
            _ => KeyCondition::Usable,
        })
    }

    /// Returns the name of a workspace key's wrapping key.
    pub fn wrapping_key_name(&self) -> String {
        format!("rempart-workspace-{}", self.uid)
    }

    /// Returns whether this is a workspace key that has a wrapping key to destroy.
    pub(crate) fn has_wrapping_key(&self) -> bool {
        self.key_detail().is_some_and(|detail| detail.wrapped.is_some())
    }

    /// Returns the uids of the workspace keys that the data of a volume, a backup or an image, or an instance's CDs, depend on.
    pub fn workspace_keys(&self) -> Vec<Uuid> {
        match &self.detail {
            Detail::Volume(volume) => {
                let of_source = volume.encrypted_upload.as_ref().and_then(|upload| upload.workspace_key);
                volume.workspace_key.into_iter().chain(of_source).collect()
            }
            Detail::Backup(backup) => backup.disks().filter_map(|disk| disk.workspace_key).collect(),
            Detail::Image(image) => image.encrypted.iter().filter_map(|file| file.workspace_key).collect(),
            Detail::Instance(instance) => {
                let rescue = instance.rescue.iter().map(|rescue| &rescue.content);
                let cds = instance.cd.iter().chain(&instance.driver_cd).chain(rescue);
                cds.filter_map(|cd| cd.workspace_key).collect()
            }
            _ => Vec::new(),
        }
    }
}
