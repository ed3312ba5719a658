//! Reads the root key from a cluster directory, and changes its protection there.
//!
//! `root.key` takes precedence over `root.wrapped`. A change of the protection therefore takes effect when it creates or deletes
//! that file, and an operator can start a controller by putting a copy back.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, lchown};
use std::time::SystemTime;

use rempart_api::cluster::RootKeyReport;
use rempart_backup_repository::key::Identity;
use rempart_key_wrapping::{KeyService, Tpm};
use rempart_mutual_tls::file::{write_public, write_secret};

use super::wrapped::Content;
use super::{Protection, RootKey, ServiceKey, WrappedKey, block_on, socket};
use crate::pki::cluster_dir::{CA_KEY, KEY, ROOT_KEY};
use crate::pki::{ClusterDir, PkiError};

pub(in crate::pki) const WRAPPED_KEY: &str = "root.wrapped";
/// An empty file that keeps a controller from using its TPM.
const NO_TPM: &str = "no-tpm";

/// An operator's change of the protection.
#[derive(Debug)]
pub struct ProtectionChange {
    /// The key service from now on.
    pub service: ServiceChange,
    /// Whether to leave the server's TPM out.
    pub refuses_tpm: bool,
    /// The key of a recovery kit. It opens the root key if nothing else does, and proves that the operator has a kit.
    pub recovery_key: Option<Identity>,
}

/// The key service after a change.
#[derive(Debug)]
pub enum ServiceChange {
    /// The present one, if any.
    Keep,
    /// This one.
    Use(Box<KeyService>),
    /// None.
    Remove,
}

/// The state of the root key's files, by which a change is noticed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct KeyFiles {
    pub(super) has_clear_key: bool,
    /// The time at which `root.wrapped` was written, if it exists.
    pub(super) wrapped_at: Option<SystemTime>,
    pub(super) refuses_tpm: bool,
}

impl KeyFiles {
    pub(super) fn is_wrapped(self) -> bool {
        !self.has_clear_key && self.wrapped_at.is_some()
    }
}

impl ClusterDir {
    /// Returns the root key. A wrapped one comes from this server's running controller if there is one, which works during an
    /// outage of the key service. Blocks.
    ///
    /// # Errors
    /// When it cannot be read or unwrapped.
    pub fn root_key(&self) -> Result<RootKey, PkiError> {
        if let Some(root) = self.root.get() {
            return Ok(root.clone());
        }
        if !self.key_files().is_wrapped() {
            return RootKey::parse(&self.secret(ROOT_KEY)?)
                .map_err(|why| self.invalid_content(ROOT_KEY, why));
        }
        let root = block_on(async {
            match socket::exchange(self, None).await {
                Ok(Some(root)) => Ok(root),
                _ => self.wrapped_key()?.open().await,
            }
        })?;
        self.keep_root_key(root)
    }

    /// Returns the root key, for which it needs neither the TPM nor the key service.
    ///
    /// # Errors
    /// When the recovery key is that of another cluster.
    pub fn root_key_from(&self, recovery_key: Identity) -> Result<RootKey, PkiError> {
        if self.key_files().is_wrapped() {
            return self.keep_root_key(self.wrapped_key()?.open_with_recovery_key(recovery_key)?);
        }
        let root = self.root_key()?;
        if root.sealer().recovery_key().bytes() == recovery_key.bytes() {
            Ok(root)
        } else {
            Err(PkiError::ForeignKit)
        }
    }

    /// Passes the root key to a controller that is waiting for it. Blocks.
    ///
    /// # Errors
    /// When no controller takes it.
    pub fn unlock(&self, root: &RootKey) -> Result<(), PkiError> {
        block_on(async {
            match socket::exchange(self, Some(root)).await {
                Ok(Some(_)) => Ok(()),
                _ => Err(PkiError::NobodyWaits),
            }
        })
    }

    /// Returns the protection of the root key, without testing it.
    ///
    /// # Errors
    /// When `root.wrapped` cannot be read.
    pub fn protection(&self) -> Result<RootKeyReport, PkiError> {
        if self.key_files().is_wrapped() { self.stored_wrapping() } else { Ok(RootKeyReport::default()) }
    }

    /// Keeps a wrapped root key in clear text too, until an operator has fetched the recovery kit. A broken TPM could otherwise end a
    /// new cluster.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn keep_clear_copy(&self) -> Result<(), PkiError> {
        Ok(self.replace_file(ROOT_KEY, Some(format!("{}\n", self.root_key()?.to_text()).as_bytes()))?)
    }

    /// Returns whether the key is in clear text only until an operator has fetched the recovery kit.
    pub fn awaits_kit(&self) -> bool {
        let files = self.key_files();
        files.has_clear_key && files.wrapped_at.is_some()
    }

    /// Returns the `HOST:PORT` of the key service, if the controller connects to one.
    pub fn key_service_endpoint(&self) -> Option<String> {
        self.wrapped_key().ok()?.endpoint
    }

    /// Gets the root key as a starting controller does. Blocks.
    ///
    /// # Errors
    /// The failure that such a controller would meet.
    pub fn test_root_key(&self) -> Result<(), PkiError> {
        block_on(self.load_root_key()).map(drop)
    }

    /// Changes the protection of the root key, also while the controller runs. Blocks.
    ///
    /// # Errors
    /// When the key cannot be read, or the new protection does not work. Nothing has changed then.
    pub fn change_protection(&self, change: ProtectionChange) -> Result<(), PkiError> {
        let seen = self.key_files();
        let root = match change.recovery_key {
            Some(key) => self.root_key_from(key)?,
            None if seen.is_wrapped() => self.root_key()?,
            None => return Err(PkiError::KitNeeded),
        };
        let service = match change.service {
            ServiceChange::Keep => {
                let present = self.service_key().map_err(|error| match error {
                    PkiError::Unwrap(cause) => PkiError::ServiceSettingsLost(cause),
                    error => error,
                })?;
                present.map(|key| key.service)
            }
            ServiceChange::Use(service) => Some(*service),
            ServiceChange::Remove => None,
        };
        let protection = Protection::of_this_server(service, change.refuses_tpm);
        // Only the operator's word lowers the protection, and a missing TPM is not that.
        if !change.refuses_tpm && (protection.service.is_none() || self.stored_wrapping()?.uses_tpm) {
            Tpm::require().map_err(PkiError::WrapWithTpm)?;
        }
        let wrapped = block_on(protection.wrap(&root, None))?;
        self.replace_root_key(seen, &root, wrapped.as_ref(), change.refuses_tpm)
    }

    /// Returns the key service that wraps the root key, if there is one. Blocks.
    pub(crate) fn key_service(&self) -> Result<Option<KeyService>, PkiError> {
        Ok(self.service_key()?.map(|key| key.service))
    }

    /// Returns the time at which the protection of the root key was last written.
    pub(crate) fn wrapped_at(&self) -> Option<SystemTime> {
        self.key_files().wrapped_at
    }

    /// Returns the root key under the key service, if there is one. Blocks.
    pub(in crate::pki) fn service_key(&self) -> Result<Option<ServiceKey>, PkiError> {
        if self.stored_wrapping()?.key_service.is_none() {
            return Ok(None);
        }
        Ok(match block_on(self.wrapped_key()?.content())? {
            Content::Service(key) => Some(*key),
            Content::RootKey(_) => None,
        })
    }

    /// Returns the protection in `root.wrapped`, even if `root.key` exists too.
    ///
    /// # Errors
    /// When that file cannot be read.
    pub fn stored_wrapping(&self) -> Result<RootKeyReport, PkiError> {
        match self.key_files().wrapped_at {
            Some(_) => Ok(self.wrapped_key()?.report()),
            None => Ok(RootKeyReport::default()),
        }
    }

    pub(super) fn key_files(&self) -> KeyFiles {
        KeyFiles {
            has_clear_key: self.file(ROOT_KEY).exists(),
            wrapped_at: fs::metadata(self.file(WRAPPED_KEY)).and_then(|file| file.modified()).ok(),
            refuses_tpm: self.file(NO_TPM).exists(),
        }
    }

    pub(super) fn wrapped_key(&self) -> Result<WrappedKey, PkiError> {
        WrappedKey::parse(&self.secret(WRAPPED_KEY)?)
    }

    /// Reads the root key from its file, and keeps it.
    pub(super) async fn load_root_key(&self) -> Result<RootKey, PkiError> {
        if self.key_files().is_wrapped() {
            self.keep_root_key(self.wrapped_key()?.open().await?)
        } else {
            self.keep_root_key(self.root_key()?)
        }
    }

    /// Keeps `root` in memory for this handle and its clones, if it is this cluster's.
    pub(super) fn keep_root_key(&self, root: RootKey) -> Result<RootKey, PkiError> {
        self.unsealed(CA_KEY, &root.sealer())?;
        Ok(self.root.get_or_init(|| root).clone())
    }

    /// Replaces the stored root key, unless another process has changed its files since they were `seen`.
    pub(super) fn replace_root_key(
        &self,
        seen: KeyFiles,
        root: &RootKey,
        wrapped: Option<&WrappedKey>,
        refuses_tpm: bool,
    ) -> Result<(), PkiError> {
        let lock = File::open(self.path())?;
        lock.lock()?;
        if self.key_files() != seen {
            return Err(PkiError::ConcurrentChange);
        }
        self.write_root_key(root, wrapped, &self.own_key(&root.sealer())?, refuses_tpm)
    }

    /// Writes the root key, and this controller's own key `own`. A thief could pose as the controller with that one, and ask the
    /// others for a recovery kit, so it is sealed whenever the root key is wrapped.
    pub(in crate::pki) fn write_root_key(
        &self,
        root: &RootKey,
        wrapped: Option<&WrappedKey>,
        own: &[u8],
        refuses_tpm: bool,
    ) -> Result<(), PkiError> {
        if refuses_tpm {
            write_public(&self.file(NO_TPM), &[])?;
        } else {
            self.replace_file(NO_TPM, None)?;
        }
        if let Some(wrapped) = wrapped {
            self.replace_file(
                WRAPPED_KEY,
                Some(&serde_json::to_vec_pretty(wrapped).map_err(io::Error::from)?),
            )?;
            self.replace_file(KEY, Some(&root.sealer().seal_file(KEY, own)))?;
            self.replace_file(ROOT_KEY, None)?;
        } else {
            self.replace_file(ROOT_KEY, Some(format!("{}\n", root.to_text()).as_bytes()))?;
            self.replace_file(KEY, Some(own))?;
            self.replace_file(WRAPPED_KEY, None)?;
        }
        Ok(())
    }

    /// Replaces a file atomically with `successor`, or deletes it, and then overwrites its former blocks.
    fn replace_file(&self, name: &str, successor: Option<&[u8]>) -> io::Result<()> {
        let path = self.file(name);
        let former = File::options().write(true).open(&path);
        if let Some(bytes) = successor {
            let staged = path.with_added_extension("new");
            write_secret(&staged, bytes)?;
            // Root runs the commands, but the service's account must read the file.
            if rustix::process::geteuid().is_root() {
                lchown(&staged, Some(fs::metadata(self.path())?.uid()), None)?;
            }
            fs::rename(&staged, &path)?;
        } else if path.exists() {
            fs::remove_file(&path)?;
        }
        File::open(self.path())?.sync_all()?;
        // A file that still has a name is an operator's copy, or the target of a link.
        if let Ok(mut former) = former
            && let metadata = former.metadata()?
            && metadata.nlink() == 0
        {
            former.write_all(&vec![0; usize::try_from(metadata.len()).unwrap_or_default()])?;
            former.sync_data()?;
        }
        Ok(())
    }
}
