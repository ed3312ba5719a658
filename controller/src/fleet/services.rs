//! Converts the configuration of a managed service for the host of its guest, and that host's reports on the service.

use rempart_model::{Object, ServiceReport, ServiceState, State};
use rempart_proto::agent::v1 as proto;
use tonic::Status;

use super::Fleet;

/// Maximum length of a guest's explanation, in characters.
const MAX_MESSAGE: usize = 512;

/// Returns the configuration of the service that `instance` runs, with its secrets in the clear; `None` for other objects.
pub(super) fn desired(
    fleet: &Fleet,
    state: &State,
    instance: &Object,
) -> Result<Option<proto::Service>, Status> {
    let Some(owner) = instance.manager().and_then(|manager| state.get(manager)) else { return Ok(None) };
    let owner = fleet.inner.sealer.open(owner).map_err(|closed| Status::internal(closed.to_string()))?;
    Ok(state.gateway_document(&owner).map(|document| proto::Service {
        revision: owner.resource_version,
        configuration: document.to_json().to_string(),
    }))
}

/// Converts a report. A guest wrote its message, which is therefore shortened and kept to one line.
pub(super) fn report(observed: proto::ServiceObserved) -> Option<ServiceReport> {
    let state = match observed.state() {
        proto::ServiceState::Unspecified => return None,
        proto::ServiceState::Starting => ServiceState::Starting,
        proto::ServiceState::Ready => ServiceState::Ready,
        proto::ServiceState::Failed => ServiceState::Failed,
        proto::ServiceState::Unresponsive => ServiceState::Unresponsive,
    };
    let message = observed.message.chars().take(MAX_MESSAGE).map(|c| if c.is_control() { ' ' } else { c });
    Some(ServiceReport { revision: observed.revision, state, message: message.collect() })
}
