//! Creating, reading, updating and deleting a resource.
//!
//! Invariants: a create never overwrites an existing resource; a created resource is returned to Terraform even if a later step
//! fails; a wait that ends early undoes nothing. A state owns a resource by name and creation time.

mod delete;
mod update;

use std::time::Duration;

use rempart_api::client::{Client, ClientError, Goal, WaitError};
use rempart_api::compute::PowerState;
use rempart_api::{Kind, ResourceView, Urn};
use serde_json::{Value as Json, json};
use sha2::{Digest as _, Sha256};
use tokio::sync::watch;

use crate::attachments::detach;
use crate::conflict::{Conflict, RetrySchedule};
use crate::convert::{from_api, is_chain_from, keep_spelling, to_api, value};
use crate::diagnostics::{error, from_failure, full_name, warning};
use crate::extra_attributes::{add_untraced, is_hidden, secrets};
use crate::kinds::Resource;
use crate::plan::urn_of;
use crate::protocol::Diagnostic;
use crate::replacement::{Claim, duplicate_name};
use crate::run::Run;
use crate::schema::{Attribute, Presence, Type};
use crate::upload::{self, DIGEST, is_already_exists};
use crate::value::{Object, Value};
use crate::{foreign_volumes, hosts, protection, rescue, restored, settings, ssh_keys};

/// Default timeout of every wait; `timeouts` overrides it.
pub const TIMEOUT: Duration = Duration::from_secs(20 * 60);

/// Annotation that marks a resource as created by this provider, in case no state records it yet.
pub const CREATED_BY: &str = "rempart.terraform/made-by";

/// Time for which an apply must stall before a holder's planned release is carried out for it.
const TAKE_OVER_AFTER: Duration = Duration::from_secs(1);

/// The result of an operation: the new state, if the resource exists, and diagnostics.
pub type Outcome = (Option<Object>, Vec<Diagnostic>);

/// The context for operations on one resource.
pub struct Lifecycle<'a> {
    /// The resource type.
    pub resource: &'static Resource,
    /// The API client.
    pub client: &'a Client,
    /// Becomes true when Terraform asks the provider to stop.
    pub stopping: watch::Receiver<bool>,
}

/// The result of a wait.
enum WaitResult {
    Reached(Option<Box<ResourceView>>),
    /// The wait timed out or was interrupted, with the reason.
    NotYet(String),
    /// The wait failed.
    Failed(Vec<Diagnostic>),
}

impl Lifecycle<'_> {
    /// Reads the resource; returns none if it is gone or being deleted. Equivalent values keep their spelling in `known`.
    ///
    /// With `is_untraced`, secrets are omitted.
    pub async fn read(&self, known: &Object, is_untraced: bool, run: &Run) -> Outcome {
        let urn = match self.urn(known) {
            Ok(urn) => urn,
            Err(faults) => return (Some(known.clone()), faults),
        };
        match self.client.get(&urn).await {
            Ok(view) if view.metadata.deleted_at.is_some() => (None, Vec::new()),
            Ok(view) if is_recreated(known, &view) => {
                (None, vec![recreated(&full_name(&urn), &urn.to_string())])
            }
            Ok(mut view) => {
                settings::hide_unmanaged(known, &mut view);
                foreign_volumes::hide(self.resource, self.client, &urn, known, &mut view).await;
                restored::add_source_image(self.client, known, &mut view).await;
                let mut found = self.to_state(known, &urn, &view);
                for secret in secrets(self.resource).filter(|_| is_untraced) {
                    found.insert(secret.name.clone(), Value::Null);
                }
                run.journal.confirm(&urn);
                run.replacements.record_existing(urn, &found);
                (Some(found), Vec::new())
            }
            Err(failure) if failure.status() == Some(404) => (None, Vec::new()),
            Err(failure) => (Some(known.clone()), from_failure(self.resource, "read", &urn, &failure)),
        }
    }

    fn urn(&self, attributes: &Object) -> Result<Urn, Vec<Diagnostic>> {
        urn_of(self.resource, attributes)
            .ok_or_else(|| vec![error("The resource's identity is not known yet", "")])
    }

    /// Converts an API resource to Terraform state.
    pub fn to_state(&self, known: &Object, urn: &Urn, view: &ResourceView) -> Object {
        let resource = self.resource;
        let mut found = match resource.kind {
            Kind::Host => from_api(&resource.spec, &hosts::without_defaults(known, &view.spec)),
            Kind::BackupSchedule => {
                from_api(&resource.spec, &settings::without_default_sources(known, &view.spec))
            }
            _ => from_api(&resource.spec, &view.spec),
        };
        // A secret that the server does not return keeps its known value.
        for secret in resource.spec.iter().filter(|secret| is_hidden(resource.kind, secret, view)) {
            found.remove(&secret.name);
        }
        let status = view.status.clone().unwrap_or_default();
        found.extend(from_api(&resource.outputs, &status));
        for (name, part) in [
            ("tenant", urn.tenant()),
            ("workspace", urn.workspace()),
            ("network", urn.network()),
            ("name", urn.name()),
        ] {
            found.insert(name.to_owned(), part.into());
        }
        found.insert("id".to_owned(), Value::Text(urn.to_string()));
        found.insert("created_at".to_owned(), created_at(view));
        let notes = |notes: &Option<rempart_api::StringMap>| {
            let own =
                notes.iter().flatten().filter(|(name, _)| ![CREATED_BY, DIGEST].contains(&name.as_str()));
            let own: Object = own.map(|(name, text)| (name.clone(), text.as_str().into())).collect();
            if own.is_empty() { Value::Null } else { Value::Object(own) }
        };
        found.insert("labels".to_owned(), notes(&view.labels));
        found.insert("annotations".to_owned(), notes(&view.annotations));
        let mut extensions = view.extensions.clone();
        protection::hide(resource.kind, known, &mut extensions);
        let is_protected = rempart_api::protection::is_protected(&view.all_extensions());
        found.insert("extensions".to_owned(), notes(&extensions));
        ssh_keys::separate(known, &mut found);
        let digest = view.annotations.as_ref().and_then(|notes| notes.get(DIGEST));
        found.insert("source_sha256".to_owned(), digest.map_or(Value::Null, |digest| digest.as_str().into()));
        found.insert("state".to_owned(), value(&Type::Text, &status["state"]));
        found.insert("power_state".to_owned(), value(&Type::Text, &status["powerState"]));
        found.extend(status["rescue"].is_null().then(|| (rescue::IMAGE.to_owned(), Value::Null)));
        let attribute = |attribute: Attribute| {
            let known = known.get(&attribute.name).cloned().unwrap_or_default();
            let value = match found.remove(&attribute.name) {
                // After an import, a required attribute needs a value even if that is empty, as the zone of a subnet may be.
                Some(found) if known == Value::Null && attribute.presence == Presence::Required => found,
                Some(found) if attribute.name == "certificate" && is_chain_from(&known, &found) => known,
                Some(found) => keep_spelling(&attribute.kind, &known, found, urn),
                // Attributes such as `timeouts` exist only in Terraform.
                None => known,
            };
            (attribute.name, value)
        };
        let mut state: Object = resource.attributes().into_iter().map(attribute).collect();
        // Always a bool, so that expressions can test it.
        state.entry(protection::ATTRIBUTE.to_owned()).and_modify(|value| *value = Value::Bool(is_protected));
        state
    }

    /// Creates the resource and waits until it is ready.
    pub async fn create(&self, planned: &Object, config: &Object, run: &Run) -> Outcome {
        let urn = match self.urn(planned) {
            Ok(urn) => urn,
            Err(faults) => return (None, faults),
        };
        let mut claim = run.claim(&urn).await;
        if *claim != Claim::Free {
            return (None, vec![duplicate_name(&urn)]);
        }
        let planned = &match ssh_keys::resolve(self.client, &urn, planned).await {
            Ok(resolved) => resolved,
            Err(faults) => return (None, faults),
        };
        let mut body = body(self.resource, planned);
        // An apply that resumes a killed one computes the same mark, unless the configuration has changed.
        let mark = Sha256::digest(format!("{}\n{body}", run.journal.begin_create(&urn)));
        body["annotations"][CREATED_BY] = json!(hex::encode(&mark[..16]));
        add_untraced(self.resource, config, None, &Json::Null, &mut body["spec"]);
        if urn.kind() == Kind::Host
            && let Some(adopted) = hosts::take_over(self.client, &urn, &mut body).await
        {
            return match adopted {
                Ok(view) => {
                    run.journal.end_create(&urn);
                    self.outcome(planned, &urn, view, WaitResult::Reached(None), true)
                }
                Err(failure) => (None, from_failure(self.resource, "change", &urn, &failure)),
            };
        }
        let volume = upload::volume(&urn, planned);
        let created = match &volume {
            // Skip the upload if the image exists: it either has its content or belongs to another owner.
            Some(volume) if !self.check_exists(&urn).await => {
                match upload::send(self.resource, self.client, planned, (&urn, volume)).await {
                    Ok(()) => self.create_or_adopt(&urn, &body, planned, run).await,
                    Err(faults) => Err(faults),
                }
            }
            _ => self.create_or_adopt(&urn, &body, planned, run).await,
        };
        let created = match created {
            Ok((view, new_claim)) => {
                *claim = new_claim;
                view
            }
            Err(faults) => return (None, faults),
        };
        let waited = match rescue::apply(self.resource, self.client, &urn, &Object::new(), planned).await {
            Ok(()) => self.wait_ready(&urn, planned, "create").await,
            Err(faults) => WaitResult::Failed(faults),
        };
        let is_ready = matches!(waited, WaitResult::Reached(_));
        let (state, mut reported) = self.outcome(planned, &urn, created, waited, true);
        if let (Some(volume), true) = (&volume, is_ready) {
            reported.extend(upload::clean_up(self.resource, self.client, &urn, volume).await);
        }
        run.journal.end_create(&urn);
        (state, reported)
    }

    /// Returns whether the resource exists, after waiting for any pending deletion.
    async fn check_exists(&self, urn: &Urn) -> bool {
        match self.client.get(urn).await {
            Ok(view) if view.metadata.deleted_at.is_some() => {
                !matches!(self.wait(urn, Goal::Gone, TIMEOUT).await, WaitResult::Reached(_))
            }
            other => other.is_ok(),
        }
    }

    /// Creates the resource, or adopts the one that a killed apply of the same state created.
    async fn create_or_adopt(
        &self,
        urn: &Urn,
        body: &Json,
        planned: &Object,
        run: &Run,
    ) -> Result<(ResourceView, Claim), Vec<Diagnostic>> {
        let create = || self.write(run, timeout(planned, "create"), || self.client.create(urn, body));
        let mut created = create().await;
        if created.as_ref().is_err_and(is_already_exists) && !self.check_exists(urn).await {
            // The conflicting resource was being deleted and is now gone.
            created = create().await;
        }
        let failure = match created {
            Ok(view) => return Ok((view, Claim::Created)),
            Err(failure) => failure,
        };
        let refused = || from_failure(self.resource, "create", urn, &failure);
        if !is_already_exists(&failure) {
            return Err(refused());
        }
        let Ok(view) = self.client.get(urn).await else { return Err(refused()) };
        let mark = view.annotations.as_ref().and_then(|notes| notes.get(CREATED_BY));
        if mark.is_some_and(|mark| body["annotations"][CREATED_BY] == mark.as_str()) {
            return Ok((view, Claim::Adopted));
        }
        let detail = format!(
            "Nothing was changed. To manage the existing resource with this configuration, import it:\n\n  import {{\n    to = \
             {}.NAME\n    id = \"{urn}\"\n  }}\n\nChoose another name if another state manages it. A replacement with \
             create_before_destroy also needs a new name; to keep a tainted resource instead, run terraform untaint.",
            self.resource.type_name
        );
        Err(vec![error(format!("{} already exists", full_name(urn)), detail)])
    }

    /// Sends `request`, and repeats it while it needs something that another resource of this apply may release.
    async fn write<T, F>(
        &self,
        run: &Run,
        timeout: Duration,
        request: impl Fn() -> F,
    ) -> Result<T, ClientError>
    where
        F: Future<Output = Result<T, ClientError>>,
    {
        let mut retry = RetrySchedule::new(&run.operations, self.stopping.clone(), timeout);
        loop {
            let failure = match request().await {
                Err(failure) => failure,
                written => return written,
            };
            let Some(conflict) = Conflict::from_error(&failure).filter(|conflict| conflict.is_held()) else {
                return Err(failure);
            };
            // The holder's own update may be queued behind this one, or wait for it in a swap.
            if run.operations.stalled_for() >= TAKE_OVER_AFTER {
                for (target, holder) in conflict.attachments() {
                    if run.journal.is_released(&holder, &target)
                        && matches!(detach(self.client, &holder, &target).await, Ok(true))
                    {
                        retry.progressed();
                    }
                }
            }
            if !retry.wait(conflict.is_temporary()).await {
                return Err(failure);
            }
        }
    }

    /// Waits until the resource is active and, for an instance, in the planned power state.
    async fn wait_ready(&self, urn: &Urn, planned: &Object, operation: &str) -> WaitResult {
        if urn.kind() == Kind::Host {
            // Host settings take effect immediately, even while the host is offline.
            return WaitResult::Reached(None);
        }
        let timeout = timeout(planned, operation);
        let active = self.wait(urn, Goal::Active, timeout).await;
        let wanted = match planned.get("power_state").and_then(Value::text) {
            Some("off") => PowerState::Off,
            Some(_) if urn.kind() == Kind::Instance => PowerState::On,
            _ => return active,
        };
        let WaitResult::Reached(Some(view)) = &active else { return active };
        if view.status.as_ref().is_some_and(|status| status["powerState"] == json!(wanted)) {
            return active;
        }
        let action = if wanted == PowerState::On { "start" } else { "stop" };
        if let Err(failure) = self.client.act(urn, action).await {
            return WaitResult::Failed(from_failure(self.resource, action, urn, &failure));
        }
        self.wait(urn, Goal::Power(wanted), timeout).await
    }

    async fn wait(&self, urn: &Urn, goal: Goal, timeout: Duration) -> WaitResult {
        let mut stopping = self.stopping.clone();
        let waited = tokio::select! {
            waited = self.client.wait_until(urn, goal, Some(timeout), |_| {}) => waited,
            _ = stopping.wait_for(|stopping| *stopping) => return WaitResult::NotYet("Terraform was interrupted.".to_owned()),
        };
        match waited {
            // The wait may have ended with the event of a watch, which never has the secret key.
            Ok(Some(_)) if urn.kind() == Kind::ObjectStorageAccount => match self.client.get(urn).await {
                Ok(view) => WaitResult::Reached(Some(Box::new(view))),
                Err(failure) => WaitResult::Failed(from_failure(self.resource, "read", urn, &failure)),
            },
            Ok(view) => WaitResult::Reached(view.map(Box::new)),
            Err(WaitError::Client(failure)) => {
                WaitResult::Failed(from_failure(self.resource, "wait for", urn, &failure))
            }
            Err(WaitError::TimedOut { waited, progress, .. }) => {
                let next = self.next_step(urn).await;
                WaitResult::NotYet(format!(
                    "Timed out after {} s. Last state: {progress}{next}",
                    waited.as_secs()
                ))
            }
            Err(WaitError::Blocked { by: blocker, .. }) => WaitResult::Failed(vec![error(
                format!("{} {blocker}", full_name(urn)),
                self.next_step(urn).await,
            )]),
        }
    }

    /// Returns the server's explanation of the resource's current step and the next one.
    async fn next_step(&self, urn: &Urn) -> String {
        match self.client.explain(urn).await.ok().and_then(|explanation| explanation.step) {
            Some(step) => format!("\n\nWaiting for: {}\nNext: {}", step.waits_for, step.next),
            None => String::new(),
        }
    }

    /// Builds the new state from the plan and the server's computed values, with diagnostics for the result of the wait.
    fn outcome(
        &self,
        planned: &Object,
        urn: &Urn,
        view: ResourceView,
        waited: WaitResult,
        is_new: bool,
    ) -> Outcome {
        let (view, why) = match waited {
            WaitResult::Reached(Some(newer)) => (*newer, None),
            WaitResult::Reached(None) => (view, None),
            WaitResult::Failed(faults) => (view, Some(faults)),
            WaitResult::NotYet(why) => {
                let summary = format!("{} is not ready", full_name(urn));
                let resumed = format!(
                    "{why}\n\nThe resource is saved in the state, and Rempart keeps retrying. The next apply waits for it again."
                );
                let diagnostic = if !is_new {
                    error(summary, resumed)
                } else if *self.stopping.borrow() {
                    // Terraform starts nothing more, and an error would taint the resource.
                    warning(summary, resumed)
                } else {
                    let detail = format!(
                        "{why}\n\nThe resource is saved in the state as tainted, and Rempart keeps retrying. The next apply \
                         replaces it, which needs a new name with create_before_destroy. To keep it and wait again, run \
                         terraform untaint first."
                    );
                    error(summary, detail)
                };
                (view, Some(vec![diagnostic]))
            }
        };
        let mut found = self.to_state(planned, urn, &view);
        let state = planned.iter().map(|(name, planned)| {
            let found = found.remove(name).unwrap_or_default();
            let keep_planned = planned.is_known() && (name != "state" || why.is_none());
            (name.clone(), if keep_planned { planned.clone() } else { found })
        });
        (Some(state.collect()), why.unwrap_or_default())
    }
}

/// Builds the PUT body for a planned resource.
pub fn body(resource: &Resource, planned: &Object) -> Json {
    let notes = |name: &str| match planned.get(name) {
        Some(Value::Object(notes)) => {
            notes.iter().filter_map(|(name, text)| Some((name.clone(), json!(text.text()?)))).collect()
        }
        _ => Json::Object(serde_json::Map::new()),
    };
    let spec = to_api(&resource.spec, planned);
    let mut body = json!({ "labels": notes("labels"), "annotations": notes("annotations"), "spec": spec });
    body["extensions"] = notes("extensions");
    protection::add_to(planned, &mut body);
    ssh_keys::add_to(planned, &mut body);
    if let Some(digest) = planned.get("source_sha256").and_then(Value::text) {
        body["annotations"][DIGEST] = json!(digest);
    }
    body
}

fn timeout(attributes: &Object, operation: &str) -> Duration {
    let configured = match attributes.get("timeouts") {
        Some(Value::Object(timeouts)) => timeouts.get(operation).and_then(Value::text),
        _ => None,
    };
    configured.and_then(duration).unwrap_or(TIMEOUT)
}

/// Parses a duration such as `30s`, `10m` or `1h30m`.
pub fn duration(text: &str) -> Option<Duration> {
    // The library would read `10M` as ten months.
    if text.contains('M') {
        return None;
    }
    humantime::parse_duration(text.trim()).ok()
}

fn created_at(view: &ResourceView) -> Value {
    view.metadata.created_at.map_or(Value::Null, |time| Value::Text(time.to_string()))
}

/// Returns whether `view` is another resource than the one in `state`, with the same name. Imports and older states have no creation
/// time until their first refresh.
fn is_recreated(state: &Object, view: &ResourceView) -> bool {
    state.get("created_at").is_some_and(|known| known.text().is_some() && *known != created_at(view))
}

/// Returns the warning about a resource whose name another one has taken.
pub fn recreated(name: &str, id: &str) -> Diagnostic {
    let detail = format!(
        "The resource that has this name now does not belong to this state, so Terraform neither changes nor deletes it. To manage it \
         here, import it with the id \"{id}\"."
    );
    warning(format!("{name} was deleted and recreated outside this state"), detail)
}

#[test]
fn durations_have_a_unit() {
    let seconds = |text| duration(text).map(|duration| duration.as_secs());
    assert_eq!([seconds("30s"), seconds("10m"), seconds(" 2h ")], [Some(30), Some(600), Some(7200)]);
    assert_eq!(seconds("1h30m"), Some(5400));
    assert!(["", "10", "10M", "1h30", "m", "-1s", "é"].iter().all(|text| seconds(text).is_none()));
}
