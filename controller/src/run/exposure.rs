//! Derives a controller's inbound and outbound exposure from its settings.

use rempart_api::cluster::{ConnectionPurpose, ExposureReport};
use reqwest::Url;
use tokio::sync::watch;

use crate::config::RunArgs;
use crate::raft::Members;
use crate::replica::now;
use crate::telemetry::exposure::Exposure;

const POSTGRES_PORT: u16 = 5432;

pub(super) fn exposure(
    settings: &RunArgs,
    key_service: Option<String>,
    members: watch::Receiver<Members>,
) -> Exposure {
    let mut identity_providers = Vec::new();
    let mut endpoints = Vec::new();
    for issuer in settings.oidc_issuers.clone().into_iter().flatten() {
        let urls = [Some(&issuer.url), issuer.jwks_url.as_ref(), issuer.token_url.as_ref()];
        let places = urls.into_iter().flatten().filter_map(|address| host_and_port(&address.url, None));
        endpoints.extend(places.map(|endpoint| (endpoint, ConnectionPurpose::IdentityProvider)));
        identity_providers.push(issuer.url.text);
    }
    let database = settings.database_url.as_ref().and_then(|url| Url::parse(url).ok());
    let database = database.and_then(|url| host_and_port(&url, Some(POSTGRES_PORT)));
    endpoints.extend(database.map(|endpoint| (endpoint, ConnectionPurpose::Database)));
    endpoints.extend(key_service.map(|endpoint| (endpoint, ConnectionPurpose::KeyService)));
    let report = ExposureReport {
        operators: settings.operators.clone(),
        identity_providers,
        audit_days: settings.audit_days,
        watched_since: now(),
        connections: Vec::new(),
        incomplete: false,
    };
    Exposure { report, configured: endpoints, members }
}

/// `HOST:PORT` of a URL.
fn host_and_port(url: &Url, port: Option<u16>) -> Option<String> {
    Some(format!("{}:{}", url.host_str()?, url.port_or_known_default().or(port)?))
}
