//! A Redfish client that checks a host's BMC, and powers the host off.
//!
//! Invariants: the password goes only to the holder of the pinned certificate; a server whose UUID is not the host's is never
//! powered off; a power-off succeeds only once the BMC reports `Off`.

use std::time::Duration;

use rempart_api::fleet::HostSpec;
use reqwest::redirect::Policy;
use reqwest::{Client, RequestBuilder, StatusCode, Url};
use serde_json::{Value, json};
use tokio::time::Instant;
use uuid::Uuid;

use super::pinning::PinnedCertificate;

const SYSTEMS_PATH: &str = "/redfish/v1/Systems";
/// BMCs are slow.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
const POWER_OFF_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(500);
const MAX_RESPONSE_BYTES: usize = 1 << 20;
/// Maximum length of a reason, which may quote the BMC and is stored in the log.
const MAX_TROUBLE_CHARACTERS: usize = 400;

/// The BMC of one host. Errors are reasons for operators.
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
    pub(super) fn new(spec: &HostSpec, system_uuid: Option<Uuid>) -> Result<Bmc, String> {
        let url = Url::parse(spec.bmc_url.as_deref().unwrap_or_default())
            .map_err(|error| format!("bmcUrl is invalid: {error}"))?;
        let (pin, origin) = (PinnedCertificate::new(spec.bmc_certificate_sha256.as_deref()), url.origin());
        // Some BMCs redirect to a path with a trailing slash.
        let redirects = Policy::custom(move |attempt| {
            let is_allowed = attempt.url().origin() == origin && attempt.previous().len() < 3;
            if is_allowed { attempt.follow() } else { attempt.stop() }
        });
        let builder = Client::builder().no_proxy().redirect(redirects).timeout(REQUEST_TIMEOUT);
        let tls = pin.client_config().map_err(|error| error.to_string())?;
        let http = builder.tls_backend_preconfigured(tls).build().map_err(|error| error.to_string())?;
        let username = spec.bmc_username.clone().unwrap_or_default();
        Ok(Bmc { http, pin, url, username, password: spec.bmc_password.clone(), system_uuid })
    }

    /// Checks that the BMC could power off this host, which is running.
    pub(super) async fn check(&self) -> Result<(), String> {
        let (_, system) = self.system().await?;
        self.reset_url(&system)?;
        if is_off(&system) {
            return Err(
                "the BMC reports that its server is off, so it belongs to another one; correct bmcUrl"
                    .to_owned(),
            );
        }
        Ok(())
    }

    /// Cuts the host's power, and returns once the BMC reports that it is off.
    pub(super) async fn power_off(&self) -> Result<(), String> {
        let (url, system) = self.system().await?;
        let request = self.http.post(self.reset_url(&system)?).json(&json!({ "ResetType": "ForceOff" }));
        // Many BMCs refuse the order for a server that is off already.
        let refusal = self.send(request).await.err();
        let deadline = Instant::now() + POWER_OFF_TIMEOUT;
        while !is_off(&self.get(&url).await?) {
            if refusal.is_some() || Instant::now() > deadline {
                return Err(refusal.unwrap_or_else(|| {
                    "the BMC accepted the power-off, but the server is still on".to_owned()
                }));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Returns the URL and the description of the host's `ComputerSystem`.
    async fn system(&self) -> Result<(Url, Value), String> {
        let mut url = self.url.clone();
        if !url.path().trim_end_matches('/').starts_with(&format!("{SYSTEMS_PATH}/")) {
            let listing = self.get(&self.at(SYSTEMS_PATH)).await?;
            let members = listing["Members"].as_array().into_iter().flatten();
            url = match members.filter_map(|member| member["@odata.id"].as_str()).collect::<Vec<_>>()[..] {
                [only] => self.at(only),
                [] => {
                    return Err("the BMC lists no server; check that bmcUrl is a Redfish service".to_owned());
                }
                ref paths => {
                    return Err(bounded(&format!(
                        "the BMC manages several servers; add this host's path to bmcUrl: {}",
                        paths.join(", ")
                    )));
                }
            };
        }
        let system = self.get(&url).await?;
        let reported = system["UUID"].as_str().and_then(|text| text.parse().ok());
        match (self.system_uuid, reported) {
            (Some(own), Some(reported)) if !may_be_same_server(own, reported) => {
                Err(format!("the BMC manages the server {reported}, but this host is {own}; correct bmcUrl"))
            }
            _ => Ok((url, system)),
        }
    }

    fn reset_url(&self, system: &Value) -> Result<Url, String> {
        let target = system["Actions"]["#ComputerSystem.Reset"]["target"].as_str();
        Ok(self.at(target.ok_or("the BMC offers no power control for this server")?))
    }

    /// Resolves a link. It cannot lead away from the BMC.
    fn at(&self, path: &str) -> Url {
        let mut url = self.url.clone();
        url.set_path(path);
        url
    }

    async fn get(&self, url: &Url) -> Result<Value, String> {
        let body = self.send(self.http.get(url.clone())).await?;
        serde_json::from_slice(&body)
            .map_err(|_| "the BMC's response is not JSON; check that bmcUrl is a Redfish service".to_owned())
    }

    async fn send(&self, request: RequestBuilder) -> Result<Vec<u8>, String> {
        let request =
            request.basic_auth(&self.username, self.password.as_ref()).header("accept", "application/json");
        let mut response = request.send().await.map_err(|error| self.describe(&error))?;
        match response.status() {
            status if status.is_success() => {}
            StatusCode::UNAUTHORIZED => return Err("the BMC rejects the user name or password".to_owned()),
            StatusCode::FORBIDDEN => {
                return Err("the BMC's user lacks the permission to control power".to_owned());
            }
            status => {
                return Err(bounded(&format!("the BMC responds with {status} at {}", response.url().path())));
            }
        }
        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(|error| self.describe(&error))? {
            body.extend_from_slice(&chunk);
            if body.len() > MAX_RESPONSE_BYTES {
                return Err("the BMC's response is larger than 1 MiB".to_owned());
            }
        }
        Ok(body)
    }

    fn describe(&self, error: &reqwest::Error) -> String {
        if let Some(presented) = self.pin.rejected() {
            return format!(
                "the BMC's certificate is not trusted; verify its SHA-256 fingerprint, and pin it: {presented}"
            );
        }
        let cause =
            std::iter::successors(Some::<&dyn std::error::Error>(error), |error| error.source()).last();
        bounded(&format!("the leading controller cannot reach the BMC: {}", cause.unwrap_or(error)))
    }
}

fn is_off(system: &Value) -> bool {
    system["PowerState"] == "Off"
}

/// Compares SMBIOS UUIDs. Vendors disagree on their byte order, and some leave them unset.
fn may_be_same_server(own: Uuid, reported: Uuid) -> bool {
    let reversed = Uuid::from_u128(own.as_u128().swap_bytes());
    [own, reported].iter().any(|uuid| uuid.is_nil() || uuid.is_max())
        || [own, Uuid::from_bytes(own.to_bytes_le()), reversed].contains(&reported)
}

fn bounded(text: &str) -> String {
    text.chars().filter(|character| !character.is_control()).take(MAX_TROUBLE_CHARACTERS).collect()
}

#[test]
fn uuids_match_in_each_byte_order_or_if_unset() {
    let own = Uuid::from_u128(0x0011_2233_4455_6677_8899_aabb_ccdd_eeff);
    let same = [
        0x0011_2233_4455_6677_8899_aabb_ccdd_eeff,
        0x3322_1100_5544_7766_8899_aabb_ccdd_eeff,
        0xffee_ddcc_bbaa_9988_7766_5544_3322_1100,
        0,
        u128::MAX,
    ];
    assert!(same.iter().all(|reported| may_be_same_server(own, Uuid::from_u128(*reported))));
    assert!(!may_be_same_server(own, Uuid::from_u128(0x0011_2233_4455_6677_8899_aabb_ccdd_ffee)));
}
