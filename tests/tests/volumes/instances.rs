//! Backs up a whole instance to its tenant's own bucket, and recovers it in three ways: by a restore, without the cluster, and from
//! an image. The first two keep its UEFI variables.

use std::path::Path;

use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto::Builder;
use rempart_tests::FIND_VARIABLE;

use super::backups::{backup, verified};
use super::export::succeeds;
use super::*;

/// Sets the UEFI variable in a guest that has the disk `volume`.
async fn write_uefi_variable(shell: &mut Shell<'_>, volume: &str, value: &str) {
    // The attributes (non-volatile, and accessible at run time) and the value must arrive in one write.
    let line = format!(
        "{FIND_VARIABLE}; printf '\\007\\000\\000\\000{value}' >/run/v; dd if=/run/v of=$v conv=notrunc; echo variable=$(tail -c +5 $v)"
    );
    shell.run(volume, &line, &format!("variable={value}")).await;
}

/// Starts a guest that boots with UEFI, and returns its domain's uid.
async fn start_uefi_guest(lab: &Lab, name: &str) -> String {
    let from =
        |image: &str| json!({ "spec": { "sizeGB": 1, "skuRef": "skus/le500", "sourceImageRef": image } });
    lab.alice.put(&volume("source"), &from("tenants/public/images/tiny")).await.expect("a volume");
    let image = json!({ "blockStorageRef": "workspaces/w/block-storages/source", "cpuArchitecture": "amd64", "boot": "UEFI" });
    lab.alice
        .put(&Urn::in_tenant(Kind::Image, "acme", "uefi"), &json!({ "spec": image }))
        .await
        .expect("an image");
    lab.alice.put(&volume(name), &from("images/uefi")).await.expect("a volume");
    lab.alice.put(&instance(name), &lab.instance_body(name, json!({}))).await.expect("an instance");
    lab.wait_until_active(&instance(name)).await;
    lab.alice.act(&instance(name), "start").await.expect("accepted");
    let uid = booted(lab, name, 1).await;
    lab.wait_for_console(&uid, "-----END SSH HOST KEY KEYS-----").await;
    lab.wait_for_status(&instance(name), "to be on", |status| {
        status["powerState"] == "on" && status["state"] == "active"
    })
    .await;
    uid
}

/// The URL of an S3 server whose buckets are the directories in `root`.
pub(super) async fn s3(root: &Path) -> String {
    let mut builder =
        s3s::service::S3ServiceBuilder::new(s3s_fs::FileSystem::new(root).expect("a directory"));
    builder.set_auth(s3s::auth::SimpleAuth::from_single("alice", "hush"));
    let (service, port) =
        (builder.build(), tokio::net::TcpListener::bind("127.0.0.2:0").await.expect("a port"));
    let url = format!("http://{}", port.local_addr().expect("its address"));
    tokio::spawn(async move {
        while let Ok((stream, _)) = port.accept().await {
            tokio::spawn(
                Builder::new(TokioExecutor::new())
                    .serve_connection(TokioIo::new(stream), service.clone())
                    .into_owned(),
            );
        }
    });
    url
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn instance_is_restored_from_its_tenants_bucket() {
    let lab = Lab::open_with(1, &[("REMPART_AGENT_BUCKET_NETWORKS", "127.0.0.2/32")]).await;
    let home = tempfile::tempdir().expect("a home");
    let home = home.path();
    std::fs::create_dir(home.join("mine")).expect("a bucket");
    let endpoint = s3(home).await;
    let internal = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let internal = format!("https://{}", internal.local_addr().expect("its address"));
    check_bucket_is_probed_on_save(&lab, &endpoint).await;
    for (name, endpoint) in [("mine", &endpoint), ("inside", &internal)] {
        let spec = json!({ "place": "s3://mine", "endpoint": endpoint, "accessKeyId": "alice", "secretAccessKey": "hush" });
        lab.alice
            .put(&Urn::in_workspace(Kind::BackupBucket, "acme", "w", name), &json!({ "spec": spec }))
            .await
            .expect("a bucket");
    }
    assert!(!succeeds(&lab, home, "list backup-buckets -w w -o json").contains("secretAccessKey"));
    let uid = start_uefi_guest(&lab, "web").await;
    let data = new_volume(&lab, "web", "web-data").await;
    let mut shell = Shell::open(&lab, &uid);
    shell.write(&data, "then").await;
    write_uefi_variable(&mut shell, &data, "then").await;
    drop(shell);

    succeeds(&lab, home, "backup create refused -w w --volume web-data --bucket inside --no-wait");
    lab.wait_for_status(&backup("refused"), "to say why", |status| {
        status.to_string().contains("resolve to a public address")
    })
    .await;
    succeeds(&lab, home, "backup create b -w w --instance web --bucket mine --timeout 120");
    verified(&lab, "b").await;
    let mut shell = Shell::open(&lab, &uid);
    shell.write(&data, "later").await;
    write_uefi_variable(&mut shell, &data, "later").await;
    drop(shell);
    succeeds(&lab, home, "backup restore b again -w w --volume-sku le5k");
    assert!(succeeds(&lab, home, "get volume again-boot -w w -o json").contains("le5k"));

    let text = |name: &str| home.join(name).display().to_string();
    std::fs::write(text("key"), workspace_key(&lab, &home.join("mine"))).expect("a file");
    std::fs::write(text("s3"), "aws_access_key_id = alice\naws_secret_access_key = hush").expect("a file");
    let line = format!(
        "restore s3://mine --endpoint {endpoint} --credentials-file {0}/s3 --key-file {0}/key --instance web --output {0}/out",
        home.display()
    );
    run("rempart-restore", &line.split(' ').collect::<Vec<_>>());
    succeeds(&lab, home, "import out/domain.xml -w w --name far");
    for (name, volume) in [("again", "again-data"), ("far", "far-data-1")] {
        succeeds(&lab, home, &format!("start {name} -w w --timeout 120"));
        let uid = booted(&lab, name, 1).await;
        let (mut shell, data) = (Shell::open(&lab, &uid), volume_uid(&lab, volume).await);
        shell.check(&data, "then").await;
        shell.run(&data, &format!("{FIND_VARIABLE}; echo variable=$(tail -c +5 $v)"), "variable=then").await;
    }

    succeeds(&lab, home, "snapshot create s -w w --instance web");
    succeeds(&lab, home, "snapshot image s template -w w");
    succeeds(&lab, home, "run twin -w w --image template --no-network");
    lab.wait_for_console(&booted(&lab, "twin", 1).await, "boot 2 of this disk").await;
    assert_eq!(lab.boot_count(&uid), 1, "the first one ran on");
}

async fn check_bucket_is_probed_on_save(lab: &Lab, endpoint: &str) {
    let bucket = Urn::in_workspace(Kind::BackupBucket, "acme", "w", "mine");
    for (secret, state, why) in [("wrong", "error", "BucketUnavailable"), ("hush", "active", "")] {
        let spec = json!({ "place": "s3://mine", "endpoint": endpoint, "accessKeyId": "alice", "secretAccessKey": secret });
        lab.alice.put(&bucket, &json!({ "spec": spec })).await.expect("a bucket");
        lab.wait_for_status(&bucket, "to be probed", |status| {
            status["state"] == state && reason(status) == why
        })
        .await;
    }
}
