//! A public load balancer under load, while its agents restart and its holder is drained or dies.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use rempart_api::Kind;
use rempart_tests::{ExternalNetwork, WAIT_TIMEOUT, until, until_some};

use super::start;
use crate::migration::scenario::{host, rempart};
use crate::traffic::fixture::{Fixture, Host};

/// Requests the page on an open connection, and returns the name on it.
fn page(mut stream: TcpStream) -> std::io::Result<String> {
    stream.set_read_timeout(Some(Duration::from_secs(10)))?;
    stream.write_all(b"GET / HTTP/1.0\r\n\r\n")?;
    let mut text = String::new();
    stream.read_to_string(&mut text)?;
    Ok(text.split_once("<h1>").and_then(|(_, rest)| rest.split('<').next()).unwrap_or_default().to_owned())
}

/// Waits until the balancer `web` has a standby, and until both members answer at its public address. Returns that.
pub(super) async fn await_members(fixture: &Fixture) -> SocketAddr {
    let balancer = fixture.in_workspace(Kind::LoadBalancer, "web");
    let status =
        fixture.wait_for_status(&balancer, "to have a standby", |status| status["hasStandby"] == true).await;
    let address = SocketAddr::new(
        status["publicAddresses"][0].as_str().expect("an address").parse().expect("an address"),
        80,
    );
    for member in ["near", "far"] {
        let answers = || fixture.external.connect_to(address).and_then(page).is_ok_and(|name| name == member);
        until(&format!("{member} to answer at {address}"), WAIT_TIMEOUT, answers).await;
    }
    address
}

/// Sends one request after another during `disturbance`, and 20 more afterwards. Returns the number of failures.
async fn failures_during(
    external: &ExternalNetwork,
    address: SocketAddr,
    disturbance: impl Future<Output = ()>,
) -> usize {
    let fails =
        || usize::from(!external.connect_to(address).and_then(page).is_ok_and(|name| !name.is_empty()));
    let (mut disturbance, mut failures) = (std::pin::pin!(disturbance), 0);
    while tokio::time::timeout(Duration::from_millis(20), &mut disturbance).await.is_err() {
        failures += fails();
    }
    failures + (0..20).map(|_| fails()).sum::<usize>()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn public_address_survives_the_drain_and_the_death_of_its_holder() {
    let mut fixture = Fixture::open_hosts(3, 1, |_, _| {}).await;
    fixture.create_network("default").await;
    let guests = [start(&fixture, "near", 0).await, start(&fixture, "far", 1).await];
    for guest in &guests {
        guest.wait_for_console("tiny: address eth0 10.").await;
    }
    // The third host, which has no guest, becomes the holder, and the second its standby.
    for position in [0, 1] {
        fixture.operator.act(&host(position), "cordon").await.expect("accepted");
    }
    let began = Instant::now();
    rempart(&fixture, "lb create web --public --port 80 --member near --member far --check-timeout 2");
    let balancer = fixture.in_workspace(Kind::LoadBalancer, "web");
    let status = fixture.wait_for_status(&balancer, "to have an address", |_| true).await;
    let (address, edge) = (status["publicAddresses"][0].as_str().expect("an address"), &fixture.hosts[2]);
    until("the holder to answer", WAIT_TIMEOUT, || edge.answers_for(address)).await;
    fixture.log_progress(&format!(
        "the holder answered {:.2} s after the command began",
        began.elapsed().as_secs_f64()
    ));
    fixture.operator.act(&host(1), "uncordon").await.expect("accepted");
    let address = await_members(&fixture).await;

    fixture.hosts.iter_mut().for_each(Host::restart_agent);
    assert_eq!(failures_during(&fixture.external, address, fixture.wait_until_connected()).await, 0);
    let hold = |fixture: &Fixture| {
        Vec::from_iter((0..20).map(|_| fixture.external.connect_to(address).expect("a connection")))
    };
    let (held, ip) = (hold(&fixture), address.ip().to_string());
    let drain = async {
        fixture.operator.act(&host(2), "drain").await.expect("accepted");
        until("the holder to change", WAIT_TIMEOUT, || {
            fixture.hosts[1].answers_for(&ip) && !fixture.hosts[2].answers_for(&ip)
        })
        .await;
    };
    assert_eq!(failures_during(&fixture.external, address, drain).await, 0);
    assert!(held.into_iter().all(|stream| !page(stream).expect("it has survived").is_empty()));
    fixture.operator.act(&host(2), "uncordon").await.expect("accepted");
    await_members(&fixture).await;
    fixture.log_progress("no request has failed in the restart of the agents, or in the drain of the holder");

    // The new holder dies with the member `far`, while no controller runs.
    let held = hold(&fixture);
    fixture.cluster.kill(1);
    fixture.external.set_links(2, &fixture.hosts[1].hypervisor.network(), false).expect("it is cut off");
    let died = Instant::now();
    until("the standby to answer", WAIT_TIMEOUT, || fixture.hosts[2].answers_for(&ip)).await;
    fixture.log_progress(&format!("the standby took over after {:.2} s", died.elapsed().as_secs_f64()));
    assert!(died.elapsed() < Duration::from_secs(3));
    let survivors = std::thread::scope(|scope| {
        let requests = Vec::from_iter(held.into_iter().map(|stream| scope.spawn(|| page(stream).ok())));
        Vec::from_iter(requests.into_iter().filter_map(|request| request.join().expect("no panic")))
    });
    assert!(!survivors.is_empty() && survivors.iter().all(|name| name == "near"), "{survivors:?}");
    until_some("only the living member to get requests", WAIT_TIMEOUT, || async {
        let failures = failures_during(&fixture.external, address, async {}).await;
        if failures == 0 { Ok(()) } else { Err(format!("{failures} requests failed")) }
    })
    .await;
}
