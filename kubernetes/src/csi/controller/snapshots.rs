//! Takes and deletes snapshots.
//!
//! A volume that was never attached has no data on any host, so Rempart cannot snapshot it, but CSI requires that. Such a *blank
//! snapshot* is stored as another volume that is never attached. Like a snapshot it counts towards the quota, and it uses no space.

use rempart_api::snapshot::SnapshotStatus;
use rempart_api::{Kind, ResourceView, Timestamp};
use serde_json::json;
use tonic::{Code, Status};

use super::errors::IntoStatus as _;
use super::volumes::{Volume, ZONE, provenance};
use super::{ControllerService, Progress, wait_for};
use crate::csi::request::{GIB, check_parameters, required, resource_name};
use crate::csi::wire::{self, CreateSnapshotRequest, CreatedSnapshot, Empty};
use crate::workspace::entry;

/// The parameter of a snapshot class that freezes the guest's file systems.
const QUIESCE_PARAMETER: &str = "quiesce";

/// The annotation with the id of a snapshot's volume.
const SNAPSHOT_OF: &str = "kubernetes.snapshot-of";

/// A snapshot of either kind.
pub(super) struct Snapshot {
    /// `Snapshot`, or `BlockStorage` for a blank snapshot.
    pub(super) kind: Kind,
    pub(super) size_gb: u32,
    taken_at: Option<Timestamp>,
    view: ResourceView,
}

impl Snapshot {
    pub(super) fn zone(&self) -> Option<&str> {
        entry(&self.view.annotations, ZONE)
    }
}

pub(super) fn is_blank_snapshot(volume: &ResourceView) -> bool {
    entry(&volume.annotations, SNAPSHOT_OF).is_some()
}

impl ControllerService {
    pub(super) async fn snapshot(&self, id: &str) -> Result<Option<Snapshot>, Status> {
        if let Some(view) = self.find(Kind::Snapshot, id).await? {
            let status: SnapshotStatus = view
                .status_as()
                .map_err(|error| Status::internal(format!("The snapshot {id} cannot be read: {error}")))?;
            let size_gb = u32::try_from(status.size_gb).unwrap_or(u32::MAX);
            return Ok(Some(Snapshot { kind: Kind::Snapshot, size_gb, taken_at: status.taken_at, view }));
        }
        let Some(view) = self.find(Kind::BlockStorage, id).await?.filter(is_blank_snapshot) else {
            return Ok(None);
        };
        let Volume { view, spec, .. } = Volume::parse(view)?;
        Ok(Some(Snapshot {
            kind: Kind::BlockStorage,
            size_gb: spec.size_gb,
            taken_at: view.metadata.created_at,
            view,
        }))
    }

    /// Returns only once the snapshot is taken, so that the caller may then resume writing.
    pub(super) async fn take_snapshot(
        &self,
        request: &CreateSnapshotRequest,
    ) -> Result<CreatedSnapshot, Status> {
        let name = resource_name(&request.name)?;
        let volume_id = required(&request.volume_id, "source volume id")?;
        check_parameters(&request.parameters, QUIESCE_PARAMETER)?;
        wait_for(|| async {
            let Some(snapshot) = self.snapshot(&name).await? else {
                return self.request_snapshot(&name, request).await;
            };
            self.check_reusable(
                &snapshot.view,
                entry(&snapshot.view.annotations, SNAPSHOT_OF) == Some(volume_id),
            )?;
            let Some(taken_at) = snapshot.taken_at else { return Progress::waiting_for(&snapshot.view) };
            let snapshot = wire::Snapshot {
                size_bytes: i64::from(snapshot.size_gb) * GIB,
                id: name.clone(),
                volume_id: volume_id.to_owned(),
                taken_at: Some(wire::snapshot::UnixTime { seconds: taken_at.unix_ms() / 1000 }),
                is_ready: true,
            };
            Ok(Progress::Done(CreatedSnapshot { snapshot: Some(snapshot) }))
        })
        .await
    }

    async fn request_snapshot<T>(
        &self,
        name: &str,
        request: &CreateSnapshotRequest,
    ) -> Result<Progress<T>, Status> {
        let quiesce = request
            .parameters
            .get(QUIESCE_PARAMETER)
            .map_or(Ok(false), |text| text.to_ascii_lowercase().parse());
        let quiesce = quiesce.map_err(|_| {
            Status::invalid_argument("The parameter \"quiesce\" must be \"true\" or \"false\".")
        })?;
        let volume = self.volume(&request.volume_id).await?;
        let mut annotations = provenance(&request.parameters, "volumesnapshot");
        annotations.insert(SNAPSHOT_OF.to_owned(), request.volume_id.clone());
        annotations.extend(self.zone_of(&volume).await?.map(|zone| (ZONE.to_owned(), zone)));
        let (kind, spec) = if volume.status.blank {
            (Kind::BlockStorage, volume.view.spec)
        } else {
            let source = format!("block-storages/{}", request.volume_id);
            (Kind::Snapshot, json!({ "blockStorageRef": source, "quiesce": quiesce }))
        };
        let body = self.workspace.marked(name, annotations, spec);
        let created = self.workspace.client.create(&self.workspace.urn(kind, name), &body).await;
        // The snapshotter takes `ResourceExhausted` for work in progress, and would not let the user delete the request.
        created.into_status().map_err(|status| match status.code() {
            Code::ResourceExhausted => Status::failed_precondition(status.message()),
            _ => status,
        })?;
        Ok(Progress::Waiting(format!("The snapshot {name} has been requested.")))
    }

    /// Returns the zone of a volume. That of a volume which a user created is known only while it is attached.
    async fn zone_of(&self, volume: &Volume) -> Result<Option<String>, Status> {
        Ok(match (volume.annotation(ZONE), volume.holder()) {
            (None, Some(holder)) => {
                self.existing(Kind::Instance, holder).await?.spec["zone"].as_str().map(str::to_owned)
            }
            (zone, _) => zone.map(str::to_owned),
        })
    }

    pub(super) async fn remove_snapshot(&self, id: &str) -> Result<Empty, Status> {
        if let Some(snapshot) = self.snapshot(required(id, "snapshot id")?).await? {
            self.delete_own(snapshot.kind, &snapshot.view).await?;
        }
        Ok(Empty {})
    }
}
