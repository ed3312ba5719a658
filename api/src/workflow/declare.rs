//! The macro that expands the table of workflows, and a row of that table.

use schemars::{Schema, SchemaGenerator};

use super::Workflow;
use crate::{Kind, Parts};

/// The declaration of a workflow.
#[derive(Debug, Clone, Copy)]
pub struct WorkflowInfo {
    /// The last segment of its path.
    pub name: &'static str,
    /// The kinds that have it. The model does not compile without a planner for each.
    pub kinds: &'static [Kind],
    /// The first cluster version whose leader can plan it.
    pub since: u32,
    /// The words between "cannot" and the resource in an error message.
    pub verb: &'static str,
    /// The summary of the OpenAPI operation.
    pub summary: &'static str,
    /// The function that returns the JSON Schema of its request body.
    pub schema: fn(&mut SchemaGenerator) -> Schema,
    /// The function that returns the workflow with an empty request.
    pub blank: fn() -> Workflow,
}

/// Defines `Workflow`, `TABLE` and `with_workflows!`.
macro_rules! workflows {
    ($($workflow:ident($request:ty) {
        name: $name:literal, kinds: [$($kind:ident),+], since: $since:literal, verb: $verb:literal, summary: $summary:literal,
    })+) => {
        /// A workflow with its request body.
        #[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(tag = "workflow", content = "body")]
        pub enum Workflow {
            $(#[doc = $summary] #[serde(rename = $name)] $workflow($request),)+
        }

        /// The positions in `TABLE`.
        enum Row { $($workflow),+ }

        const TABLE: &[WorkflowInfo] = &[$(WorkflowInfo {
            name: $name,
            kinds: &[$(Kind::$kind),+],
            since: $since,
            verb: $verb,
            summary: $summary,
            schema: schemars::SchemaGenerator::subschema_for::<$request>,
            blank: || Workflow::$workflow(<$request>::default()),
        }),+];

        impl Workflow {
            /// Returns this workflow's row.
            pub const fn info(&self) -> &'static WorkflowInfo {
                &TABLE[match self { $(Workflow::$workflow(_) => Row::$workflow),+ } as usize]
            }
        }

        /// Invokes the macro `callback` with `Variant("name", [Kind, ...]), ...` for every [`Workflow`].
        #[macro_export]
        macro_rules! with_workflows {
            ($callback:ident) => {
                $callback! { $($workflow($name, [$($kind),+])),+ }
            };
        }
    };
}

pub(super) use workflows;

/// Fails to compile unless `kind` has the `delete` workflow exactly if it owns parts. Nothing else would delete those.
pub(crate) const fn check_deletion_of_parts(kind: Kind, parts: Parts) {
    let (mut rest, mut is_listed) = (super::TABLE[super::Row::Delete as usize].kinds, false);
    while let [listed, others @ ..] = rest {
        (rest, is_listed) = (others, is_listed || *listed as usize == kind as usize);
    }
    assert!(
        is_listed != matches!(parts, Parts::No),
        "the kinds of the workflow `delete` must be those that own parts"
    );
}
