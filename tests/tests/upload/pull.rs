//! Images that real controllers download, requested with the CLI.

mod compressed;
mod proxy;

use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use rempart_api::client::Goal;
use rempart_api::{Kind, Urn};
use rempart_tests::{has_own_network, sha256_of, stdout_of, tenant_command, until};
use serde_json::{Value, json};

use super::mirror::{Mirror, NETWORK};
use super::{Fixture, MIB, TIMEOUT, noise, qemu_img};

/// Starts a mirror, and controllers whose setting `networks` allows it.
async fn start(replicas: usize, networks: &'static str) -> (Arc<Mirror>, Fixture) {
    let (mirror, dir) = (Mirror::start().await, tempfile::tempdir().expect("a directory"));
    let catalogue = mirror.catalogue(dir.path());
    let fixture =
        Fixture::open(replicas, &[(networks, NETWORK), ("REMPART_IMAGE_CATALOGUE", &catalogue)]).await;
    (mirror, fixture)
}

fn rempart(fixture: &Fixture, line: &str) -> Command {
    let mut command = tenant_command(&fixture.cluster, fixture.dir.path(), line);
    if line.contains("-t public") {
        command.env("REMPART_TOKEN", fixture.token("operator"));
    }
    command
}

fn json_of(fixture: &Fixture, line: &str) -> Value {
    serde_json::from_str(&stdout_of(&mut rempart(fixture, &format!("{line} -o json")))).expect("JSON")
}

#[track_caller]
fn fails(fixture: &Fixture, line: &str, expected: &str) {
    let output = rempart(fixture, line).output().expect("it runs");
    let message = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && message.contains(expected), "{line}: {message}");
}

fn disk(fixture: &Fixture, size: &str) -> Vec<u8> {
    qemu_img(fixture.dir.path(), "disk.qcow2", &["create", "-f", "qcow2", "FILE", size])
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_distribution_is_pulled_launched_and_refreshed() {
    let (mirror, fixture) = start(1, "REMPART_DOWNLOAD_NETWORKS").await;
    let (first, second) = (disk(&fixture, "2G"), disk(&fixture, "3G"));
    mirror.publish_debian(&first);
    assert!(stdout_of(&mut rempart(&fixture, "image catalogue")).contains("Debian 13"));
    fails(&fixture, "image pull debian-31", "Distributions: debian-13, debian-12");
    // The operator's network is open to tenants only for the exact URLs of the catalogue.
    fails(
        &fixture,
        &format!("image pull debian-13 --checksum {}/SHA512SUMS", mirror.url),
        "resolve to a public address",
    );
    json_of(&fixture, "image pull debian-13 --name own");

    let image = json_of(&fixture, "image pull Debian-13 --refresh weekly -t public");
    assert_eq!(image["annotations"]["rempart.image.os"], "Debian 13");
    assert!(image["status"]["download"]["nextRefreshAt"].is_string(), "{image}");
    for (name, option, size_gb) in [("default", "", 20), ("small", "--size-gb 2", 2)] {
        let instance = json_of(&fixture, &format!("run {name} --image debian-13 -w w --no-wait {option}"));
        assert_eq!(instance["annotations"]["rempart.login-name"], "debian");
        assert_eq!(json_of(&fixture, &format!("get volume {name}-boot -w w"))["spec"]["sizeGB"], size_gb);
    }

    let pull = "image pull debian-13 -t public";
    let same = json_of(&fixture, pull);
    assert_eq!(same["status"]["download"]["updatedAt"], image["status"]["download"]["updatedAt"]);
    assert_eq!(
        (mirror.downloads.load(Ordering::SeqCst), &same["spec"]["source"]["refresh"]),
        (2, &json!("weekly"))
    );
    mirror.publish_debian(&second);
    mirror.put("debian-13-generic-amd64.qcow2", &first);
    fails(&fixture, pull, "keeps its earlier content. The file does not match its checksum");
    assert_eq!(json_of(&fixture, "get image debian-13 -t public")["status"]["state"], "active");
    mirror.publish_debian(&second);
    let refreshed = json_of(&fixture, &format!("{pull} --refresh never"));
    assert_eq!(
        (&refreshed["status"]["sizeMB"], &refreshed["status"]["download"]["nextRefreshAt"]),
        (&json!(3072), &Value::Null)
    );
    for version in [&first, &second] {
        fixture.wait_for_blob(1, &format!("{}.qcow2", sha256_of(version)), version).await;
    }
    fails(&fixture, "image pull debian-12 --name debian-13 -t public", "with another source");
    // The options of a failed pull do not stay, and a launch from before the refresh can still be repeated.
    fails(&fixture, &format!("{pull} --boot bios --checksum {}", "a".repeat(64)), "does not match");
    assert_eq!(json_of(&fixture, pull)["spec"]["boot"], "UEFI");
    json_of(&fixture, "run small --image debian-13 -w w --no-wait --size-gb 2");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_download_from_a_url_is_verified_or_leaves_nothing() {
    let (mirror, fixture) = start(1, "REMPART_TENANT_DOWNLOAD_NETWORKS").await;
    let arguments = ["create", "-f", "qcow2", "-u", "-b", "/etc/shadow", "-F", "raw", "FILE", "1M"];
    let (raw, backed) = (noise(MIB, 1), qemu_img(fixture.dir.path(), "backed", &arguments));
    let packed = [b"\xfd7zXZ\0".as_slice(), &raw].concat();
    let files = [
        ("a.raw", &raw),
        ("backed.qcow2", &backed),
        ("packed.raw", &packed),
        ("qcow2.raw", &disk(&fixture, "1G")),
    ];
    files.iter().for_each(|(name, bytes)| mirror.put(name, bytes));
    mirror.put(
        "SUMS",
        files.map(|(name, bytes)| format!("{}  {name}\n", sha256_of(bytes))).concat().as_bytes(),
    );
    let pull = |path: &str, checksum: &str| {
        format!("image pull {}/{path} --name i --checksum {checksum}", mirror.url)
    };
    let sums = format!("{}/SUMS", mirror.url);
    for (line, expected) in [
        (pull("a.raw", &"b".repeat(64)), "does not match its checksum"),
        (pull("a.raw", &"b".repeat(32)), "must be the file's SHA-256 or SHA-512"),
        (pull("a.raw", &format!("{sums}/missing")), "does not offer missing (status 404)"),
        (pull("other.raw", &sums), "has no SHA-256 or SHA-512 for other.raw"),
        (pull("backed.qcow2", &sums), "backing file"),
        (pull("packed.raw", &sums), "is damaged"),
        (pull("qcow2.raw", &sums), "declare it as qcow2"),
        (format!("image pull {}/a.raw --name i", mirror.url), "needs a checksum"),
    ] {
        fails(&fixture, &line, expected);
        assert_eq!(stdout_of(&mut rempart(&fixture, "list images")), "");
        fixture.wait_for_no_blobs(&[1]).await;
    }
    stdout_of(&mut rempart(&fixture, &format!("{} --no-wait", pull("mistyped.qcow2", &sums))));
    let digest = format!("SHA256:{}", sha256_of(&raw).to_uppercase());
    assert_eq!(json_of(&fixture, &pull("unsized/a.raw?signature=1", &digest))["status"]["sizeMB"], 1);

    // An import restores the exported file, although the server no longer offers it.
    mirror.put("a.raw", b"");
    for line in ["export out", "delete image i --yes", "import out -w w"] {
        stdout_of(&mut rempart(&fixture, line));
    }
    let imported = json_of(&fixture, "get image i");
    assert_eq!((&imported["status"]["state"], &imported["spec"]["source"]), (&json!("active"), &Value::Null));

    for (name, file, option, is_iso) in
        [("a", "cd.ISO", "", true), ("b", "cd", "--iso", true), ("c", "cd.iso", "--format raw", false)]
    {
        mirror.put(file, &raw);
        let image = json_of(
            &fixture,
            &format!("image pull {}/{file} --name {name} --checksum {digest} {option}", mirror.url),
        );
        assert_eq!(image["annotations"]["rempart.image.type"] == "iso", is_iso, "{image}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_download_ends_with_its_image_and_moves_to_a_new_leader() {
    let (mirror, mut fixture) = start(3, "REMPART_TENANT_DOWNLOAD_NETWORKS").await;
    let disk = disk(&fixture, "1G");
    mirror.publish_debian(&disk);
    mirror.stalls.store(true, Ordering::SeqCst);
    let mut leader = 0;
    for is_deleted in [true, false] {
        stdout_of(&mut rempart(&fixture, "image pull debian-13 --no-wait"));
        let receiver = || (1..=3).find(|id| !fixture.files(*id).is_empty());
        until("the download to begin", TIMEOUT, || receiver().inspect(|id| leader = *id).is_some()).await;
        if is_deleted {
            stdout_of(&mut rempart(&fixture, "delete image debian-13 --yes"));
            fixture.wait_for_no_blobs(&[1, 2, 3]).await;
        }
    }
    // The stalled download of one tenant does not delay that of another.
    mirror.stalls.store(false, Ordering::SeqCst);
    stdout_of(rempart(&fixture, "image pull debian-13 -t other").env("REMPART_TOKEN", fixture.token("bob")));
    fails(&fixture, "run early --image debian-13 -w w --no-wait", "is not ready");
    fixture.cluster.kill(leader);
    let client = fixture.cluster.client(leader % 3 + 1, "alice").expect("a client");
    let image = Urn::in_tenant(Kind::Image, "acme", "debian-13");
    client.wait_until(&image, Goal::Active, Some(TIMEOUT), |_| ()).await.expect("it is downloaded");
}

/// Runs in a network namespace without a way out, where one listener stands in for every forbidden address.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_hop_of_an_import_reaches_an_internal_address() {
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
    let (mirror, fixture) = start(1, "REMPART_TENANT_DOWNLOAD_NETWORKS").await;
    for host in addresses.into_iter().chain(["localhost", "2130706433", "[::ffff:10.0.0.1]"]) {
        let direct = format!("https://{host}:81/a");
        for target in [format!("{}/to/{direct}", mirror.url), direct] {
            // The checksum file is read first, so it is the target in the second case.
            for checksum in [&"a".repeat(64), &target] {
                fails(
                    &fixture,
                    &format!("image pull {target} --name i --checksum {checksum}"),
                    "resolve to a public address",
                );
            }
        }
    }
    stand_in.accept().expect_err("nothing has connected");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wait_for_an_image_covers_the_download_of_its_new_source() {
    let (mirror, fixture) = start(1, "REMPART_TENANT_DOWNLOAD_NETWORKS").await;
    let (alice, image) =
        (fixture.cluster.client(1, "alice").expect("a client"), Urn::in_tenant(Kind::Image, "acme", "i"));
    for (name, size_mib, is_offered) in [("a", 1, true), ("b", 2, true), ("c", 3, false)] {
        let file = noise(size_mib * MIB, 1);
        if is_offered {
            mirror.put(name, &file);
        }
        let source =
            json!({ "url": format!("{}/{name}", mirror.url), "checksum": sha256_of(&file), "format": "raw" });
        alice
            .put(&image, &json!({ "spec": { "cpuArchitecture": "amd64", "source": source } }))
            .await
            .expect("accepted");
        let waited = alice.wait_until(&image, Goal::Active, Some(TIMEOUT), |_| ()).await;
        let size = waited.ok().flatten().and_then(|view| view.status).map(|status| status["sizeMB"].clone());
        assert_eq!(size, is_offered.then(|| json!(size_mib)));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lagging_mirror_is_replaced_by_another() {
    let (mirror, fixture) = start(1, "REMPART_TENANT_DOWNLOAD_NETWORKS").await;
    let current = disk(&fixture, "2G");
    for (name, file) in [("current", &current), ("old", &disk(&fixture, "1G")), ("page", &vec![b'<'; MIB])] {
        mirror.put(name, file);
    }
    let pull = format!("image pull {}/any/disk --name i --checksum {}", mirror.url, sha256_of(&current));
    *mirror.targets.lock().expect("no panic") =
        vec!["/current", "/page", "/missing", "/old", "/missing", "/old", "/old", "/old"];
    fails(
        &fixture,
        &pull,
        "does not match its checksum, so nothing was stored. It came from the mirror 127.",
    );
    assert_eq!(json_of(&fixture, &pull)["status"]["sizeMB"], 2048);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_server_may_take_most_of_a_minute_to_answer() {
    let (mirror, fixture) = start(1, "REMPART_TENANT_DOWNLOAD_NETWORKS").await;
    let file = disk(&fixture, "1G");
    mirror.put("disk", &file);
    json_of(
        &fixture,
        &format!("image pull {}/slow/disk --name i --checksum {}", mirror.url, sha256_of(&file)),
    );
    assert_eq!(mirror.downloads.load(Ordering::SeqCst), 1);
}
