use super::*;
use crate::backups::Backups;
use crate::desired::wire::Desired;
use crate::desired::{Blob, Digest, ImageFormat, Power};
use crate::disk::fetch::ImageSource;
use crate::disk::fetch::tests::MockBlobService;
use crate::disk::image::ImageStore;
use crate::disk::local::LocalDisks;
use crate::layout::{DataDir, DataDirLock};
use crate::ledger::power::SelfStopCause;
use crate::ledger::{Ledger, SharedLedger};
use crate::plan::tests::{INSTANCE, VOLUME, instance, stamp, volume};
use crate::stop::{StopSender, StopSignal};
use crate::vm::OffCause;
use crate::world::HostContext;
use rempart_proto::agent::v1 as wire;
use sha2::{Digest as _, Sha256};
use std::path::{Path, PathBuf};
use tokio::task::JoinHandle;

mod pool;
pub(crate) mod test_hypervisor;
mod tpm;
mod uefi_variables;

use test_hypervisor::TestHypervisor;

pub(super) const TIMEOUT: Duration = Duration::from_secs(10);
/// Longer than any test runs, so every observed round results from a wake-up.
const POLL_INTERVAL: Duration = Duration::from_secs(3600);

/// A host with a real data directory, real qemu-img and a hypervisor on stage, which outlives the agents on it.
pub(crate) struct TestHost {
    _temp: tempfile::TempDir,
    pub(crate) root: PathBuf,
    pub(crate) hypervisor: Arc<TestHypervisor>,
    /// Addresses of the controllers.
    controllers: Vec<String>,
}

/// One run of the agent's core.
pub(crate) struct TestAgent {
    pub(crate) ledger: SharedLedger,
    pub(crate) notify: Arc<Notify>,
    pub(crate) observations: Observations,
    pub(crate) stop: StopSignal,
    stopper: StopSender,
    task: JoinHandle<()>,
    _lock: DataDirLock,
}

impl TestHost {
    pub(crate) fn new() -> Self {
        let temp = tempfile::tempdir().unwrap();
        let root = temp.path().to_path_buf();
        Self { _temp: temp, root, hypervisor: TestHypervisor::new(), controllers: Vec::new() }
    }

    pub(crate) fn agent(&self, boot_id: &str) -> TestAgent {
        let (core, mut agent) = self.core(boot_id);
        agent.task = tokio::spawn(core.run(agent.stop.clone()));
        agent
    }

    /// An agent whose core does not run.
    pub(super) fn core(&self, boot_id: &str) -> (Reconciler, TestAgent) {
        let data = DataDir::new(self.root.join("data"));
        let lock = data.prepare().unwrap();
        let images = ImageStore::new(self.root.join("images"), data.image_records_dir());
        let ledger = SharedLedger::new(Ledger::open(&data.ledger_dir()).unwrap());
        let host = HostContext { boot_id: boot_id.into(), data, images };
        let (stopper, stop) = StopSender::new();
        let controllers = crate::identity::tests::controllers(self.controllers.clone());
        let volumes = crate::disk::volumes::Volumes::new(host.data.clone(), ledger.keys().clone());
        let backups = Backups::new(controllers.clone(), volumes.clone(), 1, 0, stop.clone());
        let source = ImageSource::new(controllers, stop.clone());
        let disks = Arc::new(LocalDisks {
            volumes,
            images: host.images.clone(),
            source,
            backups: Arc::new(backups),
            offered_mib: None,
        });
        let executor = Executor {
            host,
            hypervisor: self.hypervisor.clone(),
            disks,
            image_grace: Duration::from_secs(3600),
            ledger: ledger.clone(),
            networks: None,
            gpus: Default::default(),
            services: Default::default(),
            uploads: Default::default(),
        };
        let (core, notify, observations) = Reconciler::new(executor, POLL_INTERVAL);
        let task = tokio::spawn(async {});
        (core, TestAgent { ledger, notify, observations, stop, stopper, task, _lock: lock })
    }

    /// A raw image of these bytes as it would be declared, and where its file would be.
    fn image(&self, content: &[u8]) -> (Blob, PathBuf) {
        let images = self.root.join("images");
        std::fs::create_dir(&images).unwrap();
        let sha256 = Digest::parse(&hex::encode(Sha256::digest(content))).unwrap();
        let file = images.join(format!("{sha256}.raw"));
        let (format, size_bytes) = (ImageFormat::Raw, content.len() as u64);
        (Blob { sha256, format, size_bytes, virtual_size_bytes: size_bytes }, file)
    }

    pub(crate) fn volume_file(&self) -> PathBuf {
        DataDir::new(self.root.join("data")).volume_file(VOLUME)
    }
}

impl TestAgent {
    /// Desires a blank volume and an instance on it, with changes.
    fn want(&self, change: impl FnOnce(&mut Desired)) {
        let mut desired = Desired {
            migrations: None,
            stamp: stamp(),
            is_full: true,
            volumes: vec![blank_volume()],
            instances: vec![instance()],
            networks: vec![],
            invalid: vec![],
            orders: None,
        };
        change(&mut desired);
        self.ledger.lock().accept(desired).unwrap();
        self.notify.notify_one();
    }

    /// Waits for an observation.
    pub(crate) async fn wait_for(&self, expected: impl Fn(&Observation) -> bool) -> Arc<Observation> {
        let mut observations = self.observations.clone();
        let observed = observations.wait_for(|observed| observed.as_deref().is_some_and(&expected));
        let observed = tokio::time::timeout(TIMEOUT, observed).await.expect("never seen");
        observed.unwrap().clone().unwrap()
    }

    async fn wait_for_running(&self, running: bool, generation: u64) {
        self.wait_for(|observed| {
            let instance = observed.instances.get(&INSTANCE);
            instance.is_some_and(|i| i.running == running && i.power_generation == generation)
        })
        .await;
    }

    /// Ends as on SIGTERM.
    pub(crate) async fn end(self) {
        self.stopper.stop();
        self.task.await.unwrap();
    }

    /// Ends as on SIGKILL, as far as the core goes.
    async fn die(self) {
        self.task.abort();
        let _ = self.task.await;
    }
}

pub(crate) fn blank_volume() -> crate::desired::Volume {
    crate::desired::Volume { source: None, size_bytes: 8 << 20, ..volume() }
}

fn set_power(on: bool, generation: u64, restart: bool) -> impl FnOnce(&mut Desired) {
    move |desired| desired.instances[0].power = Power { on, generation, restart }
}

fn volume_failure(observation: &Observation) -> Option<&str> {
    Some(observation.volumes.get(&VOLUME)?.failure.as_ref()?.reason.as_str())
}

fn failure_of(observation: &Observation) -> Option<&str> {
    Some(observation.instances.get(&INSTANCE)?.failure.as_ref()?.reason.as_str())
}

#[tokio::test]
async fn instance_is_created_started_and_deleted() {
    let host = TestHost::new();
    let agent = host.agent("boot-1");
    agent.want(|_| {});
    agent.wait_for_running(true, 1).await;
    assert!(host.volume_file().is_file());
    agent.want(|desired| {
        desired.instances[0].presence = Presence::Absent;
        desired.volumes[0].presence = Presence::Absent;
    });
    let absent = wire::Presence::Absent as i32;
    agent
        .wait_for(|observed| {
            observed.instances.get(&INSTANCE).is_some_and(|i| i.presence == absent)
                && observed.volumes.get(&VOLUME).is_some_and(|v| v.presence == absent)
        })
        .await;
    assert!(!host.volume_file().exists());
    assert!(host.hypervisor.domain(INSTANCE).is_none());
    agent.want(|desired| (desired.volumes, desired.instances) = (vec![], vec![]));
    agent.wait_for(|observed| observed.instances.is_empty() && observed.volumes.is_empty()).await;
    let left = |directory: &str| std::fs::read_dir(host.root.join("data").join(directory)).unwrap().count();
    assert_eq!(["seeds", "guests"].map(left), [0; 2]);
    let ledger = crate::ledger::LedgerSnapshot::read(&host.root.join("data/ledger")).unwrap();
    assert!(ledger.volumes.is_empty() && ledger.instances.is_empty() && ledger.power.is_empty());
    agent.end().await;
}

#[tokio::test]
async fn guest_survives_an_agent_restart_and_starts_once() {
    let host = TestHost::new();
    let agent = host.agent("boot-1");
    agent.want(|_| {});
    agent.wait_for_running(true, 1).await;
    agent.die().await;
    let agent = host.agent("boot-1");
    agent.wait_for_running(true, 1).await;
    assert_eq!(host.hypervisor.starts(), 1);
    agent.end().await;
    // The host went down and came up: no controller is needed for the guest to come back.
    host.hypervisor.go_off(INSTANCE, OffCause::Destroyed);
    let agent = host.agent("boot-2");
    agent.wait_for_running(true, 1).await;
    assert_eq!(host.hypervisor.starts(), 2);
}

#[tokio::test]
async fn guest_shut_down_unobserved_stays_off_across_a_reboot() {
    let host = TestHost::new();
    let agent = host.agent("boot-1");
    agent.want(|_| {});
    agent.wait_for_running(true, 1).await;
    agent.end().await;
    host.hypervisor.go_off(INSTANCE, OffCause::Shutdown);
    for boot in ["boot-1", "boot-2"] {
        let agent = host.agent(boot);
        let observed =
            agent.wait_for(|observed| observed.instances.get(&INSTANCE).is_some_and(|i| !i.running)).await;
        assert_eq!(observed.instances[&INSTANCE].off_cause(), wire::PowerOffCause::Guest, "{boot}");
        agent.end().await;
        assert_eq!(host.hypervisor.starts(), 1, "{boot}");
    }
}

#[tokio::test]
async fn self_stop_is_durable_although_its_step_cannot_run() {
    for (cause, claim, expected) in [
        (OffCause::Shutdown, Claim::Volume(VOLUME), Some(SelfStopCause::ByGuest)),
        (OffCause::Crashed, Claim::Volume(VOLUME), Some(SelfStopCause::Crashed)),
        (OffCause::HostShutdown { over: false }, Claim::Volume(VOLUME), None),
        // A running step of the instance may have outdated the observation.
        (OffCause::Shutdown, Claim::Instance(INSTANCE), None),
    ] {
        let host = TestHost::new();
        let agent = host.agent("boot-1");
        agent.want(|_| {});
        agent.wait_for_running(true, 1).await;
        agent.end().await;
        host.hypervisor.go_off(INSTANCE, cause);
        let (mut core, _agent) = host.core("boot-1");
        core.claimed.insert(claim);
        core.round().await;
        let stored = LedgerSnapshot::read(&core.executor.host.data.ledger_dir()).unwrap();
        assert_eq!(stored.power[&INSTANCE].ended, expected, "{cause:?} with {:?}", core.claimed);
    }
}

#[tokio::test]
async fn stop_and_restart_use_the_power_button() {
    let host = TestHost::new();
    let agent = host.agent("boot-1");
    agent.want(|_| {});
    agent.wait_for_running(true, 1).await;
    agent.want(set_power(true, 2, true));
    agent.wait_for_running(true, 2).await;
    assert_eq!((host.hypervisor.starts(), host.hypervisor.presses()), (2, 1));
    agent.want(set_power(false, 3, false));
    agent.wait_for_running(false, 3).await;
    let observed = agent.wait_for(|_| true).await;
    assert_eq!(observed.instances[&INSTANCE].off_cause(), wire::PowerOffCause::Requested);
}

#[tokio::test]
async fn failed_start_is_retried_with_backoff() {
    let host = TestHost::new();
    host.hypervisor.refuse_starts(true);
    let agent = host.agent("boot-1");
    agent.want(|_| {});
    agent.wait_for(|observed| failure_of(observed) == Some("StartFailed")).await;
    // A failed start triggers a hypervisor event, which must not shorten the backoff.
    for _ in 0..10 {
        host.hypervisor.notify();
        tokio::time::sleep(Duration::from_millis(30)).await;
    }
    assert_eq!(host.hypervisor.attempts(), 1);
    host.hypervisor.refuse_starts(false);
    agent.wait_for_running(true, 1).await;
    agent.wait_for(|observed| failure_of(observed).is_none()).await;
}

#[tokio::test]
async fn unresponsive_hypervisor_is_reported_without_guest_state() {
    let host = TestHost::new();
    let agent = host.agent("boot-1");
    agent.want(|_| {});
    agent.wait_for_running(true, 1).await;
    host.hypervisor.set_responding(false);
    let observed = agent.wait_for(|observed| !observed.hypervisor.available).await;
    assert!(observed.instances[&INSTANCE].running, "the last report is kept");
    agent.want(set_power(false, 2, false));
    host.hypervisor.set_responding(true);
    agent.wait_for(|observed| observed.hypervisor.available).await;
    agent.wait_for_running(false, 2).await;
}

#[tokio::test]
async fn missing_image_is_awaited_and_a_wrong_one_rejected() {
    let host = TestHost::new();
    let content = vec![7; 1 << 20];
    let (blob, file) = host.image(&content);
    let agent = host.agent("boot-1");
    agent.want(|desired| desired.volumes[0].source = Some(blob));
    agent.wait_for(|observed| volume_failure(observed) == Some("ImageFetchFailed")).await;
    std::fs::write(&file, vec![8; 1 << 20]).unwrap();
    agent.notify.notify_one();
    agent.wait_for(|observed| volume_failure(observed) == Some("ImageRefused")).await;
    assert!(!Path::new(&host.volume_file()).exists());
    std::fs::write(&file, content).unwrap();
    agent.wait_for_running(true, 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn corrupt_image_is_fetched_again_for_the_next_volume() {
    let mut host = TestHost::new();
    let content = vec![7; 1 << 20];
    let (blob, file) = host.image(&content);
    let mut rotten = content.clone();
    rotten[700_000] ^= 1;
    std::fs::write(&file, &rotten).unwrap();
    // The first controller's copy is rotten, too.
    let givers = [MockBlobService::new(&rotten, rotten.len()), MockBlobService::new(&content, content.len())];
    for service in &givers {
        host.controllers.push(service.start().await);
    }
    let agent = host.agent("boot-1");
    agent.want(|desired| desired.volumes[0].source = Some(blob));
    let refused = agent.wait_for(|observed| volume_failure(observed) == Some("ImageRefused")).await;
    let failure = refused.volumes[&VOLUME].failure.as_ref().unwrap();
    assert!(failure.detail.contains("digest"), "{failure:?}");
    assert!(!host.volume_file().exists());
    agent.wait_for_running(true, 1).await;
    assert_eq!(std::fs::read(&file).unwrap(), content);
    assert!(givers.iter().all(|service| service.requests.lock().unwrap().len() == 1));
    agent.wait_for(|observed| volume_failure(observed).is_none()).await;
}

/// The clock is paused, and advances only when a task waits for it.
#[tokio::test(start_paused = true)]
async fn notification_long_after_a_full_round_is_not_delayed() {
    let host = TestHost::new();
    let agent = host.agent("boot-1");
    agent.wait_for(|_| true).await;
    tokio::time::sleep(2 * FULL_ROUND_GAP).await;
    let rang = tokio::time::Instant::now();
    agent.want(|desired| (desired.is_full, desired.instances) = (false, vec![]));
    agent.wait_for(|observed| observed.volumes.contains_key(&VOLUME)).await;
    assert_eq!(rang.elapsed(), Duration::ZERO);
    agent.end().await;
}

/// Both are asked for in one message. The other way round, the copy would wait for as long as the guest runs.
#[tokio::test]
async fn capture_precedes_a_start() {
    let host = TestHost::new();
    let agent = host.agent("boot-1");
    agent.want(set_power(false, 1, false));
    agent.wait_for_running(false, 1).await;
    agent.end().await;
    let (mut core, agent) = host.core("boot-1");
    agent.want(|desired| {
        desired.volumes[0].capture = Some(Uuid::from_u128(0xd));
        set_power(true, 2, false)(desired);
    });
    core.round().await;
    assert_eq!(core.claimed, [Claim::Volume(VOLUME)].into());
}

/// The object's steps are queued, and have created nothing yet.
#[tokio::test]
async fn pending_object_is_not_reported_as_deleted() {
    let host = TestHost::new();
    let (mut core, agent) = host.core("boot-1");
    agent.want(|desired| {
        desired.volumes[0].presence = Presence::Absent;
        desired.instances[0].presence = Presence::Absent;
    });
    let absent = wire::Presence::Absent as i32;
    let reported = |agent: &TestAgent| {
        let observed = agent.observations.borrow().clone().unwrap();
        let volume = observed.volumes.get(&VOLUME).is_some_and(|volume| volume.presence == absent);
        (volume, observed.instances.get(&INSTANCE).is_some_and(|instance| instance.presence == absent))
    };
    for (claims, expected) in [
        (vec![Claim::Volume(VOLUME), Claim::Instance(INSTANCE)], (false, false)),
        (vec![Claim::Volume(VOLUME)], (false, true)),
        (vec![Claim::Captures(VOLUME)], (true, true)),
    ] {
        core.claimed = claims.into_iter().collect();
        core.schedule.request_full_round();
        core.round().await;
        assert_eq!(reported(&agent), expected, "{:?}", core.claimed);
    }
    // Nor is it forgotten, should the controllers speak of it no more.
    core.claimed = [Claim::Volume(VOLUME), Claim::Instance(INSTANCE)].into();
    agent.want(|desired| (desired.volumes, desired.instances) = (vec![], vec![]));
    core.schedule.request_full_round();
    core.round().await;
    let known = |agent: &TestAgent| {
        let ledger = agent.ledger.lock().snapshot();
        (ledger.volumes.len(), ledger.instances.len())
    };
    assert_eq!(known(&agent), (1, 1));
    core.claimed.clear();
    core.schedule.request_full_round();
    core.round().await;
    assert_eq!(known(&agent), (0, 0));
}

/// The test host's disk has free space, so a guest that keeps pausing must not keep the agent and hypervisor busy.
#[tokio::test]
async fn paused_guest_resumes_with_backoff() {
    let host = TestHost::new();
    let agent = host.agent("boot-1");
    agent.want(|_| {});
    agent.wait_for_running(true, 1).await;
    let is_paused = || host.hypervisor.domain(INSTANCE).unwrap().paused;
    host.hypervisor.fill_disk(INSTANCE);
    tokio::time::timeout(TIMEOUT, async {
        while is_paused() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    })
    .await
    .expect("it goes on");
    agent.wait_for(|observed| failure_of(observed).is_none()).await;
    host.hypervisor.fill_disk(INSTANCE);
    agent.wait_for(|observed| failure_of(observed) == Some("PausedForDiskSpace")).await;
    for _ in 0..10 {
        host.hypervisor.notify();
        tokio::time::sleep(Duration::from_millis(30)).await;
        assert!(is_paused(), "it has to wait before it is tried again");
    }
}

#[tokio::test]
async fn refused_host_starts_no_guest_until_it_is_admitted_again() {
    let host = TestHost::new();
    let agent = host.agent("boot-1");
    agent.want(|_| {});
    agent.wait_for_running(true, 1).await;
    agent.end().await;
    host.hypervisor.go_off(INSTANCE, OffCause::Destroyed);
    let (core, mut agent) = host.core("boot-2");
    agent.ledger.admission().refuse("host h1 was revoked");
    agent.task = tokio::spawn(core.run(agent.stop.clone()));
    agent.wait_for_running(false, 1).await;
    assert_eq!(host.hypervisor.attempts(), 1);
    agent.ledger.admission().desired_state_accepted(true);
    agent.wait_for_running(true, 1).await;
    agent.end().await;
}

#[tokio::test]
async fn refused_power_button_does_not_fail_a_stop() {
    let host = TestHost::new();
    let (core, _agent) = host.core("boot-1");
    host.hypervisor.refuses_presses.store(true, std::sync::atomic::Ordering::SeqCst);
    core.executor.run(&Action::PressPowerButton(INSTANCE, 2)).unwrap();
    assert_eq!(host.hypervisor.presses(), 1);
}
