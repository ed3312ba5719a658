use rempart_api::{Kind, Phase, StringMap, Timestamp, Urn};
use rempart_model::{ENVELOPE_FORMAT, Envelope, FoundCommand, PutCommand, Spec, Step};
use serde_json::{Value, json};

use super::*;

const MINUTE: Duration = Duration::from_secs(60);

/// A State with an instance that waits for a host.
struct Fixture {
    state: State,
}

impl Fixture {
    fn new() -> Fixture {
        let mut world = Fixture { state: State::default() };
        let shared = world.command(Urn::global(Kind::Tenant, "public"), json!({"owners": ["operator"]}));
        let zones = vec!["a".to_owned()];
        let founding = FoundCommand {
            cluster_id: Uuid::from_u128(1),
            region: "eu-1".into(),
            zones,
            catalogue: vec![shared],
            version: Some(rempart_model::ClusterVersion::NEWEST),
        };
        world.apply(Command::Found(founding));
        world.put(Urn::in_tenant(Kind::InstanceSku, "public", "s"), json!({"vCPU": 1, "ram": 1}));
        let storage = json!({"iops": 1, "minVolumeSize": 1, "type": "local-durable"});
        world.put(Urn::in_tenant(Kind::StorageSku, "public", "s"), storage);
        world.put(Urn::global(Kind::Tenant, "t"), json!({"owners": ["alice"]}));
        world.put(Urn::in_tenant(Kind::Workspace, "t", "w"), json!({}));
        world.put(Urn::in_workspace(Kind::BlockStorage, "t", "w", "v"), json!({"sizeGB": 1, "skuRef": "s"}));
        world.change(json!({}));
        world
    }

    fn change(&mut self, labels: Value) {
        let spec = json!({"skuRef": "s", "zone": "a", "bootVolume": {"deviceRef": "v"}});
        let mut put = self.command(Urn::in_workspace(Kind::Instance, "t", "w", "i"), spec);
        put.labels = serde_json::from_value(labels).unwrap();
        self.apply(Command::Put(Box::new(put)));
    }

    fn command(&self, urn: Urn, spec: Value) -> PutCommand {
        PutCommand {
            spec: Spec::parse(urn.kind(), &spec).unwrap(),
            urn,
            if_unmodified_since: None,
            labels: StringMap::new(),
            annotations: StringMap::new(),
            extensions: StringMap::new(),
            uid: Uuid::from_u128(u128::from(self.state.applied_index()) + 2),
            host: None,
        }
    }

    fn put(&mut self, urn: Urn, spec: Value) {
        let put = self.command(urn, spec);
        self.apply(Command::Put(Box::new(put)));
    }

    fn apply(&mut self, command: Command) {
        let index = self.state.applied_index() + 1;
        let envelope = Envelope {
            format: ENVELOPE_FORMAT,
            request_id: Uuid::from_u128(u128::from(index) << 64),
            actor: "alice".into(),
            trace: None,
            address: None,
            time: Timestamp::from_unix_ms(1_800_000_000_000),
            command,
        };
        self.state.apply(index, &envelope).outcome.unwrap();
    }

    fn steps(&self, expired: &[ExpiredObject]) -> Vec<Step> {
        expired.iter().map(|expired| expired.step).collect()
    }
}

#[test]
fn step_past_its_deadline_is_overdue_once() {
    let mut world = Fixture::new();
    let (mut watch, start) = (DeadlineTracker::new(100), Instant::now());
    assert_eq!(watch.scan(&world.state, start), []);
    assert_eq!(watch.scan(&world.state, start + 10 * MINUTE - Duration::from_millis(1)), []);
    let expired = watch.scan(&world.state, start + 10 * MINUTE);
    assert_eq!(world.steps(&expired), [Step::AwaitingHost]);
    assert_eq!(expired[0].after_s, 600);
    assert_eq!(watch.scan(&world.state, start + 11 * MINUTE), expired, "until it is in the log");
    world.apply(Command::Expire(ExpireCommand { objects: expired }));
    assert_eq!(watch.scan(&world.state, start + 60 * MINUTE), []);
    let instance = world.state.in_flight().next().unwrap();
    assert_eq!(instance.status.state, Phase::Pending);
}

#[test]
fn request_or_new_leader_restarts_the_deadline() {
    let mut world = Fixture::new();
    let (mut watch, start) = (DeadlineTracker::new(100), Instant::now());
    watch.scan(&world.state, start);
    world.change(json!({"more": "patience"}));
    assert_eq!(watch.scan(&world.state, start + 9 * MINUTE), []);
    assert_eq!(watch.scan(&world.state, start + 18 * MINUTE), []);
    let mut next_leader = DeadlineTracker::new(100);
    assert_eq!(next_leader.scan(&world.state, start + 18 * MINUTE), []);
    assert_eq!(watch.scan(&world.state, start + 19 * MINUTE).len(), 1);
    assert_eq!(next_leader.scan(&world.state, start + 19 * MINUTE), []);
}

#[test]
fn deadlines_scale_and_deleted_objects_are_forgotten() {
    let mut world = Fixture::new();
    let (mut hasty, start) = (DeadlineTracker::new(1), Instant::now());
    hasty.scan(&world.state, start);
    assert_eq!(hasty.scan(&world.state, start + Duration::from_secs(6))[0].after_s, 6);
    let urn = Urn::in_workspace(Kind::Instance, "t", "w", "i");
    world.apply(Command::Delete(rempart_model::DeleteCommand { urn, if_unmodified_since: None }));
    assert_eq!(hasty.scan(&world.state, start + MINUTE), []);
    assert!(hasty.tracked.is_empty());
}
