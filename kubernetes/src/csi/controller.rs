//! The CSI controller service. The id of a volume, snapshot or node is the name of its resource in the workspace.
//!
//! Each call reads the current state, changes only what is missing, and waits for the result. A call that times out leaves the work
//! running in Rempart, and its retry waits again.

mod attachments;
mod errors;
mod snapshots;
mod volumes;

use std::time::Duration;

use rempart_api::{ErrorCode, Kind, Phase, ResourceView};
use tokio::time::{Instant, sleep};
use tonic::{Code, Request, Response, Status};

use self::errors::{IntoStatus as _, condition};
use super::wire::controller_server::Controller;
use super::wire::{self, Capabilities, Empty, IdRequest};
use super::{Reply, capabilities, logged};
use crate::workspace::{Workspace, noun};

/// The longest wait within one call. It is shorter than the sidecars' timeout in the chart, so that users see the cause of a delay.
const WAIT_TIMEOUT: Duration = Duration::from_secs(45);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The outcome of one check of something that Rempart is working on.
enum Progress<T> {
    Done(T),
    /// The work continues, for this reason.
    Waiting(String),
}

/// Repeats `check` until it is done or fails. After [`WAIT_TIMEOUT`], fails with a code that makes the sidecars retry.
async fn wait_for<T, F>(check: impl Fn() -> F) -> Result<T, Status>
where
    F: Future<Output = Result<Progress<T>, Status>>,
{
    let deadline = Instant::now() + WAIT_TIMEOUT;
    loop {
        match check().await? {
            Progress::Done(result) => return Ok(result),
            Progress::Waiting(reason) if Instant::now() >= deadline => return Err(Status::aborted(reason)),
            Progress::Waiting(_) => sleep(POLL_INTERVAL).await,
        }
    }
}

impl<T> Progress<T> {
    /// Returns the progress of unfinished work on `resource`, or an error if that has failed.
    fn waiting_for(resource: &ResourceView) -> Result<Progress<T>, Status> {
        let condition = condition(resource);
        if condition.state == Phase::Error {
            Err(Status::aborted(condition.text))
        } else {
            Ok(Progress::Waiting(condition.text))
        }
    }
}

pub(super) struct ControllerService {
    workspace: Workspace,
}

impl ControllerService {
    pub(super) fn new(workspace: Workspace) -> ControllerService {
        ControllerService { workspace }
    }

    async fn find(&self, kind: Kind, name: &str) -> Result<Option<ResourceView>, Status> {
        self.workspace.find(kind, name).await.into_status()
    }

    async fn existing(&self, kind: Kind, name: &str) -> Result<ResourceView, Status> {
        let found = self.find(kind, name).await?;
        found.ok_or_else(|| {
            Status::not_found(format!("The workspace has no {} {name:?}.", noun(kind.info().name)))
        })
    }

    /// Writes a changed resource. The caller reads it again, also after a concurrent change or a transient conflict.
    async fn change<T>(&self, kind: Kind, changed: &ResourceView) -> Result<Progress<T>, Status> {
        let result = self.workspace.update(kind, changed).await;
        // A volume cannot leave the host of its snapshot until it has been copied.
        let awaits_copy = result.as_ref().is_err_and(|error| error.code() == Some(ErrorCode::NotProvisioned));
        match result.into_status() {
            Ok(()) => {
                Ok(Progress::Waiting(format!("The change of {} has been accepted.", changed.metadata.name)))
            }
            Err(status) if awaits_copy || status.code() == Code::Aborted => {
                Ok(Progress::Waiting(status.message().to_owned()))
            }
            Err(status) => Err(status),
        }
    }

    /// Deletes a resource that this cluster created, and refuses to delete any other.
    async fn delete_own(&self, kind: Kind, resource: &ResourceView) -> Result<(), Status> {
        let name = &resource.metadata.name;
        if !self.workspace.owns(resource) {
            return Err(Status::failed_precondition(format!(
                "The {} {name} is kept, because the cluster {} did not create it. Delete it in Rempart, or set the policy Retain.",
                noun(kind.info().name),
                self.workspace.cluster
            )));
        }
        let urn = self.workspace.urn(kind, name);
        match self.workspace.client.delete_if(&urn, resource.metadata.resource_version).await {
            // An earlier deletion has just completed.
            Err(error) if error.code() == Some(ErrorCode::NotFound) => Ok(()),
            result => result.into_status(),
        }
    }

    /// Checks that an existing resource is the result of an earlier attempt to create it.
    fn check_reusable(&self, resource: &ResourceView, is_equivalent: bool) -> Result<(), Status> {
        let name = &resource.metadata.name;
        if resource.metadata.deleted_at.is_some() {
            Err(Status::aborted(format!("An earlier resource named {name} is still being deleted.")))
        } else if !self.workspace.owns(resource) {
            Err(Status::already_exists(format!(
                "The name {name} is taken by a resource that this cluster did not create."
            )))
        } else if !is_equivalent {
            Err(Status::already_exists(format!(
                "{name} already exists, with another size, source, zone or SKU."
            )))
        } else {
            Ok(())
        }
    }
}

#[tonic::async_trait]
impl Controller for ControllerService {
    async fn controller_get_capabilities(&self, _: Request<Empty>) -> Reply<Capabilities> {
        const CREATE: i32 = 1;
        const ATTACH: i32 = 2;
        const LIST: i32 = 3;
        const SNAPSHOT: i32 = 5;
        const EXPAND: i32 = 9;
        const LIST_ATTACHMENTS: i32 = 10;
        capabilities(&[CREATE, ATTACH, LIST, SNAPSHOT, EXPAND, LIST_ATTACHMENTS])
    }

    async fn create_volume(&self, request: Request<wire::CreateVolumeRequest>) -> Reply<wire::CreatedVolume> {
        logged("CreateVolume", &request.get_ref().name, self.provision(request.get_ref())).await
    }

    async fn delete_volume(&self, request: Request<IdRequest>) -> Reply<Empty> {
        let id = &request.get_ref().id;
        logged("DeleteVolume", id, self.remove_volume(id)).await
    }

    async fn controller_expand_volume(
        &self,
        request: Request<wire::ExpandVolumeRequest>,
    ) -> Reply<wire::ExpandedVolume> {
        logged("ControllerExpandVolume", &request.get_ref().volume_id, self.grow(request.get_ref())).await
    }

    async fn validate_volume_capabilities(
        &self,
        request: Request<wire::ValidateRequest>,
    ) -> Reply<wire::Validation> {
        self.validate(request.into_inner()).await.map(Response::new)
    }

    async fn list_volumes(&self, request: Request<wire::ListRequest>) -> Reply<wire::VolumeList> {
        self.list(request.get_ref()).await.map(Response::new)
    }

    async fn controller_publish_volume(
        &self,
        request: Request<wire::AttachRequest>,
    ) -> Reply<wire::Attachment> {
        logged("ControllerPublishVolume", &request.get_ref().volume_id, self.attach(request.get_ref())).await
    }

    async fn controller_unpublish_volume(&self, request: Request<wire::DetachRequest>) -> Reply<Empty> {
        logged("ControllerUnpublishVolume", &request.get_ref().volume_id, self.detach(request.get_ref()))
            .await
    }

    async fn create_snapshot(
        &self,
        request: Request<wire::CreateSnapshotRequest>,
    ) -> Reply<wire::CreatedSnapshot> {
        logged("CreateSnapshot", &request.get_ref().name, self.take_snapshot(request.get_ref())).await
    }

    async fn delete_snapshot(&self, request: Request<IdRequest>) -> Reply<Empty> {
        let id = &request.get_ref().id;
        logged("DeleteSnapshot", id, self.remove_snapshot(id)).await
    }
}
