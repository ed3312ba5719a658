//! Backs up a confined guest's LUKS volume while the guest writes to it, on either side of a migration, and while it is stopped.

use super::guest::{Guest, MIGRATE};
use super::servers::{SERVERS, StockServers};

pub(super) async fn check(servers: &StockServers) {
    let guest = Guest::start(servers, "", "secret").await;
    for server in SERVERS {
        servers.on(server, "mkdir /srv/backups");
    }
    let read_mb = |name: &str, target: &str| -> u64 {
        servers.run(&format!(
            "echo '{{kind: backup-target, metadata: {{name: {target}}}, spec: {{place: /srv/backups, sameDisk: true}}}}' | rempart apply -f -
             rempart backup create {name} --volume data --target {target} --timeout 900"
        ));
        servers.log_progress(&format!("backup {name} is stored"));
        servers
            .run(&format!("rempart get backup {name} -o json | jq .status.readMB"))
            .parse()
            .expect("a number")
    };
    assert_eq!(read_mb("first", "one"), 1024);
    assert_eq!(read_mb("running", "one"), 4);

    // The servers share no directory, so each has a target of its own.
    servers.run(MIGRATE);
    guest.assert_only_on(2).await;
    assert_eq!(read_mb("moved", "two"), 1024);
    assert_eq!(read_mb("incoming", "two"), 4);

    // QEMU stores its bitmap as it exits, and the agent's service reads it from the file.
    servers.run("rempart stop web --timeout 900");
    assert_eq!(read_mb("stopped", "two"), 4);
    servers.run("rempart snapshot restore before --yes --timeout 900; rempart start web --timeout 900");
    guest.assert_records(1).await;
}
