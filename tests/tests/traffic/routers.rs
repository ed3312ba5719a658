//! NAT gateways and routes through an instance, with real agents and, under load, with real guests.

use std::io::{BufRead as _, BufReader, Write as _};
use std::time::Instant;

use rempart_api::Kind;
use rempart_tests::{WAIT_TIMEOUT, metrics, until, until_some};

use super::balancers::{migrate, start, tenant_gauges};
use super::fixture::{Fixture, Guest, Host};
use crate::migration::scenario::{host, rempart};

/// Makes the guest answer for an address of a remote site, as a VPN server would.
const ADD_SITE: &str = "ip address add 192.168.5.1/32 dev lo";

/// Sends about ten requests a second to the internet and to the site, and notes each answer, or `failed`. One more connection to the
/// internet stays open.
const LOAD: &str = "(while :; do echo | nc -w 5 203.0.113.1 80 | grep . || echo failed; \
    tiny-fetch 192.168.5.1 | grep -o 'h1>vpn' || echo failed; usleep 100000; done >>/run/answers 2>/dev/null &); \
    (while echo; do sleep 1; done | nc 203.0.113.1 80 >>/run/held &)";

/// Answers every line with the client's address.
pub(crate) fn serve_addresses(listener: std::net::TcpListener) {
    std::thread::spawn(move || {
        while let Ok((stream, client)) = listener.accept() {
            std::thread::spawn(move || {
                BufReader::new(&stream).lines().try_for_each(|line| {
                    line.and_then(|_| (&stream).write_all(format!("{}\n", client.ip()).as_bytes()))
                })
            });
        }
    });
}

async fn act(fixture: &Fixture, hosts: &[usize], action: &str) {
    for position in hosts {
        fixture.operator.act(&host(*position), action).await.expect("accepted");
    }
}

/// Creates the gateway `out` on the host at this index, and returns its address.
async fn create_gateway(fixture: &Fixture, position: usize) -> String {
    let others = Vec::from_iter((0..fixture.hosts.len()).filter(|other| *other != position));
    act(fixture, &others, "cordon").await;
    let began = Instant::now();
    rempart(fixture, "nat-gateway create out");
    let status =
        fixture.wait_for_status(&fixture.in_workspace(Kind::NatGateway, "out"), "to exist", |_| true).await;
    let address = status["publicAddress"].as_str().expect("an address").to_owned();
    until("the host to answer", WAIT_TIMEOUT, || fixture.hosts[position].answers_for(&address)).await;
    fixture.log_progress(&format!(
        "the gateway answered {:.2} s after the command began",
        began.elapsed().as_secs_f64()
    ));
    act(fixture, &others, "uncordon").await;
    address
}

/// Waits until ten requests in a row have reached the site, and the internet from `source`.
async fn await_answers(client: &Guest, source: &str) {
    let next = "n=$(($(wc -l </run/answers)+10)); until [ $(wc -l </run/answers) -ge $n ]; do sleep 0.2; done; tail -n 10 /run/answers | sort -u";
    until_some(&format!("answers for {source}"), WAIT_TIMEOUT, || async {
        let answers = client.command(next, "").await;
        if answers.split_whitespace().eq([source, "h1>vpn"]) { Ok(()) } else { Err(answers) }
    })
    .await;
}

async fn await_held_connection(client: &Guest) {
    client.command(": >/run/held; until [ -s /run/held ]; do sleep 0.2; done", "").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_gateway_is_exported_and_imported_and_its_deletion_leaves_nothing() {
    let mut fixture = Fixture::open().await;
    let address = create_gateway(&fixture, 1).await;
    let routes = rempart(&fixture, "network add-route default 192.168.5.1 --via instances/vpn");
    assert!(
        routes.lines().any(|line| line.contains("192.168.5.1/32") && line.contains("pending")),
        "{routes}"
    );
    assert!(
        tenant_gauges(&fixture)
            .contains(r#"rempart_nat_gateway_up{tenant="acme",workspace="w",name="out"} 1"#)
    );
    fixture.external.unplug(2);
    fixture.reboot(1);
    until("a host to answer again", WAIT_TIMEOUT, || {
        fixture.hosts.iter().any(|host| host.answers_for(&address))
    })
    .await;

    let export = fixture.dir.path().join("export").display().to_string();
    rempart(&fixture, &format!("export {export}"));
    for line in ["nat-gateway delete out --yes", "network delete default --yes"] {
        rempart(&fixture, line);
    }
    rempart(&fixture, &format!("import {export}"));
    assert!(rempart(&fixture, "network routes default").contains("internet-nat-gateway-instances/out"));
    until("a host to have the imported gateway", WAIT_TIMEOUT, || {
        fixture.hosts.iter().any(|host| host.answers_for(&address))
    })
    .await;
    rempart(&fixture, "nat-gateway delete out --yes");
    let left = ["network routes default", "nic list", "ip list"].map(|line| rempart(&fixture, line)).concat();
    assert!(!left.contains("-nat"), "{left}");
    fixture.wait_for_network_cleanup().await;
    assert!(!fixture.hosts.iter().any(|host| host.answers_for(&address)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_survive_restarts_migrations_and_the_loss_of_the_gateways_host() {
    let mut fixture = Fixture::open_hosts(4, 1, |_, _| {}).await;
    fixture.create_network("default").await;
    let (client, vpn) = (start(&fixture, "client", 0).await, start(&fixture, "vpn", 1).await);
    for guest in [&client, &vpn] {
        guest.wait_for_console("tiny: address eth0 10.").await;
    }
    serve_addresses(fixture.external.listen(80).expect("a free port"));
    let address = create_gateway(&fixture, 2).await;
    rempart(&fixture, "network add-route default 192.168.0.0/16 --via vpn");
    assert!(rempart(&fixture, "net trace client 9.9.9.9 80").contains(&address));
    vpn.command(ADD_SITE, "").await;
    client.fetch("192.168.5.1").await;
    client.command(LOAD, "").await;
    await_answers(&client, &address).await;
    let counters = metrics(&fixture.hosts[2].daemon.as_ref().expect("it runs").log()).await;
    assert_eq!(
        counters
            .lines()
            .filter(|line| line.starts_with("rempart_agent_nat_gateway_") && !line.ends_with(" 0"))
            .count(),
        3,
        "{counters}"
    );

    fixture.hosts.iter_mut().for_each(Host::restart_agent);
    fixture.wait_until_connected().await;

    act(&fixture, &[2, 3], "cordon").await;
    let (vpn, client) = (migrate(&fixture, &vpn).await, migrate(&fixture, &client).await);
    await_answers(&client, &address).await;
    client.command("echo failures=$(grep -c failed /run/answers).", "failures=0.").await;
    fixture.log_progress("no request has failed in the restart of the agents, or in the migrations");

    act(&fixture, &[0, 1], "cordon").await;
    act(&fixture, &[3], "uncordon").await;
    let keys = fixture.back_up_control_plane();
    act(&fixture, &[2], "drain").await;
    until("the gateway to move", WAIT_TIMEOUT, || {
        fixture.hosts[3].answers_for(&address) && fixture.hosts[2].networks().is_empty()
    })
    .await;
    await_answers(&client, &address).await;
    await_held_connection(&client).await;
    // Only a request that was waiting for its answer can be lost.
    client.command("echo lost=$(($(grep -c failed /run/answers)>1)).", "lost=0.").await;

    // The backup has the gateway on its first host.
    fixture.restore_control_plane(&keys).await;
    until("the gateway to return", WAIT_TIMEOUT, || {
        fixture.hosts[2].answers_for(&address) && fixture.hosts[3].networks().is_empty()
    })
    .await;
    await_answers(&client, &address).await;
    await_held_connection(&client).await;

    // The gateway then joins its client.
    act(&fixture, &[3], "cordon").await;
    act(&fixture, &[1], "uncordon").await;
    fixture.external.set_links(3, &fixture.hosts[2].hypervisor.network(), false).expect("it is cut off");
    fixture.hosts[2].daemon.take().expect("it runs").kill();
    let died = Instant::now();
    until("another host to answer", WAIT_TIMEOUT, || fixture.hosts[1].answers_for(&address)).await;
    fixture
        .log_progress(&format!("another host had the gateway after {:.1} s", died.elapsed().as_secs_f64()));
    await_answers(&client, &address).await;
    await_held_connection(&client).await;

    // The route finds the guest's new tap.
    rempart(&fixture, "stop vpn");
    let (table, boots) =
        (rempart_api::Urn::in_network(Kind::RouteTable, "acme", "w", "default", "rt"), vpn.boots());
    fixture
        .wait_for_status(&table, "to lack its router", |status| status["routes"][2]["state"] == "pending")
        .await;
    rempart(&fixture, "start vpn");
    until("the router to boot", WAIT_TIMEOUT, || vpn.boots() > boots).await;
    vpn.command(ADD_SITE, "").await;
    rempart(&fixture, "nat-gateway delete out --yes");
    await_answers(&client, "203.0.113.12").await;
}
