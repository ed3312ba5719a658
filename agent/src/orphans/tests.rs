use super::*;
use crate::desired::wire::Desired;
use crate::disk::image::ImageStore;
use crate::disk::saved_variables::{SavePoint, SavedVariables};
use crate::disk::simulated::SimulatedDisks;
use crate::layout::DataDir;
use crate::plan::tests::{INSTANCE, VOLUME, stamp};
use crate::reconcile::tests::TestHost;
use crate::report::Observation;
use crate::vm::simulated::{GuestBehaviour, SimulatedHypervisor};

const STRAY: Uuid = Uuid::from_u128(0x5);

fn domain(uuid: Uuid, running: bool, definition: Option<&str>) -> Domain {
    let definition = definition.map(str::to_owned);
    Domain {
        uuid,
        name: "stray".into(),
        running,
        paused: false,
        full_disks: Vec::new(),
        off_cause: None,
        definition,
        attached: Default::default(),
    }
}

/// An agent's directories, a hypervisor, and a ledger that knows nothing.
struct Fixture {
    _temp: tempfile::TempDir,
    host: HostContext,
    hypervisor: SimulatedHypervisor,
    ledger: LedgerSnapshot,
}

impl Fixture {
    fn new() -> Fixture {
        let temp = tempfile::tempdir().unwrap();
        let data = DataDir::new(temp.path().join("data"));
        drop(data.prepare().unwrap());
        let images = ImageStore::new(temp.path().join("images"), data.image_records_dir());
        let host = HostContext { boot_id: "boot".into(), data, images };
        let hypervisor = SimulatedHypervisor::new(GuestBehaviour::default());
        Fixture { _temp: temp, host, hypervisor, ledger: LedgerSnapshot::default() }
    }

    fn disks(&self) -> SimulatedDisks {
        SimulatedDisks::new(self.host.data.clone(), self.host.images.clone())
    }

    /// Creates files for `uid` in every directory.
    fn create_leftovers(&self, uid: Uuid) {
        let data = &self.host.data;
        fs::write(data.volume_file(uid), "disk").unwrap();
        fs::write(data.seed_file(uid), "seed").unwrap();
        fs::create_dir(data.run_dir(uid)).unwrap();
        fs::write(data.run_dir(uid).join("nvram.fd"), "variables").unwrap();
        fs::write(data.capture_file(uid, Uuid::from_u128(9)), "copy").unwrap();
    }

    fn scan(&self) -> Vec<wire::Orphan> {
        let (world, error) =
            ObservedHost::observe("boot", &self.ledger, true, &self.hypervisor, &self.disks());
        assert!(error.is_none(), "{error:?}");
        scan_and_execute(&self.host, &self.ledger, &world, &self.hypervisor, &BTreeSet::new()).unwrap()
    }

    fn order(&mut self, order: OrphanOrder) {
        self.ledger.orders = [(STRAY, order)].into();
    }
}

fn parts(found: &[wire::Orphan]) -> Vec<Part> {
    assert_eq!(found.len(), 1, "{found:?}");
    found[0].parts().collect()
}

fn left(observed: &Observation) -> &[wire::Orphan] {
    observed.orphans.as_deref().unwrap_or_default()
}

const ALL: [Part; 5] = [Part::Domain, Part::Volume, Part::Seed, Part::GuestDirectory, Part::Capture];

#[test]
fn orphans_are_reported_and_untouched_until_quarantined() {
    let mut fixture = Fixture::new();
    fixture.create_leftovers(STRAY);
    fixture.hypervisor.add_foreign(domain(STRAY, false, Some("d")));
    SavedVariables::of(&fixture.host.data.volume_file(STRAY))
        .write(SavePoint::Initial, Some("saved"))
        .unwrap();
    // Names that the agent would not generate are ignored.
    fs::write(fixture.host.data.volumes_dir().join("notes.qcow2"), "").unwrap();
    fs::write(fixture.host.data.volumes_dir().join(format!("{}.qcow2", STRAY.simple())), "").unwrap();
    for _ in 0..2 {
        let found = fixture.scan();
        assert_eq!(parts(&found), ALL);
        assert!(found[0].bytes >= 4 * 512 && !found[0].running, "{found:?}");
    }
    fixture.order(OrphanOrder::Remove);
    assert_eq!(parts(&fixture.scan()), ALL, "nothing was moved aside");
    fixture.order(OrphanOrder::Quarantine);
    assert_eq!(parts(&fixture.scan()), [Part::Quarantined]);
    let quarantine_dir = fixture.host.data.quarantine_of(STRAY);
    let read = |name: &str| fs::read_to_string(quarantine_dir.join(name)).unwrap();
    assert_eq!(["volume.qcow2", "seed.img", "guest/nvram.fd"].map(read), ["disk", "seed", "variables"]);
    assert_eq!(read("volume.nvram/initial"), "saved");
    assert_eq!(read(&format!("capture.{}.qcow2", Uuid::from_u128(9))), "copy");
    assert_eq!(fixture.hypervisor.domains().unwrap(), []);
    assert_eq!(parts(&fixture.scan()), [Part::Quarantined], "once more is the same");
    // A later file does not overwrite the one already in quarantine.
    fs::write(fixture.host.data.volume_file(STRAY), "another").unwrap();
    assert_eq!(parts(&fixture.scan()), [Part::Quarantined]);
    assert_eq!(["volume.qcow2", "volume.qcow2.2"].map(read), ["disk", "another"]);
    fixture.order(OrphanOrder::Remove);
    assert_eq!(fixture.scan(), []);
    assert!(!quarantine_dir.exists());
}

#[test]
fn running_or_foreign_domains_are_untouched() {
    for (running, definition) in [(true, Some("d")), (false, None)] {
        let mut fixture = Fixture::new();
        fixture.create_leftovers(STRAY);
        fixture.hypervisor.add_foreign(domain(STRAY, running, definition));
        fixture.order(OrphanOrder::Quarantine);
        let found = fixture.scan();
        assert!(!found[0].trouble.is_empty(), "{found:?}");
        assert!(
            fixture.host.data.volume_file(STRAY).exists() && !fixture.host.data.quarantine_of(STRAY).exists()
        );
        assert_eq!(fixture.hypervisor.domains().unwrap().len(), 1);
    }
}

#[test]
fn files_open_in_a_running_guest_are_not_moved_or_removed() {
    let mut fixture = Fixture::new();
    let (data, guest) = (fixture.host.data.clone(), Uuid::from_u128(0x6));
    fs::write(data.volume_file(STRAY), "disk").unwrap();
    let disk = vec![data.volume_file(STRAY)];
    fixture.hypervisor.add_foreign_on(domain(guest, true, Some("d")), disk.clone());
    let of_disk =
        |found: &[wire::Orphan]| found.iter().find(|left| left.uid == STRAY.to_string()).cloned().unwrap();
    let found = of_disk(&fixture.scan());
    assert!(found.running && found.trouble.contains("running domain stray"), "{found:?}");
    for order in [OrphanOrder::Quarantine, OrphanOrder::Remove] {
        fixture.order(order);
        let found = of_disk(&fixture.scan());
        assert!(found.trouble.contains("adopt that guest, or shut it down"), "{found:?}");
        assert_eq!(fs::read_to_string(data.volume_file(STRAY)).unwrap(), "disk");
    }

    // Off, it can be moved aside; a guest that was started before that still has it.
    fixture.hypervisor.end(guest, crate::vm::OffCause::Shutdown);
    fixture.order(OrphanOrder::Quarantine);
    assert_eq!(of_disk(&fixture.scan()).parts().collect::<Vec<_>>(), [Part::Quarantined]);
    fixture.hypervisor.add_foreign_on(domain(guest, true, Some("d")), disk);
    fixture.order(OrphanOrder::Remove);
    assert!(!of_disk(&fixture.scan()).trouble.is_empty());
    assert!(data.quarantine_of(STRAY).join(QUARANTINED_VOLUME).exists());
}

#[test]
fn objects_with_steps_in_progress_are_not_orphans() {
    let fixture = Fixture::new();
    fixture.create_leftovers(STRAY);
    let (world, _) =
        ObservedHost::observe("boot", &fixture.ledger, true, &fixture.hypervisor, &fixture.disks());
    let found =
        scan_and_execute(&fixture.host, &fixture.ledger, &world, &fixture.hypervisor, &[STRAY].into())
            .unwrap();
    assert_eq!(found, []);
}

#[tokio::test]
async fn agent_reports_orphans_and_executes_orders() {
    let host = TestHost::new();
    let agent = host.agent("boot-1");
    let desired = |orders: Option<BTreeMap<Uuid, OrphanOrder>>| Desired {
        migrations: None,
        stamp: stamp(),
        is_full: true,
        volumes: vec![crate::reconcile::tests::blank_volume()],
        instances: vec![crate::plan::tests::instance()],
        networks: vec![],
        invalid: vec![],
        orders,
    };
    agent.ledger.lock().accept(desired(None)).unwrap();
    agent.notify.notify_one();
    agent
        .wait_for(|observed| observed.instances.get(&INSTANCE).is_some_and(|instance| instance.running))
        .await;
    // The controllers have forgotten the guest: it keeps running and is reported. Known objects are never touched, whatever the
    // orders.
    let orders = Some([(VOLUME, OrphanOrder::Quarantine), (INSTANCE, OrphanOrder::Quarantine)].into());
    agent.ledger.lock().accept(desired(orders.clone())).unwrap();
    agent.notify.notify_one();
    // A new order forces a scan.
    let another = Some([(STRAY, OrphanOrder::Remove)].into());
    agent.ledger.lock().accept(Desired { volumes: vec![], instances: vec![], ..desired(another) }).unwrap();
    agent.notify.notify_one();
    let observed = agent.wait_for(|observed| left(observed).len() == 2).await;
    assert_eq!(parts(&left(&observed)[..1]), [Part::Volume]);
    assert!(left(&observed)[1].running, "{observed:?}");
    agent.ledger.lock().accept(Desired { volumes: vec![], instances: vec![], ..desired(orders) }).unwrap();
    agent.notify.notify_one();
    let is_reported =
        |observed: &Observation| left(observed).iter().all(|left| left.trouble.contains("adopt"));
    let observed = agent.wait_for(is_reported).await;
    assert_eq!(parts(&left(&observed)[..1]), [Part::Volume], "the disk of a guest that runs: {observed:?}");
    assert!(host.volume_file().exists());
    assert!(host.hypervisor.domain(INSTANCE).is_some_and(|domain| domain.running), "a guest is not killed");
    agent.end().await;
}
