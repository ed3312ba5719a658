//! Decides whether a resource can move, and where to. The leader chooses the target, and `apply` verifies it.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use rempart_api::fleet::VolumePool;
use rempart_api::migration::{LOCAL_DISK, MigrationCause, MigrationSpec};
use rempart_api::{ErrorCode, Kind, Phase, Urn};
use uuid::Uuid;

use super::obstacle::{MemberCondition, MoveObstacle};
use crate::core::capacity::requirements::Connectivity;
use crate::core::conflicts::{Activity, Conflict, Decision, Operation};
use crate::core::message::Message;
use crate::core::object::instance::is_on;
use crate::core::object::{Detail, HostDetail, Object};
use crate::core::refusal::{Refusal, list_names};
use crate::core::state::State;
use crate::fleet::placement;
use crate::storage::volumes::space::SpaceRequest;

/// A report with this many orphans may omit others.
const MAX_LEFTOVERS: usize = 100;

/// A resource that can leave its host.
#[derive(Debug)]
pub(crate) struct MigrationPlan<'a> {
    state: &'a State,
    /// The instance, or the volume that moves alone.
    pub(crate) subject: &'a Object,
    /// The volumes, each with its storage pool on the target. A new pool has no id yet.
    pub(crate) volumes: Vec<(&'a Object, Option<VolumePool>)>,
    pub(crate) source: &'a str,
    pub(crate) live: bool,
    /// The only acceptable target.
    required_host: Option<String>,
    /// `None` for a failover, which needs no transfer.
    cause: Option<MigrationCause>,
}

/// Returns the target for an operator's migration.
///
/// # Errors
/// The reason why the resource cannot move, or why each host cannot take it.
pub fn choose_target(state: &State, spec: &MigrationSpec) -> Result<String, Refusal> {
    let plan = MigrationPlan::new(state, spec, MigrationCause::Operator)?;
    plan.choose().map_err(|why| cannot_move(plan.subject, &why.message()))
}

/// Returns the request for the next migration that an instance waits for.
pub(crate) fn awaited_change(instance: &Object) -> Option<(MigrationSpec, MigrationCause)> {
    let Detail::Instance(detail) = &instance.detail else { return None };
    let awaited = detail.awaited.as_ref().filter(|_| !instance.is_deleting())?;
    let (uid, cause) = match awaited.volumes.first() {
        Some(volume) => (*volume, MigrationCause::Attachment),
        None => (instance.uid, MigrationCause::Resize),
    };
    Some((MigrationSpec { resource: uid.to_string(), ..MigrationSpec::default() }, cause))
}

fn cannot_move(subject: &Object, why: &Message) -> Refusal {
    Refusal::conflict(message!("migration.refused", "{} cannot be migrated: {why}", subject.urn))
        .with_code(ErrorCode::CannotMigrate, [subject.urn.clone()])
}

impl<'a> MigrationPlan<'a> {
    /// Plans an operator's or the leader's request.
    pub(crate) fn new(
        state: &'a State,
        spec: &MigrationSpec,
        cause: MigrationCause,
    ) -> Result<Self, Refusal> {
        let by_name = || state.get(&spec.resource.parse::<Urn>().ok()?);
        let named = Uuid::try_parse(&spec.resource).ok().and_then(|uid| state.by_uid(uid)).or_else(by_name);
        let Some(named) = named.filter(|object| object.work().is_some()) else {
            let why = message!(
                "migration.resource-unknown",
                "names no instance or volume; list them with: rempart fleet instances"
            );
            return Err(Refusal::invalid_at("/spec/resource", why));
        };
        Self::of(state, named, spec, cause).map_err(|why| cannot_move(named, &why.message()))
    }

    /// Plans the move of `named`, or returns the reason why it cannot leave its host.
    pub(crate) fn of(
        state: &'a State,
        named: &'a Object,
        spec: &MigrationSpec,
        cause: MigrationCause,
    ) -> Result<Self, MoveObstacle> {
        let source = &*named.placement().ok_or(MoveObstacle::Unplaced)?.host;
        let user = state.referrers(&named.urn).find(|user| user.urn.kind() == Kind::Instance);
        let user = user.and_then(|user| Some((&**user, &*user.placement()?.host)));
        let (subject, required_host) = match user {
            Some((instance, host)) if host == source => (instance, spec.host.clone()),
            // The volume is attached already, and must follow its instance.
            Some((_, host)) => (named, Some(host.to_owned())),
            None => (named, spec.host.clone()),
        };
        let volumes: Vec<&Object> = match &subject.detail {
            Detail::Instance(_) => {
                let targets = state.strong_targets(subject).into_iter();
                let volumes = targets.filter(|urn| urn.kind() == Kind::BlockStorage);
                volumes.filter_map(|urn| state.get(&urn).map(|volume| &**volume)).collect()
            }
            _ => vec![subject],
        };
        check_source(state, source)?;
        if is_on(subject) {
            check_unlocked(state, subject)?;
        }
        let live = moves_live(subject, spec.cold);
        for member in std::iter::once(subject).chain(volumes.iter().copied()) {
            check_member(state, member, live)?;
        }
        // The remaining activities end only with a shutdown. They come last, so that nobody stops a guest that cannot move anyway.
        if let Some(conflict) =
            state.conflicts(operation_for(subject, live), subject, Decision::Refuse).next()
        {
            return Err(obstacle_from(state, conflict));
        }
        if live && subject.gpus().is_some() {
            return Err(MoveObstacle::HasGpus);
        }
        let pool_of = |volume: &'a Object| {
            let requested =
                spec.pool.as_deref().filter(|_| named.uid == subject.uid || named.uid == volume.uid);
            Ok((volume, target_pool(state, volume, requested)?))
        };
        let volumes = volumes.into_iter().map(pool_of).collect::<Result<_, MoveObstacle>>()?;
        Ok(MigrationPlan { state, subject, volumes, source, live, required_host, cause: Some(cause) })
    }

    /// Plans the new placement of a resource whose host `source` is fenced.
    pub(crate) fn for_failover(
        state: &'a State,
        subject: &'a Object,
        volumes: &[&'a Object],
        source: &'a str,
        required_host: Option<String>,
    ) -> Self {
        let volumes = volumes.iter().map(|volume| (*volume, volume.pool().cloned())).collect();
        MigrationPlan { state, subject, volumes, source, live: false, required_host, cause: None }
    }

    /// Returns the best of the suitable hosts, or the reasons of all hosts.
    pub(crate) fn choose(&self) -> Result<String, MoveObstacle> {
        self.choose_avoiding(&[])
    }

    /// Like [`Self::choose`], but prefers the hosts that occur least often among the targets of failed attempts.
    pub(super) fn choose_avoiding(&self, failed: &[&str]) -> Result<String, MoveObstacle> {
        if let Some(host) = &self.required_host {
            return self
                .check_target(host)
                .map(|()| host.clone())
                .map_err(|why| MoveObstacle::RequiredHost(host.clone(), why.message()));
        }
        let mut refusals: BTreeMap<Message, Vec<String>> = BTreeMap::new();
        let mut best: Option<(_, &str)> = None;
        for host in self.state.of_kind(Kind::Host).filter(|host| host.urn.name() != self.source) {
            let name = host.urn.name();
            match self.check_target(name) {
                Err(why) => refusals.entry(why.message()).or_default().push(name.to_owned()),
                Ok(()) => {
                    let failures = failed.iter().filter(|target| **target == name).count();
                    let rank = (Reverse(failures), placement::rank_as_target(self.state, self.subject, host));
                    best = best.filter(|(highest, _)| *highest >= rank).or(Some((rank, name)));
                }
            }
        }
        best.map(|(_, host)| host.to_owned()).ok_or_else(|| {
            let reasons = refusals
                .into_iter()
                .map(|(why, hosts)| message!("target.listed", "{}: {why}", list_names(hosts.into_iter())));
            match Message::join(reasons, "; ") {
                none if none.is_empty() => MoveObstacle::NoOtherHost,
                reasons => MoveObstacle::NoSuitableHost(reasons),
            }
        })
    }

    /// Checks a target that the leader proposed.
    pub(crate) fn verify(&self, host: &str) -> Result<(), Refusal> {
        if self.required_host.as_deref().is_some_and(|required| required != host) {
            return Err(cannot_move(
                self.subject,
                &message!("migration.changed", "it has changed meanwhile; try again"),
            ));
        }
        self.check_target(host).map_err(|why| {
            cannot_move(self.subject, &MoveObstacle::RequiredHost(host.to_owned(), why.message()).message())
        })
    }

    /// Returns the reason why `host` cannot take the resource.
    pub(crate) fn check_target(&self, host: &str) -> Result<(), MoveObstacle> {
        if self.volumes.iter().any(|(volume, _)| self.state.file_left_behind(volume, host).is_some()) {
            return Err(MoveObstacle::StaleCopy);
        }
        self.check_host(host, |target| self.check_failover_target(target))
    }

    /// Does the same for a resource that is to use the files that it left on `host`.
    pub(crate) fn check_return(&self, host: &str) -> Result<(), MoveObstacle> {
        self.check_host(host, |_| Ok(()))
    }

    /// Returns the reason why no host can take the resource. Unlike [`Self::choose`], it stops at the first host that can.
    pub(crate) fn obstacle(&self) -> Option<MoveObstacle> {
        let has_target = self.required_host.is_none()
            && self.state.hosts().any(|(host, _)| self.check_target(host).is_ok());
        if has_target { None } else { self.choose().err() }
    }

    fn check_host(
        &self,
        host: &str,
        check_failover: impl Fn(&HostDetail) -> Result<(), MoveObstacle>,
    ) -> Result<(), MoveObstacle> {
        let state = self.state;
        let (source, target) =
            state.host_detail(self.source).zip(state.host_detail(host)).ok_or(MoveObstacle::UnknownHost)?;
        if host == self.source {
            return Err(MoveObstacle::SameHost);
        }
        let mut space = SpaceRequest::default();
        for (volume, pool) in &self.volumes {
            space.add_moved(volume, pool.as_ref());
        }
        let is_attachment = self.cause == Some(MigrationCause::Attachment);
        placement::takes_migration(state, self.subject, space, host, is_attachment)
            .map_err(MoveObstacle::Placement)?;
        match target.report.migration {
            _ if self.cause.is_none() => check_failover(target)?,
            None => return Err(MoveObstacle::AgentTooOldForMigrations),
            Some(support) if !support.receives => return Err(MoveObstacle::NoMigrationAddress),
            Some(_) => {}
        }
        let is_member =
            |uid: Uuid| uid == self.subject.uid || self.volumes.iter().any(|(volume, _)| volume.uid == uid);
        let mut earlier = state.migrations_of(host).chain(state.migrations_of(self.source));
        let blocks_the_move = |detail: &crate::core::object::MigrationDetail| {
            // Until the resource is proven on its new host, the copy that it left behind must stay usable.
            let is_unproven = detail.progress.phase == rempart_api::migration::MigrationPhase::Confirming;
            let ends_with_failover =
                is_unproven && self.cause.is_none() && detail.progress.target == self.source;
            !ends_with_failover
                && (is_unproven || detail.host_to_clean_up() == Some(host))
                && detail.members.iter().any(|member| is_member(member.uid))
        };
        if let Some((migration, _)) = earlier.find(|(_, detail)| blocks_the_move(detail)) {
            return Err(MoveObstacle::UnfinishedMigration(migration.urn.name().to_owned()));
        }
        self.check_guest(host, source, target)
    }

    fn check_failover_target(&self, target: &HostDetail) -> Result<(), MoveObstacle> {
        let leftovers = &target.report.leftovers;
        for (volume, pool) in &self.volumes {
            // The host would take the old file for the restored volume.
            let may_have_copy = || {
                leftovers.len() >= MAX_LEFTOVERS
                    || leftovers.iter().any(|left| left.uid == volume.uid && !self.state.is_set_aside(left))
            };
            if pool.is_none() && may_have_copy() {
                return Err(MoveObstacle::StaleCopy);
            }
            if !target.takes_part_in_fencing()
                && (pool.is_some() || self.state.newest_backup(volume).is_some())
            {
                return Err(MoveObstacle::AgentTooOldForFailovers);
            }
        }
        Ok(())
    }

    /// Checks that the guest would notice no difference on the target.
    fn check_guest(&self, host: &str, source: &HostDetail, target: &HostDetail) -> Result<(), MoveObstacle> {
        let Detail::Instance(instance) = &self.subject.detail else { return Ok(()) };
        let Some(hardware) = &instance.hardware else { return Ok(()) };
        if source.report.virtualization.acceleration != target.report.virtualization.acceleration {
            return Err(MoveObstacle::OtherAcceleration);
        }
        if let Some(missing) = self.state.missing_hardware(host, hardware) {
            return Err(MoveObstacle::MissingHardware(missing));
        }
        // A guest's kernel chooses instructions and registers by vendor when it boots, and would crash after the handover.
        if let (Some(from), Some(to)) = (&source.traits.cpu_vendor, &target.traits.cpu_vendor)
            && self.live
            && from != to
        {
            return Err(MoveObstacle::OtherCpuVendor(to.clone(), from.clone()));
        }
        let needed = Connectivity::required(self.state, self.subject).min(Connectivity::of_host(source));
        if Connectivity::of_host(target) < needed {
            let network = if needed >= Connectivity::Outbound {
                message!("target.external-network", "the external network")
            } else {
                message!("target.tenant-networks", "tenant networks")
            };
            return Err(MoveObstacle::NoAccess(network));
        }
        let is_ipv4 =
            |host: &HostDetail| host.report.network.as_ref().map(|network| network.tunnel_address.is_ipv4());
        if needed != Connectivity::Isolated && is_ipv4(source) != is_ipv4(target) {
            return Err(MoveObstacle::OtherIpVersion);
        }
        Ok(())
    }
}

pub(super) fn check_source(state: &State, host: &str) -> Result<(), MoveObstacle> {
    match state.host_detail(host) {
        Some(detail) if !detail.reachable => Err(MoveObstacle::SourceUnreachable(host.to_owned())),
        Some(detail) if !detail.report.hypervisor.available => {
            Err(MoveObstacle::SourceLibvirtDown(host.to_owned()))
        }
        Some(detail) if detail.report.migration.is_some() => Ok(()),
        _ => Err(MoveObstacle::SourceAgentTooOld(host.to_owned())),
    }
}

/// Refuses a move that needs a key which the source no longer has. A guest could neither continue nor start on the target.
pub(super) fn check_unlocked(state: &State, subject: &Object) -> Result<(), MoveObstacle> {
    match state.locked_volume(subject) {
        Some(volume) if !volume.workspace_keys().is_empty() => {
            Err(MoveObstacle::KeyUnavailable(volume.urn.name().to_owned()))
        }
        Some(volume) => Err(MoveObstacle::Locked(volume.urn.name().to_owned())),
        None => Ok(()),
    }
}

/// Returns whether a migration would move a running guest. One that cannot start for lack of a GPU loses nothing by a cold move.
pub(super) fn moves_live(subject: &Object, cold: bool) -> bool {
    is_on(subject) && !cold && !subject.awaits_gpus()
}

pub(super) fn operation_for(member: &Object, live: bool) -> Operation {
    match member.urn.kind() {
        Kind::Instance if live => Operation::MigrateLive,
        Kind::Instance => Operation::MigrateCold,
        _ => Operation::MigrateVolume,
    }
}

fn obstacle_from(state: &State, Conflict { activity, busy, .. }: Conflict<'_>) -> MoveObstacle {
    let member = |condition| MoveObstacle::Member(busy.urn.clone(), condition);
    match activity {
        _ if activity.is_migration() => member(MemberCondition::Migrating),
        Activity::Attaching => member(MemberCondition::AwaitsVolume),
        Activity::Uploading => member(MemberCondition::Incomplete),
        Activity::ImageAwaitingStop => MoveObstacle::ImageAwaitsStop(busy.urn.clone()),
        Activity::DetachingOverdue => {
            let volume = state.held_volume(busy).unwrap_or_default();
            MoveObstacle::VolumeNotReleased(volume.to_owned())
        }
        _ => member(MemberCondition::ChangingOffline),
    }
}

fn check_member(state: &State, member: &Object, live: bool) -> Result<(), MoveObstacle> {
    let Some(work) = member.work() else { return Ok(()) };
    let conflicts = state.own_conflicts(operation_for(member, live), member, Decision::Refuse);
    // Of several activities, the recorded refusals of migrations name the last.
    let conflict = conflicts.filter(|conflict| conflict.activity != Activity::DetachingOverdue).last();
    let condition = match (conflict, work.observed().obstacle()) {
        _ if member.is_deleting() => MemberCondition::Deleting,
        (Some(conflict), _) if conflict.activity.is_migration() => {
            return Err(obstacle_from(state, conflict));
        }
        // A move is the remedy for this failure.
        (None, _) if member.awaits_gpus() => return Ok(()),
        (_, Some(failure)) if failure.awaits_key() => MemberCondition::Locked,
        (_, Some(failure)) => MemberCondition::Failing(failure.reason.clone()),
        _ if member.status.state == Phase::Error => MemberCondition::Failed,
        _ if !work.is_provisioned() => MemberCondition::Creating,
        (Some(conflict), None) => return Err(obstacle_from(state, conflict)),
        (None, None) => return Ok(()),
    };
    Err(MoveObstacle::Member(member.urn.clone(), condition))
}

/// Returns a volume's storage pool on the target.
fn target_pool(
    state: &State,
    volume: &Object,
    requested: Option<&str>,
) -> Result<Option<VolumePool>, MoveObstacle> {
    let current = volume.pool();
    let from = current.map_or(LOCAL_DISK, |pool| &pool.name);
    if requested.is_some_and(|to| to != from && (state.is_ceph_pool(from) || state.is_ceph_pool(to))) {
        return Err(MoveObstacle::CephBoundary(volume.urn.name().to_owned()));
    }
    match requested {
        Some(LOCAL_DISK) => Ok(None),
        Some(name) if current.is_none_or(|pool| pool.name != name) => {
            let has_image = matches!(&volume.detail, Detail::Volume(detail) if detail.content.is_some());
            // A pooled file has no backing image, and QEMU cannot merge one into existing snapshots.
            if current.is_none() && has_image && state.snapshots_of(&volume.urn).next().is_some() {
                return Err(MoveObstacle::SnapshotsNeedImage(volume.urn.name().to_owned()));
            }
            if current.is_none() && has_image {
                check_unlocked(state, volume)?;
            }
            Ok(Some(VolumePool { name: name.to_owned(), id: None, made: true }))
        }
        _ => Ok(current.cloned()),
    }
}
