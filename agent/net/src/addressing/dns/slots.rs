//! Limits on concurrent forwarded queries and TCP connections. Each takes a slot, and up to two file descriptors.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Arc, LazyLock};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use uuid::Uuid;

const PER_NIC: usize = 128;
const PER_NETWORK: usize = 512;

/// Slots that a network has to itself, so that its names resolve however many networks other tenants keep busy.
const RESERVED: usize = 32;

/// Slots that all networks of the host share once their reserved ones are taken.
static SHARED: LazyLock<Arc<Semaphore>> = LazyLock::new(|| semaphore(8192));

/// The slots of one network.
pub(super) struct QuerySlots {
    owners: HashMap<IpAddr, Uuid>,
    nics: HashMap<Uuid, Arc<Semaphore>>,
    network: Arc<Semaphore>,
    reserved: Arc<Semaphore>,
    shared: Arc<Semaphore>,
}

/// A slot, which is released when dropped.
pub(super) struct QuerySlot {
    _permits: [OwnedSemaphorePermit; 3],
}

impl QuerySlots {
    /// Creates the slots of a network without NICs.
    pub(super) fn new() -> QuerySlots {
        QuerySlots {
            owners: HashMap::new(),
            nics: HashMap::new(),
            network: semaphore(PER_NETWORK),
            reserved: semaphore(RESERVED),
            shared: SHARED.clone(),
        }
    }

    /// Returns the same slots for the network's current NICs and their addresses.
    pub(super) fn for_nics<'a>(&self, current: impl IntoIterator<Item = (Uuid, &'a [IpAddr])>) -> QuerySlots {
        let (mut owners, mut nics) = (HashMap::new(), HashMap::new());
        for (nic, addresses) in current {
            owners.extend(addresses.iter().map(|address| (*address, nic)));
            nics.insert(nic, self.nics.get(&nic).cloned().unwrap_or_else(|| semaphore(PER_NIC)));
        }
        let (network, reserved, shared) = (self.network.clone(), self.reserved.clone(), self.shared.clone());
        QuerySlots { owners, nics, network, reserved, shared }
    }

    /// Takes a slot for the NIC that has the address `guest`, if one is free.
    pub(super) fn take(&self, guest: IpAddr) -> Option<QuerySlot> {
        let acquire = |semaphore: &Arc<Semaphore>| semaphore.clone().try_acquire_owned().ok();
        let nic = acquire(self.nics.get(self.owners.get(&guest)?)?)?;
        let network = acquire(&self.network)?;
        let host = acquire(&self.reserved).or_else(|| acquire(&self.shared))?;
        Some(QuerySlot { _permits: [nic, network, host] })
    }
}

fn semaphore(permits: usize) -> Arc<Semaphore> {
    Arc::new(Semaphore::new(permits))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Adds a NIC in place of the previous one and takes all slots that it can get.
    fn exhaust(slots: &QuerySlots) -> Vec<QuerySlot> {
        let address = IpAddr::from([10, 0, 0, 5]);
        let slots = slots.for_nics([(Uuid::new_v4(), [address].as_slice())]);
        std::iter::from_fn(|| slots.take(address)).collect()
    }

    #[test]
    fn busy_networks_leave_others_their_reserved_slots() {
        let shared = semaphore(PER_NETWORK);
        let network = || QuerySlots { shared: shared.clone(), ..QuerySlots::new() };
        let (first, second, quiet) = (network(), network(), network());
        let mut taken: Vec<QuerySlot> = (0..8).flat_map(|_| exhaust(&first)).collect();
        assert_eq!(taken.len(), PER_NETWORK);
        taken.extend(exhaust(&second));
        assert_eq!(shared.available_permits(), 0);
        assert_eq!(exhaust(&quiet).len(), RESERVED);
        drop(taken);
        assert_eq!(exhaust(&quiet).len(), PER_NIC);
    }
}
