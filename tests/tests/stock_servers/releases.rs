//! Moves a guest with two vCPUs and a watchdog from Debian 12 to Debian 13 and back, as the drains of an operating system upgrade do.

use std::path::Path;

use super::guest::{Guest, MIGRATE, in_guest};
use super::servers::StockServers;
use crate::volumes::devices::DEVICES;

const SKU: &str = "{metadata: {kind: instance-sku, tenant: public, name: dual}, spec: {vCPU: 2, ram: 1}}";

pub(super) async fn check(servers: &StockServers, image: &Path) {
    assert!(servers.on(2, "cat /etc/debian_version").starts_with("13."));
    servers.run(&format!("printf -- '---\n{SKU}' | rempart apply -f -"));
    servers.run(&format!(
        "rempart image upload {} --name coreos --boot bios --hardware-profile ignition",
        image.display()
    ));
    let guest = Guest::start_from(servers, "coreos", "--sku dual --watchdog", "secret").await;
    servers.run(&in_guest("setsid watchdog -F -t 5 -T 900 /dev/watchdog >/dev/null 2>&1 </dev/null &"));
    // QEMU 10.0 provides `cmp_legacy` only if its host has it, which an emulated server with one CPU does not.
    let cpu_flags = || servers.run(&in_guest("grep ^flags /proc/cpuinfo")).replace(" cmp_legacy", "");
    let flags = cpu_flags();
    assert_eq!(flags.lines().count(), 2);

    for (server, release) in [(2, 13), (1, 12), (2, 13)] {
        servers.run(MIGRATE);
        guest.assert_only_on(server).await;
        let devices = servers.run(&in_guest(&format!("{DEVICES}; cat /sys/class/watchdog/watchdog0/state")));
        assert_eq!(devices, "2 2 1\nactive");
        let qemu = servers.on(server, "ps -ww -C qemu-system-x86 -o args=");
        assert!(
            qemu.matches(r#""iothread":"iothread1""#).count() >= 2 && qemu.contains("vhostfds"),
            "{qemu}"
        );
        servers.log_progress(&format!("the guest has moved to Debian {release}"));
    }
    servers.on(1, "journalctl -u rempart-agent | grep 'differ only in topology flags'");

    // The kernel reads the flags when it boots, so only a restart shows that both versions of QEMU provide the same ones.
    guest.restore_snapshot().await;
    assert_eq!(cpu_flags(), flags);
}
