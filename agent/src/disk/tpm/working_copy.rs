//! The files on this host from which a guest runs: swtpm's state in libvirt's directory, and the UEFI variables.
//!
//! swtpm replaces its file by renaming, so a reader never sees a partial one. It does not sync, so a power cut can leave one.
//! swtpm's user owns the file's directory, so links there are never followed.

use super::encrypted_file;
use crate::desired::TpmState;
use crate::disk::{DiskError, uefi_variables};
use crate::durable::{self, or_missing};
use crate::keys::VolumeKey;
use crate::layout::DataDir;
use crate::serial_log::open;
use rempart_image_format::tpm_state;
use serde::{Deserialize, Serialize};
use std::fs::{self, DirBuilder, File};
use std::io::{self, Read as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use uuid::Uuid;

/// The name that swtpm gives the state of a TPM 2.0.
pub(super) const FILE_NAME: &str = "tpm2-00.permall";

/// The record that ties a working copy to a volume.
#[derive(Serialize, Deserialize)]
pub(super) struct Lease {
    /// The id that the saved copy has for as long as this working copy is valid.
    pub(super) id: Uuid,
    pub(super) volume: Uuid,
    /// The key of the saved copies, with which the guest can start while no controller is reachable. It is empty for an
    /// encrypted volume, whose guest needs the controllers anyway.
    pub(super) key: String,
    /// The digest of the state that was saved last.
    pub(super) saved: String,
}

/// A guest's working copy, which need not exist. It is locked against the agent's other threads until it is dropped.
pub(super) struct WorkingCopy {
    run_dir: PathBuf,
    state_file: PathBuf,
    lease_file: PathBuf,
    lock: File,
}

/// Returns the path of swtpm's state file for a guest.
pub(crate) fn state_file(data: &DataDir, guest: Uuid) -> PathBuf {
    data.swtpm_dir(guest).join("tpm2").join(FILE_NAME)
}

/// Returns the path of a guest's lease.
pub(crate) fn lease_file(data: &DataDir, guest: Uuid) -> PathBuf {
    data.run_dir(guest).join("tpm-lease.json")
}

/// Creates the directories of a state file. libvirt hands the innermost one to swtpm's user, and manufactures no TPM if it exists.
pub(crate) fn create_directories(state_file: &Path) -> io::Result<()> {
    let directory = durable::parent(state_file)?;
    DirBuilder::new().recursive(true).mode(0o711).create(durable::parent(directory)?)?;
    DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
    directory.ancestors().skip(1).take(2).try_for_each(durable::sync_directory)
}

/// Deletes swtpm's state for a guest, which libvirt keeps when it undefines the domain.
pub(crate) fn delete(data: &DataDir, guest: Uuid) -> io::Result<()> {
    or_missing(fs::remove_dir_all(data.swtpm_dir(guest))).map(drop)
}

/// Moves swtpm's state for an orphan into its run directory, with which it is quarantined.
pub(crate) fn move_to_run_dir(data: &DataDir, guest: Uuid) -> io::Result<()> {
    let run_dir = data.run_dir(guest);
    if let Some(file) = read_file(&state_file(data, guest))?.filter(|_| run_dir.exists()) {
        durable::replace(&run_dir.join(FILE_NAME), &file)?;
    }
    delete(data, guest)
}

/// Reads a plain state file. Returns `None` if it is missing or incomplete.
pub(super) fn read_complete(path: &Path) -> io::Result<Option<Vec<u8>>> {
    Ok(read_file(path)?.filter(|bytes| tpm_state::is_complete(bytes)))
}

fn read_file(path: &Path) -> io::Result<Option<Vec<u8>>> {
    let Some(file) = or_missing(open(path, false))? else { return Ok(None) };
    let mut bytes = Vec::new();
    file.take(2 * tpm_state::MAX_BYTES as u64).read_to_end(&mut bytes)?;
    Ok(Some(bytes))
}

impl WorkingCopy {
    pub(super) fn lock(data: &DataDir, guest: Uuid) -> Result<Self, DiskError> {
        let run_dir = data.run_dir(guest);
        let lock = File::open(&run_dir).and_then(|directory| directory.lock().map(|()| directory));
        let lock = lock.map_err(DiskError::at(&run_dir))?;
        Ok(Self { run_dir, state_file: state_file(data, guest), lease_file: lease_file(data, guest), lock })
    }

    pub(super) fn lease(&self) -> Result<Option<Lease>, DiskError> {
        let text = or_missing(fs::read(&self.lease_file)).map_err(DiskError::at(&self.lease_file))?;
        Ok(text.and_then(|text| serde_json::from_slice(&text).ok()))
    }

    pub(super) fn set_lease(&self, lease: &Lease) -> Result<(), DiskError> {
        let write = || durable::replace(&self.lease_file, &serde_json::to_vec(lease)?);
        write().map_err(DiskError::at(&self.lease_file))
    }

    /// Deletes the lease, which makes the files meaningless.
    pub(super) fn release(&self) -> Result<(), DiskError> {
        durable::remove(&self.lease_file).map_err(DiskError::at(&self.lease_file))
    }

    /// Returns the state, unless it is missing or damaged. `key` is that of the leased volume's TPM.
    pub(super) fn read(&self, key: &VolumeKey) -> Result<Option<TpmState>, DiskError> {
        let mut file = read_file(&self.state_file).map_err(DiskError::at(&self.state_file))?;
        if let Some(encrypted) = file.take_if(|file| encrypted_file::is_encrypted(file)) {
            file = encrypted_file::decrypt(&encrypted, key);
        }
        let Some(file) = file.filter(|file| tpm_state::is_complete(file)) else { return Ok(None) };
        let variables = uefi_variables::read(&self.run_dir).map_err(DiskError::at(&self.run_dir))?;
        Ok(Some(TpmState::new(&file, variables)))
    }

    /// Replaces swtpm's state file. The guest must be off.
    pub(super) fn write(&self, file: &[u8]) -> io::Result<()> {
        create_directories(&self.state_file)?;
        // The file is written in the directory above, which belongs to root.
        let directory = durable::parent(&self.state_file)?;
        let written = directory.with_file_name(FILE_NAME);
        durable::replace(&written, file)?;
        fs::rename(written, &self.state_file)?;
        durable::sync_directory(directory)
    }

    /// Makes the latest changes of swtpm and of the firmware durable.
    pub(super) fn sync(&self) -> Result<(), DiskError> {
        for path in [&self.state_file, &self.run_dir.join(uefi_variables::FILE)] {
            let sync = || {
                open(path, false)?.sync_all().and_then(|()| durable::sync_directory(durable::parent(path)?))
            };
            or_missing(sync()).map_err(DiskError::at(path))?;
        }
        Ok(())
    }
}

impl Drop for WorkingCopy {
    /// Unlocks explicitly. Closing the directory is not enough: a forked child shares it until it calls exec.
    fn drop(&mut self) {
        _ = self.lock.unlock();
    }
}
