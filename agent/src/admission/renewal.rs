//! Renews this host's certificate with the leader at half its lifetime. An expired certificate can still be renewed, but is valid
//! for nothing else.

use std::time::Duration;

use rempart_mutual_tls::Certificate;
use rempart_proto::enrol::v1::RenewRequest;
use rempart_proto::enrol::v1::enrolment_client::EnrolmentClient;
use rempart_proto::enrol::v1::renew_response::Outcome;
use rempart_proto::refusal::HostRefusal;
use tokio::task::JoinSet;
use tonic::Status;

use crate::admission::Admission;
use crate::identity::{Controllers, HostIdentity};
use crate::stop::StopSignal;

const INITIAL_BACKOFF: Duration = Duration::from_millis(500);
const MAX_BACKOFF: Duration = Duration::from_secs(30);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Interval between wall-clock checks, because timers do not advance while the host is suspended.
const POLL_INTERVAL: Duration = Duration::from_secs(600);

/// Renews until the agent stops.
pub async fn keep_certificate(
    identity: HostIdentity,
    controllers: Controllers,
    admission: Admission,
    stop: StopSignal,
) {
    let mut pause = INITIAL_BACKOFF;
    loop {
        let due = identity.credentials.certificate().until_renewal();
        if !due.is_zero() {
            tokio::select! {
                () = tokio::time::sleep(due.min(POLL_INTERVAL)) => continue,
                () = stop.wait() => return,
            }
        }
        let renewed = tokio::select! {
            renewed = renew(&controllers, &admission) => renewed,
            () = stop.wait() => return,
        };
        let installed = match renewed {
            Ok(certificate) => {
                let identity = identity.clone();
                let installed = tokio::task::spawn_blocking(move || identity.renew(certificate)).await;
                installed
                    .map_err(|error| error.to_string())
                    .and_then(|installed| installed.map_err(|error| error.to_string()))
            }
            Err(why) => Err(why),
        };
        match installed {
            Ok(()) => {
                tracing::info!("renewed the host certificate");
                pause = INITIAL_BACKOFF;
            }
            Err(why) => {
                let remaining_s = identity.credentials.certificate().remaining().as_secs();
                tracing::warn!(why, remaining_s, "failed to renew the host certificate; retrying");
                tokio::select! {
                    () = tokio::time::sleep(pause) => {}
                    () = stop.wait() => return,
                }
                pause = (pause * 2).min(MAX_BACKOFF);
            }
        }
    }
}

/// Asks one controller after the other, and the leader as soon as one of them names it.
async fn renew(controllers: &Controllers, admission: &Admission) -> Result<Certificate, String> {
    let mut last = "no controller is configured".to_owned();
    for address in controllers.addresses() {
        let mut address = address.clone();
        // A follower redirects to the leader, which may just have lost leadership.
        for _ in 0..2 {
            match request_renewal(controllers, &address).await {
                Ok(Outcome::Certificate(der)) => {
                    return Certificate::read(&der.into()).map_err(|error| error.to_string());
                }
                Ok(Outcome::NotLeader(redirect)) => {
                    last = format!("{address} is not the leader");
                    if redirect.leader_address.is_empty() {
                        break;
                    }
                    address = redirect.leader_address;
                }
                Err(status) if HostRefusal::of(&status).is_some() => {
                    admission.refuse(status.message());
                    return Err(format!("{address}: refused: {}", status.message()));
                }
                Err(status) => {
                    last = format!("{address}: {}", status.message());
                    break;
                }
            }
        }
    }
    Err(last)
}

/// The leader's decision on this host's identity.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum IdentityVerdict {
    /// The host is enrolled with this key.
    Admitted,
    /// The host is refused, for this reason.
    Refused(String),
}

/// Asks all controllers at once whether this host is admitted. Returns none if no leader answers.
///
/// The question is a renewal whose certificate is discarded: leaders of every release decide it on a linearizable read, even for an
/// expired certificate.
pub async fn query_leader(controllers: &Controllers) -> Option<IdentityVerdict> {
    let mut answers = JoinSet::new();
    for address in controllers.addresses() {
        let controllers = controllers.clone();
        answers.spawn(async move {
            match request_renewal(&controllers, &address).await {
                Ok(Outcome::NotLeader(other)) if !other.leader_address.is_empty() => {
                    request_renewal(&controllers, &other.leader_address).await
                }
                answer => answer,
            }
        });
    }
    while let Some(answer) = answers.join_next().await {
        match answer {
            Ok(Ok(Outcome::Certificate(_))) => return Some(IdentityVerdict::Admitted),
            Ok(Err(status)) if HostRefusal::of(&status).is_some() => {
                return Some(IdentityVerdict::Refused(status.message().to_owned()));
            }
            _ => {}
        }
    }
    None
}

async fn request_renewal(controllers: &Controllers, address: &str) -> Result<Outcome, Status> {
    let connection = controllers.at(address).await.map_err(|error| Status::unavailable(error.to_string()))?;
    let mut client = EnrolmentClient::new(connection);
    let answer = tokio::time::timeout(REQUEST_TIMEOUT, client.renew(RenewRequest {})).await;
    let answer = answer.map_err(|_| Status::deadline_exceeded("the request timed out"))??;
    answer.into_inner().outcome.ok_or_else(|| Status::internal("empty response"))
}
