//! The health of the members of load balancers, as this host finds it.
//!
//! The results are saved next to the rulesets that were built from them, so that a restarted agent sends no connection to a member
//! that is known to be down.

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;
use uuid::Uuid;

use super::prober::{CheckTargets, Prober};
use crate::error::Error;
use crate::kernel::notes;
use crate::network::health::{CheckKey, Health, HealthResults};
use crate::network::{Balancer, Frontend, Network};

/// The health checks of all networks on this host.
#[derive(Debug, Clone)]
pub(crate) struct HealthMonitor {
    directory: PathBuf,
    probers: Arc<Mutex<HashMap<Uuid, Prober>>>,
    board: Arc<ResultBoard>,
}

/// The results, which the probers write and the data plane reads.
#[derive(Debug, Default)]
struct ResultBoard {
    results: Mutex<HashMap<Uuid, HealthResults>>,
    /// The networks whose results have changed since [`HealthMonitor::changed`] last returned.
    changed: Mutex<BTreeSet<Uuid>>,
    notify: Notify,
}

impl ResultBoard {
    fn record(&self, network: Uuid, target: CheckKey, health: Health) {
        let old = self.results.lock().get_mut(&network).map(|results| results.insert(target, health));
        if old.is_some_and(|old| old != Some(health)) {
            self.announce(network);
        }
    }

    fn announce(&self, network: Uuid) {
        self.changed.lock().insert(network);
        self.notify.notify_one();
    }
}

impl HealthMonitor {
    pub(crate) fn new(directory: PathBuf) -> HealthMonitor {
        HealthMonitor { directory, probers: Arc::default(), board: Arc::default() }
    }

    /// Returns the current results for the checks of `network`, and forgets those of other checks.
    pub(crate) fn results(&self, network: &Network) -> HealthResults {
        let targets = targets(network);
        if targets.is_empty() {
            return HealthResults::new();
        }
        let saved = || parse_saved(&fs::read(self.file(network.uid)).ok()?);
        let mut all = self.board.results.lock();
        let results = all.entry(network.uid).or_insert_with(|| saved().unwrap_or_default());
        // A check whose settings have changed keeps its result until it has a new one, so a dead member stays out of service.
        let ended = results.iter().filter(|(key, _)| !targets.contains_key(key));
        let ended: HashMap<SocketAddr, Health> = ended.map(|(key, health)| (key.target, *health)).collect();
        let result = |key: CheckKey| Some((key, *results.get(&key).or(ended.get(&key.target))?));
        *results = targets.into_keys().filter_map(result).collect();
        results.clone()
    }

    /// Saves the results that the rules of a network are built from.
    pub(crate) fn save(&self, network: Uuid, results: &HealthResults) -> Result<(), Error> {
        let path = self.file(network);
        if results.is_empty() { notes::remove(&path) } else { notes::write(&path, &Vec::from_iter(results)) }
    }

    /// Starts, updates or ends the checks of `network`, whose namespace is at `path`.
    pub(crate) fn watch(&self, network: &Network, path: &Path) -> Result<(), Error> {
        let (uid, targets) = (network.uid, targets(network));
        if targets.is_empty() {
            return self.forget(uid);
        }
        let mut probers = self.probers.lock();
        let prober = match probers.entry(uid) {
            Entry::Occupied(prober) => prober.into_mut(),
            Entry::Vacant(slot) => {
                let board = self.board.clone();
                slot.insert(Prober::start(path, move |target, health| board.record(uid, target, health))?)
            }
        };
        prober.set_targets(targets);
        Ok(())
    }

    /// Ends the checks of a network, and deletes their results.
    pub(crate) fn forget(&self, network: Uuid) -> Result<(), Error> {
        self.probers.lock().remove(&network);
        self.board.results.lock().remove(&network);
        self.save(network, &HealthResults::new())
    }

    /// Returns a function that makes [`HealthMonitor::changed`] return `network`.
    pub(crate) fn announcer(&self, network: Uuid) -> impl Fn() + Send + 'static {
        let board = self.board.clone();
        move || board.announce(network)
    }

    /// Waits until results have changed, and returns their networks.
    pub(crate) async fn changed(&self) -> BTreeSet<Uuid> {
        self.board.notify.notified().await;
        std::mem::take(&mut self.board.changed.lock())
    }

    fn file(&self, network: Uuid) -> PathBuf {
        self.directory.join(format!("{network}-health.json"))
    }
}

/// Reads saved results. An agent of 0.4.0 leaves one for each address and port.
fn parse_saved(bytes: &[u8]) -> Option<HealthResults> {
    if let Ok(pairs) = serde_json::from_slice::<Vec<(CheckKey, Health)>>(bytes) {
        return Some(pairs.into_iter().collect());
    }
    let by_target: BTreeMap<SocketAddr, Health> = serde_json::from_slice(bytes).ok()?;
    Some(by_target.into_iter().map(|(target, health)| (CheckKey { target, id: 0 }, health)).collect())
}

/// Returns the checks of a network's members and proxies.
fn targets(network: &Network) -> CheckTargets {
    let mut targets = CheckTargets::new();
    let balancers = network.balancers_for_guests();
    let of_proxies = balancers.iter().flat_map(Balancer::proxied_frontends);
    let of_proxies = of_proxies.map(|frontend| &frontend.backend);
    for backend in network.frontends().flat_map(Frontend::backends).chain(of_proxies) {
        let Some(check) = backend.check.clone().map(Arc::new) else { continue };
        for member in &backend.members {
            targets.entry(check.key(*member)).or_insert_with(|| check.clone());
        }
    }
    targets
}
