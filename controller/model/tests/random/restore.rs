//! Backs up a cluster, lets it continue, and then restores it. The restore must stop or start no guest, nothing may change while the
//! cluster is read-only, and afterwards it must converge as usual.

use std::collections::BTreeMap;

use rempart_api::Kind;
use rempart_model::{
    Command, CompareCommand, Detail, InventoryItem, Object, RestoreState, ResumeCommand, State,
};
use uuid::Uuid;

use crate::failover::FailoverOperation;
use crate::migration::protocol::MigratingHost as _;
use crate::operation::Operation;
use crate::world::World;
use crate::{adoption, liveness};

/// Events that at least one scenario must cover.
pub(crate) const EXERCISED: [&str; 4] = ["compared", "resumed", "refused while read-only", "guest adopted"];

/// Events that the scenarios with workflows must cover.
pub(crate) const EXERCISED_OF_WORKFLOWS: [&str; 3] =
    ["resumed", "refused while read-only", "restored with a pending change"];

/// Runs one scenario. `backup` and `restore` are the numbers of operations before the backup and before the restore.
pub(crate) fn run_scenario(
    mut world: World,
    operations: &[Operation],
    backup: usize,
    restore: usize,
) -> BTreeMap<&'static str, usize> {
    let (backup, restore) = (backup.min(operations.len()), restore.min(operations.len()));
    let (backup, restore) = (backup.min(restore), backup.max(restore));
    operations[..backup].iter().for_each(|operation| world.perform(operation));
    let snapshot = world.log.state.clone();
    operations[backup..restore].iter().for_each(|operation| world.perform(operation));
    restart_from(&mut world, &snapshot);
    // Token revocations are exempt, because revoking is always safe.
    let surviving = world.log.state.objects().filter(|object| object.urn.kind() != Kind::TokenRevocation);
    let wanted: Vec<_> = surviving.map(|object| wanted(object)).collect();
    let refused =
        |world: &World| world.log.accepted().find(|(label, _)| *label == "refused").map(|(_, count)| count);
    let before = refused(&world);
    operations[restore..]
        .iter()
        .filter(|operation| is_request(operation))
        .for_each(|operation| world.perform(operation));
    let after: Vec<_> = world.log.state.objects().map(|object| self::wanted(object)).collect();
    assert!(wanted.iter().all(|before| after.contains(before)), "something changed before the opening");
    if refused(&world) > before {
        world.log.note("refused while read-only");
    }
    compare(&mut world);
    if world.has_failovers {
        remove_stale_copies(&mut world);
    }
    open(&mut world);
    adoption::adopt_all(&mut world);
    liveness::recover(&mut world);
    world.log.check_replay();
    world.log.accepted().collect()
}

fn restart_from(world: &mut World, snapshot: &State) {
    let from = RestoreState {
        backup_id: Uuid::from_u128(1),
        taken_at: snapshot.core().clock,
        taken_index: snapshot.applied_index(),
        restored_at: world.log.now(),
        first_replica_id: 9,
        opened_at: None,
        hosts: BTreeMap::new(),
    };
    if snapshot.hosts().any(|(_, host)| host.fence.is_some()) {
        world.log.note("restored with a fence");
    }
    // The old leader's proposals end with its cluster.
    world.delayed.clear();
    let state = snapshot.restored(from, snapshot.core().incarnation + 1);
    world.log.restart_from(state);
    world.hosts.values_mut().for_each(|host| host.outlive());
}

/// Returns whether an operation is a request to the cluster, as opposed to one that pushes state to hosts.
fn is_request(operation: &Operation) -> bool {
    matches!(
        operation,
        Operation::Put { .. }
            | Operation::Delete { .. }
            | Operation::DeleteAny { .. }
            | Operation::Power { .. }
            | Operation::InstanceAction { .. }
            | Operation::Workflow(_)
            | Operation::Failover(FailoverOperation::Stale { .. } | FailoverOperation::Prioritise { .. })
            | Operation::Fill { .. }
            | Operation::PlaceAnything { .. }
            | Operation::Report { .. }
            | Operation::Forge { .. }
            | Operation::WindDown
            | Operation::Replica { .. }
            | Operation::Blank
            | Operation::Clock { .. }
    )
}

/// Returns an object's uid, resource version and desired state.
fn wanted(object: &Object) -> (Uuid, u64, String) {
    let detail = match &object.detail {
        Detail::Instance(instance) => format!("{:?} {:?}", instance.power, object.placement()),
        Detail::Volume(_) => format!("{:?} {:?}", object.host_generation(), object.placement()),
        _ => String::new(),
    };
    (object.uid, object.resource_version, detail)
}

fn compare(world: &mut World) {
    let awaited = world.log.state.resume_blockers(&[]).unwrap().hosts;
    for host in awaited {
        let before = world.log.state.clone();
        let items = world.hosts.get(&host).map(|host| host.inventory()).unwrap_or_default();
        let compare = CompareCommand { host: host.clone(), things: items };
        world.propose(Command::Compare(Box::new(compare.clone()))).unwrap();
        let once: Vec<_> = world.log.state.objects().cloned().collect();
        check_comparison(world, &before, &host);
        world.propose(Command::Compare(Box::new(compare))).unwrap();
        let twice = world.log.state.objects().map(|object| self::wanted(object));
        assert!(once.iter().map(|object| self::wanted(object)).eq(twice), "compared twice, something else");
    }
}

/// Checks the effects of a comparison on a host's objects, and counts the events.
fn check_comparison(world: &mut World, before: &State, host: &str) {
    let mut notes = Vec::new();
    let inventory = world.hosts.get(host).map(|host| host.inventory()).unwrap_or_default();
    for object in world.log.state.on_host(host) {
        let old = before.by_uid(object.uid).unwrap();
        if old.placement().is_none() {
            notes.push("bound where it is");
        }
        if matches!(&object.detail, Detail::Volume(volume) if volume.gone) {
            notes.push("gone");
        }
        let (Detail::Instance(old), Detail::Instance(new)) = (&old.detail, &object.detail) else { continue };
        let runs = world.hosts.get(host).and_then(|host| host.runs(object.uid));
        if runs == Some(true) && !object.is_deleting() {
            // A resize or rebuild that the backup holds is still carried out.
            assert!(new.power.on || new.pending.is_some(), "{} runs, and is to be stopped", object.urn);
        }
        if old.pending.is_some() {
            notes.push("restored with a pending change");
        }
        let is_removed = |item: &InventoryItem| item.uid == object.uid && item.going && !item.running;
        if let Some(change) = new.pending.as_ref().filter(|_| inventory.iter().any(is_removed)) {
            // Its tenant may have kept the old boot volume, and used it since.
            let deletes = change.boot_volume.as_ref().is_some_and(|new| new.delete_old);
            assert!(
                !change.start && !deletes,
                "{} was deleted after the backup, but resumes {change:?}",
                object.urn
            );
        }
        match (old.power.on, new.power.on) {
            (false, true) => {
                assert_eq!(runs, Some(true), "{} is to be started", object.urn);
                notes.push("turned on");
            }
            (true, false) => {
                assert_ne!(runs, Some(true), "{} is to be stopped", object.urn);
                notes.push("turned off");
            }
            _ => {}
        }
    }
    notes.into_iter().for_each(|label| world.log.note(label));
}

/// Resolves conflicts as an operator does, by removing each copy that is not on the host of its resource.
fn remove_stale_copies(world: &mut World) {
    for (host, conflict) in world.log.state.resume_blockers(&[]).unwrap().conflicts {
        world.hosts.entry(host).or_default().discard(conflict.uid);
    }
    // A restore forgets evictions. A stopped domain whose volumes have left is then an orphan, which the operator quarantines.
    for instance in world.log.state.of_kind(Kind::Instance).filter(|instance| instance.placement().is_some())
    {
        let others = world
            .hosts
            .iter_mut()
            .filter(|(name, host)| !instance.is_on_host(name) && host.runs(instance.uid) == Some(false));
        others.for_each(|(_, host)| host.discard(instance.uid));
    }
}

fn open(world: &mut World) {
    assert!(world.log.state.read_only().is_some());
    let awaited = world.log.state.resume_blockers(&[]).unwrap();
    let mut without = awaited.hosts;
    without.extend(awaited.conflicts.into_iter().map(|(host, _)| host));
    if !without.is_empty() {
        world.propose(Command::Resume(ResumeCommand::default())).unwrap_err();
    }
    world.propose(Command::Resume(ResumeCommand { without })).unwrap();
    assert!(world.log.state.read_only().is_none());
}
