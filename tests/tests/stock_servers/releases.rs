//! Moves a guest with two vCPUs from Debian 12 to Debian 13 and back, as the drains of an operating system upgrade do.

use super::guest::{Guest, MIGRATE, in_guest};
use super::servers::StockServers;

const SKU: &str = "{metadata: {kind: instance-sku, tenant: public, name: dual}, spec: {vCPU: 2, ram: 1}}";

pub(super) async fn check(servers: &StockServers) {
    assert!(servers.on(2, "cat /etc/debian_version").starts_with("13."));
    servers.run(&format!("printf -- '---\n{SKU}' | rempart apply -f -"));
    let guest = Guest::start(servers, "--sku dual", "secret").await;
    // QEMU 10.0 provides `cmp_legacy` only if its host has it, which an emulated server with one CPU does not.
    let cpu_flags = || servers.run(&in_guest("grep ^flags /proc/cpuinfo")).replace(" cmp_legacy", "");
    let flags = cpu_flags();
    assert_eq!(flags.lines().count(), 2);

    for (server, release) in [(2, 13), (1, 12), (2, 13)] {
        servers.run(MIGRATE);
        guest.assert_only_on(server).await;
        servers.log_progress(&format!("the guest has moved to Debian {release}"));
    }
    servers.on(1, "journalctl -u rempart-agent | grep 'differ only in topology flags'");

    // The kernel reads the flags when it boots, so only a restart shows that both versions of QEMU provide the same ones.
    guest.restore_snapshot().await;
    assert_eq!(cpu_flags(), flags);
}
