//! Measures live migrations, compared with `virsh migrate --tls` of the same guest.

#![allow(clippy::print_stdout)] // figures are printed

use std::process::Command;
use std::time::{Duration, Instant};

use rempart_tests::{Qemu, WAIT_TIMEOUT, stdout_of};
use serde_json::json;

use super::connection::Connection;
use super::scenario::{Scenario, with_pool};
use crate::traffic::fixture::Fixture;

/// An odd number, for the median.
const ROUNDS: usize = 5;
/// Memory that the guest fills before it moves.
const FILLED_MIB: u32 = 700;
/// The bandwidth limits in MiB per second: none, where CPU time decides, and that of a 1 Gbit/s link.
const BANDWIDTHS: [Option<u32>; 2] = [None, Some(110)];

/// The seconds until the guest runs on the target, and those for which it was paused, according to the two libvirtds.
fn time_switch(source: Qemu, target: Qemu) -> std::thread::JoinHandle<[f64; 2]> {
    let start = Instant::now();
    let until = move |fact: &dyn Fn() -> bool| {
        while !fact() {
            assert!(start.elapsed() < WAIT_TIMEOUT, "the guest did not move");
            std::thread::sleep(Duration::from_millis(2));
        }
        start.elapsed().as_secs_f64()
    };
    let runs = |qemu: &Qemu| qemu.recorded_state().is_some_and(|state| state == "running");
    std::thread::spawn(move || {
        let (paused, resumed) = (until(&|| !runs(&source)), until(&|| runs(&target)));
        [resumed, resumed - paused]
    })
}

fn copies(scenario: &Scenario, source: usize) -> [Qemu; 2] {
    [source, 1 - source].map(|position| scenario.fixture.hosts[position].hypervisor.qemu(&scenario.guest.uid))
}

fn median<const N: usize>(rounds: &[[f64; N]]) -> [f64; N] {
    std::array::from_fn(|column| {
        let mut values: Vec<f64> = rounds.iter().map(|round| round[column]).collect();
        values.sort_by(f64::total_cmp);
        values[values.len() / 2]
    })
}

/// Returns the medians of the time, the pause, and the longest wait for a reply on the open connection.
async fn measure(scenario: &mut Scenario, bandwidth: Option<u32>) -> [f64; 3] {
    let mut rounds = Vec::new();
    for _ in 0..ROUNDS {
        let mut connection = Connection::open(&scenario.fixture, &scenario.guest, &scenario.address).await;
        let (stop, stopped) = std::sync::mpsc::channel::<()>();
        let silence = std::thread::spawn(move || {
            let mut longest = Duration::ZERO;
            while stopped.recv_timeout(Duration::from_millis(20))
                == Err(std::sync::mpsc::RecvTimeoutError::Timeout)
            {
                let start = Instant::now();
                assert_eq!(connection.run("echo x"), "x");
                longest = longest.max(start.elapsed());
            }
            longest.as_secs_f64()
        });
        let [source, target] = copies(scenario, scenario.guest.host);
        let switch = time_switch(source, target);
        let migration = scenario.request(json!({ "bandwidthMiB": bandwidth })).await;
        let [time, pause] = tokio::task::block_in_place(|| switch.join()).expect("it moves");
        assert_eq!(scenario.finished(&migration).await["outcome"], "succeeded");
        drop(stop);
        rounds.push([time, pause, silence.join().expect("the connection stays open")]);
    }
    median(&rounds)
}

/// Gives both hosts' QEMU the certificates for mutual TLS, which the agents use too.
fn install_certificates(fixture: &Fixture) {
    let script = r#"
        issue() { openssl req -x509 -newkey rsa:2048 -nodes "$@"; }
        issue -subj /CN=ca -keyout ca-key.pem -out ca-cert.pem
        for role in server client; do
            issue -subj /CN=$role -keyout $role-key.pem -out $role-cert.pem -CA ca-cert.pem -CAkey ca-key.pem \
                -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:192.168.70.1,IP:192.168.70.2
        done
        cp ./*.pem "$1""#;
    let [first, second] = [0, 1].map(|position| fixture.hosts[position].hypervisor.config_dir());
    stdout_of(Command::new("sh").args(["-ec", script, "sh"]).arg(second).current_dir(first));
}

/// Returns the medians of the time and the pause with libvirt alone.
fn measure_virsh(scenario: &mut Scenario, bandwidth: Option<u32>) -> [f64; 2] {
    // In effect unlimited, because libvirt would keep an earlier limit.
    let bandwidth = format!("--bandwidth={}", bandwidth.unwrap_or(1 << 20));
    let mut rounds = Vec::new();
    for _ in 0..ROUNDS {
        let from = scenario.guest.host;
        let ([source, target], hosts) = (copies(scenario, from), &scenario.fixture.hosts);
        let (uri, address) = (hosts[1 - from].hypervisor.uri(), format!("tcp://192.168.70.{}", 2 - from));
        let switch = time_switch(source, target);
        let arguments = [
            "migrate",
            "--live",
            "--p2p",
            "--unsafe",
            "--tls",
            &bandwidth,
            &scenario.guest.uid,
            &uri,
            &address,
        ];
        hosts[from].hypervisor.virsh(&arguments).expect("libvirt moves it");
        rounds.push(switch.join().expect("it moves"));
        scenario.guest.host = 1 - from;
    }
    median(&rounds)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "figures, not a test: make bench"]
async fn live_migration_compared_with_virsh() {
    // libvirt's default. Rempart's own for KVM is shorter, which would corrupt an emulated guest of QEMU 7.2.
    let fixture = Fixture::open_with(1, |agent, dir| {
        with_pool(agent, dir);
        agent.environment.push(("REMPART_AGENT_MIGRATION_PAUSE_MS", "300".to_owned()));
    });
    let mut scenario = Scenario::open(fixture.await, "le500", None).await;
    assert_eq!(scenario.connection().run("mkdir /fill; mount -t tmpfs -o size=90% none /fill; echo $?"), "0");
    scenario.connection().fill(FILLED_MIB, "cat >/fill/memory");
    let [time, pause, silence] = measure(&mut scenario, None).await;
    println!("local volume: {time:.2} s, paused for {pause:.3} s, network silent for {silence:.3} s");
    scenario.migrate(json!({ "pool": "nas" })).await;
    let mut shared = Vec::new();
    for bandwidth in BANDWIDTHS {
        shared.push(measure(&mut scenario, bandwidth).await);
    }

    // Both hypervisors see the source's files, so libvirt alone can move the guest.
    install_certificates(&scenario.fixture);
    scenario.fixture.hosts.iter_mut().for_each(|host| host.daemon.take().expect("it runs").kill());
    for (bandwidth, [time, pause, silence]) in BANDWIDTHS.into_iter().zip(shared) {
        let [bare_time, bare_pause] = measure_virsh(&mut scenario, bandwidth);
        println!(
            "shared pool, MiB/s {bandwidth:?}: {time:.2} s, paused for {pause:.3} s, network silent for {silence:.3} s"
        );
        println!("  virsh migrate --tls: {bare_time:.2} s, paused for {bare_pause:.3} s");
        println!("  {:.2} times the time, {:.2} times the pause", time / bare_time, pause / bare_pause);
    }
}
