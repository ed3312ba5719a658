//! A wrapper around the simulated hypervisor that counts calls and checks their preconditions.

use crate::disk::source::DiskSource;
use crate::vm::simulated::{GuestBehaviour, SimulatedHypervisor};
use crate::vm::{
    ChangedDomains, Domain, Guest, GuestDisk, GuestNic, Hypervisor, HypervisorError, HypervisorSurvey,
    OffCause, RunningDomain,
};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use tokio::sync::watch;
use uuid::Uuid;

#[derive(Debug)]
pub(crate) struct TestHypervisor {
    simulated: SimulatedHypervisor,
    refuses_starts: AtomicBool,
    refuses_survey: AtomicBool,
    /// As libvirt does for a guest that is already shutting down.
    pub(crate) refuses_presses: AtomicBool,
    attempts: AtomicUsize,
    starts: AtomicUsize,
    presses: AtomicUsize,
}

impl TestHypervisor {
    pub(crate) fn new() -> Arc<Self> {
        Arc::new(Self {
            simulated: SimulatedHypervisor::new(GuestBehaviour::default()),
            refuses_starts: false.into(),
            refuses_survey: false.into(),
            refuses_presses: false.into(),
            attempts: 0.into(),
            starts: 0.into(),
            presses: 0.into(),
        })
    }

    pub(crate) fn domain(&self, uuid: Uuid) -> Option<Domain> {
        self.simulated.domains().unwrap().into_iter().find(|domain| domain.uuid == uuid)
    }

    fn is_running(&self, uuid: Uuid) -> bool {
        self.domain(uuid).is_some_and(|domain| domain.running)
    }

    pub(crate) fn add_foreign(&self, uuid: Uuid) {
        let name = "foreign".into();
        self.simulated.add_foreign(Domain {
            uuid,
            name,
            running: true,
            paused: false,
            full_disks: Vec::new(),
            off_cause: None,
            definition: None,
            attached: Default::default(),
        });
    }

    pub(crate) fn go_off(&self, uuid: Uuid, cause: OffCause) {
        self.simulated.end(uuid, cause);
    }

    pub(crate) fn fill_disk(&self, uuid: Uuid) {
        self.simulated.fill_disk(uuid);
    }

    pub(crate) fn set_responding(&self, answers: bool) {
        self.simulated.set_outage((!answers).then_some("told not to answer"));
    }

    pub(crate) fn refuse_starts(&self, refuses: bool) {
        self.refuses_starts.store(refuses, SeqCst);
    }

    pub(crate) fn refuse_survey(&self, refuses: bool) {
        self.refuses_survey.store(refuses, SeqCst);
    }

    /// Emits a change notification, as after a domain event.
    pub(crate) fn notify(&self) {
        self.set_responding(true);
    }

    /// Returns the number of attempted starts, successful or not.
    pub(crate) fn attempts(&self) -> usize {
        self.attempts.load(SeqCst)
    }

    /// Guests that went from off to on.
    pub(crate) fn starts(&self) -> usize {
        self.starts.load(SeqCst)
    }

    pub(crate) fn presses(&self) -> usize {
        self.presses.load(SeqCst)
    }
}

impl Hypervisor for TestHypervisor {
    fn survey(&self) -> Result<HypervisorSurvey, HypervisorError> {
        if self.refuses_survey.load(SeqCst) {
            return Err(HypervisorError::Unavailable("told to refuse".into()));
        }
        self.simulated.survey()
    }

    fn domains(&self) -> Result<Vec<Domain>, HypervisorError> {
        self.simulated.domains()
    }

    fn running(&self) -> Result<Vec<RunningDomain>, HypervisorError> {
        self.simulated.running()
    }

    fn domains_among(&self, uuids: &BTreeSet<Uuid>) -> Result<Vec<Domain>, HypervisorError> {
        self.simulated.domains_among(uuids)
    }

    fn define(&self, guest: &Guest) -> Result<(), HypervisorError> {
        assert!(
            guest.disks.iter().all(|disk| matches!(&disk.source, DiskSource::File(file) if file.is_file())),
            "defined before its disks were made"
        );
        assert!(guest.seed.is_file() && guest.run_dir.is_dir(), "defined before its seed was written");
        assert!(!self.is_running(guest.uuid), "redefined while running");
        self.simulated.define(guest)
    }

    fn set_key(&self, volume: Uuid, key: &crate::keys::VolumeKey) -> Result<(), HypervisorError> {
        self.simulated.set_key(volume, key)
    }

    fn set_tpm_key(&self, volume: Uuid, key: &crate::keys::VolumeKey) -> Result<(), HypervisorError> {
        self.simulated.set_tpm_key(volume, key)
    }

    fn forget_key(&self, volume: Uuid) -> Result<(), HypervisorError> {
        self.simulated.forget_key(volume)
    }

    fn start(&self, uuid: Uuid) -> Result<(), HypervisorError> {
        self.attempts.fetch_add(1, SeqCst);
        if self.refuses_starts.load(SeqCst) {
            // A guest that fails to start changes its state twice.
            self.notify();
            return Err(HypervisorError::Refused { action: "start", uuid, cause: "told to refuse".into() });
        }
        self.starts.fetch_add(usize::from(!self.is_running(uuid)), SeqCst);
        self.simulated.start(uuid)
    }

    fn resume(&self, uuid: Uuid) -> Result<(), HypervisorError> {
        self.simulated.resume(uuid)
    }

    fn resume_after_full_disk(&self, uuid: Uuid) -> Result<(), HypervisorError> {
        self.simulated.resume_after_full_disk(uuid)
    }

    fn press_power_button(&self, uuid: Uuid) -> Result<(), HypervisorError> {
        self.presses.fetch_add(1, SeqCst);
        self.simulated.press_power_button(uuid)?;
        if self.refuses_presses.load(SeqCst) {
            let cause = "domain is not running".to_owned();
            return Err(HypervisorError::Refused { action: "press the power button", uuid, cause });
        }
        Ok(())
    }

    fn power_off(&self, uuid: Uuid) -> Result<(), HypervisorError> {
        self.simulated.power_off(uuid)
    }

    fn grow_disk(&self, uuid: Uuid, volume: Uuid, size_bytes: u64) -> Result<(), HypervisorError> {
        self.simulated.grow_disk(uuid, volume, size_bytes)
    }

    fn attach_disk(&self, uuid: Uuid, disk: &GuestDisk) -> Result<(), HypervisorError> {
        self.simulated.attach_disk(uuid, disk)
    }

    fn detach_disk(&self, uuid: Uuid, volume: Uuid) -> Result<(), HypervisorError> {
        self.simulated.detach_disk(uuid, volume)
    }

    fn limit_disk(&self, uuid: Uuid, disk: &GuestDisk) -> Result<(), HypervisorError> {
        self.simulated.limit_disk(uuid, disk)
    }

    fn change_cd(
        &self,
        uuid: Uuid,
        drive: u8,
        cd: Option<&crate::vm::GuestCd>,
    ) -> Result<(), HypervisorError> {
        self.simulated.change_cd(uuid, drive, cd)
    }

    fn attach_nic(&self, uuid: Uuid, nic: &GuestNic) -> Result<(), HypervisorError> {
        self.simulated.attach_nic(uuid, nic)
    }

    fn enable_link(&self, uuid: Uuid, tap: &str) -> Result<(), HypervisorError> {
        self.simulated.enable_link(uuid, tap)
    }

    fn call_guest_agent(&self, uuid: Uuid, request: crate::vm::GuestRequest) -> Result<(), HypervisorError> {
        self.simulated.call_guest_agent(uuid, request)
    }

    fn take_snapshot(&self, uuid: Uuid, snapshot: Uuid, volumes: &[Uuid]) -> Result<(), HypervisorError> {
        self.simulated.take_snapshot(uuid, snapshot, volumes)
    }

    fn drop_snapshot(&self, uuid: Uuid, snapshot: Uuid, volume: Uuid) -> Result<(), HypervisorError> {
        self.simulated.drop_snapshot(uuid, snapshot, volume)
    }

    fn open_screen(&self, uuid: Uuid) -> Result<Option<std::os::unix::net::UnixStream>, HypervisorError> {
        self.simulated.open_screen(uuid)
    }

    fn undefine(&self, uuid: Uuid) -> Result<(), HypervisorError> {
        self.simulated.undefine(uuid)
    }

    fn changes(&self) -> watch::Receiver<u64> {
        self.simulated.changes()
    }

    fn take_changed(&self) -> ChangedDomains {
        self.simulated.take_changed()
    }
}
