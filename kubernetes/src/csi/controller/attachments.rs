//! Attaches volumes to the instances of nodes, and detaches them.
//!
//! Invariant: a detachment succeeds only once the guest has released the volume or is off. The driver never forces that, so a node
//! that Kubernetes merely cannot reach never shares a volume with its successor.

use rempart_api::{Kind, Phase, ResourceView};
use serde_json::{Value, json};
use tonic::Status;

use super::errors::condition;
use super::volumes::Volume;
use super::{ControllerService, Progress, wait_for};
use crate::cluster::items;
use crate::csi::attachment::Disk;
use crate::csi::request::{Access, required};
use crate::csi::wire::{AttachRequest, Attachment, DetachRequest, Empty};

/// The reason of an instance whose guest has not released some volume yet. That does not delay its attachments.
const WAITS_FOR_GUEST: &str = "WaitsForGuest";
/// The reasons of a volume whose data is lost.
const LOST: [&str; 2] = ["VolumeLost", "VolumeNotRecovered"];

fn with_data_volumes(instance: &ResourceView, entries: impl Iterator<Item = Value>) -> ResourceView {
    let mut changed = instance.clone();
    changed.spec["dataVolumes"] = entries.collect();
    changed
}

impl ControllerService {
    /// Returns whether an entry in the data volumes of an instance refers to the volume `id`.
    fn refers_to(&self, instance: &ResourceView, entry: &Value, id: &str) -> bool {
        self.workspace.resolve(instance, &entry["deviceRef"], Kind::BlockStorage)
            == Some(self.workspace.urn(Kind::BlockStorage, id))
    }

    pub(super) async fn attach(&self, request: &AttachRequest) -> Result<Attachment, Status> {
        let id = required(&request.volume_id, "volume id")?;
        let node = required(&request.node_id, "node id")?;
        Access::parse(request.access.as_ref())?;
        wait_for(|| self.advance_attachment(id, node)).await
    }

    async fn advance_attachment(&self, id: &str, node: &str) -> Result<Progress<Attachment>, Status> {
        let volume = self.volume(id).await?;
        // An instance with a lost volume neither completes other attachments nor boots.
        let of_volume = condition(&volume.view);
        if LOST.contains(&of_volume.reason.as_str()) {
            return Err(Status::failed_precondition(of_volume.text));
        }
        let instance = self.existing(Kind::Instance, node).await?;
        let entries = items(&instance.spec, "/dataVolumes");
        if !entries.iter().any(|entry| self.refers_to(&instance, entry, id)) {
            // Rempart refuses this while another instance has the volume.
            let added = json!({ "deviceRef": format!("block-storages/{id}") });
            return self
                .change(Kind::Instance, &with_data_volumes(&instance, entries.iter().cloned().chain([added])))
                .await;
        }
        let of_instance = condition(&instance);
        if of_instance.state != Phase::Active && of_instance.reason != WAITS_FOR_GUEST {
            return Progress::waiting_for(&instance);
        }
        let serial = volume.status.serial.clone();
        let serial =
            serial.ok_or_else(|| Status::failed_precondition("Rempart reports no serial number."))?;
        Ok(Progress::Done(Attachment { context: Disk { serial, origin: self.origin(&volume) }.to_context() }))
    }

    pub(super) async fn detach(&self, request: &DetachRequest) -> Result<Empty, Status> {
        let id = required(&request.volume_id, "volume id")?;
        wait_for(|| self.advance_detachment(id, &request.node_id)).await
    }

    /// An empty `node` stands for any node.
    async fn advance_detachment(&self, id: &str, node: &str) -> Result<Progress<Empty>, Status> {
        let volume = self.find(Kind::BlockStorage, id).await?.map(Volume::parse).transpose()?;
        let holder = volume
            .as_ref()
            .and_then(|volume| volume.holder())
            .filter(|holder| node.is_empty() || *holder == node);
        let Some(holder) = holder else { return Ok(Progress::Done(Empty {})) };
        let Some(instance) = self.find(Kind::Instance, holder).await? else {
            return Ok(Progress::Done(Empty {}));
        };
        let entries = items(&instance.spec, "/dataVolumes");
        let is_this = |entry: &Value| self.refers_to(&instance, entry, id);
        // An instance that is being deleted cannot be changed, and releases its volumes by itself.
        if entries.iter().any(is_this) && instance.metadata.deleted_at.is_none() {
            let others = entries.iter().filter(|entry| !is_this(entry)).cloned();
            return self.change(Kind::Instance, &with_data_volumes(&instance, others)).await;
        }
        Progress::waiting_for(&instance)
    }
}
