use super::*;
use crate::plan::tests::{INSTANCE, VOLUME, record, settled, stamp, volume};
use crate::vm::Domain;
use std::sync::Arc;

/// A host on which volume and instance are as desired and the guest runs.
struct Fixture {
    ledger: LedgerSnapshot,
    world: ObservedHost,
    plans: BTreeMap<Object, ObjectPlan>,
    failures: BTreeMap<Object, wire::Failure>,
    hypervisor: wire::HypervisorHealth,
}

fn planned(progress: Progress) -> ObjectPlan {
    let (actions, claims, after) = Default::default();
    ObjectPlan { actions, claims, after, progress, wake_after: None, awaits_restart: false }
}

fn fixture() -> Fixture {
    let mut ledger = LedgerSnapshot::default();
    ledger.volumes.insert(
        VOLUME,
        Arc::new(VolumeRecord { stamp: stamp(), listed: true, restored: None, volume: volume() }),
    );
    ledger.put_instance(record());
    ledger.power.insert(INSTANCE, settled());
    let domain = Domain {
        uuid: INSTANCE,
        name: "x".into(),
        running: true,
        paused: false,
        full_disks: Vec::new(),
        off_cause: None,
        definition: Some("d".into()),
        attached: Default::default(),
    };
    let domains = Some([(INSTANCE, domain)].into());
    let plans = [Object::Volume(VOLUME), Object::Instance(INSTANCE)]
        .map(|object| (object, planned(Progress::Reached)));
    Fixture {
        ledger,
        world: ObservedHost { boot_id: "boot".into(), domains, ..ObservedHost::default() },
        plans: plans.into(),
        failures: BTreeMap::new(),
        hypervisor: wire::HypervisorHealth { available: true, ..Default::default() },
    }
}

impl Fixture {
    fn observe_host(&self, last: &Observation) -> Observation {
        let Self { ledger, world, plans, failures, hypervisor } = self;
        observe(
            last,
            ReportSources {
                scope: &RoundScope::Everything,
                ledger,
                world,
                plans,
                failures,
                hypervisor,
                orphans: None,
            },
        )
    }

    fn instance(&mut self, change: impl FnOnce(&mut InstanceRecord)) {
        change(Arc::make_mut(self.ledger.instances.get_mut(&INSTANCE).unwrap()));
    }

    fn set(&mut self, object: Object, progress: Progress) {
        self.plans.insert(object, planned(progress));
    }
}

/// Changes the scene after a first look; expects this of the instance: presence, generation, failure's reason.
fn check(change: impl FnOnce(&mut Fixture), expected: (wire::Presence, u64, &str)) {
    let mut scene = fixture();
    let first = scene.observe_host(&Observation::default());
    change(&mut scene);
    let observed = scene.observe_host(&first).instances[&INSTANCE].clone();
    let reason = observed.failure.as_ref().map_or("", |failure| failure.reason.as_str());
    assert_eq!((observed.presence(), observed.generation, reason), expected);
}

#[test]
fn presence_and_generation_reflect_observed_state() {
    const OBJECT: Object = Object::Instance(INSTANCE);
    check(|_| {}, (wire::Presence::Present, 1, ""));
    let newer = |scene: &mut Fixture| scene.instance(|record| record.instance.generation = 2);
    check(newer, (wire::Presence::Present, 2, ""));
    let working = |scene: &mut Fixture| {
        newer(scene);
        scene.set(OBJECT, Progress::Working);
    };
    check(working, (wire::Presence::Present, 1, ""));
    let failed = |scene: &mut Fixture| {
        working(scene);
        scene.failures.insert(OBJECT, wire::Failure { reason: "StartFailed".into(), ..Default::default() });
    };
    check(failed, (wire::Presence::Unspecified, 2, "StartFailed"));
    let leaving = |scene: &mut Fixture| scene.instance(|record| record.instance.presence = Presence::Absent);
    check(
        |scene| {
            failed(scene);
            leaving(scene);
        },
        (wire::Presence::Present, 2, "StartFailed"),
    );
    check(leaving, (wire::Presence::Absent, 1, ""));
}

#[test]
fn waiting_for_a_volume_fails_only_if_the_volume_failed() {
    let waits = |scene: &mut Fixture| {
        let progress = Progress::Blocked(Obstacle::Volumes(vec![VOLUME]));
        scene.set(Object::Instance(INSTANCE), progress);
        scene.set(Object::Volume(VOLUME), Progress::Working);
    };
    check(waits, (wire::Presence::Present, 1, ""));
    let blocked = Progress::Blocked(Obstacle::ShrinkRefused);
    let failed = |scene: &mut Fixture| {
        waits(scene);
        scene.set(Object::Volume(VOLUME), blocked);
    };
    check(failed, (wire::Presence::Unspecified, 1, "VolumeUnavailable"));
    let unknown = |scene: &mut Fixture| {
        waits(scene);
        scene.ledger.volumes.clear();
    };
    check(unknown, (wire::Presence::Unspecified, 1, "VolumeMissing"));
}

#[test]
fn power_off_cause_is_reported_only_when_known() {
    let cause = |change: &dyn Fn(&mut Fixture)| {
        let mut scene = fixture();
        let domain = scene.world.domains.as_mut().unwrap().get_mut(&INSTANCE).unwrap();
        (domain.running, domain.off_cause) = (false, Some(OffCause::Shutdown));
        change(&mut scene);
        scene.observe_host(&Observation::default()).instances[&INSTANCE].off_cause()
    };
    let stopped_by = |off_cause| {
        move |scene: &mut Fixture| {
            scene.world.domains.as_mut().unwrap().get_mut(&INSTANCE).unwrap().off_cause = off_cause;
        }
    };
    let ended = |scene: &mut Fixture| {
        stopped_by(None)(scene);
        scene.ledger.power.get_mut(&INSTANCE).unwrap().ended = Some(SelfStopCause::ByGuest);
    };
    let stopped = |scene: &mut Fixture| scene.instance(|record| record.instance.power.on = false);
    assert_eq!(cause(&|_| {}), wire::PowerOffCause::Guest);
    assert_eq!(cause(&stopped_by(Some(OffCause::Crashed))), wire::PowerOffCause::Crashed);
    assert_eq!(cause(&stopped_by(Some(OffCause::Destroyed))), wire::PowerOffCause::Unspecified);
    assert_eq!(cause(&ended), wire::PowerOffCause::Guest);
    assert_eq!(cause(&stopped), wire::PowerOffCause::Requested);
    assert_eq!(cause(&|scene| scene.world.boot_id = "later".into()), wire::PowerOffCause::Unspecified);
    assert_eq!(cause(&|scene| scene.ledger.power.clear()), wire::PowerOffCause::Unspecified);
}

#[test]
fn guest_that_stops_during_start_is_off_once_the_cause_is_known() {
    let mut scene = fixture();
    scene.instance(|record| record.instance.power.on = true);
    let running = scene.observe_host(&Observation::default());
    let started = PowerRecord { step: PowerStep::Started, ..settled() };
    scene.ledger.power.insert(INSTANCE, started.clone());
    scene.world.domains.as_mut().unwrap().get_mut(&INSTANCE).unwrap().running = false;
    assert_eq!(
        scene.observe_host(&Observation::default()).instances.get(&INSTANCE),
        None,
        "an agent that has just begun"
    );
    assert_eq!(scene.observe_host(&running).instances, running.instances);

    let ended = PowerRecord { ended: Some(SelfStopCause::ByGuest), ..settled() };
    scene.ledger.power.insert(INSTANCE, ended);
    let off = scene.observe_host(&running).instances[&INSTANCE].clone();
    assert_eq!((off.running, off.off_cause()), (false, wire::PowerOffCause::Guest));

    // Another boot of the host: it is to be started again, and is off until then.
    scene.ledger.power.insert(INSTANCE, PowerRecord { boot_id: "before".into(), ..started.clone() });
    assert!(!scene.observe_host(&running).instances[&INSTANCE].running);
    // An instance desired absent is reported as gone, whatever its earlier power state.
    scene.ledger.power.insert(INSTANCE, started);
    scene.instance(|record| record.instance.presence = Presence::Absent);
    assert_eq!(scene.observe_host(&running).instances[&INSTANCE].presence(), wire::Presence::Absent);
}

#[test]
fn unexpected_domains_are_reported() {
    let mut scene = fixture();
    assert!(scene.observe_host(&Observation::default()).unexpected.is_empty());
    scene.instance(|record| record.listed = false);
    let observed = scene.observe_host(&Observation::default());
    assert_eq!(observed.unexpected[0].uuid, INSTANCE.to_string());
    assert!(observed.instances.is_empty());
    scene.world.domains = None;
    assert_eq!(scene.observe_host(&observed).unexpected, observed.unexpected, "unknown is not empty");
}

#[test]
fn reports_are_incremental_and_bounded() {
    let scene = fixture();
    let now = scene.observe_host(&Observation::default());
    let full = difference(None, &now);
    assert_eq!((full.len(), full[0].volumes.len(), full[0].instances.len()), (1, 1, 1));
    assert!(full[0].hypervisor.is_some() && full[0].unexpected.is_some());
    assert!(difference(Some(&now), &now).is_empty());
    let mut later = now.clone();
    Arc::make_mut(later.instances.get_mut(&INSTANCE).unwrap()).running = false;
    let delta = difference(Some(&now), &later);
    assert_eq!((delta.len(), delta[0].volumes.len(), delta[0].instances.len()), (1, 0, 1));
    assert!(delta[0].hypervisor.is_none());
    for number in 0..1200 {
        later.volumes.insert(Uuid::from_u128(number), Arc::default());
    }
    let sizes: Vec<usize> =
        difference(Some(&now), &later).iter().map(|m| m.volumes.len() + m.instances.len()).collect();
    assert_eq!(sizes.iter().max(), Some(&messages::OBJECTS_PER_MESSAGE));
    assert_eq!(sizes.iter().sum::<usize>(), 1200 + 1);
}

#[test]
fn only_a_healthy_new_volume_is_batched() {
    let scene = fixture();
    let full = scene.observe_host(&Observation::default());
    let without = |change: &dyn Fn(&mut Observation)| {
        let mut known = full.clone();
        change(&mut known);
        known
    };
    let volume_alone = without(&|known| _ = known.volumes.remove(&VOLUME));
    assert!(can_wait(&volume_alone, &full));
    assert!(!can_wait(&without(&|known| known.volumes.clear()), &without(&|known| known.instances.clear())));
    assert!(!can_wait(&without(&|known| _ = known.instances.remove(&INSTANCE)), &full));
    assert!(!can_wait(&without(&|known| known.hypervisor.available = false), &full));
    let before = without(&|known| Arc::make_mut(known.volumes.get_mut(&VOLUME).unwrap()).generation += 1);
    assert!(!can_wait(&before, &full), "it was told of before: somebody waits for what was changed");
    let mut fails = full.clone();
    Arc::make_mut(fails.volumes.get_mut(&VOLUME).unwrap()).failure = Some(wire::Failure::default());
    assert!(!can_wait(&volume_alone, &fails));
}

#[test]
fn invalid_object_is_reported_with_its_generation() {
    let mut scene = fixture();
    let object = Object::Instance(INSTANCE);
    let invalid = crate::desired::wire::InvalidObject {
        object: Some(object),
        generation: 9,
        epoch: 1,
        reason: "no disks".into(),
    };
    scene.ledger.invalid.insert(object, invalid);
    scene.ledger.damaged.insert(Object::Volume(VOLUME));
    let now = scene.observe_host(&Observation::default());
    let refused = &now.instances[&INSTANCE];
    assert_eq!((refused.generation, refused.running), (9, true));
    assert_eq!(refused.failure.as_ref().unwrap().reason, "DesiredInvalid");
    assert_eq!(now.volumes[&VOLUME].failure.as_ref().unwrap().reason, "LedgerDamaged");
}

#[test]
fn pause_for_disk_space_is_reported() {
    let full = |scene: &mut Fixture| {
        let domain = scene.world.domains.as_mut().unwrap().get_mut(&INSTANCE).unwrap();
        (domain.paused, domain.full_disks) = (true, vec!["vda".into()]);
    };
    check(full, (wire::Presence::Present, 1, "PausedForDiskSpace"));
    let to_be_off = |scene: &mut Fixture| {
        full(scene);
        scene.instance(|record| record.instance.power.on = false);
    };
    check(to_be_off, (wire::Presence::Present, 1, ""));
    let stopping = |scene: &mut Fixture| {
        full(scene);
        scene.ledger.power.insert(INSTANCE, PowerRecord { step: PowerStep::Stopping, ..settled() });
    };
    check(stopping, (wire::Presence::Present, 1, ""));
}

#[test]
fn disk_usage_is_reported_after_a_significant_change() {
    let mut scene = fixture();
    let mut free = |last: &Observation, free_mib: Option<u64>| {
        scene.world.disk =
            free_mib.map(|free_mib| wire::DiskUsage { size_mib: 10_000, free_mib, ..Default::default() });
        scene.observe_host(last)
    };
    let first = free(&Observation::default(), Some(5000));
    assert_eq!(difference(None, &first)[0].disk, first.disk);
    let second = free(&first, Some(4950));
    assert_eq!(difference(Some(&first), &second), []);
    let third = free(&second, Some(4900));
    assert_eq!(difference(Some(&second), &third)[0].disk.unwrap().free_mib, 4900);
    assert_eq!(free(&third, None).disk, third.disk, "the last report is kept");
}
