//! The transaction of one command: it gets, writes and removes objects, and keeps their earlier versions for a rollback.
//!
//! Each feature adds its commands as methods of [`Tx`] in its own folder.

pub(crate) mod metering;
mod owners;
mod progress;

use std::collections::BTreeMap;
use std::sync::Arc;

use rempart_api::migration::MigrationCause;
use rempart_api::{ErrorCode, Kind, Phase, Status, Timestamp, Urn};
use uuid::Uuid;

use super::answer::Outcome;
use super::object::{Detail, Layout, Object, SnapshotState, SparseMap};
use super::ownership::creators_assignment;
use super::planted::planted;
use super::refusal::{Refusal, RefusalClass};
use super::spec::Spec;
use super::state::State;
use super::transition::is_current;
use super::version::ClusterVersion;

/// The state history of a new object that needs no host work.
pub(crate) const CREATED_PHASES: [Phase; 3] = [Phase::Pending, Phase::Creating, Phase::Active];

/// An object before and after.
#[derive(Debug, Clone, PartialEq)]
pub struct ObjectChange {
    /// The changed object's URN.
    pub urn: Urn,
    /// None: it was created.
    pub before: Option<Arc<Object>>,
    /// None: it is gone.
    pub after: Option<Arc<Object>>,
}

impl ObjectChange {
    /// Returns the object before and after, as far as it exists.
    pub(crate) fn versions(&self) -> impl Iterator<Item = &Object> {
        self.before.as_deref().into_iter().chain(self.after.as_deref())
    }

    /// Like [`ObjectChange::versions`], but returns nothing if the spec is the same, as after the report of a host.
    pub(crate) fn versions_of_spec(&self) -> impl Iterator<Item = &Object> {
        let is_same =
            matches!((&self.before, &self.after), (Some(before), Some(after)) if before.spec == after.spec);
        self.versions().filter(move |_| !is_same)
    }
}

/// The transaction of one command on its copy of the state.
pub(crate) struct Tx {
    pub(crate) state: State,
    pub(crate) index: u64,
    pub(crate) now: Timestamp,
    pub(crate) written: BTreeMap<Urn, ObjectVersions>,
    /// Id of the current request, recorded on the host work that it causes.
    pub(crate) request_id: Option<Uuid>,
    /// The requesting subject.
    pub(crate) actor: String,
    /// The composite resource whose parts are being reconciled.
    pub(crate) manager: Option<Urn>,
    /// The cause of a migration that the command creates.
    pub(crate) migration_cause: MigrationCause,
    /// Dry run: the state will be discarded, so writes update only the usage sums that quotas need.
    pub(crate) dry_run: bool,
}

/// Lets a feature delete a resource. The dispatch of `apply` implements it, because a deletion can involve every feature.
pub(crate) trait Deletion {
    /// Deletes a resource as a DELETE request would, but regardless of its deletion protection.
    fn delete_resource(&mut self, urn: Urn) -> Outcome;
}

/// An object that a command wrote, before and after; `None` if it did not or does not exist.
#[derive(Debug, Clone)]
pub(crate) struct ObjectVersions {
    before: Option<Arc<Object>>,
    after: Option<Arc<Object>>,
}

impl Tx {
    pub(crate) fn new(state: State, index: u64, now: Timestamp, actor: String) -> Tx {
        Tx {
            state,
            index,
            now,
            written: BTreeMap::new(),
            request_id: None,
            actor,
            manager: None,
            migration_cause: MigrationCause::Operator,
            dry_run: false,
        }
    }

    /// Rolls back every written object. The indexes follow, since they are derived from the objects.
    pub(crate) fn rolled_back(mut self) -> State {
        // Release all claims first: an address may have moved between two written objects, and its old owner must reclaim it.
        for object in self.written.values().filter_map(|versions| versions.after.as_ref()) {
            for claim in object.claims() {
                self.state.claims.release(claim, &object.urn);
            }
        }
        for (urn, versions) in std::mem::take(&mut self.written) {
            match versions.before {
                Some(object) => self.state.insert(object),
                None => self.state.remove(&urn),
            }
        }
        self.state
    }

    /// Returns the id of the current request; `None` for the control plane's own entries.
    pub(crate) fn request_id(&self) -> Option<Uuid> {
        self.request_id
    }

    /// Writes an object.
    pub(crate) fn write(&mut self, mut object: Object) -> Arc<Object> {
        object.changed_index = self.index;
        if let Some(overdue) = &object.overdue
            && !is_current(&self.state, &object, overdue)
        {
            object.overdue = None;
        }
        let old = self.state.get(&object.urn).cloned();
        if let Some(request_id) = self.request_id
            && object.task() != old.as_deref().and_then(Object::task)
            && let Some(work) = object.work_mut()
        {
            work.note_request(request_id);
        }
        // Only the result of the whole command counts, so the comparison is with the version from before its first write.
        let earlier = self.written.get(&object.urn).map_or(&old, |versions| &versions.before);
        self.state.update_interval(&mut object, earlier.as_deref(), self.now);
        let object = Arc::new(object);
        if !self.dry_run {
            self.state.insert(object.clone());
        } else if !self.written.contains_key(&object.urn) {
            // Count only once: an agent may name an object twice, and a dry run finds the old version both times.
            self.state.count(old.as_deref(), Some(&object));
        }
        self.record_write(&object.urn, old, Some(object.clone()));
        // The state of a composite resource follows from its parts, so its watchers must see a change.
        object.manager().into_iter().for_each(|manager| self.touch(manager));
        object
    }

    /// Emits a change for an object although none of its fields differs, unless the command has written it anyway.
    pub(crate) fn touch(&mut self, urn: &Urn) {
        if let Some(object) = self.state.get(urn).filter(|_| !self.written.contains_key(urn)) {
            self.write((**object).clone());
        }
    }

    /// Writes a composite resource whose guest runs a service.
    pub(crate) fn write_service(&mut self, object: Object) -> Arc<Object> {
        let owner = self.write(object);
        // Desired state is sent only for changed objects, and the configuration of a service is a part of its instance's.
        if let Some(instance) = self.state.guest_of(&owner).map(|(instance, _)| instance.urn.clone()) {
            self.touch(&instance);
        }
        owner
    }

    /// Records a write. `before` is kept only from the object's first write in this transaction.
    fn record_write(&mut self, urn: &Urn, before: Option<Arc<Object>>, after: Option<Arc<Object>>) {
        match self.written.get_mut(urn) {
            Some(versions) => versions.after = after,
            None => _ = self.written.insert(urn.clone(), ObjectVersions { before, after }),
        }
    }

    /// Removes an object, and completes the deletions that waited for it: its parent's and those of the objects it used.
    pub(crate) fn remove(&mut self, urn: &Urn) {
        let Some(old) = self.state.get(urn).cloned() else { return };
        let targets = self.state.strong_targets(&old);
        self.record_write(urn, Some(old.clone()), None);
        self.state.remove(urn);
        self.replace_default_sku(urn);
        if urn.kind() == Kind::Workspace {
            self.remove(&creators_assignment(&old));
        }
        for next in targets.into_iter().chain(old.urn.parent()).chain(old.manager().cloned()) {
            self.finish_deletion(&next);
            self.release(&next);
        }
    }

    /// Emits a change for a deleted volume whose last user is gone. No field differs, but the host must now remove the volume, and
    /// desired state is sent only on changes.
    fn release(&mut self, urn: &Urn) {
        if let Some(object) = self.state.get(urn).cloned()
            && object.is_deleting()
            && object.placement().is_some()
            && self.state.referrers(urn).next().is_none()
        {
            self.write((*object).clone());
        }
    }

    pub(crate) fn changes(&mut self) -> Vec<ObjectChange> {
        std::mem::take(&mut self.written)
            .into_iter()
            .map(|(urn, ObjectVersions { before, after })| ObjectChange { urn, before, after })
            .filter(|change| change.before.is_some() || change.after.is_some())
            .collect()
    }

    /// Returns the object that a request names, or refuses with `NotFound`.
    pub(crate) fn expect(&self, urn: &Urn) -> Result<Arc<Object>, Refusal> {
        self.state.get(urn).cloned().ok_or_else(|| Refusal::not_found(urn))
    }

    /// Refuses a uid that is already in use.
    pub(crate) fn check_fresh(&self, uid: Uuid) -> Result<(), Refusal> {
        match self.state.by_uid(uid) {
            None => Ok(()),
            Some(_) => Err(Refusal::conflict(message!(
                "resource.id-collision",
                "the identifier generated for this resource is in use; try again"
            ))),
        }
    }

    /// Removes `urn` if it is being deleted and nothing holds it any more: no children, no user, no host.
    pub(crate) fn finish_deletion(&mut self, urn: &Urn) {
        let Some(object) = self.state.get(urn) else { return };
        let has_data = object.is_in_target()
            || object.account_detail().is_some()
            || object.has_wrapping_key()
            || object.snapshot_volumes().iter().any(|member| member.state != SnapshotState::Gone);
        let used = has_data || self.state.child_count(urn) > 0 || self.state.referrers(urn).next().is_some();
        if !object.is_deleting() || used || self.state.managed_by(urn).next().is_some() {
            return;
        }
        if object.placement().is_none() || planted("gone-before-the-host-says-so") {
            self.remove(urn);
        } else {
            // The last user is gone, so the host must now remove it. Emit a change although no field differs.
            let object = (**object).clone();
            self.write(object);
        }
    }

    pub(crate) fn change_object(&mut self, uid: Uuid, change: impl FnOnce(&Tx, &mut Object)) {
        let Some(mut object) = self.state.by_uid(uid).map(|object| (**object).clone()) else { return };
        change(self, &mut object);
        self.write(object);
    }

    /// Builds an object that the control plane creates itself, with `phases` as its state history.
    pub(crate) fn new_object(&self, urn: Urn, uid: uuid::Uuid, spec: Spec, phases: &[Phase]) -> Object {
        let mut status = Status::default();
        for phase in phases {
            status.enter(*phase, self.now);
        }
        Object {
            schema: Layout,
            urn,
            uid,
            labels: SparseMap::default(),
            annotations: SparseMap::default(),
            extensions: SparseMap::default(),
            created_at: self.now,
            modified_at: self.now,
            deleted_at: None,
            resource_version: 1,
            changed_index: self.index,
            detail: spec.rules().new_detail(),
            spec,
            status,
            overdue: None,
            owner: None,
            interval: None,
        }
    }

    pub(crate) fn check_parent(&self, urn: &Urn) -> Result<(), Refusal> {
        let Some(parent) = urn.parent() else { return Ok(()) };
        let tenant = self.state.get(&Urn::global(Kind::Tenant, urn.tenant()));
        // Report the missing ancestor nearest the root, since it must be created first.
        let is_missing = match parent.kind() {
            Kind::Tenant => false,
            Kind::Workspace => tenant.is_none(),
            _ => parent.parent().is_some_and(|grandparent| self.state.get(&grandparent).is_none()),
        };
        if is_missing {
            return self.check_parent(&parent);
        }
        match tenant.filter(|tenant| tenant.is_deleting()).or_else(|| self.state.get(&parent)) {
            None => Err(Refusal::new(
                RefusalClass::ParentNotFound,
                message!(
                    "resource.parent-not-found",
                    "{parent} does not exist; create it before what is in it"
                ),
            )
            .with_code(ErrorCode::ParentNotFound, [parent.clone()])),
            Some(parent) if parent.is_deleting() => Err(Refusal::conflict(message!(
                "resource.parent-deleting",
                "{} is being deleted; no resources can be created in it",
                parent.urn
            ))),
            Some(_) => Ok(()),
        }
    }
}

impl State {
    /// Returns whether `user` prevents the deletion of the resources that it references. The others only delay their removal: a
    /// stored backup, for example, until the host has dropped its snapshot.
    pub(crate) fn prevents_deletion(&self, user: &Object) -> bool {
        let is_stored = matches!(&user.detail, Detail::Backup(backup) if backup.is_stored());
        !(user.is_deleting() || is_stored && self.core.version >= ClusterVersion::WITH_DELETION_AFTER_BACKUP)
    }
}

/// The state that work on a failed object resumes in: creating if it was never created, else updating.
pub(crate) fn resume_phase(status: &Status) -> Phase {
    match status.conditions.iter().map(|entry| entry.state).find(|state| *state != Phase::Error) {
        Some(Phase::Pending | Phase::Creating) => Phase::Creating,
        _ => Phase::Updating,
    }
}

/// `if-unmodified-since`: in SECA a version, not a date.
pub(crate) fn check_version(object: &Object, expected: Option<u64>) -> Result<(), Refusal> {
    match expected {
        Some(expected) if expected != object.resource_version && !planted("precondition-skipped") => {
            Err(Refusal::new(
                RefusalClass::PreconditionFailed,
                message!(
                    "resource.version-conflict",
                    "{} is at version {}, but the request expects version {expected}; read the resource again and reapply your \
                     change",
                    object.urn,
                    object.resource_version
                ),
            ))
        }
        _ => Ok(()),
    }
}
