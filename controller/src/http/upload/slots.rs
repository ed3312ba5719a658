//! Upload slots: limits concurrent uploads, in total and per tenant.
//!
//! Invariant: a slot is released when its upload ends, however it ends.

use std::collections::BTreeMap;

use parking_lot::Mutex;

/// Maximum concurrent uploads per replica.
const MAX_UPLOADS: usize = 16;
/// Maximum concurrent uploads per tenant.
const MAX_PER_TENANT: usize = 4;

/// The reason no slot is available.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum SlotError {
    /// The tenant has reached its limit.
    TenantLimit,
    /// The replica has reached its limit.
    GlobalLimit,
}

/// Uploads under way, by tenant.
#[derive(Debug, Default)]
pub(super) struct UploadSlots(Mutex<BTreeMap<String, usize>>);

impl UploadSlots {
    /// Acquires a slot for `tenant`.
    pub(super) fn acquire(&self, tenant: &str) -> Result<UploadSlot<'_>, SlotError> {
        let mut counts = self.0.lock();
        let all: usize = counts.values().sum();
        let own = counts.get(tenant).copied().unwrap_or_default();
        if own >= MAX_PER_TENANT {
            return Err(SlotError::TenantLimit);
        }
        if all >= MAX_UPLOADS {
            return Err(SlotError::GlobalLimit);
        }
        counts.insert(tenant.to_owned(), own + 1);
        Ok(UploadSlot { slots: self, tenant: tenant.to_owned() })
    }
}

/// An upload slot, released on drop.
#[derive(Debug)]
pub(super) struct UploadSlot<'a> {
    slots: &'a UploadSlots,
    tenant: String,
}

impl Drop for UploadSlot<'_> {
    fn drop(&mut self) {
        let mut counts = self.slots.0.lock();
        if let Some(own) = counts.get_mut(&self.tenant) {
            *own -= 1;
            if *own == 0 {
                counts.remove(&self.tenant);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn uploads_are_limited_per_tenant() {
        let turns = UploadSlots::default();
        let mut own: Vec<_> = (0..MAX_PER_TENANT).map(|_| turns.acquire("a").expect("its share")).collect();
        assert_eq!(turns.acquire("a").err(), Some(SlotError::TenantLimit));
        drop(own.pop());
        own.push(turns.acquire("a").expect("one is free again"));
        let others: Vec<_> = ["b", "c", "d"]
            .iter()
            .flat_map(|tenant| (0..MAX_PER_TENANT).map(|_| turns.acquire(tenant).expect("its share")))
            .collect();
        assert_eq!(turns.acquire("e").err(), Some(SlotError::GlobalLimit));
        assert_eq!(turns.acquire("a").err(), Some(SlotError::TenantLimit), "it hears of its own first");
        drop(others);
        drop(own);
        assert!(turns.0.lock().is_empty(), "who has none is not remembered");
    }
}
