//! The HAProxy processes that serve HTTP, HTTPS and the PROXY protocol, one in each front that needs it.
//!
//! ```text
//!   DataPlane::apply ── configuration ──> supervisor thread ──> files, start or reload, members in service
//!   report, metrics <──── state and counters ────┘
//! ```
//!
//! Each proxy has its own thread, so one that is slow or broken delays neither its network nor another tenant. The processes outlive
//! the agent, and the next agent adopts them without a reload.

pub(crate) mod config;
mod control;
mod process;

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use uuid::Uuid;

pub use self::process::proxy_supports_grpc;
use crate::error::{Error, ErrorContext as _};
use crate::host::HostConfig;
use crate::kernel::namespace::{Namespace, in_namespace};
use config::ProxyConfig;
pub use control::ProxyTraffic;
use process::ProxyProcess;

/// The time between two looks at a proxy that runs, and at one that is starting or reloading.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
const START_POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The time that a proxy has to load a configuration, or to answer again before it is restarted.
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// The pause before a rejected configuration is tried again. Failed reloads too count towards the limit that ends old workers.
const RELOAD_RETRY: Duration = Duration::from_secs(600);

/// The state of a balancer's proxy on this host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProxyState {
    /// The proxy does not start, or does not accept its configuration.
    Failed,
    /// The proxy serves its ports.
    Serving,
    /// The proxy also answers the challenges of a certificate authority.
    ServingChallenges,
}

/// The latest observation of each proxy, by the uid of its balancer.
type Observations = BTreeMap<Uuid, Observation>;

#[derive(Debug)]
struct Observation {
    state: ProxyState,
    traffic: ProxyTraffic,
    acme_tokens: Vec<String>,
}

/// The proxies of a host. Dropping the last copy ends their supervision, but not their processes.
#[derive(Debug, Clone)]
pub(crate) struct Proxies {
    /// The directory of their files, unless systemd runs them.
    own_directory: Option<PathBuf>,
    /// By the names of their namespaces.
    threads: Arc<Mutex<HashMap<String, SupervisorHandle>>>,
    observations: Arc<Mutex<Observations>>,
}

#[derive(Debug)]
struct SupervisorHandle {
    configs: Sender<ProxyConfig>,
    thread: JoinHandle<()>,
}

impl Proxies {
    pub(crate) fn new(host: &HostConfig) -> Proxies {
        let own_directory = (!process::is_run_by_systemd(host)).then(|| host.rulesets_dir.join("proxies"));
        Proxies { own_directory, threads: Arc::default(), observations: Arc::default() }
    }

    pub(crate) fn states(&self) -> BTreeMap<Uuid, (ProxyState, ProxyTraffic)> {
        self.observations.lock().iter().map(|(uid, seen)| (*uid, (seen.state, seen.traffic))).collect()
    }

    pub(crate) fn acme_tokens(&self, balancer: Uuid) -> Vec<String> {
        self.observations.lock().get(&balancer).map(|seen| seen.acme_tokens.clone()).unwrap_or_default()
    }

    /// Makes `config` the desired configuration of the proxy in `front`. `announce` is called whenever its state changes.
    pub(crate) fn set(
        &self,
        front: &Namespace,
        config: ProxyConfig,
        announce: impl Fn() + Send + 'static,
    ) -> Result<(), Error> {
        match self.threads.lock().entry(front.name().to_owned()) {
            // The thread receives for as long as its handle exists.
            Entry::Occupied(handle) => _ = handle.get().configs.send(config),
            Entry::Vacant(slot) => {
                let (configs, updates) = channel();
                let supervisor = Supervisor {
                    process: self.process(front),
                    config,
                    reload: None,
                    started: None,
                    silent_since: None,
                };
                let observations = self.observations.clone();
                // The new thread inherits the namespace, in which the proxy's control socket is.
                let thread = in_namespace(&front.path(), || {
                    let thread = std::thread::Builder::new().name("proxy".to_owned());
                    thread
                        .spawn(move || supervisor.run(&updates, &observations, announce))
                        .with_action(|| "supervise a proxy".to_owned())
                })?;
                slot.insert(SupervisorHandle { configs, thread });
            }
        }
        Ok(())
    }

    /// Stops the proxy in `front` if there is one, and deletes its files.
    pub(crate) fn remove(&self, front: &Namespace) -> Result<(), Error> {
        let handle = self.threads.lock().remove(front.name());
        if let Some(SupervisorHandle { configs, thread }) = handle {
            // A supervisor that still ran would start the proxy again.
            drop(configs);
            thread.join().unwrap_or_else(|_| tracing::error!("the supervisor of a proxy has panicked"));
        }
        self.process(front).remove().with_action(|| format!("stop the proxy in {}", front.name()))
    }

    fn process(&self, front: &Namespace) -> ProxyProcess {
        ProxyProcess::of(front.name(), self.own_directory.as_deref())
    }
}

/// Converges one process on its desired configuration.
struct Supervisor {
    process: ProxyProcess,
    config: ProxyConfig,
    /// The revision that the process was told to load, and when.
    reload: Option<(String, Instant)>,
    started: Option<Instant>,
    silent_since: Option<Instant>,
}

impl Supervisor {
    fn run(
        mut self,
        updates: &Receiver<ProxyConfig>,
        observations: &Mutex<Observations>,
        announce: impl Fn(),
    ) {
        let (balancer, mut last_state) = (self.config.balancer, None);
        loop {
            let observed = match self.step() {
                Ok(None) => None,
                Ok(Some(traffic)) if self.config.answers_challenges => {
                    Some((ProxyState::ServingChallenges, traffic))
                }
                Ok(Some(traffic)) => Some((ProxyState::Serving, traffic)),
                Err(error) => {
                    if last_state != Some(ProxyState::Failed) {
                        tracing::error!(%balancer, %error, "the proxy of a load balancer has failed; retrying");
                    }
                    Some((ProxyState::Failed, ProxyTraffic::default()))
                }
            };
            if let Some((state, traffic)) = observed {
                let tokens: &[String] =
                    if state == ProxyState::Failed { &[] } else { &self.config.acme_tokens };
                let old = observations
                    .lock()
                    .insert(balancer, Observation { state, traffic, acme_tokens: tokens.to_vec() });
                if last_state.replace(state) != Some(state)
                    || old.is_some_and(|old| old.acme_tokens != tokens)
                {
                    announce();
                }
            }
            match updates.recv_timeout(if observed.is_some() { POLL_INTERVAL } else { START_POLL_INTERVAL }) {
                Ok(config) => self.config = updates.try_iter().last().unwrap_or(config),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => break,
            }
        }
        observations.lock().remove(&balancer);
    }

    /// Takes the next step. Returns the counters if the desired configuration is in force, and `None` while the outcome is open.
    fn step(&mut self) -> io::Result<Option<ProxyTraffic>> {
        // The files always have the members' current health, with which systemd restarts a crashed proxy.
        self.process.write(&self.config)?;
        let traffic = match self.update_worker() {
            Ok(traffic) => traffic,
            Err(error) => return self.revive(&error).map(|()| None),
        };
        self.silent_since = None;
        match &self.reload {
            Some((_, sent)) if sent.elapsed() > START_TIMEOUT => Err(self.process.diagnose()),
            _ => Ok(traffic),
        }
    }

    /// Sets the members of the running worker. Returns its counters, or else asks for a reload if its configuration is outdated.
    fn update_worker(&mut self) -> io::Result<Option<ProxyTraffic>> {
        let (running, wanted) = (control::revision()?, &self.config.revision);
        // This precedes a reload, because the worker stays in service if that fails.
        control::set_members(&self.config.in_service)?;
        if running == *wanted {
            self.reload = None;
            return control::traffic().map(Some);
        }
        if !self
            .reload
            .as_ref()
            .is_some_and(|(revision, sent)| revision == wanted && sent.elapsed() < RELOAD_RETRY)
        {
            control::reload()?;
            self.reload = Some((wanted.clone(), Instant::now()));
        }
        Ok(None)
    }

    /// Handles a process that does not answer. That is normal for a moment, because its master replaces itself in every start and reload.
    fn revive(&mut self, error: &io::Error) -> io::Result<()> {
        if self.silent_since.get_or_insert_with(Instant::now).elapsed() > START_TIMEOUT {
            (self.silent_since, self.reload) = (None, None);
            self.process.stop()?;
            return Err(self.process.diagnose());
        }
        if error.kind() == io::ErrorKind::ConnectionRefused
            && self.started.is_none_or(|at| at.elapsed() > POLL_INTERVAL)
        {
            self.process.start()?;
            self.started = Some(Instant::now());
        }
        Ok(())
    }
}
