//! Calls the controller service as the sidecars do: repeatedly, concurrently, and while its resources change behind its back.

use std::collections::HashMap;
use std::path::Path;

use futures::future::join_all;
use rempart_api::{Kind, Urn};
use rempart_kubernetes::csi::wire::controller_client::ControllerClient;
use rempart_kubernetes::csi::wire::create_volume_request::Placement;
use rempart_kubernetes::csi::wire::{self, IdRequest, SizeRange, Topology};
use rempart_tests::{Daemon, Lab, WAIT_TIMEOUT, instance, until_some, volume};
use rustix::process::{Signal, kill_process};
use serde_json::json;
use tonic::transport::Channel;
use tonic::{Code, Status};

use super::{create_account, start_controller_service};

const GIB: i64 = 1 << 30;

struct Driver {
    client: ControllerClient<Channel>,
    _daemon: Daemon,
}

fn access() -> wire::Access {
    let kind = wire::access::Kind::FileSystem(wire::access::FileSystem::default());
    wire::Access { kind: Some(kind), mode: Some(wire::Code { number: 1 }) }
}

fn claim(name: &str, zone: &str, snapshot: Option<&str>) -> wire::CreateVolumeRequest {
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
fn assert_refused<T: std::fmt::Debug>(outcome: Result<T, Status>, code: Code, cause: &str) {
    let status = outcome.expect_err(cause);
    assert!(status.code() == code && status.message().contains(cause), "{status}");
}

impl Driver {
    async fn start(server: &str, dir: &Path, workspace: &str, cluster: &str) -> Driver {
        let daemon = start_controller_service(server, dir, workspace, cluster).await;
        let client = ControllerClient::connect(format!("unix://{}/{cluster}.sock", dir.display())).await;
        Driver { client: client.expect("connected"), _daemon: daemon }
    }

    async fn create(&self, request: &wire::CreateVolumeRequest) -> Result<wire::Volume, Status> {
        let created = settled(|| async { self.client.clone().create_volume(request.clone()).await }).await?;
        Ok(created.into_inner().volume.expect("a volume"))
    }

    async fn delete(&self, id: &str) -> Result<(), Status> {
        settled(|| async { self.client.clone().delete_volume(IdRequest { id: id.to_owned() }).await })
            .await
            .map(drop)
    }

    async fn snapshot(&self, name: &str, volume_id: &str) -> Result<wire::Snapshot, Status> {
        let request = wire::CreateSnapshotRequest {
            volume_id: volume_id.to_owned(),
            name: name.to_owned(),
            parameters: HashMap::new(),
        };
        let created =
            settled(|| async { self.client.clone().create_snapshot(request.clone()).await }).await?;
        Ok(created.into_inner().snapshot.expect("a snapshot"))
    }

    async fn delete_snapshot(&self, id: &str) -> Result<(), Status> {
        settled(|| async { self.client.clone().delete_snapshot(IdRequest { id: id.to_owned() }).await })
            .await
            .map(drop)
    }

    /// Returns the publish context.
    async fn attach(&self, id: &str, node: &str) -> Result<HashMap<String, String>, Status> {
        let request = wire::AttachRequest {
            volume_id: id.to_owned(),
            node_id: node.to_owned(),
            access: Some(access()),
        };
        let attached =
            settled(|| async { self.client.clone().controller_publish_volume(request.clone()).await })
                .await?;
        Ok(attached.into_inner().context)
    }

    async fn try_detach(&self, id: &str, node: &str) -> Result<(), Status> {
        let request = wire::DetachRequest { volume_id: id.to_owned(), node_id: node.to_owned() };
        self.client.clone().controller_unpublish_volume(request).await.map(drop)
    }

    async fn detach(&self, id: &str, node: &str) {
        settled(|| self.try_detach(id, node)).await.expect("detached");
    }

    /// Returns each volume as `ID:NODE`, from pages of two.
    async fn list(&self) -> Vec<String> {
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

/// The instances stay off, so that this test is quick.
#[tokio::test]
async fn calls_are_repeatable_and_delete_only_their_own_resources() {
    let (lab, dir) = (Lab::open(1).await, tempfile::tempdir().expect("a directory"));
    let (server, dir) = (lab.cluster.layout.url(1), dir.path());
    create_account(&lab.cluster.layout, dir);
    let driver = Driver::start(&server, dir, "w", "shop").await;
    lab.create("n1", json!({ "userData": "#kept" })).await;
    lab.create("n2", json!({})).await;

    let claims = ["a", "a", "b", "c"].map(|name| claim(name, "a", None));
    let created = join_all(claims.iter().map(|claim| driver.create(claim))).await;
    assert!(
        created.iter().all(|volume| volume.as_ref().is_ok_and(|volume| volume.size_bytes == GIB)),
        "{created:?}"
    );
    assert_refused(driver.create(&claim("a", "b", None)).await, Code::AlreadyExists, "another");
    assert_refused(driver.create(&claim("n1", "a", None)).await, Code::AlreadyExists, "did not create");
    for (key, value, cause) in [("skuu", "le500", "unknown parameter"), ("sku", "gold", "gold")] {
        let request = wire::CreateVolumeRequest {
            parameters: [(key.to_owned(), value.to_owned())].into(),
            ..claim("d", "a", None)
        };
        assert_refused(driver.create(&request).await, Code::InvalidArgument, cause);
    }

    // A snapshot from before the first attachment is blank, and so is its copy.
    let blank = driver.snapshot("blank", "a").await.expect("a snapshot");
    driver.create(&claim("from-blank", "a", Some("blank"))).await.expect("a copy");
    for context in join_all(["a", "a", "b", "from-blank"].map(|id| driver.attach(id, "n1"))).await {
        assert_eq!(context.expect("attached")["origin"], "empty");
    }
    assert_eq!(driver.snapshot("blank", "a").await.expect("the same snapshot"), blank);
    assert_eq!(driver.list().await, ["a:n1", "b:n1", "c:", "from-blank:n1", "n1:n1", "n2:n2"]);
    assert_eq!(lab.view(&instance("n1")).await.expect("it exists").spec["userData"], "#kept");
    assert_refused(driver.attach("a", "n2").await, Code::FailedPrecondition, "n1");
    assert_refused(driver.delete("a").await, Code::FailedPrecondition, "n1");
    driver.detach("a", "n2").await;

    driver.snapshot("taken", "a").await.expect("a snapshot");
    assert_refused(driver.snapshot("taken", "b").await, Code::AlreadyExists, "another");
    assert_refused(
        driver.create(&claim("copy", "b", Some("taken"))).await,
        Code::ResourceExhausted,
        "zone a",
    );
    driver.create(&claim("copy", "a", Some("taken"))).await.expect("a copy");
    assert_eq!(driver.attach("copy", "n2").await.expect("attached")["origin"], "unknown");
    join_all(["a", "a", "b"].map(|id| driver.detach(id, "n1"))).await;
    assert_refused(driver.delete("a").await, Code::FailedPrecondition, "taken");

    // While Rempart restores a used volume from a backup, it has no data on any host, and must not pass for blank.
    let mut used = lab.view(&volume("c")).await.expect("it exists");
    used.annotations = lab.view(&volume("b")).await.expect("it exists").annotations;
    used.annotations.get_or_insert_default().insert("kubernetes.created-as".to_owned(), "c".to_owned());
    lab.alice
        .put(
            &volume("c"),
            &json!({ "labels": used.labels, "annotations": used.annotations, "spec": used.spec }),
        )
        .await
        .expect("updated");
    assert_refused(driver.snapshot("too-early", "c").await, Code::FailedPrecondition, "no data");

    // Neither another cluster, nor a user's volume, nor one that has merely inherited the marks is the driver's own.
    let other = Driver::start(&server, dir, "w", "other").await;
    assert_refused(other.delete("b").await, Code::FailedPrecondition, "did not create");
    assert_refused(other.delete_snapshot("taken").await, Code::FailedPrecondition, "did not create");
    let marked = lab.view(&volume("b")).await.expect("it exists");
    let heir = json!({ "labels": marked.labels, "annotations": marked.annotations, "spec": marked.spec });
    lab.alice.put(&volume("heir"), &heir).await.expect("a volume");
    assert_refused(driver.delete("heir").await, Code::FailedPrecondition, "did not create");
    driver.delete_snapshot("c").await.expect("there is no such snapshot");

    // With a wrong workspace, the driver must not report that the volume is gone or detached.
    let misconfigured = Driver::start(&server, dir, "elsewhere", "lost").await;
    misconfigured.delete("b").await.expect_err("no permission");
    misconfigured.try_detach("copy", "n2").await.expect_err("no permission");

    lab.alice.delete(&instance("n2")).await.expect("accepted");
    driver.detach("copy", "n2").await;
    for _ in 0..2 {
        for id in ["taken", "blank"] {
            driver.delete_snapshot(id).await.expect("deleted");
        }
        for id in ["a", "b", "copy"] {
            driver.delete(id).await.expect("deleted");
        }
    }
    assert_eq!(driver.list().await, ["c:", "from-blank:n1", "heir:", "n1:n1", "n2:"]);

    let tenant = json!({ "spec": { "owners": ["alice"], "quota": { "storageGB": 1 } } });
    lab.operator.put(&Urn::global(Kind::Tenant, "acme"), &tenant).await.expect("a quota");
    assert_refused(driver.create(&claim("d", "a", None)).await, Code::ResourceExhausted, "quota");
    assert_refused(driver.snapshot("late", "from-blank").await, Code::FailedPrecondition, "quota");
}

#[tokio::test]
async fn volume_leaves_a_frozen_guest_only_once_that_is_off() {
    let (mut lab, dir) = (Lab::open(3).await, tempfile::tempdir().expect("a directory"));
    create_account(&lab.cluster.layout, dir.path());
    let servers = [2, 3].map(|id| lab.cluster.layout.url(id)).join(",");
    let driver = Driver::start(&servers, dir.path(), "w", "shop").await;
    lab.wait_until_active(&lab.create("n1", json!({})).await).await;
    let uid = lab.new_domain(&Default::default()).await;
    lab.alice.act(&instance("n1"), "start").await.expect("accepted");
    lab.create("n2", json!({})).await;
    lab.wait_for_console(&uid, "tiny: ready").await;
    driver.create(&claim("a", "a", None)).await.expect("a volume");
    driver.attach("a", "n1").await.expect("attached");

    lab.hypervisor.virsh(&["suspend", &uid]).expect("frozen");
    // The leader dies meanwhile.
    lab.cluster.kill(1);
    assert_refused(driver.try_detach("a", "n1").await, Code::Aborted, "stop the instance");
    let request =
        wire::AttachRequest { volume_id: "a".to_owned(), node_id: "n2".to_owned(), access: Some(access()) };
    driver.client.clone().controller_publish_volume(request).await.expect_err("the guest still has it");
    assert!(driver.list().await.contains(&"a:n1".to_owned()));

    kill_process(lab.hypervisor.qemu(&uid).pid().expect("it runs"), Signal::KILL).expect("killed");
    driver.detach("a", "n1").await;
    driver.attach("a", "n2").await.expect("attached");
}
