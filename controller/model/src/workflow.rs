//! Plans workflows: turns one request into a batch of ordinary writes.
//!
//! ```text
//!   request ──> plan, on the leader: tries each step on a copy of the state ──> Plan, for the caller
//!                                                                          └──> BatchCommand, for the log
//! ```
//!
//! The log holds only the steps, so the rules here may change in any release. A dry run is the same plan without the proposal.

mod balancers;
mod delete;
mod endpoints;
mod launch;
mod lookup;
mod nat_gateways;
mod networks;
mod nics;
mod planner;
mod rebuild;
mod restore;
mod routes;

use rempart_api::workflow::Workflow;
use rempart_api::{Kind, Timestamp, Urn};
use uuid::Uuid;

use crate::core::command::BatchOrigin;
use crate::core::object::Object;
use crate::core::refusal::Refusal;
use crate::core::spec::Spec;
use crate::core::state::State;
pub(crate) use planner::first_difference;
pub use planner::{Planned, Planner};

/// The inputs of a plan that are not in the state.
#[derive(Clone, Copy)]
pub struct PlanContext<'a> {
    /// The subject whose permissions apply.
    pub actor: &'a str,
    /// The leader's clock.
    pub now: Timestamp,
    /// Generates uids.
    pub mint: &'a dyn Fn() -> Uuid,
    /// Seals and opens secrets.
    pub secrets: &'a dyn Secrets,
}

/// Access to the key that seals the secrets in specs.
pub trait Secrets {
    /// Seals the clear secrets of the spec of `urn`.
    fn seal(&self, urn: &Urn, spec: &mut Spec);

    /// Returns an object's spec with its secrets in the clear.
    fn open(&self, object: &Object) -> Option<Spec>;
}

/// Plans `workflow` on the resource `urn`.
///
/// # Errors
/// The refusal of the first step that cannot be taken, or of a quota.
pub fn plan(
    state: &State,
    urn: &Urn,
    workflow: &Workflow,
    context: PlanContext<'_>,
) -> Result<Planned, Refusal> {
    let origin = BatchOrigin::Workflow { name: workflow.name().to_owned(), urn: urn.clone() };
    let mut planner = Planner::new(state, origin, context);
    match (workflow, urn.kind()) {
        (Workflow::Launch(launch), Kind::Instance) => planner.launch(urn, launch),
        (Workflow::Restore(restore), Kind::Instance) => planner.restore(urn, restore),
        (Workflow::Resize(resize), Kind::Instance) => planner.resize(urn, resize),
        (Workflow::Rebuild(rebuild), Kind::Instance) => planner.rebuild(urn, rebuild),
        (Workflow::AttachNic(attach), Kind::Instance) => planner.attach_nic(urn, attach),
        (Workflow::DetachNic(detach), Kind::Instance) => planner.detach_nic(urn, detach),
        (Workflow::Delete(delete), Kind::Instance) => planner.delete_instance(urn, delete),
        (Workflow::Delete(_), Kind::Network) => planner.delete_network(urn),
        (Workflow::Delete(_), Kind::Workspace) => planner.delete_workspace(urn),
        (Workflow::CreateNetwork(create), Kind::Network) => planner.create_network(urn, create),
        (Workflow::Move(to), Kind::PublicIp) => planner.move_address(urn, to),
        (Workflow::Serve(serve), Kind::ModelEndpoint) => planner.serve(urn, serve),
        (Workflow::AddKey(key), Kind::ModelEndpoint) => planner.add_key(urn, key),
        (Workflow::RevokeKey(key), Kind::ModelEndpoint) => planner.revoke_key(urn, key),
        (Workflow::Configure(request), Kind::LoadBalancer) => planner.configure_balancer(urn, request),
        (Workflow::Delete(_), Kind::LoadBalancer) => planner.delete_balancer(urn),
        (Workflow::CreateNatGateway(request), Kind::NatGateway) => planner.create_nat_gateway(urn, request),
        (Workflow::Delete(_), Kind::NatGateway) => planner.delete_nat_gateway(urn),
        (Workflow::EditRoutes(request), Kind::Network) => planner.edit_routes(urn, request),
        _ => Err(Refusal::conflict(format!("{urn} does not support the workflow {}", workflow.name()))),
    }?;
    if matches!(workflow, Workflow::Restore(restore) if !restore.in_place) {
        planner.warn_of_membership(urn);
    }
    planner.finish()
}

#[cfg(test)]
mod tests;
