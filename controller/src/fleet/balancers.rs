//! Load balancers in a host's session: their desired state on the way out, and the health of their members and proxies on the way into the log.

use std::collections::{BTreeMap, BTreeSet};

use rempart_model::{
    CheckKey, Command, DesiredBackend, DesiredBalancer, DesiredFront, DesiredFrontend, DesiredRoute,
    HealthResult, HealthResults, MemberTls, NetworkCommand, OrderChallenges, ProxyState,
};
use rempart_proto::agent::v1 as proto;
use tonic::Status;
use uuid::Uuid;

use super::networks::{public_address, to_strings};
use super::{Fleet, SessionGuard};
use crate::pki::{Sealer, certificates_in};

/// The most results that a NIC can have: one for each frontend or route of its network and IP version.
const MAX_RESULTS_PER_NIC: usize = 400;
/// The most NICs in one log entry, which keeps it below the size limit.
const NICS_PER_ENTRY: usize = 16;

pub(super) fn message(balancer: DesiredBalancer, sealer: &Sealer) -> proto::Balancer {
    let route = |route: DesiredRoute| proto::HttpRoute {
        host: route.host,
        path: route.path,
        backend: Some(backend(route.backend)),
    };
    let challenges = |order: OrderChallenges| {
        Some(proto::AcmeChallenges {
            tokens: order.tokens.into_values().collect(),
            thumbprint: sealer.acme_thumbprint(Sealer::SHARED_ACME_ACCOUNT)?,
            expires_at: order.expires_at.unix_ms() / 1000,
        })
    };
    let frontend = |frontend: DesiredFrontend| proto::Frontend {
        protocols: frontend.protocols,
        port: frontend.port.into(),
        http: frontend.http.map(|http| proto::HttpSettings {
            has_tls: http.has_tls,
            certificates: http
                .certificates
                .iter()
                .filter_map(|certificate| sealer.pem_bundle(certificate))
                .collect(),
            redirect_port: http.redirect_port.map(u32::from),
            is_sticky: http.is_sticky,
            idle_seconds: http.idle_seconds,
            routes: http.routes.into_iter().map(route).collect(),
        }),
        ..backend(frontend.backend)
    };
    let front = |front: DesiredFront| proto::Front {
        public_addresses: front.public_addresses.into_iter().map(public_address).collect(),
        hosts: to_strings(front.hosts),
        has_upper_ports: front.has_upper_ports,
        acme_thumbprint: front.acme_account.and_then(|account| sealer.acme_thumbprint(account)),
        acme_challenges: front.acme_challenges.into_iter().filter_map(challenges).collect(),
        role: match front.position {
            None => proto::FrontRole::Unspecified,
            Some(0) => proto::FrontRole::Holder,
            Some(_) => proto::FrontRole::Standby,
        }
        .into(),
    };
    proto::Balancer {
        front: balancer.front.map(front),
        uid: balancer.uid.to_string(),
        hostname: balancer.hostname,
        addresses: to_strings(balancer.addresses),
        groups: to_strings(balancer.groups),
        frontends: balancer.frontends.into_iter().map(frontend).collect(),
    }
}

/// Returns a frontend that has only the fields about its members.
fn backend(backend: DesiredBackend) -> proto::Frontend {
    let tls = |tls: MemberTls| proto::MemberTls {
        server_name: tls.server_name,
        authorities: tls.authorities.map(|pem| certificates_in(&pem).unwrap_or_default()),
    };
    proto::Frontend {
        target_port: backend.target_port.into(),
        members: to_strings(backend.members),
        check: backend.check.map(|check| proto::HealthCheck {
            id: check.id,
            port: check.port.into(),
            interval_seconds: check.interval,
            timeout_seconds: check.timeout,
            retries: check.retries,
            path: check.path,
            host: check.host,
            tls: check.tls.map(tls),
            uses_http2: check.uses_http2,
        }),
        sends_proxy_header: backend.sends_proxy_header,
        tls: backend.tls.map(tls),
        uses_http2: backend.uses_http2,
        least_connections: backend.least_connections,
        ..proto::Frontend::default()
    }
}

/// The first token of each ACME order, with the uid of a balancer whose proxy answers its challenges.
pub(super) type AcmeTokens = BTreeSet<(Uuid, String)>;

impl Fleet {
    /// Returns whether the proxy of a balancer on `host` has confirmed the challenges of an order.
    pub(crate) fn answers_challenges(&self, host: &str, balancer: Uuid, order: &OrderChallenges) -> bool {
        let hosts = self.inner.acme_tokens.lock();
        hosts
            .get(host)
            .zip(order.tokens.values().next())
            .is_some_and(|(tokens, first)| tokens.contains(&(balancer, first.clone())))
    }
}

/// The latest health that a session's host has reported.
#[derive(Default)]
pub(super) struct ReportedHealth {
    /// The results by NIC; none until the first report.
    nics: Option<BTreeMap<Uuid, HealthResults>>,
    proxies: BTreeMap<Uuid, ProxyState>,
    acme_tokens: AcmeTokens,
    /// Whether the state was found to have this report, and nothing on the host has changed since.
    is_recorded: bool,
}

impl ReportedHealth {
    /// Replaces the report. Results that this release cannot read are omitted.
    pub(super) fn set(&mut self, report: &proto::MemberHealth) {
        self.invalidate();
        let proxy = |report: &proto::ProxyReport| {
            let state = match report.state() {
                proto::ProxyState::Failed => ProxyState::Failed,
                proto::ProxyState::Serving => ProxyState::Serving,
                proto::ProxyState::ServingChallenges => ProxyState::ServingChallenges,
                proto::ProxyState::Unspecified => return None,
            };
            Some((report.balancer_uid.parse().ok()?, state))
        };
        self.proxies = report.proxies.iter().filter_map(proxy).collect();
        let tokens = report.proxies.iter().flat_map(|proxy| {
            proxy
                .acme_tokens
                .iter()
                .filter_map(|token| Some((proxy.balancer_uid.parse().ok()?, token.clone())))
        });
        self.acme_tokens = tokens.collect();
        let nics = self.nics.insert(BTreeMap::new());
        for result in &report.results {
            let health = match result.health() {
                proto::Health::Healthy => HealthResult::Healthy,
                proto::Health::Refused => HealthResult::Refused,
                proto::Health::Unresponsive => HealthResult::Unresponsive,
                proto::Health::Failing => HealthResult::Failing,
                proto::Health::Unspecified => continue,
            };
            let (Ok(nic), Ok(target)) = (result.nic_uid.parse(), result.target.parse()) else { continue };
            let results = nics.entry(nic).or_default();
            if results.len() < MAX_RESULTS_PER_NIC {
                results.insert(CheckKey { target, id: result.check_id }, health);
            }
        }
    }

    /// Makes the next [`ReportedHealth::record`] compare every NIC of the host again.
    pub(super) fn invalidate(&mut self) {
        self.is_recorded = false;
    }

    /// Proposes the results that the state lacks. A report can precede the arrival of its instance, so heartbeats repeat this call.
    pub(super) async fn record(&mut self, session: &SessionGuard) -> Result<(), Status> {
        let confirmed = &session.fleet.inner.acme_tokens;
        confirmed.lock().insert(session.host.clone(), self.acme_tokens.clone());
        let state = session.fleet.inner.replica.state();
        let Some(report) = self.nics.as_ref() else {
            return Ok(());
        };
        // A restored cluster takes no writes until it resumes.
        if state.read_only().is_some() {
            return Ok(());
        }
        for (balancer, proxy) in &self.proxies {
            if state.changes_proxy(&session.host, *balancer, *proxy) {
                let command = NetworkCommand::Proxy(session.host.clone(), *balancer, *proxy);
                session.commit(Command::Network(Box::new(command))).await?;
            }
        }
        if std::mem::replace(&mut self.is_recorded, true) {
            return Ok(());
        }
        let changes = Vec::from_iter(state.health_changes(&session.host, report));
        for some in changes.chunks(NICS_PER_ENTRY) {
            let command = NetworkCommand::Health(session.host.clone(), some.iter().cloned().collect());
            session.commit(Command::Network(Box::new(command))).await?;
        }
        Ok(())
    }
}
