//! One pass over a workspace key: unwraps it and, on the leader, does the work that is due at its key service.
//!
//! Invariants: a key is recorded only after its service has unwrapped it again; a service gets a key to wrap only if it has just
//! returned that key, so changing the address reveals nothing; a wrapping key is destroyed only after `Due` is committed.

use std::time::Duration;

use rempart_api::Timestamp;
use rempart_backup_repository::key::{Identity, identities};
use rempart_key_wrapping::{Fault, KeyService, WrapError};
use rempart_model::{Command, KeyCommand, KeyDetail, KeyEvent, KeyProblem, Object, Spec, WrappedKey};

use super::KeyServices;
use crate::pki::Keyring;
use crate::raft::Node;
use crate::replica::{Replica, now, propose_as_system};

/// The time after which a revocation or a rotation at the key service is noticed.
const CHECK_INTERVAL: Duration = Duration::from_secs(300);
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
const DAY_MS: i64 = 24 * 60 * 60 * 1000;
/// The time for which a failing service can keep a key, and thus its tenant, from being removed.
const GIVE_UP_MS: i64 = 7 * DAY_MS;
/// The length at which a cause is cut, because it quotes a server's response.
const MAX_CAUSE_CHARS: usize = 500;

/// The task that looks after the workspace keys on one controller.
pub(crate) struct Custodian {
    pub(crate) node: Node,
    pub(crate) replica: Replica,
    pub(crate) keyring: Keyring,
    pub(crate) services: KeyServices,
    /// The delay before a key is destroyed, in seconds.
    pub(crate) destruction_seconds: u32,
}

/// A failure at a key service.
struct KeyFailure {
    error: WrapError,
    /// Whether the service has refused to unwrap the key.
    is_revoked: bool,
}

impl From<WrapError> for KeyFailure {
    fn from(error: WrapError) -> KeyFailure {
        KeyFailure { error, is_revoked: false }
    }
}

impl Custodian {
    /// Looks after a key once, and returns the pause before the next time.
    pub(super) async fn pass(&self, key: &Object, leads: bool) -> Duration {
        let Some(detail) = key.key_detail() else { return CHECK_INTERVAL };
        if let Some(event) = self.next_step_to_destruction(key, detail).filter(|_| leads) {
            self.record(key, event).await;
            return RETRY_INTERVAL;
        }
        let outcome = match self.services.of(key).await {
            Ok((service, _turn)) => {
                let outcome = self.work(key, detail, &service, leads).await;
                if let Err(failure) = &outcome {
                    self.services.note_failure(&failure.error).await;
                }
                outcome
            }
            Err(error) => Err(error.into()),
        };
        let (event, pause) = match outcome {
            Ok(event) => (event.or(detail.problem.as_ref().map(|_| KeyEvent::Checked(None))), CHECK_INTERVAL),
            Err(failure) => (failure.event(detail), failure.error.retry_after().unwrap_or(CHECK_INTERVAL)),
        };
        if let Some(event) = event.filter(|_| leads) {
            self.record(key, event).await;
            return RETRY_INTERVAL;
        }
        let left_ms = detail.destroy_at.and_then(|at| u64::try_from(at.unix_ms() - now().unix_ms()).ok());
        left_ms.map_or(pause, |left_ms| pause.min(Duration::from_millis(left_ms)))
    }

    fn next_step_to_destruction(&self, key: &Object, detail: &KeyDetail) -> Option<KeyEvent> {
        // The tenant may have cancelled the destruction after the backup from which the cluster was restored.
        let restored_at = self.replica.state().core().restored.as_ref().map(|restored| restored.restored_at);
        let start = restored_at.into_iter().fold(key.deleted_at?, Ord::max);
        let end = Timestamp::from_unix_ms(start.unix_ms() + 1000 * i64::from(self.destruction_seconds));
        match detail.destroy_at.filter(|at| *at >= end) {
            None => Some(KeyEvent::Scheduled(end)),
            Some(at) => (at <= now() && detail.destroying_since.is_none()).then_some(KeyEvent::Due),
        }
    }

    async fn work(
        &self,
        key: &Object,
        detail: &KeyDetail,
        service: &KeyService,
        leads: bool,
    ) -> Result<Option<KeyEvent>, KeyFailure> {
        let Some(wrapped) = &detail.wrapped else {
            if !leads {
                return Ok(None);
            }
            let identity = Identity::generate()
                .map_err(|error| service.failure(Fault::Unavailable(error.to_string())))?;
            service.create().await?;
            return Ok(Some(KeyEvent::Created(wrap(service, &identity).await?)));
        };
        let is_same_holder = wrapped.holder == service.to_string();
        if leads && detail.destroying_since.is_some() {
            // Another service would lack the wrapping key too, and call it destroyed.
            if !is_same_holder {
                unwrap(service, wrapped).await?;
            }
            service.destroy().await?;
            return Ok(Some(KeyEvent::Destroyed));
        }
        let identity = unwrap(service, wrapped).await.map_err(|error| {
            let is_revoked = matches!(error.fault, Fault::Refused(_));
            self.keyring.retain(|uid| uid != key.uid || !is_revoked);
            KeyFailure { error, is_revoked }
        })?;
        self.keyring.insert(key.uid, &identity);
        // The end of a revocation is recorded first, so that a rotation which fails cannot prolong it.
        if !leads || detail.problem.as_ref().is_some_and(|problem| problem.is_revoked) {
            return Ok(None);
        }
        if is_rotation_due(key, detail) {
            service.rotate().await?;
        } else if is_same_holder
            && !service.has_rotated(identity.to_text().as_bytes(), &wrapped.ciphertext).await?
        {
            return Ok(None);
        }
        Ok(Some(KeyEvent::Rotated(wrap(service, &identity).await?)))
    }

    async fn record(&self, key: &Object, event: KeyEvent) {
        let command =
            KeyCommand { urn: key.urn.clone(), uid: key.uid, resource_version: key.resource_version, event };
        if let Err(error) = propose_as_system(&self.node, Command::WorkspaceKey(Box::new(command))).await {
            tracing::warn!(key = %key.urn, %error, "failed to record the state of a workspace key");
        }
    }
}

impl KeyFailure {
    /// Returns the event for the log, unless that knows the failure already.
    fn event(&self, detail: &KeyDetail) -> Option<KeyEvent> {
        if detail.destroying_since.is_some_and(|since| now().unix_ms() - since.unix_ms() > GIVE_UP_MS) {
            return Some(KeyEvent::Abandoned);
        }
        let known = detail.problem.as_ref();
        // An outage does not end a revocation.
        let is_revoked = self.is_revoked || known.is_some_and(|known| known.is_revoked);
        let cause: String =
            self.error.to_string().chars().filter(|sign| !sign.is_control()).take(MAX_CAUSE_CHARS).collect();
        let problem = KeyProblem { cause, is_revoked, since: known.map_or_else(now, |known| known.since) };
        (known != Some(&problem)).then_some(KeyEvent::Checked(Some(problem)))
    }
}

fn is_rotation_due(key: &Object, detail: &KeyDetail) -> bool {
    let Spec::WorkspaceKey(spec) = &key.spec else { return false };
    let age_ms = now().unix_ms() - detail.rotated_at.unwrap_or(key.created_at).unix_ms();
    detail.rotating || spec.rotation_days.is_some_and(|days| age_ms >= i64::from(days) * DAY_MS)
}

async fn wrap(service: &KeyService, identity: &Identity) -> Result<WrappedKey, WrapError> {
    let recipient =
        identity.recipient().map_err(|error| service.failure(Fault::Unavailable(error.to_string())))?;
    let ciphertext = service.wrap(identity.to_text().as_bytes()).await?;
    let wrapped = WrappedKey { ciphertext, recipient: recipient.to_string(), holder: service.to_string() };
    unwrap(service, &wrapped).await?;
    Ok(wrapped)
}

async fn unwrap(service: &KeyService, wrapped: &WrappedKey) -> Result<Identity, WrapError> {
    let text = service.unwrap(&wrapped.ciphertext).await?;
    let mut found = identities(&String::from_utf8_lossy(&text)).into_iter().flatten();
    let is_same =
        |identity: &Identity| identity.recipient().is_ok_and(|own| own.to_string() == wrapped.recipient);
    found
        .find(is_same)
        .ok_or_else(|| service.failure(Fault::Refused("it has returned another key".to_owned())))
}
