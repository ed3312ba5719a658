//! An in-memory hypervisor, for testing the layers above and for running hundreds of hosts in one process.
//!
//! It follows the same contract as the real one, including idempotence, and supports fault injection.

use super::guest_hardware::GuestHardware;
use super::{
    Acceleration, AttachedDevices, ChangeNotifier, ChangedDomains, Domain, Guest, GuestDisk, GuestNic,
    Hypervisor, HypervisorError, HypervisorSurvey, OffCause, RunningDomain,
};
use crate::disk::driver::VolumeDriver;
use crate::disk::driver::file::FileVolume;
use crate::disk::simulated::SimulatedDisks;
use crate::disk::source::DiskSource;
use crate::disk::{DiskError, VolumeStore as _};
use crate::keys::VolumeKey;
use parking_lot::{Mutex, MutexGuard};
use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::sync::Arc;
use std::thread;
use std::time::Duration;
use tokio::sync::watch;
use uuid::Uuid;

#[cfg(test)]
mod tests;

/// Behaviour of simulated guests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct GuestBehaviour {
    /// Duration of [`Hypervisor::start`], which blocks as libvirt does.
    pub boot_delay: Duration,
    /// Guests do nothing when their power button is pressed.
    pub ignores_power_button: bool,
}

/// The hypervisor in memory.
#[derive(Debug)]
pub struct SimulatedHypervisor {
    behaviour: GuestBehaviour,
    disks: Option<Arc<SimulatedDisks>>,
    state: Mutex<State>,
    changes: ChangeNotifier,
}

#[derive(Debug, Default)]
struct State {
    domains: BTreeMap<Uuid, Domain>,
    /// The files that each domain has open while it runs.
    files: BTreeMap<Uuid, Vec<PathBuf>>,
    /// The file of each volume that a guest has been given.
    volumes: BTreeMap<Uuid, PathBuf>,
    outage: Option<String>,
}

impl SimulatedHypervisor {
    /// Creates an empty host.
    pub fn new(behaviour: GuestBehaviour) -> Self {
        Self { behaviour, disks: None, state: Mutex::default(), changes: ChangeNotifier::new() }
    }

    /// Creates an empty host whose disks are simulated too.
    pub fn on(disks: Arc<SimulatedDisks>, behaviour: GuestBehaviour) -> Self {
        Self { disks: Some(disks), ..Self::new(behaviour) }
    }

    /// From now on every call fails as unavailable for this reason; `None` ends that. Guests run on.
    pub fn set_outage(&self, reason: Option<&str>) {
        self.state.lock().outage = reason.map(str::to_owned);
        self.changes.notify_all();
    }

    /// Adds a foreign domain.
    pub fn add_foreign(&self, domain: Domain) {
        self.add_foreign_on(domain, Vec::new());
    }

    /// Adds a foreign domain that has `files` open while it runs.
    pub fn add_foreign_on(&self, domain: Domain, files: Vec<PathBuf>) {
        let uuid = domain.uuid;
        let mut state = self.state.lock();
        state.domains.insert(uuid, domain);
        state.files.insert(uuid, files);
        drop(state);
        self.changes.notify(uuid);
    }

    /// Simulates a running guest's write hitting a full disk.
    pub fn fill_disk(&self, uuid: Uuid) {
        if let Some(domain) = self.state.lock().domains.get_mut(&uuid).filter(|domain| domain.running) {
            domain.paused = true;
            domain.full_disks = vec!["vda".into()];
        }
        self.changes.notify(uuid);
    }

    /// Simulates a running guest stopping by itself.
    pub fn end(&self, uuid: Uuid, cause: OffCause) {
        if let Some(domain) = self.state.lock().domains.get_mut(&uuid) {
            switch_off(domain, cause);
        }
        self.changes.notify(uuid);
    }

    /// Simulates a host reboot: all guests are off, with no known cause.
    pub fn reboot_host(&self) {
        for domain in self.state.lock().domains.values_mut() {
            (domain.running, domain.paused) = (false, false);
            domain.full_disks.clear();
            domain.off_cause = None;
        }
        self.changes.notify_all();
    }

    /// Whether nothing has rung since [`Hypervisor::take_changed`] was last called.
    #[cfg(test)]
    pub(crate) fn is_quiet(&self) -> bool {
        self.changes.is_quiet()
    }

    /// Changes a volume that a running guest has: a simulated one, or a real file.
    fn change_volume(
        &self,
        uuid: Uuid,
        volume: Uuid,
        change: impl FnOnce(&dyn VolumeDriver) -> Result<(), DiskError>,
    ) -> Result<(), HypervisorError> {
        let refused = |cause: String| HypervisorError::Refused { action: "change a disk", uuid, cause };
        let state = self.available()?;
        if !state.domains.get(&uuid).is_some_and(|domain| domain.running) {
            return Err(refused("the domain is not running".into()));
        }
        let changed = match (&self.disks, state.volumes.get(&volume)) {
            (Some(disks), _) => disks.volume(volume).and_then(|driver| change(&*driver)),
            (None, Some(file)) => change(&FileVolume::new(file.clone(), None)),
            (None, None) => return Err(refused(format!("volume {volume} was not found in the guest"))),
        };
        changed.map_err(|error| refused(error.to_string()))
    }

    fn change_devices(
        &self,
        uuid: Uuid,
        change: impl FnOnce(&mut AttachedDevices),
    ) -> Result<(), HypervisorError> {
        let mut state = self.available()?;
        let Some(domain) = state.domains.get_mut(&uuid).filter(|domain| domain.running) else {
            let cause = "the domain is not running".into();
            return Err(HypervisorError::Refused { action: "change the devices", uuid, cause });
        };
        change(&mut domain.attached);
        let volumes: Vec<Uuid> = domain.attached.disks.keys().copied().collect();
        let files = volumes.iter().filter_map(|volume| state.volumes.get(volume).cloned()).collect();
        state.files.insert(uuid, files);
        drop(state);
        self.changes.notify(uuid);
        Ok(())
    }

    fn available(&self) -> Result<MutexGuard<'_, State>, HypervisorError> {
        let state = self.state.lock();
        match &state.outage {
            Some(reason) => Err(HypervisorError::Unavailable(reason.clone())),
            None => Ok(state),
        }
    }
}

impl Hypervisor for SimulatedHypervisor {
    fn survey(&self) -> Result<HypervisorSurvey, HypervisorError> {
        drop(self.available()?);
        Ok(HypervisorSurvey {
            cpu_vendor: String::new(),
            acceleration: Acceleration::Emulation,
            reason: "this host is simulated: guests are not executed at all".into(),
            hypervisor_version: "simulated".into(),
            tracks_all_writes: true,
            libvirt_version: "none".into(),
            uefi: true,
            guest_hardware: GuestHardware {
                machine_types: vec!["pc-q35-7.2".into()],
                ..GuestHardware::default()
            },
        })
    }

    fn domains(&self) -> Result<Vec<Domain>, HypervisorError> {
        Ok(self.available()?.domains.values().cloned().collect())
    }

    fn running(&self) -> Result<Vec<RunningDomain>, HypervisorError> {
        let state = self.available()?;
        let running = state.domains.values().filter(|domain| domain.running);
        let described = running.map(|domain| RunningDomain {
            uuid: domain.uuid,
            name: domain.name.clone(),
            definition: format!("{} {:?}", domain.uuid, state.files.get(&domain.uuid)),
        });
        Ok(described.collect())
    }

    fn domains_among(&self, uuids: &BTreeSet<Uuid>) -> Result<Vec<Domain>, HypervisorError> {
        let state = self.available()?;
        Ok(uuids.iter().filter_map(|uuid| state.domains.get(uuid).cloned()).collect())
    }

    fn define(&self, guest: &Guest) -> Result<(), HypervisorError> {
        let mut state = self.available()?;
        let domain = state.domains.entry(guest.uuid).or_insert_with(|| Domain {
            uuid: guest.uuid,
            name: super::definition::domain_name(guest),
            running: false,
            paused: false,
            full_disks: Vec::new(),
            off_cause: None,
            definition: None,
            attached: AttachedDevices::default(),
        });
        domain.definition = Some(guest.digest());
        domain.attached = AttachedDevices::from_guest(guest);
        let disks = guest.disks.iter().filter_map(file_of);
        let files = disks.clone().map(|(_, file)| file).chain([guest.seed.clone()]).collect();
        state.volumes.extend(disks);
        state.files.insert(guest.uuid, files);
        drop(state);
        self.changes.notify(guest.uuid);
        Ok(())
    }

    fn set_key(&self, _: Uuid, _: &VolumeKey) -> Result<(), HypervisorError> {
        self.available().map(drop)
    }

    fn set_tpm_key(&self, _: Uuid, _: &VolumeKey) -> Result<(), HypervisorError> {
        Ok(())
    }

    fn forget_key(&self, _: Uuid) -> Result<(), HypervisorError> {
        self.available().map(drop)
    }

    fn start(&self, uuid: Uuid) -> Result<(), HypervisorError> {
        drop(self.available()?);
        thread::sleep(self.behaviour.boot_delay);
        let mut state = self.available()?;
        let Some(domain) = state.domains.get_mut(&uuid) else {
            return Err(HypervisorError::Refused {
                action: "start",
                uuid,
                cause: "the domain is not defined".into(),
            });
        };
        (domain.paused, domain.running) = (!domain.running || domain.paused, true);
        domain.off_cause = None;
        drop(state);
        self.changes.notify(uuid);
        Ok(())
    }

    fn resume(&self, uuid: Uuid) -> Result<(), HypervisorError> {
        if let Some(domain) = self.available()?.domains.get_mut(&uuid) {
            domain.paused = false;
            domain.full_disks.clear();
        }
        self.changes.notify(uuid);
        Ok(())
    }

    fn resume_after_full_disk(&self, uuid: Uuid) -> Result<(), HypervisorError> {
        let has_full_disk =
            self.available()?.domains.get(&uuid).is_some_and(|domain| !domain.full_disks.is_empty());
        if has_full_disk { self.resume(uuid) } else { Ok(()) }
    }

    fn press_power_button(&self, uuid: Uuid) -> Result<(), HypervisorError> {
        let mut state = self.available()?;
        match state.domains.get_mut(&uuid) {
            Some(domain) if !self.behaviour.ignores_power_button => switch_off(domain, OffCause::Shutdown),
            _ => {}
        }
        drop(state);
        self.changes.notify(uuid);
        Ok(())
    }

    fn power_off(&self, uuid: Uuid) -> Result<(), HypervisorError> {
        let mut state = self.available()?;
        if let Some(domain) = state.domains.get_mut(&uuid) {
            switch_off(domain, OffCause::Destroyed);
        }
        drop(state);
        self.changes.notify(uuid);
        Ok(())
    }

    fn grow_disk(&self, uuid: Uuid, volume: Uuid, size_bytes: u64) -> Result<(), HypervisorError> {
        self.change_volume(uuid, volume, |driver| driver.grow(size_bytes))
    }

    fn attach_disk(&self, uuid: Uuid, disk: &GuestDisk) -> Result<(), HypervisorError> {
        self.state.lock().volumes.extend(file_of(disk));
        self.change_devices(uuid, |attached| {
            attached.disks.insert(disk.volume, disk.slot);
            attached.limit(disk);
        })
    }

    /// Simulated guests release the disk immediately.
    fn detach_disk(&self, uuid: Uuid, volume: Uuid) -> Result<(), HypervisorError> {
        self.change_devices(uuid, |attached| {
            attached.disks.remove(&volume);
            attached.limits.remove(&volume);
        })
    }

    fn limit_disk(&self, uuid: Uuid, disk: &GuestDisk) -> Result<(), HypervisorError> {
        self.change_devices(uuid, |attached| attached.limit(disk))
    }

    fn change_cd(&self, uuid: Uuid, drive: u8, cd: Option<&super::GuestCd>) -> Result<(), HypervisorError> {
        self.change_devices(uuid, |attached| attached.change_cd(drive, cd))
    }

    fn attach_nic(&self, uuid: Uuid, nic: &GuestNic) -> Result<(), HypervisorError> {
        self.change_devices(uuid, |attached| attached.add_nic(nic))
    }

    fn enable_link(&self, uuid: Uuid, tap: &str) -> Result<(), HypervisorError> {
        self.change_devices(uuid, |attached| _ = attached.links_down.remove(tap))
    }

    fn call_guest_agent(&self, _uuid: Uuid, _request: super::GuestRequest) -> Result<(), HypervisorError> {
        Ok(())
    }

    fn take_snapshot(&self, uuid: Uuid, snapshot: Uuid, volumes: &[Uuid]) -> Result<(), HypervisorError> {
        volumes
            .iter()
            .try_for_each(|volume| self.change_volume(uuid, *volume, |driver| driver.take_snapshot(snapshot)))
    }

    fn drop_snapshot(&self, uuid: Uuid, snapshot: Uuid, volume: Uuid) -> Result<(), HypervisorError> {
        self.change_volume(uuid, volume, |driver| driver.drop_snapshot(snapshot))
    }

    /// Returns a socket whose other end is closed.
    fn open_screen(&self, uuid: Uuid) -> Result<Option<UnixStream>, HypervisorError> {
        let state = self.available()?;
        if !state.domains.get(&uuid).is_some_and(|domain| domain.running) {
            return Ok(None);
        }
        let refused = |cause: std::io::Error| HypervisorError::Refused {
            action: "show the screen",
            uuid,
            cause: cause.to_string(),
        };
        UnixStream::pair().map(|(ours, _)| Some(ours)).map_err(refused)
    }

    fn undefine(&self, uuid: Uuid) -> Result<(), HypervisorError> {
        let mut state = self.available()?;
        if state.domains.get(&uuid).is_some_and(|domain| domain.running) {
            return Err(HypervisorError::Refused {
                action: "undefine",
                uuid,
                cause: "the domain is running".into(),
            });
        }
        let disks =
            state.domains.remove(&uuid).into_iter().flat_map(|domain| domain.attached.disks.into_keys());
        disks.for_each(|volume| _ = state.volumes.remove(&volume));
        state.files.remove(&uuid);
        drop(state);
        self.changes.notify(uuid);
        Ok(())
    }

    fn changes(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }

    fn take_changed(&self) -> ChangedDomains {
        self.changes.take_changed()
    }
}

fn file_of(disk: &GuestDisk) -> Option<(Uuid, PathBuf)> {
    if let DiskSource::File(file) = &disk.source { Some((disk.volume, file.clone())) } else { None }
}

fn switch_off(domain: &mut Domain, cause: OffCause) {
    if domain.running {
        (domain.running, domain.paused) = (false, false);
        domain.full_disks.clear();
        domain.off_cause = Some(cause);
    }
}
