//! Encrypts the disk of a new OSD with LUKS.
//!
//! The key is only in the monitors' store, where `ceph-volume` would put it too, so `ceph osd purge` destroys it. The OSD's server has
//! a *lockbox* user that may read this one key. The script `encrypted-osd-disk` keeps the disk unlocked while the OSD runs.

use std::path::{Path, PathBuf};

use uuid::Uuid;

use crate::error::refuse;
use crate::keyring::CephxKey;
use crate::tool::ToolCall;
use crate::{CephError, files};

/// The keys of an encrypted disk. It has no `Debug`, so that they cannot be logged.
pub(super) struct DiskKeys {
    osd: Uuid,
    pub(super) lockbox: CephxKey,
    pub(super) passphrase: String,
}

/// Refuses a server that cannot encrypt a disk.
pub(super) fn check_prerequisites() -> Result<(), CephError> {
    if !Path::new("/dev/mapper/control").exists() {
        refuse!(
            "new disks are encrypted, but this server has no device mapper; load it with modprobe dm-crypt, or pass \
             --no-encryption to store tenants' data in clear text"
        );
    }
    ToolCall::new("cryptsetup", &["--version"]).run().map(drop)
}

fn mapping_name(osd: Uuid) -> String {
    format!("ceph-osd-{osd}")
}

fn mapped_device(osd: Uuid) -> PathBuf {
    Path::new("/dev/mapper").join(mapping_name(osd))
}

impl DiskKeys {
    pub(super) fn generate(osd: Uuid) -> Result<DiskKeys, CephError> {
        let lockbox = CephxKey::generate(format!("client.osd-lockbox.{osd}"))?;
        Ok(DiskKeys { osd, lockbox, passphrase: hex::encode(rand::random::<[u8; 32]>()) })
    }

    /// Formats a disk for the OSD in `directory`, and returns its unlocked device.
    pub(super) fn format(&self, disk: &Path, directory: &Path) -> Result<PathBuf, CephError> {
        files::replace(&directory.join("lockbox.keyring"), &self.lockbox.to_keyring(), 0o600)?;
        let cryptsetup = |action: &str| {
            ToolCall::new("cryptsetup", &[action, "--batch-mode", "--type=luks2", "--key-file=-"])
                .input(self.passphrase.as_str())
        };
        // The passphrase is random, so a slow derivation would only cost memory and time at each start.
        cryptsetup("luksFormat")
            .arguments(&["--pbkdf=pbkdf2", "--pbkdf-force-iterations=1000"])
            .arguments(&["--cipher=aes-xts-plain64", "--key-size=512", "--uuid", &self.osd.to_string()])
            .argument(disk)
            .run()?;
        cryptsetup("open").argument(disk).argument(mapping_name(self.osd)).run()?;
        Ok(mapped_device(self.osd))
    }
}

/// Locks the disk of an OSD, if it is unlocked.
pub(super) fn lock(osd: Uuid) -> Result<(), CephError> {
    if mapped_device(osd).exists() {
        ToolCall::new("cryptsetup", &["close", &mapping_name(osd)]).run()?;
    }
    Ok(())
}

/// Returns whether the monitors' store, which has these entries, holds a key for the disk of an OSD.
pub(super) fn is_encrypted(osd: Uuid, entries: &[String]) -> bool {
    entries.contains(&format!("dm-crypt/osd/{osd}/luks"))
}
