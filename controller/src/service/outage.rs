//! Detects control plane outages from this replica's point of view.
//!
//! Callers wait out an election. Once an outage has lasted as long as their timeout, calls fail fast: making each caller wait again
//! would not end it.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use super::{CALL_TIMEOUT, Fault, Service, ServiceError};

/// Probe timeout after which the control plane counts as unavailable.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// No election takes that long.
const MAX_ELECTION_TIME: Duration = Duration::from_secs(4);
/// Probe intervals while the control plane is available, and while it is not.
const PROBE_INTERVALS: [Duration; 2] = [Duration::from_secs(1), Duration::from_millis(100)];

/// The result of the last probe.
#[derive(Debug, Default)]
enum ProbeResult {
    #[default]
    Unknown,
    Available,
    /// A local problem: this replica is behind or was removed, while others may be serving.
    LocalFault(Fault),
    /// No leader or no quorum since this time.
    Unavailable(Instant),
}

/// This replica's view of control plane availability.
#[derive(Debug, Default)]
pub(super) struct OutageTracker(Mutex<ProbeResult>);

impl OutageTracker {
    fn record(&self, answer: Result<(), ServiceError>) {
        let mut last_result = self.0.lock();
        *last_result = match answer {
            Ok(()) => ProbeResult::Available,
            Err(ServiceError::Fault(Fault::NoLeader | Fault::LeaderUnreachable | Fault::LeadershipLost)) => {
                match *last_result {
                    ProbeResult::Unavailable(since) => ProbeResult::Unavailable(since),
                    _ => ProbeResult::Unavailable(Instant::now()),
                }
            }
            Err(ServiceError::Fault(fault)) => ProbeResult::LocalFault(fault),
            Err(refused) => ProbeResult::LocalFault(Fault::Internal(refused.to_string())),
        };
    }

    fn has_lasted(&self, for_this_long: Duration) -> bool {
        matches!(*self.0.lock(), ProbeResult::Unavailable(since) if since.elapsed() >= for_this_long)
    }
}

impl Service {
    /// Returns whether a read would succeed `within` this time: there is a leader with a quorum, and this replica keeps up.
    pub async fn is_available(&self, within: Duration) -> bool {
        self.catch_up(Instant::now() + within).await.is_ok()
    }

    /// Probes availability in a loop, not on demand: readiness checks are unauthenticated, and each probe costs every replica some
    /// work.
    pub async fn probe(self) {
        loop {
            // Slow is not down: a caller that waited this long would have been served.
            let timeout =
                if self.inner.outage.has_lasted(MAX_ELECTION_TIME) { CALL_TIMEOUT } else { PROBE_TIMEOUT };
            let answer = self.catch_up(Instant::now() + timeout).await;
            let pause = PROBE_INTERVALS[usize::from(answer.is_err())];
            self.inner.outage.record(answer);
            tokio::time::sleep(pause).await;
        }
    }

    /// Checks availability as of the last [`Service::probe`].
    ///
    /// # Errors
    /// The cause of the outage, as far as this replica knows.
    pub fn check_serving(&self) -> Result<(), Fault> {
        match &*self.inner.outage.0.lock() {
            ProbeResult::Available if self.inner.replica.state().is_served() => Ok(()),
            ProbeResult::Available => Err(self.not_founded_or(Fault::NotServed)),
            ProbeResult::LocalFault(fault) => Err(fault.clone()),
            _ => Err(self.not_founded_or(Fault::NoLeader)),
        }
    }

    /// Checks that the cluster has reached a version that this release serves.
    ///
    /// # Errors
    /// [`Fault::NotServed`], or the fault that keeps this replica from learning the version.
    pub async fn check_served(&self) -> Result<(), ServiceError> {
        // The version never falls, so only an old one needs a confirmation.
        if !self.inner.replica.state().is_served() {
            self.catch_up_or_refuse().await?;
        }
        if self.inner.replica.state().is_served() {
            return Ok(());
        }
        Err(ServiceError::Fault(self.not_founded_or(Fault::NotServed)))
    }

    /// Fails fast during an outage that has outlasted the call timeout.
    pub(super) fn check_outage(&self) -> Result<(), ServiceError> {
        if self.inner.outage.has_lasted(CALL_TIMEOUT) {
            return Err(ServiceError::Fault(self.not_founded_or(Fault::NoMajority { in_doubt: false })));
        }
        Ok(())
    }

    /// Waits until this replica's State includes all previously acknowledged writes; fails fast during an outage.
    pub(super) async fn catch_up_or_refuse(&self) -> Result<(), ServiceError> {
        self.check_outage()?;
        self.catch_up(Instant::now() + CALL_TIMEOUT).await
    }

    /// Returns the error for a call with an unknown outcome, naming a lost quorum if that is the cause.
    pub(super) fn unknown_outcome(&self) -> ServiceError {
        ServiceError::Fault(match self.inner.outage.has_lasted(MAX_ELECTION_TIME) {
            true => Fault::NoMajority { in_doubt: true },
            false => Fault::OutcomeUnknown,
        })
    }

    /// Returns `NotFounded` if this replica belongs to no cluster, else `otherwise`.
    fn not_founded_or(&self, otherwise: Fault) -> Fault {
        if self.is_cluster_member() { otherwise } else { Fault::NotFounded }
    }

    pub(super) fn is_cluster_member(&self) -> bool {
        self.inner.replica.state().core().cluster_id.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn outage_is_declared_after_the_call_timeout() {
        let outage = OutageTracker::default();
        let silence = || Err(ServiceError::Fault(Fault::NoLeader));
        tokio::time::advance(2 * CALL_TIMEOUT).await;
        assert!(!outage.has_lasted(CALL_TIMEOUT), "no probe has run");
        outage.record(silence());
        tokio::time::advance(CALL_TIMEOUT - PROBE_TIMEOUT).await;
        outage.record(silence());
        assert!(!outage.has_lasted(CALL_TIMEOUT));
        tokio::time::advance(PROBE_TIMEOUT).await;
        assert!(outage.has_lasted(CALL_TIMEOUT));
        // Both results end the outage; a later silence starts a new one.
        for answer in [Err(ServiceError::Fault(Fault::Behind)), Ok(())] {
            outage.record(answer);
            assert!(!outage.has_lasted(Duration::ZERO));
            outage.record(silence());
            assert!(!outage.has_lasted(CALL_TIMEOUT));
            tokio::time::advance(CALL_TIMEOUT).await;
        }
    }
}
