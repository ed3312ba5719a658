//! Samples of the commands and the stored data of migrations and drains.

use rempart_api::fleet::{HostReport, VolumePool};
use rempart_api::migration::{
    DrainFallback, MigrationCause, MigrationOutcome, MigrationPhase, MigrationProgress, MigrationSpec,
    MigrationSupport,
};
use rempart_api::{Kind, Urn};
use rempart_model::{
    AbortRequest, AwaitedChanges, Command, CompareCommand, Detail, DrainDetail, GuestImpact, HostAction,
    HostAssignment, HostCommand, HostSeen, InventoryItem, InventoryKind, MigrationCommand, MigrationDetail,
    MigrationEvent, MigrationMember, MigrationReport, MigrationTraits, MovedVolume, Object, ObjectReport,
    PendingChange, PendingSize, Preflight, ReportCommand, Spec, VolumeReport,
};
use serde_json::json;

use crate::entries::{host_report, put};
use crate::{time, uuid};

const CAUSES: [MigrationCause; 4] =
    [MigrationCause::Operator, MigrationCause::Drain, MigrationCause::Attachment, MigrationCause::Resize];

pub(crate) fn spec() -> Spec {
    Spec::from(MigrationSpec {
        resource: "seca.compute/v1/tenants/t1/workspaces/w1/instances/vm".into(),
        host: Some("h2".into()),
        pool: Some("nfs".into()),
        cold: true,
        bandwidth_mib: Some(100),
    })
}

fn pool() -> VolumePool {
    VolumePool { name: "nfs".into(), id: Some(uuid(8)), made: true }
}

fn report() -> HostReport {
    HostReport { migration: Some(MigrationSupport { max_parallel: 2, receives: true }), ..host_report() }
}

pub(crate) fn commands() -> Vec<Command> {
    let urn = Urn::global(Kind::Migration, "m");
    let events = [
        MigrationEvent::Ready("10.0.0.2:7090".into()),
        MigrationEvent::Refused("no space".into()),
        MigrationEvent::Sending(1, 2),
        MigrationEvent::Aborted("connection lost".into()),
        MigrationEvent::HandedOver,
        MigrationEvent::TakenOver,
        MigrationEvent::Arrived,
        MigrationEvent::Discarded,
    ];
    let migrations = events.map(|event| MigrationReport { uid: uuid(2), event }).into();
    let created = CAUSES.map(|cause| MigrationCommand::Create(Box::new(put(urn.clone(), spec())), cause));
    let own = created.into_iter().chain([
        MigrationCommand::Advance(uuid(2)),
        MigrationCommand::Cancel(urn),
        MigrationCommand::Report { host: "h1".into(), migrations },
        MigrationCommand::ShutDown(uuid(2)),
    ]);
    let drains = [DrainFallback::None, DrainFallback::Cold, DrainFallback::Shutdown].map(|fallback| {
        let urn = Urn::global(Kind::Host, "h1");
        Command::Host(HostCommand { urn, if_unmodified_since: None, action: HostAction::Drain(fallback) })
    });
    let moved = [None, Some(pool())].map(|pool| InventoryItem {
        uploaded: None,
        uid: uuid(5),
        sort: InventoryKind::Volume,
        here: true,
        going: false,
        running: false,
        off_cause: None,
        moved: Some(MovedVolume { pool }),
    });
    let compare = CompareCommand { host: "h1".into(), things: moved.into() };
    own.map(|command| Command::Migration(Box::new(command)))
        .chain(drains)
        .chain([host_seen(MigrationTraits::default()), Command::Compare(Box::new(compare))])
        .collect()
}

/// Returns a migration in every later phase and with every outcome, its members, and a host that is being drained.
pub(crate) fn rows(objects: &[Object]) -> Vec<Object> {
    use MigrationOutcome::{Cancelled, Failed, Succeeded, Superseded};
    use MigrationPhase::{CleaningUp, Confirming, Finished, Queued, Stopping, Transferring};
    let of_kind = |kind| objects.iter().find(|object| object.spec.kind() == kind).unwrap().clone();
    let member =
        |kind, shared| MigrationMember { uid: uuid(5), kind, source_epoch: 1, target_epoch: 2, shared };
    let phases = [
        (Queued, None),
        (Stopping, None),
        (Transferring, None),
        (Confirming, Some(Succeeded)),
        (CleaningUp, Some(Failed)),
        (Finished, Some(Cancelled)),
        (Finished, Some(Superseded)),
    ];
    let migrations = phases.into_iter().zip(CAUSES.into_iter().cycle()).map(|((phase, outcome), cause)| {
        let progress = MigrationProgress {
            subject: "seca.compute/v1/tenants/t1/workspaces/w1/instances/vm".into(),
            cause,
            source: "h1".into(),
            target: "h2".into(),
            live: true,
            phase,
            since: time(3),
            outcome,
            failure: Some("connection lost".into()),
            sent_bytes: 1,
            total_bytes: 2,
        };
        let detail = MigrationDetail {
            progress,
            members: vec![member(InventoryKind::Instance, false), member(InventoryKind::Volume, true)],
            address: Some("10.0.0.2:7090".into()),
            power_generation: 4,
            abort: Some(AbortRequest { outcome: Cancelled, reason: "an operator cancelled it".into() }),
            source_fenced: false,
            cleaned_up: false,
            guest: None,
            preflight: None,
        };
        Object { detail: Detail::Migration(Box::new(detail)), ..of_kind(Kind::Migration) }
    });
    let move_to = |work: &mut HostAssignment, pool: Option<VolumePool>| {
        let mut stored = json!(work);
        stored["incoming"] =
            json!({"migration": uuid(9), "placement": {"host": "h2", "epoch": 2}, "pool": pool});
        *work = serde_json::from_value(stored).unwrap();
    };
    let others = [Kind::Instance, Kind::BlockStorage, Kind::Host].map(|kind| {
        let mut object = of_kind(kind);
        match &mut object.detail {
            Detail::Instance(instance) => {
                move_to(&mut instance.work, None);
                let size = Some(PendingSize { vcpus: 2, memory_mib: 2048 });
                instance.awaited = Some(Box::new(AwaitedChanges { volumes: vec![uuid(5)], size }));
                instance.pending =
                    Some(Box::new(PendingChange { migration: true, ..PendingChange::default() }));
            }
            Detail::Volume(volume) => move_to(&mut volume.work, Some(pool())),
            Detail::Host(host) => {
                let stopped = [(uuid(2), 5)].into();
                host.drain = Some(Box::new(DrainDetail {
                    since: time(3),
                    fallback: DrainFallback::Shutdown,
                    stopped,
                    reasons: Default::default(),
                }));
                host.report = report();
            }
            other => panic!("{kind} has {other:?}"),
        }
        object
    });
    migrations.chain(others).collect()
}

fn host_seen(traits: MigrationTraits) -> Command {
    let seen = HostSeen {
        host: "h1".into(),
        uid: uuid(4),
        zone: "a".into(),
        report: report(),
        at: None,
        key_sha256: None,
        traits,
    };
    Command::HostSeen(Box::new(seen))
}

fn traits() -> MigrationTraits {
    MigrationTraits { preflight: true, cpu_vendor: None }
}

pub(crate) fn commands_of_version_5() -> Vec<Command> {
    let migrations = vec![MigrationReport { uid: uuid(2), event: MigrationEvent::PreflightPassed }];
    let locked = VolumeReport {
        has_tpm: false,
        uid: uuid(5),
        generation: 1,
        epoch: 1,
        present: true,
        failure: None,
        capture_failure: None,
        snapshots: None,
        locked: true,
    };
    let mut commands = vec![
        Command::Migration(Box::new(MigrationCommand::Report { host: "h1".into(), migrations })),
        Command::Migration(Box::new(MigrationCommand::ShutDownBecause(
            uuid(2),
            "there is no other host".into(),
        ))),
        host_seen(traits()),
        Command::Report(ReportCommand { host: "h1".into(), objects: vec![ObjectReport::Volume(locked)] }),
        host_seen(MigrationTraits { cpu_vendor: Some("GenuineIntel".into()), ..traits() }),
    ];
    commands.extend(crate::failover::commands_of_version_5());
    assert!(commands.iter().all(|command| command.since().0 == 5));
    commands
}

pub(crate) fn rows_of_version_5(objects: &[Object]) -> Vec<Object> {
    let mut stages = [
        (Preflight::Requested, GuestImpact::KeptRunning),
        (Preflight::Passed, GuestImpact::ShutDown),
        (Preflight::Passed, GuestImpact::LeftOff),
    ]
    .into_iter();
    let extend = |mut object: Object| {
        match &mut object.detail {
            Detail::Migration(detail) => {
                let (preflight, guest) = stages.next()?;
                (detail.preflight, detail.guest, detail.cleaned_up) = (Some(preflight), Some(guest), true);
            }
            Detail::Volume(volume) => volume.locked = true,
            Detail::Host(host) => {
                host.traits = traits();
                host.drain.as_mut()?.reasons.insert(uuid(2), "there is no other host".into());
            }
            _ => return None,
        }
        Some(object)
    };
    rows(objects).into_iter().filter_map(extend).collect()
}
