//! The health of the members of load balancers, as this host finds it.
//!
//! The results are saved next to the rulesets that were built from them, so that a restarted agent sends no connection to a member
//! that is known to be down.

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fs;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use uuid::Uuid;

use super::prober::{CheckTargets, Prober};
use crate::error::{Error, ErrorContext as _};
use crate::network::{Balancer, Frontend, HealthCheck, Network};

/// The result of a member's health check, after its retries.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Health {
    /// The member accepted the connection, and the request if there is one.
    Healthy,
    /// Nothing listens on the port.
    Refused,
    /// The member did not answer in time, or has no route.
    Unresponsive,
    /// The answer to the HTTP request is an error, or is not HTTP.
    Failing,
}

/// The results of a network's health checks, by the address and port that are checked. Those without a result yet are absent.
pub type HealthResults = BTreeMap<SocketAddr, Health>;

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
    fn record(&self, network: Uuid, target: SocketAddr, health: Health) {
        let old = lock(&self.results).get_mut(&network).map(|results| results.insert(target, health));
        if old.is_some_and(|old| old != Some(health)) {
            self.announce(network);
        }
    }

    fn announce(&self, network: Uuid) {
        lock(&self.changed).insert(network);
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
        let saved = || serde_json::from_slice(&fs::read(self.file(network.uid)).ok()?).ok();
        let mut all = lock(&self.board.results);
        let results = all.entry(network.uid).or_insert_with(|| saved().unwrap_or_default());
        results.retain(|target, _| targets.contains_key(target));
        results.clone()
    }

    /// Saves the results that the rules of a network are built from.
    pub(crate) fn save(&self, network: Uuid, results: &HealthResults) -> Result<(), Error> {
        let path = self.file(network);
        let write = || {
            if results.is_empty() {
                let is_gone = |error: &io::Error| error.kind() == io::ErrorKind::NotFound;
                return fs::remove_file(&path)
                    .or_else(|error| if is_gone(&error) { Ok(()) } else { Err(error) });
            }
            fs::create_dir_all(&self.directory)?;
            fs::write(&path, serde_json::to_vec(results)?)
        };
        write().with_action(|| format!("write {}", path.display()))
    }

    /// Starts, updates or ends the checks of `network`, whose namespace is at `path`.
    pub(crate) fn watch(&self, network: &Network, path: &Path) -> Result<(), Error> {
        let (uid, targets) = (network.uid, targets(network));
        if targets.is_empty() {
            return self.forget(uid);
        }
        let mut probers = lock(&self.probers);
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
        lock(&self.probers).remove(&network);
        lock(&self.board.results).remove(&network);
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
        std::mem::take(&mut lock(&self.board.changed))
    }

    fn file(&self, network: Uuid) -> PathBuf {
        self.directory.join(format!("{network}-health.json"))
    }
}

/// Returns the checks of a network. If several frontends check the same port of a member, the strictest settings and the first path apply.
fn targets(network: &Network) -> CheckTargets {
    let mut targets = CheckTargets::new();
    let balancers = network.balancers_for_guests();
    let of_proxies = balancers.iter().flat_map(Balancer::proxied_frontends);
    for (target, check) in network.frontends().chain(of_proxies).flat_map(Frontend::checks) {
        let known: &mut HealthCheck = targets.entry(target).or_insert_with(|| check.clone());
        known.http = known.http.take().or_else(|| check.http.clone());
        known.interval_seconds = known.interval_seconds.min(check.interval_seconds);
        known.timeout_seconds = known.timeout_seconds.min(check.timeout_seconds);
        known.retries = known.retries.min(check.retries);
    }
    targets
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
