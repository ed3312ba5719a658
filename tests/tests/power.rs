//! Tests that a guest boots exactly once when its agent is killed between the start request and the running guest.
//!
//! The guest shuts down as soon as it has booted. So avoiding a second QEMU is not enough: a guest that has already run and shut
//! down must not be mistaken for one that never started.

use std::time::{Duration, Instant};

use rempart_tests::{Lab, WAIT_TIMEOUT, instance, until, until_some};
use serde_json::json;

/// The point at which the agent is killed.
#[derive(Debug, Clone, Copy, PartialEq)]
enum KillPoint {
    /// The generation is in the ledger, and there is no guest yet.
    Recorded,
    /// libvirt has created the QEMU, which is still paused.
    Created,
    /// libvirt has resumed the QEMU, but the agent has barely learnt of it.
    Resumed,
    /// The start is fully recorded in the ledger.
    Settled,
}

/// The number of attempts to hit the intended point. On a busy machine, most kills come too late.
const TRIES: usize = 30;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn guest_boots_once_whenever_its_agent_is_killed() {
    let mut lab = Lab::open(1).await;
    let before = lab.domains();
    let urn = lab.create("brief", json!({ "userData": "#tiny: poweroff-after 0\n" })).await;
    lab.wait_until_active(&urn).await;
    let uid = lab.new_domain(&before).await;
    let start = Instant::now();
    for moment in [KillPoint::Recorded, KillPoint::Created, KillPoint::Resumed, KillPoint::Settled] {
        let mut hit = false;
        for attempt in 1..=TRIES {
            let found = run_power_cycle(&mut lab, &uid, moment).await;
            eprintln!("{:>6.1} s  {moment:?}, try {attempt}: found {found}", start.elapsed().as_secs_f64());
            // The round passed wherever the kill landed, but it counts only if it hit the intended point.
            hit = moment == KillPoint::Settled || found != "settled";
            if hit {
                break;
            }
        }
        assert!(hit, "{moment:?} was over at every one of {TRIES} kills");
    }
    lab.delete("brief").await;
}

/// Runs the guest from start to shutdown, killing its agent at `moment`. Returns the ledger's step at the time of the kill.
async fn run_power_cycle(lab: &mut Lab, uid: &str, moment: KillPoint) -> String {
    let urn = instance("brief");
    let boots = lab.boot_count(uid);
    let settled = lab.power_step(uid).map_or(0, |(generation, _)| generation);
    lab.alice.act(&urn, "start").await.expect("accepted");
    tokio::task::block_in_place(|| {
        let deadline = Instant::now() + WAIT_TIMEOUT;
        loop {
            let step = lab.power_step(uid).filter(|(generation, _)| *generation > settled);
            let recorded = lab.hypervisor.recorded_state(uid);
            let is_settled = step.as_ref().is_some_and(|(_, step)| step == "settled");
            let is_reached = match moment {
                KillPoint::Recorded => step.is_some(),
                KillPoint::Created => recorded.as_deref() == Some("paused") || is_settled,
                KillPoint::Resumed => recorded.as_deref() == Some("running") || is_settled,
                KillPoint::Settled => is_settled,
            };
            if is_reached {
                return;
            }
            assert!(Instant::now() < deadline, "timed out waiting for {moment:?}: {step:?}, {recorded:?}");
            // Poll tightly, because the state lasts only milliseconds.
            std::thread::sleep(Duration::from_micros(200));
        }
    });
    lab.kill_agent();
    // libvirtd may still be executing the dead agent's request.
    until_some("libvirtd to be done with it", WAIT_TIMEOUT, || async {
        match lab.hypervisor.virsh(&["domstate", uid]) {
            Ok(_) => Ok(()),
            Err(error) => Err(error.to_string()),
        }
    })
    .await;
    let (_, found) = lab.power_step(uid).expect("it was taken up");
    if lab.hypervisor.recorded_state(uid).as_deref() == Some("running") {
        // Let the guest run and shut down while no agent is running.
        until("the guest to have ended", WAIT_TIMEOUT, || !lab.is_qemu_running(uid)).await;
    }
    lab.start_agent();
    let over = |step: &str| step == "settled" && !lab.is_qemu_running(uid);
    until_some("the ledger to be settled and the guest to be off", WAIT_TIMEOUT, || async {
        match lab.power_step(uid) {
            Some((generation, step)) if generation > settled && over(&step) => Ok(()),
            other => Err(format!("{other:?}")),
        }
    })
    .await;
    let status = lab
        .wait_for_status(&urn, "to be off", |status| {
            status["powerState"] == "off" && status["state"] == "active"
        })
        .await;
    assert_eq!(status["conditions"][0]["reason"], "GuestShutdown", "found {found}: {status}");
    assert_eq!(lab.boot_count(uid), boots + 1, "killed at {moment:?}, found {found}");
    found
}
