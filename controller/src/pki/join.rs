//! `rempart-controller join`: an empty directory becomes a controller's.

use std::time::Duration;

use rempart_mutual_tls::certificate::to_pem;
use rempart_mutual_tls::join::{Applicant, JoinError};
use rempart_mutual_tls::{Identity, JoinToken, Key};
use rempart_proto::enrol::v1::EnrolRequest;

use super::PkiError;
use super::cluster_dir::{ClusterDir, SharedKeys};
use super::rollback_guard::RollbackGuard;
use super::transfer::{self, ExchangeKey};

/// A failure to join a cluster.
#[derive(Debug, thiserror::Error)]
pub enum JoinFailed {
    /// An error in the cluster directory.
    #[error(transparent)]
    Directory(#[from] PkiError),
    /// An error from the other controllers.
    #[error(transparent)]
    Join(#[from] JoinError),
    /// Their response is invalid.
    #[error("{0}")]
    InvalidResponse(&'static str),
}

/// The result of joining.
#[derive(Debug)]
pub struct Membership {
    /// This controller's id.
    pub replica_id: u64,
    /// Public URL of the REST API.
    pub public_url: String,
}

/// Joins with `token` and writes the directory, retrying until the timeout while no controller can admit it. With an `address`
/// (`host:port` of its internal listener) it becomes a member as soon as it runs; otherwise an operator adds it.
///
/// # Errors
/// [`JoinFailed`]; the directory is then unchanged, and the token may be used up.
pub async fn join(
    dir: &ClusterDir,
    token: &JoinToken,
    address: Option<&str>,
    timeout: Duration,
) -> Result<Membership, JoinFailed> {
    dir.check_empty()?;
    let key = Key::generate().map_err(JoinError::from)?;
    let exchange = ExchangeKey::new()
        .ok_or(JoinFailed::InvalidResponse("the system's random number generator failed"))?;
    let exchange_key = exchange.public().to_vec();
    let address = address.unwrap_or_default().to_owned();
    let applicant = Applicant { exchange_key, address, host: String::new() };
    let (request, joined) = rempart_mutual_tls::join::join(token, &key, applicant, timeout).await?;
    let Identity::Controller(replica_id) = joined.certificate.identity else {
        let why = "the token is for a host; pass it to rempart-agent, or create one with --controller";
        return Err(JoinFailed::InvalidResponse(why));
    };
    let opened = decrypt_keys(exchange, &request, &joined);
    let shared =
        opened.ok_or(JoinFailed::InvalidResponse("cannot decrypt the cluster's keys in the response"))?;
    if shared.ca_certificate != to_pem(&joined.ca) {
        return Err(JoinFailed::InvalidResponse(
            "the keys in the response belong to a different CA than the token",
        ));
    }
    // Written first: the controller could be started as soon as its identity exists.
    RollbackGuard::record_joined(dir).map_err(PkiError::from)?;
    dir.write(&shared, &key, &joined.certificate)?;
    Ok(Membership { replica_id, public_url: joined.public_url })
}

fn decrypt_keys(
    exchange: ExchangeKey,
    request: &EnrolRequest,
    joined: &rempart_mutual_tls::join::Joined,
) -> Option<SharedKeys> {
    let content = transfer::open(exchange, request, &joined.ca, joined.keys.as_ref()?)?;
    serde_json::from_slice(&content).ok()
}
