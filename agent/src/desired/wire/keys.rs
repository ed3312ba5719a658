//! Extracts the keys from a desired state. They never become part of the validated types that the ledger stores.

use super::uid;
use crate::desired::Digest;
use crate::keys::{VolumeKey, VolumeKeys};
use rempart_proto::agent::v1 as wire;

/// Adds the keys in a message to `keys`.
pub fn learn_keys(message: &wire::Desired, keys: &VolumeKeys) {
    let incoming = || message.migrations.iter().flat_map(|list| &list.migrations);
    for volume in message.volumes.iter().chain(incoming().flat_map(|migration| &migration.volumes)) {
        let Ok(uid) = uid(&volume.uid) else { continue };
        if let Some(encryption) = &volume.encryption {
            VolumeKey::new(&encryption.key).into_iter().for_each(|key| keys.learn(uid, key));
            VolumeKey::new(&encryption.source_key).into_iter().for_each(|key| keys.learn_source(uid, key));
        }
        if let Some(key) = volume.tpm.as_ref().and_then(|tpm| VolumeKey::new(&tpm.key)) {
            keys.learn_tpm(uid, key);
        }
    }
    for instance in message.instances.iter().chain(incoming().flat_map(|migration| &migration.instances)) {
        if let Some((uid, key)) = uid(&instance.uid).ok().zip(VolumeKey::new(&instance.key)) {
            keys.learn(uid, key);
        }
        for drive in instance.hardware.iter().flat_map(|hardware| &hardware.cd_drives) {
            let digest = drive.image.as_ref().and_then(|image| Digest::parse(&image.sha256));
            if let Some((digest, key)) = digest.zip(VolumeKey::new(&drive.key)) {
                keys.learn(digest.key_id(), key);
            }
        }
    }
}

/// Returns the volumes whose keys the host must forget.
pub fn withdrawn_keys(message: &wire::Desired) -> Vec<uuid::Uuid> {
    let is_withdrawn =
        |volume: &&wire::Volume| volume.encryption.as_ref().is_some_and(|own| own.key_withdrawn);
    message.volumes.iter().filter(is_withdrawn).filter_map(|volume| uid(&volume.uid).ok()).collect()
}
