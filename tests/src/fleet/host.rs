//! One simulated host: an agent assembled as in `rempart-agent`, on a simulated hypervisor and disks.
//!
//! Unlike the real agent, it serves no metrics and does not monitor serial logs, which simulated guests do not write.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use rempart_agent::admission::renewal;
use rempart_agent::console::Consoles;
use rempart_agent::disk::ceph::CephPools;
use rempart_agent::disk::image::ImageStore;
use rempart_agent::disk::simulated::SimulatedDisks;
use rempart_agent::disk::volumes::Volumes;
use rempart_agent::execute::Executor;
use rempart_agent::gpus::Gpus;
use rempart_agent::identity::{self, Controllers, JoinTokenSource};
use rempart_agent::layout::{DataDir, DataDirLock};
use rempart_agent::ledger::{Ledger, SharedLedger};
use rempart_agent::networks::NetworkReports;
use rempart_agent::reconcile::Reconciler;
use rempart_agent::services::ServiceStates;
use rempart_agent::session::fencing::Fencing;
use rempart_agent::session::introduction::HelloSource;
use rempart_agent::session::{self, SessionContext};
use rempart_agent::stop::StopSignal;
use rempart_agent::uploads::Uploads;
use rempart_agent::vm::simulated::{GuestBehaviour, SimulatedHypervisor};
use rempart_agent::world::HostContext;
use rempart_proto::agent::v1::Capacity;
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;
use uuid::Uuid;

use crate::host_set::{HostHandle, HostSet};

/// The agent's default image retention. Simulated hosts never receive images.
const IMAGE_GRACE: Duration = Duration::from_secs(3600);

/// Settings shared by all hosts.
pub(crate) struct Settings {
    pub(crate) controllers: Vec<String>,
    pub(crate) dir: PathBuf,
    pub(crate) zone: String,
    pub(crate) capacity: Capacity,
    pub(crate) pooled_volumes: Option<PathBuf>,
    pub(crate) has_services: bool,
    pub(crate) system_uuid: Option<Uuid>,
    pub(crate) boot_delay: Duration,
    pub(crate) poll_interval: Duration,
    pub(crate) joins: Semaphore,
    pub(crate) stop: StopSignal,
    pub(crate) host_set: Arc<HostSet>,
}

impl Settings {
    /// Locks these hosts against other processes. One lock covers them all, because ten thousand locks would need ten thousand
    /// descriptors.
    pub(crate) fn lock(&self) -> anyhow::Result<DataDirLock> {
        Ok(DataDir::new(self.dir.join("all")).prepare()?)
    }
}

/// A host whose agent runs.
pub(crate) struct RunningHost {
    core: JoinHandle<()>,
    dialler: JoinHandle<()>,
}

impl RunningHost {
    /// Waits for the agent to exit after a stop request.
    pub(crate) async fn wait_for_exit(self) -> anyhow::Result<()> {
        self.dialler.await.context("an agent's session")?;
        self.core.await.context("an agent's core")
    }
}

/// Enrols the host and starts connecting to the controllers.
pub(crate) async fn start(
    settings: Arc<Settings>,
    name: String,
    token: String,
) -> anyhow::Result<RunningHost> {
    // The semaphore is never closed.
    let _turn = settings.joins.acquire().await?;
    let data = DataDir::new(settings.dir.join(&name));
    let prepared = data.clone();
    let ledger = tokio::task::spawn_blocking(move || -> anyhow::Result<Ledger> {
        // The fleet holds one lock for all hosts; see `Settings::lock`.
        drop(prepared.prepare()?);
        prepared.sweep(&prepared.images_dir())?;
        Ok(Ledger::open(&prepared.ledger_dir())?)
    });
    let ledger = SharedLedger::new(ledger.await?.with_context(|| format!("host {name}"))?);
    let established =
        identity::establish(&data.identity_dir(), &name, Some(&JoinTokenSource::Text(token))).await;
    let identity = established.with_context(|| format!("host {name}"))?;

    let stop = settings.stop.clone();
    let controllers = Controllers::new(settings.controllers.clone(), identity.credentials.clone());
    tokio::spawn(renewal::keep_certificate(
        identity,
        controllers.clone(),
        ledger.admission().clone(),
        stop.clone(),
    ));
    tokio::spawn(settings.host_set.clone().track_sessions(controllers.clone()));
    let images = ImageStore::new(data.images_dir(), data.image_records_dir());
    let (mut disks, mut ceph) = (SimulatedDisks::new(data.clone(), images.clone()), CephPools::default());
    if let Some(directory) = &settings.pooled_volumes {
        ceph = CephPools::new(data.pools_dir(), name.clone(), name.clone());
        disks = disks.with_ceph(ceph.clone(), directory.clone());
    }
    let disks = Arc::new(disks);
    let behaviour = GuestBehaviour { boot_delay: settings.boot_delay, ..GuestBehaviour::default() };
    let hypervisor = Arc::new(SimulatedHypervisor::on(disks.clone(), behaviour));
    settings.host_set.add(HostHandle {
        hypervisor: hypervisor.clone(),
        disks: disks.clone(),
        ledger: ledger.clone(),
    });
    let uploads = Uploads::default();
    let consoles = Consoles::new(
        Volumes::new(data.clone(), ledger.keys().clone()),
        ledger.clone(),
        uploads.clone(),
        hypervisor.clone(),
        controllers.clone(),
        None,
    );
    // Guests exist only in this process's memory, so a process restart is a host reboot.
    let boot_id = Uuid::new_v4().to_string();
    let fencing = Fencing::new(data.clone());
    let executor = Executor {
        host: HostContext { boot_id: boot_id.clone(), data, images },
        hypervisor: hypervisor.clone(),
        disks,
        image_grace: IMAGE_GRACE,
        ledger: ledger.clone(),
        networks: None,
        gpus: Gpus::default(),
        services: ServiceStates::default(),
        uploads,
    };
    let (core, notify, observations) = Reconciler::new(executor, settings.poll_interval);
    let network_reports = NetworkReports::default();
    let introduction = Arc::new(HelloSource {
        migration: None,
        system_uuid: settings.system_uuid,
        host: name,
        zone: settings.zone.clone(),
        boot_id,
        capacity: settings.capacity,
        memory: None,
        disk: None,
        underlay: settings
            .has_services
            .then(|| crate::services::start(&controllers, &ledger, &network_reports)),
        hypervisor,
        ledger: ledger.clone(),
        gpus: Gpus::default(),
    });
    let context = SessionContext {
        ceph,
        fencing,
        hello_source: introduction,
        ledger,
        notify,
        networks: None,
        network_reports,
        observations,
        consoles,
        stop: stop.clone(),
    };
    Ok(RunningHost {
        core: tokio::spawn(core.run(stop)),
        dialler: tokio::spawn(session::run(controllers, context)),
    })
}
