//! A recovered host that returns with its files.

use rempart_api::fleet::{Leftover, LeftoverPart, Orphan, Repair};

use super::recovery::failed_host;
use super::*;
use crate::core::command::{AdoptCommand, OrphanAction, OrphanCommand};

impl World {
    fn local_files(&self, host: &str) -> Vec<Leftover> {
        let local = self
            .state
            .on_host(host)
            .filter(|own| own.urn.kind() == Kind::BlockStorage && own.pool().is_none());
        local.filter_map(|volume| self.state.desired(volume)).map(leftover_of).collect()
    }

    fn report_files(&mut self, host: &str, files: &[Leftover]) {
        self.join(host, "a", HostReport { leftovers: files.to_vec(), ..ceph_host(host) });
    }

    fn adopt_file(&mut self, host: &str, name: &str) -> Outcome {
        let uid = self.get(&volume(name)).uid;
        self.apply(Command::Adopt(Box::new(AdoptCommand {
            host: host.into(),
            uid,
            urn: None,
            workspace_uid: Uuid::max(),
        })))
    }

    fn orphan(&self, host: &str, name: &str) -> Orphan {
        let id = format!("{host}:{}", self.get(&volume(name)).uid);
        crate::fleet::orphans::orphans(&self.state).items.into_iter().find(|orphan| orphan.id == id).unwrap()
    }

    fn recover(&mut self, host: &str) {
        self.host_action(host, HostAction::Fence).unwrap();
        self.host_action(host, HostAction::Recover).unwrap();
        self.evacuate(host);
        self.settle();
    }

    fn shown_state(&self, name: &str) -> serde_json::Value {
        let show = crate::ViewOptions {
            public_url: "",
            providers: &[],
            verb: "GET",
            operator: false,
            verdicts: None,
            reader: None,
        };
        json!(crate::view::view(&self.state, self.get(&volume(name)), show))["status"]["state"].take()
    }
}

/// Recovers the instances of `h1` on `h2`, and returns the files with which `h1` is back in service.
fn returned_host() -> (World, Vec<Leftover>) {
    let mut world = failed_host();
    let files = world.local_files("h1");
    world.recover("h1");
    world.report_files("h1", &files);
    refused(world.adopt_file("h1", "unsaved"), RefusalClass::Conflict, "the host cannot take it now");
    let fence = world.state.fence_of("h1").unwrap().clone();
    fence.evicted.iter().for_each(|(uid, epoch)| world.report_removal("h1", *uid, *epoch));
    world.step("h1", FailoverStep::Lift).unwrap();
    world.step("h1", FailoverStep::Lifted(fence.id)).unwrap();
    (world, files)
}

#[test]
fn lost_volume_shows_as_lost_until_its_file_is_adopted() {
    let (mut world, _) = returned_host();
    assert_eq!(world.shown_state("unsaved"), "error");
    assert!(world.orphan("h1", "unsaved").adoptable);
    assert!(world.orphan("h2", "unsaved").message.contains("still on host h1"));
    world.instance_action(&instance("unsaved"), InstanceAction::Start).unwrap();
    world.adopt_file("h1", "unsaved").unwrap();
    world.settle();
    assert_eq!(world.shown_state("unsaved"), "active");
    assert_eq!([volume("unsaved"), instance("unsaved")].map(|urn| world.host_of(&urn)), ["h1"; 2]);
    world.instance_action(&instance("unsaved"), InstanceAction::Start).unwrap();
    world.settle();
    assert_eq!(world.power_state(&instance("unsaved")), "on");
    refused(world.adopt_file("h1", "unsaved"), RefusalClass::Conflict, "does not need to be adopted");
}

#[test]
fn restored_volume_changes_between_its_two_copies_only_while_its_guest_is_off() {
    let (mut world, _) = returned_host();
    let (restored, snapshot) = (world.local_files("h2"), in_workspace(Kind::Snapshot, "later"));
    world.created(&snapshot, json!({"instanceRef": "instances/saved"}));
    world.instance_action(&instance("saved"), InstanceAction::Stop).unwrap();
    refused(world.adopt_file("h1", "saved"), RefusalClass::Conflict, "may be running");
    world.settle();
    refused(world.adopt_file("h1", "saved"), RefusalClass::Conflict, "has a snapshot");
    world.deleted(&snapshot);
    world.settle();
    for host in ["h1", "h2"] {
        world.adopt_file(host, "saved").unwrap();
        world.settle();
        assert_eq!(world.host_of(&instance("saved")), host);
        world.report_files("h2", &restored);
    }
}

#[test]
fn second_recovery_needs_no_copy_to_be_destroyed() {
    let (mut world, mut files) = returned_host();
    world.disconnect("h2");
    let blocked =
        |world: &World| world.failover("h2").remaining.iter().filter(|item| item.blocked.is_some()).count();
    assert_eq!(blocked(&world), 2, "a dry run sees both files");
    let saved = world.get(&volume("saved")).uid;
    files
        .iter_mut()
        .filter(|file| file.uid == saved)
        .for_each(|file| file.parts = vec![LeftoverPart::Quarantined]);
    world.report_files("h1", &files);
    assert_eq!(blocked(&world), 1);
    world.recover("h2");
    world.adopt_file("h1", "unsaved").unwrap();
    assert_eq!((world.state.on_host("h2").count(), world.failover("h2").evicted), (0, 3));

    assert_eq!(world.orphan("h1", "saved").repair, Some(Repair::Remove));
    let order = |action| Command::Orphan(OrphanCommand { host: "h1".into(), uid: saved, action });
    refused(world.apply(order(OrphanAction::Quarantine)), RefusalClass::Conflict, "belongs to");
    world.apply(order(OrphanAction::Remove)).unwrap();
}

#[test]
fn unfinished_rebuild_does_not_delete_an_adopted_file() {
    let (mut world, _) = returned_host();
    world.workflow(&instance("unsaved"), "rebuild", json!({"image": "debian-12"})).unwrap();
    world.adopt_file("h1", "unsaved").unwrap();
    world.settle();
    assert_eq!(world.shown_state("unsaved"), "active");
}

#[test]
fn migration_is_refused_before_it_meets_an_old_file() {
    let (mut world, _) = returned_host();
    let spec = json!({"resource": world.get(&instance("saved")).uid, "host": "h1"});
    refused(
        world.put(&Urn::global(Kind::Migration, "back"), spec),
        RefusalClass::Conflict,
        "adopt or quarantine it",
    );
}

#[test]
fn fenced_hosts_link_into_a_storage_pool_cannot_be_adopted() {
    let mut world = failed_host();
    let mut link = leftover_of(world.state.desired(world.get(&volume("vm"))).unwrap());
    link.uid = Uuid::from_u128(u128::MAX - 1);
    world.recover("h1");
    world.report_files("h1", &[link.clone()]);
    let adopt = AdoptCommand {
        host: "h1".into(),
        uid: link.uid,
        urn: Some(volume("link")),
        workspace_uid: Uuid::max(),
    };
    refused(
        world.apply(Command::Adopt(Box::new(adopt))),
        RefusalClass::Conflict,
        "try again when its fence is lifted",
    );
}
