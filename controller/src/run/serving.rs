//! Listeners and background tasks of a running controller, and how they end.

use std::sync::Arc;
use std::time::Duration;

use anyhow::anyhow;
use futures::future::{FutureExt as _, TryFutureExt as _, select_all};
use rempart_daemon::http::TowerToHyperService;
use rempart_daemon::metrics;
use rempart_daemon::signals::ShutdownSignal;
use rempart_mutual_tls::{WebTls, accept};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::background::BackgroundTasks;
use super::core::{Core, Listeners};
use super::exposure::exposure;
use super::internal::{InternalServices, serve_internal};
use super::leader_tasks;
use super::services::Services;
use crate::audit::history;
use crate::config::RunArgs;
use crate::http::{self, Interface};
use crate::pki::{self, ClusterDir, Peers, RollbackGuard};
use crate::raft::Node;
use crate::replica::Replica;
use crate::store::Store;
use crate::store::projection::{Health, Projection};
use crate::telemetry::server::ServerMonitor;
use crate::telemetry::{self, Telemetry};

/// Timeout for a graceful stop of consensus.
const CONSENSUS_STOP_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for a listener to finish its requests.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout for flushing applied changes to Postgres.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(20);

type ListenerTask = JoinHandle<Result<(), String>>;

/// A controller that serves.
pub(super) struct RunningController {
    node: Node,
    projection: Arc<Projection>,
    store: Arc<Store>,
    /// By the names of their listeners.
    listener_tasks: Vec<(&'static str, ListenerTask)>,
    background: BackgroundTasks,
    stop: watch::Sender<bool>,
}

impl RunningController {
    /// Answers on all listeners, takes part in consensus, and starts the background tasks.
    pub(super) fn start(
        settings: &RunArgs,
        explicit_settings: toml::Table,
        core: Core,
        services: Services,
        listeners: Listeners,
    ) -> anyhow::Result<RunningController> {
        let mut background = BackgroundTasks::default();
        background.spawn(
            "membership watcher",
            follow_members(core.node.clone(), core.peers.clone(), core.cluster_dir.clone()),
        );
        background.spawn("leader probe", services.service.clone().probe());
        super::operator_token::spawn(&mut background, settings, &core.cluster_dir)?;
        leader_tasks::spawn(&mut background, settings, explicit_settings, &core, &services)?;
        let web = listeners.web_tls.as_ref().and_then(WebTls::validity);
        let listening = listen(settings, &core, &services, listeners)?;
        let Core { members, cluster_dir, keys, peers, rollback_guard, store, projection, replica, node } =
            core;

        let (founded, may_found) = (replica.clone(), rollback_guard.may_bootstrap(members.len() == 1));
        node.initialize_if_empty(members, may_found, move || founded.state().core().cluster_id.is_some());
        background.spawn(
            "membership recorder",
            record_membership(replica.clone(), rollback_guard, cluster_dir.clone()),
        );
        background.spawn("log purge", purge_log_after_upgrades(node.clone(), replica.clone()));
        background.spawn("blob reconciler", services.blobs.clone().reconcile_forever());
        background.spawn("metrics sweeper", services.http.metrics.clone().sweep_forever());
        let (reports, root_key) = watch::channel(cluster_dir.protection()?);
        background
            .spawn("root key keeper", pki::keeper::watch(cluster_dir.clone(), replica.clone(), reports));
        let machine = ServerMonitor {
            data_dir: settings.data_dir.clone(),
            credentials: keys.credentials.clone(),
            web,
            root_key,
        };
        background.spawn("server monitor", telemetry::server::watch(machine, services.server_report.clone()));
        let exposure = exposure(settings, cluster_dir.key_service_endpoint(), node.members());
        background.spawn("connection monitor", exposure.watch(services.exposure.clone()));
        background.spawn(
            "audit trail backfill",
            history::backfill(store.clone(), peers.clone(), services.missing_history.clone()),
        );
        if let Some(days) = settings.audit_days {
            background.spawn("audit trail trimming", history::trim(store.clone(), days));
        }
        let refusals = services.http.refusal_recorder.clone().run(services.service.clone());
        background.spawn("refusal recorder", replica.once_served(refusals));
        background.spawn("use recorder", services.service.clone().record_uses());
        let authenticator = services.authenticator.clone();
        background.spawn("issuer key refresh", async move { authenticator.refresh_keys_forever().await });
        background.spawn("certificate renewal", pki::keep_certificate(cluster_dir, keys.clone()));
        tracing::info!(replica_id = settings.replica_id, http = %settings.http_listen, internal = %settings.internal_listen, "serving");
        Ok(RunningController {
            node,
            projection,
            store,
            listener_tasks: listening,
            background,
            stop: services.stop,
        })
    }

    /// Waits for a shutdown signal or the failure of an essential component.
    pub(super) async fn ended(&mut self, shutdown: &ShutdownSignal) -> anyhow::Result<()> {
        let RunningController { node, projection, listener_tasks: listening, background, .. } = self;
        let listeners = listening.iter_mut().map(|(name, task)| task.map(|ended| (*name, ended)));
        tokio::select! {
            () = shutdown.to_end() => Ok(()),
            why = node.failed() => Err(anyhow!("consensus failed: {why}")),
            why = projection_failed(projection) => Err(anyhow!("Postgres failed: {why}")),
            // Some tasks end because consensus failed, which reports its cause a moment later.
            why = background.ended() => match timeout(Duration::from_secs(1), node.failed()).await {
                Ok(failure) => Err(anyhow!("consensus failed: {failure}")),
                Err(_) => Err(anyhow!(why)),
            },
            ((name, result), ..) = select_all(listeners) => Err(anyhow!("the {name} listener ended: {result:?}")),
        }
    }

    /// Transfers leadership, so that other controllers serve new requests, and then shuts down in order.
    pub(super) async fn stop(self) {
        let RunningController { node, projection, store, listener_tasks: listening, background, stop } = self;
        stop_consensus(&node, &projection).await;
        stop.send_replace(true);
        drop(background);
        for (listener, mut task) in listening {
            if !task.is_finished() && timeout(CLOSE_TIMEOUT, &mut task).await.is_err() {
                task.abort();
            }
            tracing::debug!(listener, "closed");
        }
        if let Err(error) = projection.stop(FLUSH_TIMEOUT).await {
            tracing::warn!(%error, "some changes were not written to Postgres; they are replayed from the log at the next start");
        }
        store.close().await;
    }
}

/// Starts all listeners.
fn listen(
    settings: &RunArgs,
    core: &Core,
    services: &Services,
    listeners: Listeners,
) -> anyhow::Result<Vec<(&'static str, ListenerTask)>> {
    let stopping = services.stop.subscribe();
    let internal = InternalServices {
        node: core.node.clone(),
        service: services.service.clone(),
        fleet: services.fleet.clone(),
        blobs: services.blobs.clone(),
        volume_backups: services.volume_backups.clone(),
        relays: services.relays.clone(),
        consoles: services.consoles.server(),
        history: history::server(core.store.clone()),
        metrics: services.http.metrics.clone(),
        enrolment: services.enrolment.clone(),
    };
    let connections = accept(listeners.internal, &core.keys.credentials)?;
    let internal = serve_internal(internal, core.replica.clone(), connections, stopping.clone());
    let mut listening = vec![("internal", tokio::spawn(internal.map_err(|error| error.to_string())))];

    let connections = usize::try_from(settings.http_connections).unwrap_or(usize::MAX);
    let serve_rest = |listener: TcpListener, name, interface| {
        let app = TowerToHyperService::new(http::router(services.http.clone(), interface));
        let limits = rempart_daemon::http::ListenerLimits {
            connections,
            ..rempart_daemon::http::ListenerLimits::new(name)
        };
        let stopping = stopping.clone();
        let task = match listeners.web_tls.clone() {
            Some(tls) => {
                let handshake = move |stream| tls.clone().accept(stream);
                let serving = rempart_daemon::http::serve_over(listener, limits, app, stopping, handshake);
                tokio::spawn(serving.map_err(|error| error.to_string()))
            }
            None => {
                let serving = rempart_daemon::http::serve(listener, limits, app, stopping);
                tokio::spawn(serving.map_err(|error| error.to_string()))
            }
        };
        (name, task)
    };
    match listeners.operators {
        None => listening.push(serve_rest(listeners.http, "rest", Interface::All)),
        Some(operators) => {
            listening.push(serve_rest(listeners.http, "rest", Interface::Tenants));
            listening.push(serve_rest(operators, "operators", Interface::Operators));
        }
    }
    if let Some((listener, handle)) = listeners.metrics {
        let telemetry = Telemetry {
            node: core.node.clone(),
            replica: core.replica.clone(),
            projection: core.projection.clone(),
            fleet: services.fleet.clone(),
            counted_at: parking_lot::Mutex::default(),
        };
        tokio::spawn(telemetry::measure_postgres(core.store.clone()));
        let collect = move || telemetry.collect();
        tokio::spawn(metrics::serve(listener, handle, collect, stopping));
    }
    Ok(listening)
}

/// Records for later starts that this controller had the State of a founded cluster.
async fn record_membership(replica: Replica, mut guard: RollbackGuard, cluster_dir: ClusterDir) {
    let mut states = replica.watch();
    let founded = states.wait_for(|state| state.core().cluster_id.is_some()).await.is_ok();
    if founded && let Err(error) = guard.record_membership(&cluster_dir) {
        tracing::error!(%error, "failed to record this controller's membership");
    }
    std::future::pending().await
}

/// Replaces the log by a snapshot whenever the cluster version has risen, so that the entries of earlier versions do not linger.
async fn purge_log_after_upgrades(node: Node, replica: Replica) {
    let mut states = replica.watch();
    let founded = states.wait_for(|state| state.core().cluster_id.is_some()).await;
    let Ok(mut version) = founded.map(|state| state.core().version) else { return };
    while let Ok(state) = states.wait_for(|state| state.core().version > version).await {
        version = state.core().version;
        node.purge_log_through(state.applied_index());
    }
}

/// The peers are those of the settings until the log has members, and those of the log from then on.
async fn follow_members(node: Node, peers: Peers, cluster_dir: ClusterDir) {
    let mut members = node.members();
    loop {
        let known = members.borrow_and_update().clone();
        if known.addresses.contains_key(&node.replica_id()) {
            peers.set_members(known.addresses.clone(), |id| known.votes(id));
            if let Err(error) = cluster_dir.record_controllers(&known.addresses) {
                tracing::warn!(%error, "join tokens will not list all controllers");
            }
        }
        if members.changed().await.is_err() {
            return;
        }
    }
}

/// Stops consensus, even while Postgres accepts no writes: the unwritten changes are in the log.
async fn stop_consensus(node: &Node, projection: &Projection) {
    let leaving = node.stop();
    tokio::pin!(leaving);
    if timeout(CONSENSUS_STOP_TIMEOUT, &mut leaving).await.is_err() {
        tracing::warn!("Postgres is not accepting writes; queued changes are replayed at the next start");
        projection.abort();
        leaving.await;
    }
}

async fn projection_failed(projection: &Projection) -> String {
    let mut health = projection.health();
    let failed = health.wait_for(|health| matches!(health, Health::Failed { .. })).await;
    match failed.as_deref() {
        Ok(Health::Failed { why }) => why.to_string(),
        _ => "the projection ended".to_owned(),
    }
}
