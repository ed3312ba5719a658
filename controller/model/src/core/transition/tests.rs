use rempart_api::migration::MigrationPhase;
use rempart_api::standing::{Standing, StandingStep};
use rempart_api::{Kind, Phase, Urn};
use serde_json::json;

use super::*;
use crate::core::command::{
    BackupEvent, Command, CompareCommand, ExpireCommand, ExpiredObject, HostAction, ObjectReport,
    ReportCommand, ResumeCommand,
};
use crate::fixture::*;
use crate::standing::{limit_seconds, standing};
use crate::{Audience, ClusterVersion, Envelope};

const OPERATOR: Audience = Audience { operator: true, deadline_percent: 100 };
const TENANT: Audience = Audience { operator: false, deadline_percent: 100 };

fn image() -> Urn {
    Urn::in_tenant(Kind::Image, "t1", "i")
}

fn image_of_boot(architecture: &str) -> serde_json::Value {
    let volume = "workspaces/w1/block-storages/boot";
    json!({"blockStorageRef": volume, "cpuArchitecture": architecture})
}

fn host() -> Urn {
    Urn::global(Kind::Host, "h1")
}

fn tenant() -> Urn {
    Urn::global(Kind::Tenant, "t1")
}

/// An object in `step`. A step without a line here does not compile.
fn world_in_step(step: Step) -> (World, Urn) {
    let vm = instance("vm");
    let mut world = match step {
        Step::AwaitingHost => World::at(1).hostless(),
        Step::PreparingVolumes | Step::DefiningGuest | Step::MaterialisingVolume => {
            World::at(1).with_instance()
        }
        Step::ChangingGuest | Step::StartingGuest | Step::GrowingVolume => {
            World::at(1).with_active_instance()
        }
        Step::JoiningHost | Step::IntroducingHost => World::at(1).hostless(),
        _ => World::at(1).with_running_instance(),
    };
    let urn = match step {
        Step::AwaitingHost => {
            world.created(&volume("boot"), volume_spec(1));
            world.created(&vm, instance_spec("boot"));
            vm
        }
        Step::PreparingVolumes => vm,
        Step::DownloadingImage => {
            let source = json!({"url": "https://example.org/disk.qcow2", "checksum": "a".repeat(64)});
            let image = Urn::in_tenant(Kind::Image, "t1", "downloaded");
            world.upgrade(5);
            world.created(&image, json!({"cpuArchitecture": "amd64", "source": source}));
            image
        }
        Step::DownloadingModel | Step::UploadingModel => {
            let (model, in_hub) =
                (Urn::global(Kind::Model, "m"), json!({"hub": "https://hub.example", "repository": "lab/m"}));
            let uploaded = json!({"sha256": "a".repeat(64), "license": "mit"});
            world.upgrade(5);
            world.created(&model, if step == Step::DownloadingModel { in_hub } else { uploaded });
            model
        }
        Step::DefiningGuest => {
            let volumes = world.converged_reports("h1").into_iter();
            let volumes = volumes.filter(|entry| matches!(entry, ObjectReport::Volume(_))).collect();
            world.send_report("h1", volumes);
            vm
        }
        Step::ChangingGuest => {
            world.updated(&vm, instance_with("boot", json!({"sshKeys": ["ssh-ed25519 AAAA x"]})));
            vm
        }
        Step::StartingGuest => {
            world.start(&vm).unwrap();
            vm
        }
        Step::StoppingGuest => {
            world.stop(&vm).unwrap();
            vm
        }
        Step::RestartingGuest => {
            world.restart(&vm).unwrap();
            vm
        }
        Step::ReturningGuest => {
            world.report_instance(&vm, |said| said.running = false);
            vm
        }
        Step::RemovingGuest => {
            world.deleted(&vm);
            vm
        }
        Step::UploadingVolume => {
            world.upgrade(6);
            world.await_upload("new");
            world.created(&instance("imported"), instance_spec("new"));
            world.report("h1");
            volume("new")
        }
        Step::UpdatingAccount | Step::RemovingAccount => {
            world.upgrade(6);
            world.connect_gateway();
            world.created(&s3_account(), json!({}));
            if step == Step::RemovingAccount {
                world.deleted(&s3_account());
            }
            s3_account()
        }
        Step::DestroyingKey => {
            let urn = Urn::in_tenant(Kind::WorkspaceKey, "t1", "k");
            world.upgrade(7);
            world.created(&urn, json!({"workspaceRef": "workspaces/w1"}));
            let wrapped =
                crate::WrappedKey { ciphertext: "c".into(), recipient: "r".into(), holder: "h".into() };
            let (uid, event) = (world.get(&urn).uid, crate::KeyEvent::Created(wrapped));
            world.done(crate::Command::WorkspaceKey(Box::new(crate::KeyCommand {
                urn: urn.clone(),
                uid,
                resource_version: 1,
                event,
            })));
            world.deleted(&urn);
            urn
        }
        Step::MaterialisingVolume => volume("boot"),
        Step::GrowingVolume => {
            world.updated(&volume("boot"), volume_spec(2));
            volume("boot")
        }
        Step::RemovingVolume => {
            world.deleted(&vm);
            world.report("h1");
            world.deleted(&volume("boot"));
            volume("boot")
        }
        Step::CopyingVolume => {
            world.stop(&vm).unwrap();
            world.report("h1");
            world.created(&image(), image_of_boot("amd64"));
            image()
        }
        Step::AwaitingPowerOff => {
            world.stop(&vm).unwrap();
            world.report("h1");
            world.created(&image(), image_of_boot("amd64"));
            world.start(&vm).unwrap();
            image()
        }
        Step::Failing => {
            world.report_instance(&vm, |said| said.failure = failure("Broken"));
            vm
        }
        Step::AwaitingKey => {
            world.report_instance(&vm, |said| said.failure = failure("VolumeLocked"));
            vm
        }
        Step::Held => {
            world.deleted(&vm);
            world.deleted(&volume("boot"));
            volume("boot")
        }
        Step::WindingDownTenant => {
            world.updated(&tenant(), json!({"owners": ["alice"], "suspended": true}));
            world.deleted(&tenant());
            tenant()
        }
        Step::SuspendingTenant => {
            world.updated(&tenant(), json!({"owners": ["alice"], "suspended": true}));
            tenant()
        }
        Step::JoiningHost => {
            world.created(&host(), json!({"zone": "a"}));
            host()
        }
        Step::IntroducingHost => {
            world.enrol("h1", 'a', Some("a")).unwrap();
            host()
        }
        Step::HostUnreachable => {
            world.disconnect("h1");
            host()
        }
        Step::HypervisorAway => {
            let mut report = host_report();
            report.hypervisor.available = false;
            world.join("h1", "a", report);
            host()
        }
        Step::HostRevoked => {
            world.enrol("h1", 'a', None).unwrap();
            world.host_action("h1", HostAction::Revoke).unwrap();
            host()
        }
        Step::Lost => {
            world.stop(&vm).unwrap();
            world.report("h1");
            world.created(&image(), image_of_boot("amd64"));
            let backup = world.state.clone();
            world.restore(&backup);
            world.done(Command::Compare(Box::new(CompareCommand { host: "h1".into(), things: Vec::new() })));
            world.apply(Command::Resume(ResumeCommand { without: Vec::new() })).unwrap();
            image()
        }
        Step::AwaitingMigration
        | Step::PreparingMigration
        | Step::Transferring
        | Step::FinishingMigration => {
            world = World::migrating(match step {
                Step::PreparingMigration => MigrationPhase::Preparing,
                Step::FinishingMigration => MigrationPhase::Confirming,
                _ => MigrationPhase::Transferring,
            });
            if step == Step::AwaitingMigration {
                world.updated(&volume("boot"), volume_spec(2));
                volume("boot")
            } else {
                migration("m")
            }
        }
        Step::DetachingVolume => {
            world.upgrade(3);
            world.created(&volume("data"), volume_spec(1));
            world.updated(&vm, instance_with("boot", data_volumes(&["data"])));
            world.report("h1");
            world.updated(&vm, instance_spec("boot"));
            vm
        }
        Step::TakingSnapshot | Step::RestoringSnapshot | Step::RemovingSnapshot => {
            world.upgrade(3);
            let snapshot = in_workspace(Kind::Snapshot, "s");
            world.created(&snapshot, json!({"blockStorageRef": "block-storages/boot"}));
            if step != Step::TakingSnapshot {
                world.stop(&vm).unwrap();
                world.report("h1");
            }
            match step {
                Step::RestoringSnapshot => world.revert(&snapshot).map(drop).unwrap(),
                Step::RemovingSnapshot => world.deleted(&snapshot),
                _ => {}
            }
            snapshot
        }
        Step::MakingBackup | Step::VerifyingBackup | Step::RemovingBackup => {
            world.upgrade(3);
            world.created(&Urn::global(Kind::BackupTarget, "main"), json!({"place": "/mnt"}));
            let backup = in_workspace(Kind::Backup, "b");
            world.created(&backup, json!({"blockStorageRef": "block-storages/boot"}));
            world.report("h1");
            if step != Step::MakingBackup {
                world.back_up(&backup, BackupEvent::Stored(1));
            }
            if step == Step::RemovingBackup {
                world.deleted(&backup);
            }
            backup
        }
    };
    (world, urn)
}

fn explained(world: &World, urn: &Urn, audience: Audience) -> (Standing, StandingStep) {
    let standing = standing(&world.state, world.get(urn), urn, audience);
    let step = standing.step.clone().unwrap_or_else(|| panic!("{urn} is in no step"));
    (standing, step)
}

/// Returns the `ExpiredObject` record that the leader would propose now.
fn expiry(world: &World, urn: &Urn) -> ExpiredObject {
    let object = world.get(urn);
    let current = current_step(&world.state, object).unwrap_or_else(|| panic!("{urn} is in no step"));
    ExpiredObject {
        uid: object.uid,
        resource_version: object.resource_version,
        host_generation: object.host_generation(),
        step: current.step,
        since: current.since,
        after_s: limit_seconds(&world.state, object, current.step),
    }
}

fn expire(world: &mut World, urn: &Urn) {
    let objects = vec![expiry(world, urn)];
    world.done(Command::Expire(ExpireCommand { objects }));
}

#[test]
fn table_matches_step_order_and_stored_names() {
    for (position, info) in STEPS.iter().enumerate() {
        assert_eq!(info.step as usize, position);
        assert_eq!(serde_json::to_value(info.step).unwrap(), info.name);
        assert!(info.limit_s >= MINUTE, "{}", info.name);
        assert!(
            [&*info.waits_for, &*info.next, info.rationale].iter().all(|text| !text.is_empty()),
            "{}",
            info.name
        );
    }
}

#[test]
fn explain_describes_every_step() {
    for info in &*STEPS {
        let (world, urn) = world_in_step(info.step);
        let is_host_step =
            matches!(info.step, Step::HostUnreachable | Step::HypervisorAway | Step::HostRevoked);
        for audience in [TENANT, OPERATOR] {
            let (_, step) = explained(&world, &urn, audience);
            assert_eq!(step.name, info.name, "{urn}");
            assert_eq!(step.owner, info.owner.name(), "{urn}");
            assert_eq!(step.waits_for, info.waits_for.as_str(), "{urn}");
            assert!(step.next.starts_with(&*info.next), "{urn}: {}", step.next);
            assert_eq!(
                step.next.contains("the state becomes error"),
                info.on_timeout == TimeoutPolicy::Fail,
                "{urn}"
            );
            // A target has minutes to get ready; the table's limit is for a queued migration.
            let limit_s = if info.step == Step::PreparingMigration { 300 } else { info.limit_s };
            assert!(step.deadline_seconds >= limit_s && !step.overdue, "{urn}");
            assert_eq!(
                step.deadline.unix_ms() - step.since.unix_ms(),
                i64::try_from(step.deadline_seconds * 1000).unwrap()
            );
        }
        if !matches!(urn.kind(), Kind::Host | Kind::Migration) {
            let (status, _) = explained(&world, &urn, TENANT);
            assert!(!serde_json::to_string(&status).unwrap().contains("h1"), "{status:?}");
        }
        if is_host_step {
            // Objects bound to the host wait for it, and show its step.
            let (status, step) = explained(&world, &instance("vm"), OPERATOR);
            assert_eq!((step.name.as_str(), status.host.as_deref()), (info.name, Some("h1")));
        }
    }
}

#[test]
fn overdue_step_follows_its_timeout_policy() {
    for info in &*STEPS {
        let (mut world, urn) = world_in_step(info.step);
        let before = world.get(&urn).clone();
        expire(&mut world, &urn);
        let after = world.get(&urn).clone();
        assert_eq!(after.resource_version, before.resource_version, "{urn}: no request was made");
        assert_eq!(after.placement(), before.placement(), "{urn}");
        assert_eq!((after.deleted_at, &after.spec), (before.deleted_at, &before.spec), "{urn}");
        let failed = after.status.state == Phase::Error && before.status.state != Phase::Error;
        assert_eq!(
            failed,
            info.on_timeout == TimeoutPolicy::Fail && info.step != Step::Failing,
            "{urn}: {}",
            info.name
        );
        let (status, step) = explained(&world, &urn, TENANT);
        assert!(step.overdue && step.overdue_since.is_some(), "{urn}");
        let reason = status.reason.unwrap();
        assert!(reason == "Overdue" || reason.ends_with(":Overdue"), "{reason}");
        if urn.kind().info().has_status {
            assert_eq!(world.status(&urn)["conditions"][0]["reason"], reason, "{urn}");
        }
        // A second expiry changes nothing.
        let rows = world.stored_objects();
        world.done(Command::Expire(ExpireCommand {
            objects: vec![ExpiredObject {
                since: after.overdue.as_ref().unwrap().since,
                ..expiry(&world, &urn)
            }],
        }));
        assert_eq!(world.stored_objects(), rows, "{urn}: a repeated report is a no-op");
    }
}

#[test]
fn expiry_of_a_finished_step_is_ignored() {
    let vm = instance("vm");
    let check = |step: Step, go: &dyn Fn(&mut World)| {
        let (mut world, urn) = world_in_step(step);
        let objects = vec![expiry(&world, &urn)];
        go(&mut world);
        let rows = world.stored_objects();
        world.done(Command::Expire(ExpireCommand { objects }));
        assert_eq!(world.stored_objects(), rows, "{urn}: {step:?}");
    };
    check(Step::AwaitingHost, &|world| {
        world.join("h1", "a", host_report());
        world.place(&vm, "h1").unwrap();
    });
    check(Step::PreparingVolumes, &|world| world.report("h1"));
    check(Step::StartingGuest, &|world| {
        world.report_instance(&vm, |report| report.failure = failure("Broken"))
    });
    check(Step::ChangingGuest, &|world| {
        world.updated(&vm, instance_with("boot", json!({"sshKeys": ["ssh-ed25519 AAAA y"]})));
    });
    check(Step::RemovingGuest, &|world| world.report("h1"));
    check(Step::HostUnreachable, &|world| {
        world.join("h1", "a", host_report());
        world.disconnect("h1");
    });
    let mut world = World::new();
    let unknown = ExpiredObject {
        uid: uuid::Uuid::from_u128(99),
        ..expiry(&world_in_step(Step::Held).0, &volume("boot"))
    };
    let rows = world.stored_objects();
    world.done(Command::Expire(ExpireCommand { objects: vec![unknown] }));
    assert_eq!(world.stored_objects(), rows);
}

#[test]
fn pending_instance_keeps_waiting_after_deadline() {
    let (mut world, vm) = world_in_step(Step::AwaitingHost);
    expire(&mut world, &vm);
    assert_eq!(world.history(&vm), "pending");
    let why = world.explanation(&vm).unwrap();
    assert_eq!(why.reason, "NoHost:Overdue");
    assert!(why.tenant.contains("longer than expected (10 minutes)"), "{}", why.tenant);
    world.join("h1", "a", host_report());
    world.place(&vm, "h1").unwrap();
    assert_eq!(world.history(&vm), "creating pending");
    assert_eq!(world.get(&vm).overdue, None, "that is over");
    world.report("h1");
    assert_eq!(world.history(&vm), "active creating pending");
}

#[test]
fn overdue_creation_recovers_only_on_success() {
    let (mut world, vm) = world_in_step(Step::PreparingVolumes);
    expire(&mut world, &vm);
    assert_eq!(world.history(&vm), "error creating pending");
    let why = world.explanation(&vm).unwrap();
    assert_eq!(why.reason, "Preparing:Overdue");
    assert!(why.tenant.contains("did not complete within 15 minutes"), "{}", why.tenant);
    let volumes = world.converged_reports("h1").into_iter();
    world.send_report("h1", volumes.filter(|report| matches!(report, ObjectReport::Volume(_))).collect());
    assert_eq!(world.history(&vm), "error creating pending", "half of it is not all");
    world.report_instance(&vm, |report| report.failure = failure("Broken"));
    assert_eq!(world.explanation(&vm).unwrap().reason, "Broken:Overdue");
    world.report("h1");
    assert_eq!(world.history(&vm), "active creating error creating pending");
    assert_eq!((world.get(&vm).overdue.clone(), world.explanation(&vm)), (None, None));
}

/// The deadline for recovery counts from the failure, not from creation.
#[test]
fn failing_step_starts_at_the_failure_report() {
    let mut world = World::with_active_instance();
    let vm = instance("vm");
    world.state.core.version = ClusterVersion::NEWEST;
    world.clock += 30 * 24 * 3_600_000;
    let since = |world: &World| {
        current_step(&world.state, world.get(&vm)).map(|current| (current.step, current.since.unix_ms()))
    };
    world.report_instance(&vm, |report| report.failure = failure("Broken"));
    let began = world.clock;
    assert_eq!(since(&world), Some((Step::Failing, began)));
    world.clock += 60_000;
    world.report_instance(&vm, |report| report.failure = failure("StillBroken"));
    assert_eq!(since(&world), Some((Step::Failing, began)), "whatever it says of it");
    world.report("h1");
    assert_eq!(since(&world), None);
    world.report_instance(&vm, |report| report.failure = failure("Broken"));
    assert_eq!(since(&world), Some((Step::Failing, world.clock)), "it was well in between");
}

#[test]
fn new_request_resets_the_deadline() {
    let (mut world, vm) = world_in_step(Step::ChangingGuest);
    expire(&mut world, &vm);
    assert_eq!(world.history(&vm), "error updating active creating pending");
    world.updated(&vm, instance_with("boot", json!({"sshKeys": ["ssh-ed25519 AAAA z"]})));
    assert!(world.history(&vm).starts_with("updating error updating"), "{}", world.history(&vm));
    assert_eq!(world.get(&vm).overdue, None);
    expire(&mut world, &vm);
    // A failed instance may be stopped and deleted.
    world.stop(&vm).unwrap();
    world.report("h1");
    assert!(world.history(&vm).starts_with("active updating error"), "{}", world.history(&vm));
}

#[test]
fn overdue_capture_and_resize_can_succeed() {
    let (mut world, boot) = world_in_step(Step::GrowingVolume);
    expire(&mut world, &boot);
    assert!(world.history(&boot).starts_with("error updating"), "{}", world.history(&boot));
    world.report("h1");
    assert!(world.history(&boot).starts_with("active updating error updating"), "{}", world.history(&boot));
    assert_eq!(world.status(&boot)["sizeGB"], 2);

    let (mut world, image) = world_in_step(Step::CopyingVolume);
    expire(&mut world, &image);
    assert_eq!(world.history(&image), "error creating pending");
    world.updated(&image, image_of_boot("arm64"));
    assert_eq!(world.history(&image), "creating error creating pending", "a request starts a new transition");
    expire(&mut world, &image);
    let (volume, image_uid) = (world.get(&volume("boot")).uid, world.get(&image).uid);
    world.done(Command::Capture(crate::CaptureCommand {
        host: "h1".into(),
        volume,
        epoch: 1,
        image: image_uid,
        encrypted: None,
        content: rempart_api::storage::BlobSpec {
            sha256: "a".repeat(64),
            format: rempart_api::storage::BlobFormat::Qcow2,
            size_bytes: 1,
            virtual_size_bytes: 1 << 30,
        },
    }));
    assert!(world.history(&image).starts_with("active creating error"), "{}", world.history(&image));
}

/// A timeout failure persists even when the host generation changes without a request.
#[test]
fn failed_resize_stays_failed_during_capture() {
    let (mut world, boot) = world_in_step(Step::GrowingVolume);
    expire(&mut world, &boot);
    let before = world.get(&boot).host_generation();
    world.created(&image(), image_of_boot("amd64"));
    assert!(world.get(&boot).host_generation() > before);
    assert!(world.history(&boot).starts_with("error updating"), "{}", world.history(&boot));
    assert!(explained(&world, &boot, TENANT).1.overdue);
    world.report("h1");
    assert!(world.history(&boot).starts_with("active updating error"), "{}", world.history(&boot));
}

#[test]
fn overdue_deletion_waits_for_host_confirmation() {
    for step in [Step::RemovingGuest, Step::RemovingVolume] {
        let (mut world, urn) = world_in_step(step);
        expire(&mut world, &urn);
        assert!(world.history(&urn).starts_with("deleting"), "{urn}");
        assert!(world.explanation(&urn).unwrap().reason.ends_with("Removing:Overdue"));
        world.report("h1");
        assert!(world.is_gone(&urn), "{urn}");
    }
}

#[test]
fn step_on_unavailable_host_is_owned_by_operator() {
    let (mut world, vm) = world_in_step(Step::StoppingGuest);
    world.disconnect("h1");
    let (_, step) = explained(&world, &vm, TENANT);
    assert_eq!((step.name.as_str(), step.owner.as_str()), ("stopping-guest", "operator"));
    assert_eq!(step.waits_for, Step::HostUnreachable.info().waits_for.as_str());
    expire(&mut world, &vm);
    assert_eq!(world.explanation(&vm).unwrap().reason, "HostUnreachable:Overdue");
    world.join("h1", "a", host_report());
    world.report("h1");
    assert!(world.history(&vm).starts_with("active updating error updating"), "{}", world.history(&vm));
}

#[test]
fn deadline_scales_with_data_size() {
    let (world, vm) = world_in_step(Step::PreparingVolumes);
    assert_eq!(limit_seconds(&world.state, world.get(&vm), Step::PreparingVolumes), 15 * MINUTE);
    let (world, image) = world_in_step(Step::CopyingVolume);
    assert_eq!(limit_seconds(&world.state, world.get(&image), Step::CopyingVolume), 15 * MINUTE + 120);
    assert_eq!(
        (crate::scaled(600, 250), crate::scaled(600, 0), crate::scaled(u64::MAX, 100)),
        (1500, 1, u64::MAX / 100)
    );
}

#[test]
fn report_racing_with_expiry_is_consistent() {
    // Both were proposed from the same state; the result is the same in either log order.
    let end = |expire_first: bool| {
        let (mut world, vm) = world_in_step(Step::StartingGuest);
        let expire = Command::Expire(ExpireCommand { objects: vec![expiry(&world, &vm)] });
        let report =
            Command::Report(ReportCommand { host: "h1".into(), objects: world.converged_reports("h1") });
        let order = if expire_first { [expire, report] } else { [report, expire] };
        for command in order {
            world.done(command);
        }
        (world.get(&vm).status.state, world.get(&vm).overdue.clone(), world.power_state(&vm))
    };
    assert_eq!(end(true), end(false));
    assert_eq!(end(true), (Phase::Active, None, "on".to_owned()));
}

#[test]
fn entry_with_unknown_step_is_rejected() {
    let (mut world, vm) = world_in_step(Step::AwaitingHost);
    let objects = vec![expiry(&world, &vm)];
    let entry = world.envelope(Command::Expire(ExpireCommand { objects })).encode();
    let newer = String::from_utf8(entry).unwrap().replace("awaiting-host", "awaiting-godot");
    assert!(Envelope::decode(newer.as_bytes()).is_err());
}

/// Every row of the table is a line of the operators' page, and the page has no other.
#[test]
fn deadlines_page_matches_the_table() {
    let page = include_str!("../../../../../docs/operating/deadlines.md");
    let line = |info: &StepInfo| {
        let kinds: Vec<_> = info.kinds.iter().map(|kind| kind.info().name).collect();
        let kinds = if kinds.is_empty() { "any".to_owned() } else { kinds.join(", ") };
        let mut limit = crate::explain::deadline::format_duration(info.limit_s);
        if info.per_gib_s > 0 {
            limit.push_str(&format!(" + {} s/GiB", info.per_gib_s));
        }
        let policy = match info.on_timeout {
            TimeoutPolicy::Report => "reported",
            TimeoutPolicy::Fail => "`error`",
        };
        format!(
            "| `{}` | {kinds} | {} | {limit} | {policy} | {} |",
            info.name,
            info.owner.name(),
            info.rationale
        )
    };
    let lines: Vec<_> = page.lines().filter(|line| line.starts_with("| `")).collect();
    let expected: Vec<_> = STEPS.iter().map(line).collect();
    assert_eq!(
        lines,
        expected,
        "docs/operating/deadlines.md should have these lines:\n{}",
        expected.join("\n")
    );
}
