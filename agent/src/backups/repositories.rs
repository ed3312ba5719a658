//! Opens backup repositories from the leader's description, and classifies their errors.

use super::Backups;
use crate::disk::DiskError;
use rempart_backup_repository::key::{Identity, KEY_BYTES, Recipient};
use rempart_backup_repository::location::{Credentials, InvalidLocation, Location};
use rempart_backup_repository::seal::HostKeys;
use rempart_backup_repository::{
    Archive, Generation, Repository, RepositoryError, Retention, Store, StoreError,
};
use rempart_proto::backup::v1 as wire;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::Duration;
use uuid::Uuid;

/// Failure of a backup task.
#[derive(Debug, thiserror::Error)]
pub(super) enum BackupError {
    /// The leader sent an invalid task.
    #[error("{0}")]
    Invalid(&'static str),
    /// The backup location is invalid.
    #[error(transparent)]
    Location(#[from] InvalidLocation),
    /// The target directory is on the disk whose loss the backup should survive.
    #[error(
        "{0} is on the same disk as the volumes or the system: check that it is mounted. Backups there would be lost with this \
         host; for a trial, set sameDisk on the backup target"
    )]
    SameDisk(String),
    /// An error from the backup repository.
    #[error(transparent)]
    Repository(#[from] RepositoryError),
    /// An I/O error on the volume file.
    #[error("volume I/O failed: {0}")]
    Volume(io::Error),
    /// The snapshot is larger than controllers that know only format 1 have recorded.
    #[error("the volume grew before its snapshot was taken")]
    VolumeGrew,
    /// A tenant's bucket was slow enough to delay other tenants, or a probe timed out.
    #[error("the backup target is too slow")]
    TooSlow,
    /// A call to the leader failed.
    #[error("request to the leader failed: {0}")]
    Controllers(String),
}

impl From<StoreError> for BackupError {
    fn from(error: StoreError) -> Self {
        Self::Repository(error.into())
    }
}

impl BackupError {
    /// Converts the error to a message for the tenant and a detail for operators.
    pub(super) fn failure(&self, of_tenant: bool) -> wire::Failure {
        if of_tenant
            && matches!(self, Self::Location(_) | Self::TooSlow | Self::Repository(RepositoryError::Store(_)))
        {
            let why: String =
                self.to_string().chars().filter(|letter| !letter.is_control()).take(700).collect();
            let message =
                format!("Your bucket cannot be used; check its endpoint, region and access key: {why}");
            return wire::Failure { reason: "BucketUnavailable".to_owned(), message, detail: String::new() };
        }
        let (reason, message) = match self {
            Self::Volume(_) | Self::Repository(RepositoryError::Disk(_)) => {
                ("VolumeUnreadable", "The volume's data is currently unreadable.")
            }
            Self::VolumeGrew => (
                "VolumeGrown",
                "The volume grew after the backup was requested. The backup continues when the installation's upgrade is complete; \
                 or delete it and create another one.",
            ),
            Self::Repository(RepositoryError::Damaged { .. }) => {
                ("BackupDamaged", "The stored backup is damaged. An operator must investigate.")
            }
            _ => (
                "BackupTargetUnavailable",
                "The backup target is currently unreachable or unusable. An operator must investigate.",
            ),
        };
        wire::Failure { reason: reason.to_owned(), message: message.to_owned(), detail: self.to_string() }
    }

    /// Describes a failed probe to the owner of the target or bucket.
    pub(super) fn probe_failure(&self, of_tenant: bool) -> wire::Failure {
        if of_tenant {
            return self.failure(true);
        }
        let message = "A host cannot use this backup target. Check the endpoint, region and access key of a bucket, or the mount \
                       and free space of a directory.";
        wire::Failure {
            reason: "BackupTargetUnavailable".to_owned(),
            message: message.to_owned(),
            detail: self.to_string(),
        }
    }

    pub(super) fn into_disk_error(self, path: &Path) -> DiskError {
        match self {
            Self::Volume(cause) | Self::Repository(RepositoryError::Disk(cause)) => {
                DiskError::Io { path: path.to_path_buf(), cause }
            }
            damaged @ Self::Repository(RepositoryError::Damaged { .. }) => {
                DiskError::BackupDamaged(damaged.to_string())
            }
            other => DiskError::RestoreFailed(other.to_string()),
        }
    }
}

/// Runs `work`, with a timeout for tenants' buckets of ten minutes plus one second per 4 MiB.
pub(super) async fn with_timeout<T>(
    of_tenant: bool,
    size_bytes: u64,
    work: impl Future<Output = Result<T, BackupError>>,
) -> Result<T, BackupError> {
    let limit = if of_tenant { Duration::from_secs(600 + (size_bytes >> 22)) } else { Duration::MAX };
    tokio::time::timeout(limit, work).await.unwrap_or(Err(BackupError::TooSlow))
}

pub(super) fn uid(text: &str) -> Result<Uuid, BackupError> {
    Uuid::try_parse(text).map_err(|_| BackupError::Invalid("the leader sent an invalid uid"))
}

fn key(bytes: &[u8]) -> Result<[u8; KEY_BYTES], BackupError> {
    bytes.try_into().map_err(|_| BackupError::Invalid("the leader sent a key of the wrong length"))
}

pub(super) fn generation(generation: Option<&wire::Generation>) -> Result<Option<Generation>, BackupError> {
    let Some(wire::Generation { started_unix_ms, backup_uid }) = generation else { return Ok(None) };
    Ok(Some(Generation { started_unix_ms: *started_unix_ms, backup: uid(backup_uid)? }))
}

pub(super) fn retention(retention: &wire::Retention) -> Result<Retention, BackupError> {
    let all = |all: &[wire::Generation]| {
        all.iter().filter_map(|one| generation(Some(one)).transpose()).collect::<Result<Vec<_>, _>>()
    };
    Ok(Retention {
        live: all(&retention.live)?,
        protected: all(&retention.protected)?,
        doomed: all(&retention.doomed)?,
        horizon_unix_ms: retention.horizon_unix_ms,
    })
}

/// Opens a target or bucket. A directory must not be on the disk of the system, of the volumes, or of `volume`.
pub(super) fn open_location(
    place: Option<&wire::Place>,
    volume: Option<Uuid>,
    host: &Backups,
) -> Result<Store, BackupError> {
    let place = place.ok_or(BackupError::Invalid("the leader specified no backup location"))?;
    let non_empty = |text: &str| (!text.is_empty()).then(|| text.to_owned());
    let credentials = (!place.access_key_id.is_empty() || !place.secret_access_key.is_empty())
        .then(|| Credentials::new(&place.access_key_id, &place.secret_access_key));
    let (endpoint, region) = (non_empty(&place.endpoint), non_empty(&place.region));
    let mut found =
        Location::parse(&place.place, endpoint.as_deref(), region.as_deref(), credentials.transpose()?)?;
    if let Location::Bucket(bucket) = &mut found {
        bucket.authority = non_empty(&place.ca_certificate);
    }
    if let Location::Directory(directory) = &found
        && !place.same_disk
    {
        let device = |path: &Path| std::fs::metadata(path).map(|metadata| metadata.dev());
        // An unmounted mount point is just an empty directory on the system disk.
        let file = volume.map(|volume| host.volumes.data.volume_file(volume));
        let mut own = [host.volumes.data.volumes_dir(), "/".into()].into_iter().chain(file);
        if device(directory)
            .ok()
            .is_some_and(|target_device| own.any(|own| device(&own).ok() == Some(target_device)))
        {
            return Err(BackupError::SameDisk(place.place.clone()));
        }
    }

    let store = if place.of_tenant {
        let gateway =
            place.gateway_addresses.iter().filter_map(|address| address.parse::<std::net::IpAddr>().ok());
        Store::open_untrusted(
            &found,
            &Vec::from_iter(gateway.map(Into::into).chain(host.bucket_networks.iter().copied())),
        )
    } else {
        Store::open(&found)
    };
    Ok(store?)
}

/// Returns the store of a volume's repository within the backup location, and the volume's uid.
fn locate(repository: &wire::Vault, host: &Backups) -> Result<(Store, Uuid), BackupError> {
    let (workspace, volume) = (uid(&repository.workspace_uid)?, uid(&repository.volume_uid)?);
    let store = open_location(repository.place.as_ref(), Some(volume), host)?
        .subtree(&format!("{workspace}/{volume}"));
    Ok((store, volume))
}

fn host_keys(repository: &wire::Vault) -> Result<HostKeys, BackupError> {
    Ok(HostKeys { recipient: Recipient(key(&repository.recipient)?), secret: key(&repository.secret)? })
}

/// Opens a repository for writing and checking.
pub(super) async fn open(
    repository: Option<&wire::Vault>,
    host: &Backups,
) -> Result<(Repository, Uuid), BackupError> {
    let repository = repository.ok_or(BackupError::Invalid("the leader specified no backup repository"))?;
    let (store, volume) = locate(repository, host)?;
    if repository.key_destroyed {
        return Ok((Repository::without_key(store), volume));
    }
    Ok((Repository::open(store, volume, &host_keys(repository)?).await?, volume))
}

/// Opens a repository for a restore.
pub(super) async fn open_archive(
    opened: &wire::OpenResponse,
    host: &Backups,
) -> Result<Archive, BackupError> {
    let repository =
        opened.vault.as_ref().ok_or(BackupError::Invalid("the leader specified no backup repository"))?;
    let (store, volume) = locate(repository, host)?;
    let private = Identity::from_bytes(key(&opened.private_key)?);
    Ok(Archive::with_volume_key(store, volume, &host_keys(repository)?, private).await?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::execute::ActionError;
    use crate::report::failure::of_error;

    #[test]
    fn restore_errors_distinguish_retryable_failures() {
        let damaged = RepositoryError::Damaged {
            path: "chunks/x".to_owned(),
            why: "its authentication tag is invalid",
        };
        let other_key = RepositoryError::OtherKey("x".to_owned());
        for (error, reason) in [(damaged, "BackupDamaged"), (other_key, "RestoreFailed")] {
            let error = BackupError::from(error).into_disk_error(Path::new("x"));
            assert_eq!(of_error(&ActionError::Disk(error)).reason, reason);
        }
    }
}
