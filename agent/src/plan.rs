//! Computes the steps from the observed to the desired state. Pure: no I/O, no clock, no state.
//!
//! The plan is recomputed from the world after its steps have run, and every step is idempotent, so after a crash at any point
//! planning simply restarts from the actual state (the tests try every point).
//!
//! ```text
//! volume    PRESENT  FetchImage                            no file, and its image is missing or invalid
//!                    VerifyBase -> CreateVolume            no file
//!                    MergeOverlay                          a migration has left one; before anything else uses the file
//!                    GrowVolume or GrowRunning             too small; a guest that has it open sees the new size at once
//!                    RestoreVolume                         a rollback is requested, and no guest has it open
//!                    VerifyUpload                          all blocks of its upload have arrived
//!                    DropSnapshot, TakeSnapshot            its snapshots differ from the desired ones
//!                    CaptureVolume, then SendCapture       an image is requested, and no guest runs on it
//!           ABSENT   DeleteVolume                          no domain may use it
//! instance  PRESENT  AttachDisk, then DetachDisk           running, and its disks differ from the desired ones
//!                    HotPlugNic, AttachNic -> EnableLink   running, and it lacks a NIC (`plan::hot_plug`)
//!                    FetchImage or VerifyBase, ChangeCd    it lacks its CD (`plan::cd`)
//!                    LimitDisk                             running, and a disk's I/O limits differ
//!                    CreateRunDir -> WriteSeed -> Define   off, volumes ready, or created just before; then power (`plan::power`)
//!                    MarkFirstBoot, before Define          it has a new boot volume, created from an image
//!                    MarkRescue, before WriteSeed          it enters or leaves rescue mode, or starts in it
//!           ABSENT   PowerOff -> Undefine -> RemoveSeed -> RemoveRunDir
//! ```
//!
//! Invariants: no step targets a domain or object that is not in the ledger, that the controllers no longer list, or that a
//! migration holds; the definition
//! and seed of a running guest never change; a volume file is never deleted while a domain may use it, and never recreated, whether
//! it exists or was lost; nothing is concluded while the hypervisor is unavailable.

use crate::desired::{Blob, CopySource, Digest, Object, Restore, Seed, VolumePool};
use crate::ledger::power::PowerRecord;
use crate::ledger::{InstanceRecord, LedgerSnapshot};
use crate::vm::{Guest, GuestCd, GuestDisk, GuestNic};
use crate::world::{HostContext, ObservedHost};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use uuid::Uuid;

mod cd;
mod guest;
mod hot_plug;
mod instance;
pub mod power;
mod snapshot;
#[cfg(test)]
pub(crate) mod tests;
mod volume;

pub use guest::guest;

/// Everything a plan depends on.
#[derive(Debug, Clone, Copy)]
pub struct PlanInput<'a> {
    /// The desired state.
    pub ledger: &'a LedgerSnapshot,
    /// The observed state.
    pub world: &'a ObservedHost,
    /// The host's paths.
    pub host: &'a HostContext,
    /// Power buttons pressed by this process.
    pub pressed: &'a BTreeMap<Uuid, ButtonPress>,
}

/// A power button that was pressed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ButtonPress {
    /// The power generation that caused the press.
    pub generation: u64,
    /// Time since the first press.
    pub ago: Duration,
    /// Time since the last press.
    pub last_ago: Duration,
}

/// One idempotent step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    /// Downloads a base image from the controllers into the cache, and verifies it.
    FetchImage(Blob),
    /// Verifies a base image's digest, header and size against its declaration.
    VerifyBase(Blob),
    /// Creates this host's link to a volume in a storage pool, and loads its metadata.
    LinkVolume(Uuid, VolumePool),
    /// Creates a volume's file.
    CreateVolume {
        /// The volume's uid.
        volume: Uuid,
        /// Size of the disk a guest sees.
        size_bytes: u64,
        /// Content to start from.
        base: Option<Blob>,
    },
    /// Replaces a volume that no guest has open with an encrypted copy.
    EncryptVolume(Uuid),
    /// Grows a volume that no guest has open.
    GrowVolume {
        /// The volume's uid.
        volume: Uuid,
        /// The new size.
        size_bytes: u64,
    },
    /// Grows a volume online, while a running guest has it open.
    GrowRunning {
        /// The instance's uid.
        instance: Uuid,
        /// The volume's uid.
        volume: Uuid,
        /// The new size.
        size_bytes: u64,
    },
    /// Merges the overlay that a migration has left on a volume.
    MergeOverlay {
        /// The volume's uid.
        volume: Uuid,
        /// The running guest that has it open, if any.
        guest: Option<Uuid>,
    },
    /// Creates a volume's file from a snapshot of another volume.
    CopySnapshot {
        /// The source volume and snapshot.
        from: CopySource,
        /// The new volume's uid.
        volume: Uuid,
        /// Size of the disk a guest sees.
        size_bytes: u64,
        /// The base image that backs both volumes.
        base: Option<Blob>,
    },
    /// Creates a volume's file as a full copy of an encrypted upload.
    CopyUpload {
        /// The volume.
        volume: Uuid,
        /// Size of the disk a guest sees.
        size_bytes: u64,
        /// The LUKS container, and the format of the image in it.
        upload: (Blob, crate::desired::ImageFormat),
    },
    /// Creates a volume's file from the backup that the controllers specify.
    RestoreBackup {
        /// The volume's uid.
        volume: Uuid,
        /// Size of the disk a guest sees.
        size_bytes: u64,
    },
    /// Reads an uploaded volume, to compare it with a checksum.
    VerifyUpload {
        /// The volume's uid.
        volume: Uuid,
        /// The checksum that it should have.
        checksum: String,
    },
    /// Takes a snapshot of several volumes at a single point in time.
    TakeSnapshot {
        /// The snapshot's uid.
        snapshot: Uuid,
        /// The volumes, each with the running guest that has it open, if any.
        volumes: Vec<(Uuid, Option<Uuid>)>,
        /// Whether guests freeze their file systems during the snapshot.
        quiesce: bool,
    },
    /// Thaws a guest that an interrupted snapshot may have left frozen.
    Thaw(Uuid),
    /// Deletes a snapshot from volumes.
    DropSnapshot {
        /// The snapshot's uid.
        snapshot: Uuid,
        /// The volumes, each with the running guest that has it open, if any.
        volumes: Vec<(Uuid, Option<Uuid>)>,
    },
    /// Rolls a volume that no guest has open back to a snapshot.
    RestoreVolume {
        /// The volume's uid.
        volume: Uuid,
        /// The restore request.
        restore: Restore,
    },
    /// Deletes a volume's file.
    DeleteVolume(Uuid),
    /// Copies a volume that no guest has open, for an image.
    CaptureVolume {
        /// The volume's uid.
        volume: Uuid,
        /// The target image's uid.
        image: Uuid,
    },
    /// Uploads a capture to the controllers.
    SendCapture {
        /// The captured volume's uid.
        volume: Uuid,
        /// Epoch of the volume's placement.
        epoch: u64,
        /// The target image's uid.
        image: Uuid,
    },
    /// Deletes a capture that is no longer requested.
    DropCapture {
        /// The captured volume's uid.
        volume: Uuid,
        /// The target image's uid.
        image: Uuid,
    },
    /// Creates the directory for a guest's sockets, serial log and firmware variables.
    CreateRunDir(Uuid),
    /// Writes a guest's cloud-init seed.
    WriteSeed(Uuid, SharedSeed),
    /// Notes in a guest's serial log that it boots from a newly installed volume next.
    MarkFirstBoot {
        /// The guest.
        instance: Uuid,
        /// The instance's new boot volume.
        volume: Uuid,
    },
    /// Notes in a guest's serial log whether a rescue system boots next, and discards the UEFI variables of the last one.
    MarkRescue(Uuid, bool),
    /// Defines a guest's domain in the hypervisor.
    Define(Guest),
    /// Records a power generation's progress in the ledger.
    RecordPower(Uuid, PowerRecord),
    /// Gives the hypervisor the key of a volume that a guest is about to open.
    GiveKey(Uuid),
    /// Launches a guest's QEMU, paused.
    Start(Uuid),
    /// Resets free GPUs, adds them to a guest's definition, and launches its QEMU, paused.
    StartWithGpus(Box<Guest>, crate::desired::GuestGpus),
    /// Hot-plugs a NIC into a running guest, with its link down.
    HotPlugNic {
        /// The guest.
        instance: Uuid,
        /// The uid of the NIC's network.
        network: Uuid,
        /// The device.
        nic: GuestNic,
    },
    /// Moves a NIC's tap into its network, while its guest is paused or its link is down.
    AttachNic {
        /// The network's uid.
        network: Uuid,
        /// The NIC's uid.
        nic: Uuid,
    },
    /// Brings up the link of a guest's hot-plugged NIC, identified by its tap.
    EnableLink(Uuid, String),
    /// Hot-plugs a disk into a running guest.
    AttachDisk(Uuid, GuestDisk),
    /// Requests the hot-unplug of a volume from a running guest.
    DetachDisk {
        /// The guest.
        instance: Uuid,
        /// The volume's uid.
        volume: Uuid,
    },
    /// Changes the I/O limits of a running guest's disk.
    LimitDisk(Uuid, GuestDisk),
    /// Replaces or ejects the CD of a running guest.
    ChangeCd {
        /// The guest.
        instance: Uuid,
        /// The position of the drive.
        drive: u8,
        /// The new CD; `None` ejects the old one.
        cd: Option<GuestCd>,
    },
    /// Resumes a paused guest.
    Resume(Uuid),
    /// Resumes a guest that was paused because the disk was full.
    ResumeAfterFullDisk(Uuid),
    /// Presses the ACPI power button, for this power generation.
    PressPowerButton(Uuid, u64),
    /// Turns a guest off at once.
    PowerOff(Uuid),
    /// Undefines the domain of a guest that is off.
    Undefine(Uuid),
    /// Deletes a guest's seed.
    RemoveSeed(Uuid),
    /// Deletes a guest's directory.
    RemoveRunDir(Uuid),
}

impl Action {
    /// Returns the action's name, for logs.
    pub fn name(&self) -> &'static str {
        match self {
            Self::FetchImage(_) => "fetch image",
            Self::VerifyBase(_) => "verify base image",
            Self::LinkVolume(..) => "link volume",
            Self::CreateVolume { .. } => "create volume",
            Self::EncryptVolume(_) => "encrypt volume",
            Self::GrowVolume { .. } => "grow volume",
            Self::GrowRunning { .. } => "grow running volume",
            Self::MergeOverlay { .. } => "merge overlay",
            Self::CopySnapshot { .. } => "copy snapshot",
            Self::CopyUpload { .. } => "copy upload",
            Self::RestoreBackup { .. } => "restore backup",
            Self::VerifyUpload { .. } => "verify upload",
            Self::TakeSnapshot { .. } => "take snapshot",
            Self::Thaw(_) => "thaw",
            Self::DropSnapshot { .. } => "drop snapshot",
            Self::RestoreVolume { .. } => "restore volume",
            Self::DeleteVolume(_) => "delete volume",
            Self::CaptureVolume { .. } => "capture volume",
            Self::SendCapture { .. } => "send capture",
            Self::DropCapture { .. } => "drop capture",
            Self::CreateRunDir(_) => "create run directory",
            Self::WriteSeed(..) => "write seed",
            Self::MarkFirstBoot { .. } => "mark first boot",
            Self::MarkRescue(..) => "mark rescue",
            Self::Define(_) => "define",
            Self::RecordPower(..) => "record power",
            Self::GiveKey(_) => "give key",
            Self::Start(_) | Self::StartWithGpus(..) => "start",
            Self::HotPlugNic { .. } => "hot-plug NIC",
            Self::AttachNic { .. } => "attach NIC",
            Self::EnableLink(..) => "enable link",
            Self::AttachDisk(..) => "attach disk",
            Self::DetachDisk { .. } => "detach disk",
            Self::LimitDisk(..) => "limit disk",
            Self::ChangeCd { .. } => "change CD",
            Self::Resume(_) => "resume",
            Self::ResumeAfterFullDisk(_) => "resume after full disk",
            Self::PressPowerButton(..) => "press power button",
            Self::PowerOff(_) => "power off",
            Self::Undefine(_) => "undefine",
            Self::RemoveSeed(_) => "remove seed",
            Self::RemoveRunDir(_) => "remove run directory",
        }
    }
}

/// A seed by reference to the ledger's record, which is shared and not copied. `Debug` shows no tenant data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SharedSeed(Arc<InstanceRecord>);

impl SharedSeed {
    /// Returns the seed.
    pub fn seed(&self) -> &Seed {
        self.0.instance.boot_seed()
    }
}

/// The plan for one object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObjectPlan {
    /// Steps, in this order; a failed one ends the sequence.
    pub actions: Vec<Action>,
    /// Resources held exclusively while the steps run.
    pub claims: BTreeSet<Claim>,
    /// Volumes whose steps run first in the same sequence; this plan's steps assume that they exist.
    pub after: Vec<Uuid>,
    /// The object's progress towards its desired state.
    pub progress: Progress,
    /// Delay after which to replan even without a wake-up, because a grace period is running.
    pub wake_after: Option<Duration>,
    /// Whether a running guest has hardware changes that apply only at its next start.
    pub awaits_restart: bool,
}

/// A resource that only one object's steps may work on at a time.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Claim {
    /// An instance.
    Instance(Uuid),
    /// A volume: held by its own steps and by those of instances that use it.
    Volume(Uuid),
    /// A base image that is being fetched or verified.
    Image(Digest),
    /// Captures of a volume.
    Captures(Uuid),
    /// Snapshots of a volume. Protects a snapshot that is being copied, while the volume itself stays available to guests.
    Snapshots(Uuid),
}

impl Claim {
    /// Returns the claim held during work on `object` itself.
    pub fn on(object: Object) -> Self {
        match object {
            Object::Volume(uid) => Self::Volume(uid),
            Object::Instance(uid) => Self::Instance(uid),
        }
    }
}

/// An object's progress towards its desired state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Progress {
    /// The object exists or is absent, as desired.
    Reached,
    /// Steps are planned, or another object's steps come first.
    Working,
    /// The hypervisor is unavailable, or a migration holds the object, so its state is unknown.
    Unknown,
    /// Something else has to change first.
    Blocked(Obstacle),
}

/// A condition that blocks progress.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Obstacle {
    /// The volume's file is unreadable; holds the error for operators.
    VolumeUnreadable(String),
    /// The volume's storage pool is unusable; holds the error for operators.
    PoolUnavailable(String),
    /// The volume lacks the snapshot that it is to be restored from.
    SnapshotLost,
    /// The volume's file existed before and is now missing.
    VolumeLost,
    /// The volume's file has a different base image than desired.
    VolumeMismatch,
    /// The volume has been encrypted, but the controllers do not know that.
    VolumeEncrypted,
    /// The uploaded volume has this checksum, which is not the expected one.
    UploadMismatch(String),
    /// The controllers do not know that the upload was completed with this checksum.
    UploadForgotten(String),
    /// The volume is larger than desired; data would be lost.
    ShrinkRefused,
    /// A domain uses the volume that should go.
    VolumeInUse,
    /// Another running guest has one of the instance's volumes open.
    VolumeOfOtherGuest {
        /// The volume's uid.
        volume: Uuid,
        /// The uid of the other guest's instance.
        guest: Uuid,
    },
    /// A domain of ours that the ledger does not hold might use the volume.
    UnexpectedDomain,
    /// An encrypted volume's key is missing; it arrives with the controllers' next message.
    KeyMissing,
    /// The volume has a customer-managed key, which the tenant has not supplied since the agent started.
    Locked(String),
    /// The controllers lack the volume's workspace key, or withhold it.
    WorkspaceKeyMissing,
    /// These volumes must be ready first.
    Volumes(Vec<Uuid>),
}

impl ObjectPlan {
    fn new(actions: Vec<Action>, claims: BTreeSet<Claim>) -> Self {
        let progress = if actions.is_empty() { Progress::Reached } else { Progress::Working };
        Self { actions, claims, after: Vec::new(), progress, wake_after: None, awaits_restart: false }
    }

    fn idle(progress: Progress) -> Self {
        Self { progress, ..Self::new(Vec::new(), BTreeSet::new()) }
    }

    fn blocked(obstacle: Obstacle) -> Self {
        Self::idle(Progress::Blocked(obstacle))
    }
}

/// Plans for every object the ledger holds and the controllers list.
pub fn plan(input: PlanInput<'_>) -> BTreeMap<Object, ObjectPlan> {
    let volumes = input.ledger.volumes.iter().filter(|(_, record)| record.listed);
    let volumes = volumes.map(|(uid, record)| (Object::Volume(*uid), volume::plan(input, &record.volume)));
    let instances = input.ledger.instances.iter().filter(|(_, record)| record.listed);
    let instances = instances.map(|(uid, record)| (Object::Instance(*uid), instance::plan(input, record)));
    let unless_held = |(object, plan)| {
        (object, if input.ledger.is_held(object) { ObjectPlan::idle(Progress::Unknown) } else { plan })
    };
    volumes.chain(instances).map(unless_held).collect()
}
