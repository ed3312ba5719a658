//! Diagnostics: a resource's progress towards its desired state, and connection traces.

use rempart_api::trace::{Connection, address_in_path};
use rempart_api::{Kind, Urn};
use rempart_model::{Audience, State};

use super::call::Reply;
use super::error::ServiceError;
use super::view_cache::Json;

/// Explains a resource's progress, with deadlines scaled by `deadline_percent`.
pub(super) fn standing(
    state: &State,
    urn: &Urn,
    operator: bool,
    deadline_percent: u64,
) -> Result<Reply, ServiceError> {
    let object = state.get_visible(urn).ok_or_else(|| ServiceError::not_found(urn))?;
    let audience = Audience { operator, deadline_percent };
    Ok(Reply::Document(Json::of(&rempart_model::standing(state, object, urn, audience))?))
}

/// Traces a connection of an instance, or an inbound one to a public address or load balancer given instead of the instance name.
pub(super) fn trace(state: &State, urn: &Urn, connection: &Connection) -> Result<Reply, ServiceError> {
    if let Some(trace) = rempart_model::trace_from_neighbour(state, urn, connection) {
        return Ok(Reply::Document(Json::of(&trace)?));
    }
    let trace = match (state.get(urn), address_in_path(urn.name()).filter(|_| connection.inbound)) {
        (Some(instance), _) => rempart_model::trace(state, instance, connection),
        (None, Some(public)) => rempart_model::trace_to_public_address(state, urn, public, connection),
        (None, None) => {
            match state.get(&urn.sibling(Kind::LoadBalancer, urn.name())).filter(|_| connection.inbound) {
                Some(balancer) => rempart_model::trace_to_balancer(state, balancer, connection),
                None => return Err(ServiceError::not_found(urn)),
            }
        }
    };
    Ok(Reply::Document(Json::of(&trace.map_err(ServiceError::Refused)?)?))
}
