//! Load balancers in a host's session: their desired state on the way out, and the health of their members and proxies on the way into the log.

use std::collections::BTreeMap;

use rempart_model::{
    ClusterVersion, Command, DesiredBalancer, DesiredFront, DesiredFrontend, HealthResult, HealthResults,
    NetworkCommand, ProxyState,
};
use rempart_proto::agent::v1 as proto;
use tonic::Status;
use uuid::Uuid;

use super::SessionGuard;
use super::networks::{public_address, to_strings};
use crate::pki::Sealer;

/// The most results that a NIC can have: one for each frontend of its network and IP version.
const MAX_RESULTS_PER_NIC: usize = 400;
/// The most NICs in one log entry, which keeps it below the size limit.
const NICS_PER_ENTRY: usize = 16;

pub(super) fn message(balancer: DesiredBalancer, sealer: &Sealer) -> proto::Balancer {
    let frontend = |frontend: DesiredFrontend| proto::Frontend {
        protocols: frontend.protocols,
        port: frontend.port.into(),
        target_port: frontend.target_port.into(),
        members: to_strings(frontend.members),
        check: frontend.check.map(|(port, check)| proto::HealthCheck {
            port: port.into(),
            interval_seconds: check.interval,
            timeout_seconds: check.timeout,
            retries: check.retry,
            path: check.path,
        }),
        sends_proxy_header: frontend.sends_proxy_header,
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
        }),
    };
    let front = |front: DesiredFront| proto::Front {
        public_addresses: front.public_addresses.into_iter().map(public_address).collect(),
        hosts: to_strings(front.hosts),
        has_upper_ports: front.has_upper_ports,
        acme_thumbprint: front.acme_account.and_then(|account| sealer.acme_thumbprint(account)),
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

/// The latest health that a session's host has reported.
#[derive(Default)]
pub(super) struct ReportedHealth {
    /// The results by NIC; none until the first report.
    nics: Option<BTreeMap<Uuid, HealthResults>>,
    proxies: BTreeMap<Uuid, ProxyState>,
}

impl ReportedHealth {
    /// Replaces the report. Results that this release cannot read are omitted.
    pub(super) fn set(&mut self, report: &proto::MemberHealth) {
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
                results.insert(target, health);
            }
        }
    }

    /// Proposes the results that the state lacks. A report can precede the arrival of its instance, so heartbeats repeat this call.
    pub(super) async fn record(&self, session: &SessionGuard) -> Result<(), Status> {
        let state = session.fleet.inner.replica.state();
        let Some(report) =
            self.nics.as_ref().filter(|_| state.core().version >= ClusterVersion::WITH_LOAD_BALANCERS)
        else {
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
        let changes = Vec::from_iter(state.health_changes(&session.host, report));
        for some in changes.chunks(NICS_PER_ENTRY) {
            let command = NetworkCommand::Health(session.host.clone(), some.iter().cloned().collect());
            session.commit(Command::Network(Box::new(command))).await?;
        }
        Ok(())
    }
}
