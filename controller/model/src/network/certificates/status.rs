//! The status of a certificate, and the reasons why it is missing or will not be renewed.

use std::collections::BTreeSet;

use rempart_api::{Kind, Timestamp, Urn};

use super::facts::CertificateFacts;
use super::orders::OrderObstacle;
use super::{CHALLENGE_PORT, chain};
use crate::core::explanation::Explanation;
use crate::core::message::Message;
use crate::core::object::Object;
use crate::core::spec::StatusFields;
use crate::core::state::State;
use crate::core::tx::ObjectChange;
use crate::network::balancers::backends::backends;
use crate::network::balancers::members::Balancer;

/// The time before its expiry from which an uploaded certificate has a warning.
const WARNING_PERIOD_MS: i64 = 14 * 86_400_000;

impl Object {
    /// Returns the end of a certificate's validity; `None` until it is issued or uploaded, and for other kinds.
    pub fn certificate_expiry(&self) -> Option<Timestamp> {
        facts(self).map(|facts| facts.expires_at)
    }

    /// Returns the end of a certificate's validity if that is near or past, and no renewal can be expected.
    pub(crate) fn endangered_expiry(&self, now: Timestamp) -> Option<Timestamp> {
        let expiry = self.certificate_expiry()?;
        // An automatic certificate may live for only a few days, so it gets half of its time for renewals first.
        let renewing_ms =
            self.issued_certificate().map(|issued| (expiry.unix_ms() - issued.renew_at.unix_ms()) / 2);
        let period_ms = renewing_ms.map_or(WARNING_PERIOD_MS, |ms| ms.min(WARNING_PERIOD_MS));
        (expiry.unix_ms() - now.unix_ms() <= period_ms).then_some(expiry)
    }
}

impl State {
    /// Returns the certificates whose status the change of a load balancer, of its security groups, or of a managed service can affect.
    pub(crate) fn certificates_affected_by<'a>(
        &'a self,
        change: &'a ObjectChange,
    ) -> impl Iterator<Item = Urn> + 'a {
        let versions = change
            .before
            .iter()
            .chain(&change.after)
            .filter(|object| object.urn.kind() == Kind::LoadBalancer);
        let is_filter =
            matches!(change.urn.kind(), Kind::SecurityGroup | Kind::SecurityGroupRule | Kind::Nic);
        let filtered = is_filter.then(|| self.balancers_affected_by(change)).into_iter().flatten();
        let balancers = versions.chain(filtered.filter_map(|urn| self.get(&urn)));
        let service =
            change.after.iter().chain(&change.before).next().and_then(|object| match object.urn.kind() {
                Kind::ModelEndpoint => Some(&object.urn),
                Kind::Instance => object.manager(),
                _ => None,
            });
        let parts = service.into_iter().flat_map(|service| self.managed_by(service)).map(|part| &part.urn);
        let managed = parts.filter(|part| part.kind() == Kind::Certificate).cloned();
        balancers.flat_map(|balancer| self.targets(balancer, Kind::Certificate)).chain(managed)
    }
}

fn facts(certificate: &Object) -> Option<CertificateFacts> {
    CertificateFacts::read(&certificate.served_certificate()?.chain)
}

pub(super) fn add_fields(state: &State, certificate: &Object, fields: &mut StatusFields) {
    let facts = facts(certificate);
    fields.set_some("expiresAt", facts.as_ref().map(|facts| facts.expires_at));
    fields.set_some("issuer", facts.as_ref().map(|facts| &facts.issuer));
    fields.set("validFor", facts.map(|facts| facts.dns_names).unwrap_or_default());
    fields.set_some(
        "nextOrderAt",
        certificate.order_due_at().filter(|_| state.order_obstacle(certificate).is_none()),
    );
    fields.set("usedBy", BTreeSet::from_iter(state.referrers(&certificate.urn).map(|user| user.urn.name())));
}

/// Explains a certificate that needs attention or is being ordered; `None` if all is well, and for any other object.
pub(crate) fn explain(state: &State, object: &Object) -> Option<Explanation> {
    let (reason, message) = match object.automatic_domains() {
        Some(_) => explain_order(state, object)?,
        None if object.urn.kind() == Kind::Certificate => explain_upload(state, object)?,
        None => return None,
    };
    // The message of an automatic certificate keeps the cause, which is what the tenant has to remove.
    let has_expired = object.certificate_expiry().is_some_and(|end| end < state.core.clock);
    Some(Explanation::shared(if has_expired { "CertificateExpired" } else { reason }, message))
}

/// Describes a fault that the tenant has to repair, or else clients reject the certificate now or later.
pub(crate) fn defect(state: &State, certificate: &Object) -> Option<Message> {
    let reasons = [
        "CertificateBlocked",
        "CertificateChainIncomplete",
        "CertificateExpired",
        "CertificateInvalid",
        "ChallengePortClosed",
    ];
    explain(state, certificate).filter(|why| reasons.contains(&why.reason.as_str())).map(|why| why.tenant)
}

fn explain_upload(state: &State, certificate: &Object) -> Option<(&'static str, Message)> {
    let (name, now) = (certificate.urn.name(), state.core.clock);
    let text = certificate.served_certificate().map(|served| served.chain).unwrap_or_default();
    // Release 0.4.0 accepted such chains, and an intermediate certificate can expire after the upload.
    if let Err(why) = chain::check_path(&text, now) {
        return Some((
            "CertificateInvalid",
            message!(
                "certificate.may-be-rejected",
                "Clients may reject certificate {name}, because it {why}."
            ),
        ));
    }
    Some(match certificate.certificate_expiry().map(|end| end.unix_ms() - state.core.clock.unix_ms()) {
        None => (
            "AwaitingCertificate",
            message!("certificate.empty", "Certificate {name} is empty. Upload it with its private key."),
        ),
        Some(..0) => (
            "CertificateExpired",
            message!(
                "certificate.has-expired",
                "Certificate {name} has expired, so clients refuse to connect. Upload a renewed one."
            ),
        ),
        Some(0..WARNING_PERIOD_MS) => (
            "CertificateExpiring",
            message!(
                "certificate.expiring",
                "Certificate {name} expires within 14 days. Upload a renewed one."
            ),
        ),
        Some(_)
            if chain::check_path(&text, Timestamp::from_unix_ms(now.unix_ms() + WARNING_PERIOD_MS))
                .is_err() =>
        {
            (
                "CertificateExpiring",
                message!(
                    "certificate.intermediate-expiring",
                    "An intermediate certificate of {name} expires within 14 days. Upload the current chain."
                ),
            )
        }
        Some(_) if chain::lacks_issuer(&text) => (
            "CertificateChainIncomplete",
            message!(
                "certificate.chain-incomplete",
                "Certificate {name} has no intermediate certificate, so only clients that trust its issuer directly accept it. Upload the full chain; for a private authority, include its root."
            ),
        ),
        Some(_) => return None,
    })
}

fn explain_order(state: &State, certificate: &Object) -> Option<(&'static str, Message)> {
    let (name, detail) = (certificate.urn.name(), certificate.certificate_detail());
    let current = certificate.current_certificate().filter(|issued| issued.renew_at > state.core.clock);
    // An earlier failure was about other domains, or a PUT has asked for another attempt.
    let failure = detail
        .and_then(|detail| detail.failure.as_ref())
        .filter(|failure| failure.count > 0 || failure.not_before > Some(state.core.clock));
    let blocked = |message: Message| Some(("CertificateBlocked", message));
    match (state.order_obstacle(certificate), failure) {
        (Some(OrderObstacle::Unused), _) => blocked(message!(
            "certificate.unused",
            "Certificate {name} is ordered and renewed only while it is in use. Add it to a public load balancer."
        )),
        (Some(OrderObstacle::NotPublic), _) => blocked(message!(
            "certificate.not-public",
            "Certificate {name} cannot be ordered or renewed, because its load balancer has no public IP. Make the load balancer public."
        )),
        (Some(OrderObstacle::NoHttpPort), _) => blocked(message!(
            "certificate.no-http-port",
            "Certificate {name} cannot be ordered or renewed, because its load balancer does not serve HTTP on port 80. Add that port."
        )),
        // Orders are still placed, because a private authority may be among the admitted clients.
        _ if certificate.manager().is_none()
            && !state
                .referrers(&certificate.urn)
                .filter_map(|user| state.balancer(user))
                .any(|user| admits_authority(state, &user)) =>
        {
            Some((
                "ChallengePortClosed",
                message!(
                    "certificate.challenge-port-closed",
                    "Certificate {name} cannot be ordered or renewed at a public authority, because the security groups of its load balancer restrict port 80. Admit every client to that port."
                ).followed_by(failure.map_or("", |failure| &failure.message)),
            ))
        }
        (_, Some(failure)) => Some((
            "CertificateOrderFailed",
            message!("certificate.order-failed", "The order of certificate {name} has failed, and will be repeated. {}", failure.message),
        )),
        _ => current
            .is_none()
            .then(|| ("OrderingCertificate", message!("certificate.ordering", "Certificate {name} is being ordered."))),
    }
}

fn admits_authority(state: &State, balancer: &Balancer<'_>) -> bool {
    let port = backends(balancer.spec)
        .find(|own| own.frontend.port == CHALLENGE_PORT && own.frontend.http.is_some());
    port.is_some_and(|port| {
        balancer.external_clients().any(|client| state.admits_client(balancer, port, &[], client))
    })
}
