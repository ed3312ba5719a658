//! Converts the refusal of a workflow into a failure: the server's message, the CLI's next step, and the released exit code.

use rempart_api::client::ClientError;
use rempart_api::workflow::Workflow;
use rempart_api::{ErrorCode, Kind, Problem, Urn};

use crate::plumbing::failure::{Exit, Failure, NOTHING_CHANGED};
use crate::plumbing::kinds::word;
use crate::plumbing::missing::{missing_ssh_key, missing_workspace, not_in_catalogue};
use crate::plumbing::session::Session;
use crate::plumbing::wording::{with_endpoint_options, with_full_names, with_network_options};

const ADDRESS_POOL_HINT: &str = "An operator can add an address block that is routed to the hosts: printf 'metadata: {kind: \
     address-pool, name: public}\\nspec: {blocks: [203.0.113.0/24]}\\n' | rempart apply -f -";

pub(super) async fn explain(
    session: &Session<'_>,
    urn: &Urn,
    workflow: &Workflow,
    error: &ClientError,
) -> Failure {
    let mut failure = session.failure(verb(workflow), urn, error);
    failure.text = with_full_names(&failure.text);
    // After a timeout or a server error, the outcome is unknown.
    let Some(problem) = error.problem().filter(|_| matches!(failure.exit, Exit::Refused | Exit::NotFound))
    else {
        return failure;
    };
    let resources = problem.resources.clone();
    let is_creation = matches!(workflow, Workflow::Launch(_) | Workflow::Restore(_))
        && !matches!(workflow, Workflow::Restore(restore) if restore.in_place);
    let unchanged = if is_creation { "Nothing was created" } else { NOTHING_CHANGED };
    match (failure.code, resources.first()) {
        (Some(ErrorCode::NotFound), Some(subnet)) if subnet.kind() == Kind::Subnet => {
            let failure = Failure::of_resource(verb(workflow), urn, error);
            Failure { text: with_full_names(&failure.text), ..failure }
                .next(format!("To list its subnets: rempart list subnets --network {}", subnet.network()))
        }
        (Some(ErrorCode::NotFound), Some(table)) if table.kind() == Kind::RouteTable => {
            let failure = Failure::of_resource(verb(workflow), urn, error);
            Failure { text: with_full_names(&failure.text), ..failure }
                .next(format!("To list its route tables: rempart network routes {}", table.network()))
        }
        (Some(ErrorCode::NotFound | ErrorCode::ParentNotFound), Some(missing)) if missing.kind() != Kind::Model => {
            explain_missing(session, workflow, &urn.sibling(missing.kind(), missing.name()), failure).await
        }
        (Some(ErrorCode::AlreadyExists), Some(existing)) if existing == urn && !is_creation => {
            failure.next(format!("To see it: rempart get {} {}", word(urn.kind()), urn.name()))
        }
        (Some(ErrorCode::AlreadyExists), Some(existing)) if existing == urn && matches!(workflow, Workflow::Restore(_)) => {
            failure.next(unchanged).next("To roll that instance back, add --in-place")
        }
        (Some(ErrorCode::NoPublicAddress), _) => failure.next(unchanged).next(ADDRESS_POOL_HINT),
        (Some(ErrorCode::HasSnapshots), Some(snapshot)) if urn.kind() == Kind::Instance => {
            failure.next("Nothing was deleted").next(format!(
                "To delete a snapshot: rempart delete snapshot {} -w {}. To keep volumes and snapshots: rempart delete instance {}",
                snapshot.name(),
                snapshot.workspace(),
                urn.name()
            ))
        }
        _ => explain_option(workflow, problem, failure.next(unchanged)),
    }
}

/// Returns the verb for "cannot VERB instance ...".
fn verb(workflow: &Workflow) -> &'static str {
    match workflow {
        Workflow::Configure(request) if request.create => "create",
        other => other.info().verb,
    }
}

async fn explain_missing(
    session: &Session<'_>,
    workflow: &Workflow,
    missing: &Urn,
    failure: Failure,
) -> Failure {
    let explained = match (missing.kind(), workflow) {
        (Kind::SshKey, _) => return missing_ssh_key(missing.name()),
        (Kind::Workspace, Workflow::Launch(_) | Workflow::Serve(_)) => missing_workspace(missing),
        (Kind::Image | Kind::InstanceSku | Kind::StorageSku | Kind::NetworkSku, _) => {
            not_in_catalogue(session, missing).await
        }
        _ => return Failure { exit: Exit::NotFound, ..failure },
    };
    // These commands were released with this exit code for an unknown SKU.
    let is_refused = matches!(workflow, Workflow::Restore(_) | Workflow::CreateNetwork(_));
    Failure { exit: if is_refused { Exit::Refused } else { Exit::NotFound }, code: failure.code, ..explained }
}

/// Turns the refusal of a field into a usage error where an option must be corrected.
fn explain_option(workflow: &Workflow, problem: &Problem, failure: Failure) -> Failure {
    let is_invalid = |pointer: &str| problem.sources.iter().any(|source| source.pointer == pointer);
    match workflow {
        Workflow::Launch(_) if is_invalid("/sizeGB") => {
            Failure { exit: Exit::Usage, ..failure }.next("Correct --size-gb")
        }
        Workflow::Rebuild(rebuild) if rebuild.image.is_none() && is_invalid("/image") => {
            Failure { exit: Exit::Usage, ..failure }.next("Specify an image with --image IMAGE")
        }
        Workflow::Serve(_) | Workflow::AddKey(_) | Workflow::RevokeKey(_) => {
            Failure { text: with_endpoint_options(&failure.text), ..failure }
        }
        Workflow::Configure(_) | Workflow::CreateNatGateway(_) | Workflow::EditRoutes(_) => {
            Failure { text: with_network_options(&failure.text), ..failure }
        }
        _ => failure,
    }
}
