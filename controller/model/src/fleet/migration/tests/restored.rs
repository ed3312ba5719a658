//! A control plane that is restored from a backup, which is older than a migration or was taken during one.

use super::*;
use crate::core::command::{CompareCommand, InventoryItem, InventoryKind, MovedVolume, ResumeCommand};

impl World {
    pub(super) fn restore_now(&mut self) {
        self.restore(&self.state.clone());
    }

    /// Reports the inventory of a host that has these objects, with running guests. Volumes on `h2` have moved there.
    pub(crate) fn inventory(&mut self, host: &str, urns: &[Urn]) {
        let item = |urn: &Urn| {
            let is_instance = urn.kind() == Kind::Instance;
            InventoryItem {
                uploaded: None,
                uid: self.get(urn).uid,
                sort: if is_instance { InventoryKind::Instance } else { InventoryKind::Volume },
                here: true,
                going: false,
                running: is_instance,
                off_cause: None,
                moved: (!is_instance && host == "h2").then_some(MovedVolume { pool: None }),
            }
        };
        let things = urns.iter().map(item).collect();
        self.join(host, "a", migrating_host());
        self.done(Command::Compare(Box::new(CompareCommand { host: host.into(), things })));
    }

    pub(crate) fn resume(&mut self) -> Outcome {
        self.apply(Command::Resume(ResumeCommand::default()))
    }
}

#[test]
fn restored_cluster_finds_the_guest_and_leaves_it_running() {
    for phase in PHASES {
        for (order, actual) in
            [["h1", "h2"], ["h2", "h1"]].into_iter().flat_map(|order| [(order, "h1"), (order, "h2")])
        {
            if actual == "h1" && phase >= Confirming {
                continue;
            }
            let mut world = World::migrating(phase);
            world.restore_now();
            let members = [vm(), volume("boot")];
            for host in order {
                world.inventory(host, if host == actual { &members } else { &[] });
            }
            world.resume().unwrap();
            assert!(world.detail(&vm()).power.on, "{phase:?} {order:?} {actual}");
            world.settle();
            world.assert_runs_on(&vm(), actual);
            assert_eq!(world.state.in_flight().count(), 0, "{phase:?} {order:?} {actual}");
            let outcome =
                if phase >= Confirming { MigrationOutcome::Succeeded } else { MigrationOutcome::Failed };
            assert_eq!((world.progress("m").phase, world.progress("m").outcome), (Finished, Some(outcome)));
        }
    }
}

#[test]
fn two_copies_keep_the_cluster_read_only() {
    for order in [["h1", "h2"], ["h2", "h1"]] {
        let mut world = World::migrating(Transferring);
        world.restore_now();
        for host in order {
            world.inventory(host, &[vm(), volume("boot")]);
        }
        refused(world.resume(), RefusalClass::Conflict, "conflict");
    }
}

#[test]
fn volume_that_moved_without_its_instance_is_brought_back() {
    for (moved, stays) in [("data", "boot"), ("boot", "data")] {
        let mut world = World::for_migrations();
        world.created(&volume("data"), volume_spec(1));
        world.updated(&vm(), instance_with("boot", data_volumes(&["data"])));
        world.settle();
        world.restore_now();
        world.inventory("h1", &[volume(stays)]);
        world.inventory("h2", &[volume(moved)]);
        world.resume().unwrap();
        world.settle();
        assert_eq!((world.host_of(&volume(moved)), world.state.in_flight().count()), ("h1", 0));
    }
}

#[test]
fn detached_volume_that_moved_counts_as_released() {
    let mut world = World::for_migrations();
    world.created(&volume("data"), volume_spec(1));
    world.updated(&vm(), instance_with("boot", data_volumes(&["data"])));
    world.settle();
    world.updated(&vm(), instance_spec("boot"));
    world.restore_now();
    world.inventory("h1", &[vm(), volume("boot")]);
    world.inventory("h2", &[volume("data")]);
    world.resume().unwrap();
    assert!(world.detail(&vm()).leaving.is_empty());
}

#[test]
fn restore_ends_a_preflight_check_and_the_wait_for_a_restart() {
    for (mut world, actual, other) in
        [(World::checking(), "h1", "h2"), (World::awaiting_restart(), "h2", "h1")]
    {
        world.restore_now();
        world.inventory(actual, &[vm(), volume("boot")]);
        world.inventory(other, &[]);
        world.resume().unwrap();
        world.settle();
        world.assert_runs_on(&vm(), actual);
        assert_eq!((world.progress("m").phase, world.orders("h1")), (Finished, Vec::new()));
    }
}
