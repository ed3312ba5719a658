//! A process of the controller service, and a client that repeats calls as the sidecars do.

use std::collections::HashMap;
use std::path::Path;

use rempart_kubernetes::csi::wire::controller_client::ControllerClient;
use rempart_kubernetes::csi::wire::create_volume_request::Placement;
use rempart_kubernetes::csi::wire::{self, IdRequest, SizeRange, Topology};
use rempart_tests::{Daemon, WAIT_TIMEOUT, until_some};
use tonic::transport::Channel;
use tonic::{Code, Status};

use super::start_controller_service;

pub(super) const GIB: i64 = 1 << 30;

pub(super) struct Driver {
    client: ControllerClient<Channel>,
    daemon: Option<Daemon>,
}

fn access() -> wire::Access {
    let kind = wire::access::Kind::FileSystem(wire::access::FileSystem::default());
    wire::Access { kind: Some(kind), mode: Some(wire::Code { number: 1 }) }
}

pub(super) fn claim(name: &str, zone: &str, snapshot: Option<&str>) -> wire::CreateVolumeRequest {
    let zones =
        vec![Topology { segments: [("topology.kubernetes.io/zone".to_owned(), zone.to_owned())].into() }];
    let source = snapshot.map(|id| wire::volume_source::Kind::Snapshot(IdRequest { id: id.to_owned() }));
    wire::CreateVolumeRequest {
        name: name.to_owned(),
        size: Some(SizeRange { min_bytes: GIB / 2, max_bytes: 0 }),
        accesses: vec![access()],
        parameters: HashMap::new(),
        source: source.map(|kind| wire::VolumeSource { kind: Some(kind) }),
        placement: Some(Placement { allowed: zones.clone(), preferred: zones }),
    }
}

/// Repeats a call while its outcome is open, as the sidecars do.
async fn settled<T, F: Future<Output = Result<T, Status>>>(call: impl Fn() -> F) -> Result<T, Status> {
    until_some("the call's outcome", WAIT_TIMEOUT, || async {
        match call().await {
            Err(status) if [Code::Aborted, Code::Unavailable].contains(&status.code()) => {
                Err(status.to_string())
            }
            outcome => Ok(outcome),
        }
    })
    .await
}

#[track_caller]
pub(super) fn assert_refused<T: std::fmt::Debug>(outcome: Result<T, Status>, code: Code, cause: &str) {
    let status = outcome.expect_err(cause);
    assert!(status.code() == code && status.message().contains(cause), "{status}");
}

impl Driver {
    pub(super) async fn start(server: &str, dir: &Path, workspace: &str, cluster: &str) -> Driver {
        let daemon = start_controller_service(server, dir, workspace, cluster).await;
        let client = ControllerClient::connect(format!("unix://{}/{cluster}.sock", dir.display())).await;
        Driver { client: client.expect("connected"), daemon: Some(daemon) }
    }

    pub(super) fn kill(&mut self) {
        self.daemon.take().expect("it runs").kill();
    }

    pub(super) async fn create(&self, request: &wire::CreateVolumeRequest) -> Result<wire::Volume, Status> {
        let created = settled(|| async { self.client.clone().create_volume(request.clone()).await }).await?;
        Ok(created.into_inner().volume.expect("a volume"))
    }

    pub(super) async fn delete(&self, id: &str) -> Result<(), Status> {
        settled(|| async { self.client.clone().delete_volume(IdRequest { id: id.to_owned() }).await })
            .await
            .map(drop)
    }

    pub(super) async fn snapshot(&self, name: &str, volume_id: &str) -> Result<wire::Snapshot, Status> {
        let request = wire::CreateSnapshotRequest {
            volume_id: volume_id.to_owned(),
            name: name.to_owned(),
            parameters: HashMap::new(),
        };
        let created =
            settled(|| async { self.client.clone().create_snapshot(request.clone()).await }).await?;
        Ok(created.into_inner().snapshot.expect("a snapshot"))
    }

    pub(super) async fn delete_snapshot(&self, id: &str) -> Result<(), Status> {
        settled(|| async { self.client.clone().delete_snapshot(IdRequest { id: id.to_owned() }).await })
            .await
            .map(drop)
    }

    /// Returns the publish context.
    pub(super) async fn try_attach(&self, id: &str, node: &str) -> Result<HashMap<String, String>, Status> {
        let request = wire::AttachRequest {
            volume_id: id.to_owned(),
            node_id: node.to_owned(),
            access: Some(access()),
        };
        Ok(self.client.clone().controller_publish_volume(request).await?.into_inner().context)
    }

    pub(super) async fn attach(&self, id: &str, node: &str) -> Result<HashMap<String, String>, Status> {
        settled(|| self.try_attach(id, node)).await
    }

    pub(super) async fn grow(&self, id: &str, size_gb: i64) -> i64 {
        let size = Some(SizeRange { min_bytes: size_gb * GIB, max_bytes: 0 });
        let request = wire::ExpandVolumeRequest { volume_id: id.to_owned(), size };
        let grown = settled(|| async { self.client.clone().controller_expand_volume(request.clone()).await });
        grown.await.expect("grown").into_inner().size_bytes / GIB
    }

    pub(super) async fn try_detach(&self, id: &str, node: &str) -> Result<(), Status> {
        let request = wire::DetachRequest { volume_id: id.to_owned(), node_id: node.to_owned() };
        self.client.clone().controller_unpublish_volume(request).await.map(drop)
    }

    pub(super) async fn detach(&self, id: &str, node: &str) {
        settled(|| self.try_detach(id, node)).await.expect("detached");
    }

    /// Returns each volume as `ID:NODE`, from pages of two.
    pub(super) async fn list(&self) -> Vec<String> {
        let (mut all, mut page_token) = (Vec::new(), String::new());
        loop {
            let page = self
                .client
                .clone()
                .list_volumes(wire::ListRequest { limit: 2, page_token })
                .await
                .expect("a page")
                .into_inner();
            for entry in page.entries {
                all.push(format!(
                    "{}:{}",
                    entry.volume.expect("a volume").id,
                    entry.attached_to.expect("nodes").ids.concat()
                ));
            }
            page_token = page.next_page_token;
            if page_token.is_empty() {
                return all;
            }
        }
    }
}
