//! UEFI variables follow snapshots and clones, on real files.

use super::*;
use crate::desired::CopySource;
use crate::disk::saved_variables::{SavePoint, SavedVariables};
use crate::disk::uefi_variables;
use crate::layout::saved_variables_dir;

#[tokio::test]
async fn clone_gets_the_variables_as_of_its_snapshot() {
    let host = TestHost::new();
    let (core, agent) = host.core("boot-1");
    agent.want(|desired| desired.instances[0].hardware.as_mut().unwrap().uefi = true);
    let (executor, size_bytes) = (&core.executor, blank_volume().size_bytes);
    let (data, ledger) = (&executor.host.data, agent.ledger.lock().snapshot());
    let run = |action: Action| executor.run(&action).unwrap();
    run(Action::CreateVolume { volume: VOLUME, size_bytes, base: None });
    run(Action::CreateRunDir(INSTANCE));
    std::fs::write(data.seed_file(INSTANCE), "").unwrap();
    run(Action::Define(
        plan::guest(&executor.host, &ledger, &ledger.instances[&INSTANCE], &Default::default()).unwrap(),
    ));

    let [snapshot, clone, of_clone] = [1, 2, 3].map(Uuid::from_u128);
    let store = data.run_dir(INSTANCE).join(uefi_variables::FILE);
    std::fs::write(&store, "then").unwrap();
    run(Action::TakeSnapshot { snapshot, volumes: vec![(VOLUME, None)], quiesce: false });
    std::fs::write(&store, "later").unwrap();
    let from = CopySource { volume: VOLUME, snapshot };
    run(Action::CopySnapshot { from, volume: clone, size_bytes, base: None });
    // No guest boots from the clone, so its snapshots pass its initial variables on.
    run(Action::TakeSnapshot { snapshot: of_clone, volumes: vec![(clone, None)], quiesce: false });
    let saved = |volume, point| SavedVariables::of(&data.volume_file(volume)).read(point).unwrap();
    for point in [SavePoint::Initial, SavePoint::Snapshot(of_clone)] {
        assert_eq!(uefi_variables::decode(&saved(clone, point).unwrap()).unwrap(), b"then");
    }

    run(Action::DropSnapshot { snapshot, volumes: vec![(VOLUME, None)] });
    assert_eq!(saved(VOLUME, SavePoint::Snapshot(snapshot)), None);
    run(Action::DeleteVolume(clone));
    assert!(!saved_variables_dir(&data.volume_file(clone)).exists());
}

#[tokio::test]
async fn changed_variables_are_saved_only_while_the_guest_is_this_hosts() {
    let host = TestHost::new();
    let (core, agent) = host.core("boot-1");
    agent.want(|desired| desired.instances[0].hardware.as_mut().unwrap().uefi = true);
    let (data, size_bytes) = (&core.executor.host.data, blank_volume().size_bytes);
    let mut sync = crate::execute::FirmwareSync::new(core.executor.clone(), None);
    let mut saved_after = |store: &str| {
        std::fs::write(data.run_dir(INSTANCE).join(uefi_variables::FILE), store).unwrap();
        sync.save_changes();
        let saved = SavedVariables::of(&data.volume_file(VOLUME)).read(SavePoint::Guest(INSTANCE)).unwrap();
        saved.map(|encoded| uefi_variables::decode(&encoded).unwrap())
    };
    core.executor.run(&Action::CreateRunDir(INSTANCE)).unwrap();
    assert_eq!(saved_after("no volume"), None);
    core.executor.run(&Action::CreateVolume { volume: VOLUME, size_bytes, base: None }).unwrap();
    assert_eq!(saved_after("first").unwrap(), b"first");
    assert_eq!(saved_after("second").unwrap(), b"second");
    agent.want(|desired| desired.instances.clear());
    assert_eq!(saved_after("stale").unwrap(), b"second");
}
