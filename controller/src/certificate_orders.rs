//! Orders and renews automatic certificates, for as long as this controller is the leader.
//!
//! Each tenant has one order at a time, so none can hold up the others. An order keeps no state of its own: a new leader starts it again.

mod acme;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use rempart_model::{Command, IssuedCertificate, NetworkCommand, Object, State, renewal_time};
use uuid::Uuid;

use crate::pki::Sealer;
use crate::raft::Node;
use crate::replica::{Replica, now, propose_as_system};
pub(crate) use acme::AcmeClient;
use acme::OrderError;

const MAX_ORDERS: usize = 8;
const PAUSE: Duration = Duration::from_millis(500);
const ORDER_TIMEOUT: Duration = Duration::from_secs(300);

/// Limits each tenant to a burst of orders and then a steady rate, because the authority's own limits apply to the whole cloud.
/// It holds the time at which each tenant's allowance is complete again.
#[derive(Default)]
struct OrderLimiter(BTreeMap<String, Instant>);

impl OrderLimiter {
    const BURST: u32 = 50;
    const INTERVAL: Duration = Duration::from_secs(180);

    /// Counts an order, unless the tenant has to wait.
    fn admit(&mut self, tenant: &str, now: Instant) -> bool {
        self.0.retain(|_, refilled| *refilled > now);
        let refilled = self.0.entry(tenant.to_owned()).or_insert(now);
        let is_admitted = *refilled + Self::INTERVAL <= now + Self::INTERVAL * Self::BURST;
        *refilled += Self::INTERVAL * u32::from(is_admitted);
        is_admitted
    }
}

pub(crate) struct CertificateOrders {
    pub(crate) node: Node,
    pub(crate) replica: Replica,
    pub(crate) sealer: Arc<Sealer>,
    /// The client for the operator's certificate authority, if there is one.
    pub(crate) client: Option<AcmeClient>,
}

impl CertificateOrders {
    /// Runs until this controller stops.
    pub(crate) async fn run(self) {
        let mut leadership = self.node.leadership();
        while leadership.wait_for(|now| now.is_me).await.is_ok() {
            tokio::select! {
                _ = leadership.wait_for(|now| !now.is_me) => {}
                () = self.order_all() => {}
            }
        }
    }

    async fn order_all(&self) {
        let (mut running, mut busy_tenants) = (FuturesUnordered::new(), BTreeSet::new());
        let mut limiter = OrderLimiter::default();
        loop {
            for certificate in self.replica.state().certificates_to_order(now()) {
                let tenant = certificate.urn.tenant().to_owned();
                if running.len() < MAX_ORDERS
                    && !busy_tenants.contains(&tenant)
                    && limiter.admit(&tenant, Instant::now())
                {
                    busy_tenants.insert(tenant.clone());
                    running.push(async move {
                        self.order_and_record(&certificate).await;
                        tokio::time::sleep(PAUSE).await;
                        tenant
                    });
                }
            }
            tokio::select! {
                Some(tenant) = running.next() => {
                    busy_tenants.remove(&tenant);
                }
                () = tokio::time::sleep(PAUSE) => {}
            }
        }
    }

    async fn order_and_record(&self, certificate: &Object) {
        let (urn, uid) = (&certificate.urn, certificate.uid);
        let Some(account) = self.replica.state().acme_account_of(certificate) else { return };
        let result = tokio::time::timeout(ORDER_TIMEOUT, Box::pin(self.order(certificate, account))).await;
        let has_same_domains =
            |state: &State| state.by_uid(uid).is_some_and(|now| now.spec == certificate.spec);
        let command = match result.unwrap_or(Err(OrderError::TooSlow)) {
            Ok(issued) => {
                tracing::info!(%urn, "obtained a certificate");
                NetworkCommand::Issued(uid, issued)
            }
            // The failure of the former domains must not delay the order of the new ones.
            Err(_) if !has_same_domains(&self.replica.state()) => return,
            Err(error) => {
                tracing::warn!(%urn, ?error, "failed to order a certificate");
                NetworkCommand::OrderFailed(uid, error.to_string())
            }
        };
        // Authorities limit the number of orders, so a result is not given up while this controller leads.
        while let Err(error) =
            propose_as_system(&self.node, Command::Network(Box::new(command.clone()))).await
        {
            tracing::warn!(%urn, %error, "failed to record the order of a certificate; retrying");
            tokio::time::sleep(PAUSE).await;
        }
    }

    async fn order(&self, certificate: &Object, account: Uuid) -> Result<IssuedCertificate, OrderError> {
        let client = self.client.as_ref().ok_or(OrderError::NotConfigured)?;
        let domains = certificate.automatic_domains().unwrap_or_default().to_vec();
        let (chain, key) = client.order(self.sealer.acme_key(account), &domains).await?;
        Ok(IssuedCertificate {
            renew_at: renewal_time(&chain, now()).ok_or(OrderError::Unusable)?,
            sealed_key: self.sealer.seal_issued_key(&certificate.urn, &key),
            domains,
            chain,
        })
    }
}

#[test]
fn each_tenant_has_a_burst_of_orders_and_then_a_steady_rate() {
    let (mut limiter, start) = (OrderLimiter::default(), Instant::now());
    let mut admitted = |tenant, minutes: u64| {
        (0..99).filter(|_| limiter.admit(tenant, start + Duration::from_secs(minutes * 60))).count()
    };
    assert_eq!([admitted("a", 0), admitted("b", 1), admitted("a", 2), admitted("a", 60)], [50, 50, 0, 20]);
}
