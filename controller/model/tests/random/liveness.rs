//! Liveness: once faults end, the system converges to the desired state.

use std::sync::Arc;

use rempart_api::compute::PowerState;
use rempart_api::{Kind, Phase};
use rempart_model::{Detail, HostAction, Object, PlacementRule, Spec, State, placement};

use crate::changes::{is_lost, pending};
use crate::world::World;

/// Rounds in which every host receives, works and reports once. An instance is deleted in the first, and the resources that it used
/// in the second, together with their parents.
const ROUNDS: usize = 3;

/// The maximum with snapshots, backups, endpoints, uploads or pending changes. Each of their steps takes a round, and they hold
/// other resources.
const ROUNDS_WITH_COPIES: usize = 12;

/// The maximum with migrations, which take about six rounds each and may be queued.
pub(crate) const ROUNDS_WITH_MIGRATIONS: usize = 60;

/// Makes all hosts reachable, healthy and large, and checks that the system converges.
pub(crate) fn recover(world: &mut World) {
    let hosts: Vec<(String, String)> = world
        .log
        .state
        .of_kind(Kind::Host)
        .filter_map(|host| match &host.spec {
            Spec::Host(spec) => Some((host.urn.name().to_owned(), spec.zone.clone())),
            _ => None,
        })
        .collect();
    world.has_outdated_agent = false;
    for host in world.hosts.values_mut() {
        host.broken.clear();
    }
    for (host, zone) in &hosts {
        let identity = world.log.state.host_identity(host);
        if identity.is_some_and(|identity| identity.revoked_at.is_some()) {
            let token = world.fresh_token();
            world.enrol(host, 9, None, token);
        }
        world.host_action(host, HostAction::Uncordon);
        let zone = if zone.is_empty() { world.log.state.zones()[0].clone() } else { zone.clone() };
        world.announce_host(host, &zone, 1 << 10, true, None);
    }
    let takes_steps = |object: &Arc<Object>| {
        matches!(object.urn.kind(), Kind::Snapshot | Kind::Backup | Kind::ModelEndpoint)
            || pending(object).is_some()
            || matches!(&object.detail, Detail::Volume(volume) if volume.is_incomplete())
    };
    let rounds = if world.log.state.objects().any(takes_steps) { ROUNDS_WITH_COPIES } else { ROUNDS };
    let rounds = if world.has_migrations { ROUNDS_WITH_MIGRATIONS } else { rounds };
    for _ in 0..rounds {
        let before = world.log.state.clone();
        world.lead_failovers();
        world.lead_migrations();
        while world.wind_down() {}
        (0..2).for_each(|pick| _ = world.reconcile_parts(pick));
        for _ in 0..world.log.state.waiting().count() {
            world.place_waiting();
        }
        for _ in world.open_uploads() {
            world.checkpoint_upload(0, true);
        }
        drive_all(world, &hosts);
        world.check_copies();
        // A host may take a step of a migration that it reports only in the next round.
        let is_migrating = world.log.state.in_flight().any(|object| object.migration().is_some());
        if world.log.state.objects().eq(before.objects()) && !is_migrating {
            break;
        }
    }
    let settled: Vec<_> = world.log.state.objects().cloned().collect();
    drive_all(world, &hosts);
    assert!(world.log.state.objects().eq(settled.iter()), "it never comes to rest");
    if world.has_migrations {
        world.check_migrations_ended();
    }
    if world.has_failovers {
        world.check_fences_lifted();
    }
    check_converged(world);
}

fn drive_all(world: &mut World, hosts: &[(String, String)]) {
    for (host, _) in hosts {
        let number: u8 = host[1..].parse().unwrap();
        world.drive(number, |_| true);
    }
}

/// Returns the expected final phase of an object that is not an instance.
fn expected(state: &State, object: &Object) -> Phase {
    let source = match &object.detail {
        Detail::Migration(migration) if migration.progress.failure.is_some() => return Phase::Error,
        Detail::Image(image) => image.source.as_ref(),
        // No simulated guest runs a service.
        _ if object.urn.kind() == Kind::ModelEndpoint && object.resource_version == 1 => {
            return Phase::Creating;
        }
        _ if object.urn.kind() == Kind::ModelEndpoint => return Phase::Updating,
        _ => None,
    };
    let Some(source) = source else {
        return Phase::Active;
    };
    match state.by_uid(*source).map(|volume| &volume.detail) {
        Some(Detail::Volume(volume)) if !volume.gone => Phase::Active,
        // The image's source volume is lost.
        _ => Phase::Error,
    }
}

/// Returns whether `object` is a snapshot or backup of a volume that a restore found missing. It waits until the tenant deletes that
/// volume.
fn awaits_lost_volume(state: &State, object: &Object) -> bool {
    let members = match &object.detail {
        Detail::Snapshot(snapshot) => &snapshot.volumes,
        Detail::Backup(backup) => &backup.kept,
        _ => return false,
    };
    let mut volumes = members.iter().filter_map(|member| state.by_uid(member.uid));
    volumes.any(|volume| {
        !volume.is_deleting() && matches!(&volume.detail, Detail::Volume(detail) if detail.gone)
    })
}

fn check_converged(world: &World) {
    let state = &world.log.state;
    for object in state.objects() {
        let (urn, phase) = (&object.urn, object.status.state);
        if state.referrers(urn).chain([object]).any(|copy| awaits_lost_volume(state, copy)) {
            continue;
        }
        assert_ne!(phase, Phase::Deleting, "{urn} never goes");
        // The image stays failed, although its volume may have been restored or adopted since.
        if phase == Phase::Error && world.log.failed_captures.contains(&object.uid) {
            continue;
        }
        let Detail::Instance(instance) = &object.detail else {
            assert_eq!(phase, expected(state, object), "{urn}: {object:?}");
            continue;
        };
        assert_eq!(instance.pending, None, "{urn}: a change stays pending");
        if instance.work.placement().is_none() {
            assert_eq!(phase, Phase::Pending, "{urn}");
            continue;
        }
        // A lost volume cannot move, so the tenant has to detach it.
        if instance
            .awaited_volumes()
            .iter()
            .filter_map(|uid| state.by_uid(*uid))
            .any(|volume| is_lost(volume))
        {
            let why = rempart_model::explain(state, object, &Default::default()).unwrap();
            assert!(why.tenant.contains("detach it"), "{urn}: {why:?}");
            continue;
        }
        assert_eq!(phase, Phase::Active, "{urn}: {instance:?}");
        assert_eq!(instance.executed_power_generation, instance.power.generation, "{urn}");
        assert!(
            !instance.power.on || instance.power_state == PowerState::On,
            "{urn} should be on: {instance:?}"
        );
        assert_eq!(instance.work.observed().failure, None, "{urn}");
    }
    for waiting in state.waiting() {
        let placement::PlacementVerdict { host, refusals, .. } = placement::verdict(state, waiting);
        assert_eq!(host, None, "a host would take it");
        // Volumes on several hosts are gathered, unless one of them is lost or in another zone.
        let may_stay_apart = !world.has_migrations
            || refusals.contains_key(&PlacementRule::Zone)
            || state.objects().any(|volume| is_lost(volume));
        assert!(may_stay_apart || !refusals.contains_key(&PlacementRule::VolumeReach), "{}", waiting.urn);
        use PlacementRule::{
            Cordoned, Disk, Firmware, Hypervisor, Joining, Memory, Revoked, Unreachable, Vcpus,
        };
        let lacking = [Vcpus, Memory, Disk, Unreachable, Hypervisor, Firmware, Cordoned, Revoked, Joining];
        assert!(lacking.iter().all(|rule| !refusals.contains_key(rule)), "{}: {refusals:?}", waiting.urn);
    }
}
