//! Tests guest networking with real hypervisors: two linked hosts, and an external network with a peer on it.

mod balancers;
mod control_plane;
mod debian;
pub(crate) mod fixture;
mod hot_plug;
mod login;
pub(crate) mod pebble;
mod provider_networks;
mod revocation;
pub(crate) mod routers;
mod uplink;

use fixture::{Fixture, Guest, address};
use rempart_api::Kind;
use rempart_api::trace::Connection;
use rempart_tests::{ROUTER, instance, metrics};
use serde_json::json;

#[tokio::test]
async fn guests_reach_each_other_and_only_open_ports_are_exposed() {
    let mut fixture = Fixture::open().await;
    fixture.create_network("default").await;
    fixture.log_progress("all is ready");
    let web = fixture.create_public_ip("web").await;
    let (first, second) = tokio::join!(
        fixture.run("web", json!({ "publicIpRefs": ["public-ips/web"] })),
        fixture.run("peer", json!({})),
    );
    fixture.log_progress("two guests have addresses");
    assert_ne!(first.host, second.host, "they are to talk between hosts");

    // A page of one guest, fetched by the other.
    let page = second.fetch(&address(&first)).await;
    assert!(page.contains("web"), "{page}");
    second.command("nslookup web.internal 169.254.0.53", &address(&first)).await;
    // Spoof the source address of a nonexistent neighbour.
    let forged = format!("ip addr add 10.0.1.99/32 dev lo; ping -c 2 -W 2 -I 10.0.1.99 {}", address(&first));
    second.command(&forged, "100% packet loss").await;

    let host = &fixture.hosts[first.host];
    let record = host.agent.ledger("instance", &first.uid).expect("it exists");
    let nic = record["instance"]["hardware"]["nics"][0]["uid"].as_str().expect("a uid");
    let counted = metrics(&host.daemon.as_ref().expect("it runs").log()).await;
    for direction in ["sent", "received"] {
        let series = format!("rempart_agent_nic_packets_total{{nic=\"{nic}\",direction=\"{direction}\"}} ");
        let count = counted.lines().find_map(|line| line.strip_prefix(&series)?.parse::<u64>().ok());
        assert!(count > Some(3), "{counted}");
    }

    assert!(counted.contains("rempart_agent_conntrack_entries{table=\"edge\"} "), "{counted}");

    fixture.log_progress("one has fetched a page of the other");

    // From the external network, only traffic that the security group allows gets in.
    let external = &fixture.external;
    let page = external.run(&format!("curl -sS -m 20 http://{web}/")).expect("an open port");
    assert!(page.contains("web"), "{page}");
    // If the port were open, the SSH server would send its version banner.
    external.run(&format!("curl -sS -m 3 --http0.9 http://{web}:22/")).expect_err("a closed port");
    second.command(&format!("ping -c 1 -W 5 {ROUTER}"), "1 packets received").await;

    let (name, connection) = Connection::between("0.0.0.0", &web, None, None);
    let trace = fixture.alice.trace(&instance(name), &connection).await.expect("a trace by public address");
    assert!(
        trace.passes && trace.steps.iter().any(|step| step.message.ends_with("only on these ports: 80")),
        "{trace:?}"
    );

    fixture.log_progress("only open ports are reachable from the external network");

    let address = address(&first);
    check_traffic_survives_daemon_outages(&mut fixture, &second, &address).await;
    fixture.log_progress("nothing was lost while everything but the kernel was away");

    login::check_run_and_ssh(&fixture).await;
    fixture.log_progress("a user has logged in to an instance");

    let added = hot_plug::add_nic(&fixture, &first, &second).await;
    fixture.log_progress("a hot-plugged NIC carries packets");

    fixture.reboot(first.host);
    first.wait_for_console("tiny: boot 2 of this disk").await;
    second.fetch(&address).await;
    hot_plug::check_after_restart(&first, &added).await;
    let page = fixture.external.run(&format!("curl -sS -m 20 --retry 20 --retry-connrefused http://{web}/"));
    assert!(page.expect("an open port").contains("web"));
    fixture.log_progress("an instance is back on its networks after its host restarted");

    revocation::provider_addresses_are_not_allocated(&fixture).await;
    revocation::revoked_host_stays_off_the_network(&mut fixture, &first, &web).await;
    fixture.log_progress("a revoked host has stayed quiet until it was enrolled again");

    // Remove everything.
    tokio::join!(fixture.remove("web"), fixture.remove("peer"));
    fixture.alice.delete(&fixture.in_workspace(Kind::Nic, hot_plug::NIC)).await.expect("the NIC is free");
    fixture.wait_for_network_cleanup().await;
}

/// The data plane needs only the kernels: traffic continues while agents, libvirt and the controller are killed and restarted.
async fn check_traffic_survives_daemon_outages(fixture: &mut Fixture, from: &Guest, to: &str) {
    from.command(&format!("ping {to} >/run/pings & sleep 1"), "").await;
    fixture.cluster.kill(1);
    for host in &mut fixture.hosts {
        host.daemon.take().expect("it runs").kill();
        host.hypervisor.stop_daemon().expect("it ends");
    }
    for host in &mut fixture.hosts {
        host.hypervisor.start_daemon().expect("it starts");
        host.daemon = Some(host.agent.start().expect("it starts"));
    }
    fixture.cluster.start_controller(1).expect("it starts");
    fixture.wait_until_connected().await;
    from.command("kill -INT $(pidof ping); sleep 1; tail -n 3 /run/pings", " 0% packet loss").await;
}
