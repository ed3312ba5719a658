//! Orders and renews automatic certificates, for as long as this controller is the leader.
//!
//! Each tenant has one order at a time, so none can hold up the others. A new leader starts an order again.
//!
//! Invariant: an order of the shared account succeeds only by challenges that the certificate's own load balancers or endpoint have answered.
//! It accepts no earlier validation, and no other order has one of its names at the same time.

mod acme;
mod limits;
mod renewals;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::StreamExt as _;
use futures_util::future::join;
use futures_util::stream::FuturesUnordered;
use parking_lot::Mutex;
use rempart_api::Timestamp;
use rempart_model::{
    Command, IssuedCertificate, NO_AUTHORITY, NetworkCommand, Object, OrderChallenges, renewal_time,
};
use uuid::Uuid;

use super::pacing::pause_after;
use crate::fleet::Fleet;
use crate::pki::Sealer;
use crate::raft::Node;
use crate::replica::{Replica, now, propose_as_system};
pub(crate) use acme::AcmeClient;
use acme::{AcmeSession, OpenOrder, OrderError};
use limits::OrderLimits;

const MAX_ORDERS: usize = 8;
const PAUSE: Duration = Duration::from_millis(500);
const ORDER_TIMEOUT: Duration = Duration::from_secs(300);
/// The longest time for which one response holds up the orders of other certificates.
const MAX_COMMON_PAUSE: Duration = Duration::from_secs(3600);
/// The time that the proxies have to load the challenges of an order.
const PUBLISH_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) struct CertificateOrders {
    pub(crate) node: Node,
    pub(crate) replica: Replica,
    pub(crate) fleet: Fleet,
    pub(crate) sealer: Arc<Sealer>,
    /// The client for the operator's certificate authority, if there is one.
    pub(crate) client: Option<AcmeClient>,
}

impl CertificateOrders {
    /// Runs until this controller stops.
    pub(crate) async fn run(self) {
        let limits = Mutex::default();
        self.node.while_leading(|| join(self.order_all(&limits), self.follow_renewal_info())).await;
    }

    async fn order_all(&self, limits: &Mutex<OrderLimits>) {
        let mut running = FuturesUnordered::new();
        // The names that each tenant is ordering.
        let mut busy: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        loop {
            let began = Instant::now();
            for certificate in self.replica.state().certificates_to_order(now()) {
                let (tenant, names) = (certificate.urn.tenant().to_owned(), certificate.ordered_names());
                if running.len() < MAX_ORDERS
                    && busy.iter().all(|(other, ordered)| *other != tenant && ordered.is_disjoint(&names))
                    && limits.lock().admit(&certificate.urn, &names, Instant::now())
                {
                    busy.insert(tenant.clone(), names);
                    running.push(async move {
                        self.order_and_record(&certificate, limits).await;
                        tokio::time::sleep(PAUSE).await;
                        tenant
                    });
                }
            }
            tokio::select! {
                Some(tenant) = running.next() => {
                    busy.remove(&tenant);
                }
                () = tokio::time::sleep(pause_after(began.elapsed(), PAUSE)) => {}
            }
        }
    }

    async fn order_and_record(&self, certificate: &Object, limits: &Mutex<OrderLimits>) {
        let (urn, uid) = (&certificate.urn, certificate.uid);
        let Some(account) = self.replica.state().acme_account_of(certificate) else { return };
        let Some(session) = self.client.as_ref().map(AcmeClient::session) else {
            return self.record(NetworkCommand::OrderFailed(uid, NO_AUTHORITY.into())).await;
        };
        let result =
            tokio::time::timeout(ORDER_TIMEOUT, Box::pin(self.order(&session, certificate, account, limits)))
                .await;
        let command = match result.unwrap_or(Err(OrderError::TooSlow)) {
            Ok(issued) => {
                tracing::info!(%urn, "obtained a certificate");
                NetworkCommand::Issued(uid, issued)
            }
            Err(error) => {
                tracing::warn!(%urn, ?error, "failed to order a certificate");
                self.failure(certificate, &error, &session, &mut limits.lock())
            }
        };
        // An order for the former domains must neither delay the order of the new ones, nor replace a certificate that has them.
        if self
            .replica
            .state()
            .by_uid(uid)
            .is_some_and(|now| now.ordered_names() == certificate.ordered_names())
        {
            self.record(command).await;
        }
    }

    /// Counts a failure, and returns the command that records it with the time that the limits demand.
    fn failure(
        &self,
        certificate: &Object,
        error: &OrderError,
        session: &AcmeSession,
        limits: &mut OrderLimits,
    ) -> NetworkCommand {
        let requested = session.requested_delay();
        if requested.is_for_all {
            limits.pause_until(Instant::now() + requested.duration.min(MAX_COMMON_PAUSE));
        }
        let failed: &[String] = if let OrderError::NotValidated { all, .. } = error { all } else { &[] };
        match limits.count_failures(&certificate.urn, failed, Instant::now()).max(requested.duration) {
            delay if !delay.is_zero() => {
                NetworkCommand::OrderDeferred(certificate.uid, error.to_string(), after(delay))
            }
            _ => NetworkCommand::OrderFailed(certificate.uid, error.to_string()),
        }
    }

    /// Proposes a command until that succeeds. Authorities limit the number of orders, so nothing is given up while this controller leads.
    async fn record(&self, command: NetworkCommand) {
        while let Err(error) =
            propose_as_system(&self.node, Command::Network(Box::new(command.clone()))).await
        {
            tracing::warn!(%error, "failed to record the order of a certificate; retrying");
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Orders through the shared account if possible, and otherwise through `own_account`.
    async fn order(
        &self,
        session: &AcmeSession,
        certificate: &Object,
        own_account: Uuid,
        limits: &Mutex<OrderLimits>,
    ) -> Result<IssuedCertificate, OrderError> {
        let previous = certificate.issued_certificate().map(|issued| issued.chain.as_str());
        let order = match self.open_shared(session, certificate, previous).await? {
            Some(order) => order,
            None if previous.is_none()
                && !limits.lock().admit_account(&certificate.urn, own_account, Instant::now()) =>
            {
                return Err(OrderError::TooManyAccounts);
            }
            None => {
                session
                    .open(self.sealer.acme_key(own_account), &certificate.ordered_names(), previous)
                    .await?
            }
        };
        let (chain, key) = order.complete().await?;
        Ok(IssuedCertificate {
            renew_at: renewal_time(&chain, now()).ok_or(OrderError::Unusable)?,
            sealed_key: self.sealer.seal_issued_key(&certificate.urn, &key),
            domains: certificate.automatic_domains().unwrap_or_default().to_vec(),
            chain,
        })
    }

    /// Places an order through the shared account, and waits until the certificate's load balancers or endpoint answer its challenges.
    async fn open_shared(
        &self,
        session: &AcmeSession,
        certificate: &Object,
        previous: Option<&str>,
    ) -> Result<Option<OpenOrder>, OrderError> {
        let may_share = || self.replica.state().may_use_shared_account(certificate, now());
        if !may_share() {
            return Ok(None);
        }
        let key = self.sealer.acme_key(Sealer::SHARED_ACME_ACCOUNT);
        let Some((order, tokens)) =
            session.open_unvalidated(key, &certificate.ordered_names(), previous).await?
        else {
            return Ok(None);
        };
        let challenges = OrderChallenges { tokens, expires_at: after(2 * ORDER_TIMEOUT) };
        self.record(NetworkCommand::Challenges(certificate.uid, challenges.clone())).await;
        let deadline = Instant::now() + PUBLISH_TIMEOUT;
        loop {
            tokio::time::sleep(PAUSE).await;
            let state = self.replica.state();
            let holders = state.challenge_holders(certificate);
            let confirmed = Vec::from_iter(
                holders
                    .map(|(host, balancer)| self.fleet.answers_challenges(host, balancer, &challenges))
                    .chain(state.service_answers_challenges(certificate.uid)),
            );
            // A balancer that stays silent may not be the one that the names resolve to.
            if Instant::now() > deadline || !confirmed.contains(&false) {
                // A new leader is sure to see its predecessor's challenges only after an entry of its own, so it asks again.
                return if confirmed.contains(&true) {
                    Ok(may_share().then_some(order))
                } else {
                    Err(OrderError::NotPublished)
                };
            }
        }
    }
}

fn after(delay: Duration) -> Timestamp {
    Timestamp::from_unix_ms(now().unix_ms() + i64::try_from(delay.as_millis()).unwrap_or_default())
}
