//! Collects the steps of a batch, and tries each on a copy of the state.
//!
//! Invariants: a step is recorded only if the actor may take it and `apply` accepts it; a refused step leaves the planner unchanged;
//! the batch is bound to the version of every existing resource that it changes or relies on.

pub(crate) mod lookup;
mod parts;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rempart_api::billing::CostChange;
use rempart_api::hardware::{HardwareProfile, PROFILE, has_watchdog};
use rempart_api::workflow::{Change, ChangeAction, KeepReason, ORIGINAL_IMAGE_ANNOTATION};
use rempart_api::{ErrorCode, Timestamp, Urn};
use serde_json::Value;
use uuid::Uuid;

use super::message::Message;
use crate::core::command::{BatchCommand, BatchOrigin, BatchStep, DeleteCommand, PutCommand};
use crate::core::object::{Detail, Object};
use crate::core::ownership;
use crate::core::refusal::{Refusal, RefusalClass};
use crate::core::spec::Spec;
use crate::core::state::permissions::VerbSet;
use crate::core::state::{SHARED_TENANT, State};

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

    /// Returns whether `code` is the one that was sent to the address of a notification channel. Without a key, none is.
    fn is_confirmation_code(&self, _channel: Uuid, _code: &str) -> bool {
        false
    }
}

/// A workflow of the kind whose spec is `Subject`. The feature of that kind implements it for [`Planner`].
pub(crate) trait Plan<Request, Subject> {
    /// Adds the steps that carry out `request` on the resource `urn`.
    fn plan(&mut self, urn: &Urn, request: &Request) -> Result<(), Refusal>;
}

/// The parts of planning that involve every feature, and that the top layer therefore implements.
pub(crate) trait Rehearsal {
    /// Applies `step` to the copy of the state, and records it if it is accepted.
    fn try_step(&mut self, step: BatchStep) -> Result<(), Refusal>;

    /// Returns whether the roles of the actor grant these verbs.
    fn has_permission(&self, urn: &Urn, verbs: VerbSet) -> bool;

    /// Runs the checks that a single PUT gets before it enters the log.
    fn check_request(&self, put: &PutCommand) -> Result<(), Refusal>;

    /// Refuses an instance whose SKU and image are for different CPUs.
    fn check_architecture(&self, put: &PutCommand) -> Result<(), Refusal>;

    /// Checks that the leader could create the parts of a composite resource.
    fn check_parts(&self, owner: &Object) -> Result<(), Refusal>;

    /// Warns if no host could take a new instance. That is no refusal, because capacity changes and the instance waits for it.
    fn warn_if_unplaceable(&mut self, urn: &Urn);
}

/// A batch under construction.
#[derive(Clone)]
pub struct Planner<'a> {
    pub(crate) context: PlanContext<'a>,
    pub(crate) origin: BatchOrigin,
    pub(crate) before: &'a State,
    /// `before` with the steps applied.
    pub(crate) state: State,
    pub(crate) steps: Vec<BatchStep>,
    pub(crate) expected: BTreeMap<Uuid, u64>,
    pub(crate) changes: Vec<Change>,
    pub(crate) warnings: Vec<Message>,
}

/// The result of planning.
#[derive(Debug, Clone)]
pub struct Planned {
    /// The batch to propose; `None` if there is nothing to do.
    pub batch: Option<BatchCommand>,
    /// The batch's effects, for the caller.
    pub changes: Vec<Change>,
    /// Deviations from the request.
    pub warnings: Vec<Message>,
    /// The effect on the monthly rate.
    pub monthly_cost: Vec<CostChange>,
}

impl<'a> Planner<'a> {
    /// Starts an empty batch on `state`.
    pub fn new(state: &'a State, origin: BatchOrigin, context: PlanContext<'a>) -> Planner<'a> {
        Planner {
            context,
            origin,
            before: state,
            state: state.clone(),
            steps: Vec::new(),
            expected: BTreeMap::new(),
            changes: Vec::new(),
            warnings: Vec::new(),
        }
    }

    /// Returns the state as it would be after the steps so far.
    pub fn state(&self) -> &State {
        &self.state
    }

    /// Adds a step that is authorised, and whose secrets are sealed.
    ///
    /// # Errors
    /// The refusal that the step gets.
    pub fn push(&mut self, step: BatchStep) -> Result<(), Refusal> {
        self.try_step(step)
    }

    pub(crate) fn check_quotas(&self) -> Result<(), Refusal> {
        self.state.check_quotas(&self.before.sums_of_steps(&self.steps))
    }

    /// Runs `steps`, and takes all of them back if it fails.
    pub(crate) fn attempt<T>(
        &mut self,
        steps: impl FnOnce(&mut Self) -> Result<T, Refusal>,
    ) -> Result<T, Refusal> {
        let mut trial = self.clone();
        let result = steps(&mut trial)?;
        *self = trial;
        Ok(result)
    }

    pub(crate) fn may(&self, urn: &Urn, verbs: VerbSet) -> bool {
        // Only an operator gets as far as planning in the shared tenant, and everyone may read its images.
        matches!(self.origin, BatchOrigin::Composite(_))
            || urn.tenant() == SHARED_TENANT
            || self.has_permission(urn, verbs)
    }

    pub(crate) fn authorise(&self, urn: &Urn, verbs: VerbSet, verb: &str) -> Result<(), Refusal> {
        if self.may(urn, verbs) { Ok(()) } else { Err(Refusal::no_permission(verb, urn)) }
    }

    /// Binds the batch to the current version of `object`, unless the batch itself creates it.
    pub fn depend_on(&mut self, object: &Object) {
        if let Some(original) = self.before.by_uid(object.uid) {
            self.expected.insert(original.uid, original.resource_version);
        }
    }

    /// Adds a step on an existing resource, in the actor's name.
    pub(crate) fn change(&mut self, step: BatchStep, verbs: VerbSet, verb: &str) -> Result<(), Refusal> {
        self.authorise(step.urn(), verbs, verb)?;
        let target = self.state.get(step.urn()).cloned();
        self.push(step)?;
        target.iter().for_each(|target| self.depend_on(target));
        Ok(())
    }

    /// Returns the command that creates `urn` from a spec with clear secrets.
    pub(crate) fn put_spec(&self, urn: &Urn, spec: Spec) -> PutCommand {
        PutCommand::new(urn.clone(), (self.context.mint)(), spec)
    }

    /// Returns the command that writes the spec and metadata of `object` to `urn`. Its secrets stay sealed.
    pub(crate) fn put_like(&self, object: &Object, urn: &Urn) -> PutCommand {
        PutCommand {
            labels: (*object.labels).clone(),
            annotations: (*object.annotations).clone(),
            extensions: (*object.extensions).clone(),
            ..self.put_spec(urn, object.spec.clone())
        }
    }

    /// Like [`Planner::put_spec`], from the spec as a client would write it.
    pub(crate) fn put(&self, urn: &Urn, spec: &Value) -> Result<PutCommand, Refusal> {
        let spec = Spec::parse(urn.kind(), spec)
            .map_err(|error| Refusal::invalid_at(error.pointer, error.message).about(urn))?;
        Ok(self.put_spec(urn, spec))
    }

    /// Returns the spec of `object` with its secrets in clear text.
    pub(crate) fn clear_spec(&self, object: &Object) -> Spec {
        self.context.secrets.open(object).unwrap_or_else(|| object.spec.clone())
    }

    /// Checks and seals the clear secrets of a spec.
    pub(crate) fn seal(&self, urn: &Urn, spec: &mut Spec) -> Result<(), Refusal> {
        spec.check_clear_secrets()?;
        self.context.secrets.seal(urn, spec);
        Ok(())
    }

    /// Creates a resource, optionally as a part of `owner`.
    pub(crate) fn create(&mut self, mut put: PutCommand, owner: Option<&Urn>) -> Result<(), Refusal> {
        let urn = put.urn.clone();
        self.authorise(&urn, VerbSet::PUT, "create")?;
        self.check_free(&urn)?;
        ownership::annotate(
            &mut put.annotations,
            urn.kind(),
            owner.and_then(ownership::annotation_for).as_deref(),
        );
        let mut check = || {
            self.check_request(&put)?;
            self.seal(&urn, &mut put.spec)
        };
        check()
            .and_then(|()| self.push(BatchStep::Create { put: Box::new(put), owner: owner.cloned() }))
            .map_err(|refusal| refusal.about(&urn))
    }

    /// Like [`Planner::create`], but reuses an existing resource that has the same spec and source, and the requested labels.
    pub(crate) fn create_or_reuse(&mut self, put: PutCommand, owner: Option<&Urn>) -> Result<(), Refusal> {
        let Some(existing) = self.live(&put.urn) else { return self.create(put, owner) };
        self.authorise(&put.urn, VerbSet::GET, "read")?;
        let spec = self.clear_spec(&existing);
        let source = [rempart_api::snapshot::COPIED_FROM, rempart_api::backup::RESTORED_FROM]
            .into_iter()
            .find(|source| put.extensions.get(*source) != existing.extensions.get(*source));
        let lacks_label = put.labels.iter().any(|(key, value)| existing.labels.get(key) != Some(value));
        let installer = put.annotations.get(ORIGINAL_IMAGE_ANNOTATION);
        let has_other_image =
            installer.is_some() && installer != existing.annotations.get(ORIGINAL_IMAGE_ANNOTATION);
        let has_other_profile = put
            .extensions
            .get(PROFILE)
            .is_some_and(|name| name != HardwareProfile::of(&existing.extensions).name());
        let lacks_watchdog = has_watchdog(&put.extensions) && !has_watchdog(&existing.extensions);
        let metadata = source
            .or(has_other_profile.then_some("hardwareProfile"))
            .or(lacks_watchdog.then_some("watchdog"))
            .or(has_other_image.then_some("image"))
            .or(lacks_label.then_some("labels"))
            .map(str::to_owned);
        if let Some(field) = first_difference(&self.state, &put.urn, &put.spec, &spec).or(metadata) {
            let why = message!(
                "workflow.exists-and-differs",
                "{} already exists and differs from the request in {field}; choose another name, or delete it first",
                put.urn
            );
            return Err(Refusal::conflict(why).with_code(ErrorCode::AlreadyExists, [put.urn]));
        }
        self.reuse(&existing);
        Ok(())
    }

    /// Lists an existing resource as used.
    pub(crate) fn reuse(&mut self, object: &Object) {
        self.depend_on(object);
        self.note(ChangeAction::Reuse, &object.urn);
    }

    pub(crate) fn check_free(&self, urn: &Urn) -> Result<(), Refusal> {
        let Some(existing) = self.state.get(urn) else { return Ok(()) };
        let (code, why) = match existing.is_deleting() {
            true => {
                (ErrorCode::BeingDeleted, "is being deleted; wait until it is gone, or choose another name")
            }
            false => (ErrorCode::AlreadyExists, "already exists and was not changed; choose another name"),
        };
        Err(Refusal::new(RefusalClass::Conflict, format!("{urn} {why}")).with_code(code, [urn.clone()]))
    }

    /// Changes an existing resource. Its secrets stay sealed.
    pub(crate) fn update(&mut self, urn: &Urn, edit: impl FnOnce(&mut PutCommand)) -> Result<(), Refusal> {
        self.authorise(urn, VerbSet::PUT, "change")?;
        let old = self.existing(urn)?;
        let mut put = self.put_like(&old, urn);
        edit(&mut put);
        self.check_request(&put)
            .and_then(|()| self.change(BatchStep::Put(Box::new(put)), VerbSet::PUT, "change"))
            .map_err(|refusal| refusal.about(urn))
    }

    pub(crate) fn delete(&mut self, urn: &Urn) -> Result<(), Refusal> {
        let step = BatchStep::Delete(DeleteCommand { urn: urn.clone(), if_unmodified_since: None });
        self.change(step, VerbSet::DELETE, "delete")
    }

    /// Starts `urn` if it is an instance that is not meant to run yet, or has failed.
    pub(crate) fn start(&mut self, urn: &Urn) -> Result<(), Refusal> {
        let Some(object) = self.state.get(urn) else { return Ok(()) };
        let Detail::Instance(instance) = &object.detail else { return Ok(()) };
        // A composite's failed instance is not retried here, which would never end: its host keeps retrying.
        let retries = object.status.state == rempart_api::Phase::Error && object.manager().is_none();
        if instance.is_meant_to_run() && !retries {
            return Ok(());
        }
        self.change(BatchStep::Start(urn.clone()), VerbSet::START, "start")
    }

    /// Returns a resource that exists and is not being deleted.
    pub(crate) fn live(&self, urn: &Urn) -> Option<Arc<Object>> {
        self.state.get(urn).filter(|object| !object.is_deleting()).cloned()
    }

    /// Adds an item to the list of changes, unless the list already implies it.
    pub(crate) fn note(&mut self, action: ChangeAction, urn: &Urn) {
        let implies = |listed: ChangeAction| {
            listed == action
                || listed == ChangeAction::Create
                    && matches!(action, ChangeAction::Update | ChangeAction::Reuse)
        };
        if !self.changes.iter().any(|change| change.urn == *urn && implies(change.action)) {
            self.changes.push(Change::new(action, urn.clone(), None));
        }
    }

    pub(crate) fn keep(&mut self, urn: &Urn, reason: KeepReason) {
        self.changes.push(Change::new(ChangeAction::Keep, urn.clone(), Some(reason)));
    }

    pub(crate) fn warn(&mut self, warning: Message) {
        self.warnings.push(warning);
    }
}

/// Returns the first field of `wanted` that differs in `actual`. Another spelling of a reference is no difference.
pub(crate) fn first_difference(state: &State, urn: &Urn, wanted: &Spec, actual: &Spec) -> Option<String> {
    let targets = |spec: &Spec, field: &str| -> Vec<Option<Urn>> {
        let links = spec.links().into_iter().filter(|link| link.pointer.split('/').nth(2) == Some(field));
        links.map(|link| state.resolve(link.reference, link.kind, urn).ok()).collect()
    };
    let (wanted_json, actual_json) = (wanted.to_json(), actual.to_json());
    // Rules and routes hold more than their references, so they are compared as written.
    let compound = BTreeSet::from(["rules", "routes"]);
    let differs = |(field, value): &(&String, &Value)| match targets(wanted, field) {
        references if references.is_empty() || compound.contains(field.as_str()) => {
            **value != actual_json[field.as_str()]
        }
        references => references != targets(actual, field),
    };
    wanted_json.as_object()?.iter().find(differs).map(|(field, _)| field.clone())
}
