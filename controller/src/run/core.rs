//! Opens a controller's foundations: keys, listeners, Postgres, State and consensus.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, anyhow};

use rempart_daemon::metrics::PrometheusHandle;
use rempart_daemon::signals::ShutdownSignal;
use rempart_mutual_tls::WebTls;
use rempart_mutual_tls::web::{self, WebTlsError};
use tokio::net::TcpListener;

use crate::auth::Authenticator;
use crate::config::{CertificateOptions, RunArgs};
use crate::pki::{ClusterDir, ClusterIdentity, ControllerKeys, Peers, RollbackGuard, keeper};
use crate::raft::{self, Node};
use crate::replica::{self, Applier, Quarantine, Replica};
use crate::store::projection::{Limits, Projection};
use crate::store::{self, Identity, Source, Store};

/// The parts that all services share.
pub(super) struct Core {
    /// Controllers by the settings.
    pub(super) members: BTreeMap<u64, String>,
    pub(super) cluster_dir: ClusterDir,
    pub(super) keys: Arc<ControllerKeys>,
    pub(super) peers: Peers,
    pub(super) rollback_guard: RollbackGuard,
    pub(super) store: Arc<Store>,
    pub(super) projection: Arc<Projection>,
    pub(super) replica: Replica,
    pub(super) node: Node,
}

/// A core, and what is handed on to the services that use it.
pub(super) struct OpenedCore {
    pub(super) core: Core,
    pub(super) authenticator: Authenticator,
    pub(super) listeners: Listeners,
}

/// Sockets that are bound before anything is touched, so that a taken port is reported first.
pub(super) struct Listeners {
    pub(super) http: TcpListener,
    pub(super) operators: Option<TcpListener>,
    pub(super) internal: TcpListener,
    pub(super) metrics: Option<(TcpListener, PrometheusHandle)>,
    /// For the REST API.
    pub(super) web_tls: Option<WebTls>,
}

impl Core {
    /// Opens the core. Returns `None` if a shutdown signal arrives meanwhile.
    pub(super) async fn open(
        settings: &RunArgs,
        shutdown: &ShutdownSignal,
    ) -> anyhow::Result<Option<OpenedCore>> {
        let members = settings.members().map_err(|why| anyhow!(why))?;
        let cluster_dir = ClusterDir::new(&settings.cluster_dir);
        tokio::select! {
            outcome = keeper::await_root_key(&cluster_dir) => outcome?,
            () = shutdown.to_end() => return Ok(None),
        }
        let keys = Arc::new(open_keys(settings, &cluster_dir)?);
        let peers = Peers::new(settings.replica_id, members.clone(), keys.credentials.clone());
        fs::create_dir_all(&settings.data_dir)
            .with_context(|| format!("creating data directory {}", settings.data_dir.display()))?;
        let quarantine = Quarantine::of(&settings.data_dir);
        quarantine.check().map_err(|why| anyhow!(why))?;
        let issuers = settings.oidc_issuers.clone().unwrap_or_default();
        let authenticator = Authenticator::new(keys.issuer.clone(), issuers)?;
        let listeners = Listeners::bind(settings, &keys).await?;

        let rollback_guard = RollbackGuard::begin(&cluster_dir, &settings.data_dir)?;
        let log_dir = settings.data_dir.join("log");
        let starting = async {
            let store = store_of(settings, &keys.cluster);
            // A new controller has nothing to load, so it joins while its Postgres is created; applied changes wait, and are safe in
            // its log.
            if store.needs_init() && !log_dir.exists() {
                return Ok((Arc::new(store), store::LoadedRows::default()));
            }
            store.ready().await?;
            let loaded = store.load_and_read(replica::read).await?;
            anyhow::Ok((Arc::new(store), loaded))
        };
        let (store, loaded) = tokio::select! {
            started = starting => started?,
            // Dropping the startup future stops the private Postgres.
            () = shutdown.to_end() => return Ok(None),
        };
        let applied = loaded.mark.as_ref().map(|mark| mark.applied_index);
        let projection = Arc::new(Projection::start(store.clone(), applied, Limits::default()));
        let (applier, replica) = Applier::new(loaded, projection.clone(), quarantine)?;
        let resources = replica.state().object_count();
        tracing::info!(resources, applied_index = applied, "state loaded from Postgres");

        let raft_settings = raft::Settings {
            timing: settings.timing(),
            limits: settings.limits(),
            ..raft::Settings::new(settings.replica_id, log_dir)
        };
        let node = tokio::select! {
            started = Node::start(raft_settings, applier, keys.credentials.clone()) => started?,
            () = shutdown.to_end() => {
                store.close().await;
                return Ok(None);
            }
        };
        let core =
            Core { members, cluster_dir, keys, peers, rollback_guard, store, projection, replica, node };
        Ok(Some(OpenedCore { core, authenticator, listeners }))
    }
}

fn open_keys(settings: &RunArgs, cluster_dir: &ClusterDir) -> anyhow::Result<ControllerKeys> {
    let lifetime = Duration::from_secs(settings.certificates.certificate_lifetime_seconds);
    let keys = cluster_dir.open(lifetime)?;
    if keys.replica_id != settings.replica_id {
        return Err(anyhow!(
            "{} belongs to controller {}, but the configured ID is {}: join this controller with its own token",
            settings.cluster_dir.display(),
            keys.replica_id,
            settings.replica_id
        ));
    }
    Ok(keys)
}

impl Listeners {
    async fn bind(settings: &RunArgs, keys: &Arc<ControllerKeys>) -> anyhow::Result<Listeners> {
        let web_tls = web_tls(settings, keys).context("TLS configuration of the REST API")?;
        let http = bind(settings.http_listen, "the REST API", "--http-listen").await?;
        let operators = match settings.operator_listen {
            Some(address) => Some(bind(address, "operators", "--operator-listen").await?),
            None => None,
        };
        let internal = bind(settings.internal_listen, "peers and agents", "--internal-listen").await?;
        let metrics = match settings.metrics_listen.0 {
            // The recorder is installed here; metrics recorded earlier are lost.
            Some(address) => Some((
                bind(address, "metrics", "--metrics-listen").await?,
                rempart_daemon::metrics::install_recorder("rempart-controller", env!("CARGO_PKG_VERSION"))?,
            )),
            None => None,
        };
        Ok(Listeners { http, operators, internal, metrics, web_tls })
    }
}

fn web_tls(settings: &RunArgs, keys: &Arc<ControllerKeys>) -> Result<Option<WebTls>, WebTlsError> {
    let CertificateOptions { http_tls_cert, http_tls_key, .. } = &settings.certificates;
    if let (Some(certificate), Some(key)) = (http_tls_cert, http_tls_key) {
        return WebTls::read(certificate, key).map(Some);
    }
    let names = settings.issued_tls_names();
    if names.is_empty() {
        return Ok(None);
    }
    let keys = keys.clone();
    WebTls::issued(move || keys.ca.sign_web(&names, web::LIFETIME)).map(Some)
}

async fn bind(address: SocketAddr, purpose: &str, flag: &str) -> anyhow::Result<TcpListener> {
    TcpListener::bind(address).await.with_context(|| {
        format!("listening on {address} for {purpose}; free that address, or choose another with {flag}")
    })
}

fn store_of(settings: &RunArgs, cluster: &ClusterIdentity) -> Store {
    let RunArgs { database_url, data_dir, postgres_user, .. } = settings;
    let source = Source::chosen(database_url.as_deref(), data_dir, postgres_user);
    let identity = Identity { cluster_id: cluster.cluster_id, replica_id: settings.replica_id };
    store::unopened(&source, identity)
}
