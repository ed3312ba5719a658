//! Tests on two stock Debian servers with the agent's package, KVM, AppArmor and a QEMU that is not root. The hosts of the other tests
//! have none of these, so every feature that touches QEMU, libvirt or the host adds its case here.
//!
//! The servers are emulated and take minutes to start, so they boot once, and each test resumes a copy of them.

mod backups;
mod balancer;
mod booted;
mod capture;
mod cd;
mod ceph;
pub(crate) mod emulator;
mod encryption;
mod endpoint;
mod foreign;
mod gpus;
mod guest;
mod migration;
mod nfs;
mod object_storage;
mod provider_networks;
mod releases;
mod root_key;
mod routers;
mod servers;
mod uplink;
mod windows;

use rempart_tests::{built_image, endpoint_image, has_own_network};

use servers::{SERVERS, StockServers, TPM};

#[tokio::test]
#[ignore = "two emulated servers with a guest, for 20 minutes: make soak PART=stock-servers"]
async fn guests_work_under_kvm_and_apparmor() {
    let Some(servers) = StockServers::start(["host", "host"]).await else { return };
    migration::check(&servers).await;
    assert_no_denials(&servers);
}

#[tokio::test]
#[ignore = "two emulated servers with a guest, for 15 minutes: make soak PART=stock-debian-13"]
async fn guest_moves_between_debian_12_and_13() {
    let image = built_image("ignition").expect("the image");
    let Some(servers) = StockServers::start(["host", "host-13"]).await else { return };
    releases::check(&servers, &image).await;
    assert_no_denials(&servers);
}

#[tokio::test]
#[ignore = "two emulated servers with a guest, for 10 minutes: make soak PART=stock-servers"]
async fn guest_moves_on_nfs_with_root_squash() {
    let Some(servers) = StockServers::start(["host", "host"]).await else { return };
    nfs::check(&servers).await;
    assert_no_denials(&servers);
}

#[tokio::test]
#[ignore = "two emulated servers with two guests, for 30 minutes: make soak PART=stock-ceph"]
async fn guest_fails_over_on_ceph() {
    let Some(mut servers) = StockServers::start(["host-ceph", "host-ceph"]).await else { return };
    ceph::connect(&mut servers);
    ceph::check(&servers).await;
    assert_no_denials(&servers);
}

#[tokio::test]
#[ignore = "an emulated server with a TPM, for 10 minutes: make soak PART=stock-root-key"]
async fn root_key_is_sealed_by_the_tpm() {
    let Some(servers) = StockServers::start_with(["host", "host"], &[TPM]).await else { return };
    root_key::check(&servers).await;
}

#[tokio::test]
#[ignore = "two emulated servers with a guest, for 10 minutes: make soak PART=stock-networks"]
async fn guest_uses_the_only_nic_of_its_server() {
    let Some(servers) = StockServers::start(["host", "host"]).await else { return };
    uplink::check(&servers).await;
    assert_no_denials(&servers);
}

#[tokio::test]
#[ignore = "two emulated servers with a guest, for 20 minutes: make soak PART=stock-endpoint"]
async fn endpoint_answers_under_kvm_and_apparmor() {
    endpoint_image("model-endpoint").expect("the image");
    let Some(servers) = StockServers::start(["host", "host"]).await else { return };
    endpoint::check(&servers).await;
    assert_no_denials(&servers);
}

#[tokio::test]
#[ignore = "two emulated servers with a guest, for 25 minutes: make soak PART=stock-gpus"]
async fn pci_device_is_passed_through_under_kvm_and_apparmor() {
    let Some(servers) = StockServers::start_with(["host", "host"], &gpus::DEVICES).await else { return };
    gpus::check(&servers).await;
    assert_no_denials(&servers);
}

#[tokio::test]
#[ignore = "two emulated servers with a guest, for 30 minutes: make soak PART=stock-gpu-endpoint"]
async fn gpu_endpoint_gets_its_card_and_does_not_fall_back_to_the_cpu() {
    // Even a cached image needs the package lists of Debian 13, which the test's own network cannot reach.
    let build_images = || {
        for image in [built_image("host"), built_image("tiny"), endpoint_image("model-endpoint-gpu")] {
            image.expect("the image is built");
        }
    };
    if !has_own_network(build_images) {
        return;
    }
    let Some(servers) = StockServers::start_with(["host", "host"], &gpus::DEVICES).await else { return };
    endpoint::check_with_gpu(&servers).await;
    assert_no_denials(&servers);
}

#[tokio::test]
#[ignore = "two emulated servers with two guests, for 15 minutes: make soak PART=stock-networks"]
async fn balancer_works_on_stock_kernels() {
    let Some(servers) = StockServers::start(["host", "host"]).await else { return };
    balancer::check(&servers).await;
    assert_no_denials(&servers);
}

#[tokio::test]
#[ignore = "two emulated servers with two guests, for 12 minutes: make soak PART=stock-networks"]
async fn routers_work_on_stock_kernels() {
    let Some(servers) = StockServers::start(["host", "host"]).await else { return };
    routers::check(&servers).await;
    assert_no_denials(&servers);
}

#[tokio::test]
#[ignore = "two emulated servers with a guest, for 20 minutes: make soak PART=stock-backups"]
async fn backups_track_changes_under_kvm_and_apparmor() {
    let Some(servers) = StockServers::start(["host", "host"]).await else { return };
    backups::check(&servers).await;
    assert_no_denials(&servers);
}

#[tokio::test]
#[ignore = "two emulated servers with a guest, for 20 minutes: make soak PART=stock-cd"]
async fn cd_is_booted_changed_and_migrated_under_kvm_and_apparmor() {
    let installer = rempart_tests::built_iso("installer").expect("the installer");
    let Some(servers) = StockServers::start(["host", "host"]).await else { return };
    cd::check(&servers, &installer).await;
    assert_no_denials(&servers);
}

#[tokio::test]
#[ignore = "two emulated servers with a guest, for 20 minutes: make soak PART=stock-windows"]
async fn tpm_keeps_its_secret_under_kvm_and_apparmor() {
    let image = built_image("signed").expect("the signed image");
    let Some(servers) = StockServers::start(["host", "host"]).await else { return };
    windows::check(&servers, &image).await;
    assert_no_denials(&servers);
}

#[tokio::test]
#[ignore = "two emulated servers with a guest, for 10 minutes: make soak PART=stock-import"]
async fn imported_guest_keeps_its_identity_under_kvm_and_apparmor() {
    let Some(servers) = StockServers::start(["host", "host"]).await else { return };
    foreign::check(&servers).await;
    assert_no_denials(&servers);
}

#[tokio::test]
#[ignore = "two emulated servers with a guest, for 12 minutes: make soak PART=stock-vlans"]
async fn vlans_carry_a_guest_on_stock_kernels() {
    let Some(servers) = StockServers::start(["host", "host"]).await else { return };
    provider_networks::check(&servers).await;
    assert_no_denials(&servers);
}

#[tokio::test]
#[ignore = "two emulated servers with Ceph, for an hour: make soak PART=stock-s3"]
async fn objects_are_encrypted_at_rest_and_survive_a_power_cut() {
    let Some(servers) = StockServers::start_with(["host-storage"; 2], &object_storage::DEVICES).await else {
        return;
    };
    object_storage::check(&servers).await;
    assert_no_denials(&servers);
}

fn assert_no_denials(servers: &StockServers) {
    for server in SERVERS {
        let journal = servers.on(server, "journalctl --no-pager --quiet _TRANSPORT=kernel _TRANSPORT=audit");
        assert!(journal.contains("apparmor=\"STATUS\""), "the journal has no message of AppArmor");
        // Debian's profile denies OpenSSL's configuration to QEMU's Ceph client, which works with the defaults.
        let is_unexpected = |line: &&str| {
            line.contains("apparmor=\"DENIED\"") && !line.contains("name=\"/etc/ssl/openssl.cnf\"")
        };
        let denials: Vec<_> = journal.lines().filter(is_unexpected).collect();
        assert!(denials.is_empty(), "server-{server}: {denials:#?}");
    }
}
