//! The destruction of a workspace key, and the requests that begin and cancel it.
//!
//! ```text
//!   DELETE, destroy ──> hosts lose the key ── delay ──> Due ──> the wrapping key is destroyed ──> its data is deleted
//!                                  └── cancel-destruction
//! ```
//!
//! The data is locked throughout the delay, so that a mistake shows while it can still be undone.

use std::sync::Arc;

use rempart_api::workflow::ChangeAction;
use rempart_api::workspace_key::{CancelDestruction, DestroyKey, WorkspaceKeySpec};
use rempart_api::{ErrorCode, Kind, Phase, Urn};

use crate::core::command::BatchStep;
use crate::core::object::instance::is_on;
use crate::core::object::{Detail, Object};
use crate::core::planner::{Plan, Planner};
use crate::core::refusal::{MAX_LISTED, Refusal, list_names};
use crate::core::state::State;
use crate::core::state::permissions::VerbSet;
use crate::core::tx::{Deletion as _, Tx};

impl State {
    /// Refuses the deletion of a key that data depends on, unless the request is to erase that and no guest can still use it.
    pub(super) fn check_key_deletion(&self, key: &Object) -> Result<(), Refusal> {
        let mut users = self.users_of_key(key).filter(|user| !user.is_deleting());
        if key.key_detail().is_some_and(|detail| detail.erases_data) {
            return users.try_for_each(|user| self.check_erasable(user));
        }
        let users = Vec::from_iter(users.take(MAX_LISTED + 1).map(|user| user.urn.clone()));
        if users.is_empty() {
            return Ok(());
        }
        let why = message!(
            "key.in-use",
            "{} encrypts {}; delete those first, or destroy the key to erase them",
            key.urn,
            list_names(users.iter().map(Urn::to_string))
        );
        Err(Refusal::conflict(why).with_code(ErrorCode::UsedBy, users))
    }

    fn check_erasable(&self, user: &Arc<Object>) -> Result<(), Refusal> {
        for holder in self.referrers(&user.urn).chain([user]).filter(|holder| !holder.is_deleting()) {
            holder.check_not_protected()?;
            if is_on(holder) {
                let why = message!(
                    "key.guest-running",
                    "{} is on, and its guest has the key; stop it first",
                    holder.urn
                );
                return Err(Refusal::conflict(why));
            }
        }
        Ok(())
    }

    /// Returns the resources that hold no data but that of a key, in the order of their deletion.
    fn erased_with(&self, key: &Object) -> Vec<Urn> {
        let has_key = |volume: &Object| volume.workspace_keys().contains(&key.uid);
        let snapshots = self.of_tenant(Kind::Snapshot, key.urn.tenant()).filter(|snapshot| {
            snapshot
                .snapshot_volumes()
                .iter()
                .all(|member| self.by_uid(member.uid).is_some_and(|volume| has_key(volume)))
        });
        let others = self.users_of_key(key).filter(|user| match &user.detail {
            Detail::Backup(backup) => backup.disks().all(|disk| disk.workspace_key == Some(key.uid)),
            _ => user.urn.kind() != Kind::Instance,
        });
        snapshots.chain(others).filter(|user| !user.is_deleting()).map(|user| user.urn.clone()).collect()
    }
}

impl Plan<DestroyKey, WorkspaceKeySpec> for Planner<'_> {
    fn plan(&mut self, urn: &Urn, _request: &DestroyKey) -> Result<(), Refusal> {
        let key = self.existing(urn)?;
        for erased in self.state().erased_with(&key) {
            self.authorise(&erased, VerbSet::DELETE, "delete")?;
            self.note(ChangeAction::Delete, &erased);
        }
        self.change(BatchStep::DestroyKey(urn.clone()), VerbSet::DELETE, "delete")
    }
}

impl Plan<CancelDestruction, WorkspaceKeySpec> for Planner<'_> {
    fn plan(&mut self, urn: &Urn, _request: &CancelDestruction) -> Result<(), Refusal> {
        self.change(BatchStep::CancelDestruction(urn.clone()), VerbSet::PUT, "change")
    }
}

impl Tx {
    pub(crate) fn destroy_key(&mut self, urn: &Urn) -> Result<(), Refusal> {
        let key = self.expect(urn)?;
        self.change_key(&key, |detail| detail.erases_data = true);
        self.delete_resource(urn.clone())?;
        match self.state.get(urn) {
            Some(_) => self.touch_users_of_key(&key),
            // The key was never created, so its volumes have no data to wait for.
            None => self.delete_data_of(&key),
        }
        Ok(())
    }

    pub(crate) fn cancel_destruction(&mut self, urn: &Urn) -> Result<(), Refusal> {
        let mut key = (*self.expect(urn)?).clone();
        if !key.is_deleting() {
            return Ok(());
        }
        let is_tenant_deleted = self.expect(&Urn::global(Kind::Tenant, urn.tenant()))?.is_deleting();
        let Detail::WorkspaceKey(detail) = &mut key.detail else { return Ok(()) };
        if detail.destroying_since.is_some() || is_tenant_deleted {
            let why = message!("key.too-late", "the destruction of {urn} can no longer be cancelled");
            return Err(Refusal::conflict(why));
        }
        (detail.destroy_at, detail.erases_data) = (None, false);
        key.deleted_at = None;
        key.count_request(self.now);
        key.status.enter(Phase::Active, self.now);
        let key = self.write(key);
        self.touch_users_of_key(&key);
        Ok(())
    }

    /// Forgets a key, and deletes its data.
    pub(super) fn end_key(&mut self, key: &Object) {
        self.change_key(key, |detail| detail.wrapped = None);
        self.finish_deletion(&key.urn);
        self.delete_data_of(key);
    }

    fn delete_data_of(&mut self, key: &Object) {
        for urn in self.state.erased_with(key) {
            // A volume stays with its instance, unreadable, until the tenant deletes that.
            let _ = self.delete_resource(urn);
        }
        // A snapshot that was deleted while the data was locked still waits for the key.
        let snapshots = self.state.of_tenant(Kind::Snapshot, key.urn.tenant());
        for deleted in Vec::from_iter(snapshots.filter(|snapshot| snapshot.is_deleting()).cloned()) {
            self.forget_erased_members(&deleted);
        }
        self.touch_users_of_key(key);
    }
}
