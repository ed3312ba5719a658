//! The controllers' side of host and controller identity.
//!
//! ```text
//!   ClusterDir ── open ──> Keys { CA, issuer, Sealer, own certificate } ── renewal (own, offline)
//!                               │
//!   joiner ── token ──> Enrolment ── Enrol, Redeem (log) ──> certificate, and for a controller the Keys (transfer)
//!   listener ── judge(State, certificate) ──> who is admitted;   Peers ── connections to the other replicas
//! ```
//!
//! Invariants: no private key on disk is in plaintext, but `root.key` and `controller.key` if nothing wraps them; a token admits only its subject; State
//! determines a host's identity, and a revoked host has none. Services check their caller with `rempart_mutual_tls` (`require_host`
//! and similar).

pub mod cluster_dir;
pub mod enrolment;
mod error;
mod founding_tokens;
mod join;
mod keyring;
mod peers;
mod recover;
mod renewal;
mod rollback_guard;
mod root_key;
pub mod seal;
pub mod token;
mod transfer;

pub use cluster_dir::{ClusterDir, ClusterIdentity, ControllerKeys, DirOwner};
pub use enrolment::Enrolment;
pub use error::PkiError;
pub use join::{Membership, join};
pub use keyring::{DataKey, Keyring};
pub use peers::{PeerConnection, Peers};
pub use recover::{RecoveredKeys, SealedKeys, recover};
pub use renewal::run as keep_certificate;
pub use rollback_guard::{RollbackError, RollbackGuard};
pub use root_key::{Protection, ProtectionChange, RootKey, ServiceChange, keeper};
pub use seal::Sealer;
pub(crate) use seal::certificates::certificates_in;

use std::time::Duration;

use rempart_model::{ReplicaIntent, State};
use rempart_mutual_tls::{AcceptedStream, Certificate, Identity};
use rempart_proto::refusal::HostRefusal;
use tonic::{Code, Status};

use crate::replica::Replica;

/// Lifetime of a controller's initial certificate; it signs a new one when it starts.
pub const FIRST_CERTIFICATE_LIFETIME: Duration = Duration::from_secs(86_400);

/// Grace period in which a dismissed host can learn the reason from one of its calls.
const DISMISSAL_GRACE: Duration = Duration::from_millis(500);

/// Checks the holder of a certificate against State. A controller's certificate suffices unless the controller was removed.
///
/// # Errors
/// The reason for the refusal.
pub fn check_certificate(state: &State, certificate: &Certificate) -> Result<(), String> {
    refusal(state, certificate).map_or(Ok(()), |(_, why)| Err(why))
}

/// Checks the holder of a certificate like [`check_certificate`], for a response to an agent.
///
/// # Errors
/// A status with `code`, which is marked with a [`HostRefusal`] if the host must stop acting on its ledger.
pub fn check_caller(state: &State, certificate: &Certificate, code: Code) -> Result<(), Status> {
    match refusal(state, certificate) {
        None => Ok(()),
        Some((None, why)) => Err(Status::new(code, why)),
        Some((Some(refusal), why)) => Err(refusal.mark(Status::new(code, why))),
    }
}

/// Returns the marker and the message with which State refuses a certificate, if it does.
fn refusal(state: &State, certificate: &Certificate) -> Option<(Option<HostRefusal>, String)> {
    let host = match &certificate.identity {
        Identity::Host(host) => host,
        Identity::Controller(id) if state.core().replicas.get(id) == Some(&ReplicaIntent::Leave) => {
            return Some((None, format!("controller {id} was removed; wipe it and rejoin it with a new ID")));
        }
        Identity::Controller(id)
            if state.core().restored.as_ref().is_some_and(|restored| *id < restored.first_replica_id) =>
        {
            let why = format!(
                "controller {id} belongs to the cluster as it was before a restore from backup; wipe it and rejoin it with a new ID"
            );
            return Some((None, why));
        }
        Identity::Controller(_) => return None,
    };
    let known = state.host_identity(host);
    if state.read_only().is_some() && known.is_none_or(|known| known.key_sha256 != certificate.key_sha256) {
        // It may have joined after the backup, and its guests keep their network meanwhile.
        let why = format!(
            "in the restored cluster, host {host} is not enrolled with this key; enrol it with a new token"
        );
        return Some((None, why));
    }
    let not_enrolled = Some(HostRefusal::NotEnrolled);
    Some(match known {
        None if state.core().cluster_id.is_none() => {
            (None, "this controller has no cluster state yet".to_owned())
        }
        Some(known) if known.revoked_at.is_some() => (
            Some(HostRefusal::Revoked),
            format!("host {host} was revoked; to readmit it, enrol it with a new token"),
        ),
        Some(known) if known.key_sha256 == certificate.key_sha256 => return None,
        Some(_) => {
            (not_enrolled, format!("host {host} was replaced: another server has enrolled under its name"))
        }
        None => (not_enrolled, format!("host {host} is not enrolled, or was deleted")),
    })
}

/// Wraps a connection so that it closes, for all services, as soon as State refuses its holder. A peer that is refused from the
/// start keeps its connection, and gets the reason on each call.
pub fn while_admitted(accepted: AcceptedStream, replica: &Replica) -> AcceptedStream {
    let Some(certificate) = accepted.certificate() else { return accepted };
    let Identity::Host(host) = certificate.identity.clone() else { return accepted };
    // Listen before reading State, so that no change falls between.
    let (watch, replica) = (replica.watch_host(&host), replica.clone());
    if check_certificate(&replica.state(), &certificate).is_err() {
        return accepted;
    }
    accepted.close_on(async move {
        let refused = loop {
            watch.changed().await;
            if let Err(why) = check_certificate(&replica.state(), &certificate) {
                break why;
            }
        };
        tokio::time::sleep(DISMISSAL_GRACE).await;
        tracing::info!(host, why = refused, "connection closed");
    })
}
