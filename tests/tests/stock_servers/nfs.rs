//! Moves a guest whose volumes are on a kernel NFS export with `root_squash`, set up as the manual describes. `server-1` serves it.

use super::guest::{Guest, MIGRATE};
use super::servers::{NETWORK, SERVERS, StockServers};

const SKUS: &str = "
metadata: {kind: storage-sku, tenant: public, name: nas}
extensions: {rempart.storage/pool: nas}
spec: {iops: 500, minVolumeSize: 1, type: remote-durable}
---
metadata: {kind: storage-sku, tenant: public, name: secret-nas}
extensions: {rempart.storage/pool: nas, rempart.storage/encryption: luks}
spec: {iops: 500, minVolumeSize: 1, type: remote-durable}
";

pub(super) async fn check(servers: &StockServers) {
    servers.on(
        1,
        &format!(
            "install -d -o 64055 -g 64055 -m 711 /srv/rempart /srv/rempart/volumes
             echo '/srv/rempart {NETWORK}.0/24(rw,sync,no_subtree_check,root_squash,anonuid=64055,anongid=64055)' >/etc/exports
             systemctl restart nfs-server"
        ),
    );
    for server in SERVERS {
        servers.on(
            server,
            &format!(
                "mkdir /mnt/nas; mount -t nfs4 {NETWORK}.1:/srv/rempart /mnt/nas
                 echo 'pools = [\"nas=/mnt/nas\"]' >>/etc/rempart/agent.toml; systemctl restart rempart-agent"
            ),
        );
    }
    servers.on(2, "! chown root /mnt/nas/volumes");
    servers.run(&format!("echo '{SKUS}' | rempart apply -f -"));
    let guest = Guest::start(servers, "--volume-sku nas", "secret-nas").await;
    let files = || servers.on(1, "stat -c '%n %i %U %a' /srv/rempart/volumes/*.qcow2");
    let before = files();
    assert_eq!(before.matches("libvirt-qemu 600").count(), 2, "{before}");

    servers.run(MIGRATE);
    guest.assert_only_on(2).await;
    assert_eq!(files(), before, "shared volumes stay in place");
    servers.log_progress("the guest has moved");

    // QEMU's lock has followed the guest, and keeps a writer on the other host out.
    let check =
        servers.on(1, "for file in /mnt/nas/volumes/*.qcow2; do qemu-img info $file 2>&1 || true; done");
    assert_eq!(check.matches("Failed to get").count(), 2, "{check}");
    guest.restore_snapshot().await;
}
