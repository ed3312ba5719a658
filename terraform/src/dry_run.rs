//! Plan-time warnings about writes that the server would refuse, especially for quotas, or that it warns of itself.
//!
//! All planned writes are sent in a dry run, in the order in which Terraform plans them, so that each sees the effects of its
//! predecessors. Resources that are planned concurrently share a dry run.
//!
//! Refusals are only warnings, because resources may be deleted or grants made between plan and apply.

use std::collections::HashSet;
use std::time::Duration;

use parking_lot::Mutex;
use rempart_api::cd::{self, DRIVES};
use rempart_api::client::{Client, ClientError};
use rempart_api::dry_run::MAX_WRITES;
use rempart_api::{Problem, ProblemType, Urn};
use serde_json::Value as Json;

use crate::conflict::Conflict;
use crate::diagnostics::{from_failure, full_name, warning};
use crate::extra_attributes::add_untraced;
use crate::kinds::Resource;
use crate::lifecycle::body;
use crate::plan::{Plan, urn_of};
use crate::protocol::Diagnostic;
use crate::protocol::diagnostic::Severity;
use crate::schema::Presence;
use crate::value::{Object, Value};
use crate::{resize, restored};

/// The dry-run state of everything that this process has planned.
#[derive(Debug, Default)]
pub struct DryRunner {
    planned: Mutex<PlannedWrites>,
    /// Results of the latest dry run, in the order of the writes.
    results: tokio::sync::Mutex<Vec<Option<Problem>>>,
}

#[derive(Debug, Default)]
struct PlannedWrites {
    /// Whether dry runs have ended: no server responded, or the apply has begun. An apply plans everything again, and the warnings
    /// have already been shown.
    is_over: bool,
    /// The bodies of the PUTs, and null for each deletion.
    writes: Vec<(Urn, Json)>,
    /// Resources that already exist.
    existing: HashSet<Urn>,
    /// New names of replaced resources. The dry run does not delete their predecessors, so it may refuse them wrongly.
    renamed: HashSet<Urn>,
    /// Resources that cannot be dry-run, such as those with unknown values. Resources that refer to them are skipped too.
    skipped: Vec<String>,
    /// The server's warnings in the latest dry run.
    caveats: Vec<String>,
    /// The warnings that have been shown. Every later dry run repeats them.
    shown: HashSet<String>,
}

impl PlannedWrites {
    fn take_new_caveats(&mut self) -> Vec<Diagnostic> {
        let new = self.caveats.drain(..).filter(|caveat| self.shown.insert(caveat.clone()));
        // Terraform shows only one of several warnings with the same summary.
        new.map(|caveat| warning(caveat, "The server has found this in a dry run of the planned changes."))
            .collect()
    }

    /// Returns whether the apply may avoid this refusal, by deleting or updating an existing resource first.
    fn may_resolve(&self, urn: &Urn, failure: &ClientError) -> bool {
        let is_new = |holder: &Urn| {
            !self.existing.contains(holder) && self.writes.iter().any(|(urn, _)| urn == holder)
        };
        let attachments = Conflict::from_error(failure).map(Conflict::attachments).unwrap_or_default();
        self.renamed.contains(urn)
            || !attachments.is_empty() && !attachments.iter().any(|(_, holder)| is_new(holder))
    }
}

impl DryRunner {
    /// Returns warnings if the server would refuse this write after all previously planned ones.
    pub async fn warnings(
        &self,
        resource: &Resource,
        client: &Client,
        (prior, config): (Option<&Object>, &Object),
        plan: &Plan,
    ) -> Vec<Diagnostic> {
        let Some(urn) = urn_of(resource, &plan.state) else { return Vec::new() };
        let Some(index) = self.record(resource, &urn, (prior, config), plan) else { return Vec::new() };
        let Some(problem) = self.problem_for(client, index).await else {
            return self.planned.lock().take_new_caveats();
        };
        // Skip its dependents, which would be refused only because of this refusal.
        self.planned.lock().skipped.push(urn.to_string());
        let failure = ClientError::Problem(Box::new(problem));
        if self.planned.lock().may_resolve(&urn, &failure) {
            return Vec::new();
        }
        let mut refusals = from_failure(resource, "plan", &urn, &failure);
        for one in &mut refusals {
            one.severity = Severity::Warning.into();
            one.summary = format!("The server would currently refuse {}", full_name(&urn));
        }
        refusals
    }

    /// Returns the server's warnings about a deletion after all previously planned writes. The apply may remove the cause of a refusal.
    pub async fn deletion_warnings(&self, client: &Client, urn: Urn) -> Vec<Diagnostic> {
        let index = {
            let mut planned = self.planned.lock();
            planned.existing.insert(urn.clone());
            planned.writes.push((urn, Json::Null));
            planned.writes.len() - 1
        };
        self.problem_for(client, index).await;
        self.planned.lock().take_new_caveats()
    }

    /// Disables further dry runs.
    pub fn disable(&self) {
        self.planned.lock().is_over = true;
    }

    /// Records the planned write and returns its index, or `None` if it cannot be dry-run.
    fn record(
        &self,
        resource: &Resource,
        urn: &Urn,
        (prior, config): (Option<&Object>, &Object),
        plan: &Plan,
    ) -> Option<usize> {
        let mut planned = self.planned.lock();
        if planned.is_over {
            return None;
        }
        let mut state = plan.state.clone();
        if let Some(prior) = prior {
            // A resize is not part of the PUT, and has its own dry run.
            if resize::is_planned(urn, prior, &state) {
                state.insert(resize::SKU.to_owned(), prior.get(resize::SKU).cloned().unwrap_or_default());
            }
            if urn_of(resource, prior).as_ref() == Some(urn) {
                planned.existing.insert(urn.clone());
            } else {
                planned.renamed.insert(urn.clone());
            }
            // The apply powers an instance off before updating it, which a dry run cannot reproduce.
            let powers_off = state.get("power_state").and_then(Value::text) == Some("off");
            if *prior == state || !plan.replacing.is_empty() || powers_off {
                return None;
            }
            if restored::is_restored(prior) {
                state.remove(restored::SOURCE_IMAGE);
            }
        } else if planned.existing.contains(urn) {
            // This is the replacement of an existing resource.
            return None;
        }
        let mut body = body(resource, &state);
        add_untraced(resource, config, None, &Json::Null, &mut body["spec"]);
        // A CD is given by its name, and every other dependency by its URN.
        let cds = DRIVES
            .map(|drive| Some(cd::image(urn.tenant(), body["extensions"][drive].as_str()?)?.to_string()));
        let text = serde_json::json!([body, cds]).to_string();
        let settable = resource.spec.iter().filter(|one| one.presence != Presence::Computed);
        let mut settable =
            settable.map(|one| one.name.as_str()).chain(["labels", "annotations", "extensions"]);
        let is_known = settable.all(|name| state.get(name).is_none_or(Value::is_known));
        let is_uploaded = state.get("source_file").is_some_and(|file| *file != Value::Null);
        if !is_known || is_uploaded || planned.skipped.iter().any(|vague| text.contains(vague)) {
            planned.skipped.push(urn.to_string());
            return None;
        }
        planned.writes.push((urn.clone(), body));
        Some(planned.writes.len() - 1)
    }

    /// Returns the dry run's problem for write `index`, or `None` if the server is too old or there are too many writes. Permission
    /// and not-found errors are left to the apply, which may create the tenant and its owner.
    async fn problem_for(&self, client: &Client, index: usize) -> Option<Problem> {
        let mut answers = self.results.lock().await;
        if answers.len() <= index {
            let writes = {
                let planned = self.planned.lock();
                if planned.is_over || planned.writes.len() > MAX_WRITES {
                    return None;
                }
                planned.writes.clone()
            };
            // No retries: warnings must not delay a plan.
            match client.clone().with_retries(Duration::ZERO).dry_run_with_warnings(&writes).await {
                Ok(report) => (*answers, self.planned.lock().caveats) = report,
                Err(_) => {
                    self.disable();
                    return None;
                }
            }
        }
        let problem = answers.get(index)?.clone()?;
        let is_of_content = matches!(
            problem.class,
            ProblemType::ValidationError | ProblemType::ResourceConflict | ProblemType::InvalidRequest
        );
        is_of_content.then_some(problem)
    }
}
