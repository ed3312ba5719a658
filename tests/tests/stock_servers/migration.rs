//! Migrates a confined guest while it writes to a volume from an image, which has a snapshot, and to a hot-plugged LUKS volume.

use super::guest::{Guest, MIGRATE};
use super::servers::StockServers;

pub(super) async fn check(servers: &StockServers) {
    let guest = Guest::start(servers, "", "secret").await;

    // The source has to commit both overlays, although libvirt regenerates the profile after the first.
    guest.start_slow_migration().await;
    servers.run("rempart migration cancel --timeout 900 $(rempart list migrations -o json | jq -r '.[0].metadata.name')");
    guest.assert_only_on(1).await;
    servers.log_progress("a migration was cancelled");

    servers.run(MIGRATE);
    guest.assert_only_on(2).await;
    servers.log_progress("the guest has moved");
    // The guest writes all the time, and the new host has to report that.
    servers.wait_for("rempart top -o json | jq -e '.[0].latest | .diskWriteBytesPerSecond > 0 and .cpuPercent > 0' || ! sleep 5").await;
    servers.run("rempart top web -o json | jq -e '.points | length > 1 and last.memoryBytes > 0 and last.memoryBytes < 200000000'");
    // The packaged agent can read the counters of the disk and the NIC that have received the guest.
    servers.run(
        r#"token=$(rempart-controller token --cluster-dir cluster --subject operator)
        curl -fsS -H "authorization: Bearer $token" http://127.0.0.1:8080/providers/rempart.metrics/v1/hosts/server-2/history |
            jq -e '.points | any(.diskWriteBytesPerSecond > 0 and .networkReceiveBytesPerSecond > 10000 and .cpuPercent > 0)'"#,
    );

    servers.run("rempart host drain server-2 --timeout 900; rempart host uncordon server-2");
    guest.assert_only_on(1).await;
    servers.log_progress("a drain has moved it back");

    // This time, QEMU has the profile of an incoming guest, and libvirtd has to find the overlays again.
    guest.start_slow_migration().await;
    servers.on(1, "systemctl kill --kill-who=main --signal=KILL libvirtd; systemctl restart libvirtd");
    guest.assert_only_on(1).await;
    servers.log_progress("the source's libvirtd has died during a migration");

    // The snapshot has travelled both ways, and the mirrors have written around it.
    guest.restore_snapshot().await;
}
