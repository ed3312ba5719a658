//! A confined guest that writes to a volume from an image and to a hot-plugged one, both of which have a snapshot.

use super::servers::{SERVERS, StockServers, quoted};
use crate::migration::connection::{checksum_command, checksum_of_records, write_command};

const VOLUMES: &str = "/var/lib/rempart/agent/volumes";
pub(super) const MIGRATE: &str = "rempart migrate main/default/web --timeout 900";

/// The guest of the instance `web`, which keeps writing numbered records to its volumes.
pub(super) struct Guest<'a> {
    servers: &'a StockServers,
}

impl Guest<'_> {
    /// Starts the guest on `server-1` with further `options` of `rempart run`, attaches a volume of `data_sku`, and takes the snapshot
    /// `before`.
    pub(super) async fn start<'a>(servers: &'a StockServers, options: &str, data_sku: &str) -> Guest<'a> {
        Guest::start_from(servers, "tiny", options, data_sku).await
    }

    /// Like [`Guest::start`], from another image that is based on `tiny`.
    pub(super) async fn start_from<'a>(
        servers: &'a StockServers,
        image: &str,
        options: &str,
        data_sku: &str,
    ) -> Guest<'a> {
        servers.wait_for("rempart host cordon server-2").await;
        servers.run(
            &format!("rempart run web --image {image} {options} --ssh-key key.pub --timeout 900; rempart host uncordon server-2"),
        );
        servers.wait_for("rempart logs web | grep 'tiny: address' || ! sleep 5").await;
        servers.log_progress("the guest runs");
        servers.run(&format!("rempart volume create data --size-gb 1 --sku {data_sku}; rempart volume attach web data --timeout 900"));
        servers.wait_for(&in_guest("[ $(cat /sys/block/vd*/ro | grep -c 0) = 2 ]")).await;
        let write = write_command();
        servers.run(&in_guest(&format!("n=0; {write}; echo >/run/synced")));
        servers.run("rempart snapshot create before --instance web --timeout 900");
        let writer = format!(
            r#"n=1; while {write}; [ -z "$e" ]; do echo >>/run/synced; n=$((n+1)); usleep 200000; done"#
        );
        servers.run(&in_guest(&format!("setsid sh -c {} >/dev/null 2>&1 </dev/null &", quoted(&writer))));
        servers.log_progress("it writes to both volumes");
        Guest { servers }
    }

    /// Starts a migration to `server-2` that takes minutes, and waits until the overlays have a record and are being mirrored.
    pub(super) async fn start_slow_migration(&self) {
        self.servers.run("rempart migrate main/default/web --bandwidth 1 --no-wait");
        wait_on(self.servers, 2, "pgrep qemu-system");
        self.check_records().await;
    }

    /// Waits for a new record, checks all records and returns their number. The writer would not survive a reboot or a failed write.
    async fn check_records(&self) -> usize {
        let next = "n=$(wc -l </run/synced); timeout 300 sh -c \"while [ \\$(wc -l </run/synced) = $n ]; do sleep 1; done\" && wc -l </run/synced";
        self.servers.wait_for(&in_guest("true")).await;
        let count = self.servers.run(&in_guest(next)).parse().expect("a number");
        self.assert_records(count).await;
        count
    }

    /// Waits for the guest, and asserts that its volumes have the first `count` records.
    pub(super) async fn assert_records(&self, count: usize) {
        self.servers.wait_for(&in_guest("true")).await;
        assert_eq!(
            self.servers.run(&in_guest(&checksum_command(count))),
            format!("{} -", checksum_of_records(count))
        );
    }

    /// Restores the snapshot `before`, and asserts that the guest has only its first record.
    pub(super) async fn restore_snapshot(self) {
        let servers = self.servers;
        servers.run("rempart stop web --timeout 900");
        servers.run("rempart snapshot restore before --yes --timeout 900; rempart start web --timeout 900");
        self.assert_records(1).await;
        let later_records = r"dd if=/dev/vda skip=500001 count=1 2>/dev/null | tr -d '\0' | wc -c";
        assert_eq!(servers.run(&in_guest(later_records)), "0");
        servers.log_progress("the snapshot was restored");
    }

    /// Backs the idle guest up on `server-1`, overwrites a record on each volume, and asserts that a restore in place brings it back.
    pub(super) async fn restore_in_place(self, records: usize) {
        let servers = self.servers;
        servers.on(1, "mkdir /srv/backups");
        servers.run(
            "echo '{kind: backup-target, metadata: {name: main}, spec: {place: /srv/backups, sameDisk: true}}' | rempart apply -f -
             rempart backup create monday --instance web --timeout 900",
        );
        servers.run(&in_guest(&format!("n=0; {}", write_command().replace("%512d", "%-512d"))));
        // The restore saturates the emulated CPU, so Ceph's checks can time out and put the instance into `error` for a while.
        servers.run("rempart backup restore monday web --in-place --yes --no-wait");
        servers
            .wait_for("rempart get instance web -o json | jq -e '.status.state == \"active\"' || ! sleep 5")
            .await;
        self.assert_records(records).await;
        servers.log_progress("the backup was restored in place");
    }

    /// Asserts that the guest is intact and confined on `host`, and that migrations have left nothing behind. Returns the
    /// number of its records.
    pub(super) async fn assert_only_on(&self, host: usize) -> usize {
        // Another guest may have volumes on the other server.
        let own = self.servers.on(host, &format!("ls {VOLUMES} | cut -c-36 | paste -sd'|'"));
        for server in SERVERS {
            let temporary = "overlay|merged|unfinished";
            let left = if server == host { temporary } else { &format!("{temporary}|{own}") };
            wait_on(self.servers, server, &format!("! ls {VOLUMES} | grep -E '{left}'"));
        }
        let qemu = self.servers.on(host, "ps -ww -C qemu-system-x86 -o label:80=,user:20=,args=");
        for expected in ["(enforce)", " libvirt-qemu ", "-accel kvm"] {
            assert!(qemu.contains(expected), "{qemu}");
        }
        self.check_records().await
    }
}

/// Waits until a script succeeds on a server. It polls there, because each login costs an emulated server seconds.
pub(super) fn wait_on(servers: &StockServers, server: usize, script: &str) {
    let poll = format!("until {script} >&2; do sleep 3; done");
    servers.on(server, &format!("timeout 300 sh -c {}", quoted(&poll)));
}

/// Returns the command line that runs `script` in the guest.
pub(super) fn in_guest(script: &str) -> String {
    format!("rempart ssh web -l root -i key -- {}", quoted(script))
}
