//! Chooses the ACME account of an order, and gets its challenges to the proxies.
//!
//! Authorities limit new accounts, so most orders use one account that the whole cloud shares. A proxy answers for that account only
//! with the tokens of its own certificates. Each workspace also has an account of its own, which is registered only if it is needed.

use std::collections::BTreeMap;

use rempart_api::{Kind, Timestamp, Urn};
use uuid::Uuid;

use crate::core::agents::AgentFeature;
use crate::core::object::{Object, OrderChallenges};
use crate::core::state::State;
use crate::core::tx::Tx;
use crate::core::version::ClusterVersion;
use crate::network::balancers::members::Balancer;

impl Object {
    pub(crate) fn challenges(&self) -> Option<&OrderChallenges> {
        self.certificate_detail()?.challenges.as_ref()
    }
}

impl State {
    /// Returns the uid from which the account of a certificate's workspace is derived. A proxy answers all challenges of
    /// that account, so a wider scope would let one workspace obtain certificates for the domains of another.
    pub fn acme_account_of(&self, certificate: &Object) -> Option<Uuid> {
        certificate.automatic_domains().and_then(|_| self.workspace_account(&certificate.urn))
    }

    pub(crate) fn workspace_account(&self, urn: &Urn) -> Option<Uuid> {
        Some(self.get(&Urn::in_tenant(Kind::Workspace, urn.tenant(), urn.workspace()))?.uid)
    }

    /// Returns whether a certificate may be ordered through the shared account at `now`.
    pub fn may_use_shared_account(&self, certificate: &Object, now: Timestamp) -> bool {
        let (names, unproven) = (certificate.ordered_names(), certificate.awaited_names());
        let is_rival = |other: &Object| {
            // The authority would hand out the same token again, and the other workspace's proxy would answer it.
            let answered = other.challenges().filter(|challenges| challenges.expires_at > now);
            answered.is_some_and(|challenges| challenges.tokens.keys().any(|name| names.contains(name)))
                // The authority counts failures by account and name, so a false claim would use up the owner's attempts.
                || !other.ordered_names().is_disjoint(&unproven) && self.order_obstacle(other).is_none()
        };
        let mut others =
            self.of_kind(Kind::Certificate).filter(|other| other.urn.parent() != certificate.urn.parent());
        self.core.version >= ClusterVersion::WITH_SHARED_ACME_ACCOUNT
            && self
                .challenge_holders(certificate)
                .all(|(host, _)| !self.lacks(host, AgentFeature::AcmeChallenges))
            && !others.any(|other| is_rival(other))
    }

    /// Returns the holder and the uid of each load balancer at which the authority may validate a certificate.
    pub fn challenge_holders<'a>(&'a self, certificate: &'a Object) -> impl Iterator<Item = (&'a str, Uuid)> {
        let users = self.referrers(&certificate.urn).filter_map(|user| self.balancer(user));
        users.filter(|balancer| self.challenge_obstacle(balancer).is_none()).filter_map(|balancer| {
            Some((balancer.object.service_hosts().first()?.as_str(), balancer.object.uid))
        })
    }

    /// Returns the challenges of a balancer's certificates.
    pub(in crate::network) fn challenges_of(&self, balancer: &Balancer<'_>) -> Vec<OrderChallenges> {
        let certificates = self.linked(balancer.object, Kind::Certificate);
        let distinct = BTreeMap::from_iter(certificates.filter_map(|one| Some((one.uid, one.challenges()?))));
        distinct.into_values().cloned().collect()
    }
}

impl Tx {
    pub(crate) fn record_challenges(&mut self, uid: Uuid, challenges: &OrderChallenges) {
        self.update_certificate(uid, |detail| detail.challenges = Some(challenges.clone()));
    }
}
