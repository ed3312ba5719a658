//! Records the results of the leader's work at the object gateway.

use std::collections::BTreeMap;

use rempart_api::object_storage::KeyLimits;
use rempart_api::{Phase, Timestamp};

use super::keys::{has_room_for, new_key};
use crate::core::answer::{Answer, Outcome};
use crate::core::command::{ObjectStorageCommand, ObjectStorageEvent};
use crate::core::object::{AccountDetail, Detail, Object};
use crate::core::refusal::Refusal;
use crate::core::tx::Tx;

impl Tx {
    /// Records a result, unless a request has changed the resource since the leader read it.
    pub(crate) fn record_gateway_work(&mut self, command: &ObjectStorageCommand) -> Outcome {
        let current = self.state.by_uid(command.uid);
        let current = current.filter(|object| object.resource_version == command.resource_version);
        let mut object = (**current.ok_or_else(Refusal::plan_changed)?).clone();
        let is_deleting = object.is_deleting();
        match (&mut object.detail, &command.event) {
            (Detail::Gateway(report), ObjectStorageEvent::Checked(new)) => (**report).clone_from(new),
            (Detail::Account(detail), ObjectStorageEvent::Applied(usage)) if !detail.adopts_keys => {
                (detail.applied_version, detail.usage) = (command.resource_version, Some(*usage));
                detail.keys.iter_mut().for_each(|key| key.active = true);
                detail.revoked.clear();
                if !is_deleting && object.status.state != Phase::Active {
                    object.status.enter(Phase::Active, self.now);
                }
            }
            (Detail::Account(detail), ObjectStorageEvent::KeysFound(found)) if detail.adopts_keys => {
                adopt_keys(detail, found, &BTreeMap::new(), self.now);
            }
            (Detail::Account(detail), ObjectStorageEvent::LimitedKeysFound { keys, limits })
                if detail.adopts_keys =>
            {
                adopt_keys(detail, keys, limits, self.now);
            }
            (Detail::Account(detail), ObjectStorageEvent::Locked(bucket)) if detail.purges => {
                // The request ends here. If it stayed in force, it would delete objects that are written much later.
                (detail.purges, detail.locked_bucket) = (false, Some(bucket.clone()));
            }
            (Detail::Account(_), ObjectStorageEvent::Removed) if is_deleting => {
                self.remove(&object.urn);
                return Ok(Answer::Done);
            }
            _ => return Err(Refusal::plan_changed()),
        }
        self.write(object);
        Ok(Answer::Done)
    }
}

/// Gives a restored account the keys that the gateway has.
fn adopt_keys(
    detail: &mut AccountDetail,
    found: &[String],
    limits: &BTreeMap<String, KeyLimits>,
    now: Timestamp,
) {
    // Keys that the backup lacks are newer than those that it has, so they come last.
    detail.keys.retain(|key| found.contains(&key.access_key));
    for id in found.iter().filter(|id| !detail.revoked.contains(id)) {
        let key = new_key(id.clone(), limits.get(id).cloned(), now);
        if has_room_for(&detail.keys, &key) && detail.keys.iter().all(|known| known.access_key != *id) {
            detail.keys.push(key);
        }
    }
    detail.keys.iter_mut().for_each(|key| key.active = true);
    detail.adopts_keys = false;
}

/// Discards a restored state's assumptions about an account: its keys may have changed since the backup, and its purge ended.
pub(crate) fn distrust_account(object: &mut Object) {
    if let Detail::Account(detail) = &mut object.detail {
        (detail.adopts_keys, detail.purges, detail.applied_version) = (true, false, 0);
        detail.keys.iter_mut().for_each(|key| key.active = false);
    }
}
