//! Limits open consoles per instance and per caller. The leader keeps the counts, since all consoles pass through it.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use rempart_model::message;
use uuid::Uuid;

use super::refused::ConsoleError;

/// Consoles of one instance at the same time.
pub const MAX_PER_INSTANCE: usize = 4;
/// Consoles of one caller at the same time, logs that are being read among them.
pub const MAX_PER_CALLER: usize = 16;

/// Counts. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub(super) struct ConsoleSlots(Arc<Mutex<SlotCounts>>);

#[derive(Debug, Default)]
struct SlotCounts {
    instances: BTreeMap<Uuid, usize>,
    callers: BTreeMap<String, usize>,
}

/// A permit for one console, released on drop.
#[derive(Debug)]
pub(super) struct ConsoleSlot {
    slots: ConsoleSlots,
    instance: Option<Uuid>,
    caller: String,
}

impl ConsoleSlots {
    /// A slot for `caller`, and for `instance` unless only its log is read.
    pub(super) fn take(&self, caller: &str, instance: Option<Uuid>) -> Result<ConsoleSlot, ConsoleError> {
        let mut counts = self.0.lock();
        if counts.callers.get(caller).is_some_and(|count| *count >= MAX_PER_CALLER) {
            return Err(ConsoleError::TooMany(message!(
                "console.subject-limit",
                "you already have {MAX_PER_CALLER} consoles open, the limit per subject; close one first"
            )));
        }
        if instance.and_then(|uid| counts.instances.get(&uid)).is_some_and(|count| *count >= MAX_PER_INSTANCE)
        {
            return Err(ConsoleError::Conflict(message!(
                "console.instance-limit",
                "this instance already has {MAX_PER_INSTANCE} consoles open, the limit per instance; close one first"
            )));
        }
        *counts.callers.entry(caller.to_owned()).or_default() += 1;
        if let Some(uid) = instance {
            *counts.instances.entry(uid).or_default() += 1;
        }
        Ok(ConsoleSlot { slots: self.clone(), instance, caller: caller.to_owned() })
    }
}

impl Drop for ConsoleSlot {
    fn drop(&mut self) {
        let mut counts = self.slots.0.lock();
        release(&mut counts.callers, &self.caller);
        if let Some(uid) = &self.instance {
            release(&mut counts.instances, uid);
        }
    }
}

fn release<K: Ord>(counts: &mut BTreeMap<K, usize>, key: &K) {
    if let Some(count) = counts.get_mut(key) {
        *count -= 1;
        if *count == 0 {
            counts.remove(key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slots_are_limited_per_instance_and_caller_and_released() {
        let slots = ConsoleSlots::default();
        let busy = Uuid::from_u128(1);
        let mut held: Vec<ConsoleSlot> = (0..MAX_PER_INSTANCE)
            .map(|index| slots.take(&format!("user-{index}"), Some(busy)).unwrap())
            .collect();
        assert!(matches!(slots.take("alice", Some(busy)), Err(ConsoleError::Conflict(_))));
        let log = slots.take("alice", None).unwrap();
        for index in 1..MAX_PER_CALLER {
            held.push(slots.take("alice", Some(Uuid::from_u128(index as u128 + 10))).unwrap());
        }
        assert!(matches!(slots.take("alice", None), Err(ConsoleError::TooMany(_))));
        drop(log);
        held.push(slots.take("alice", None).unwrap());
        held.clear();
        assert!(slots.0.lock().callers.is_empty() && slots.0.lock().instances.is_empty());
    }
}
