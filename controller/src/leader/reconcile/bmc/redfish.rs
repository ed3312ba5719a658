//! A Redfish client that checks a host's BMC, and powers the host off.
//!
//! Invariants: the password goes only to the holder of the pinned certificate; a server whose UUID is not the host's is never
//! powered off; a power-off succeeds only once the BMC reports `Off`.

use std::time::Duration;

use backon::{ExponentialBuilder, Retryable as _};
use rempart_api::fleet::HostSpec;
use reqwest::redirect::Policy;
use reqwest::{Client, RequestBuilder, StatusCode, Url};
use serde_json::{Value, json};
use tokio::time::Instant;
use uuid::Uuid;

use super::error::BmcError;
use super::pinning::PinnedCertificate;

const SYSTEMS_PATH: &str = "/redfish/v1/Systems";
const RESET_ACTION: &str = "#ComputerSystem.Reset";
/// BMCs are slow.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
const POWER_OFF_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(500);
const MAX_RESPONSE_BYTES: usize = 1 << 20;
/// A request is repeated three times after transient errors.
const RETRIES: ExponentialBuilder = ExponentialBuilder::new().with_min_delay(Duration::from_millis(500));

/// The BMC of one host.
pub(super) struct Bmc {
    http: Client,
    pin: PinnedCertificate,
    url: Url,
    username: String,
    password: Option<Box<str>>,
    system_uuid: Option<Uuid>,
}

impl Bmc {
    /// Creates a client from a spec whose password is in the clear.
    pub(super) fn new(spec: &HostSpec, system_uuid: Option<Uuid>) -> Result<Bmc, BmcError> {
        let invalid = |error: &dyn std::error::Error| BmcError::InvalidSettings(error.to_string());
        let url = Url::parse(spec.bmc_url.as_deref().unwrap_or_default()).map_err(|error| invalid(&error))?;
        let (pin, origin) = (PinnedCertificate::new(spec.bmc_certificate_sha256.as_deref()), url.origin());
        // Some BMCs redirect to a path with a trailing slash.
        let redirects = Policy::custom(move |attempt| {
            let is_allowed = attempt.url().origin() == origin && attempt.previous().len() < 3;
            if is_allowed { attempt.follow() } else { attempt.stop() }
        });
        let builder = Client::builder().no_proxy().redirect(redirects).timeout(REQUEST_TIMEOUT);
        let tls = pin.client_config().map_err(|error| invalid(&error))?;
        let http = builder.tls_backend_preconfigured(tls).build().map_err(|error| invalid(&error))?;
        let username = spec.bmc_username.clone().unwrap_or_default();
        Ok(Bmc { http, pin, url, username, password: spec.bmc_password.clone(), system_uuid })
    }

    /// Checks that the BMC could power off this host, which is running.
    pub(super) async fn check(&self) -> Result<(), BmcError> {
        // Each attempt reads the power state again before it sends an order.
        with_retries(|| self.check_once()).await
    }

    async fn check_once(&self) -> Result<(), BmcError> {
        let (_, system) = self.system().await?;
        let action = &system["Actions"][RESET_ACTION];
        let types = self.reset_types(action).await;
        let allows =
            |wanted: &str| types.as_ref().is_none_or(|types| types.iter().any(|offered| offered == wanted));
        if !action["target"].is_string() || !allows("ForceOff") {
            return Err(BmcError::NoPowerControl);
        }
        match system["PowerState"].as_str() {
            None => return Err(BmcError::NoPowerState),
            Some("Off") => return Err(BmcError::ServerIsOff),
            Some("On") => {}
            // The order below could keep on a server that somebody is turning off.
            Some(state) => return Err(BmcError::PowerChanging(state.to_owned())),
        }
        // Vendors disagree on what their roles permit, so the permission is tested with an order that changes nothing.
        let on = if allows("ForceOn") && !allows("On") { "ForceOn" } else { "On" };
        match self.reset(&system, on).await {
            Err(BmcError::Status(status, _)) if matches!(status.as_u16(), 404 | 405 | 501) => {
                Err(BmcError::NoPowerControl)
            }
            // These are the ways in which BMCs say that the server is on already.
            Err(BmcError::Status(status, _)) if matches!(status.as_u16(), 400 | 406 | 409 | 412 | 422) => {
                Ok(())
            }
            outcome => outcome,
        }
    }

    /// Cuts the host's power, and returns once the BMC reports that it is off.
    pub(super) async fn power_off(&self) -> Result<(), BmcError> {
        let (url, system) = with_retries(|| self.system()).await?;
        // Many BMCs refuse the order for a server that is off already, and an order without a response may have had its effect.
        let refusal = with_retries(|| self.reset(&system, "ForceOff")).await.err();
        let deadline = Instant::now() + POWER_OFF_TIMEOUT;
        loop {
            let failure = match self.get(&url).await {
                Ok(system) if system["PowerState"] == "Off" => return Ok(()),
                Ok(_) => BmcError::StillOn,
                Err(error) if error.is_transient() => error,
                Err(error) => return Err(error),
            };
            if refusal.is_some() || Instant::now() > deadline {
                return Err(refusal.unwrap_or(failure));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns the URL and the description of the host's `ComputerSystem`.
    async fn system(&self) -> Result<(Url, Value), BmcError> {
        let mut url = self.url.clone();
        if !url.path().trim_end_matches('/').starts_with(&format!("{SYSTEMS_PATH}/")) {
            let listing = self.get(&self.at(SYSTEMS_PATH)).await?;
            let members = listing["Members"].as_array().into_iter().flatten();
            url = match members.filter_map(|member| member["@odata.id"].as_str()).collect::<Vec<_>>()[..] {
                [only] => self.at(only),
                [] => return Err(BmcError::NoServer),
                ref paths => return Err(BmcError::SeveralServers(paths.join(", "))),
            };
        }
        let system = self.get(&url).await?;
        let reported = system["UUID"].as_str().and_then(|text| text.parse().ok());
        match (self.system_uuid, reported) {
            (Some(own), Some(reported)) if !may_be_same_server(own, reported) => {
                Err(BmcError::OtherServer { own, reported })
            }
            _ => Ok((url, system)),
        }
    }

    /// Returns the types of reset that the BMC lists, in the action itself or in a linked resource; `None` if it lists none.
    async fn reset_types(&self, action: &Value) -> Option<Vec<Value>> {
        let listed = |values: &Value| values.as_array().filter(|types| !types.is_empty()).cloned();
        if let Some(types) = listed(&action["ResetType@Redfish.AllowableValues"]) {
            return Some(types);
        }
        let info = self.get(&self.at(action["@Redfish.ActionInfo"].as_str()?)).await.ok()?;
        listed(
            &info["Parameters"].as_array()?.iter().find(|parameter| parameter["Name"] == "ResetType")?["AllowableValues"],
        )
    }

    async fn reset(&self, system: &Value, reset_type: &str) -> Result<(), BmcError> {
        let url =
            self.at(system["Actions"][RESET_ACTION]["target"].as_str().ok_or(BmcError::NoPowerControl)?);
        match self.send(self.http.post(url).json(&json!({ "ResetType": reset_type }))).await {
            // The login has just succeeded, so this is how the BMC reports a missing permission.
            Err(BmcError::LoginRefused) => Err(BmcError::PermissionDenied),
            outcome => outcome.map(drop),
        }
    }

    /// Resolves a link. It cannot lead away from the BMC.
    fn at(&self, path: &str) -> Url {
        let mut url = self.url.clone();
        url.set_path(path);
        url
    }

    async fn get(&self, url: &Url) -> Result<Value, BmcError> {
        serde_json::from_slice(&self.send(self.http.get(url.clone())).await?).map_err(|_| BmcError::NotJson)
    }

    async fn send(&self, request: RequestBuilder) -> Result<Vec<u8>, BmcError> {
        let describe = |error: reqwest::Error| {
            self.pin.rejected().cloned().map_or_else(|| BmcError::of_transport(&error), BmcError::Untrusted)
        };
        let request =
            request.basic_auth(&self.username, self.password.as_ref()).header("accept", "application/json");
        let mut response = request.send().await.map_err(describe)?;
        match response.status() {
            StatusCode::UNAUTHORIZED => return Err(BmcError::LoginRefused),
            StatusCode::FORBIDDEN => return Err(BmcError::PermissionDenied),
            _ => {}
        }
        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(describe)? {
            body.extend_from_slice(&chunk);
            if body.len() > MAX_RESPONSE_BYTES {
                return Err(BmcError::TooLarge);
            }
        }
        match response.status() {
            status if status.is_success() => Ok(body),
            _ if String::from_utf8_lossy(&body).contains("InsufficientPrivilege") => {
                Err(BmcError::PermissionDenied)
            }
            status => Err(BmcError::Status(status, response.url().path().to_owned())),
        }
    }
}

/// Repeats idempotent work after transient errors.
async fn with_retries<T, F: Future<Output = Result<T, BmcError>>>(
    work: impl Fn() -> F,
) -> Result<T, BmcError> {
    work.retry(RETRIES).when(BmcError::is_transient).await
}

/// Compares SMBIOS UUIDs. Vendors disagree on their byte order, and some leave them unset.
fn may_be_same_server(own: Uuid, reported: Uuid) -> bool {
    let reversed = Uuid::from_u128(own.as_u128().swap_bytes());
    [own, reported].iter().any(|uuid| uuid.is_nil() || uuid.is_max())
        || [own, Uuid::from_bytes(own.to_bytes_le()), reversed].contains(&reported)
}

#[cfg(test)]
mod tests;
