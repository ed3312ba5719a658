//! Conflicts that another operation of the same apply may resolve, such as an address that a NIC has yet to release.
//!
//! A refused request is retried while the apply makes progress. Once every running operation is blocked, the conflict is final.

use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rempart_api::client::ClientError;
use rempart_api::{ErrorCode, Problem, ProblemType, Urn};
use tokio::sync::watch;

/// Time that Terraform gets to start its next operation before a conflict is final.
const GRACE: Duration = Duration::from_secs(5);
const MIN_BACKOFF: Duration = Duration::from_millis(100);
const MAX_BACKOFF: Duration = Duration::from_secs(1);

/// A request that the server refused because of the state of other resources.
#[derive(Debug, Clone, Copy)]
pub struct Conflict<'a>(&'a Problem);

impl<'a> Conflict<'a> {
    /// Returns the conflict that `failure` reports, if it is one.
    pub fn from_error(failure: &'a ClientError) -> Option<Conflict<'a>> {
        // By class: the HTTP status depends on the route.
        let problem = failure.problem().filter(|problem| problem.class == ProblemType::ResourceConflict)?;
        let is_final = matches!(problem.code, Some(ErrorCode::Protected | ErrorCode::Managed));
        (!is_final).then_some(Conflict(problem))
    }

    /// Returns whether the request asks for a resource, address or CIDR block that another resource holds.
    pub fn is_held(self) -> bool {
        matches!(self.0.code, Some(ErrorCode::Attached | ErrorCode::NotReleased | ErrorCode::AddressInUse))
    }

    /// Returns whether the conflict ends without any further request.
    pub fn is_temporary(self) -> bool {
        matches!(self.0.code, Some(ErrorCode::NotReleased | ErrorCode::BeingCopied))
    }

    /// Returns the resources that prevent a deletion. The server names the first few.
    pub fn users(self) -> Vec<Urn> {
        match self.0.code {
            Some(ErrorCode::UsedBy | ErrorCode::HasSnapshots) => self.0.resources.clone(),
            _ => Vec::new(),
        }
    }

    /// Returns each requested resource that is attached elsewhere, with its holder.
    pub fn attachments(self) -> Vec<(Urn, Urn)> {
        if self.0.code != Some(ErrorCode::Attached) {
            return Vec::new();
        }
        let mut resources = self.0.resources.clone().into_iter();
        std::iter::from_fn(|| resources.next().zip(resources.next())).collect()
    }
}

/// The operations of one apply.
#[derive(Debug, Default)]
pub struct Operations(Mutex<OperationCounts>);

#[derive(Debug, Default)]
struct OperationCounts {
    running: usize,
    blocked: usize,
    last_progress: Option<Instant>,
}

/// Counts an operation as running or as blocked until it is dropped.
#[derive(Debug)]
pub struct OperationGuard<'a> {
    operations: &'a Operations,
    counter: fn(&mut OperationCounts) -> &mut usize,
}

impl Drop for OperationGuard<'_> {
    fn drop(&mut self) {
        let mut counts = self.operations.0.lock();
        *(self.counter)(&mut counts) -= 1;
        counts.last_progress = Some(Instant::now());
    }
}

impl Operations {
    fn count(&self, counter: fn(&mut OperationCounts) -> &mut usize) -> OperationGuard<'_> {
        let mut counts = self.0.lock();
        *counter(&mut counts) += 1;
        counts.last_progress = Some(Instant::now());
        OperationGuard { operations: self, counter }
    }

    /// Registers a create, update or delete.
    pub fn begin(&self) -> OperationGuard<'_> {
        self.count(|counts| &mut counts.running)
    }

    /// Marks a running operation as waiting for another.
    pub fn block(&self) -> OperationGuard<'_> {
        self.count(|counts| &mut counts.blocked)
    }

    /// Returns how long all running operations have been blocked.
    pub fn stalled_for(&self) -> Duration {
        let counts = self.0.lock();
        let since = counts.last_progress.filter(|_| counts.blocked >= counts.running);
        since.map(|since| since.elapsed()).unwrap_or_default()
    }
}

/// The retry schedule of one request.
#[derive(Debug)]
pub struct RetrySchedule<'a> {
    operations: &'a Operations,
    stopping: watch::Receiver<bool>,
    started: Instant,
    timeout: Duration,
    pause: Duration,
    blocked: Option<OperationGuard<'a>>,
}

impl<'a> RetrySchedule<'a> {
    /// Starts a schedule that ends after `timeout`, or when Terraform is interrupted.
    pub fn new(
        operations: &'a Operations,
        stopping: watch::Receiver<bool>,
        timeout: Duration,
    ) -> RetrySchedule<'a> {
        RetrySchedule {
            operations,
            stopping,
            started: Instant::now(),
            timeout,
            pause: MIN_BACKOFF,
            blocked: None,
        }
    }

    /// Notes that the caller has removed a cause of the conflict.
    pub fn progressed(&mut self) {
        (self.pause, self.blocked) = (MIN_BACKOFF, None);
    }

    /// Waits before the next attempt, or returns false if there is none. A temporary conflict is retried until the timeout.
    pub async fn wait(&mut self, is_temporary: bool) -> bool {
        if is_temporary {
            self.blocked = None;
        } else if self.blocked.is_none() {
            self.blocked = Some(self.operations.block());
        }
        if self.started.elapsed() > self.timeout || self.operations.stalled_for() > GRACE {
            return false;
        }
        tokio::time::sleep(self.pause).await;
        self.pause = (self.pause * 2).min(MAX_BACKOFF);
        !*self.stopping.borrow()
    }
}

#[test]
fn a_conflict_is_recognised_by_its_code() {
    use rempart_api::Kind;

    let [ip, other, blue, green] =
        [(Kind::PublicIp, "www.a"), (Kind::PublicIp, "b"), (Kind::Nic, "blue"), (Kind::Nic, "green")]
            .map(|(kind, name)| Urn::in_workspace(kind, "acme", "shop", name));
    let problem = |code, resources: &[Urn]| Problem {
        code: Some(code),
        resources: resources.to_vec(),
        ..Problem::new(ProblemType::ResourceConflict, 409, "")
    };
    let attached = problem(ErrorCode::Attached, &[ip.clone(), blue.clone(), other.clone(), green.clone()]);
    assert_eq!(Conflict(&attached).attachments(), [(ip, blue.clone()), (other, green.clone())]);
    assert!(Conflict(&attached).users().is_empty() && !Conflict(&attached).is_temporary());
    let users = [blue, green];
    let used = problem(ErrorCode::UsedBy, &users);
    assert_eq!(Conflict(&used).users(), users);
    assert!(Conflict(&used).attachments().is_empty() && !Conflict(&used).is_held());
    let unplugging = problem(ErrorCode::NotReleased, &[]);
    assert!(Conflict(&unplugging).is_temporary() && Conflict(&unplugging).is_held());
    let protected = ClientError::Problem(Box::new(problem(ErrorCode::Protected, &[])));
    assert!(Conflict::from_error(&protected).is_none());
}
