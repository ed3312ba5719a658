//! A simulated controller: the production replica (consensus, state machine, projection, service, reconcilers) on its own runtime,
//! whose clock advances only when the world steps it. A crash drops that runtime with all its tasks.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use rempart_mutual_tls::{Ca, Credentials, Identity, Key};
use rempart_proto::raft::v1::raft_server::RaftServer;
use tokio::runtime::{Builder, Runtime};
use tokio::task::{AbortHandle, JoinHandle};
use tokio::time::{Instant, advance, sleep_until};
use tonic::codegen::Service as _;
use uuid::Uuid;

use crate::fleet::{DeadHostTime, Fleet};
use crate::leader::reconcile::{self, FoundingSettings};
use crate::pki::{Peers, Sealer};
use crate::raft::simulated::{self, Pause};
use crate::raft::{Limits, Node, RaftService, Settings, services};
use crate::replica::{Applier, Quarantine, Replica, read};
use crate::service::{Observations, Service};
use crate::store::projection::{self, Health, Projection};
use crate::store::simulated::{Connection, Latency, MemoryDatabase};

use super::digest::Digest;
use super::failover::sessions::Sessions;
use super::ledger::Ledger;
use super::machine::InstrumentedApplier;
use super::network::{BufferedResponse, Content, Network, Packet, request};
use super::{Scenario, clients};

/// A running simulated controller.
pub(super) struct Controller {
    pub(super) id: u64,
    // Declared first, so that it is dropped before the fields its tasks refer to.
    runtime: Runtime,
    pub(super) node: Node,
    pub(super) replica: Replica,
    service: Service,
    /// Present in a run with failovers.
    sessions: Option<Sessions>,
    server: RaftServer<RaftService>,
    projection: Arc<Projection>,
    network: Network,
    ledger: Ledger,
    /// The start of this controller's clock, and the time elapsed on it.
    started_at: Instant,
    lived_us: u64,
    /// Clock drift in thousandths; positive is faster.
    pub(super) drift: i64,
    /// World time at which the controller was last paused.
    pub(super) asleep_since_ms: u64,
    failed: Arc<Mutex<Option<String>>>,
    /// Incoming calls in progress, by caller and call number.
    incoming_calls: BTreeMap<(u64, u64), AbortHandle>,
    stopping: Option<JoinHandle<()>>,
    pub(super) digest: Digest,
    /// The applied index in its database at startup.
    pub(super) resumed: Option<u64>,
    /// Progress at the last invariant check.
    pub(super) seen_index: Option<u64>,
    pub(super) seen_commits: u64,
    pub(super) snapshot_index: Option<u64>,
}

/// State shared by all controllers of a run.
#[derive(Clone)]
pub(super) struct SharedSetup {
    pub(super) scenario: Scenario,
    pub(super) ledger: Ledger,
    pub(super) network: Network,
    pub(super) members: BTreeMap<u64, String>,
}

struct PostgresLatency;

impl Latency for PostgresLatency {
    async fn half(&self) {
        simulated::pause(Pause::Postgres).await;
    }

    fn breaks(&self) -> bool {
        simulated::breaks()
    }
}

/// Returns dummy credentials. They are never checked, because calls go through the simulated network.
fn credentials() -> Credentials {
    static CREDENTIALS: OnceLock<Credentials> = OnceLock::new();
    let make = || {
        let (ca, key) = (Ca::create("simulated").unwrap(), Key::generate().unwrap());
        let own = ca.sign_own(&Identity::Controller(1), &key, Duration::from_secs(3600)).unwrap();
        Credentials::new(ca.certificate().clone(), own, &key).unwrap()
    };
    CREDENTIALS.get_or_init(make).clone()
}

/// Returns limits small enough that segments fill up and snapshots are taken within a run.
fn limits() -> Limits {
    Limits {
        tail_bytes: 8 << 10,
        segment_bytes: 16 << 10,
        snapshot_after_bytes: 48 << 10,
        keep_bytes: 2 << 10,
        ..Limits::default()
    }
}

/// Returns the cluster's identity.
fn founding() -> FoundingSettings {
    FoundingSettings {
        network_policy: None,
        encrypts_volumes: false,
        cluster_id: Uuid::from_u128(1),
        region: "eu-1".to_owned(),
        zones: vec!["a".to_owned()],
    }
}

impl Controller {
    /// Starts a controller from the contents of its disk and database.
    pub(super) fn start(
        id: u64,
        log_dir: std::path::PathBuf,
        memory: &MemoryDatabase,
        common: &SharedSetup,
    ) -> Result<Controller, String> {
        let runtime = Builder::new_current_thread().enable_time().start_paused(true).build();
        let runtime = runtime.map_err(|error| error.to_string())?;
        let SharedSetup { scenario, ledger, network, members } = common.clone();
        let failed = Arc::new(Mutex::new(None));
        let noting = failed.clone();
        let memory = memory.clone();
        let resumed = memory.tables().mark.as_ref().map(|mark| mark.applied_index);
        let (node, replica, service, fleet, projection, started_at) = runtime.block_on(async {
            let loaded = memory.load();
            let applied = loaded.mark.as_ref().map(|mark| mark.applied_index);
            ledger.data().applied_indexes.insert(id, applied.unwrap_or_default());
            let keeper = Arc::new(Connection { database: memory, latency: PostgresLatency });
            // The queue is never full, because a push must not block the simulation's only thread.
            let bounds = projection::Limits {
                soft_bytes: 32 << 10,
                hard_bytes: 96 << 10,
                full_bytes: usize::MAX,
                ..projection::Limits::default()
            };
            let projection = Arc::new(Projection::start_with(keeper, applied, bounds));
            let quarantine = Quarantine::of(log_dir.parent().unwrap_or(&log_dir));
            let (applier, replica) = Applier::new(loaded.read(read), projection.clone(), quarantine)
                .map_err(|error| error.to_string())?;
            let settings = Settings { limits: limits(), ..Settings::new(id, log_dir) };
            let machine = InstrumentedApplier { id, applier, ledger: ledger.clone() };
            let node = Node::start(settings, machine, credentials()).await;
            let node = node.map_err(|error| error.to_string())?;
            let reading = replica.clone();
            if members.contains_key(&id) {
                let over = move || reading.state().core().cluster_id.is_some();
                node.initialize_if_empty(members.clone(), true, over);
            }
            let service = serve(&node, &replica, &projection, members, id)?;
            let sealer = Arc::new(Sealer::new(&[7; 32])?);
            // The controllers differ, as they do while an operator changes the setting.
            let dead_host_time = if id == 2 { DeadHostTime(7) } else { DeadHostTime::DEFAULT };
            let fleet = (scenario == Scenario::Failovers).then(|| {
                Fleet::new(node.clone(), replica.clone(), crate::pki::Keyring::new(sealer), dead_host_time)
            });
            let reconciling =
                reconcile::run_simulated(node.clone(), replica.clone(), fleet.clone(), founding(), 100);
            tokio::spawn(reconciling);
            let (watched, mut health) = (node.clone(), projection.health());
            tokio::spawn(async move {
                let lost = async {
                    let ended = health.wait_for(|health| matches!(health, Health::Failed { .. })).await;
                    format!("the projection ended: {:?}", ended.map(|health| health.clone()))
                };
                let why = tokio::select! {
                    biased;
                    why = watched.failed() => why,
                    why = lost => why,
                };
                *noting.lock().unwrap_or_else(PoisonError::into_inner) = Some(why);
            });
            Ok::<_, String>((node, replica, service, fleet, projection, Instant::now()))
        })?;
        Ok(Controller {
            id,
            server: services(node.clone()),
            runtime,
            node,
            replica,
            service,
            sessions: fleet.map(Sessions::new),
            projection,
            network,
            ledger: common.ledger.clone(),
            started_at,
            lived_us: 0,
            drift: 0,
            asleep_since_ms: 0,
            failed,
            incoming_calls: BTreeMap::new(),
            stopping: None,
            digest: Digest::default(),
            resumed,
            seen_index: None,
            seen_commits: 0,
            snapshot_index: None,
        })
    }

    /// Delivers the `arrived` packets and runs for `ms` milliseconds of world time.
    pub(super) fn step(&mut self, ms: u64, arrived: Vec<Packet>) {
        self.lived_us += ms * (1000 + self.drift).unsigned_abs();
        let until = self.started_at + Duration::from_micros(self.lived_us);
        let Controller {
            id,
            runtime,
            node,
            replica,
            service,
            sessions,
            server,
            network,
            ledger,
            incoming_calls: answering,
            ..
        } = self;
        let id = *id;
        answering.retain(|_, call| !call.is_finished());
        runtime.block_on(async {
            sessions.iter_mut().for_each(|sessions| sessions.expire(node));
            for Packet { from, content, .. } in arrived {
                let network = network.clone();
                match content {
                    Content::Call { call, path, bytes, cut } => {
                        let mut server = server.clone();
                        let answer = tokio::spawn(async move {
                            let Ok(answer) = server.call(request(&path, bytes, cut)).await;
                            let content =
                                Content::CallResponse { call, answer: BufferedResponse::pack(answer).await };
                            network.send(Packet { from: id, to: from, content });
                        });
                        answering.insert((from, call), answer.abort_handle());
                    }
                    Content::HungUp { call } => {
                        if let Some(call) = answering.remove(&(from, call)) {
                            call.abort();
                        }
                    }
                    Content::CallResponse { call, answer } => network.returned(id, call, answer),
                    Content::Request { call, request: question } => {
                        let (node, replica, service) = (node.clone(), replica.clone(), service.clone());
                        let ledger = ledger.clone();
                        tokio::spawn(async move {
                            let us = (&node, &replica, &service);
                            let reply = clients::answer(us, question, &ledger).await;
                            network.send(Packet {
                                from: id,
                                to: from,
                                content: Content::Response { call, reply },
                            });
                        });
                    }
                    Content::Heartbeat(heartbeat) => {
                        let due = sessions.as_mut().and_then(|all| all.receive((node, replica), *heartbeat));
                        if let Some((session, requests)) = due {
                            network.send(Packet {
                                from: id,
                                to: from,
                                content: Content::Fencing { session, requests },
                            });
                        }
                    }
                    Content::Response { .. } | Content::Fencing { .. } => {}
                }
            }
            sleep_until(until).await;
        });
    }

    /// Resumes after a pause of `ms`, making the clock jump.
    pub(super) fn wake_after(&mut self, ms: u64) {
        self.lived_us += ms * 1000;
        self.runtime.block_on(advance(Duration::from_millis(ms)));
    }

    /// Starts a graceful shutdown.
    pub(super) fn begin_stop(&mut self) {
        let (node, projection) = (self.node.clone(), self.projection.clone());
        self.stopping = Some(self.runtime.spawn(async move {
            node.stop().await;
            // Unflushed entries are replayed from the log.
            let _ = projection.stop(Duration::from_secs(2)).await;
        }));
    }

    /// Starts a leadership transfer.
    pub(super) fn begin_leadership_transfer(&self) {
        let node = self.node.clone();
        self.runtime.spawn(async move { node.transfer_leadership().await });
    }

    pub(super) fn has_stopped(&self) -> bool {
        self.stopping.as_ref().is_some_and(JoinHandle::is_finished)
    }

    pub(super) fn is_stopping(&self) -> bool {
        self.stopping.is_some()
    }

    /// Returns the index that the projection reports as durable in the database.
    pub(super) fn flushed(&self) -> Option<u64> {
        *self.projection.flushed().borrow()
    }

    /// Returns the fatal error, if any.
    pub(super) fn failure(&self) -> Option<String> {
        self.failed.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

fn serve(
    node: &Node,
    replica: &Replica,
    projection: &Projection,
    members: BTreeMap<u64, String>,
    id: u64,
) -> Result<Service, String> {
    let observed = Observations {
        flushed: projection.flushed(),
        missing_history: tokio::sync::watch::channel(0).1,
        held_up: tokio::sync::watch::channel(BTreeMap::new()).1,
        lost_hosts: tokio::sync::watch::channel(BTreeMap::new()).1,
        refused_hosts: tokio::sync::watch::channel(BTreeMap::new()).1,
        server_report: tokio::sync::watch::channel(None).1,
        exposure: tokio::sync::watch::channel(None).1,
    };
    let settings = crate::service::Settings {
        http_listen: ([127, 0, 0, 1], 80).into(),
        public_url: "http://api".to_owned(),
        operators: vec!["operator".to_owned()],
        deadline_percent: 100,
        cluster_version_limit: rempart_model::ClusterVersion::NEWEST,
        has_certificate_authority: false,
        send_key: Arc::new(|_, _| false),
    };
    let (peers, sealer) = (Peers::new(id, members, credentials()), Arc::new(Sealer::new(&[7; 32])?));
    Ok(Service::new(node.clone(), replica.clone(), projection.pressure(), peers, sealer, observed, settings))
}
