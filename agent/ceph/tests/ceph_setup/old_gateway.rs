//! Takes a gateway that Rempart 0.5.0 has set up on Ceph 16 through the upgrade of the agent's package, and then that of Ceph.

use super::gateway::{GATEWAY, call_s3, create_account, guards_of_two_servers_pass_the_tests_of_s3, python};
use super::servers::Rack;
use super::{Server, assert_refused, await_redundancy, follow, set_up};

#[test]
#[ignore = "takes minutes: make soak PART=ceph-upgrade"]
fn gateway_on_ceph_16_gets_the_guard_and_keeps_its_data_in_an_upgrade() {
    let mut rack = Rack::new();
    let mut servers: Vec<Server> = (1..=3).map(|number| rack.install(number)).collect();
    let disks: Vec<String> = servers.iter().map(|server| rack.plug_disk(server, "/dev/sdb")).collect();
    set_up(&servers);
    let arguments = "--url https://s3.example.eu --region eu-1";
    assert_refused(&servers[0], &format!("{GATEWAY} {arguments}"), "", "needs Ceph 18");

    let released = rempart_lab::target_directory().join("released/de0ae4b2/rempart-agent");
    for server in &servers[..2] {
        server.run(&format!(
            "REMPART_AGENT_HOST=$(hostname) REMPART_AGENT_ZONE=a REMPART_AGENT_CONTROLLERS=192.0.2.9:7443 \
             {} ceph gateway {arguments} >gateway.json",
            released.display()
        ));
    }
    create_account(&servers[0]);
    python(&servers[0], "upgrade.py store");
    servers.iter().for_each(upgrade_package);
    servers[1].run(&format!("{GATEWAY} | cmp - gateway.json"));
    let exposed = servers[0].run("ss -Htlnp | awk '/radosgw/ { print $4 }' | sort");
    assert_eq!(exposed, "127.0.0.1:7582\n192.0.2.1:7581");
    servers[2].run("[ ! -e /etc/rempart/s3-guard.json ]");
    python(&servers[0], "upgrade.py verify");
    guards_of_two_servers_pass_the_tests_of_s3(&servers[0]);
    // Each bucket has 5 MiB in an unfinished upload, 5 MiB in an object, and twice as much in the parts that were sent again.
    assert_eq!(charged_mib(&servers[0]), "20\n20");

    assert_eq!(call_s3(&servers[0], 1, "/mixed -X PUT"), "");
    follow("Begin the upgrade", &servers);
    for index in 0..servers.len() {
        servers[index].upgrade();
        servers[index].show_disk(&disks[index], &disks[index]);
        servers[0].until(&format!(
            r#"timeout 60 ceph versions | jq -e '[.mon, .osd | to_entries[] | select(.key | test("reef")).value] == [{0}, {0}]'
               ceph status -f json | jq -e '[.pgmap.pgs_by_state[].state_name] == ["active+clean"]'"#,
            index + 1
        ));
        for (number, server) in (1..=2).zip(&servers) {
            server.until("ss -Htln sport = 443 | grep -q .");
            let put = format!("/mixed/a -X PUT -H content-type:text/plain -d {index}-{number}");
            assert_eq!(call_s3(&servers[0], number, &put), "");
        }
        assert_eq!(call_s3(&servers[0], 1, "/mixed/a"), format!("{index}-2"));
    }
    follow("Finish the upgrade", &servers);
    follow("Versions", &servers);
    await_redundancy(&servers[0], 3);
    follow("Clear the charges", &servers);
    assert_eq!(charged_mib(&servers[0]), "10\n10");
    python(&servers[0], "upgrade.py verify finish");
    assert_eq!(charged_mib(&servers[0]), "0\n0");
}

fn upgrade_package(server: &Server) {
    let script = rempart_lab::repository().join("packaging/debian/rempart-agent.postinst");
    assert_eq!(server.run(&format!("sh -e {} configure 0.5.0", script.display())), "");
}

/// Returns the sizes of the buckets of `upgrade.py`, from the statistics that the controllers charge for.
fn charged_mib(server: &Server) -> String {
    server.run(
        r#"for bucket in plain versioned; do
               radosgw-admin bucket stats --bucket acme/$bucket | jq '[0, .usage[].size_actual] | add / 1048576 | floor'
           done"#,
    )
}
