//! Moves a guest whose volumes are in Ceph, resets its server, and checks the failover, a restore in place and the server's
//! return. All of it must be encrypted on the wire. Ceph runs natively.

use rempart_tests::Ceph;

use super::encryption;
use super::guest::{Guest, MIGRATE};
use super::servers::{NETWORK, SERVERS, StockServers};

const SKUS: &str = "
metadata: {kind: storage-sku, tenant: public, name: rbd}
extensions: {rempart.storage/pool: ceph}
spec: {iops: 500, minVolumeSize: 1, type: remote-durable}
---
metadata: {kind: storage-sku, tenant: public, name: secret-rbd}
extensions: {rempart.storage/pool: ceph, rempart.storage/encryption: luks}
spec: {iops: 500, minVolumeSize: 1, type: remote-durable}
";

/// Starts a cluster on the servers' network, and connects them as the manual describes.
pub(super) fn connect(servers: &mut StockServers) {
    let dir = servers.path("ceph");
    let ceph = Ceph::start_at(&dir, None, &format!("{NETWORK}.254"), rempart_lab::CephRelease::Installed)
        .expect("a cluster");
    let conf = ceph.run("ceph", &["config", "generate-minimal-conf"]).expect("a configuration");
    servers.ceph = Some(ceph);
    for server in SERVERS {
        servers.upload(server, &dir.join("admin.keyring"), "/etc/ceph/ceph.client.admin.keyring");
        servers.on(
            server,
            &format!(
                "echo '{conf}' >/etc/ceph/ceph.conf; rempart-agent ceph connect ceph --pool rbd; rm /etc/ceph/*.keyring"
            ),
        );
    }
    servers.run(&format!("echo '{SKUS}' | rempart apply -f -"));
}

pub(super) async fn check(servers: &StockServers) {
    for server in SERVERS {
        servers
            .wait_for(&host_status(
                server,
                &format!(r#"any(.host.pools[]; .clientAddresses == ["{NETWORK}.{server}"])"#),
            ))
            .await;
    }
    servers.log_progress("both servers are connected to Ceph");
    let guest = Guest::start(servers, "--volume-sku rbd", "secret-rbd").await;
    encryption::connect_peer(servers).await;
    let capture = servers.capture();
    servers.run(MIGRATE);
    servers.log_progress("the guest has moved");
    encryption::replace_keys(servers).await;
    encryption::assert_encrypted(capture);
    encryption::switch_over(servers).await;
    let capture = servers.capture();
    let records = guest.assert_only_on(2).await;

    // The server resets itself without a shutdown once its cable is pulled.
    let reset = format!(
        "while timeout 10 bash -c \"</dev/tcp/{NETWORK}.254/7080\"; do sleep 1; done; echo b >/proc/sysrq-trigger"
    );
    servers.on(2, &format!("journalctl --sync; sync; systemd-run --quiet sh -c '{reset}'"));
    servers.run("ip link set server-2 nomaster");
    servers.wait_for(&host_status(2, ".failover.evicted == 1")).await;
    let is_blocklisted = format!("ceph -c ceph/ceph.conf osd blocklist ls | grep -F {NETWORK}.2:0/0");
    servers.run(&is_blocklisted);
    guest.assert_records(records).await;
    servers.log_progress("the guest has restarted on the other server");
    encryption::use_secret(servers).await;
    servers.run("rempart stop peer --timeout 900");
    guest.restore_in_place(records).await;

    servers.run("ip link set server-2 master servers");
    servers.wait_for(&host_status(2, ".reachable and .failover == null")).await;
    servers.run(&format!("! {is_blocklisted}"));
    servers.on(2, "! pgrep qemu-system");
    servers.log_progress("the failed server has lifted its fence");
    encryption::check_after_reboot(servers).await;
    encryption::assert_encrypted(capture);
}

/// Returns a script that tests the status of a host with a `jq` expression.
fn host_status(server: usize, condition: &str) -> String {
    format!("rempart list hosts -o json | jq -e '.[{server} - 1].status | {condition}' || ! sleep 2")
}
