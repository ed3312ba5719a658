use super::*;
use crate::desired::wire::Desired;
use crate::desired::{Disk, Instance, Power, Presence, Stamp, Volume};
use crate::disk::image::ImageStore;
use crate::disk::simulated::SimulatedDisks;
use crate::layout::DataDir;
use crate::ledger::{Ledger, Removal, SharedLedger};
use crate::plan::tests::{instance, stamp, volume};
use crate::reconcile::{Observations, Reconciler};
use crate::report::Observation;
use crate::vm::simulated::{GuestBehaviour, SimulatedHypervisor};
use crate::vm::{Domain, OffCause};
use crate::world::HostContext;
use proptest::prelude::*;
use rempart_proto::agent::v1 as wire;
use std::sync::Arc;
use uuid::Uuid;

const MIB: u64 = 1 << 20;
const PLACES: u128 = 4;

fn volume_uid(index: u128) -> Uuid {
    Uuid::from_u128(1000 + index)
}

fn instance_uid(index: u128) -> Uuid {
    Uuid::from_u128(2000 + index)
}

/// An event on a simulated host.
#[derive(Debug, Clone)]
enum Event {
    /// A volume is desired, with a size.
    Volume(u128, u64),
    /// An instance is desired, on its own volume and perhaps on another one; on or off.
    Instance(u128, Option<u128>, bool),
    /// They are desired to be gone.
    NoVolume(u128),
    NoInstance(u128),
    /// A guest ends by itself.
    GuestShutdown(u128),
    /// A third party defines or removes a domain.
    Foreign(bool),
    /// The hypervisor goes, or comes back.
    HypervisorAvailable(bool),
    /// The controllers acknowledge the reported removals.
    Acknowledged,
    /// Steps under way end, and everything that follows.
    Settle,
}

fn event() -> impl Strategy<Value = Event> {
    let index = 0..PLACES;
    prop_oneof![
        3 => (index.clone(), 1_u64..4).prop_map(|(index, size)| Event::Volume(index, size)),
        4 => (index.clone(), proptest::option::of(index.clone()), any::<bool>())
            .prop_map(|(index, other, on)| Event::Instance(index, other, on)),
        2 => index.clone().prop_map(Event::NoVolume),
        2 => index.clone().prop_map(Event::NoInstance),
        1 => index.prop_map(Event::GuestShutdown),
        1 => any::<bool>().prop_map(Event::Foreign),
        1 => any::<bool>().prop_map(Event::HypervisorAvailable),
        2 => Just(Event::Acknowledged),
        3 => Just(Event::Settle),
    ]
}

struct Fixture {
    _temp: tempfile::TempDir,
    core: Reconciler,
    ledger: SharedLedger,
    hypervisor: Arc<SimulatedHypervisor>,
    observations: Observations,
    index: u64,
}

impl Fixture {
    fn new() -> Fixture {
        let temp = tempfile::tempdir().unwrap();
        let data = DataDir::new(temp.path().join("data"));
        drop(data.prepare().unwrap());
        let images = ImageStore::new(data.images_dir(), data.image_records_dir());
        let ledger = SharedLedger::new(Ledger::open(&data.ledger_dir()).unwrap());
        let disks = Arc::new(SimulatedDisks::new(data.clone(), images.clone()));
        let hypervisor = Arc::new(SimulatedHypervisor::on(disks.clone(), GuestBehaviour::default()));
        let executor = Executor {
            host: HostContext { boot_id: "boot".into(), data, images },
            hypervisor: hypervisor.clone(),
            disks,
            image_grace: Duration::from_secs(3600),
            ledger: ledger.clone(),
            networks: None,
            gpus: Default::default(),
            services: Default::default(),
            uploads: Default::default(),
        };
        let (core, _, observations) = Reconciler::new(executor, Duration::from_secs(3600));
        Fixture { _temp: temp, core, ledger, hypervisor, observations, index: 1 }
    }

    /// Accepts a difference, as from a controller.
    fn want(&mut self, volumes: Vec<Volume>, instances: Vec<Instance>) {
        self.index += 1;
        let stamp = Stamp { applied_index: self.index, ..stamp() };
        let desired = Desired {
            migrations: None,
            stamp,
            is_full: false,
            volumes,
            instances,
            networks: vec![],
            invalid: vec![],
            orders: None,
        };
        self.ledger.lock().accept(desired).unwrap();
    }

    fn happens(&mut self, event: &Event) {
        let generation = self.index + 1;
        let held = self.ledger.lock().snapshot();
        match event {
            Event::Volume(index, size) => {
                let uid = volume_uid(*index);
                let size_bytes = size * MIB;
                self.want(vec![Volume { uid, generation, size_bytes, source: None, ..volume() }], vec![]);
            }
            Event::NoVolume(index) => {
                if let Some(record) = held.volumes.get(&volume_uid(*index)) {
                    let presence = Presence::Absent;
                    self.want(vec![Volume { generation, presence, ..record.volume.clone() }], vec![]);
                }
            }
            Event::Instance(index, other, on) => {
                let mut wanted = Instance { uid: instance_uid(*index), generation, ..instance() };
                let places = [*index].into_iter().chain(other.filter(|other| other != index));
                let disk = |(slot, index): (u32, u128)| Disk {
                    volume: volume_uid(index),
                    slot,
                    serial: format!("{index}"),
                };
                wanted.hardware.as_mut().unwrap().disks = (0..).zip(places).map(disk).collect();
                wanted.power = Power { on: *on, generation, restart: false };
                self.want(vec![], vec![wanted]);
            }
            Event::NoInstance(index) => {
                if let Some(record) = held.instances.get(&instance_uid(*index)) {
                    let presence = Presence::Absent;
                    self.want(vec![], vec![Instance { generation, presence, ..record.instance.clone() }]);
                }
            }
            Event::GuestShutdown(index) => self.hypervisor.end(instance_uid(*index), OffCause::Shutdown),
            Event::Foreign(defined) => {
                let uuid = Uuid::from_u128(7);
                if *defined {
                    // One of ours that the ledger does not know: it might use any volume.
                    let definition = Some("unknown".to_owned());
                    let name = "stranger".to_owned();
                    let domain = Domain {
                        uuid,
                        name,
                        running: false,
                        paused: false,
                        full_disks: Vec::new(),
                        off_cause: None,
                        definition,
                        attached: Default::default(),
                    };
                    self.hypervisor.add_foreign(domain);
                } else {
                    // Ignore a missing domain or an unavailable hypervisor.
                    let _ = crate::vm::Hypervisor::undefine(self.hypervisor.as_ref(), uuid);
                }
            }
            Event::HypervisorAvailable(answers) => self.hypervisor.set_outage((!answers).then_some("away")),
            Event::Acknowledged => {
                let reported = self.observations.borrow().clone().unwrap_or_default();
                let removals: Vec<Removal> = crate::report::difference(None, &reported)
                    .iter()
                    .flat_map(crate::report::removals)
                    .collect();
                self.ledger.lock().close(&removals);
            }
            Event::Settle => {}
        }
    }

    /// Runs a round and waits for the steps that it dispatches.
    async fn round(&mut self) {
        self.core.round().await;
        while !self.core.claimed.is_empty() {
            let ended = self.core.ended.recv().await.expect("crews live as long as the core");
            self.core.collect(ended);
        }
    }

    /// Runs rounds until one has nothing to observe.
    async fn settle(&mut self) {
        for _ in 0..50 {
            self.round().await;
            let quiet = self.core.schedule.dirty.is_empty() && self.core.schedule.waiting.is_empty();
            if quiet && self.ledger.lock().is_quiet() && self.hypervisor.is_quiet() {
                return;
            }
        }
        panic!("it does not come to rest: {:?}", self.core.schedule);
    }

    fn reported(&self) -> Observation {
        Observation::clone(&self.observations.borrow().clone().expect("it was looked at"))
    }
}

async fn run(events: Vec<Event>) -> Result<(), TestCaseError> {
    let mut fixture = Fixture::new();
    fixture.settle().await;
    for event in &events {
        fixture.happens(event);
        match event {
            Event::Settle => fixture.settle().await,
            _ => _ = fixture.core.round().await,
        }
    }
    // Steps that failed because the hypervisor was unavailable are retried as soon as it is back, without backoff.
    fixture.happens(&Event::HypervisorAvailable(false));
    fixture.settle().await;
    fixture.happens(&Event::HypervisorAvailable(true));
    fixture.happens(&Event::Foreign(false));
    fixture.settle().await;
    fixture.settle().await;
    let reported = fixture.reported();
    fixture.core.schedule.request_full_round();
    fixture.core.round().await;
    // The report is unchanged and no work is left, so the partial rounds missed nothing.
    prop_assert_eq!(fixture.reported(), reported);
    prop_assert!(fixture.core.claimed.is_empty());
    let ledger = fixture.ledger.lock().snapshot();
    for (uid, record) in &ledger.instances {
        let wanted = record.instance.presence == Presence::Present;
        let has_all_volumes = record.instance.volumes().all(|volume| {
            let record = ledger.volumes.get(&volume);
            record.is_some_and(|record| record.volume.presence == Presence::Present)
        });
        let reported = fixture.reported().instances.get(uid).map(|reported| reported.presence());
        if wanted && has_all_volumes {
            prop_assert!(reported.is_some(), "{uid} is wanted, and nothing is said of it");
        }
        if !wanted {
            prop_assert_eq!(reported, Some(wire::Presence::Absent));
        }
    }
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]
    #[test]
    fn incremental_rounds_leave_no_work_for_a_full_round(
        events in proptest::collection::vec(event(), 1..40)
    ) {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        runtime.block_on(run(events))?;
    }
}
