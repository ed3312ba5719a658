//! The status of a certificate, and the reasons why it is missing or will not be renewed.

use std::collections::BTreeSet;

use rempart_api::{Kind, Timestamp, Urn};
use serde_json::{Map, Value, json};

use super::facts::CertificateFacts;
use super::orders::OrderObstacle;
use crate::core::explanation::Explanation;
use crate::core::object::Object;
use crate::core::state::State;
use crate::core::tx::ObjectChange;

/// The time before its expiry from which an uploaded certificate has a warning.
const WARNING_PERIOD_MS: i64 = 14 * 86_400_000;

impl Object {
    /// Returns the end of a certificate's validity; `None` until it is issued or uploaded, and for other kinds.
    pub fn certificate_expiry(&self) -> Option<Timestamp> {
        facts(self).map(|facts| facts.expires_at)
    }
}

impl State {
    /// Returns the certificates whose status the change of a load balancer can affect.
    pub(crate) fn certificates_affected_by<'a>(
        &'a self,
        change: &'a ObjectChange,
    ) -> impl Iterator<Item = Urn> + 'a {
        let versions = change
            .before
            .iter()
            .chain(&change.after)
            .filter(|object| object.urn.kind() == Kind::LoadBalancer);
        versions.flat_map(|balancer| self.targets(balancer, Kind::Certificate))
    }
}

fn facts(certificate: &Object) -> Option<CertificateFacts> {
    CertificateFacts::read(&certificate.served_certificate()?.chain)
}

/// Returns the kind-specific status fields of a certificate.
pub(crate) fn fields(state: &State, certificate: &Object) -> Map<String, Value> {
    let facts = facts(certificate);
    let users: BTreeSet<&str> = state.referrers(&certificate.urn).map(|user| user.urn.name()).collect();
    let fields = [
        ("expiresAt", json!(facts.as_ref().map(|facts| facts.expires_at))),
        ("issuer", json!(facts.as_ref().map(|facts| &facts.issuer))),
        ("validFor", json!(facts.map(|facts| facts.dns_names).unwrap_or_default())),
        (
            "nextOrderAt",
            json!(certificate.order_due_at().filter(|_| state.order_obstacle(certificate).is_none())),
        ),
        ("usedBy", json!(users)),
    ];
    fields
        .into_iter()
        .filter(|(_, value)| !value.is_null())
        .map(|(name, value)| (name.to_owned(), value))
        .collect()
}

/// Explains a certificate that needs attention or is being ordered; `None` if all is well, and for any other object.
pub(crate) fn explain(state: &State, object: &Object) -> Option<Explanation> {
    let (reason, message) = match object.automatic_domains() {
        Some(domains) => explain_order(state, object, domains)?,
        None if object.urn.kind() == Kind::Certificate => explain_upload(state, object)?,
        None => return None,
    };
    // The message of an automatic certificate keeps the cause, which is what the tenant has to remove.
    let has_expired = object.certificate_expiry().is_some_and(|end| end < state.core.clock);
    Some(Explanation::new(if has_expired { "CertificateExpired" } else { reason }, message.clone(), message))
}

fn explain_upload(state: &State, certificate: &Object) -> Option<(&'static str, String)> {
    let name = certificate.urn.name();
    Some(match certificate.certificate_expiry().map(|end| end.unix_ms() - state.core.clock.unix_ms()) {
        None => {
            ("AwaitingCertificate", format!("Certificate {name} is empty. Upload it with its private key."))
        }
        Some(..0) => (
            "CertificateExpired",
            format!("Certificate {name} has expired, so clients refuse to connect. Upload a renewed one."),
        ),
        Some(0..WARNING_PERIOD_MS) => (
            "CertificateExpiring",
            format!("Certificate {name} expires within 14 days. Upload a renewed one."),
        ),
        Some(_) => return None,
    })
}

fn explain_order(state: &State, certificate: &Object, domains: &[String]) -> Option<(&'static str, String)> {
    let (name, detail) = (certificate.urn.name(), certificate.certificate_detail());
    let current = detail
        .and_then(|detail| detail.issued.as_ref())
        .filter(|issued| issued.domains == domains && issued.renew_at > state.core.clock);
    // An earlier failure was about other domains, or a PUT has asked for another attempt.
    let failure = detail.and_then(|detail| detail.failure.as_ref()).filter(|failure| failure.count > 0);
    let blocked = |message: String| Some(("CertificateBlocked", message));
    match (state.order_obstacle(certificate), failure) {
        (Some(OrderObstacle::Unused), _) => blocked(format!(
            "Certificate {name} is ordered and renewed only while it is in use. Add it to a public load balancer."
        )),
        (Some(OrderObstacle::NotPublic), _) => blocked(format!(
            "Certificate {name} cannot be ordered or renewed, because its load balancer has no public IP. Make the load balancer public."
        )),
        (Some(OrderObstacle::NoHttpPort), _) => blocked(format!(
            "Certificate {name} cannot be ordered or renewed, because its load balancer does not serve HTTP on port 80. Add that port."
        )),
        (_, Some(failure)) => Some((
            "CertificateOrderFailed",
            format!("The order of certificate {name} has failed, and will be repeated. {}", failure.message),
        )),
        _ => current
            .is_none()
            .then(|| ("OrderingCertificate", format!("Certificate {name} is being ordered."))),
    }
}
