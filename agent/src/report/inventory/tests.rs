use super::*;
use crate::desired::Stamp;
use crate::ledger::power::PowerStep;
use crate::ledger::{InstanceRecord, LedgerSnapshot, VolumeRecord};
use crate::plan::tests::{INSTANCE, VOLUME, record, settled, stamp, volume};
use crate::vm::{Domain, OffCause};
use crate::world::ObservedHost;
use std::sync::Arc;

const STRAY: Uuid = Uuid::from_u128(77);

/// A host with one guest, as its ledger has it, and a volume of which its ledger knows nothing.
struct Fixture {
    ledger: LedgerSnapshot,
    world: ObservedHost,
    orphans: Option<Vec<wire::Orphan>>,
}

fn fixture() -> Fixture {
    let mut ledger = LedgerSnapshot::default();
    ledger.inventory_stamp = Some(Stamp { incarnation: 2, ..stamp() });
    ledger.volumes.insert(
        VOLUME,
        Arc::new(VolumeRecord { stamp: stamp(), listed: true, restored: None, volume: volume() }),
    );
    ledger.put_instance(InstanceRecord { listed: false, ..record() });
    ledger.power.insert(INSTANCE, settled());
    let domain = Domain {
        uuid: INSTANCE,
        name: "x".into(),
        running: true,
        paused: false,
        full_disks: Vec::new(),
        off_cause: None,
        definition: Some("d".into()),
        attached: Default::default(),
    };
    let domains = Some([(INSTANCE, domain)].into());
    let stray =
        wire::Orphan { uid: STRAY.to_string(), parts: vec![Part::Volume.into()], ..Default::default() };
    Fixture {
        ledger,
        world: ObservedHost { boot_id: "boot".into(), domains, ..ObservedHost::default() },
        orphans: Some(vec![stray]),
    }
}

impl Fixture {
    fn inventory(&self) -> Option<wire::Everything> {
        super::collect(ReportSources {
            scope: &crate::report::scope::RoundScope::Everything,
            ledger: &self.ledger,
            world: &self.world,
            plans: &BTreeMap::new(),
            failures: &BTreeMap::new(),
            hypervisor: &wire::HypervisorHealth::default(),
            orphans: self.orphans.as_ref(),
        })
    }

    fn item(&self, uid: Uuid) -> wire::Thing {
        let items = self.inventory().expect("it was asked for").things;
        items.into_iter().find(|item| item.uid == uid.to_string()).expect("it is told")
    }

    fn domain(&mut self) -> &mut Domain {
        self.world.domains.as_mut().unwrap().get_mut(&INSTANCE).unwrap()
    }
}

#[test]
fn inventory_covers_host_and_ledger_under_the_requested_stamp() {
    let scene = fixture();
    let inventory = scene.inventory().unwrap();
    assert_eq!(inventory.ledger.unwrap().incarnation, 2);
    assert_eq!(inventory.things.len(), 3);
    let guest = scene.item(INSTANCE);
    assert!(guest.here && guest.running && !guest.going, "{guest:?}");
    let lost = scene.item(VOLUME);
    assert!(!lost.here && !lost.going, "its file is not there: {lost:?}");
    assert!(scene.item(STRAY).here);
}

#[test]
fn inventory_omits_objects_that_have_left_the_host() {
    let mut scene = fixture();
    scene.ledger.volumes.get_mut(&VOLUME).map(Arc::make_mut).unwrap().listed = false;
    scene.world.domains = Some(BTreeMap::new());
    let items = scene.inventory().unwrap().things;
    assert_eq!(Vec::from_iter(items.into_iter().map(|item| item.uid)), [STRAY.to_string()]);
}

#[test]
fn inventory_requires_a_request_and_an_observation() {
    let mut unasked = fixture();
    unasked.ledger.inventory_stamp = None;
    let mut silent = fixture();
    silent.world.domains = None;
    let mut early = fixture();
    early.orphans = None;
    for scene in [unasked, silent, early] {
        assert_eq!(scene.inventory(), None);
    }
}

#[test]
fn inventory_includes_a_known_power_off_cause() {
    let mut scene = fixture();
    let domain = scene.domain();
    (domain.running, domain.off_cause) = (false, Some(OffCause::Shutdown));
    assert_eq!(scene.item(INSTANCE).off_cause(), wire::PowerOffCause::Guest);
    // Without this cause, a controller would start the guest again.
    scene.ledger.power.get_mut(&INSTANCE).unwrap().step = PowerStep::Started;
    assert_eq!(scene.item(INSTANCE).off_cause(), wire::PowerOffCause::Guest, "its start is not settled yet");
    scene.ledger.power.get_mut(&INSTANCE).unwrap().boot_id = "before".into();
    assert_eq!(
        scene.item(INSTANCE).off_cause(),
        wire::PowerOffCause::Unspecified,
        "it is to be started again"
    );
    let power = scene.ledger.power.get_mut(&INSTANCE).unwrap();
    (power.step, power.boot_id) = (PowerStep::Settled, scene.world.boot_id.clone());
    scene.domain().off_cause = None;
    assert_eq!(scene.item(INSTANCE).off_cause(), wire::PowerOffCause::Unspecified);
    let record = Arc::make_mut(scene.ledger.instances.get_mut(&INSTANCE).unwrap());
    record.instance.power.on = false;
    assert_eq!(scene.item(INSTANCE).off_cause(), wire::PowerOffCause::Requested);
    let record = Arc::make_mut(scene.ledger.instances.get_mut(&INSTANCE).unwrap());
    record.instance.presence = Presence::Absent;
    assert!(scene.item(INSTANCE).going);
}
