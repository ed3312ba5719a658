//! An object's full progress: its state, its step with owner and deadline, the reason, and the next event.

use std::sync::Arc;

use rempart_api::fleet::HostState;
use rempart_api::standing::{Standing, StandingStep};
use rempart_api::{Kind, Phase, Timestamp, Urn};

use crate::composite::shown_status;
use crate::core::object::{Detail, Object, VolumeDetail};
use crate::core::spec::Spec;
use crate::core::state::State;
use crate::core::state::queries::host_state;
use crate::core::transition::current_step::{is_unmade, volumes_of};
use crate::core::transition::{CurrentStep, Overdue, Step, StepOwner, TimeoutPolicy, current_step, overdue};
use crate::explain::explain_with_phase;
use crate::fleet::migration::shortened_limit_seconds;
use crate::fleet::placement::VerdictCache;

/// The reader of a progress report, and the deadline scale.
#[derive(Debug, Clone, Copy)]
pub struct Audience {
    /// Whether to include host names.
    pub operator: bool,
    /// The installation's scale factor for all deadlines, in percent.
    pub deadline_percent: u64,
}

impl Audience {
    /// Returns the scaled time limit of the object's current step, in seconds.
    pub fn limit_seconds(&self, state: &State, object: &Object, current: &CurrentStep) -> u64 {
        scaled(limit_seconds(state, object, current.step), self.deadline_percent)
    }
}

/// Scales a time limit by `percent`, to no less than one second.
pub fn scaled(seconds: u64, percent: u64) -> u64 {
    (seconds.saturating_mul(percent) / 100).max(1)
}

/// Returns the progress of `object`, under the name `asked`.
pub fn standing(state: &State, object: &Object, requested_urn: &Urn, audience: Audience) -> Standing {
    let (phase, why) = explain_with_phase(state, object, &VerdictCache::default());
    let status = shown_status(object, phase);
    let (reason, message) = match why {
        Some(why) => (Some(why.reason), Some(if audience.operator { why.operator } else { why.tenant })),
        None => (None, None),
    };
    let power_state = match &object.detail {
        Detail::Instance(instance) => Some(instance.power_state),
        _ => None,
    };
    let has_status = object.urn.kind().info().has_status;
    let host = object.placement().map(|placement| placement.host.to_string());
    Standing {
        reference: requested_urn.to_string(),
        state: has_status.then_some(status.state),
        power_state,
        deleted_at: object.deleted_at,
        reason,
        message: message.as_deref().map(str::to_owned),
        message_id: message.and_then(|message| message.id()),
        step: step(state, object, audience),
        host: host.or_else(|| object.service_hosts().first().cloned()).filter(|_| audience.operator),
        uid: audience.operator.then(|| object.uid.to_string()),
        conditions: if has_status { status.conditions.to_vec() } else { Vec::new() },
    }
}

fn step(state: &State, object: &Object, audience: Audience) -> Option<StandingStep> {
    // Nothing waits for a host whose failover has finished.
    if let Detail::Host(host) = &object.detail
        && state.has_finished_failover(object.urn.name(), host)
    {
        return None;
    }
    let own = current_step(state, object);
    let unavailable = unavailable_host(state, object);
    let unavailable = unavailable.as_ref().map(|(host, current)| (host, *current));
    match (own, unavailable) {
        (Some(own), unavailable) => {
            let mut step = describe_step(state, object, own, audience);
            if let Some((_, host)) = unavailable {
                // The agent cannot act, so the step waits for an operator.
                step.owner = StepOwner::Operator.name().to_owned();
                let waits_for = &host.step.info().waits_for;
                (step.waits_for, step.waits_for_id) = (waits_for.to_string(), waits_for.id());
            }
            Some(step)
        }
        // The object has no step of its own, and only waits for its host to return.
        (None, Some((host, current))) => Some(describe_step(state, host, current, audience)),
        (None, None) => None,
    }
}

fn describe_step(state: &State, object: &Object, current: CurrentStep, audience: Audience) -> StandingStep {
    let info = current.step.info();
    let missed: Option<&Overdue> = overdue(state, object);
    let deadline_seconds = audience.limit_seconds(state, object, &current);
    let mut next = info.next.clone();
    let failed = missed.is_some() && object.status.state == Phase::Error;
    if info.on_timeout == TimeoutPolicy::Fail && !failed && !object.is_deleting() {
        next = next.followed_by(message!(
            "wait.deadline",
            "If the deadline passes, the state becomes error, but Rempart keeps retrying."
        ));
    } else if failed {
        next = next.followed_by(message!(
            "wait.overdue",
            "The state remains error until then, or until the next request for this resource."
        ));
    }
    let limit_ms = i64::try_from(deadline_seconds.saturating_mul(1000)).unwrap_or(i64::MAX);
    StandingStep {
        name: info.name.to_owned(),
        owner: info.owner.name().to_owned(),
        since: current.since,
        deadline_seconds,
        deadline: Timestamp::from_unix_ms(current.since.unix_ms().saturating_add(limit_ms)),
        overdue: missed.is_some(),
        overdue_since: missed.map(|missed| missed.at),
        waits_for: info.waits_for.to_string(),
        waits_for_id: info.waits_for.id(),
        next: next.to_string(),
        next_id: next.id(),
    }
}

/// Returns the object's host and that host's step, if the host is revoked, unreachable or without its hypervisor.
fn unavailable_host(state: &State, object: &Object) -> Option<(Arc<Object>, CurrentStep)> {
    let host = state.get(&Urn::global(Kind::Host, &object.placement()?.host))?;
    let Detail::Host(detail) = &host.detail else { return None };
    match host_state(host, detail) {
        HostState::Revoked | HostState::Unreachable | HostState::NoHypervisor => {
            Some((host.clone(), current_step(state, host)?))
        }
        HostState::Joining | HostState::Cordoned | HostState::Ready | HostState::Unknown => None,
    }
}

/// Returns the time limit of `step` for `object`, in seconds.
pub fn limit_seconds(state: &State, object: &Object, step: Step) -> u64 {
    if let Some(limit_s) = shortened_limit_seconds(state, object, step) {
        return limit_s;
    }
    let info = step.info();
    let bytes: u64 = match (step, &object.detail) {
        (Step::MaterialisingVolume, Detail::Volume(volume)) => content_bytes(volume),
        (Step::PreparingVolumes, _) => volumes_of(state, object)
            .filter(|(_, volume)| is_unmade(volume))
            .map(|(_, volume)| content_bytes(volume))
            .sum(),
        (Step::MakingBackup | Step::VerifyingBackup, Detail::Backup(backup)) => backup.size_gb() << 30,
        // The host may have to download the CD first.
        (
            Step::DefiningGuest
            | Step::ChangingGuest
            | Step::StartingGuest
            | Step::RestartingGuest
            | Step::ReturningGuest,
            _,
        ) => cd_bytes(object),
        (Step::CopyingVolume, Detail::Image(image)) => u64::from(image.size_gb) << 30,
        (Step::Transferring, Detail::Migration(migration)) => {
            let size_mib = |member: &Object| match (&member.spec, &member.detail) {
                (Spec::BlockStorage(spec), Detail::Volume(volume)) => volume.reserved_mib(spec),
                (_, Detail::Instance(instance)) => instance.largest_size().unwrap_or_default().1,
                _ => 0,
            };
            state.members_of(migration).map(|member| (size_mib(member) << 20) + cd_bytes(member)).sum()
        }
        _ => 0,
    };
    let shutdown_s = match step {
        Step::StoppingGuest | Step::RestartingGuest | Step::ChangingGuest => object.extra_shutdown_seconds(),
        _ => 0,
    };
    info.limit_s + shutdown_s + bytes.div_ceil(1 << 30) * info.per_gib_s
}

fn cd_bytes(instance: &Object) -> u64 {
    instance.loaded_cds().into_iter().flatten().map(|cd| cd.blob.size_bytes).sum()
}

fn content_bytes(volume: &VolumeDetail) -> u64 {
    if let (true, Some(size_gb)) = (volume.encrypting, volume.realised_size_gb) {
        return u64::from(size_gb) << 30;
    }
    let restored = volume.restored_from().map_or(0, |from| u64::from(from.size_gb) << 30);
    volume.content.as_ref().map_or(restored, |content| content.size_bytes)
}
