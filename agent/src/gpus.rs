//! The GPUs that the operator offers on this host: their state, and their assignment to guests.
//!
//! ```text
//!   agent starts ──> unknown ── reset ──> idle ── reset again, a guest starts ──> in use
//!                       │                  ^                                        │
//!                       │ the reset fails  └──────────── reset <── its QEMU ends ───┘
//!                       v                                  │ fails
//!                  quarantined <───────────────────────────┘      (left by the next reset that succeeds)
//! ```
//!
//! Invariants: a device is reset successfully just before every start that uses it; a device that any process has open is never reset.
//! The kernel knows both facts, so a crash of the agent or of QEMU loses nothing. Only the configured card is opened or reset.

mod identity;
mod pci;
mod setting;
#[cfg(test)]
mod tests;

use crate::desired::GuestGpus;
use crate::ledger::SharedLedger;
use crate::periodic;
use crate::vm::definition::passed_through;
use crate::vm::pci_function::PciFunction;
use crate::vm::{GuestGpu, Hypervisor};
use identity::KnownCards;
use parking_lot::Mutex;
use pci::{PciBus, ResetError};
use rempart_proto::agent::v1 as wire;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};
use uuid::Uuid;

pub use pci::GpuProblem;
pub use setting::{OfferedGpu, check_distinct};

const SURVEY_INTERVAL: Duration = Duration::from_secs(3);
/// Interval between the resets of a quarantined device. A reset of a hung card blocks the starts of other guests with GPUs.
const QUARANTINE_RETRY: Duration = Duration::from_secs(300);

/// The GPUs of this host. Clones share their state.
#[derive(Debug, Clone, Default)]
pub struct Gpus {
    /// Locked during resets, but not during starts, which can take minutes.
    devices: Arc<Mutex<Vec<Device>>>,
    /// Locked only briefly, so that reports never wait for a reset.
    reported: Arc<Mutex<Vec<wire::Gpu>>>,
}

#[derive(Debug)]
struct Device {
    bus: PciBus,
    known: KnownCards,
    offer: OfferedGpu,
    state: DeviceState,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum DeviceState {
    /// Not examined since the agent started.
    Unknown,
    Idle,
    /// Reserved for a QEMU that is about to open it, so nothing else may touch it.
    Starting(Uuid),
    /// Open in a process, which may not be identified yet.
    InUse(Option<DeviceUser>),
    /// The reset at this time failed.
    Quarantined(GpuProblem, Instant),
    Unavailable(GpuProblem),
}

/// The user of a device.
#[derive(Debug, Clone, PartialEq, Eq)]
enum DeviceUser {
    Instance(Uuid),
    /// The description of anything else.
    Foreign(String),
}

/// The host has fewer usable GPUs than a guest needs.
#[derive(Debug, Clone, thiserror::Error)]
#[error(
    "only {free} of the {needed} × {model} that the guest needs are usable; rempart fleet gpus shows the reason"
)]
pub struct GpuShortage {
    model: String,
    needed: usize,
    free: usize,
}

impl Gpus {
    /// Creates the list of GPUs. `root` is the directory that contains `sys` and `dev`, and `id_dir` keeps the IDs of the cards.
    pub fn new(offered: Vec<OfferedGpu>, root: PathBuf, id_dir: PathBuf) -> Self {
        let (bus, known) = (PciBus { root }, KnownCards(id_dir));
        let device = |offer: OfferedGpu| {
            let state =
                known.identify(&bus, &offer).map_or_else(DeviceState::Unavailable, |_| DeviceState::Unknown);
            Device { bus: bus.clone(), known: known.clone(), offer, state }
        };
        let devices: Vec<_> = offered.into_iter().map(device).collect();
        let reported = devices.iter().map(Device::report).collect();
        Self { devices: Arc::new(Mutex::new(devices)), reported: Arc::new(Mutex::new(reported)) }
    }

    /// Returns the state of each GPU, as of the last survey or start.
    pub fn report(&self) -> Vec<wire::Gpu> {
        self.reported.lock().clone()
    }

    /// Surveys the GPUs, if there are any, until the process exits. The reconciler reports a change in its next round.
    pub fn spawn_monitor(self, ledger: SharedLedger, hypervisor: Arc<dyn Hypervisor>) -> std::io::Result<()> {
        if self.report().is_empty() {
            return Ok(());
        }
        periodic::spawn("gpus", SURVEY_INTERVAL, move || {
            self.survey(Instant::now(), |address, last| {
                find_user(&ledger, hypervisor.as_ref(), address, last)
            });
        })
    }

    /// Updates the state of every device, and resets those that a guest has left.
    fn survey(&self, now: Instant, find_user: impl Fn(PciFunction, &DeviceState) -> Option<DeviceUser>) {
        let mut devices = self.devices.lock();
        for device in devices.iter_mut().filter(|device| !device.is_starting()) {
            let state = match device.examine(now) {
                DeviceState::InUse(None) => {
                    DeviceState::InUse(find_user(device.offer.address, &device.state))
                }
                state => state,
            };
            device.enter(state);
        }
        self.publish(&devices);
    }

    /// Resets as many devices as `needed`, and calls `start`, which must have a QEMU open them. Blocks.
    ///
    /// # Errors
    /// A [`GpuShortage`], or the error of `start`.
    pub fn assign<E: From<GpuShortage>>(
        &self,
        instance: Uuid,
        needed: &GuestGpus,
        start: impl FnOnce(Vec<GuestGpu>) -> Result<(), E>,
    ) -> Result<(), E> {
        let outcome = self.reserve(instance, needed).map_err(E::from).and_then(start);
        let mut devices = self.devices.lock();
        for device in devices.iter_mut().filter(|device| device.state == DeviceState::Starting(instance)) {
            // A start that has failed may still have left a QEMU, which the next survey finds.
            device.enter(match outcome {
                Ok(()) => DeviceState::InUse(Some(DeviceUser::Instance(instance))),
                Err(_) => DeviceState::Idle,
            });
        }
        self.publish(&devices);
        outcome
    }

    /// Resets devices for a guest and marks them as starting, even if they turn out to be too few.
    fn reserve(&self, instance: Uuid, needed: &GuestGpus) -> Result<Vec<GuestGpu>, GpuShortage> {
        let (mut devices, now, count) = (self.devices.lock(), Instant::now(), needed.count as usize);
        let of_model = devices.iter_mut().filter(|device| device.offer.model == needed.model);
        let chosen: Vec<_> =
            of_model.filter_map(|device| device.prepare(instance, now)).take(count).collect();
        if chosen.len() < count {
            return Err(GpuShortage { model: needed.model.clone(), needed: count, free: chosen.len() });
        }
        Ok(chosen)
    }

    fn publish(&self, devices: &[Device]) {
        let report = devices.iter().map(Device::report).collect();
        *self.reported.lock() = report;
    }
}

impl Device {
    /// Returns the device's present state. Resets it, unless it is in use or still idle.
    fn examine(&self, now: Instant) -> DeviceState {
        let outcome = self.known.identify(&self.bus, &self.offer).map_err(ResetError::Problem).and_then(
            |gpu| match self.state {
                DeviceState::Idle => self.bus.open_groups(&gpu).map(|_| DeviceState::Idle),
                _ if self.awaits_retry(now) => Ok(self.state.clone()),
                _ => self.bus.reset(&gpu).map(|()| DeviceState::Idle),
            },
        );
        outcome.unwrap_or_else(|error| DeviceState::after(error, now))
    }

    /// Resets the device for a start, and returns it if that has succeeded. An idle device is reset too, because another process may
    /// have used it between two surveys.
    fn prepare(&mut self, instance: Uuid, now: Instant) -> Option<GuestGpu> {
        if self.is_starting() || self.awaits_retry(now) {
            return None;
        }
        let gpu = self.known.identify(&self.bus, &self.offer).map_err(ResetError::Problem);
        let (state, gpu) = match gpu.and_then(|gpu| self.bus.reset(&gpu).map(|()| gpu)) {
            Ok(gpu) => (DeviceState::Starting(instance), Some(gpu)),
            // The next survey identifies the user.
            Err(ResetError::Busy) => return None,
            Err(error) => (DeviceState::after(error, now), None),
        };
        self.enter(state);
        gpu
    }

    fn is_starting(&self) -> bool {
        matches!(self.state, DeviceState::Starting(_))
    }

    fn awaits_retry(&self, now: Instant) -> bool {
        matches!(self.state, DeviceState::Quarantined(_, at) if now.saturating_duration_since(at) < QUARANTINE_RETRY)
    }

    fn enter(&mut self, state: DeviceState) {
        let gpu = self.offer.address;
        match &state {
            _ if state == self.state => {}
            DeviceState::Quarantined(problem, _) => tracing::error!(%gpu, %problem, "a GPU is quarantined"),
            DeviceState::Unavailable(problem) => tracing::warn!(%gpu, %problem, "a GPU is unavailable"),
            DeviceState::Idle => tracing::info!(%gpu, "a GPU is idle"),
            DeviceState::InUse(user) => tracing::info!(%gpu, ?user, "a GPU is in use"),
            DeviceState::Unknown | DeviceState::Starting(_) => {}
        }
        self.state = state;
    }

    fn report(&self) -> wire::Gpu {
        let facts = self.bus.facts(self.offer.address);
        let (state, problem, instance) = match &self.state {
            // Counting it keeps the host's capacity steady while its agent restarts. No guest gets it without a reset.
            DeviceState::Unknown | DeviceState::Idle => (wire::GpuState::Idle, None, None),
            DeviceState::InUse(None) => (wire::GpuState::InUse, None, None),
            DeviceState::Starting(uid) | DeviceState::InUse(Some(DeviceUser::Instance(uid))) => {
                (wire::GpuState::InUse, None, Some(uid))
            }
            DeviceState::InUse(Some(DeviceUser::Foreign(user))) => {
                (wire::GpuState::Unavailable, Some(GpuProblem::ForeignUser(user.clone())), None)
            }
            DeviceState::Quarantined(problem, _) => {
                (wire::GpuState::Quarantined, Some(problem.clone()), None)
            }
            DeviceState::Unavailable(problem) => (wire::GpuState::Unavailable, Some(problem.clone()), None),
        };
        wire::Gpu {
            address: self.offer.address.to_string(),
            model: self.offer.model.clone(),
            pci_id: facts.pci_id,
            iommu_group: facts.iommu_group,
            reset_methods: facts.reset_methods,
            state: state.into(),
            problem: problem.map(|problem| problem.to_string()).unwrap_or_default(),
            instance_uid: instance.map(Uuid::to_string).unwrap_or_default(),
        }
    }
}

impl DeviceState {
    fn after(error: ResetError, now: Instant) -> Self {
        match error {
            ResetError::Busy => Self::InUse(None),
            ResetError::Problem(problem @ (GpuProblem::NoReset | GpuProblem::ResetFailed(..))) => {
                Self::Quarantined(problem, now)
            }
            ResetError::Problem(problem) => Self::Unavailable(problem),
        }
    }
}

/// Identifies the user of a device that is open; `None` while the hypervisor does not respond.
fn find_user(
    ledger: &SharedLedger,
    hypervisor: &dyn Hypervisor,
    address: PciFunction,
    last: &DeviceState,
) -> Option<DeviceUser> {
    // A guest becomes an orphan when the control plane is restored, and an instance again when it is adopted.
    let is_instance = |uid: &Uuid| ledger.lock().snapshot().lists(uid);
    if let DeviceState::InUse(Some(DeviceUser::Instance(uid))) = last
        && is_instance(uid)
    {
        return Some(DeviceUser::Instance(*uid));
    }
    let running = hypervisor.running().ok()?;
    let Some(domain) =
        running.into_iter().find(|domain| passed_through(&domain.definition).contains(&address))
    else {
        return Some(DeviceUser::Foreign("a process outside libvirt".to_owned()));
    };
    Some(if is_instance(&domain.uuid) {
        DeviceUser::Instance(domain.uuid)
    } else {
        DeviceUser::Foreign(format!("the domain {}", domain.name))
    })
}
