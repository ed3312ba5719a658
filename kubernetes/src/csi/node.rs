//! The CSI node service. It mounts a volume once for the node (stage), and binds that mount or the raw device into each pod (publish).
//!
//! Invariant: one operation at a time runs on a volume, and it runs to its end even if the kubelet gives up on the call.

mod blank;
mod device;
mod file_system;
mod mounts;

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep};
use tonic::{Request, Response, Status};

use self::device::Device;
use super::attachment::{Disk, Origin};
use super::request::{Access, MountOptions, required};
use super::wire::node_server::Node;
use super::wire::volume_stats::{Unit, Usage};
use super::wire::{self, Capabilities, Empty, PathRequest, Topology};
use super::{Reply, capabilities, logged};
use crate::cluster::{Cluster, ZONE_LABEL};

/// The longest wait for a node's zone. The kubelet waits two minutes for a call.
const ZONE_TIMEOUT: Duration = Duration::from_secs(100);
const ZONE_POLL_INTERVAL: Duration = Duration::from_secs(3);

/// The settings of the node service.
#[derive(Debug, clap::Args)]
pub struct NodeSettings {
    /// Name of this node, which must be that of its instance.
    #[arg(long, env = "NODE_NAME")]
    node: String,
    /// Zone of the instance; by default, the node's label topology.kubernetes.io/zone.
    #[arg(long)]
    zone: Option<String>,
    /// Number of data volumes that the instance has outside Kubernetes.
    #[arg(long, default_value_t = 0)]
    other_volumes: usize,
}

pub(super) struct NodeService {
    settings: NodeSettings,
    /// The ids of the volumes with an operation in progress.
    busy: Arc<Mutex<BTreeSet<String>>>,
}

/// The exclusive use of a volume, until it is dropped.
struct VolumeLock {
    busy: Arc<Mutex<BTreeSet<String>>>,
    id: String,
}

impl Drop for VolumeLock {
    fn drop(&mut self) {
        self.busy.lock().remove(&self.id);
    }
}

impl NodeService {
    pub(super) fn new(settings: NodeSettings) -> NodeService {
        NodeService { settings, busy: Arc::default() }
    }

    /// Runs an operation on a thread that holds the volume's lock.
    async fn exclusively<R, T>(
        &self,
        call: &str,
        id: String,
        request: R,
        operation: fn(&R) -> Result<T, Status>,
    ) -> Reply<T>
    where
        R: Send + 'static,
        T: Send + 'static,
    {
        logged(call, &id, async {
            if !self.busy.lock().insert(required(&id, "volume id")?.to_owned()) {
                return Err(Status::aborted("An earlier operation on the volume is still in progress."));
            }
            let lock = VolumeLock { busy: self.busy.clone(), id: id.clone() };
            blocking(move || {
                let _lock = lock;
                operation(&request)
            })
            .await
        })
        .await
    }

    /// Returns the node's zone. A new node gets its label and its route to the API server within moments, whereas an error restarts
    /// the registrar with a delay of up to five minutes. So this waits.
    async fn zone(&self) -> Result<String, Status> {
        if let Some(zone) = &self.settings.zone {
            return Ok(zone.clone());
        }
        let deadline = Instant::now() + ZONE_TIMEOUT;
        loop {
            match self.zone_label().await {
                Err(_) if Instant::now() < deadline => sleep(ZONE_POLL_INTERVAL).await,
                result => return result,
            }
        }
    }

    async fn zone_label(&self) -> Result<String, Status> {
        let node = &self.settings.node;
        let object = async { Cluster::of_this_pod()?.get(&format!("nodes/{node}")).await }
            .await
            .map_err(|error| Status::unavailable(format!("Cannot read the node {node}: {error:#}")))?;
        object["metadata"]["labels"][ZONE_LABEL].as_str().map(str::to_owned).ok_or_else(|| {
            Status::failed_precondition(format!(
                "The node has no zone. Install the cloud controller, or run: kubectl label node {node} {ZONE_LABEL}=ZONE"
            ))
        })
    }
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Status> + Send + 'static,
) -> Result<T, Status> {
    tokio::task::spawn_blocking(work).await.map_err(|error| Status::internal(error.to_string()))?
}

fn stage(request: &wire::StageRequest) -> Result<Empty, Status> {
    let path = Path::new(required(&request.staging_path, "staging path")?);
    let access = Access::parse(request.access.as_ref())?;
    let disk = Disk::from_context(&request.context)?;
    let device = Device::with_serial(&disk.serial)?;
    let Access::Mount(options) = access else {
        return file_system::remove_marker(&device.path()).map(|()| Empty {});
    };
    mount_for_node(&device, disk.origin, &options, path).map(|()| Empty {})
}

/// Mounts a volume at its staging path, in place of a stale mount.
fn mount_for_node(
    device: &Device,
    origin: Origin,
    options: &MountOptions,
    path: &Path,
) -> Result<(), Status> {
    if mounts::is_stale(path) {
        mounts::unmount(path)?;
    }
    if !mounts::is_mounted(device, path)? {
        let found = file_system::prepare(&device.path(), origin, options)?;
        mounts::mount(device, found, options, path)?;
    }
    // The volume may be larger than its snapshot, or may have grown while it was detached. A failed resize is not fatal: the
    // file system is usable, and the kubelet never unstages a volume whose staging failed.
    if !options.is_read_only
        && let Err(status) = file_system::grow(device, path)
    {
        tracing::warn!(path = %path.display(), "the file system was not grown: {}", status.message());
    }
    Ok(())
}

fn publish(request: &wire::PublishRequest) -> Result<Empty, Status> {
    let target = Path::new(required(&request.target_path, "target path")?);
    let access = Access::parse(request.access.as_ref())?;
    let staging = Path::new(required(&request.staging_path, "staging path")?);
    let disk = Disk::from_context(&request.context)?;
    let device = Device::with_serial(&disk.serial)?;
    let source = match access {
        Access::Block => device.path(),
        // The attacher restores an attachment that a user has removed, but the kubelet does not stage the volume again.
        Access::Mount(options) if mounts::is_stale(staging) => {
            mount_for_node(&device, disk.origin, &options, staging)?;
            staging.to_owned()
        }
        Access::Mount(_) if mounts::is_mounted(&device, staging)? => staging.to_owned(),
        // The pod would otherwise write to the node's own disk.
        Access::Mount(_) => {
            return Err(Status::failed_precondition(format!(
                "The volume is not staged at {}.",
                staging.display()
            )));
        }
    };
    mounts::bind(&device, &source, target, request.is_read_only).map(|()| Empty {})
}

fn unstage(request: &PathRequest) -> Result<Empty, Status> {
    mounts::unmount(Path::new(required(&request.path, "staging path")?)).map(|()| Empty {})
}

fn unpublish(request: &PathRequest) -> Result<Empty, Status> {
    let target = Path::new(required(&request.path, "target path")?);
    mounts::unmount(target)?;
    mounts::remove_mount_point(target).map(|()| Empty {})
}

fn expand(request: &wire::ExpandPathRequest) -> Result<wire::ExpandedPath, Status> {
    let path = Path::new(required(&request.path, "volume path")?);
    let device = mounts::existing(path)?;
    let size_bytes = device.wait_for_size(request.size.unwrap_or_default().min_bytes)?;
    if path.is_dir() {
        // A pod's mount may be read-only, and then cannot be grown.
        let staging = Some(Path::new(&request.staging_path))
            .filter(|staging| mounts::is_mounted(&device, staging).unwrap_or(false));
        file_system::grow(&device, staging.unwrap_or(path))?;
    }
    Ok(wire::ExpandedPath { size_bytes })
}

fn statistics(request: &PathRequest) -> Result<wire::VolumeStats, Status> {
    required(&request.volume_id, "volume id")?;
    let path = Path::new(required(&request.path, "volume path")?);
    let device = mounts::existing(path)?;
    if !path.is_dir() {
        return Ok(wire::VolumeStats {
            usage: vec![Usage { total: device.size()?, unit: Unit::Bytes.into(), ..Usage::default() }],
        });
    }
    let counts = rustix::fs::statvfs(path).map_err(|error| mounts::failed("measure", path, error))?;
    let usage = |unit: Unit, scale: u64, total: u64, free: u64, available: u64| {
        let [total, used, available] =
            [total, total.saturating_sub(free), available].map(|count| (count * scale).cast_signed());
        Usage { available, total, used, unit: unit.into() }
    };
    let bytes = usage(Unit::Bytes, counts.f_frsize, counts.f_blocks, counts.f_bfree, counts.f_bavail);
    Ok(wire::VolumeStats {
        usage: vec![bytes, usage(Unit::Inodes, 1, counts.f_files, counts.f_ffree, counts.f_favail)],
    })
}

#[tonic::async_trait]
impl Node for NodeService {
    async fn node_get_capabilities(&self, _: Request<Empty>) -> Reply<Capabilities> {
        const STAGE: i32 = 1;
        const STATISTICS: i32 = 2;
        const EXPAND: i32 = 3;
        capabilities(&[STAGE, STATISTICS, EXPAND])
    }

    async fn node_get_info(&self, _: Request<Empty>) -> Reply<wire::NodeInfo> {
        let id = &self.settings.node;
        logged("NodeGetInfo", id, async {
            // Kubernetes takes 0 for no limit.
            let max_volumes = device::data_volume_slots()?.saturating_sub(self.settings.other_volumes).max(1);
            let topology = Some(Topology::of_zone(&self.zone().await?));
            Ok(wire::NodeInfo {
                id: id.clone(),
                max_volumes: i64::try_from(max_volumes).unwrap_or_default(),
                topology,
            })
        })
        .await
    }

    async fn node_stage_volume(&self, request: Request<wire::StageRequest>) -> Reply<Empty> {
        self.exclusively("NodeStageVolume", request.get_ref().volume_id.clone(), request.into_inner(), stage)
            .await
    }

    async fn node_unstage_volume(&self, request: Request<PathRequest>) -> Reply<Empty> {
        self.exclusively(
            "NodeUnstageVolume",
            request.get_ref().volume_id.clone(),
            request.into_inner(),
            unstage,
        )
        .await
    }

    async fn node_publish_volume(&self, request: Request<wire::PublishRequest>) -> Reply<Empty> {
        self.exclusively(
            "NodePublishVolume",
            request.get_ref().volume_id.clone(),
            request.into_inner(),
            publish,
        )
        .await
    }

    async fn node_unpublish_volume(&self, request: Request<PathRequest>) -> Reply<Empty> {
        self.exclusively(
            "NodeUnpublishVolume",
            request.get_ref().volume_id.clone(),
            request.into_inner(),
            unpublish,
        )
        .await
    }

    async fn node_expand_volume(
        &self,
        request: Request<wire::ExpandPathRequest>,
    ) -> Reply<wire::ExpandedPath> {
        self.exclusively(
            "NodeExpandVolume",
            request.get_ref().volume_id.clone(),
            request.into_inner(),
            expand,
        )
        .await
    }

    async fn node_get_volume_stats(&self, request: Request<PathRequest>) -> Reply<wire::VolumeStats> {
        blocking(move || statistics(request.get_ref())).await.map(Response::new)
    }
}
