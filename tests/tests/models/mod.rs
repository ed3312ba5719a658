//! Fills the model catalogue of real controllers with the CLI.

pub(crate) mod endpoint;
mod hub;
mod split;

use std::process::Command;
use std::sync::atomic::Ordering;

use rempart_api::client::Goal;
use rempart_api::{Kind, Urn};
use rempart_tests::{has_own_network, sha256_of, stdout_of, tenant_command, until};
use serde_json::{Value, json};

use crate::upload::{Fixture, TIMEOUT};
use hub::{COMMIT, Hub, model_file};

async fn cluster(replicas: usize, grace_seconds: &str) -> Fixture {
    let settings =
        [("REMPART_DOWNLOAD_NETWORKS", "127.0.0.2/32"), ("REMPART_BLOB_GRACE_SECONDS", grace_seconds)];
    Fixture::open(replicas, &settings).await
}

fn as_tenant(fixture: &Fixture, line: &str) -> Command {
    tenant_command(&fixture.cluster, fixture.dir.path(), &format!("model {line}"))
}

fn succeeds(fixture: &Fixture, line: &str) -> String {
    stdout_of(as_tenant(fixture, line).env("REMPART_TOKEN", fixture.token("operator")))
}

#[track_caller]
fn fails(fixture: &Fixture, line: &str, expected: &str) {
    let output =
        as_tenant(fixture, line).env("REMPART_TOKEN", fixture.token("operator")).output().expect("it runs");
    let message = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && message.contains(expected), "{line}: {message}");
}

async fn wait_for_file(fixture: &Fixture, replica: usize) -> String {
    let mut disk = model_file();
    disk.resize(disk.len().next_multiple_of(512), 0);
    let name = format!("{}.raw", sha256_of(&disk));
    fixture.wait_for_blob(replica, &name, &disk).await;
    name
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_download_is_verified_or_leaves_nothing() {
    let (hub, fixture) = (Hub::start().await, cluster(1, "3600").await);
    for (arguments, expected) in [
        ("lab/corrupt", "does not match its checksum"),
        ("lab/broken", "interrupted after"),
        ("lab/circular", "redirects the request too often"),
        ("lab/unlicensed", "states no licence"),
        ("other/m", "other/m does not exist"),
        ("lab/m --file Q8_0", "m-F16.gguf, m-Q2_K.gguf"),
        ("lab/m --file F16", "upload-max-bytes"),
        ("lab/m --file Q2_K", "has no checksum"),
        (&format!("lab/m --sha256 {}", "B".repeat(64)), "not the expected one"),
        ("", "not a suggested model"),
    ] {
        fails(&fixture, &format!("pull m {arguments} --hub {}", hub.url), expected);
        assert_eq!(succeeds(&fixture, "list"), "");
        fixture.wait_for_no_blobs(&[1]).await;
    }
    let file = json!({
        "sha256": sha256_of(&model_file()), "sizeBytes": model_file().len(), "architecture": "llama", "task": "chat",
        "path": "m #1-Q4_K_M.gguf", "commit": COMMIT,
    });
    for name in ["m", "m", "resumed", "restarted"] {
        succeeds(&fixture, &format!("pull {name} lab/{name} --hub {}/", hub.url));
        let view: Value =
            serde_json::from_str(&stdout_of(&mut as_tenant(&fixture, &format!("show {name} -o json"))))
                .expect("JSON");
        assert_eq!((&view["status"]["file"], &view["status"]["license"]), (&file, &json!("mit")));
    }
    fails(&fixture, &format!("pull m lab/other --hub {}", hub.url), "already exists");
    assert_eq!(fixture.files(1), [wait_for_file(&fixture, 1).await]);

    std::fs::remove_file(fixture.blob_dir(1).join(&fixture.files(1)[0])).expect("the only copy is lost");
    std::fs::write(fixture.dir.path().join("m.gguf"), model_file()).expect("written");
    succeeds(&fixture, "upload m m.gguf --license mit");
    wait_for_file(&fixture, 1).await;

    // A command deletes no model that it has not created, and repeats its download.
    let pull = format!("pull kept lab/elsewhere --hub {}", hub.url);
    *hub.redirect.lock().expect("no panic") = "corrupt".into();
    succeeds(&fixture, &format!("{pull} --no-wait"));
    fails(&fixture, &pull, "does not match its checksum");
    fails(&fixture, &format!("pull kept lab/m --hub {}", hub.url), "already exists");
    *hub.redirect.lock().expect("no panic") = "m".into();
    hub.is_overloaded.store(true, Ordering::SeqCst);
    succeeds(&fixture, &pull);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_upload_is_validated_replicated_and_removed_with_its_model() {
    let (fixture, file) = (cluster(3, "5").await, model_file());
    let path = fixture.dir.path().join("m.gguf");
    fails(&fixture, "upload m . --license mit", "has no GGUF file");
    for (bytes, expected) in [
        (&file[..file.len() - 1], "is incomplete"),
        (&file[1..], "not in GGUF format"),
        (b"version https://lfs.example/spec/v1", "git lfs pull"),
    ] {
        std::fs::write(&path, bytes).expect("written");
        fails(&fixture, "upload m m.gguf --license mit", expected);
        assert_eq!((succeeds(&fixture, "list"), fixture.files(1)), (String::new(), Vec::new()));
    }
    std::fs::write(&path, &file).expect("written");
    // At least one of these two controllers is not the leader.
    let second =
        [("REMPART_SERVER", fixture.cluster.layout.url(2)), ("REMPART_TOKEN", fixture.token("operator"))];
    stdout_of(as_tenant(&fixture, "upload m . --license mit").envs(second));
    succeeds(&fixture, "upload m m.gguf --license mit");
    std::fs::remove_file(fixture.blob_dir(3).join(wait_for_file(&fixture, 3).await)).expect("removed");
    wait_for_file(&fixture, 3).await;
    succeeds(&fixture, "delete m --yes");
    fixture.wait_for_no_blobs(&[1, 2, 3]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_download_ends_with_its_model_and_moves_to_a_new_leader() {
    let (hub, mut fixture) = (Hub::start().await, cluster(3, "3600").await);
    hub.stalls.store(true, Ordering::SeqCst);
    let is_receiving = |id: &usize| {
        let has_data =
            |name: &String| fixture.blob_dir(*id).join(name).metadata().is_ok_and(|file| file.len() > 0);
        fixture.files(*id).iter().any(has_data)
    };
    let mut leader = 0;
    for is_deleted in [true, false] {
        succeeds(&fixture, &format!("pull m lab/m --hub {} --no-wait", hub.url));
        until("the download to begin", TIMEOUT, || {
            (1..=3).find(is_receiving).inspect(|id| leader = *id).is_some()
        })
        .await;
        if is_deleted {
            succeeds(&fixture, "delete m --yes");
            fixture.wait_for_no_blobs(&[1, 2, 3]).await;
        }
    }
    hub.stalls.store(false, Ordering::SeqCst);
    fixture.cluster.kill(leader);
    let client = fixture.cluster.client(leader % 3 + 1, "operator").expect("a client");
    client
        .wait_until(&Urn::global(Kind::Model, "m"), Goal::Active, Some(TIMEOUT), |_| ())
        .await
        .expect("it is downloaded");
    fixture.cluster.start_controller(leader).expect("it starts");
    let name = wait_for_file(&fixture, leader).await;
    assert_eq!(fixture.files(leader), [name]);
}

/// Runs in a network namespace without a way out, where one listener stands in for every forbidden address.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_hop_of_a_download_reaches_an_internal_address() {
    if !has_own_network(|| ()) {
        return;
    }
    stdout_of(Command::new("ip").args(["link", "set", "lo", "up"]));
    let addresses = ["169.254.169.254", "10.0.0.1"];
    for address in addresses {
        stdout_of(Command::new("ip").args(["address", "add", address, "dev", "lo"]));
    }
    let stand_in = std::net::TcpListener::bind("0.0.0.0:81").expect("a port");
    stand_in.set_nonblocking(true).expect("a socket");
    let (hub, fixture) = (Hub::start().await, cluster(1, "3600").await);
    for host in addresses.into_iter().chain(["localhost", "2130706433", "[::ffff:10.0.0.1]"]) {
        let target = format!("https://{host}:81");
        fails(&fixture, &format!("pull m lab/m --hub {target}"), "resolve to a public address");
        *hub.redirect.lock().expect("no panic") = target;
        fails(&fixture, &format!("pull m lab/elsewhere --hub {}", hub.url), "resolve to a public address");
    }
    stand_in.accept().expect_err("nothing has connected");
}
