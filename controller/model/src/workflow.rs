//! Plans workflows: turns one request into a batch of ordinary writes.
//!
//! ```text
//!   request ──> plan, on the leader: tries each step on a copy of the state ──> Plan, for the caller
//!                                                                          └──> BatchCommand, for the log
//! ```
//!
//! Each feature plans the workflows of its kinds. The log holds only the steps, so those rules may change in any release.
//! A dry run is the same plan without the proposal.

mod rehearsal;
mod warnings;

use rempart_api::workflow::Workflow;
use rempart_api::{Kind, Urn};

use crate::core::command::BatchOrigin;
use crate::core::planner::Plan;
pub use crate::core::planner::{PlanContext, Planned, Planner, Secrets};
use crate::core::refusal::Refusal;
use crate::core::state::State;

/// The type of each kind's spec, under the name of the kind.
#[allow(dead_code, reason = "most kinds have no workflow")]
mod spec_of {
    macro_rules! aliases {
        ($($kind:ident($spec:ty)),+) => { $(pub(super) type $kind = $spec;)+ };
    }
    rempart_api::with_spec_types!(aliases);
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
    macro_rules! dispatch {
        ($($workflow:ident($name:literal, [$($kind:ident),+])),+) => {
            match (workflow, urn.kind()) {
                $($((Workflow::$workflow(request), Kind::$kind) => Plan::<_, spec_of::$kind>::plan(&mut planner, urn, request),)+)+
                _ => Err(Refusal::conflict(message!("workflow.unsupported", "{urn} does not support the workflow {}", workflow.name()))),
            }
        };
    }
    rempart_api::with_workflows!(dispatch)?;
    planner.finish()
}

#[cfg(test)]
mod tests;
