//! Applies the leader's work on workspace keys, and the request for a rotation.

use rempart_api::workspace_key::{RotateKey, WorkspaceKeySpec};
use rempart_api::{Kind, Urn};

use crate::core::answer::{Answer, Outcome};
use crate::core::command::{BatchStep, KeyCommand, KeyEvent};
use crate::core::object::{Detail, KeyDetail, Object};
use crate::core::planner::{Plan, Planner};
use crate::core::refusal::Refusal;
use crate::core::state::permissions::VerbSet;
use crate::core::tx::Tx;

/// The least time between two requested rotations. Each adds a key to the key service for good.
const ROTATION_PAUSE_MS: i64 = 24 * 60 * 60 * 1000;

impl Plan<RotateKey, WorkspaceKeySpec> for Planner<'_> {
    fn plan(&mut self, urn: &Urn, _request: &RotateKey) -> Result<(), Refusal> {
        let rotated_at = self.existing(urn)?.key_detail().and_then(|detail| detail.rotated_at);
        if rotated_at.is_some_and(|at| self.context.now.unix_ms() - at.unix_ms() < ROTATION_PAUSE_MS) {
            let why =
                message!("key.rotated-recently", "{urn} was rotated less than a day ago; try again tomorrow");
            return Err(Refusal::conflict(why));
        }
        self.change(BatchStep::RotateKey(urn.clone()), VerbSet::PUT, "change")
    }
}

impl Tx {
    pub(crate) fn request_rotation(&mut self, urn: &Urn) -> Result<(), Refusal> {
        self.change_key(&*self.expect(urn)?, |detail| detail.rotating = true);
        Ok(())
    }

    pub(crate) fn record_key_work(&mut self, command: &KeyCommand) -> Outcome {
        let obsolete = || Refusal::conflict(message!("key.changed", "the key has changed meanwhile"));
        let key =
            self.state.by_uid(command.uid).filter(|key| key.resource_version == command.resource_version);
        let key = key.cloned().ok_or_else(obsolete)?;
        let (detail, now, index) = (key.key_detail().ok_or_else(obsolete)?, self.now, self.index);
        match &command.event {
            KeyEvent::Created(wrapped) if detail.wrapped.is_none() => {
                self.change_key(&key, |detail| {
                    (detail.wrapped, detail.awaits_backup) = (Some(wrapped.clone()), Some(index));
                    detail.problem = None;
                });
                std::sync::Arc::make_mut(&mut self.state.core.recovery).request_index = index;
            }
            KeyEvent::Rotated(new)
                if detail.wrapped.as_ref().is_some_and(|old| old.recipient == new.recipient) =>
            {
                self.change_key(&key, |detail| {
                    (detail.wrapped, detail.problem) = (Some(new.clone()), None);
                    (detail.rotating, detail.rotated_at) = (false, Some(now));
                });
            }
            KeyEvent::Checked(problem) => self.change_key(&key, |detail| detail.problem.clone_from(problem)),
            KeyEvent::Scheduled(at) if key.is_deleting() && detail.destroy_at < Some(*at) => {
                self.change_key(&key, |detail| {
                    (detail.destroy_at, detail.destroying_since) = (Some(*at), None)
                });
            }
            KeyEvent::Due if detail.destroy_at.is_some_and(|at| at <= now) => {
                self.change_key(&key, |detail| _ = detail.destroying_since.get_or_insert(now));
            }
            KeyEvent::Destroyed | KeyEvent::Abandoned if detail.destroying_since.is_some() => {
                self.end_key(&key)
            }
            _ => return Err(obsolete()),
        }
        Ok(Answer::Done)
    }

    /// Makes the keys usable that a stored backup of the control plane includes. It was requested at `request_index`.
    pub(crate) fn secure_keys(&mut self, request_index: u64) {
        let is_included = |key: &&std::sync::Arc<Object>| {
            key.key_detail()
                .and_then(|detail| detail.awaits_backup)
                .is_some_and(|index| index <= request_index)
        };
        for key in Vec::from_iter(self.state.of_kind(Kind::WorkspaceKey).filter(is_included).cloned()) {
            self.change_key(&key, |detail| detail.awaits_backup = None);
        }
    }

    pub(super) fn change_key(&mut self, key: &Object, change: impl FnOnce(&mut KeyDetail)) {
        self.change_object(key.uid, |_, object| {
            if let Detail::WorkspaceKey(detail) = &mut object.detail {
                change(detail);
            }
        });
        if self.state.by_uid(key.uid).is_some_and(|changed| changed.key_condition() != key.key_condition()) {
            self.touch_users_of_key(key);
        }
    }

    /// Emits a change for all that depends on a key. Hosts thereby gain or lose it before they get any later request.
    pub(super) fn touch_users_of_key(&mut self, key: &Object) {
        let users = self.state.users_of_key(key);
        let affected = users.flat_map(|user| self.state.referrers(&user.urn).chain([user]));
        for urn in Vec::from_iter(affected.map(|object| object.urn.clone())) {
            self.touch(&urn);
        }
    }
}
