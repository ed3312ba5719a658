//! Derives the state of a composite resource from its parts, and from the service in its guest.
//!
//! Invariant: a resource with a service is active only if that service answers with the configuration of the current resource version.

use rempart_api::compute::PowerState;
use rempart_api::{Phase, Status};

use super::{due_rollback, is_stopped_by_drain, rehearse};
use crate::core::explanation::{Explanation, explain_host_problem};
use crate::core::object::{Detail, EndpointRollout, InstanceDetail, Object, ServiceState};
use crate::core::spec::Spec;
use crate::core::state::State;
use crate::explain::explain;
use crate::fleet::agents;
use crate::fleet::placement::VerdictCache;
use crate::inference::endpoint::status::explain_certificate;

/// Returns the state that a composite resource shows, and the reason; `None` if it is active and needs no attention.
pub(crate) fn progress(
    state: &State,
    owner: &Object,
    verdicts: &VerdictCache,
) -> Option<(Phase, Explanation)> {
    match (progress_of_parts(state, owner, verdicts)?, owner.rollout()) {
        // The failure shows only together with its rollback, so that a client can tell what has become of its change.
        ((Phase::Error, why), _) if due_rollback(state, owner).is_some() => Some((Phase::Updating, why)),
        // A client that waits for the change must not take the return of the previous settings for its success.
        ((Phase::Updating, _), Some(EndpointRollout::RollingBack(reason))) => {
            let message = message!(
                "composite.rolling-back",
                "The change has failed, so the previous settings are being restored. Cause: {reason}"
            );
            Some((Phase::Error, Explanation::shared("RollingBack", message)))
        }
        (shown, _) => Some(shown),
    }
}

/// Returns the reason why the desired parts of `owner`, which all exist, do not work. A problem of their host is not their fault.
pub(super) fn failure_of_parts(state: &State, owner: &Object) -> Option<String> {
    let guest = state.guest_of(owner)?;
    if host_problem(state, Some(guest)).is_some()
        || state.managed_by(&owner.urn).any(|part| part.is_deleting())
    {
        return None;
    }
    let verdicts = VerdictCache::default();
    let why = match progress_of_parts(state, owner, &verdicts)? {
        (Phase::Error, why) => why,
        _ if guest.0.placement().is_none() => explain(state, guest.0, &verdicts)?,
        _ => return None,
    };
    Some(why.tenant.to_string())
}

fn progress_of_parts(state: &State, owner: &Object, verdicts: &VerdictCache) -> Option<(Phase, Explanation)> {
    if !state.composites.contains(&owner.urn) {
        return None;
    }
    let parts = || state.managed_by(&owner.urn);
    let explain_part = |part: &Object| explain(state, part, verdicts);
    let guest = state.guest_of(owner);
    if owner.is_deleting() {
        let why = host_problem(state, guest);
        return Some((
            Phase::Deleting,
            why.unwrap_or_else(|| {
                Explanation::shared(
                    "Removing",
                    message!("composite.removing", "Its parts are being deleted."),
                )
            }),
        ));
    }
    let was_ready =
        guest.is_some_and(|(_, detail)| detail.service.as_ref().is_some_and(|service| service.was_ready));
    let working = if owner.resource_version == 1 && !was_ready { Phase::Creating } else { Phase::Updating };
    if state.is_suspended(owner.urn.tenant()) {
        return Some((
            Phase::Error,
            Explanation::shared(
                "Suspended",
                message!(
                    "composite.suspended",
                    "The tenant is suspended, so the instance is stopped. Contact your operator."
                ),
            ),
        ));
    }
    // The last report of an unreachable host proves nothing, and it does not learn of revoked keys.
    if let Some(problem) = host_problem(state, guest) {
        return Some((Phase::Error, problem));
    }
    if let Some(problem) = guest.and_then(|(instance, _)| agents::explain(state, instance)) {
        return Some((Phase::Error, problem));
    }
    let is_behind = match rehearse(state, owner) {
        Ok(batch) => batch.is_some(),
        Err(refusal) => return Some((Phase::Error, Explanation::shared("PartsRefused", refusal.detail))),
    };
    if let Some(failed) = parts().find(|part| part.status.state == Phase::Error) {
        let message = message!(
            "composite.part-failed",
            "Its {} {} has failed.",
            failed.urn.kind().noun(),
            failed.urn.name()
        );
        return Some((
            Phase::Error,
            explain_part(failed).unwrap_or_else(|| Explanation::shared("PartFailed", message)),
        ));
    }
    // A live migration does not interrupt the service.
    let is_unfinished = |part: &Object| {
        let is_running = matches!(&part.detail, Detail::Instance(detail) if detail.power.on && detail.power_state == PowerState::On);
        part.status.state != Phase::Active && !is_running
    };
    let unfinished = parts().find(|part| is_unfinished(part));
    if is_behind || unfinished.is_some() {
        let why = unfinished.and_then(|part| explain_part(part));
        return Some((
            working,
            why.unwrap_or_else(|| {
                Explanation::shared(
                    "Preparing",
                    message!("composite.preparing", "Its parts are being provisioned."),
                )
            }),
        ));
    }
    let (instance, detail) = guest.filter(|_| matches!(owner.spec, Spec::ModelEndpoint(_)))?;
    if is_stopped_by_drain(state, &instance.urn) {
        let message = message!(
            "composite.maintenance",
            "The operator has shut the instance down for maintenance of its host. It will be started again afterwards."
        );
        return Some((Phase::Updating, Explanation::shared("StoppedForMaintenance", message)));
    }
    let of_service = service_progress(owner, detail, working);
    of_service.or_else(|| explain_certificate(state, owner))
}

/// The instance of a composite resource, with its detail.
type Guest<'a> = (&'a Object, &'a InstanceDetail);

fn host_problem(state: &State, guest: Option<Guest<'_>>) -> Option<Explanation> {
    explain_host_problem(state, &guest?.0.placement()?.host)
}

fn service_progress(
    owner: &Object,
    instance: &InstanceDetail,
    working: Phase,
) -> Option<(Phase, Explanation)> {
    let Some(report) = instance.service.as_ref().and_then(|service| service.report.as_ref()) else {
        return Some((
            working,
            Explanation::shared("Booting", message!("composite.booting", "The guest is booting.")),
        ));
    };
    Some(match report.state {
        ServiceState::Unresponsive => (
            Phase::Error,
            Explanation::shared(
                "ServiceUnresponsive",
                message!(
                    "composite.unresponsive",
                    "The guest does not answer its host, so changes to settings and keys cannot reach it. Read the serial log of \
                 the instance, and check that its image is meant for this service."
                ),
            ),
        ),
        _ if report.revision != owner.resource_version => (
            working,
            Explanation::shared(
                "Configuring",
                message!("composite.configuring", "The settings and keys are being applied."),
            ),
        ),
        ServiceState::Starting => (working, Explanation::shared("ServiceStarting", &*report.message)),
        ServiceState::Failed => (Phase::Error, Explanation::shared("ServiceFailed", &*report.message)),
        ServiceState::Ready => return None,
    })
}

/// Returns the status of `owner` while it shows `phase`. The stored history has only its updates, and the reports of its service.
pub(crate) fn shown_status(owner: &Object, phase: Option<Phase>) -> Status {
    let mut status = owner.status.clone();
    if let Some(phase) = phase.filter(|phase| *phase != status.state) {
        status.enter(phase, owner.modified_at);
    }
    status
}
