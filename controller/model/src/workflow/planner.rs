//! Collects the steps of a batch, and tries each on a copy of the state.
//!
//! Invariants: a step is recorded only if the actor may take it and `apply` accepts it; a refused step leaves the planner unchanged;
//! the batch is bound to the version of every existing resource that it changes or relies on.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rempart_api::workflow::{Change, ChangeAction, KeepReason};
use rempart_api::{ErrorCode, Kind, Urn};
use serde_json::Value;
use uuid::Uuid;

use super::PlanContext;
use crate::compute::ssh_keys::check_ssh_keys;
use crate::core::command::{
    BatchCommand, BatchOrigin, BatchStep, DeleteCommand, ExpectedVersion, PutCommand,
};
use crate::core::object::{Detail, Object};
use crate::core::ownership;
use crate::core::refusal::{FieldError, Refusal, RefusalClass};
use crate::core::spec::{Spec, check_references};
use crate::core::state::permissions::VerbSet;
use crate::core::state::{SHARED_TENANT, State};
use crate::fleet::placement;
use crate::storage::backups::{GRACE_DAYS, Outlook};

/// A batch under construction.
#[derive(Clone)]
pub struct Planner<'a> {
    context: PlanContext<'a>,
    origin: BatchOrigin,
    before: &'a State,
    /// `before` with the steps applied.
    state: State,
    steps: Vec<BatchStep>,
    expected: BTreeMap<Uuid, u64>,
    changes: Vec<Change>,
    warnings: Vec<String>,
}

/// The result of planning.
#[derive(Debug, Clone)]
pub struct Planned {
    /// The batch to propose; `None` if there is nothing to do.
    pub batch: Option<BatchCommand>,
    /// Its effects, for the caller.
    pub changes: Vec<Change>,
    /// Deviations from the request.
    pub warnings: Vec<String>,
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
    pub fn push(&mut self, mut step: BatchStep) -> Result<(), Refusal> {
        let run = |step: &BatchStep| {
            self.state.after_step(&self.origin, step, self.context.actor, self.context.now)
        };
        let mut after = run(&step)?;
        let urn = step.urn().clone();
        let existed = self.state.get(&urn).is_some();
        if let BatchStep::Put(put) | BatchStep::Create { put, .. } = &mut step {
            placement::check_architecture(&self.state, put)?;
            if let Some(new) = after.get(&urn).filter(|_| !existed && urn.kind() == Kind::Instance) {
                put.host = placement::choose(&self.state, new);
                after = run(&step)?;
            }
        }
        let action = match &step {
            BatchStep::Delete(_) => ChangeAction::Delete,
            BatchStep::Start(_) => ChangeAction::Start,
            _ if existed => ChangeAction::Update,
            _ => ChangeAction::Create,
        };
        self.note(action, &urn);
        if urn.kind() == Kind::BackupSchedule {
            self.note_released_backups(&urn, &after);
        }
        self.state = after;
        self.steps.push(step);
        Ok(())
    }

    /// Lists the backups that a schedule keeps now, but not in the state `after` its update.
    fn note_released_backups(&mut self, schedule: &Urn, after: &State) {
        let Some((old, new)) = self.state.get(schedule).zip(after.get(schedule)) else { return };
        let (old, new) = (Outlook::of(&self.state, old), Outlook::of(after, new));
        let released = new.released.difference(&old.released);
        let listed = self.changes.len();
        self.changes
            .extend(released.map(|backup| Change::new(ChangeAction::Delete, (*backup).clone(), None)));
        if self.changes.len() > listed && new.grace_end.is_some() {
            self.warn(format!("the backups that {schedule} releases are deleted in {GRACE_DAYS} days, unless you extend its retention again"));
        }
    }

    /// Completes the batch.
    ///
    /// # Errors
    /// If it exceeds a quota, or needs more of an outdated agent.
    pub fn finish(mut self) -> Result<Planned, Refusal> {
        self.check_quotas()?;
        self.state.check_agents(self.before, self.steps.iter().map(BatchStep::urn))?;
        self.warnings.extend(self.state.balancer_warnings(
            self.before,
            self.steps.iter().map(BatchStep::urn),
            self.context.actor,
        ));
        let Planner { origin, steps, expected, changes, warnings, .. } = self;
        let expected =
            expected.into_iter().map(|(uid, resource_version)| ExpectedVersion { uid, resource_version });
        let batch = (!steps.is_empty()).then(|| BatchCommand { origin, expected: expected.collect(), steps });
        Ok(Planned { batch, changes, warnings })
    }

    pub(super) fn check_quotas(&self) -> Result<(), Refusal> {
        self.state.check_quotas(&self.before.sums_of_steps(&self.steps))
    }

    /// Runs `steps`, and takes all of them back if it fails.
    pub(super) fn attempt<T>(
        &mut self,
        steps: impl FnOnce(&mut Self) -> Result<T, Refusal>,
    ) -> Result<T, Refusal> {
        let mut trial = self.clone();
        let result = steps(&mut trial)?;
        *self = trial;
        Ok(result)
    }

    pub(super) fn may(&self, urn: &Urn, verbs: VerbSet) -> bool {
        // Only an operator gets as far as planning in the shared tenant, and everyone may read its images.
        matches!(self.origin, BatchOrigin::Composite(_))
            || urn.tenant() == SHARED_TENANT
            || self.state.is_allowed(self.context.actor, urn, verbs)
    }

    pub(super) fn authorise(&self, urn: &Urn, verbs: VerbSet, verb: &str) -> Result<(), Refusal> {
        if self.may(urn, verbs) { Ok(()) } else { Err(Refusal::no_permission(verb, urn)) }
    }

    /// Binds the batch to the current version of `object`, unless the batch itself creates it.
    pub fn depend_on(&mut self, object: &Object) {
        if let Some(original) = self.before.by_uid(object.uid) {
            self.expected.insert(original.uid, original.resource_version);
        }
    }

    /// Adds a step on an existing resource, in the actor's name.
    pub(super) fn change(&mut self, step: BatchStep, verbs: VerbSet, verb: &str) -> Result<(), Refusal> {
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
    pub(super) fn put_like(&self, object: &Object, urn: &Urn) -> PutCommand {
        PutCommand {
            labels: (*object.labels).clone(),
            annotations: (*object.annotations).clone(),
            extensions: (*object.extensions).clone(),
            ..self.put_spec(urn, object.spec.clone())
        }
    }

    /// Like [`Planner::put_spec`], from the spec as a client would write it.
    pub(super) fn put(&self, urn: &Urn, spec: &Value) -> Result<PutCommand, Refusal> {
        let spec = Spec::parse(urn.kind(), spec).map_err(|error| {
            Refusal::invalid(vec![FieldError::new(error.pointer, error.message)]).about(urn)
        })?;
        Ok(self.put_spec(urn, spec))
    }

    /// Checks and seals the clear secrets of a spec.
    pub(super) fn seal(&self, urn: &Urn, spec: &mut Spec) -> Result<(), Refusal> {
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
    pub(super) fn create_or_reuse(&mut self, put: PutCommand, owner: Option<&Urn>) -> Result<(), Refusal> {
        let Some(existing) = self.live(&put.urn) else { return self.create(put, owner) };
        self.authorise(&put.urn, VerbSet::GET, "read")?;
        let spec = self.context.secrets.open(&existing).unwrap_or_else(|| existing.spec.clone());
        let source = [rempart_api::snapshot::COPIED_FROM, rempart_api::backup::RESTORED_FROM]
            .into_iter()
            .find(|source| put.extensions.get(*source) != existing.extensions.get(*source));
        let lacks_label = put.labels.iter().any(|(key, value)| existing.labels.get(key) != Some(value));
        let metadata = source.or(lacks_label.then_some("labels")).map(str::to_owned);
        if let Some(field) = first_difference(&self.state, &put.urn, &put.spec, &spec).or(metadata) {
            let why = format!(
                "{} already exists and differs from the request in {field}; choose another name, or delete it first",
                put.urn
            );
            return Err(Refusal::conflict(why).with_code(ErrorCode::AlreadyExists, [put.urn]));
        }
        self.reuse(&existing);
        Ok(())
    }

    /// Lists an existing resource as used.
    pub(super) fn reuse(&mut self, object: &Object) {
        self.depend_on(object);
        self.note(ChangeAction::Reuse, &object.urn);
    }

    pub(super) fn check_free(&self, urn: &Urn) -> Result<(), Refusal> {
        let Some(existing) = self.state.get(urn) else { return Ok(()) };
        let (code, why) = match existing.is_deleting() {
            true => {
                (ErrorCode::BeingDeleted, "is being deleted; wait until it is gone, or choose another name")
            }
            false => (ErrorCode::AlreadyExists, "already exists and was not changed; choose another name"),
        };
        Err(Refusal::new(RefusalClass::Conflict, format!("{urn} {why}")).with_code(code, [urn.clone()]))
    }

    fn check_request(&self, put: &PutCommand) -> Result<(), Refusal> {
        check_references(&self.state, put).and_then(|()| check_ssh_keys(&self.state, put))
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
    pub(super) fn live(&self, urn: &Urn) -> Option<Arc<Object>> {
        self.state.get(urn).filter(|object| !object.is_deleting()).cloned()
    }

    /// Adds an item to the list of changes, unless the list already implies it.
    pub(super) fn note(&mut self, action: ChangeAction, urn: &Urn) {
        let implies = |listed: ChangeAction| {
            listed == action
                || listed == ChangeAction::Create
                    && matches!(action, ChangeAction::Update | ChangeAction::Reuse)
        };
        if !self.changes.iter().any(|change| change.urn == *urn && implies(change.action)) {
            self.changes.push(Change::new(action, urn.clone(), None));
        }
    }

    pub(super) fn keep(&mut self, urn: &Urn, reason: KeepReason) {
        self.changes.push(Change::new(ChangeAction::Keep, urn.clone(), Some(reason)));
    }

    pub(super) fn warn(&mut self, warning: String) {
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
