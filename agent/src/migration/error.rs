//! The causes for which a step of a migration can fail.

use super::files::FileRole;
use crate::desired::Object;
use crate::execute::ActionError;
use std::error::Error;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use uuid::Uuid;

/// A failed step of a migration. The messages are for operators.
#[derive(Debug, thiserror::Error)]
pub(super) enum MigrationError {
    #[error(transparent)]
    Action(ActionError),
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("the target's agent is too old; upgrade it, which does not interrupt its guests")]
    TargetTooOld,
    #[error("this host no longer has the key of {0}; its tenant must unlock it again")]
    VolumeLocked(String),
    /// The step must be repeated once something else has happened.
    #[error("waiting for {0}")]
    Waiting(&'static str),

    // The connection between the hosts.
    #[error("migration-address is not set")]
    NoListenAddress,
    #[error("cannot listen on {0}: {1}; set migration-address to a free port of this host")]
    CannotListen(SocketAddr, io::Error),
    #[error("the target has no address")]
    NoTargetAddress,
    #[error("cannot connect to the target at {0}: {1}; allow this port between hosts")]
    CannotConnect(SocketAddr, Box<dyn Error + Send + Sync>),
    #[error("the target closed the connection")]
    ConnectionClosed,
    #[error("the connection to the target failed: {0}")]
    ConnectionFailed(io::Error),
    #[error("on the target: {0}")]
    OnTarget(String),
    #[error("this host expects no migration from that peer")]
    UnexpectedPeer,
    #[error("it does not expect this migration")]
    UnexpectedMigration,
    #[error("no guest is being migrated")]
    NotLive,

    // The source and its guest.
    #[error("the migration was cancelled")]
    Cancelled,
    #[error("the guest has started or stopped since the request")]
    PowerChanged,
    #[error("the guest has stopped")]
    GuestStopped,
    #[error("the guest has the unknown disk {0}; stop the instance first")]
    UnknownDisk(String),
    #[error(
        "{volume} is in use by the guest of {guest}; attach it to that instance again, or stop that guest"
    )]
    VolumeOfOtherGuest { volume: String, guest: String },
    #[error("the source has too little disk space for the guest's writes; free some, or migrate cold")]
    NoSpaceForOverlays,
    #[error("{0}")]
    InvalidDefinition(Box<dyn Error + Send + Sync>),
    #[error("libvirt gave up at the last moment")]
    LibvirtGaveUp,
    #[error("the call of libvirt panicked")]
    LibvirtPanicked,
    #[error("libvirt ended the migration without the target's confirmation")]
    Unconfirmed,
    #[error("the transfer made no progress for two minutes")]
    Stalled,
    #[error(
        "the guest writes to its volumes faster than they are copied; allow more bandwidth, or migrate cold"
    )]
    WritesTooFast,

    // The target and the files that it receives.
    #[error("it has no valid desired state for {0}")]
    NoDesiredState(Object),
    #[error("the source offers other volumes than the controllers named")]
    UnexpectedVolumes,
    #[error("{0:?} is not a file of this migration")]
    UnexpectedFile(Box<FileRole>),
    #[error("volume {0} has an unexpected base image")]
    UnexpectedBaseImage(Uuid),
    #[error("volume {0} can enter a storage pool only unlocked and without snapshots")]
    CannotEnterPool(Uuid),
    #[error("volume {0} is missing on the target")]
    MissingOnTarget(Uuid),
    #[error("volume {0} is missing in its storage pool")]
    MissingInPool(Uuid),
    #[error("not enough disk space in {directory}: {needed_mib} MiB needed, {free_mib} MiB free")]
    NoSpace { directory: PathBuf, needed_mib: u64, free_mib: u64 },
}

impl<E: Into<ActionError>> From<E> for MigrationError {
    fn from(error: E) -> Self {
        Self::Action(error.into())
    }
}

pub(super) type Result<T, E = MigrationError> = std::result::Result<T, E>;
