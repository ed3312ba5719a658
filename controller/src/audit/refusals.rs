//! Adds refused requests to the audit trail.
//!
//! A caller without any permission must not be able to fill the controllers' disks, so each caller has a rate limit, and one log entry
//! carries the refusals of a whole second. The response never waits for that entry, so its timing reveals nothing.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rempart_model::{AuditCommand, RefusedCall};

use crate::rate_limit::RateLimiter;
use crate::service::{Service, ServiceError};

const FLUSH_INTERVAL: Duration = Duration::from_secs(1);
const MAX_WAITING: usize = 200;
const BURST: u32 = 30;
const INTERVAL: Duration = Duration::from_secs(10);
const LIMIT_NOTE: &str = " (further refusals of this caller may be missing)";

struct Queue {
    calls: Vec<RefusedCall>,
    limiter: RateLimiter,
}

/// The refused requests that wait for their log entry. Cheap to clone.
#[derive(Clone)]
pub struct RefusalRecorder(Arc<Mutex<Queue>>);

impl Default for RefusalRecorder {
    fn default() -> RefusalRecorder {
        RefusalRecorder(Arc::new(Mutex::new(Queue {
            calls: Vec::new(),
            limiter: RateLimiter::new(BURST, INTERVAL),
        })))
    }
}

impl RefusalRecorder {
    /// Queues a refusal, unless its caller is past the limit.
    pub fn record(&self, mut call: RefusedCall) {
        let (mut queue, now) = (self.0.lock(), Instant::now());
        if queue.calls.len() < MAX_WAITING && queue.limiter.acquire(&call.actor, now).is_ok() {
            if !queue.limiter.wait(&call.actor, now).is_zero() {
                call.reason.push_str(LIMIT_NOTE);
            }
            queue.calls.push(call);
        }
    }

    /// Writes the queued refusals to the log, until the task is dropped. Those that cannot be written remain only in the journal.
    pub async fn run(self, service: Service) {
        loop {
            tokio::time::sleep(FLUSH_INTERVAL).await;
            let calls = std::mem::take(&mut self.0.lock().calls);
            if !calls.is_empty()
                && let Err(ServiceError::Fault(error)) =
                    service.record_audit(AuditCommand::Refused(calls)).await
            {
                tracing::warn!(%error, "failed to add refused requests to the audit trail");
            }
        }
    }
}

#[test]
fn flood_of_one_caller_is_limited_and_hides_no_other() {
    let recorder = RefusalRecorder::default();
    for actor in std::iter::repeat_n("mallory", 1000).chain(["bob"]) {
        let (action, subject, reason) = (String::new(), String::new(), String::new());
        recorder.record(RefusedCall {
            request_id: uuid::Uuid::nil(),
            actor: actor.into(),
            action,
            subject,
            status: 403,
            reason,
            address: None,
        });
    }
    let calls = &recorder.0.lock().calls;
    assert_eq!((calls.len(), calls[28].reason.as_str(), calls[29].reason.as_str()), (31, "", LIMIT_NOTE));
    assert_eq!(calls[30].actor, "bob");
}
