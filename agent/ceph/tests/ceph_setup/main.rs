//! Follows `docs/operating/ceph.md` on three servers with Debian's Ceph units: the set-up, a power cut, and the replacement of a
//! disk and of a server. An image written at the start must stay readable.

mod gateway;
mod old_gateway;
mod servers;

use servers::{Rack, Server};

const PAGE: &str = include_str!("../../../../docs/operating/ceph.md");
/// Containers have no device mapper. `make soak PART=stock-s3` tests encrypted disks.
const SETUP: &str = "rempart-agent ceph setup --no-encryption";
const DOCUMENTED_SETUP: &str = "rempart-agent ceph setup";
/// `rbd` with the connection that the set-up made.
const RBD: &str = "rbd -c /var/lib/rempart/agent/pools/ceph/ceph.conf --id rempart-$(hostname)";

/// Returns the commands in a section of the page, each with the index of its server.
fn documented(heading: &str) -> Vec<(usize, &'static str)> {
    let section =
        PAGE.split("\n#").find(|section| section.trim_start_matches(['#', ' ']).starts_with(heading));
    let lines =
        section.expect(heading).lines().filter_map(|line| line.strip_prefix("server-")?.split_once("# "));
    lines.map(|(number, command)| (number.parse::<usize>().expect("a number") - 1, command)).collect()
}

/// Runs the commands of a section, and pastes the token where the operator would.
fn follow(heading: &str, servers: &[Server]) {
    let mut token = String::new();
    for (index, command) in documented(heading) {
        let output = servers[index].run_with(&command.replace(DOCUMENTED_SETUP, SETUP), &token);
        if command.ends_with("ceph token") {
            token = output;
        }
    }
}

fn set_up(servers: &[Server]) {
    follow("Set up a cluster", servers);
    if servers[0].run("ceph --version").contains(" 18.") {
        follow("Versions", servers);
    }
}

#[track_caller]
fn assert_refused(server: &Server, command: &str, input: &str, expected: &str) {
    let output = server.attempt(command, input);
    let message = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && message.contains(expected), "{command}: {message}");
}

/// Waits until `osds` OSDs are up and every placement group has three current replicas on them.
fn await_redundancy(server: &Server, osds: usize) {
    server.until(&format!(
        r#"timeout 60 ceph status -f json | jq -e '.health.status == "HEALTH_OK" and (.quorum | length) == 3
           and .osdmap.num_osds == {osds} and .osdmap.num_up_osds == {osds}
           and [.pgmap.pgs_by_state[].state_name] == ["active+clean"]'
           ids=$(ceph pg ls -f json | jq -c '[.pg_stats[].acting[]] | unique')
           [ "$ids" = "$(ceph osd ls -f json | jq -c .)" ]"#
    ));
}

#[test]
fn manual_has_the_sections_that_are_tested() {
    for heading in ["Set up a cluster", "Add disks", "Replace a disk", "Replace a server"] {
        assert!(
            documented(heading).iter().any(|(_, command)| command.starts_with(DOCUMENTED_SETUP)),
            "{heading}"
        );
    }
}

#[test]
#[ignore = "takes minutes: make soak PART=ceph-setup"]
fn cluster_keeps_its_data_while_disks_and_servers_are_replaced() {
    let mut rack = Rack::new();
    let mut servers: Vec<Server> = (1..=3).map(|number| rack.install(number)).collect();
    let disks: Vec<String> = servers.iter().map(|server| rack.plug_disk(server, "/dev/sdb")).collect();
    unsuitable_disks_and_addresses_are_refused(&servers[0]);
    first_attempts_fail_halfway(&servers[0]);

    set_up(&servers);
    await_redundancy(&servers[0], 3);
    let replication = "ceph osd pool get rempart all -f json | jq -c '[.size, .min_size, .pg_num]'
                       ceph osd crush rule dump -f json | jq -r '.[].steps[].type // empty'";
    assert_eq!(servers[0].run(replication), "[3,2,128]\nhost");
    let checksum = servers[0]
        .run(&format!("head -c 48M /dev/urandom >data; {RBD} import --no-progress data; sha256sum <data"));
    let assert_intact = |server: &Server| {
        assert_eq!(server.run(&format!("{RBD} export --no-progress data - | sha256sum")), checksum);
    };
    let repeated = servers[0].run(&format!("{DOCUMENTED_SETUP} --disk /dev/sdb --address 192.0.2.1 2>&1"));
    assert!(repeated.contains("clear text: osd.0, osd.1, osd.2."), "{repeated}");

    // The disk has another name after the reboot.
    servers[0].run("ceph osd set-group noout server-3");
    servers[2].cut_power();
    assert_intact(&servers[1]);
    servers[2].boot();
    servers[2].show_disk(&disks[2], &disks[2]);
    servers[0].run("ceph osd unset-group noout server-3");
    await_redundancy(&servers[0], 3);

    rack.plug_disk(&servers[1], "/dev/sdc");
    follow("Replace a disk", &servers);
    assert_refused(&servers[1], &format!("{SETUP} --disk /dev/sdb"), "", "holds data (ceph_bluestore)");
    await_redundancy(&servers[0], 3);

    // The first server is not special.
    servers[0].cut_power();
    servers[1].until("timeout 60 ceph osd tree down | grep -w osd.0");
    servers[0] = rack.install(1);
    rack.plug_disk(&servers[0], "/dev/sdb");
    let token = servers[1].run("rempart-agent ceph token");
    let join = format!("{SETUP} --disk /dev/sdb --address 192.0.2.1 --join -");
    assert_refused(&servers[0], &join, &token, "ceph mon remove server-1");
    follow("Replace a server", &servers);
    await_redundancy(&servers[0], 3);

    servers[2].show_disk(&disks[2], "/dev/sdb");
    follow("Encrypt an existing disk", &servers);
    await_redundancy(&servers[0], 3);

    rack.plug_disk(&servers[0], "/dev/sdc");
    follow("Add disks", &servers);
    await_redundancy(&servers[0], 4);

    // A server that has created its own cluster by mistake.
    servers.push(rack.install(4));
    rack.plug_disk(&servers[3], "/dev/sdb");
    servers[3].run(&format!("{SETUP} --disk /dev/sdb --address 192.0.2.4"));
    assert_refused(&servers[3], &format!("{SETUP} --join -"), &token, "belongs to Ceph cluster");
    follow("Discard a cluster", &servers);

    // Hosts without disks; the sixth server gets neither a monitor nor the admin key.
    servers.extend([rack.install(5), rack.install(6)]);
    for number in 4..=6 {
        servers[number - 1].run_with(&format!("{SETUP} --address 192.0.2.{number} --join -"), &token);
    }
    assert_eq!(servers[0].run("ceph mon dump -f json | jq '.mons | length'"), "5");
    assert_refused(&servers[5], SETUP, "", "does not have Ceph's admin key");

    // Only disks that did not exist when the image was written are left.
    servers[2].cut_power();
    assert_intact(&servers[5]);
}

fn unsuitable_disks_and_addresses_are_refused(server: &Server) {
    let setup = format!("{SETUP} --disk /dev/sdb --address 192.0.2.1");
    server.run("mkfs.ext4 -q /dev/sdb; mount /dev/sdb /mnt; echo precious >/mnt/file");
    assert_refused(server, &setup, "", "is in use: it is mounted");
    server.run("umount /mnt");
    assert_refused(server, &setup, "", "holds data (ext4)");
    assert_eq!(server.run("mount /dev/sdb /mnt; cat /mnt/file; umount /mnt"), "precious");
    server.run("wipefs -qa /dev/sdb; sgdisk --new 1 /dev/sdb >/dev/null");
    assert_refused(server, &setup, "", "holds data (gpt");
    server.run("wipefs -qaf /dev/sdb");
    assert_refused(server, &format!("exec 7</dev/sdb; {setup}"), "", "is in use by process");
    assert_refused(server, &format!("{setup} --disk /dev/../dev/sdb"), "", "name each disk once");
    assert_refused(server, &format!("{setup} --disk /etc/hostname"), "", "not a block device");
    assert_refused(server, &setup.replace(".2.1", ".2.2"), "", "not an address of this server");
    assert_refused(server, &format!("{setup} --join -"), "rempart-ceph-1.e30", "the token is incomplete");
    assert_refused(server, &setup.replace(SETUP, DOCUMENTED_SETUP), "", "no device mapper");
    server.run("[ ! -e /etc/ceph/ceph.conf ]");
}

/// Obstructs the manager's directory, and then the final name of an OSD that is already registered and formatted.
fn first_attempts_fail_halfway(server: &Server) {
    for obstacle in ["/var/lib/ceph/mgr/ceph-server-1", "/var/lib/ceph/osd/ceph-0"] {
        server.run(&format!(": >{obstacle}"));
        assert_refused(server, &format!("{SETUP} --disk /dev/sdb --address 192.0.2.1"), "", obstacle);
        server.run(&format!("rm {obstacle}"));
    }
}
