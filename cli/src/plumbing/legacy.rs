//! The released workflows as single requests, for clusters before version 4, which have no workflows.
//!
//! This keeps commands working during an upgrade, and no more: a workflow is not atomic, and options that were added later are
//! refused. Do not add features here.

mod change;
mod delete;
mod launch;
mod network;

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use rempart_api::workflow::{Change, ChangeAction, KeepReason, Mode, Plan, Workflow};
use rempart_api::{ErrorCode, Kind, ResourceView, Urn};
use serde_json::{Value, json};

use crate::args::WaitOptions;
use crate::commands::resources::request_deletion;
use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::session::{Session, full_name};
pub(crate) use network::{find_subnet, owned_by, prepare_nic};

/// Prefix of the ids of legacy plans.
const PLAN_PREFIX: &str = "legacy:";

/// Returns whether `mode` confirms a legacy plan, which no server knows.
pub(crate) fn is_own_plan(mode: &Mode) -> bool {
    matches!(mode, Mode::Confirmed(id) if id.starts_with(PLAN_PREFIX))
}

/// The command-line options that only matter without the server's workflows.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct LegacyOptions {
    /// The limit of each wait for a guest, in seconds.
    pub(crate) timeout: Option<u64>,
    /// Whether to delete the resources that were created before a step failed.
    pub(crate) rolls_back: bool,
}

/// Runs or plans a workflow as the server would.
pub(crate) async fn run(
    session: &Session<'_>,
    urn: &Urn,
    workflow: &Workflow,
    mode: &Mode,
    options: LegacyOptions,
) -> Result<Plan> {
    let mut runner = LegacyRunner::new(session, mode.clone());
    runner.wait_options.timeout = options.timeout;
    let result = match workflow {
        Workflow::Delete(delete) => runner.delete(urn, delete).await,
        Workflow::Resize(resize) => runner.resize(urn, resize).await,
        Workflow::Rebuild(rebuild) => runner.rebuild(urn, rebuild).await,
        Workflow::Restore(restore) if restore.in_place => {
            Err(Failure::new(Exit::Refused, "--in-place needs cluster version 5")
                .next("Restore the backup as a new instance until the operator has upgraded all controllers"))
        }
        Workflow::Launch(_) | Workflow::Restore(_) | Workflow::CreateNetwork(_) if *mode == Mode::DryRun => {
            Err(unsupported("--dry-run"))
        }
        Workflow::Launch(launch) => runner.launch(urn, launch).await,
        Workflow::Restore(restore) => runner.restore(urn, restore).await,
        Workflow::CreateNetwork(create) => runner.create_network(urn, create).await,
        Workflow::Serve(_) | Workflow::AddKey(_) | Workflow::RevokeKey(_) => {
            Err(Failure::new(Exit::Refused, "model endpoints need cluster version 5")
                .next("Ask the operator to upgrade all controllers"))
        }
        Workflow::Configure(_) => Err(Failure::new(Exit::Refused, "load balancers need cluster version 5")
            .next("Ask the operator to upgrade all controllers")),
        later if later.info().since > 4 => Err(Failure::new(
            Exit::Refused,
            format!("this command needs cluster version {}", later.info().since),
        )
        .next("Ask the operator to upgrade all controllers")),
        _ => Err(unsupported("this command")),
    };
    let Err(failure) = result else { return Ok(runner.plan) };
    // The server refuses to delete the new boot volume of a rebuild once the instance uses it.
    let rolls_back = options.rolls_back || matches!(workflow, Workflow::Rebuild(_));
    let mut kept = Vec::new();
    for urn in runner.created.iter().rev() {
        if !rolls_back || request_deletion(session, urn).await.is_err() {
            kept.insert(0, full_name(urn));
        }
    }
    Err(if kept.is_empty() {
        failure
    } else {
        failure.next(format!("Already created and kept: {}", kept.join(", ")))
    })
}

/// Returns the failure for a command or option that needs the server's workflows.
pub(crate) fn unsupported(feature: &str) -> Failure {
    let failure = Failure::new(Exit::Refused, format!("{feature} requires cluster version 4"))
        .next("Nothing was changed. Try again when the operator has upgraded all controllers");
    Failure { code: Some(ErrorCode::ClusterVersion), ..failure }
}

/// Fails for the first of these options that is set.
fn refuse_options(options: &[(&str, bool)]) -> Result<()> {
    options.iter().find(|(_, is_set)| *is_set).map_or(Ok(()), |(option, _)| Err(unsupported(option)))
}

/// The state of one legacy workflow.
struct LegacyRunner<'a> {
    session: &'a Session<'a>,
    mode: Mode,
    wait_options: WaitOptions,
    plan: Plan,
    /// The resources created so far, in order.
    created: Vec<Urn>,
}

impl<'a> LegacyRunner<'a> {
    fn new(session: &'a Session<'a>, mode: Mode) -> LegacyRunner<'a> {
        let wait_options = WaitOptions { no_wait: false, timeout: None };
        LegacyRunner { session, mode, wait_options, plan: Plan::default(), created: Vec::new() }
    }

    fn record(&mut self, action: ChangeAction, urn: &Urn) {
        self.plan.changes.push(Change::new(action, urn.clone(), None));
    }

    fn record_created(&mut self, urn: &Urn) {
        self.record(ChangeAction::Create, urn);
        self.created.push(urn.clone());
    }

    /// Records that a resource is kept instead of deleted.
    fn record_kept(&mut self, urn: &Urn, reason: KeepReason) {
        self.plan.changes.retain(|change| change.urn != *urn);
        self.plan.changes.push(Change::new(ChangeAction::Keep, urn.clone(), Some(reason)));
    }

    /// Completes the plan, and returns whether to carry it out. Fails if it is not the confirmed one.
    fn seal(&mut self) -> Result<bool> {
        let mut hasher = DefaultHasher::new();
        json!(self.plan.changes).to_string().hash(&mut hasher);
        self.plan.id = format!("{PLAN_PREFIX}{:016x}", hasher.finish());
        if matches!(&self.mode, Mode::Confirmed(id) if *id != self.plan.id) {
            let failure =
                Failure::new(Exit::Refused, "the resources have changed").next("Repeat the command");
            return Err(Failure { code: Some(ErrorCode::PlanChanged), ..failure });
        }
        Ok(self.mode != Mode::DryRun)
    }

    /// Creates a resource, or returns the existing one.
    async fn create_or_find(&mut self, urn: &Urn, body: &Value) -> Result<Option<ResourceView>> {
        // The caller may lack the permission to write a resource that exists.
        let existing = match self.session.find(urn).await? {
            None => self.session.create_or_find(urn, &without_empty_fields(body)).await?,
            found => found,
        };
        match &existing {
            None => self.record_created(urn),
            Some(view) if view.metadata.deleted_at.is_some() => {
                return Err(Failure::new(Exit::Refused, format!("{} is being deleted", full_name(urn)))
                    .next("Wait until it is deleted, or choose another name"));
            }
            Some(_) => self.record(ChangeAction::Reuse, urn),
        }
        Ok(existing)
    }

    /// Creates a resource unless a matching one exists.
    async fn ensure(&mut self, urn: &Urn, body: &Value) -> Result<()> {
        let Some(existing) = self.create_or_find(urn, body).await? else { return Ok(()) };
        let mut fields = body["spec"].as_object().into_iter().flatten();
        let Some((field, _)) = fields.find(|(field, wanted)| !satisfies(wanted, &existing.spec[*field]))
        else {
            return Ok(());
        };
        let why = format!("{} already exists and differs from the request in {field}", full_name(urn));
        Err(Failure::new(Exit::Refused, why).next("Choose another name, or delete it first"))
    }
}

/// Returns a body whose spec has no nulls or empty lists.
fn without_empty_fields(body: &Value) -> Value {
    let mut body = body.clone();
    if let Some(spec) = body["spec"].as_object_mut() {
        spec.retain(|_, value| !value.is_null() && *value != json!([]));
    }
    body
}

/// Returns whether `actual` has the `wanted` value. It may have extra fields, and may omit an empty list. Null accepts any value.
fn satisfies(wanted: &Value, actual: &Value) -> bool {
    match (wanted, actual) {
        (Value::Null, _) => true,
        (Value::Object(wanted), _) => wanted.iter().all(|(key, value)| satisfies(value, &actual[key])),
        (Value::Array(wanted), Value::Null) => wanted.is_empty(),
        (Value::Array(wanted), Value::Array(actual)) => {
            wanted.len() == actual.len()
                && wanted.iter().zip(actual).all(|(wanted, actual)| satisfies(wanted, actual))
        }
        _ => wanted == actual,
    }
}

/// Returns a reference to a resource in the same workspace, or to an SKU, in the form that earlier releases wrote.
fn local_reference(kind: Kind, name: &str) -> Value {
    json!({ "resource": format!("{}/{name}", kind.info().collection) })
}

/// Returns an image's reference, login name, and size in whole GB.
async fn image_source(session: &Session<'_>, name: &str) -> Result<(Value, String, u64)> {
    let path = name.split_once('/').map(|(tenant, name)| format!("tenants/{tenant}/images/{name}"));
    let (urn, view) = crate::commands::launch::find_image(session, path.as_deref().unwrap_or(name)).await?;
    let mebibytes = view.status.as_ref().and_then(|status| status["sizeMB"].as_u64()).unwrap_or(1);
    Ok((
        json!({ "resource": urn.path() }),
        crate::commands::ssh::login::of_image(&view),
        mebibytes.div_ceil(1024).max(1),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn existing_spec_may_have_extra_fields_but_not_differ() {
        let wanted =
            json!({ "skuRef": { "resource": "skus/a" }, "sshKeys": ["k"], "rules": [], "userData": null });
        let existing =
            json!({ "skuRef": { "resource": "skus/a" }, "sshKeys": ["k"], "userData": "x", "more": 1 });
        assert!(satisfies(&wanted, &existing));
        for (field, value) in [
            ("rules", json!([{}])),
            ("sshKeys", json!(["k", "l"])),
            ("skuRef", json!({ "resource": "skus/b" })),
        ] {
            let mut other = existing.clone();
            other[field] = value;
            assert!(!satisfies(&wanted, &other), "{field}");
        }
    }
}
