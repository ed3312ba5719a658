use rempart_api::{Kind, Phase, Timestamp, Urn};
use serde_json::{Value, json};
use uuid::Uuid;

use crate::core::command::{
    Command, CompareCommand, HostAction, InventoryItem, InventoryKind, RedeemCommand, ReplicaCommand,
    ReplicaIntent, ResumeCommand, TokenUse,
};
use crate::core::object::{Detail, OffCause, VolumeDetail};
use crate::core::transition::{Step, current_step};
use crate::fixture::World;
use crate::fixture::specs::{host_report, instance, instance_spec, volume, volume_spec, workspace};
use crate::fleet::orphans::orphans;
use crate::{Answer, Outcome, RefusalClass};

/// A world that was restored from itself.
fn restored(mut world: World) -> World {
    let backup = world.state.clone();
    world.restore(&backup);
    world
}

fn image(name: &str) -> Urn {
    Urn::in_tenant(Kind::Image, "t1", name)
}

/// Returns the spec of an image of the boot volume.
fn image_spec() -> Value {
    json!({"blockStorageRef": "workspaces/w1/block-storages/boot", "cpuArchitecture": "amd64"})
}

fn inventory_item(world: &World, urn: &Urn) -> InventoryItem {
    let kind = if urn.kind() == Kind::Instance { InventoryKind::Instance } else { InventoryKind::Volume };
    InventoryItem {
        uploaded: None,
        moved: None,
        uid: world.get(urn).uid,
        sort: kind,
        here: true,
        going: false,
        running: false,
        off_cause: None,
    }
}

fn compare(world: &mut World, host: &str, items: Vec<InventoryItem>) -> Outcome {
    world.apply(Command::Compare(Box::new(CompareCommand { host: host.into(), things: items })))
}

fn compared(world: &mut World, host: &str, items: Vec<InventoryItem>) {
    assert_eq!(compare(world, host, items), Ok(Answer::Done));
}

fn resume(world: &mut World, without: &[&str]) -> Outcome {
    let without = without.iter().map(|host| (*host).to_owned()).collect();
    world.apply(Command::Resume(ResumeCommand { without }))
}

fn refused(outcome: Outcome, message: &str) {
    let refusal = outcome.expect_err("it is refused");
    assert_eq!(refusal.class, RefusalClass::Conflict, "{refusal:?}");
    assert!(refusal.detail.contains(message), "{refusal:?}");
}

fn volume_detail<'a>(world: &'a World, urn: &Urn) -> &'a VolumeDetail {
    match &world.get(urn).detail {
        Detail::Volume(volume) => volume,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_restored_cluster_is_read_only_until_its_hosts_were_compared() {
    let mut world = restored(World::with_running_instance());
    assert_eq!(world.state.core().incarnation, 2);
    let tenants = [
        world.stop(&instance("vm")),
        world.delete(&instance("vm")),
        world.put(&volume("more"), volume_spec(1)),
        world.put(&workspace("w2"), serde_json::json!({})),
    ];
    for outcome in tenants {
        refused(outcome, "is read-only until its state has been compared with its hosts: 1 of 1 hosts");
    }
    // No tenant reads a host's name.
    let refusal = world.stop(&instance("vm")).unwrap_err();
    assert!(!refusal.detail.contains("h1"), "{refusal:?}");
    refused(resume(&mut world, &[]), "these hosts have not reported their inventory yet: h1");
    refused(resume(&mut world, &["h9"]), "host \"h9\" does not exist");
    let items = vec![
        InventoryItem { running: true, ..inventory_item(&world, &instance("vm")) },
        inventory_item(&world, &volume("boot")),
    ];
    let before = world.stored_objects();
    compared(&mut world, "h1", items);
    assert_eq!(world.stored_objects(), before, "a matching inventory is a no-op");
    assert!(world.state.read_only().is_some(), "it is the leader that opens it");
    assert_eq!(resume(&mut world, &[]), Ok(Answer::Accepted));
    assert!(world.state.read_only().is_none());
    assert!(world.state.core().restored.as_ref().unwrap().opened_at.is_some());
    refused(compare(&mut world, "h1", Vec::new()), "not waiting");
    assert_eq!(resume(&mut world, &[]), Ok(Answer::Accepted));
    world.report("h1");
    assert_eq!(world.stop(&instance("vm")), Ok(Answer::Accepted));
}

#[test]
fn restored_host_is_unreachable_until_it_connects() {
    let mut world = restored(World::with_running_instance());
    let host = Urn::global(Kind::Host, "h1");
    let reason = |world: &World| world.explanation(&host).map(|why| why.reason);
    assert_eq!(reason(&world).as_deref(), Some("Unreachable"));
    assert_eq!(world.get(&host).status.state, Phase::Error);
    world.join("h1", "a", host_report());
    assert_eq!(reason(&world), None);
    assert_eq!(world.get(&host).status.state, Phase::Active);
}

#[test]
fn recovery_commands_work_while_read_only() {
    let mut world = World::with_running_instance();
    world.enrol("h2", 'b', Some("a")).unwrap();
    let mut world = restored(world);
    assert_eq!(world.host_action("h1", HostAction::Cordon), Ok(Answer::Accepted));
    world.enrol("h3", 'c', Some("a")).unwrap();
    world.connect("h3", 'c', "a").unwrap();
    world.disconnect("h1");
    let revocation = Urn::global(Kind::TokenRevocation, "r");
    world.created(&revocation, serde_json::json!({"subject": "alice"}));
    assert_eq!(world.state.resume_blockers(&[]).unwrap().hosts, ["h1", "h2", "h3"]);
    // A revoked host is neither waited for nor trusted.
    assert_eq!(world.host_action("h2", HostAction::Revoke), Ok(Answer::Accepted));
    refused(compare(&mut world, "h2", Vec::new()), "was revoked");
    compared(&mut world, "h3", Vec::new());
    assert_eq!(world.state.resume_blockers(&[]).unwrap().hosts, ["h1"]);
    assert_eq!(resume(&mut world, &["h1"]), Ok(Answer::Accepted));
}

#[test]
fn resume_refuses_a_cluster_that_was_not_restored() {
    let mut world = World::new();
    world.state.core.version = crate::core::version::ClusterVersion::NEWEST;
    refused(resume(&mut world, &[]), "was not restored");
    refused(compare(&mut world, "h1", Vec::new()), "not waiting");
}

#[test]
fn restore_raises_epochs_and_drops_old_reports() {
    let mut world = World::with_running_instance();
    world.created(&volume("later"), volume_spec(1));
    let (old, backup) = (world.converged_reports("h1"), world.state.clone());
    let before = world.detail(&instance("vm")).epoch;
    world.restore(&backup);
    let epoch = world.detail(&instance("vm")).epoch;
    assert!(epoch > before + (1 << 40), "{epoch}");
    assert_eq!(world.get(&instance("vm")).placement().unwrap().epoch, epoch);
    assert!(volume_detail(&world, &volume("boot")).work.placement().unwrap().epoch > 1 << 40);
    // A second restore raises the epoch again.
    let again = world.state.clone();
    world.restore(&again);
    assert!(world.detail(&instance("vm")).epoch > epoch + (1 << 39));
    let rows = world.stored_objects();
    world.send_report("h1", old);
    assert_eq!(world.stored_objects(), rows, "a report of another life counts for nothing");
    // An object that was unplaced does not reuse the old cluster's epochs either.
    let items = vec![inventory_item(&world, &instance("vm")), inventory_item(&world, &volume("boot"))];
    compared(&mut world, "h1", items);
    resume(&mut world, &[]).unwrap();
    world.join("h1", "a", host_report());
    world.created(&instance("second"), instance_spec("later"));
    assert!(volume_detail(&world, &volume("later")).work.placement().unwrap().epoch > 3 << 40);
}

/// Compares one instance whose desired power is `on` with its host's inventory, and asserts the resulting desired power.
fn check_power(on: bool, change: impl FnOnce(&mut InventoryItem), wanted: bool) {
    let world = if on { World::with_running_instance() } else { World::with_active_instance() };
    let mut world = restored(world);
    let mut vm = inventory_item(&world, &instance("vm"));
    change(&mut vm);
    let items = vec![inventory_item(&world, &volume("boot")), vm.clone()];
    compared(&mut world, "h1", items);
    assert_eq!(world.detail(&instance("vm")).power.on, wanted, "{on} {vm:?}");
    resume(&mut world, &[]).unwrap();
}

#[test]
fn desired_power_follows_known_actual_power() {
    check_power(false, |vm| vm.running = true, true);
    check_power(false, |_| {}, false);
    check_power(true, |vm| vm.running = true, true);
    for cause in [OffCause::Guest, OffCause::Requested, OffCause::Crashed] {
        check_power(true, |vm| vm.off_cause = Some(cause), false);
    }
    check_power(true, |vm| vm.going = true, false);
    // The cause is unknown: the host may have lost power.
    check_power(true, |_| {}, true);
    check_power(true, |vm| vm.here = false, true);
}

#[test]
fn object_placed_after_backup_is_bound_to_its_host() {
    let mut world = World::hostless();
    world.created(&volume("boot"), volume_spec(1));
    world.created(&volume("free"), volume_spec(1));
    world.created(&instance("vm"), instance_spec("boot"));
    assert_eq!(world.history(&instance("vm")), "pending");
    world.join("h1", "a", host_report());
    world.join("h2", "a", host_report());
    let mut world = restored(world);
    let items = vec![
        InventoryItem { running: true, ..inventory_item(&world, &instance("vm")) },
        inventory_item(&world, &volume("boot")),
        inventory_item(&world, &volume("free")),
    ];
    compared(&mut world, "h2", items);
    compared(&mut world, "h1", Vec::new());
    for urn in [instance("vm"), volume("boot"), volume("free")] {
        assert_eq!(&*world.get(&urn).placement().unwrap().host, "h2", "{urn}");
    }
    assert!(world.detail(&instance("vm")).power.on);
    resume(&mut world, &[]).unwrap();
    world.report("h2");
    assert_eq!(world.power_state(&instance("vm")), "on");
    assert_eq!(world.get(&instance("vm")).status.state, Phase::Active);
}

#[test]
fn object_on_wrong_host_is_a_conflict_until_resolved() {
    let mut world = World::with_running_instance();
    world.join("h2", "a", host_report());
    let mut world = restored(world);
    let present = vec![
        InventoryItem { running: true, ..inventory_item(&world, &instance("vm")) },
        inventory_item(&world, &volume("boot")),
    ];
    compared(&mut world, "h1", present.clone());
    compared(&mut world, "h2", present.clone());
    assert_eq!(world.state.resume_blockers(&[]).unwrap().conflicts.len(), 2);
    refused(resume(&mut world, &[]), "is bound to host h1, and h2 has it");
    refused(world.stop(&instance("vm")), "2 conflicts must be resolved");
    assert_eq!(&*world.get(&instance("vm")).placement().unwrap().host, "h1");
    // An object that a host had to remove, and has removed, is no conflict.
    let leaving =
        present.iter().map(|item| InventoryItem { here: false, going: true, running: false, ..item.clone() });
    compared(&mut world, "h2", leaving.collect());
    assert_eq!(world.state.resume_blockers(&[]).unwrap().conflicts, []);
    compared(&mut world, "h2", present);
    assert_eq!(resume(&mut world, &["h2"]), Ok(Answer::Accepted));
}

#[test]
fn failed_bind_is_rolled_back() {
    let mut world = World::hostless();
    for name in ["boot", "data"] {
        world.created(&volume(name), volume_spec(1));
    }
    let data = serde_json::json!([{ "deviceRef": "block-storages/data" }]);
    let mut spec = instance_spec("boot");
    spec["dataVolumes"] = data;
    world.created(&instance("vm"), spec);
    world.join("h1", "a", host_report());
    world.join("h2", "a", host_report());
    let mut world = restored(world);
    let data = vec![inventory_item(&world, &volume("data"))];
    compared(&mut world, "h1", data);
    let items = vec![inventory_item(&world, &instance("vm"))];
    compared(&mut world, "h2", items);
    assert!(world.get(&instance("vm")).placement().is_none());
    assert!(world.get(&volume("boot")).placement().is_none(), "not half of it");
    let conflicts = world.state.resume_blockers(&[]).unwrap().conflicts;
    assert!(matches!(&conflicts[..], [(host, _)] if host == "h2"), "{conflicts:?}");
}

#[test]
fn unknown_objects_are_listed_and_untouched() {
    let mut world = restored(World::with_running_instance());
    let stray = InventoryItem {
        uploaded: None,
        moved: None,
        uid: Uuid::from_u128(77),
        sort: InventoryKind::Instance,
        here: true,
        going: false,
        running: true,
        off_cause: None,
    };
    let mut items = vec![
        inventory_item(&world, &volume("boot")),
        InventoryItem { running: true, ..inventory_item(&world, &instance("vm")) },
    ];
    items.push(stray);
    compared(&mut world, "h1", items);
    let listed = orphans(&world.state);
    let [only] = &listed.items[..] else { panic!("{listed:?}") };
    assert!(
        only.running && only.repair.is_none() && only.id.ends_with(&Uuid::from_u128(77).to_string()),
        "{only:?}"
    );
    resume(&mut world, &[]).unwrap();
    assert_eq!(orphans(&world.state).items, [], "from now on the host reports it");
}

#[test]
fn missing_volume_is_neither_removed_nor_recreated() {
    let mut world = restored(World::with_running_instance());
    compared(&mut world, "h1", Vec::new());
    assert_eq!(world.state.core().restored.as_ref().unwrap().hosts["h1"].gone, 2);
    assert!(!world.detail(&instance("vm")).power.on);
    resume(&mut world, &[]).unwrap();
    let boot = volume_detail(&world, &volume("boot"));
    assert!(boot.gone);
    assert_eq!(boot.work.observed().failure.as_ref().unwrap().reason, "VolumeLost");
    assert_eq!(world.state.desired(world.get(&volume("boot"))), None, "the host must not recreate it");
    assert!(orphans(&world.state).items.iter().any(|one| one.message.contains("Delete the volume")));
    // The tenant deletes both, and the host reports them absent.
    world.deleted(&instance("vm"));
    world.report("h1");
    world.deleted(&volume("boot"));
    world.report("h1");
    assert!(world.is_gone(&instance("vm")) && world.is_gone(&volume("boot")));
}

#[test]
fn operations_on_missing_volume_end() {
    let mut world = World::with_active_instance();
    world.updated(&volume("boot"), volume_spec(20));
    world.created(&image("copy"), image_spec());
    assert_eq!(world.status(&volume("boot"))["state"], "updating");
    assert_eq!(world.status(&image("copy"))["state"], "creating");
    let mut world = restored(world);
    compared(&mut world, "h1", Vec::new());
    assert_eq!(world.status(&volume("boot"))["state"], "error", "it does not grow for ever");
    let why = world.explanation(&volume("boot")).unwrap();
    assert!(why.reason == "VolumeLost" && why.tenant.ends_with("Delete the volume."), "{why:?}");
    assert_eq!(world.history(&image("copy")), "error creating pending");
    let why = world.explanation(&image("copy")).unwrap();
    assert!(why.reason == "VolumeLost" && why.tenant.ends_with("delete it."), "{why:?}");
    assert_eq!(current_step(&world.state, world.get(&image("copy"))).unwrap().step, Step::Lost);
    resume(&mut world, &[]).unwrap();

    refused(world.put(&volume("boot"), volume_spec(30)), "was missing when the installation was restored");
    refused(world.put(&image("other"), image_spec()), "was missing when the installation was restored");
    let of_it = json!({"sizeGB": 30, "skuRef": "rd100", "sourceImageRef": "images/copy"});
    refused(world.put(&volume("of"), of_it), "not ready");
    // Another PUT leaves the image in state `error`.
    world.updated(&image("copy"), image_spec());
    assert_eq!(world.status(&image("copy"))["state"], "error");

    // Either can be deleted independently of the other.
    world.deleted(&instance("vm"));
    world.report("h1");
    world.deleted(&volume("boot"));
    world.report("h1");
    assert!(world.is_gone(&volume("boot")));
    assert_eq!(world.explanation(&image("copy")).unwrap(), why);
    world.deleted(&image("copy"));
    assert!(world.is_gone(&image("copy")));
}

#[test]
fn deleted_missing_volume_is_not_held_for_capture() {
    let mut world = World::with_active_instance();
    world.deleted(&instance("vm"));
    world.report("h1");
    world.created(&image("copy"), image_spec());
    world.deleted(&volume("boot"));
    assert!(!world.is_gone(&volume("boot")), "it is copied first");
    let mut world = restored(world);
    compared(&mut world, "h1", Vec::new());
    resume(&mut world, &[]).unwrap();
    world.report("h1");
    assert!(world.is_gone(&volume("boot")));
    assert_eq!(world.status(&image("copy"))["state"], "error");
}

#[test]
fn volume_found_before_resume_is_recovered() {
    let mut world = restored(World::with_active_instance());
    compared(&mut world, "h1", Vec::new());
    assert!(volume_detail(&world, &volume("boot")).gone);
    let items = vec![inventory_item(&world, &volume("boot")), inventory_item(&world, &instance("vm"))];
    compared(&mut world, "h1", items);
    let boot = volume_detail(&world, &volume("boot"));
    assert!(!boot.gone && boot.work.observed().failure.is_none());
    assert_eq!(world.state.core().restored.as_ref().unwrap().hosts["h1"].gone, 0);
}

#[test]
fn tokens_from_before_the_restore_are_invalid() {
    let mut world = restored(World::new());
    let restored_at = world.state.core().restored.as_ref().unwrap().restored_at;
    let ms = u64::try_from(restored_at.unix_ms()).unwrap();
    let id = |ms: u64| {
        let at =
            uuid::Timestamp::from_unix_time(ms / 1000, u32::try_from(ms % 1000).unwrap() * 1_000_000, 0, 0);
        uuid::Builder::from_unix_timestamp_millis(at.to_unix().0 * 1000 + ms % 1000, &[1; 10]).into_uuid()
    };
    let redeem = |world: &mut World, id| {
        let expires_at = Timestamp::from_unix_ms(world.clock + 60_000);
        let token = TokenUse { id, expires_at };
        world.apply(Command::Redeem(RedeemCommand { token, purpose: "test".into(), urn: None }))
    };
    refused(redeem(&mut world, id(ms - 1)), "issued before the installation was restored");
    refused(redeem(&mut world, id(ms)), "issued before the installation was restored");
    assert_eq!(redeem(&mut world, id(ms + 1)), Ok(Answer::Accepted));
    assert_eq!(world.state.revoked_until("anybody"), Some(restored_at));
    let join = |replica_id| {
        let intent = ReplicaIntent::Join { address: "h:1".into() };
        Command::Replica(ReplicaCommand { replica_id, intent })
    };
    refused(world.apply(join(6)), "before this installation was restored");
    assert_eq!(world.apply(join(8)), Ok(Answer::Accepted));
}

#[test]
fn guest_that_was_started_without_its_incomplete_volume_keeps_running() {
    let mut world = World::for_workflows();
    world.await_upload("boot");
    world.created(&instance("vm"), instance_spec("boot"));
    world.converge();
    let mut world = restored(world);
    let running = InventoryItem { running: true, ..inventory_item(&world, &instance("vm")) };
    let items = vec![running, inventory_item(&world, &volume("boot"))];
    compared(&mut world, "h1", items);
    assert!(matches!(&world.get(&instance("vm")).detail, Detail::Instance(detail) if detail.power.on));
    assert!(world.get(&volume("boot")).is_incomplete());
}
