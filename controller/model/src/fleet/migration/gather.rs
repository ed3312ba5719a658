//! Gathers the volumes of a new instance on a host that can run it. Tenants cannot see hosts, so they could not do that themselves.
//!
//! The instance stays unplaced while its volumes move, one at a time, and ordinary placement then binds it. No progress is stored:
//! the host that needs the least copying is chosen, and each move makes that host a better choice. A new leader therefore continues
//! with the same host, and a host that fails or fills up is replaced.

use std::cmp::Reverse;

use rempart_api::migration::{MigrationCause, MigrationOutcome, MigrationSpec};
use rempart_api::{Kind, Phase};

use super::MigrationPlan;
use super::obstacle::MoveObstacle;
use super::plan::check_source;
use crate::core::capacity::HostOffer;
use crate::core::object::Object;
use crate::core::spec::Spec;
use crate::core::state::State;
use crate::fleet::placement::{self, PlacementDemand};

/// The next step for an instance that cannot be placed where its volumes are.
#[derive(Debug)]
pub(crate) enum GatherStep<'a> {
    /// Migrate this volume.
    Move { volume: &'a Object, host: String },
    /// Wait until this volume has been created, or until its migration has finished.
    Wait(&'a Object),
    /// This volume is in another zone than the instance, and volumes never change zones.
    OtherZone { volume: &'a Object, zone: &'a str },
    /// This volume cannot move now. The reason may name hosts.
    Blocked { volume: &'a Object, why: MoveObstacle },
    /// No host would have room for the instance and these volumes.
    NoCapacity { demand: PlacementDemand, volumes: Vec<&'a Object> },
}

/// Returns the next step for an unplaced instance; `None` if the location of its volumes does not keep it waiting.
pub(crate) fn gather_step<'a>(state: &'a State, instance: &'a Object) -> Option<GatherStep<'a>> {
    let Spec::Instance(spec) = &instance.spec else { return None };
    let volumes = state.linked(instance, Kind::BlockStorage);
    let volumes: Vec<&Object> =
        volumes.filter(|volume| volume.placement().is_some() && !state.can_change_host(volume)).collect();
    if volumes.is_empty() {
        return None;
    }
    if let Some(moving) = volumes.iter().find(|volume| volume.incoming().is_some()) {
        return Some(GatherStep::Wait(moving));
    }
    let demand = placement::demand(state, instance).ok()?;
    if placement::choose_for(state, &demand).is_some() {
        return None;
    }
    for volume in volumes.iter().filter(|volume| volume.pool().is_none()) {
        let zone = HostOffer::named(state, &volume.placement()?.host)?.zone;
        if zone != spec.zone.as_str() {
            return Some(GatherStep::OtherZone { volume, zone });
        }
    }
    Some(
        choose_move(state, instance, &demand, &volumes).unwrap_or(GatherStep::NoCapacity { demand, volumes }),
    )
}

/// Returns the step towards the best host to which all `volumes` can move, or else the obstacle for the best host with room.
fn choose_move<'a>(
    state: &'a State,
    instance: &Object,
    demand: &PlacementDemand,
    volumes: &[&'a Object],
) -> Option<GatherStep<'a>> {
    let mut hosts: Vec<_> = demand.gathering_hosts(state, volumes).collect();
    if hosts.is_empty() {
        return None;
    }
    let mut failures: Vec<_> =
        volumes.iter().map(|volume| (*volume, failed_targets(state, instance, volume))).collect();
    // A volume that keeps failing goes first, so that the others are not copied from host to host for nothing.
    failures.sort_by_key(|(_, targets)| Reverse(targets.len()));
    hosts.sort_by_cached_key(|host| {
        let targets = failures.iter().flat_map(|(_, targets)| targets);
        (targets.filter(|target| **target == host.name).count(), Reverse(host.connectivity), host.space_gb)
    });
    let mut obstacle = None;
    for host in hosts {
        let remote = failures.iter().filter(|(volume, _)| !volume.is_on_host(host.name));
        let steps: Result<Vec<_>, _> = remote
            .map(|(volume, _)| step_of_volume(state, volume, host.name).map_err(|why| (*volume, why)))
            .collect();
        match steps {
            Ok(steps) => return steps.into_iter().next(),
            Err((volume, why)) => _ = obstacle.get_or_insert(GatherStep::Blocked { volume, why }),
        }
    }
    obstacle
}

fn step_of_volume<'a>(
    state: &'a State,
    volume: &'a Object,
    host: &str,
) -> Result<GatherStep<'a>, MoveObstacle> {
    let Err(why) = MigrationPlan::of(state, volume, &request(volume, host), MigrationCause::Attachment)
        .and_then(|plan| plan.choose())
    else {
        return Ok(GatherStep::Move { volume, host: host.to_owned() });
    };
    volume.placement().map_or(Ok(()), |at| check_source(state, &at.host))?;
    // A copy of a snapshot is created beside that snapshot, and can move afterwards.
    let is_being_created = volume.status.state != Phase::Error
        && volume.work().is_some_and(|work| !work.is_provisioned() && work.observed().obstacle().is_none());
    if is_being_created || state.is_finishing_migration(volume.uid) {
        Ok(GatherStep::Wait(volume))
    } else {
        Err(why)
    }
}

pub(super) fn request(volume: &Object, host: &str) -> MigrationSpec {
    MigrationSpec {
        resource: volume.uid.to_string(),
        host: Some(host.to_owned()),
        ..MigrationSpec::default()
    }
}

/// Returns the target of each migration of `volume` that has failed since `instance` was created.
pub(crate) fn failed_targets<'a>(state: &'a State, instance: &Object, volume: &Object) -> Vec<&'a str> {
    let failed = state.attempts(volume.uid).into_iter().filter(|(migration, detail)| {
        migration.created_at >= instance.created_at
            && detail.progress.outcome == Some(MigrationOutcome::Failed)
    });
    failed.map(|(_, detail)| detail.progress.target.as_str()).collect()
}
