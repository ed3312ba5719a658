//! Decides when automatic certificates are ordered, and records the results.

use std::sync::Arc;

use rempart_api::load_balancer::PortMode;
use rempart_api::{Kind, Timestamp, Urn};
use uuid::Uuid;

use super::CHALLENGE_PORT;
use crate::core::object::{Detail, IssuedCertificate, Object, OrderFailure, ProxyState};
use crate::core::state::State;
use crate::core::tx::Tx;
use crate::network::balancers::members::Balancer;

/// The pause before the next order, by the number of failures since the last PUT. Public authorities allow about five failures an hour.
const BACK_OFF_SECONDS: [i64; 6] = [5, 120, 480, 1200, 2400, 3600];

/// The reason why no load balancer can prove a certificate's domains, from the most remote to the nearest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum OrderObstacle {
    Unused,
    NotPublic,
    NoHttpPort,
    ProxyNotReady,
}

impl Object {
    /// Returns the time from which an automatic certificate should be ordered; `None` for any other object.
    pub(super) fn order_due_at(&self) -> Option<Timestamp> {
        let (domains, detail) = (self.automatic_domains()?, self.certificate_detail());
        let current =
            detail.and_then(|detail| detail.issued.as_ref()).filter(|issued| issued.domains == domains);
        let retry_at = detail.and_then(|detail| detail.failure.as_ref()).map(|failure| {
            let seconds = BACK_OFF_SECONDS[(failure.count as usize).min(BACK_OFF_SECONDS.len() - 1)];
            Timestamp::from_unix_ms(failure.at.unix_ms() + seconds * 1000)
        });
        Some(current.map(|issued| issued.renew_at).max(retry_at).unwrap_or(self.modified_at))
    }
}

impl State {
    /// Returns the automatic certificates that can and should be ordered at `now`, the longest overdue first.
    pub fn certificates_to_order(&self, now: Timestamp) -> Vec<Arc<Object>> {
        let is_due = |certificate: &&Arc<Object>| {
            certificate.order_due_at().is_some_and(|due| due <= now)
                && !self.is_suspended(certificate.urn.tenant())
                && self.order_obstacle(certificate).is_none()
        };
        // A restored cluster may not know who has a public address by now.
        let all = self.of_kind(Kind::Certificate).filter(|_| self.read_only().is_none());
        let mut due: Vec<_> = all.filter(is_due).cloned().collect();
        due.sort_by_key(|certificate| certificate.order_due_at());
        due
    }

    /// Returns the uid from which the ACME account of a certificate is derived: that of its workspace. A proxy answers all challenges of
    /// an account, so a wider scope would let one workspace obtain certificates for the domains of another.
    pub fn acme_account_of(&self, certificate: &Object) -> Option<Uuid> {
        let urn = certificate.automatic_domains().map(|_| &certificate.urn)?;
        Some(self.get(&Urn::in_tenant(Kind::Workspace, urn.tenant(), urn.workspace()))?.uid)
    }

    /// Returns the obstacle of the load balancer that is nearest to proving the domains; `None` if one can.
    pub(super) fn order_obstacle(&self, certificate: &Object) -> Option<OrderObstacle> {
        let mut users = self.referrers(&certificate.urn).filter_map(|user| self.balancer(user));
        users.try_fold(OrderObstacle::Unused, |nearest, balancer| {
            Some(nearest.max(self.challenge_obstacle(&balancer)?))
        })
    }

    fn challenge_obstacle(&self, balancer: &Balancer<'_>) -> Option<OrderObstacle> {
        let is_ready = |holder: &String| {
            balancer.object.proxy_on(holder) == Some(ProxyState::ServingChallenges)
                && self.has_reported_addresses(balancer, holder)
        };
        if balancer.public_addresses.is_empty() {
            Some(OrderObstacle::NotPublic)
        } else if !balancer
            .spec
            .frontends
            .iter()
            .any(|own| (own.port, own.mode()) == (CHALLENGE_PORT, PortMode::Http))
        {
            Some(OrderObstacle::NoHttpPort)
        } else {
            (!balancer.object.service_hosts().first().is_some_and(is_ready))
                .then_some(OrderObstacle::ProxyNotReady)
        }
    }
}

impl Tx {
    /// Stores the result of an order, unless the certificate has been deleted meanwhile.
    pub(crate) fn record_order(&mut self, uid: Uuid, result: Result<&IssuedCertificate, &String>) {
        let Some(certificate) = self.state.by_uid(uid).filter(|object| object.automatic_domains().is_some())
        else {
            return;
        };
        let mut detail = certificate.certificate_detail().cloned().unwrap_or_default();
        let count = detail.failure.take().map_or(1, |failure| failure.count.saturating_add(1));
        match result {
            Ok(issued) => detail.issued = Some(issued.clone()),
            Err(message) => {
                detail.failure = Some(OrderFailure { message: message.clone(), at: self.now, count })
            }
        }
        self.write(Object { detail: Detail::Certificate(Box::new(detail)), ..(**certificate).clone() });
    }
}
