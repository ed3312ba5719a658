//! Kills each process of a live migration in each of its phases.

use std::time::{Duration, Instant};

use rempart_tests::WAIT_TIMEOUT;
use serde_json::json;

use super::scenario::{Scenario, files, with_pool};
use crate::traffic::fixture::Fixture;

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Phase {
    /// The volumes' files are being copied.
    Files,
    /// The target's QEMU is receiving.
    Memory,
    /// The source's guest is paused for the last pass.
    Pause,
    /// The source has killed its QEMU.
    Handover,
    /// The guest runs on the target, which has yet to confirm its copy.
    Arrival,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Side {
    Source,
    Target,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Victim {
    Agent(Side),
    Libvirtd(Side),
    Qemu(Side),
    Leader,
}

const VICTIMS: [Victim; 7] = [
    Victim::Agent(Side::Source),
    Victim::Agent(Side::Target),
    Victim::Libvirtd(Side::Source),
    Victim::Libvirtd(Side::Target),
    Victim::Qemu(Side::Source),
    Victim::Qemu(Side::Target),
    Victim::Leader,
];

/// Blocks until a migration has reached `phase`, or passed it.
pub(super) fn wait_for(scenario: &Scenario, phase: Phase) {
    let (hosts, guest) = (&scenario.fixture.hosts, &scenario.guest);
    let [source, target] =
        [guest.host, 1 - guest.host].map(|position| hosts[position].hypervisor.qemu(&guest.uid));
    let incoming = hosts[1 - guest.host].agent.data_dir.join("volumes");
    let start = Instant::now();
    while !match phase {
        Phase::Files => !files(&incoming).is_empty(),
        Phase::Memory => target.pid().is_some(),
        Phase::Pause => target.pid().is_some() && !source.is_running(),
        Phase::Handover => source.pid().is_none(),
        Phase::Arrival => target.is_running(),
    } {
        assert!(start.elapsed() < WAIT_TIMEOUT, "timed out waiting for the migration to reach {phase:?}");
        std::thread::sleep(Duration::from_millis(1));
    }
}

/// Runs the cases whose name contains `MIGRATION_FAULT`, such as `Handover Agent(Source)`; all by default.
async fn kill_each(mut scenario: Scenario, phases: &[Phase]) {
    let selection = std::env::var("MIGRATION_FAULT").unwrap_or_default();
    let cases = phases.iter().flat_map(|phase| VICTIMS.map(|victim| (*phase, victim)));
    for (phase, victim) in cases {
        let name = format!("{phase:?} {victim:?}");
        let has_no_process = matches!(
            (phase, victim),
            (Phase::Files, Victim::Qemu(Side::Target))
                | (Phase::Handover | Phase::Arrival, Victim::Qemu(Side::Source))
        );
        if has_no_process || !name.contains(&selection) {
            continue;
        }
        scenario.fixture.log_progress(&name);
        let cluster = &scenario.fixture.cluster;
        let operators: Vec<_> = (1..=3).map(|id| cluster.client(id, "operator").expect("a client")).collect();
        let leader = cluster.leader(&operators).await;
        scenario.start_writing();
        let migration = scenario.request(json!({ "bandwidthMiB": 100 })).await;
        wait_for(&scenario, phase);
        kill(&mut scenario, victim, leader).await;
        let status = scenario.finished(&migration).await;
        scenario.fixture.log_progress(&format!("  {} {}", status["outcome"], status["failure"]));
        let has_moved = status["outcome"] == "succeeded";
        assert!(
            has_moved || victim != Victim::Leader && !matches!(phase, Phase::Handover | Phase::Arrival),
            "{name}: {status}"
        );
        if victim == Victim::Qemu(if has_moved { Side::Target } else { Side::Source }) {
            assert!(!scenario.stop_writing(), "{name}: the guest outlived its only QEMU");
            scenario.reconnect().await;
            scenario.assert_on_one_host().await;
        } else {
            scenario.assert_undisturbed().await;
        }
    }
    scenario.migrate(json!({})).await;
}

async fn kill(scenario: &mut Scenario, victim: Victim, leader: usize) {
    let position = |side| if side == Side::Source { scenario.guest.host } else { 1 - scenario.guest.host };
    let fixture = &mut scenario.fixture;
    match victim {
        Victim::Agent(side) => fixture.hosts[position(side)].restart_agent(),
        Victim::Libvirtd(side) => {
            let hypervisor = &fixture.hosts[position(side)].hypervisor;
            hypervisor.kill_daemon().expect("it dies");
            hypervisor.start_daemon().expect("it starts");
        }
        Victim::Qemu(side) => _ = fixture.hosts[position(side)].hypervisor.qemu(&scenario.guest.uid).kill(),
        Victim::Leader => {
            fixture.cluster.kill(leader);
            fixture.cluster.start_controller(leader).expect("it starts");
            fixture.cluster.ready(leader).await.expect("it serves");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn local_volumes_survive_a_crash_during_the_transfer() {
    let scenario = Scenario::open(Fixture::open_with(3, |_, _| {}).await, "le500", Some("le500")).await;
    kill_each(scenario, &[Phase::Files, Phase::Memory, Phase::Pause]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn local_volumes_survive_a_crash_around_the_handover() {
    let scenario = Scenario::open(Fixture::open_with(3, |_, _| {}).await, "le500", Some("le500")).await;
    kill_each(scenario, &[Phase::Handover, Phase::Arrival]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shared_volumes_survive_a_crash_in_every_phase() {
    let scenario = Scenario::open(Fixture::open_with(3, with_pool).await, "shared", None).await;
    kill_each(scenario, &[Phase::Memory, Phase::Pause, Phase::Handover, Phase::Arrival]).await;
}
