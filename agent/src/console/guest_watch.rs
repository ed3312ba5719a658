//! Notices that a guest no longer runs on this host. A TCP connection to it gets no reset then, and would hang.

use crate::vm::Hypervisor;
use std::sync::Arc;
use tokio::task::JoinHandle;
use uuid::Uuid;

/// A task that ends with a guest's QEMU.
pub(super) struct GuestWatch(JoinHandle<()>);

impl GuestWatch {
    pub(super) fn new(hypervisor: Arc<dyn Hypervisor>, guest: Uuid) -> Self {
        Self(tokio::spawn(async move {
            let mut changes = hypervisor.changes();
            loop {
                let hypervisor = hypervisor.clone();
                let found =
                    tokio::task::spawn_blocking(move || hypervisor.domains_among(&[guest].into())).await;
                // A guest keeps running while libvirt is unavailable.
                let is_off = matches!(found, Ok(Ok(domains)) if domains.iter().all(|domain| !domain.running));
                if is_off || changes.changed().await.is_err() {
                    return;
                }
            }
        }))
    }

    pub(super) fn has_ended(&self) -> bool {
        self.0.is_finished()
    }

    /// Waits for the guest's end. Cancellation is safe.
    pub(super) async fn ended(&mut self) {
        if !self.has_ended() {
            _ = (&mut self.0).await;
        }
    }
}

impl Drop for GuestWatch {
    fn drop(&mut self) {
        self.0.abort();
    }
}
