//! A TPM follows its boot volume, and is never replaced silently. swtpm manufactures it; the tests change it in the guest's place.

use super::*;
use crate::desired::{CopySource, Restore};
use crate::disk::DiskError;
use crate::disk::saved_variables::{SavePoint, SavedVariables};
use crate::disk::tpm::working_copy;
use crate::execute::{ActionError, FirmwareSync};
use crate::keys::VolumeKey;

const CLONE: Uuid = Uuid::from_u128(2);
const SNAPSHOT: Uuid = Uuid::from_u128(1);
/// The position of the byte that stands for the TPM's secrets.
const SECRET_AT: usize = 100;

pub(super) struct WindowsHost {
    executor: Executor,
    agent: TestAgent,
}

impl WindowsHost {
    /// Defines a Windows guest, and starts it once.
    pub(super) fn new(host: &TestHost) -> Self {
        let (core, agent) = host.core("boot-1");
        let this = Self { executor: core.executor, agent };
        for (byte, volume) in [(1, VOLUME), (2, CLONE)] {
            this.agent.ledger.keys().learn_tpm(volume, VolumeKey::new(&[byte; 32]).unwrap());
        }
        this.run(&Action::CreateRunDir(INSTANCE));
        std::fs::write(this.executor.host.data.seed_file(INSTANCE), "").unwrap();
        this.run(&Action::CreateVolume { volume: VOLUME, size_bytes: blank_volume().size_bytes, base: None });
        this.boot_from(VOLUME, false);
        this.restart().unwrap();
        this
    }

    pub(super) fn run(&self, action: &Action) {
        self.executor.run(action).unwrap();
    }

    fn want(&self, boot_volume: Uuid, starts_new: bool) {
        self.agent.want(|desired| {
            let hardware = desired.instances[0].hardware.as_mut().unwrap();
            (hardware.windows, hardware.disks[0].volume) = (true, boot_volume);
            let mut clone = desired.volumes[0].clone();
            (clone.uid, clone.tpm.starts_new) = (CLONE, starts_new);
            clone.copied_from = Some(CopySource { volume: VOLUME, snapshot: SNAPSHOT });
            desired.volumes.push(clone);
        });
    }

    fn boot_from(&self, volume: Uuid, starts_new: bool) {
        self.run(&Action::PowerOff(INSTANCE));
        self.want(volume, starts_new);
        let ledger = self.agent.ledger.lock().snapshot();
        let guest =
            plan::guest(&self.executor.host, &ledger, &ledger.instances[&INSTANCE], &Default::default());
        self.run(&Action::Define(guest.unwrap()));
    }

    /// Starts the guest again, and returns the state that it gets.
    fn restart(&self) -> Result<Vec<u8>, ActionError> {
        self.run(&Action::PowerOff(INSTANCE));
        self.executor.run(&Action::Start(INSTANCE))?;
        Ok(std::fs::read(self.working_copy()).unwrap())
    }

    /// Changes the state as a running guest would, and returns the result.
    pub(super) fn seal(&self) -> Vec<u8> {
        let mut state = std::fs::read(self.working_copy()).unwrap();
        state[SECRET_AT] = state[SECRET_AT].wrapping_add(1);
        std::fs::write(self.working_copy(), &state).unwrap();
        state
    }

    fn sync(&self) {
        FirmwareSync::new(self.executor.clone(), None).save_changes();
    }

    fn working_copy(&self) -> PathBuf {
        working_copy::state_file(&self.executor.host.data, INSTANCE)
    }

    fn saved_copy(&self) -> PathBuf {
        SavedVariables::of(&self.executor.host.data.volume_file(VOLUME)).path(SavePoint::Tpm(None))
    }

    fn snapshot(&self) {
        self.run(&Action::PowerOff(INSTANCE));
        self.run(&Action::TakeSnapshot { snapshot: SNAPSHOT, volumes: vec![(VOLUME, None)], quiesce: false });
    }

    fn clone_snapshot(&self) {
        let (from, size_bytes) =
            (CopySource { volume: VOLUME, snapshot: SNAPSHOT }, blank_volume().size_bytes);
        self.run(&Action::CopySnapshot { from, volume: CLONE, size_bytes, base: None });
    }
}

#[tokio::test]
async fn either_copy_suffices_and_the_loss_of_both_refuses_the_start() {
    let host = TestHost::new();
    let windows = WindowsHost::new(&host);
    let unsaved = windows.seal();
    assert!(windows.restart().unwrap() == unsaved);

    // A power cut has truncated swtpm's file, and no controller is reachable after the boot.
    let saved = windows.seal();
    windows.sync();
    std::fs::write(windows.working_copy(), &saved[..2048]).unwrap();
    windows.agent.ledger.keys().forget(VOLUME);
    assert!(windows.restart().unwrap() == saved);

    std::fs::write(windows.saved_copy(), "damaged").unwrap();
    assert!(windows.restart().unwrap() == saved);

    // The controllers have not heard of the TPM yet.
    windows.want(VOLUME, false);
    [windows.saved_copy(), windows.working_copy()]
        .iter()
        .for_each(|file| std::fs::remove_file(file).unwrap());
    assert!(matches!(windows.restart(), Err(ActionError::Disk(DiskError::TpmLost(VOLUME)))));
    assert!(!windows.working_copy().exists());
}

#[tokio::test]
async fn rollback_is_not_undone_by_an_unsaved_change() {
    let host = TestHost::new();
    let windows = WindowsHost::new(&host);
    let then = windows.seal();
    windows.snapshot();
    windows.seal();
    windows.run(&Action::RestoreVolume {
        volume: VOLUME,
        restore: Restore { id: Uuid::max(), snapshot: SNAPSHOT },
    });
    windows.sync();
    assert!(windows.restart().unwrap() == then);
    windows.run(&Action::PowerOff(INSTANCE));
    windows.run(&Action::DropSnapshot { snapshot: SNAPSHOT, volumes: vec![(VOLUME, None)] });
    assert_eq!(std::fs::read_dir(windows.saved_copy().parent().unwrap()).unwrap().count(), 1);
}

#[tokio::test]
async fn rollback_to_a_snapshot_with_a_damaged_state_keeps_the_current_tpm() {
    let host = TestHost::new();
    let windows = WindowsHost::new(&host);
    windows.seal();
    windows.snapshot();
    let now = windows.seal();
    for file in std::fs::read_dir(windows.saved_copy().parent().unwrap()).unwrap() {
        let path = file.unwrap().path();
        if path != windows.saved_copy() {
            std::fs::write(path, "damaged").unwrap();
        }
    }
    windows.run(&Action::RestoreVolume {
        volume: VOLUME,
        restore: Restore { id: Uuid::max(), snapshot: SNAPSHOT },
    });
    assert!(windows.restart().unwrap() == now);
}

#[tokio::test]
async fn each_boot_volume_keeps_its_own_tpm() {
    for starts_new in [false, true] {
        let host = TestHost::new();
        let windows = WindowsHost::new(&host);
        let then = windows.seal();
        windows.snapshot();
        let last = windows.seal();
        windows.want(VOLUME, starts_new);
        windows.clone_snapshot();
        windows.boot_from(CLONE, starts_new);
        let cloned = windows.restart().unwrap();
        assert!((cloned == then) != starts_new && cloned != last);
        windows.boot_from(VOLUME, starts_new);
        assert!(windows.restart().unwrap() == last);

        // The volume has the last change before its instance is undefined, and none after that.
        let last = windows.seal();
        for action in [Action::PowerOff, Action::Undefine, Action::RemoveRunDir, Action::CreateRunDir] {
            windows.run(&action(INSTANCE));
            if matches!(action(INSTANCE), Action::Undefine(_)) {
                windows.seal();
                windows.sync();
            }
        }
        assert!(!windows.executor.host.data.swtpm_dir(INSTANCE).exists());
        windows.boot_from(VOLUME, starts_new);
        assert!(windows.restart().unwrap() == last);
    }
}

#[tokio::test]
async fn guest_of_another_host_saves_nothing_and_a_link_is_not_read() {
    let host = TestHost::new();
    let windows = WindowsHost::new(&host);
    let saved = std::fs::read(windows.saved_copy()).unwrap();
    let state = windows.seal();
    windows.agent.want(|desired| desired.volumes.clear());
    windows.sync();
    windows.run(&Action::PowerOff(INSTANCE));
    windows.run(&Action::Undefine(INSTANCE));
    assert!(std::fs::read(windows.saved_copy()).unwrap() == saved);

    // A compromised swtpm points its file at the state of another guest.
    let other = windows.executor.host.data.root().join("other");
    std::fs::write(&other, state).unwrap();
    std::fs::remove_file(windows.working_copy()).unwrap();
    std::os::unix::fs::symlink(other, windows.working_copy()).unwrap();
    windows.want(VOLUME, false);
    windows.sync();
    assert!(std::fs::read(windows.saved_copy()).unwrap() == saved);
}
