//! Tests on two stock Debian servers with the agent's package, KVM, AppArmor and a QEMU that is not root. The hosts of the other tests
//! have none of these, so every feature that touches QEMU, libvirt or the host adds its case here.
//!
//! The servers are emulated and take minutes to start, so all cases share one test: `make soak PART=stock-servers`.

pub(crate) mod emulator;
mod migration;
mod servers;

use servers::{SERVERS, StockServers};

#[tokio::test]
#[ignore = "two emulated servers with a guest, for 20 minutes: make soak PART=stock-servers"]
async fn guests_work_under_kvm_and_apparmor() {
    if !rempart_tests::has_own_network() {
        return;
    }
    let servers = StockServers::start().await;
    migration::check(&servers).await;
    for server in SERVERS {
        let journal = servers.on(server, "journalctl --no-pager --quiet _TRANSPORT=kernel _TRANSPORT=audit");
        assert!(journal.contains("apparmor=\"STATUS\""), "the journal has no message of AppArmor");
        let denials: Vec<_> = journal.lines().filter(|line| line.contains("apparmor=\"DENIED\"")).collect();
        assert!(denials.is_empty(), "server-{server}: {denials:#?}");
    }
}
