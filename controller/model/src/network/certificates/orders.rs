//! Decides when automatic certificates are ordered, and records the results.

use std::sync::Arc;

use rempart_api::load_balancer::PortMode;
use rempart_api::{Kind, Timestamp};
use uuid::Uuid;

use super::CHALLENGE_PORT;
use crate::core::message::Message;
use crate::core::object::{CertificateDetail, Detail, IssuedCertificate, Object, OrderFailure, ProxyState};
use crate::core::state::State;
use crate::core::tx::Tx;
use crate::network::balancers::members::Balancer;

/// The pause before the next order, by the number of failures since the last PUT. Let's Encrypt allows five failures an hour, and
/// eventually pauses a name that keeps failing more than once a day.
const BACK_OFF_SECONDS: [i64; 10] = [5, 120, 480, 1200, 2400, HOUR, 2 * HOUR, 4 * HOUR, 8 * HOUR, 24 * HOUR];
const HOUR: i64 = 3600;

/// The failure of every order in a cloud whose operator has chosen no authority.
pub const NO_AUTHORITY: Message = message!(
    "certificate.no-authority",
    "This cloud has no certificate authority. Ask the operator to set acme-directory, or upload a certificate."
);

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
        self.automatic_domains()?;
        let failure = self.certificate_detail().and_then(|detail| detail.failure.as_ref());
        let retry_at = failure.map(|failure| {
            Timestamp::from_unix_ms(failure.at.unix_ms() + self.back_off_seconds(failure) * 1000)
        });
        let renew_at = self.current_certificate().map(|issued| issued.renew_at);
        Some(
            renew_at
                .max(retry_at)
                .max(failure.and_then(|failure| failure.not_before))
                .unwrap_or(self.modified_at),
        )
    }

    fn back_off_seconds(&self, failure: &OrderFailure) -> i64 {
        let seconds = BACK_OFF_SECONDS[(failure.count as usize).min(BACK_OFF_SECONDS.len() - 1)];
        if seconds <= HOUR || NO_AUTHORITY == failure.message {
            return seconds.min(HOUR);
        }
        // A certificate that is about to expire gets several more attempts first.
        let left = self.certificate_expiry().map(|end| (end.unix_ms() - failure.at.unix_ms()) / 1000);
        left.filter(|left| *left > 0).map_or(seconds, |left| (left / 4).clamp(HOUR, seconds))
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

    /// Returns the obstacle of the load balancer or service that is nearest to proving the domains; `None` if one can.
    pub(super) fn order_obstacle(&self, certificate: &Object) -> Option<OrderObstacle> {
        if let Some(answers) = self.service_answers_challenges(certificate.uid) {
            return (!answers).then_some(OrderObstacle::ProxyNotReady);
        }
        let mut users = self.referrers(&certificate.urn).filter_map(|user| self.balancer(user));
        users.try_fold(OrderObstacle::Unused, |nearest, balancer| {
            Some(nearest.max(self.challenge_obstacle(&balancer)?))
        })
    }

    pub(super) fn challenge_obstacle(&self, balancer: &Balancer<'_>) -> Option<OrderObstacle> {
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
    /// Changes the stored fields of an automatic certificate, unless it has been deleted meanwhile.
    pub(super) fn update_certificate(&mut self, uid: Uuid, change: impl FnOnce(&mut CertificateDetail)) {
        let Some(certificate) = self.state.by_uid(uid).filter(|object| object.automatic_domains().is_some())
        else {
            return;
        };
        let mut detail = certificate.certificate_detail().cloned().unwrap_or_default();
        let before = detail.clone();
        change(&mut detail);
        let chain = |detail: &CertificateDetail| detail.issued.as_ref().map(|issued| issued.chain.clone());
        let affects_guest = detail.challenges != before.challenges || chain(&detail) != chain(&before);
        let written =
            self.write(Object { detail: Detail::Certificate(Box::new(detail)), ..(**certificate).clone() });
        self.release_predecessors(&written);
        if affects_guest {
            self.reconfigure_service(&written);
        }
    }

    /// Stores the result of an order. A failure has its message, and perhaps the earliest time for the next order.
    pub(crate) fn record_order(
        &mut self,
        uid: Uuid,
        result: Result<&IssuedCertificate, (&String, Option<Timestamp>)>,
    ) {
        let at = self.now;
        self.update_certificate(uid, |detail| {
            let count = detail.failure.take().map_or(1, |failure| failure.count.saturating_add(1));
            match result {
                Ok(issued) => (detail.issued, detail.challenges) = (Some(issued.clone()), None),
                Err((message, not_before)) => {
                    detail.failure = Some(OrderFailure { message: message.clone(), at, count, not_before })
                }
            }
        });
    }

    /// Moves a renewal, unless the certificate has been renewed meanwhile.
    pub(crate) fn move_renewal(&mut self, uid: Uuid, old: Timestamp, new: Timestamp) {
        self.update_certificate(uid, |detail| {
            detail
                .issued
                .iter_mut()
                .filter(|issued| issued.renew_at == old)
                .for_each(|issued| issued.renew_at = new);
        });
    }
}
