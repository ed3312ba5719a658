//! Checks the health of the gateway, and finds the addresses that guests may and may not reach.
//!
//! Invariant: an address is opened to guests only after it has served S3 and refused the admin API to the admin key.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::{join, join_all};
use rempart_api::Timestamp;
use rempart_api::object_storage::GatewayHealth;
use rempart_model::{GatewayReport, gateway_user};
use reqwest::Method;
use uuid::Uuid;

use super::accounts::{USER, USER_LIST};
use super::buckets::BUCKET;
use super::endpoint::{Endpoint, GatewayReply, SignedRequest, resolve};
use super::{GatewayError, ObjectGateway};

const PROBE_TIMEOUT: Duration = Duration::from_secs(10);

/// The facts about one address of the S3 endpoint.
struct S3Facts {
    serves_admin_api: bool,
    has_guard: bool,
    certificate_expires_at: Option<Timestamp>,
}

/// Returns the step that helps with an error, as the end of a sentence.
fn advice(error: &GatewayError) -> &'static str {
    match error.code() {
        "InvalidAccessKeyId" | "SignatureDoesNotMatch" => "; check accessKeyId and secretAccessKey",
        "AccessDenied" => "; the user needs the capabilities users=*;buckets=*;metadata=read",
        "RequestTimeTooSkewed" => "; synchronise the clocks",
        "NoSuchBucket" | "MethodNotAllowed" => "; that daemon needs admin in rgw_enable_apis",
        _ if error.to_string().contains("certificate") => {
            "; check its certificate, and the authorities in the gateway's spec"
        }
        _ => "",
    }
}

impl ObjectGateway {
    /// Checks every address of the gateway. An address that does not answer keeps the access that `earlier` gave it.
    pub(crate) async fn probe(&self, earlier: &GatewayReport) -> GatewayReport {
        let mut report = GatewayReport::default();
        let admin = join_all(self.admin.iter().map(|endpoint| self.probe_admin(endpoint)));
        let (admin, s3) = join(admin, self.probe_s3_addresses()).await;

        let mut admin_sockets = BTreeSet::new();
        for (endpoint, outcome) in self.admin.iter().zip(&admin) {
            if let Err(error) = outcome {
                report.problems.push(format!(
                    "The admin API at {} fails: {error}{}.",
                    endpoint.url,
                    advice(error)
                ));
            }
            match resolve(&endpoint.url).await {
                Ok(sockets) => {
                    if endpoint.url.scheme() != "https" && sockets.iter().any(|one| !one.ip().is_loopback()) {
                        let url = &endpoint.url;
                        report.problems.push(format!(
                            "The admin API at {url} has no TLS, although it carries secret keys."
                        ));
                    }
                    admin_sockets.extend(sockets);
                }
                Err(_) => report.admin_addresses.extend(&earlier.admin_addresses),
            }
        }

        for (place, outcome) in &s3 {
            match outcome {
                Ok(facts) => {
                    if !facts.has_guard {
                        report.problems.push(format!(
                            "S3 at {place} has no guard, so some calls lose data, and new accounts wait. Repeat rempart-agent ceph \
                             gateway on its server, or put rempart-s3-guard in front of your own gateway."
                        ));
                    }
                    let expiries = [report.certificate_expires_at, facts.certificate_expires_at];
                    report.certificate_expires_at = expiries.into_iter().flatten().min();
                }
                Err(error) => report.problems.push(format!("S3 at {place} fails: {error}{}.", advice(error))),
            }
        }
        let answers = || s3.iter().filter_map(|(_, outcome)| outcome.as_ref().ok());
        let public = resolve(&self.public_url).await.unwrap_or_else(|error| {
            report.problems.push(format!("Guests may be unable to reach S3, because {error}."));
            earlier.open_endpoints.iter().copied().collect()
        });
        // A reverse proxy can serve both APIs at one address, under different names.
        if answers().any(|facts| facts.serves_admin_api)
            || public.iter().any(|one| admin_sockets.contains(one))
        {
            report.problems.push(format!(
                "The address of {} also serves the admin API, so it is closed to guests. Serve the admin API at another address or \
                 port, and remove admin from rgw_enable_apis of the public daemons.",
                self.public_url
            ));
            admin_sockets.extend(public);
        } else {
            let is_proven = s3.iter().all(|(_, outcome)| outcome.is_ok());
            let has_answered = |one: &SocketAddr| {
                s3.iter().any(|(place, outcome)| *place == one.to_string() && outcome.is_ok())
            };
            let is_open =
                |one: &SocketAddr| is_proven || has_answered(one) || earlier.open_endpoints.contains(one);
            report.open_endpoints =
                public.into_iter().filter(|one| is_open(one) && !one.ip().is_loopback()).collect();
        }
        report
            .admin_addresses
            .extend(admin_sockets.iter().map(SocketAddr::ip).filter(|one| !one.is_loopback()));

        report.health = if admin.iter().all(Result::is_err) || answers().next().is_none() {
            GatewayHealth::Unavailable
        } else if report.problems.is_empty() {
            GatewayHealth::Healthy
        } else {
            GatewayHealth::Degraded
        };
        report
    }

    /// Fails unless S3 answers, and does so only through guards.
    pub(super) async fn check_guards(&self) -> Result<(), GatewayError> {
        let mut outcome = Err(GatewayError::Unreachable("S3 does not answer".to_owned()));
        for (place, facts) in self.probe_s3_addresses().await {
            match facts {
                Ok(facts) if facts.has_guard => outcome = Ok(()),
                Ok(_) => return Err(GatewayError::Unguarded(place)),
                Err(_) => {}
            }
        }
        outcome
    }

    async fn ask(
        &self,
        endpoint: &Endpoint,
        path: &str,
        query: &[(&str, &str)],
    ) -> Result<GatewayReply, GatewayError> {
        let request =
            SignedRequest { timeout: PROBE_TIMEOUT, ..self.admin_request(Method::GET, path, query) };
        endpoint.send(&request).await
    }

    /// Asks for a user that cannot exist. Only the admin API answers that with `NoSuchUser`, and it has to ask the OSDs first.
    async fn probe_user_api(&self, endpoint: &Endpoint) -> Result<(), GatewayError> {
        match self.ask(endpoint, USER, &[("uid", &gateway_user(Uuid::nil()))]).await {
            Err(error) if error.code() == "NoSuchUser" => Ok(()),
            Err(error) => Err(error),
            Ok(_) => Err(GatewayError::Unreadable(format!("GET {USER}"))),
        }
    }

    /// Checks that the admin key may read users, buckets and metadata.
    async fn probe_admin(&self, endpoint: &Endpoint) -> Result<(), GatewayError> {
        self.probe_user_api(endpoint).await?;
        match self.ask(endpoint, BUCKET, &[("uid", &gateway_user(Uuid::nil()))]).await {
            Ok(_) | Err(GatewayError::Refused { status: 404, .. }) => {}
            Err(error) => return Err(error),
        }
        self.ask(endpoint, USER_LIST, &[("max-entries", "1")]).await.map(drop)
    }

    /// Returns the result for each address of the S3 endpoint, or one failure for its name.
    async fn probe_s3_addresses(&self) -> Vec<(String, Result<S3Facts, GatewayError>)> {
        match resolve(&self.s3.url).await {
            Ok(mut addresses) => {
                addresses.sort();
                let probe = async |address: SocketAddr| (address.to_string(), self.probe_s3(address).await);
                join_all(addresses.into_iter().map(probe)).await
            }
            Err(error) => vec![(self.s3.url.to_string(), Err(error))],
        }
    }

    async fn probe_s3(&self, address: SocketAddr) -> Result<S3Facts, GatewayError> {
        let endpoint = self.s3.at(address)?;
        // Listing the admin user's buckets also proves that these daemons belong to the same gateway.
        let listing = self.ask(&endpoint, "/", &[]).await?;
        if !String::from_utf8_lossy(&listing.body).contains("ListAllMyBucketsResult") {
            return Err(GatewayError::Unreadable("GET /".to_owned()));
        }
        let serves_admin_api = match self.probe_user_api(&endpoint).await {
            Ok(()) => true,
            // An admin key without its capabilities is denied by the admin API. S3 itself finds no bucket `admin`.
            Err(error @ GatewayError::Refused { status: 400..500, .. }) => error.code() == "AccessDenied",
            Err(error) => return Err(error),
        };
        // Ceph takes a call that it does not know for another one, whereas the guard refuses it.
        let has_guard = match self.ask(&endpoint, "/", &[("rempart-unknown-call", "")]).await {
            Ok(_) => false,
            Err(error) if error.code() == "NotImplemented" => true,
            Err(error) => return Err(error),
        };
        Ok(S3Facts { serves_admin_api, has_guard, certificate_expires_at: listing.certificate_expires_at })
    }
}
