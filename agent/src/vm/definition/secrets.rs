//! The documents of libvirt's secrets. They are ephemeral and private: kept in libvirtd's memory alone, and never given back.

use super::{DefinitionError, print};
use serde::Serialize;
use uuid::Uuid;

#[derive(Serialize)]
#[serde(rename = "secret")]
struct Secret {
    #[serde(rename = "@ephemeral")]
    ephemeral: &'static str,
    #[serde(rename = "@private")]
    private: &'static str,
    uuid: Uuid,
    usage: Usage,
}

#[derive(Serialize)]
struct Usage {
    #[serde(rename = "@type")]
    kind: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    volume: Option<Uuid>,
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<Uuid>,
}

/// Writes the document of the secret that has the key of a volume.
pub fn write_secret(volume: Uuid) -> Result<String, DefinitionError> {
    write(volume, Usage { kind: "volume", volume: Some(volume), name: None })
}

/// Returns the UUID of the secret that has the passphrase of a volume's TPM.
pub fn tpm_secret(volume: Uuid) -> Uuid {
    Uuid::from_u128(!volume.as_u128())
}

/// Writes the document of that secret.
pub fn write_tpm_secret(volume: Uuid) -> Result<String, DefinitionError> {
    write(tpm_secret(volume), Usage { kind: "vtpm", volume: None, name: Some(volume) })
}

/// Writes the document of the secret that has this host's cephx key for a storage pool.
pub fn write_ceph_secret(pool: Uuid) -> Result<String, DefinitionError> {
    write(pool, Usage { kind: "ceph", volume: None, name: Some(pool) })
}

fn write(uuid: Uuid, usage: Usage) -> Result<String, DefinitionError> {
    print(&Secret { ephemeral: "yes", private: "yes", uuid, usage })
}
