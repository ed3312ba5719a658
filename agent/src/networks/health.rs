//! Puts the results of health checks in force, and publishes those of this host's own guests for the controllers, with the states of its proxies.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use rempart_net::{BalancerTraffic, CheckKey, Health, Network, ProxyState, ProxyTraffic};
use rempart_proto::agent::v1 as wire;
use uuid::Uuid;

use super::Networks;
use crate::stop::StopSignal;

/// The pause after a round of changes. It bounds the work and the log entries that flapping members cause.
const PAUSE: Duration = Duration::from_millis(250);

/// The most results in a report, which keeps it far below the size limit of a message. Each network gets an equal share. Further checks
/// still act, but their status stays `checking`.
const MAX_RESULTS: usize = 20_000;

impl Networks {
    /// Returns the counters per load balancer. Blocks.
    pub fn balancer_traffic(&self) -> BTreeMap<Uuid, BalancerTraffic> {
        self.counters(|network| self.plane.balancer_traffic(network).ok())
    }

    /// Returns the state and the counters of this host's proxies, by load balancer.
    pub fn proxies(&self) -> BTreeMap<Uuid, (ProxyState, ProxyTraffic)> {
        self.plane.proxies()
    }

    /// Follows the results of the health checks until the agent stops.
    pub(super) async fn follow_health(self: Arc<Self>, stop: StopSignal) {
        loop {
            let changed = tokio::select! {
                changed = self.plane.health_changed() => changed,
                () = stop.wait() => return,
            };
            let networks = self.clone();
            let work = tokio::task::spawn_blocking(move || {
                changed.into_iter().for_each(|uid| networks.apply_health(uid));
                networks.publish_health();
            });
            work.await.unwrap_or_else(|error| tracing::error!(%error, "applying health checks failed"));
            tokio::time::sleep(PAUSE).await;
        }
    }

    fn apply_health(&self, uid: Uuid) {
        let slot = self.slot(uid);
        let mut applied = slot.lock();
        // A network that is not applied gets the results with its next reconciliation.
        if let Some(Err(error)) = applied.as_ref().map(|network| self.plane.apply_health(network)) {
            tracing::warn!(network = %uid, %error, "failed to update the members of a load balancer; retrying");
            *applied = None;
            self.notify();
        }
    }

    /// Publishes the results of the NICs on this host, if they have changed. Blocks.
    pub(super) fn publish_health(&self) {
        // Reading under the channel's lock keeps an older report from replacing a newer one.
        self.reports.health.send_if_modified(|known| {
            let networks = self.ledger.lock().snapshot().networks;
            let balanced: Vec<_> =
                networks.values().flatten().filter(|network| !network.balancers.is_empty()).collect();
            let share = |network: &&Arc<Network>| {
                self.local_results(network).into_iter().take(MAX_RESULTS / balanced.len())
            };
            let results = balanced.iter().flat_map(share).collect();
            let proxies = self
                .proxies()
                .into_iter()
                .map(|(balancer, (state, _))| proxy_report(balancer, state, self.plane.acme_tokens(balancer)))
                .collect();
            let report = Some(wire::MemberHealth { results, proxies });
            std::mem::replace(known, report) != *known
        });
    }

    fn local_results(&self, network: &Network) -> Vec<wire::HealthResult> {
        let nics =
            network.nics.iter().flat_map(|nic| nic.addresses.iter().map(|address| (*address, nic.uid)));
        let nics: BTreeMap<_, _> = nics.collect();
        let results =
            self.plane.health(network).into_iter().filter_map(|(CheckKey { target, id }, health)| {
                let health = match health {
                    Health::Healthy => wire::Health::Healthy,
                    Health::Refused => wire::Health::Refused,
                    Health::Unresponsive => wire::Health::Unresponsive,
                    Health::Failing => wire::Health::Failing,
                };
                let nic_uid = nics.get(&target.ip())?.to_string();
                Some(wire::HealthResult {
                    nic_uid,
                    target: target.to_string(),
                    health: health.into(),
                    check_id: id,
                })
            });
        results.collect()
    }
}

fn proxy_report(balancer: Uuid, state: ProxyState, acme_tokens: Vec<String>) -> wire::ProxyReport {
    let state = match state {
        ProxyState::Failed => wire::ProxyState::Failed,
        ProxyState::Serving => wire::ProxyState::Serving,
        ProxyState::ServingChallenges => wire::ProxyState::ServingChallenges,
    };
    wire::ProxyReport { balancer_uid: balancer.to_string(), state: state.into(), acme_tokens }
}
