//! Converts the configuration of a managed service for the host of its guest, and that host's reports on the service.

use rempart_api::inference::PrivateKey;
use rempart_api::inference::gateway::{AcmeResponses, GatewayDocument};
use rempart_model::{DesiredModelGateway, Object, ServiceReport, ServiceState, State};
use rempart_proto::agent::v1 as proto;
use tonic::Status;

use super::Fleet;
use crate::pki::Sealer;

/// Maximum length of a guest's explanation, in characters.
const MAX_MESSAGE: usize = 512;

/// Returns the configuration of the service that `instance` runs, with its secrets in the clear; `None` for other objects.
pub(super) fn desired(
    fleet: &Fleet,
    state: &State,
    instance: &Object,
) -> Result<Option<proto::Service>, Status> {
    let Some(owner) = instance.manager().and_then(|manager| state.get(manager)) else { return Ok(None) };
    let owner =
        fleet.inner.keyring.root().open(owner).map_err(|closed| Status::internal(closed.to_string()))?;
    Ok(state.desired_model_gateway(&owner).map(|gateway| proto::Service {
        revision: owner.resource_version,
        configuration: document(gateway, fleet.inner.keyring.root()).to_json().to_string(),
    }))
}

fn document(gateway: DesiredModelGateway, sealer: &Sealer) -> GatewayDocument {
    let DesiredModelGateway { mut configuration, required, issued, acme_account, acme_challenges } = gateway;
    let issued =
        issued.and_then(|issued| sealer.open_key(&issued).map(|key| (issued.chain, PrivateKey(key.into()))));
    configuration.tls = issued.or(configuration.tls);
    let tokens = acme_challenges
        .into_iter()
        .flat_map(|order| order.tokens.into_values().map(move |token| (token, order.expires_at)));
    let acme = acme_account.and_then(|account| {
        Some(AcmeResponses {
            own_thumbprint: sealer.acme_thumbprint(account)?,
            shared_thumbprint: sealer.acme_thumbprint(Sealer::SHARED_ACME_ACCOUNT)?,
            shared_tokens: tokens.collect(),
        })
    });
    GatewayDocument { configuration, required, acme }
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
