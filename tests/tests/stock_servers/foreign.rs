//! Imports a Proxmox guest, whose SMBIOS UUID needs an argument that bypasses libvirt, and migrates it.

use rempart_tests::tiny_image;

use super::guest::{MIGRATE, in_guest};
use super::servers::StockServers;

const UUID: &str = "0e9a6b2c-1111-4222-8333-444455556666";

pub(super) async fn check(servers: &StockServers) {
    servers.wait_for("rempart host cordon server-2").await;
    servers.run(&format!(
        "printf 'name: web\\nsmbios1: uuid={UUID}\\nvirtio0: a:b\\nnet0: virtio=BC:24:11:00:00:01\\n' >100.conf
         rempart import 100.conf --disk virtio0={}
         rempart get instance web -o json | jq --rawfile key key.pub '.spec.sshKeys = [$key | rtrimstr(\"\\n\")]' | rempart apply -f -
         rempart start web --timeout 900; rempart host uncordon server-2",
        tiny_image().expect("the image tiny").file.display()
    ));
    servers.wait_for("rempart logs web | grep 'tiny: address' || ! sleep 5").await;
    servers.wait_for(&in_guest("true")).await;
    let identity =
        servers.run(&in_guest("echo $(cat /sys/class/dmi/id/product_uuid /sys/class/net/eth0/address)"));
    assert_eq!(identity, format!("{UUID} bc:24:11:00:00:01"));
    servers.run(MIGRATE);
    servers.wait_for(&in_guest("true")).await;
    let qemu = servers.on(2, "ps -ww -C qemu-system-x86 -o label:80=,args=");
    assert!(qemu.contains("(enforce)") && qemu.contains(&format!("-smbios type=1,uuid={UUID}")), "{qemu}");
}
