//! The TPM that belongs to a boot volume (`docs/design/instances.md`).
//!
//! ```text
//!   saved copy, with the volume ── check_out, before each start ──> working copy, in libvirt's directory
//!   (encrypted)                 <───── save_changes, each second ─── (swtpm writes it, encrypted if the volume is)
//! ```
//!
//! Each check-out puts a new lease id into both copies. While they agree, the working copy is the newer one. A rollback, another
//! host or another instance changes the saved id, and so invalidates a working copy without having to reach it.
//!
//! Invariants: a TPM is manufactured only for a volume that never had one; its state and the UEFI variables are always saved and
//! restored together, because the secrets in it are sealed to the Secure Boot keys.

use super::volumes::Volumes;
use super::{DiskError, uefi_variables};
use crate::desired::TpmState;
use crate::firmware::secure_uefi_of_this_host;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use saved_copy::SavedCopy;
use sha2::{Digest as _, Sha256};
use uuid::Uuid;
use working_copy::{Lease, WorkingCopy};

mod encrypted_file;
mod manufacture;
mod saved_copy;
pub(crate) mod working_copy;

impl TpmState {
    /// Takes the variables from the saved copy if the guest's own store is missing.
    fn or_variables_of(self, saved: Option<SavedCopy>) -> Self {
        match saved.filter(|_| self.uefi_variables.is_empty()) {
            Some(saved) => Self { state: self.state, ..saved.state },
            None => self,
        }
    }

    fn digest(&self) -> String {
        STANDARD.encode(Sha256::new_with_prefix(&self.state).chain_update(&self.uefi_variables).finalize())
    }
}

/// The TPMs of a host's volumes. Calls block.
#[derive(Debug, Clone, Copy)]
pub struct Tpms<'a> {
    pub(super) volumes: &'a Volumes,
}

impl Tpms<'_> {
    /// Gives a guest that is off the newest state of its boot volume's TPM. Manufactures a TPM unless one `exists`.
    pub(crate) fn check_out(
        self,
        guest: Uuid,
        volume: Uuid,
        exists: bool,
        is_encrypted: bool,
    ) -> Result<(), DiskError> {
        let working = self.lock(guest)?;
        let run_dir = self.volumes.data.run_dir(guest);
        let mut state = match self.newest(volume, Some(&working))? {
            Some(state) => state,
            None if exists || self.has_saved_copy(volume)? => return Err(DiskError::TpmLost(volume)),
            None => TpmState::new(&manufacture::new_tpm().map_err(DiskError::TpmNotCreated)?, String::new()),
        };
        let key = self.key(volume)?;
        let mut file = state.file().ok_or(DiskError::TpmLost(volume))?;
        if is_encrypted {
            file = encrypted_file::encrypt(&file, &key).ok_or(DiskError::TpmNotEncrypted(volume))?;
        }
        // The saved copy is written first, so it has the newest state if the agent crashes below.
        let id = Uuid::now_v7();
        self.write(volume, None, &SavedCopy { lease: Some(id), state: state.clone() })?;
        // The earlier lease may be another volume's, which must never receive this state.
        working.release()?;
        working.write(&file).map_err(DiskError::at(&self.volumes.data.swtpm_dir(guest)))?;
        if let Some(firmware) = secure_uefi_of_this_host().filter(|_| !state.uefi_variables.is_empty()) {
            let fits = uefi_variables::replace(&run_dir, &state.uefi_variables, &firmware.variables_template);
            if !fits.map_err(DiskError::at(&run_dir))? {
                return Err(DiskError::TpmLost(volume));
            }
        }
        state.uefi_variables = uefi_variables::read(&run_dir).map_err(DiskError::at(&run_dir))?;
        let key = if is_encrypted { String::new() } else { key.text().to_owned() };
        let lease = Lease { id, volume, key, saved: String::new() };
        // A new TPM has been saved without variables so far.
        self.save(&working, lease, state)
    }

    /// Saves a guest's changes with the volume that its TPM belongs to, if this host `owns` that volume.
    pub(crate) fn save_changes(
        self,
        guest: Uuid,
        owns: impl FnOnce(Uuid) -> bool,
        is_running: impl FnOnce() -> bool,
    ) -> Result<(), DiskError> {
        if !working_copy::lease_file(&self.volumes.data, guest).exists() {
            return Ok(());
        }
        let working = self.lock(guest)?;
        let Some(lease) = working.lease()? else { return Ok(()) };
        // After a restart of the agent, the changes to an encrypted copy wait in it until a controller has sent the key.
        let Some(key) = self.volumes.keys.of_tpm(lease.volume) else { return Ok(()) };
        let Some(state) = working.read(&key)? else { return Ok(()) };
        if state.digest() == lease.saved
            || !owns(lease.volume)
            || self.volumes.driver(lease.volume)?.reload()?.is_none()
        {
            return Ok(());
        }
        // A guest that runs has the only TPM that matters, even if a dying host has overwritten the saved copy.
        let saved = self.read(lease.volume, None)?;
        if saved.as_ref().is_some_and(|saved| saved.lease != Some(lease.id)) && !is_running() {
            return Ok(());
        }
        self.save(&working, lease, state.or_variables_of(saved))
    }

    /// Returns the volume that a guest's working copy belongs to, if it has one.
    pub(crate) fn leased_volume(self, guest: Uuid) -> Result<Option<Uuid>, DiskError> {
        Ok(self
            .lock_all(&[guest])?
            .first()
            .map(WorkingCopy::lease)
            .transpose()?
            .flatten()
            .map(|lease| lease.volume))
    }

    /// Ends the lease of a guest's working copy, so that nothing more is saved from it.
    pub(crate) fn release(self, guest: Uuid) -> Result<(), DiskError> {
        self.lock_all(&[guest])?.iter().try_for_each(WorkingCopy::release)
    }

    /// Saves the newest state for a snapshot, and returns it. `guests` are those that may have a working copy.
    pub(crate) fn take_snapshot(
        self,
        volume: Uuid,
        snapshot: Uuid,
        guests: &[Uuid],
    ) -> Result<Option<TpmState>, DiskError> {
        let Some(state) = self.newest(volume, &self.lock_all(guests)?)? else { return Ok(None) };
        self.write(volume, Some(snapshot), &SavedCopy { lease: None, state: state.clone() })?;
        Ok(Some(state))
    }

    /// Rolls the TPM back to a snapshot. It stays as it is if the snapshot has no intact state, because the current one is the most
    /// likely to unlock the disk.
    pub(crate) fn roll_back(self, volume: Uuid, snapshot: Uuid, guests: &[Uuid]) -> Result<(), DiskError> {
        // Without the locks, a save that is under way could undo the rollback.
        let _working = self.lock_all(guests)?;
        let Some(state) = self.in_snapshot(volume, snapshot)? else {
            tracing::warn!(%volume, %snapshot, "the snapshot has no intact TPM state; the volume keeps its current TPM");
            return Ok(());
        };
        self.replace(volume, state)
    }

    /// Returns the state that was saved for a snapshot, if there is an intact one.
    pub(crate) fn in_snapshot(self, volume: Uuid, snapshot: Uuid) -> Result<Option<TpmState>, DiskError> {
        Ok(self.read(volume, Some(snapshot))?.map(|saved| saved.state))
    }

    /// Sets the state of a volume's TPM, which invalidates all working copies.
    pub(crate) fn replace(self, volume: Uuid, state: TpmState) -> Result<(), DiskError> {
        self.write(volume, None, &SavedCopy { lease: None, state })
    }

    /// Returns the state in the working copy that holds the volume's lease, or else the saved one.
    fn newest<'w>(
        self,
        volume: Uuid,
        working: impl IntoIterator<Item = &'w WorkingCopy>,
    ) -> Result<Option<TpmState>, DiskError> {
        let saved = self.read(volume, None)?;
        for copy in working {
            if let Some(lease) = copy.lease()?.filter(|lease| lease.volume == volume)
                && saved.as_ref().is_none_or(|saved| saved.lease == Some(lease.id))
                && let Some(state) = copy.read(&self.key(volume)?)?
            {
                return Ok(Some(state.or_variables_of(saved)));
            }
        }
        Ok(saved.map(|saved| saved.state))
    }

    fn save(self, working: &WorkingCopy, lease: Lease, state: TpmState) -> Result<(), DiskError> {
        // After a power cut, the working copy must not be older than the saved one.
        working.sync()?;
        let saved = state.digest();
        self.write(lease.volume, None, &SavedCopy { lease: Some(lease.id), state })?;
        working.set_lease(&Lease { saved, ..lease })
    }

    /// Locks a guest's working copy. Its lease provides the key if no controller has been reached since the agent started.
    fn lock(self, guest: Uuid) -> Result<WorkingCopy, DiskError> {
        let working = WorkingCopy::lock(&self.volumes.data, guest)?;
        if let Some(lease) = working.lease()?
            && self.volumes.keys.of_tpm(lease.volume).is_none()
            && let Some(key) = crate::keys::VolumeKey::from_text(&lease.key)
        {
            self.volumes.keys.learn_tpm(lease.volume, key);
        }
        Ok(working)
    }

    fn lock_all(self, guests: &[Uuid]) -> Result<Vec<WorkingCopy>, DiskError> {
        let has_lease = |guest: &&Uuid| working_copy::lease_file(&self.volumes.data, **guest).exists();
        guests.iter().filter(has_lease).map(|guest| self.lock(*guest)).collect()
    }
}
