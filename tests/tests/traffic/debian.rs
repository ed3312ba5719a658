//! Tests a Debian guest end to end: the image is built from packages, uploaded, booted by UEFI and configured by cloud-init from the
//! tenant's request, with two network interfaces. The power button shuts it down.
//!
//! `tiny` shows the data that a guest receives; only a real distribution shows that distributions understand it.

use std::time::Duration;

use rempart_api::{Kind, Urn};
use rempart_tests::{built_image, instance, sha256_of, volume};
use serde_json::json;

use crate::traffic::fixture::Fixture;

/// Emulated, on two busy cores, Debian takes a minute and a half.
const TIMEOUT: Duration = Duration::from_secs(400);

const KEY: &str =
    "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIEYwoPhjPYv0GMhyOWGcTzhYQnAT8jdvyYmNV7bpKcjM alice@laptop";

/// User data whose last step prints the resulting configuration in one line.
const USER_DATA: &str = "#cloud-config
password: demo
chpasswd: { expire: false }
write_files:
  - path: /etc/motd
    content: |
      bonjour de Rempart
runcmd:
  - exec > /dev/console 2>&1
  - echo \"TOLD $(hostname) | $(cat ~debian/.ssh/authorized_keys | tr -d '\\n') | $(cat /etc/motd | tr -d '\\n') | $(df -BM --output=size / | tail -n 1) | $(systemctl is-active ssh) | $(passwd -S debian | cut -d ' ' -f 2) | $(ip -o addr show scope global | tr -s ' ' | cut -d ' ' -f 4 | tr '\\n' ' ') | $(getent ahosts deb-1.internal | head -n 1) END\"
";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes minutes: make soak PART=networks"]
async fn debian_guest_is_configured_by_cloud_init() {
    let file = built_image("debian").expect("the image debian");
    let fixture = Fixture::open().await;
    fixture.create_network("default").await;
    fixture.log_progress("a network is ready");

    let upload = Urn::in_workspace(Kind::BlockStorage, "public", "images", "debian");
    let size = json!({ "spec": { "sizeGB": 2, "skuRef": "skus/le500" } });
    fixture.operator.put(&upload, &size).await.expect("a volume");
    let bytes = std::fs::read(&file).expect("the image");
    let query = [("format", "qcow2"), ("sha256", &*sha256_of(&bytes))];
    let content = tokio::fs::File::open(&file).await.expect("the image");
    let length = bytes.len() as u64;
    fixture.operator.upload(&upload, "content", &query, (content, length), |_| {}).await.expect("taken");
    let image = json!({
        "blockStorageRef": "workspaces/images/block-storages/debian",
        "cpuArchitecture": "amd64",
        "boot": "UEFI",
        "initializer": "cloudinit-22",
    });
    let urn = Urn::in_tenant(Kind::Image, "public", "debian");
    fixture.operator.put(&urn, &json!({ "spec": image })).await.expect("an image");
    fixture.log_progress("uploaded");

    let disk =
        json!({ "sizeGB": 5, "skuRef": "skus/le500", "sourceImageRef": "tenants/public/images/debian" });
    fixture.put(&volume("deb-1"), disk).await;
    for nic in ["first", "second"] {
        fixture.nic(nic, json!({})).await;
    }
    let more = json!({
        "userData": USER_DATA,
        "sshKeys": [KEY],
        "primaryNicRef": "nics/first",
        "additionalNicRefs": ["nics/second"],
    });
    let guest = fixture.start("deb-1", more).await;
    fixture.log_progress("started");
    let wait_for = async |expected: &str| guest.wait_for_console_within(TIMEOUT, expected).await;
    wait_for("deb-1 login:").await;
    fixture.log_progress("login prompt");
    let report = wait_for("END").await;
    fixture.log_progress("cloud-init has run what it was given");
    let report: Vec<&str> = report.split(" | ").collect();
    let [name, key, motd, size, ssh, password, addresses, itself] = report[..] else { panic!("{report:?}") };
    assert!(name.ends_with("TOLD deb-1"), "{report:?}");
    assert_eq!(key, KEY);
    assert_eq!(motd, "bonjour de Rempart");
    let size_mib: u64 = size.trim().trim_end_matches('M').parse().expect("a number of MiB");
    assert!((4500..5 * 1024).contains(&size_mib), "its root has grown to its volume of 5 GB: {report:?}");
    assert_eq!(ssh, "active");
    assert!(password.starts_with('P'), "the password is usable: {report:?}");
    for of_each in ["10.0.1.", "fd10:0:0:1:"] {
        assert_eq!(addresses.matches(of_each).count(), 2, "two interfaces, by DHCP: {report:?}");
    }
    assert!(itself.contains("10.0.1.") || itself.contains("fd10:"), "its name in DNS: {report:?}");
    let finished = wait_for("finished at").await;
    assert!(finished.contains("DataSourceNoCloud"), "{finished}");

    let urn = instance("deb-1");
    fixture.alice.act(&urn, "stop").await.expect("accepted");
    fixture.wait_for_status(&urn, "to be off", |status| status["powerState"] == "off").await;
    wait_for("Power").await;
    fixture.log_progress("off by its power button");
}
