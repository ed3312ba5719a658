//! Runs a confined guest with a TPM, enlightenments and a config drive. It boots by BIOS, because the emulator cannot nest UEFI.

use std::path::Path;

use super::guest::{MIGRATE, in_guest, wait_on};
use super::servers::StockServers;

pub(super) async fn check(servers: &StockServers, image: &Path) {
    servers.wait_for("rempart host cordon server-2").await;
    servers.run(&format!(
        "rempart image upload {} --name signed --boot bios --hardware-profile windows-virtio
         rempart run web --image signed --volume-sku secret --ssh-key key.pub --timeout 900; rempart host uncordon server-2",
        image.display()
    ));
    let booted = |times: usize| {
        format!("[ $(rempart logs web | grep -c 'END SSH HOST KEY KEYS') = {times} ] || ! sleep 5")
    };
    servers.wait_for(&booted(1)).await;
    servers.log_progress("the guest runs");
    let processes = servers.on(1, "ps -ww -C swtpm,qemu-system-x86 -o label:80=,user:20=,args=");
    assert_eq!(processes.matches("(enforce)").count(), 2, "{processes}");
    assert!(processes.contains("--key pwdfd="), "{processes}");
    assert!(processes.contains("hv-stimer=on") && !processes.contains(" root "), "{processes}");

    servers.wait_for(&in_guest("true")).await;
    assert_eq!(servers.run(&in_guest("tiny-tpm seal first")), "unsealed first.");
    servers.run("rempart snapshot create first --instance web --timeout 900");
    assert_eq!(servers.run(&in_guest("tiny-tpm seal second")), "unsealed second.");
    servers.run(MIGRATE);
    servers.wait_for(&in_guest("true")).await;
    assert_eq!(servers.run(&in_guest("tiny-tpm unseal")), "unsealed second.");
    wait_on(servers, 1, "! ls /var/lib/libvirt/swtpm | grep .");
    servers.log_progress("it has migrated");

    servers.run("rempart stop web --timeout 900");
    servers.run("rempart snapshot restore first --yes --timeout 900; rempart start web --timeout 900");
    servers.wait_for(&booted(2)).await;
    servers.wait_for(&in_guest("true")).await;
    assert_eq!(servers.run(&in_guest("tiny-tpm unseal")), "unsealed first.");
}
