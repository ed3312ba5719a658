//! Builds the services that clients, agents and peers talk to, on top of [`Core`].

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use rempart_api::cluster::{ExposureReport, MachineReport};
use rempart_model::ClusterVersion;
use tokio::sync::watch;

use super::core::Core;
use crate::audit::{AuditTrail, AuditTree, RefusalRecorder};
use crate::auth::Authenticator;
use crate::backup::Backups;
use crate::backup::recovery::{KitIssuer, Relays};
use crate::blob::{self, Blobs};
use crate::config::RunArgs;
use crate::console::{self, Consoles};
use crate::fleet::{DeadHostTime, Fleet};
use crate::http;
use crate::leader::reconcile;
use crate::leader::volume_backups::BackupDispatcher;
use crate::pki::{Enrolment, Keyring};
use crate::service::{Observations, Service, Settings as ServiceSettings};
use crate::statements::Statements;
use crate::store::projection::{Health, Projection};
use crate::telemetry::instance_metrics::MetricsStore;

/// All services, and the channels through which background tasks report to them.
pub(super) struct Services {
    pub(super) service: Service,
    pub(super) fleet: Fleet,
    pub(super) authenticator: Arc<Authenticator>,
    pub(super) enrolment: Enrolment,
    pub(super) blobs: Blobs,
    pub(super) volume_backups: BackupDispatcher,
    pub(super) relays: Relays,
    pub(super) consoles: Consoles,
    pub(super) keyring: Keyring,
    /// Settings of the REST API.
    pub(super) http: Arc<http::HttpSettings>,
    /// Number of entries missing from the audit trail.
    pub(super) missing_history: watch::Sender<u64>,
    /// Controllers that cannot be removed yet, and why.
    pub(super) held_up: watch::Sender<reconcile::RemovalBlockers>,
    /// This server's disk and certificates.
    pub(super) server_report: watch::Sender<Option<MachineReport>>,
    /// This controller's inbound and outbound network exposure.
    pub(super) exposure: watch::Sender<Option<ExposureReport>>,
    /// True ends the listeners.
    pub(super) stop: watch::Sender<bool>,
}

/// Returns the highest cluster version that this controller allows.
pub(super) fn cluster_version_limit(settings: &RunArgs) -> ClusterVersion {
    settings.cluster_version_limit.unwrap_or(ClusterVersion::NEWEST)
}

impl Services {
    pub(super) fn assemble(
        settings: &RunArgs,
        core: &Core,
        authenticator: Authenticator,
    ) -> anyhow::Result<Services> {
        let Core { node, replica, keys, peers, projection, store, cluster_dir, .. } = core;
        tracing::info!(seconds = settings.dead_host_seconds, "time until a silent host is declared dead");
        let keyring = Keyring::new(keys.sealer.clone());
        let fleet = Fleet::new(
            node.clone(),
            replica.clone(),
            keyring.clone(),
            DeadHostTime(settings.dead_host_seconds),
        );
        let public_url = public_url(settings);
        let (missing_history, missing_history_rx) = watch::channel(0);
        let (held_up, held_up_rx) = watch::channel(reconcile::RemovalBlockers::new());
        let (server_report, server_report_rx) = watch::channel(None);
        let (exposure, exposure_rx) = watch::channel(None);
        let sessions = fleet.clone();
        let service = Service::new(
            node.clone(),
            replica.clone(),
            projection.pressure(),
            peers.clone(),
            keys.sealer.clone(),
            Observations {
                flushed: projection.flushed(),
                missing_history: missing_history_rx,
                held_up: held_up_rx,
                lost_hosts: fleet.lost(),
                refused_hosts: fleet.refused(),
                server_report: server_report_rx,
                exposure: exposure_rx,
            },
            ServiceSettings {
                http_listen: settings.http_listen,
                public_url: public_url.clone(),
                operators: settings.operators.clone(),
                deadline_percent: settings.deadline_percent,
                cluster_version_limit: cluster_version_limit(settings),
                has_certificate_authority: settings.acme.acme_directory.is_some(),
                send_key: Arc::new(move |host, key| sessions.send_key(host, key)),
            },
        );
        let authenticator = Arc::new(authenticator.with_accounts(Arc::new(service.clone())));
        let enrolment = Enrolment::new(
            node.clone(),
            replica.clone(),
            peers.clone(),
            cluster_dir.clone(),
            keys.clone(),
            public_url.clone(),
        )?;
        let blob_settings = blob::BlobSettings {
            dir: settings.data_dir.join("blobs"),
            floor_bytes: settings.blobs.blob_floor_bytes,
            grace: Duration::from_secs(settings.blobs.blob_grace_seconds),
        };
        let blobs = Blobs::open(
            blob_settings,
            peers.clone(),
            replica.clone(),
            node.clone(),
            service.clone(),
            keyring.clone(),
        )?;
        let (stop, stopping) = watch::channel(false);
        let consoles = Consoles::new(
            node.clone(),
            replica.clone(),
            service.clone(),
            fleet.clone(),
            keys.issuer.clone(),
            peers.clone(),
            console::ConsoleSettings {
                public_url: public_url.clone(),
                token_lifetime: Duration::from_secs(settings.console_token_seconds),
                stopping,
            },
        );
        let audit_dir = settings.data_dir.join("audit");
        let refusals = http::RefusalJournal::open(&audit_dir)
            .with_context(|| format!("opening the journal of refused calls in {}", audit_dir.display()))?;
        let assistant_calls = http::AssistantJournal::open(&audit_dir)
            .with_context(|| format!("opening the journal of assistant calls in {}", audit_dir.display()))?;
        let backups = Backups::new(
            service.clone(),
            node.clone(),
            replica.clone(),
            store.clone(),
            projection.flushed(),
            (cluster_dir.clone(), keys.sealer.clone()),
        );
        let audit_trail = AuditTrail::new(store.clone(), projection.flushed(), &keys.sealer);
        let http = Arc::new(http::HttpSettings {
            authenticator: authenticator.clone(),
            service: service.clone(),
            backups,
            kits: KitIssuer(keys.sealer.clone()),
            audit_tree: AuditTree::new(
                audit_trail.clone(),
                service.clone(),
                replica.clone(),
                keys.cluster.cluster_id,
                &keys.sealer,
            ),
            audit_trail,
            refusal_recorder: RefusalRecorder::default(),
            statements: Statements::new(store.clone(), projection.flushed()),
            blobs: blobs.clone(),
            uploads: http::Uploads::new(
                blobs.clone(),
                settings.blobs.upload_max_bytes,
                Duration::from_secs(settings.blobs.upload_idle_seconds),
            ),
            consoles: consoles.clone(),
            metrics: MetricsStore::new(settings.data_dir.join("metrics"), replica.clone(), peers.clone()),
            shares: http::Shares::new(settings.http_connections, settings.requests_per_second),
            refusals,
            assistant_calls,
            statuses: settings.status_table,
            relying_party: crate::auth::RelyingParty::at(&public_url),
            public_url,
            trusted_proxies: settings.trusted_proxies.clone(),
            web_dir: settings.web_dir.clone(),
            distributions: crate::blob::distributions::load(settings.blobs.image_catalogue.as_deref())?,
            self_service: http::SelfService {
                quota: settings.self_service_quota.iter().copied().collect(),
                except: settings.self_service_except.clone(),
            },
            invitations_per_tenant: settings.invitations_per_tenant,
            session_lifetime: Duration::from_secs(settings.session_seconds),
            ready: Arc::new(readiness(service.clone(), projection.clone())),
        });
        Ok(Services {
            service,
            fleet,
            authenticator,
            enrolment,
            blobs,
            volume_backups: BackupDispatcher::new(node.clone(), replica.clone(), keyring.clone()),
            keyring,
            consoles,
            relays: Relays::new(node.clone()),
            http,
            missing_history,
            held_up,
            server_report,
            exposure,
            stop,
        })
    }
}

/// Returns the public URL of the REST API, without a trailing slash.
fn public_url(settings: &RunArgs) -> String {
    let is_tls = settings.certificates.http_tls_cert.is_some() || !settings.issued_tls_names().is_empty();
    let scheme = if is_tls { "https" } else { "http" };
    let url = settings.public_url.clone().unwrap_or_else(|| format!("{scheme}://{}", settings.http_listen));
    url.trim_end_matches('/').to_owned()
}

/// Ready: the cluster is founded, a leader with a quorum is reached, and Postgres takes rows.
fn readiness(service: Service, projection: Arc<Projection>) -> impl Fn() -> Result<(), String> + Send + Sync {
    move || {
        service.check_serving().map_err(|fault| fault.to_string())?;
        match &*projection.health().borrow() {
            Health::Working => Ok(()),
            // Readiness checks are unauthenticated, so the details go only to the log.
            Health::Degraded { .. } => Err("Postgres is unavailable; applied changes are queued".to_owned()),
            Health::Failed { .. } | Health::Stopped => Err("this controller is shutting down".to_owned()),
        }
    }
}
