//! Timeouts for calls into libvirt, which has none of its own.
//!
//! The keepalive ends calls when libvirtd as a whole hangs. It does not help when libvirtd's main loop responds while one of its
//! workers is stuck (on dead storage, for example). So each call runs on its own thread, which the caller abandons on timeout. The
//! number of threads is bounded, and when all are stuck, further calls fail.

use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};

#[cfg(test)]
mod tests;

/// Maximum number of concurrent calls. libvirtd serves five per client; the surplus keeps it busy while a few are stuck.
const MAX_CALLS: usize = 8;

/// The timeout class of a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CallTimeout {
    /// A read. The first one after libvirtd starts may wait seconds for it to probe QEMU.
    Query,
    /// Starting or stopping a QEMU. Exceeds libvirt's internal waits: 30 s for another job on the same domain, 30 s for QEMU's
    /// monitor, and 68 s if it probes QEMU again.
    Change,
}

impl CallTimeout {
    fn duration(self) -> Duration {
        match self {
            Self::Query => Duration::from_secs(60),
            Self::Change => Duration::from_secs(180),
        }
    }
}

/// A semaphore for the threads that call libvirt.
#[derive(Debug)]
pub(super) struct CallPermits {
    free: Arc<FreePermits>,
}

#[derive(Debug)]
struct FreePermits {
    count: Mutex<usize>,
    one_more: Condvar,
}

impl Default for CallPermits {
    fn default() -> Self {
        Self::new(MAX_CALLS)
    }
}

impl CallPermits {
    fn new(lanes: usize) -> Self {
        Self { free: Arc::new(FreePermits { count: Mutex::new(lanes), one_more: Condvar::new() }) }
    }

    /// Runs `work` with a timeout. `Err` means that it has not finished, but still may.
    pub(super) fn run<T: Send + 'static>(
        &self,
        timeout: CallTimeout,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, String> {
        self.run_within(timeout.duration(), work)
    }

    fn run_within<T: Send + 'static>(
        &self,
        bound: Duration,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, String> {
        let deadline = Instant::now() + bound;
        let lane = self
            .free
            .take(deadline)
            .ok_or_else(|| format!("no earlier call finished within {} s", bound.as_secs()))?;
        let (answer, answered) = mpsc::sync_channel(1);
        let body = move || {
            let outcome = work();
            drop(lane);
            // The caller may have timed out.
            answer.send(outcome).ok();
        };
        thread::Builder::new()
            .name("libvirt-call".into())
            .spawn(body)
            .map_err(|error| format!("cannot spawn a thread for the call: {error}"))?;
        answered.recv_timeout(deadline.saturating_duration_since(Instant::now())).map_err(|error| match error
        {
            mpsc::RecvTimeoutError::Timeout => format!("no response within {} s", bound.as_secs()),
            mpsc::RecvTimeoutError::Disconnected => "the call panicked".into(),
        })
    }
}

impl FreePermits {
    fn take(self: &Arc<Self>, deadline: Instant) -> Option<CallPermit> {
        let mut count = self.count.lock();
        self.one_more.wait_while_until(&mut count, |count| *count == 0, deadline);
        if *count == 0 {
            return None;
        }
        *count -= 1;
        Some(CallPermit(Arc::clone(self)))
    }
}

/// A permit to call libvirt; released on drop, including during a panic.
struct CallPermit(Arc<FreePermits>);

impl Drop for CallPermit {
    fn drop(&mut self) {
        *self.0.count.lock() += 1;
        self.0.one_more.notify_one();
    }
}
