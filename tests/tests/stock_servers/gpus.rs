//! Passthrough with an emulated IOMMU. The "card" has two functions: a random number generator, through which the guest shows that DMA
//! and interrupts work, and a BAR that does not fit below 4 GiB. `agent/tests/libvirt.rs` has larger BARs under UEFI.

use super::guest::{MIGRATE, in_guest, wait_on};
use super::servers::{SERVERS, StockServers};

/// The card at `01:00`, and two devices behind a bridge that does not isolate them, the first at `03:01.0`.
pub(super) const DEVICES: [&str; 8] = [
    "-device intel-iommu,intremap=on",
    "-device pcie-root-port,id=slot1,chassis=1,addr=10",
    "-device virtio-rng-pci,bus=slot1,addr=0.0,multifunction=on,iommu_platform=on",
    "-device pci-testdev,bus=slot1,addr=0.1,membar=4G",
    "-device pcie-root-port,id=slot2,chassis=2,addr=11",
    "-device pcie-pci-bridge,id=bridge,bus=slot2",
    "-device edu,bus=bridge,addr=1",
    "-device edu,bus=bridge,addr=2",
];

const CARD: &str = "/sys/bus/pci/devices/0000:01:00.0";
const SKU: &str = "{kind: instance-sku, metadata: {tenant: public, name: gpu}, spec: {vCPU: 1, ram: 1, gpu: {count: 1, model: card}}}";

pub(super) async fn check(servers: &StockServers) {
    offer_cards(servers).await;
    servers.run(&format!("echo '{SKU}' | rempart apply -f -; rempart host cordon server-2"));
    servers.run("rempart run web --image tiny --sku gpu --ssh-key key.pub --timeout 900");
    assert_guest_uses_card(servers, 1).await;
    servers.log_progress("the guest uses the card");

    // The only card is reserved, although the host has memory left.
    servers.run("rempart run second --image tiny --sku gpu --ssh-key key.pub --no-wait");
    servers.wait_for("rempart get instance second -o json | grep 'without enough free GPUs'").await;
    servers.run("rempart delete instance second --yes; rempart host uncordon server-2");

    // Neither a hot-plug nor a new agent disturbs the card.
    servers.run(
        "rempart volume create data --size-gb 1 --sku secret; rempart volume attach web data --timeout 900",
    );
    servers.on(1, "systemctl restart rempart-agent");
    wait_on(servers, 1, "[ $(journalctl -u rempart-agent | grep -c 'a GPU is in use') -ge 2 ]");
    assert_guest_uses_card(servers, 1).await;
    assert!(
        servers.run(&format!("! {MIGRATE} 2>&1")).contains("its guest has a GPU, so it can only move cold")
    );

    quarantine_card(servers).await;
    servers.run(MIGRATE);
    assert_guest_uses_card(servers, 2).await;
    servers.log_progress("the instance has moved to a working card");

    servers.on(1, &format!("echo default >{CARD}/reset_method; systemctl restart rempart-agent"));
    wait_for_state(servers, 1, "idle").await;
    servers.run("rempart host drain server-2 --fallback cold --timeout 900");
    assert_guest_uses_card(servers, 1).await;
    wait_for_state(servers, 2, "idle").await;
    servers.log_progress("a drain has moved it back");

    servers.on(
        2,
        "sed -i 's/ quiet/ intel_iommu=off quiet/' /boot/grub/grub.cfg; systemd-run --on-active=2 reboot",
    );
    servers.run("rempart delete instance web --yes --timeout 900");
    wait_for_state(servers, 1, "idle").await;
    servers.on(
        1,
        &format!(
            "systemd-run sh -c \"exec sleep 900 </dev/vfio/$(basename $(readlink {CARD}/iommu_group))\""
        ),
    );
    wait_for_state(servers, 1, "unavailable").await;
    wait_for_state(servers, 2, "unavailable").await;
    assert_check_fails(servers, &["in use by a process outside libvirt", "no active IOMMU"]);
}

/// Follows the manual, and the advice of `host check`.
pub(super) async fn offer_cards(servers: &StockServers) {
    let configure = |server, gpus: &str| {
        servers.on(server, &format!("sed -i -e '1i gpus = [{gpus}]' -e '/^gpus/d' /etc/rempart/agent.toml; systemctl restart rempart-agent"));
    };
    configure(1, r#""card=01:00.0@1af4:1044", "card=03:01.0@1234:11e8", "card=03:02.0""#);
    wait_for_state(servers, 1, "unavailable").await;
    assert_check_fails(
        servers,
        &[
            "driver virtio-pci still uses 0000:01:00.0",
            "shares its IOMMU group with 0000:03:02.0",
            "is not a GPU",
        ],
    );
    for server in SERVERS {
        servers.on(
            server,
            "driverctl set-override 0000:01:00.0 vfio-pci; driverctl set-override 0000:01:00.1 vfio-pci",
        );
        configure(server, r#""card=01:00.0@1af4:1044""#);
        wait_for_state(servers, server, "idle").await;
    }
    servers.log_progress(&servers.run("rempart fleet gpus"));
}

/// Makes the reset of the card on `server-1` fail, and kills the QEMU that has it.
async fn quarantine_card(servers: &StockServers) {
    servers.on(1, &format!("echo >{CARD}/reset_method; kill -9 $(cat /run/libvirt/qemu/rempart-*.pid)"));
    wait_for_state(servers, 1, "quarantined").await;
    servers.wait_for("rempart get instance web -o json | grep GuestCrashed").await;
    servers.run("rempart start web --no-wait");
    servers.wait_for("rempart get instance web -o json | grep GpuUnavailable").await;
    assert!(servers.run("rempart status || true").contains("reserved more GPUs than are usable"));
    assert_eq!(servers.on(1, "virsh list --name"), "");
    servers.log_progress("the card is quarantined");
}

pub(super) async fn wait_for_state(servers: &StockServers, server: usize, state: &str) {
    let filter = format!(r#".[] | select(.name == "server-{server}") | .gpus[0].state == "{state}""#);
    servers.wait_for(&format!("rempart fleet gpus -o json | jq -e '{filter}' || ! sleep 2")).await;
}

fn assert_check_fails(servers: &StockServers, expected: &[&str]) {
    let output = servers.run("! rempart host check");
    assert!(expected.iter().all(|problem| output.contains(problem)), "{output}");
}

/// Asserts that the guest runs on `server`, reads from the card, and has an address for its large BAR.
async fn assert_guest_uses_card(servers: &StockServers, server: usize) {
    servers.wait_for(&format!("{} || ! sleep 5", in_guest("true"))).await;
    let read_each = "cd /sys/class/misc/hw_random; for rng in $(cat rng_available); do case $rng in virtio*) \
                     echo $rng >rng_current; timeout 120 head -c 4096 /dev/hwrng | wc -c; esac; done";
    assert_eq!(servers.run(&in_guest(read_each)), "4096\n4096", "its own generator, and the card");
    let bar = servers.run(&in_guest("sed -n 3p /sys/bus/pci/devices/*:00.1/resource"));
    let bounds: Vec<_> =
        bar.split(' ').map(|word| u64::from_str_radix(&word[2..], 16).expect("a number")).collect();
    assert!(bounds[0] >= 4 << 30 && bounds[1] - bounds[0] + 1 == 4 << 30, "{bar}");
    let uid = servers.run("rempart fleet instances -o json | jq -r '.. | .uid? // empty'");
    let filter = format!(r#".[] | select(.name == "server-{server}") | .gpus[0].instanceUid == "{uid}""#);
    servers.wait_for(&format!("rempart fleet gpus -o json | jq -e '{filter}'")).await;
}
