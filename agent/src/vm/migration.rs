//! The hypervisor's part in a live migration. Only libvirt implements it.

use super::{GuestDisk, HypervisorError};
use uuid::Uuid;

/// The operations of a live migration's source and target. Calls block.
pub trait Migrator: Send + Sync + 'static {
    /// Returns the user and group that QEMU runs as.
    fn qemu_owner(&self) -> Result<(u32, u32), HypervisorError>;
    /// Redirects a running guest's writes to existing overlays, all at once. Each disk's source is its overlay.
    fn use_overlays(&self, uuid: Uuid, disks: &[GuestDisk]) -> Result<(), HypervisorError>;
    /// Returns the definition with which a running guest can continue elsewhere, in the hypervisor's format.
    fn migratable_definition(&self, uuid: Uuid) -> Result<String, HypervisorError>;
    /// Sends a running guest, and leaves it paused on the target. Has no timeout; [`Migrator::abort`] ends it.
    fn send(&self, uuid: Uuid, request: &SendRequest) -> Result<(), HypervisorError>;
    /// Returns the progress of a guest's migration; `None` if it has none.
    fn progress(&self, uuid: Uuid) -> Result<Option<SendProgress>, HypervisorError>;
    /// Sets the longest pause at which the migration may end.
    fn allow_pause(&self, uuid: Uuid, milliseconds: u64) -> Result<(), HypervisorError>;
    /// Asks a guest's migration to end. Does nothing if it has none.
    fn abort(&self, uuid: Uuid) -> Result<(), HypervisorError>;
    /// Completes the cancellation of a guest's migration if that hangs with the guest paused. Does nothing otherwise.
    fn complete_cancellation(&self, uuid: Uuid);
}

/// The parameters of [`Migrator::send`]. The sockets' paths are those that the hypervisor service sees, on both hosts.
#[derive(Debug, Clone)]
pub struct SendRequest {
    /// The guest's definition on the target.
    pub definition: String,
    /// The socket that leads to the target's hypervisor service.
    pub control_socket: String,
    /// The socket for the guest's memory.
    pub memory_socket: String,
    /// The socket for its disks.
    pub disks_socket: String,
    /// The disks whose overlays are copied ("vda").
    pub disks: Vec<String>,
    /// The bandwidth limit in MiB per second.
    pub bandwidth_mib: Option<u32>,
    /// Whether the guest is paused while its memory is sent. It still runs while its disks are copied.
    pub pauses_guest: bool,
}

/// The progress of a live migration.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SendProgress {
    /// Bytes of memory and disks sent.
    pub sent_bytes: u64,
    /// Bytes that are left, unless the guest writes more.
    pub remaining_bytes: u64,
    /// Number of passes over the guest's memory.
    pub passes: u64,
}
