//! The explanation of a resource, and the causes that all resources on hosts have in common.

use rempart_api::fleet::HostState;
use rempart_api::{Kind, Timestamp, Urn};

use super::message::Message;
use super::object::{Detail, Failure, Object};
use super::state::State;
use super::state::queries::host_state;

/// Next-step suffix for a host failure.
pub(crate) const RETRY_SUFFIX: Message =
    message!("status.retrying", "The operation is retried automatically.");

/// An explanation, with a message for each audience.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Explanation {
    /// Stable identifier, as in SECA's `reason`.
    pub reason: String,
    /// For the tenant: nothing about hosts.
    pub tenant: Message,
    /// For operators: the tenant's information plus the details.
    pub operator: Message,
}

impl Explanation {
    pub(crate) fn new(reason: &str, tenant: impl Into<Message>, operator: impl Into<Message>) -> Explanation {
        Explanation { reason: reason.to_owned(), tenant: tenant.into(), operator: operator.into() }
    }

    /// Creates an explanation that is the same for tenants and operators.
    pub(crate) fn shared(reason: &str, message: impl Into<Message>) -> Explanation {
        let message = message.into();
        Explanation::new(reason, &message, &message)
    }
}

/// The explanations that instances and volumes need from the fleet, which builds on them.
pub(crate) trait FleetCauses {
    /// Explains why an instance has no host.
    fn explain_placement(&self, state: &State, instance: &Object) -> Explanation;

    /// Explains the migration that `object` takes part in or waits for.
    fn explain_move(&self, state: &State, object: &Object) -> Option<Explanation>;
}

/// Explains a deletion that waits only for other resources; `None` if `object` is not being deleted.
pub(crate) fn explain_deletion(state: &State, object: &Object) -> Option<Explanation> {
    let left = object.is_deleting().then(|| state.child_count(&object.urn))?;
    let (reason, message) = match state.referrers(&object.urn).next().filter(|_| left == 0) {
        Some(user) => (
            "InUse",
            message!("status.waits-for-dependent", "Deletion is waiting for {} to be deleted.", user.urn),
        ),
        None => (
            "ChildrenRemain",
            message!("status.waits-for-children", "Waiting for {left} contained resources to be deleted."),
        ),
    };
    Some(Explanation::shared(reason, message))
}

/// Returns the start of a condition, to the second, as the end of a sentence.
pub(crate) fn since(at: Option<Timestamp>) -> String {
    let text = at.map(|at| at.to_string()).unwrap_or_default();
    text.split_once('.').map(|(seconds, _)| format!(" since {seconds}Z")).unwrap_or_default()
}

/// Explains a failure that a host reported.
pub(crate) fn explain_failure(host: &str, failure: &Failure, suffix: Message) -> Explanation {
    // Some host messages already mention the retry.
    let mentions_retry = ["retrying.", "again."].iter().any(|end| failure.message.ends_with(end));
    let suffix = if mentions_retry || failure.awaits_key() { Message::default() } else { suffix };
    let message = failure.message.trim_end_matches('.');
    let operator = match failure.detail.as_str() {
        "" => format!("{message}. On host {host}."),
        detail => format!("{message}. Details on host {host}: {detail}"),
    };
    Explanation::new(&failure.reason, Message::from(format!("{message}.")).followed_by(suffix), operator)
}

/// Explains a host problem for an object bound to that host.
pub(crate) fn explain_host_problem(state: &State, host: &str) -> Option<Explanation> {
    let object = state.get(&Urn::global(Kind::Host, host))?;
    let Detail::Host(detail) = &object.detail else { return None };
    match host_state(object, detail) {
        HostState::Revoked => Some(Explanation::new(
            "HostRevoked",
            message!(
                "host.revoked",
                "The host of this resource was taken out of service. The state of its guests is unknown; they will not be \
             restarted, and their public IPs are withdrawn. Contact your operator."
            ),
            message!(
                "host.revoked-operator",
                "Host {host} was revoked; its agent is rejected until it enrols again."
            ),
        )),
        HostState::Unreachable => {
            let when = since(detail.since);
            Some(Explanation::new(
                "HostUnreachable",
                message!(
                    "host.unreachable",
                    "The host of this resource has been unreachable{when}. Its guests may be running or down: the state shown \
                     is the last one reported. Pending changes are applied when the host is back. If your service is down, \
                     contact your operator."
                ),
                message!(
                    "host.unreachable-operator",
                    "The agent of host {host} has been unreachable{when}; check the host, its network and rempart-agent."
                ),
            ))
        }
        HostState::NoHypervisor => {
            let health = &detail.report.hypervisor;
            let when = since(health.since);
            Some(Explanation::new(
                "HypervisorUnavailable",
                message!(
                    "host.hypervisor-down",
                    "The hypervisor on the host of this resource has not responded{when}. A running guest normally keeps \
                     running, but this cannot be confirmed. Pending changes are applied when the hypervisor is back. If your \
                     service is down, contact your operator."
                ),
                message!(
                    "host.hypervisor-down-operator",
                    "libvirtd on host {host} has not responded{when}: {}",
                    health.reason
                ),
            ))
        }
        HostState::Joining | HostState::Cordoned | HostState::Ready | HostState::Unknown => None,
    }
}
