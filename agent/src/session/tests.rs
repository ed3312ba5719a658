use super::dial::Backoff;
use super::*;
use crate::identity::{KEEPALIVE_INTERVAL, KEEPALIVE_TIMEOUT};
use crate::plan::tests::{INSTANCE, VOLUME};
use crate::reconcile::tests::{TestAgent, TestHost};
use uuid::Uuid;

mod controller;

use controller::{MockController, desired};

/// An agent's session, dialling `controllers` until the test ends.
fn dial(host: &TestHost, agent: &TestAgent, controllers: &[&str]) -> JoinHandle<()> {
    let introduction = HelloSource {
        system_uuid: None,
        migration: None,
        host: "host-1".into(),
        zone: "a".into(),
        boot_id: "boot-1".into(),
        capacity: wire::Capacity { vcpus: 2, memory_mib: 1024, disk_mib: 1024 },
        memory: Some(crate::memory::MemoryOffer::of(65_536, None, &host.root.join("ceph-daemons"))),
        disk: None,
        underlay: None,
        hypervisor: host.hypervisor.clone(),
        ledger: agent.ledger.clone(),
        gpus: Default::default(),
    };
    let controllers = controllers.iter().map(ToString::to_string).collect();
    let controllers = crate::identity::tests::controllers(controllers);
    let data = crate::layout::DataDir::new(&host.root);
    let context = SessionContext {
        network_reports: Default::default(),
        ceph: Default::default(),
        fencing: Fencing::new(data.clone()),
        consoles: Consoles::new(
            crate::disk::volumes::Volumes::new(data, agent.ledger.keys().clone()),
            agent.ledger.clone(),
            Default::default(),
            host.hypervisor.clone(),
            controllers.clone(),
            None,
        ),
        hello_source: Arc::new(introduction),
        ledger: agent.ledger.clone(),
        notify: agent.notify.clone(),
        networks: None,
        observations: agent.observations.clone(),
        stop: agent.stop.clone(),
    };
    tokio::spawn(run(controllers, context))
}

fn reports_running(observed: &wire::Observed) -> bool {
    observed.instances.iter().any(|instance| instance.uid == INSTANCE.to_string() && instance.running)
}

#[tokio::test]
async fn desired_state_is_applied_and_reported() {
    let (host, mut controller) = (TestHost::new(), MockController::start(None).await);
    controller.push(desired(1, true));
    let agent = host.agent("boot-1");
    let session = dial(&host, &agent, &[&controller.address]);
    let hello = controller.hello().await;
    assert_eq!((hello.host.as_str(), hello.boot_id.as_str(), hello.ledger), ("host-1", "boot-1", None));
    assert_eq!(hello.virtualization.unwrap().acceleration(), wire::Acceleration::Emulation);
    assert_eq!(controller.caller(), Some(rempart_mutual_tls::Identity::Host("host-1".into())));
    controller.reported(reports_running).await;
    // Changes and unexpected domains follow on the same stream.
    controller.push(desired(2, false));
    controller
        .reported(|observed| {
            observed.instances.iter().any(|instance| {
                !instance.running
                    && instance.power_generation == 2
                    && instance.off_cause() == wire::PowerOffCause::Requested
            })
        })
        .await;
    let foreign = Uuid::from_u128(0xf);
    host.hypervisor.add_foreign(foreign);
    let unexpected = |observed: &wire::Observed| observed.unexpected.clone().unwrap_or_default().domains;
    controller.reported(|observed| unexpected(observed).iter().any(|d| d.uuid == foreign.to_string())).await;
    agent.end().await;
    session.await.unwrap();
}

#[tokio::test]
async fn silent_leader_is_left_for_one_of_a_later_term() {
    let host = TestHost::new();
    let (mut isolated, mut elected) = (MockController::start(None).await, MockController::start(None).await);
    let agent = host.agent("boot-1");
    let _session = dial(&host, &agent, &[&isolated.address, &elected.address]);
    isolated.reported(|observed| observed.hypervisor.is_some()).await;
    elected.term.store(2, std::sync::atomic::Ordering::Relaxed);
    assert_eq!(elected.hello().await.host, "host-1");
}

#[tokio::test]
async fn lone_volume_is_still_reported() {
    let (host, mut controller) = (TestHost::new(), MockController::start(None).await);
    let agent = host.agent("boot-1");
    let _session = dial(&host, &agent, &[&controller.address]);
    controller.hello().await;
    // Otherwise it might be part of the first report, which waits for nothing.
    controller.reported(|observed| observed.hypervisor.is_some()).await;
    let mut volume_only = desired(1, true);
    volume_only.instances.clear();
    controller.push(volume_only);
    controller.reported(|observed| observed.volumes.iter().any(|v| v.uid == VOLUME.to_string())).await;
}

#[tokio::test]
async fn reconnect_sends_a_full_report() {
    let (host, mut controller) = (TestHost::new(), MockController::start(None).await);
    controller.push(desired(1, true));
    let agent = host.agent("boot-1");
    let _session = dial(&host, &agent, &[&controller.address]);
    controller.reported(reports_running).await;
    let address = controller.address.clone();
    controller.end().await;
    host.hypervisor.go_off(INSTANCE, crate::vm::OffCause::Shutdown);
    agent.wait_for(|seen| !seen.instances[&INSTANCE].running).await;
    let mut controller = MockController::start_at(&address, None).await;
    let hello = controller.hello().await;
    assert_eq!(hello.ledger.unwrap().applied_index, 1);
    controller
        .reported(|observed| {
            let guest_is_off = |i: &wire::InstanceObserved| i.off_cause() == wire::PowerOffCause::Guest;
            observed.instances.iter().any(guest_is_off)
                && observed.volumes.iter().any(|v| v.uid == VOLUME.to_string())
                && observed.hypervisor.is_some()
        })
        .await;
}

#[tokio::test]
async fn follower_redirects_to_the_leader() {
    let (host, mut leader) = (TestHost::new(), MockController::start(None).await);
    let mut follower = MockController::start(Some(leader.address.clone())).await;
    leader.push(desired(1, true));
    let agent = host.agent("boot-1");
    let _session = dial(&host, &agent, &[&follower.address]);
    follower.hello().await;
    leader.hello().await;
    leader.reported(reports_running).await;
}

#[tokio::test]
async fn stale_state_is_refused_and_another_controller_tried() {
    let (host, mut stale, mut fresh) =
        (TestHost::new(), MockController::start(None).await, MockController::start(None).await);
    fresh.push(desired(5, true));
    let agent = host.agent("boot-1");
    let session = dial(&host, &agent, &[&fresh.address, &stale.address]);
    fresh.reported(reports_running).await;
    stale.push(desired(4, false));
    fresh.end().await;
    stale.hello().await;
    // It leaves the stale one by itself and comes again; the guest was not touched.
    stale.hello().await;
    assert_eq!((host.hypervisor.presses(), host.hypervisor.starts()), (0, 1));
    agent.end().await;
    session.await.unwrap();
}

/// A controller from before a restore, whose log is much longer by now, and which ignores the host's stamp.
#[tokio::test]
async fn pre_restore_controller_is_refused_and_the_restored_one_accepted() {
    let with_incarnation = |incarnation: u64, mut desired: wire::Desired| {
        desired.stamp.as_mut().unwrap().incarnation = incarnation;
        desired
    };
    let (host, mut former, mut restored) =
        (TestHost::new(), MockController::start(None).await, MockController::start(None).await);
    restored.push(with_incarnation(2, desired(5, true)));
    let agent = host.agent("boot-1");
    let session = dial(&host, &agent, &[&restored.address, &former.address]);
    restored.reported(reports_running).await;
    let mut removal = with_incarnation(1, desired(1000, false));
    removal.instances[0].presence = wire::Presence::Absent.into();
    removal.volumes[0].presence = wire::Presence::Absent.into();
    former.push(removal);
    let address = restored.address.clone();
    restored.end().await;
    former.hello().await;
    // Its desired state from the first session was refused before the next session begins.
    let held = former.hello().await.ledger.unwrap();
    assert_eq!((held.incarnation, held.applied_index), (2, 5));
    assert_eq!((host.hypervisor.presses(), host.hypervisor.starts()), (0, 1));
    let mut restored = MockController::start_at(&address, None).await;
    restored.push(with_incarnation(2, desired(6, false)));
    restored.reported(|observed| observed.instances.iter().any(|instance| !instance.running)).await;
    agent.end().await;
    session.await.unwrap();
}

#[tokio::test]
async fn silent_controller_is_detected_within_seconds() {
    let (host, mut controller) = (TestHost::new(), MockController::start(None).await);
    let wire = controller::FaultyLink::to(&controller.address).await;
    let agent = host.agent("boot-1");
    let _session = dial(&host, &agent, &[&wire.address, &controller.address]);
    controller.hello().await;
    wire.cut();
    let cut = Instant::now();
    controller.hello().await;
    assert!(cut.elapsed() < KEEPALIVE_INTERVAL + KEEPALIVE_TIMEOUT + Duration::from_secs(30));
}

#[tokio::test]
async fn late_hypervisor_triggers_a_new_hello() {
    let (host, mut controller) = (TestHost::new(), MockController::start(None).await);
    host.hypervisor.set_responding(false);
    let agent = host.agent("boot-1");
    let _session = dial(&host, &agent, &[&controller.address]);
    let hello = controller.hello().await;
    assert!(hello.virtualization.is_none() && !hello.hypervisor.unwrap().available);
    host.hypervisor.set_responding(true);
    assert!(controller.hello().await.virtualization.is_some());
}

#[tokio::test]
async fn new_ceph_daemon_lowers_the_offered_memory() {
    let (host, mut controller) = (TestHost::new(), MockController::start(None).await);
    let agent = host.agent("boot-1");
    let _session = dial(&host, &agent, &[&controller.address]);
    let before = controller.hello().await.capacity.unwrap().memory_mib;
    std::fs::create_dir_all(host.root.join("ceph-daemons/osd/ceph-0")).unwrap();
    assert_eq!(controller.hello().await.capacity.unwrap().memory_mib, before - 4096);
}

#[tokio::test]
async fn failed_survey_is_reported_and_retried() {
    let (host, mut controller) = (TestHost::new(), MockController::start(None).await);
    host.hypervisor.refuse_survey(true);
    let agent = host.agent("boot-1");
    let _session = dial(&host, &agent, &[&controller.address]);
    assert!(controller.hello().await.virtualization.is_none());
    let reports_cause = |observed: &wire::Observed| {
        observed.hypervisor.as_ref().is_some_and(|health| !health.available && !health.reason.is_empty())
    };
    controller.reported(reports_cause).await;
    // Nothing else happens on the host.
    host.hypervisor.refuse_survey(false);
    assert!(controller.hello().await.virtualization.is_some());
}

#[test]
fn reconnects_back_off() {
    let (mut pace, short) = (Backoff::default(), Duration::from_millis(1));
    let lost = SessionEnd::Lost(String::new());
    let pauses: Vec<Duration> = (0..20).map(|_| pace.after(&lost, short, 255)).collect();
    assert_eq!(pauses[0], Duration::from_millis(200));
    assert_eq!(pauses[19], Duration::from_secs(10));
    assert!(pauses.is_sorted());
    assert_eq!(
        pace.after(&lost, Duration::from_secs(60), 0),
        Duration::from_millis(100),
        "a lasting session"
    );
    let elsewhere = SessionEnd::NotLeader(Some("x".into()));
    let circle: Vec<Duration> = (0..9).map(|_| pace.after(&elsewhere, short, 0)).collect();
    assert!(circle[8] > Duration::from_secs(1), "two followers that name each other: {circle:?}");
}
