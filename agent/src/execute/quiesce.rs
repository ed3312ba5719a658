//! Freezes a guest's file systems for the moment of a snapshot.
//!
//! The guest is told to thaw when the snapshot is there, when anything failed, and when time is up. A note outlives this agent until the
//! guest has confirmed that: the plan thaws whatever guest has one.

use super::{ActionError, Executor};
use crate::vm::{GuestRequest, HypervisorError};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};
use uuid::Uuid;

/// From the request to freeze until the request to thaw, at most.
const LONGEST_FREEZE: Duration = Duration::from_secs(5);

/// How libvirt passes on an error that the guest's agent has answered with.
const GUEST_SAYS_NO: &str = "unable to execute QEMU agent command";

/// Why a snapshot is not of frozen file systems.
#[derive(Debug, thiserror::Error)]
pub enum QuiesceError {
    /// Nobody answers in the guest.
    #[error(transparent)]
    NoAgent(HypervisorError),
    /// The guest refused, or was too slow.
    #[error(transparent)]
    NotFrozen(HypervisorError),
    /// The snapshot was too slow.
    #[error("the guest was thawed after {} s, before the snapshot was there", LONGEST_FREEZE.as_secs())]
    TooLong,
    /// The guest may still be frozen.
    #[error(transparent)]
    NotThawed(HypervisorError),
}

impl Executor {
    /// Fails unless the guest was frozen for all of `work`.
    pub(super) fn while_frozen(
        &self,
        guest: Uuid,
        work: impl FnOnce() -> Result<(), HypervisorError>,
    ) -> Result<(), ActionError> {
        self.ask_guest(guest, GuestRequest::Ping, QuiesceError::NoAgent)?;
        if self.disks.is_frozen(guest) {
            self.thaw(guest)?;
        }
        self.disks.note_frozen(guest, true)?;
        let begun = Instant::now();
        let frozen = self.ask_guest(guest, GuestRequest::Freeze, QuiesceError::NotFrozen);
        // A guest that says no has undone what it had frozen, and may say no to a thaw as well.
        if frozen.as_ref().is_err_and(|error| error.to_string().contains(GUEST_SAYS_NO)) {
            self.disks.note_frozen(guest, false)?;
            return frozen;
        }
        let thaw = || {
            if let Err(error) = self.thaw(guest) {
                tracing::warn!(%guest, %error, "a guest may still be frozen; it is asked again");
            }
        };
        let left = LONGEST_FREEZE.saturating_sub(begun.elapsed());
        let (done, in_time) = within(left, || frozen.and_then(|()| Ok(work()?)), thaw);
        done?;
        if in_time { Ok(()) } else { Err(QuiesceError::TooLong.into()) }
    }

    pub(super) fn thaw(&self, guest: Uuid) -> Result<(), ActionError> {
        self.ask_guest(guest, GuestRequest::Thaw, QuiesceError::NotThawed)?;
        Ok(self.disks.note_frozen(guest, false)?)
    }

    /// A libvirt that is away is not the guest's fault.
    fn ask_guest(
        &self,
        guest: Uuid,
        request: GuestRequest,
        refused: fn(HypervisorError) -> QuiesceError,
    ) -> Result<(), ActionError> {
        self.hypervisor.ask_guest(guest, request).map_err(|error| match error {
            HypervisorError::Refused { .. } => refused(error).into(),
            HypervisorError::Unavailable(_) => error.into(),
        })
    }
}

/// Calls `end` once: after `work`, or beside it after `limit`. Says whether `work` came first.
fn within<T>(limit: Duration, work: impl FnOnce() -> T, end: impl FnOnce() + Send) -> (T, bool) {
    thread::scope(|scope| {
        let (at_work, ended) = mpsc::channel::<()>();
        let timer = scope.spawn(move || {
            let in_time = ended.recv_timeout(limit) != Err(RecvTimeoutError::Timeout);
            end();
            in_time
        });
        let done = work();
        drop(at_work);
        (done, timer.join().unwrap_or(false))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_comes_after_quick_work_and_does_not_wait_for_slow_work() {
        let (end, ended) = mpsc::channel();
        let end = || end.send(()).unwrap();
        assert_eq!(within(Duration::from_millis(1), || ended.recv().is_ok(), end), (true, false));
        assert_eq!(within(Duration::from_secs(3600), || ended.try_recv().is_ok(), end), (false, true));
        assert_eq!(ended.try_iter().count(), 1);
    }
}
