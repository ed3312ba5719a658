//! Sets up Ceph and its S3 gateway with the packaged commands, and checks that their disks are encrypted and return after a power cut.

use rempart_tests::repository;

use super::servers::{NETWORK, SERVERS, StockServers, TPM};

/// The options of QEMU that give a server the empty disk `/dev/vdc`, and a TPM.
pub(super) const DEVICES: [&str; 2] = ["-drive if=virtio,format=raw,cache=unsafe,file=spare.img", TPM];

const SETUP: &str = "rempart-agent ceph setup --disk /dev/vdc";
const UUID: &str = "cryptsetup luksUUID /dev/vdc";
/// The name and the content of an object.
const CANARY: &str = "canary-of-a-tenant";

/// Returns a script that requests the object with the limited key.
fn curl(arguments: &str) -> String {
    format!(
        r#". ./settings
           curl -fsS --max-time 60 --cacert "$AWS_CA_BUNDLE" --aws-sigv4 aws:amz:us-east-1:s3 -H x-amz-content-sha256:UNSIGNED-PAYLOAD \
               --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" {arguments} "$AWS_ENDPOINT_URL/photos/{CANARY}" || ! sleep 5"#
    )
}

pub(super) async fn check(servers: &StockServers) {
    set_up(servers);
    let gateway = servers.on(1, &format!("rempart-agent ceph gateway --url https://{NETWORK}.1"));
    std::fs::write(servers.path("gateway.json"), gateway).expect("written");
    servers.run(
        "rempart apply -f gateway.json
         rempart s3 create assets
         rempart s3 create-bucket assets photos
         rempart s3 create-key assets app --bucket photos
         rempart s3 settings assets --key app >settings",
    );
    assert!(!is_stored_in_clear_text(servers));
    assert_eq!(servers.run(&curl("")), CANARY);
    servers.log_progress("the gateway has stored an object");
    for server in SERVERS {
        // Ceph's log on the disk has the object as soon as the write is confirmed.
        let find = format!("head -c 300M /var/lib/ceph/osd/ceph-{}/block | grep -qaF {CANARY}", server - 1);
        servers.on(server, &find);
        servers.run(&format!("! grep -qaF -e {CANARY} -e bluestore server-{server}/spare.img"));
    }

    earlier_cluster_switches_to_secure_mode(servers).await;

    // Without the second monitor there is no majority. The server must still let its operator in, and start its agent.
    servers.on(2, "systemctl stop ceph-mon@server-2");
    servers.on(1, "sync; systemd-run --quiet --on-active=1 sh -c 'echo b >/proc/sysrq-trigger'");
    servers.wait_on(1, "journalctl -b -u ceph-osd@0 | grep 'needs a majority of the monitors'").await;
    servers
        .wait_on(1, "systemctl is-active libvirtd.socket remote-fs.target && pgrep -x rempart-agent")
        .await;
    servers.on(2, "systemctl start ceph-mon@server-2");
    servers.wait_for(&curl("")).await;
    assert_eq!(servers.run(&curl("")), CANARY);
    servers.log_progress("the object is back after a power cut");

    // A purge destroys the monitors' key, so the old disk is unreadable even on its own server.
    servers.on(2, "systemctl disable --now ceph-osd@1; [ $(ls /dev/mapper) = control ]");
    servers
        .on(2, &format!("ceph config-key get dm-crypt/osd/$({UUID})/luks >sealed; ceph osd purge 1 --force"));
    let refusal = servers.on(2, "! /etc/ceph/encrypted-osd-disk open 1 2>&1");
    assert!(refusal.contains("If the OSD was purged"), "{refusal}");
    // That key was useless without the TPM, even with the system disk.
    let unseal = "systemd-creds decrypt --name=ceph-osd sealed -";
    assert_eq!(servers.on(2, unseal).len(), 64);
    servers.on(2, &format!("tpm2_clear; ! {unseal}"));
    servers.on(2, "! cryptsetup open --test-passphrase --key-file sealed /dev/vdc");

    // The commands of the manual open the disk without any of them.
    servers.run("rempart cluster recovery-kit --to kit.toml");
    servers.upload(2, &servers.path("kit.toml"), "rempart-recovery-kit.toml");
    let manual = std::fs::read_to_string(repository().join("docs/operating/ceph.md")).expect("the manual");
    let commands = manual.split("```").find(|block| block.contains("token export")).expect("the commands");
    servers.on(2, &commands.replace("/dev/sdb", "/dev/vdc"));
    assert_eq!(servers.on(2, &format!("head -n 1 /dev/mapper/ceph-osd-$({UUID})")), "bluestore block device");
}

/// Stores the object, and returns whether its name or content has crossed the servers' network in clear text.
fn is_stored_in_clear_text(servers: &StockServers) -> bool {
    let capture = servers.capture();
    servers.run(&curl(&format!("-X PUT -H content-type:text/plain -d {CANARY}")));
    capture.end().contains(CANARY)
}

async fn earlier_cluster_switches_to_secure_mode(servers: &StockServers) {
    // Release 0.5.0 left Ceph's defaults.
    servers.on(2, "systemctl stop rempart-agent");
    servers.on(
        1,
        "systemctl stop rempart-agent
         { for mode in cluster service client; do echo config rm global ms_${mode}_mode; done
           echo config-key rm rempart/secure-since; } | ceph",
    );
    // An OSD learns from its peer that it is marked down, so they must take turns.
    for osd in 0..2 {
        servers.on(1, &format!("ceph osd down {osd}"));
        servers.wait_on(1, "ceph osd stat | grep '2 up'").await;
    }
    let put = curl(&format!("-X PUT -H content-type:text/plain -d {CANARY}"));
    servers.wait_for(&put).await;
    assert!(is_stored_in_clear_text(servers));
    let daemons = SERVERS.map(|server| servers.on(server, "pgrep ceph-osd; systemctl start rempart-agent"));
    let is_switched = r#"since=$(ceph config-key get rempart/secure-since) &&
        ceph osd dump -f json | jq -e "all(.osds[]; .up == 1 and .up_from > $since)""#;
    servers.wait_on(1, is_switched).await;
    servers.wait_for(&put).await;
    assert!(!is_stored_in_clear_text(servers));
    assert_eq!(SERVERS.map(|server| servers.on(server, "pgrep ceph-osd")), daemons);
    servers.log_progress("a cluster in clear text has switched to secure mode");
}

fn set_up(servers: &StockServers) {
    // The first server does without its TPM.
    servers.on(1, "rm /dev/tpmrm0");
    // The first attempt fails when its disk is already encrypted and formatted.
    let first = format!("{SETUP} --address {NETWORK}.1");
    let failing = r#"mkdir bin; printf '#!/bin/sh\n/usr/bin/ceph-osd "$@" && echo interrupted >&2; exit 1' >bin/ceph-osd; chmod +x bin/*"#;
    let failure = servers.on(1, &format!("{failing}; ! PATH=$PWD/bin:$PATH {first} 2>&1"));
    assert!(failure.contains("interrupted"), "{failure}");
    let output = servers.on(1, &format!("{first} 2>&1"));
    assert!(output.contains("has no TPM") && !output.contains("clear text"), "{output}");
    servers.log_progress("the first server has an encrypted disk");
    let token = servers.on(1, "rempart-agent ceph token");
    servers.on(2, &format!("echo {token} | {SETUP} --address {NETWORK}.2 --join -"));
    servers.log_progress("the second server has joined Ceph");
}
