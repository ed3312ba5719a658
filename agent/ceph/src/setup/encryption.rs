//! Encrypts the disk of a new OSD with LUKS.
//!
//! The passphrase is stored twice:
//!
//! - In the monitors' store, sealed to the OSD's server and to its TPM, if it has one. That server has a *lockbox* user that may read
//!   this one entry. The script `encrypted-osd-disk` keeps the disk unlocked while the OSD runs.
//! - In the disk's header, encrypted to the recovery key. The recovery kit therefore opens a disk that has outlived its server and
//!   all monitors.

use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rempart_backup_repository::age::AgeEncryptor;
use rempart_backup_repository::key::Recipient;
use serde_json::json;
use uuid::Uuid;

use super::report;
use crate::error::refuse;
use crate::keyring::CephxKey;
use crate::tool::ToolCall;
use crate::{CephError, files};

/// The file in the agent's data directory that has the public half of the recovery key.
pub const RECOVERY_RECIPIENT_FILE: &str = "recovery-recipient";
const RECIPIENT_TIMEOUT: Duration = Duration::from_secs(90);

/// The means with which this server protects the passphrases of its disks.
pub(super) struct Encryption {
    recovery: Recipient,
    has_tpm: bool,
}

/// The keys of an encrypted disk. It has no `Debug`, so that they cannot be logged.
pub(super) struct DiskKeys {
    osd: Uuid,
    passphrase: String,
    pub(super) lockbox: CephxKey,
    /// The passphrase as a credential of systemd, for the monitors.
    pub(super) sealed: String,
    /// The passphrase as an age file, for the disk's header.
    spare: Vec<u8>,
}

impl Encryption {
    /// Refuses a server that cannot encrypt a disk.
    pub(super) fn prepare(data_dir: &Path) -> Result<Encryption, CephError> {
        if !Path::new("/dev/mapper/control").exists() {
            refuse!(
                "new disks are encrypted, but this server has no device mapper; load it with modprobe dm-crypt, or pass \
                 --no-encryption to store tenants' data in clear text"
            );
        }
        ToolCall::new("cryptsetup", &["--version"]).run()?;
        let recovery = await_recipient(&data_dir.join(RECOVERY_RECIPIENT_FILE))?;
        let encryption = Encryption { recovery, has_tpm: Path::new("/dev/tpmrm0").exists() };
        if !encryption.has_tpm {
            report("This server has no TPM, so its system disk can reveal its data disks. Continuing");
        } else if let Err(error) = encryption.seal("probe") {
            refuse!(
                "cannot seal a key with this server's TPM ({error}); run apt install tpm2-tools, or else repair or disable the \
                 TPM in the firmware"
            );
        }
        Ok(encryption)
    }

    fn seal(&self, passphrase: &str) -> Result<String, CephError> {
        let key = if self.has_tpm { "--with-key=host+tpm2" } else { "--with-key=host" };
        // A key that depended on measurements of the boot would be lost with an update of the firmware.
        let arguments = ["encrypt", "--name=ceph-osd", key, "--tpm2-pcrs=", "-", "-"];
        ToolCall::new("systemd-creds", &arguments).input(passphrase).run()
    }

    pub(super) fn generate_keys(&self, osd: Uuid) -> Result<DiskKeys, CephError> {
        let passphrase = hex::encode(rand::random::<[u8; 32]>());
        let spare = AgeEncryptor::begin(std::slice::from_ref(&self.recovery), Vec::new())
            .and_then(|mut file| file.write_all(passphrase.as_bytes()).and_then(|()| file.finish()))
            .map_err(CephError::at(RECOVERY_RECIPIENT_FILE))?;
        let lockbox = CephxKey::generate(format!("client.osd-lockbox.{osd}"))?;
        Ok(DiskKeys { osd, sealed: self.seal(&passphrase)?, passphrase, lockbox, spare })
    }
}

/// Reads the public half of the recovery key. An agent that has just joined may not have received it yet.
fn await_recipient(path: &Path) -> Result<Recipient, CephError> {
    if !path.exists() {
        report("Waiting for the agent to reach the controllers");
    }
    let deadline = Instant::now() + RECIPIENT_TIMEOUT;
    loop {
        match fs::read_to_string(path).unwrap_or_default().parse() {
            Ok(recipient) => return Ok(recipient),
            Err(_) if Instant::now() < deadline => std::thread::sleep(Duration::from_secs(1)),
            Err(_) => refuse!(
                "the recovery kit must be able to open new disks, but the agent has not received its public key; check with \
                 rempart status that the controllers are upgraded and this host is connected, then repeat this command"
            ),
        }
    }
}

fn mapping_name(osd: Uuid) -> String {
    format!("ceph-osd-{osd}")
}

fn mapped_device(osd: Uuid) -> PathBuf {
    Path::new("/dev/mapper").join(mapping_name(osd))
}

impl DiskKeys {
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
        let token =
            json!({ "type": "rempart-recovery", "keyslots": ["0"], "age": STANDARD.encode(&self.spare) });
        ToolCall::new("cryptsetup", &["token", "import", "--token-id=0"])
            .argument(disk)
            .input(token.to_string())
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
