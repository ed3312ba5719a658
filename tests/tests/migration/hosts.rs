//! Cuts the power of a whole host during a live migration, and restarts a guest just after one.

use std::io::ErrorKind;

use rempart_api::Urn;
use rempart_tests::{WAIT_TIMEOUT, until, until_some};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;

use super::scenario::{Scenario, host};
use crate::traffic::fixture::Fixture;

/// Starts the writer and a slow migration, and returns once the guest has synced a record while its memory is being sent.
async fn begin_transfer(scenario: &mut Scenario) -> Urn {
    scenario.start_writing();
    let migration = scenario.request(json!({ "bandwidthMiB": 3 })).await;
    let source = &scenario.fixture.hosts[scenario.guest.host].hypervisor;
    until_some("memory to be sent", WAIT_TIMEOUT, || async {
        let job = source.virsh(&["domjobinfo", &scenario.guest.uid]).map_err(|error| error.to_string())?;
        let is_sent = |line: &str| line.starts_with("Memory processed") && line.ends_with("MiB");
        if job.lines().any(is_sent) { Ok(()) } else { Err(job) }
    })
    .await;
    assert!(scenario.stop_writing(), "the overlay has the newest record");
    scenario.start_writing();
    migration
}

/// Kills the agent, libvirtd and QEMU of a host, and waits until the controller misses it.
async fn cut_power(scenario: &Scenario, position: usize) {
    let victim = &scenario.fixture.hosts[position];
    let agent = victim.daemon.as_ref().expect("it runs").pid();
    let agent = i32::try_from(agent).ok().and_then(Pid::from_raw).expect("a pid");
    // Stopped first and killed last, so that neither the agent nor libvirtd reacts to the other's death.
    kill_process(agent, Signal::STOP).expect("it stops");
    victim.hypervisor.cut_power().expect("they end");
    kill_process(agent, Signal::KILL).expect("it ends");
    scenario.wait_for_operator(&host(position), |status| status["reachable"] == false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn guest_survives_a_power_failure_of_either_host() {
    let mut scenario = Scenario::open(Fixture::open().await, "le500", Some("safe")).await;
    let (source, target) = (scenario.guest.host, 1 - scenario.guest.host);

    let migration = begin_transfer(&mut scenario).await;
    cut_power(&scenario, target).await;
    scenario.wait_for_operator(&migration, |status| status["outcome"] == "failed").await;
    assert!(scenario.stop_writing(), "the guest continues without the target");
    scenario.start_writing();
    scenario.fixture.reboot(target);
    assert_eq!(scenario.finished(&migration).await["outcome"], "failed");
    scenario.assert_undisturbed().await;
    scenario.fixture.log_progress("the guest has outlived its target");

    let migration = begin_transfer(&mut scenario).await;
    cut_power(&scenario, source).await;
    let incoming = scenario.fixture.hosts[target].hypervisor.qemu(&scenario.guest.uid);
    until("the target to discard its incomplete guest", WAIT_TIMEOUT, || {
        assert!(!incoming.is_running(), "the target runs a guest that was not handed over");
        incoming.pid().is_none()
    })
    .await;
    // Only the source knows whether it has handed the guest over.
    let status = scenario.wait_for_operator(&migration, |_| true).await;
    assert!(status["phase"] == "transferring" && status["outcome"].is_null(), "{status}");
    scenario.fixture.reboot(source);
    assert_eq!(scenario.finished(&migration).await["outcome"], "failed");
    assert!(!scenario.stop_writing(), "the guest outlived its host");
    scenario.reconnect().await;
    scenario.assert_on_one_host().await;
    scenario.fixture.log_progress("the guest has restarted on its source");

    scenario.migrate(json!({})).await;
    check_restart_resets_the_connection(&mut scenario).await;
}

/// The conntrack entry that a migration has copied lets a restarted guest's reset pass, also to a client that only waits.
async fn check_restart_resets_the_connection(scenario: &mut Scenario) {
    // The answer acknowledges the request, so the client has nothing to retransmit.
    assert_eq!(scenario.connection().run("echo started; sleep 1; reboot -f"), "started");
    let error = scenario.connection().read_line().expect_err("the guest has restarted");
    assert_eq!(error.kind(), ErrorKind::ConnectionReset, "{error}");
    scenario.reconnect().await;
}
