//! The client side of joining a cluster with a token, for both controllers and hosts.
//!
//! ```text
//!   token: addresses, CA digest, secret ── connect (CA pinned) ── Enrol(secret, certificate request) ──> certificate
//!                                              ^    NotLeader(address): there      │ unavailable: again
//!                                              └───────────────────────────────────┘ refused: for good
//! ```
//!
//! Invariants: nothing is sent until the server has authenticated as a controller of the CA that the token pins, and a certificate
//! is accepted only if it is for the requesting key.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use rempart_proto::enrol::v1::enrol_response::Outcome;
use rempart_proto::enrol::v1::enrolment_client::EnrolmentClient;
use rempart_proto::enrol::v1::{EnrolRequest, SealedKeys};
use rustls::pki_types::CertificateDer;
use tokio::time::Instant;
use tonic::Code;

use crate::certificate::sha256_hex;
use crate::pool::connect_to_join;
use crate::{Certificate, IdentityError, JoinToken, Key};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Response timeout. An enrolment is a log entry, so it may have to wait for an election.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// The details that a joining controller or host supplies about itself.
#[derive(Debug, Clone, Default)]
pub struct Applicant {
    /// The name of a host, if its token does not fix one.
    pub host: String,
    /// Controllers only: the public key to which the cluster's keys are encrypted.
    pub exchange_key: Vec<u8>,
    /// Controllers only: the address on which it will listen for peers, if it is to become a member now.
    pub address: String,
}

/// The result of a successful enrolment.
#[derive(Debug)]
pub struct Joined {
    /// The issued certificate.
    pub certificate: Certificate,
    /// The cluster's CA.
    pub ca: CertificateDer<'static>,
    /// Controllers only: the cluster's keys, encrypted to the exchange key.
    pub keys: Option<SealedKeys>,
    /// The controllers' internal listeners by id. Empty until the cluster is founded.
    pub controllers: BTreeMap<u64, String>,
    /// The zones that a host may be in. A single entry if the zone is already decided.
    pub zones: Vec<String>,
    /// Controllers only: the URL of the REST API.
    pub public_url: String,
}

/// A failure to join the cluster.
#[derive(Debug, thiserror::Error)]
pub enum JoinError {
    /// The controllers refused the request. Retrying does not help.
    #[error("the controllers refused enrolment: {0}")]
    Refused(String),
    /// The server does not belong to the token's cluster.
    #[error("{0}")]
    WrongCluster(String),
    /// No controller completed the enrolment in time.
    #[error("no controller enrolled this server within {} s; last error: {last_error}", timeout.as_secs())]
    Unanswered {
        /// Total time allowed for retries.
        timeout: Duration,
        /// The last error.
        last_error: String,
    },
    /// An invalid key or certificate.
    #[error(transparent)]
    Identity(#[from] IdentityError),
}

/// Joins as `applicant` with `token` and `key`, and returns the request and its result. Retries for up to `patience` while no
/// controller can enrol the applicant.
///
/// # Errors
/// [`JoinError`].
pub async fn join(
    token: &JoinToken,
    key: &Key,
    applicant: Applicant,
    timeout: Duration,
) -> Result<(EnrolRequest, Joined), JoinError> {
    let request = EnrolRequest {
        token: token.secret.clone(),
        certificate_request: key.certificate_request()?,
        exchange_key: applicant.exchange_key,
        host: applicant.host,
        address: applicant.address,
    };
    let deadline = Instant::now() + timeout;
    let (mut next, mut redirect, mut last_logged) = (0, None, String::new());
    loop {
        let address: String = redirect.take().unwrap_or_else(|| {
            next += 1;
            token.controllers[(next - 1) % token.controllers.len()].clone()
        });
        let last = match try_enrol(&address, token, &request).await? {
            JoinAttempt::Responded(outcome) => match outcome {
                Outcome::Enrolled(enrolled) => {
                    let ca = CertificateDer::from(enrolled.ca);
                    let certificate = Certificate::read(&enrolled.certificate.into())?;
                    if sha256_hex(&ca) != token.ca_sha256 || certificate.key_sha256 != key.sha256() {
                        let why = format!(
                            "{address} returned a certificate that does not match the join token or this server's key"
                        );
                        return Err(JoinError::WrongCluster(why));
                    }
                    let joined = Joined {
                        certificate,
                        ca,
                        keys: enrolled.keys,
                        controllers: enrolled.controllers.into_iter().collect(),
                        zones: enrolled.zones,
                        public_url: enrolled.public_url,
                    };
                    return Ok((request, joined));
                }
                Outcome::NotLeader(not_leader) => {
                    redirect = Some(not_leader.leader_address).filter(|address| !address.is_empty());
                    format!("{address} is not the leader, and redirects to {redirect:?}")
                }
            },
            JoinAttempt::Retry(why) => why,
        };
        if Instant::now() + RETRY_INTERVAL > deadline {
            return Err(JoinError::Unanswered { timeout, last_error: last });
        }
        // Log the reason for waiting only when it changes.
        if last_logged != last {
            tracing::warn!(
                why = last,
                seconds_left = (deadline - Instant::now()).as_secs(),
                "enrolment has not succeeded yet; retrying"
            );
            last_logged = last;
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}

enum JoinAttempt {
    Responded(Outcome),
    Retry(String),
}

async fn try_enrol(
    address: &str,
    token: &JoinToken,
    request: &EnrolRequest,
) -> Result<JoinAttempt, JoinError> {
    let channel = match connect_to_join(address, &token.ca_sha256, CONNECT_TIMEOUT).await {
        Ok(channel) => channel,
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            return Err(JoinError::WrongCluster(format!("{address}: {error}")));
        }
        Err(error) => return Ok(JoinAttempt::Retry(format!("{address}: {error}"))),
    };
    let mut client = EnrolmentClient::new(channel);
    let answer = tokio::time::timeout(RESPONSE_TIMEOUT, client.enrol(request.clone())).await;
    let Ok(answer) = answer else { return Ok(JoinAttempt::Retry(format!("{address}: request timed out"))) };
    match answer {
        Ok(answer) => match answer.into_inner().outcome {
            Some(outcome) => Ok(JoinAttempt::Responded(outcome)),
            None => Ok(JoinAttempt::Retry(format!("{address} returned an empty response"))),
        },
        Err(status) if matches!(status.code(), Code::PermissionDenied | Code::InvalidArgument) => {
            Err(JoinError::Refused(status.message().to_owned()))
        }
        Err(status) => Ok(JoinAttempt::Retry(format!("{address}: {}", status.message()))),
    }
}
