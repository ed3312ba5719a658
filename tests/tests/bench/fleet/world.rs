//! An in-process `State` and the log entries that build it.

use rempart_api::fleet::HostReport;
use rempart_api::{Kind, StringMap, Timestamp, Urn};
use rempart_model::{Command, ENVELOPE_FORMAT, Envelope, FoundCommand, HostSeen, PutCommand, Spec, State};
use serde_json::{Value, json};
use uuid::Uuid;

/// Returns the zone of host `number` and of the resources meant for it.
pub(crate) fn zone(number: usize) -> &'static str {
    if number.is_multiple_of(2) { "a" } else { "b" }
}

/// A `State` and its log index.
pub(crate) struct World {
    pub(crate) state: State,
    index: u64,
}

impl World {
    /// A founded region without hosts, and workspace `w` of tenant `t`.
    pub(crate) fn new() -> World {
        let mut world = World { state: State::default(), index: 0 };
        let mut catalogue = vec![
            put(Urn::global(Kind::Tenant, "public"), &json!({"owners": ["operator"]})),
            put(
                Urn::in_tenant(Kind::StorageSku, "public", "s0"),
                &json!({"iops": 100, "type": "remote-durable", "minVolumeSize": 1}),
            ),
        ];
        for (name, vcpus, ram_gib) in [("small", 1, 1), ("medium", 8, 32), ("large", 32, 256)] {
            let urn = Urn::in_tenant(Kind::InstanceSku, "public", name);
            catalogue.push(put(urn, &json!({"vCPU": vcpus, "ram": ram_gib})));
        }
        let zones = vec!["a".to_owned(), "b".to_owned()];
        let founding = FoundCommand {
            cluster_id: Uuid::now_v7(),
            region: "r".into(),
            zones,
            catalogue,
            version: Some(rempart_model::ClusterVersion::NEWEST),
        };
        world.apply(Command::Found(founding));
        world.put(Urn::global(Kind::Tenant, "t"), &json!({"owners": ["alice"]}));
        world.put(Urn::in_tenant(Kind::Workspace, "t", "w"), &json!({}));
        world
    }

    /// Adds a host with the capacity in `report`.
    pub(crate) fn host(&mut self, number: usize, report: HostReport) {
        self.apply(Command::HostSeen(Box::new(HostSeen {
            host: format!("h{number}"),
            uid: Uuid::now_v7(),
            zone: zone(number).to_owned(),
            report,
            at: Some(Timestamp::from_unix_ms(1)),
            key_sha256: None,
            traits: Default::default(),
        })));
    }

    pub(crate) fn put(&mut self, urn: Urn, spec: &Value) {
        let put = put(urn, spec);
        self.apply(Command::Put(Box::new(put)));
    }

    /// Builds the next log entry.
    pub(crate) fn entry(&mut self, command: Command) -> Envelope {
        self.index += 1;
        Envelope {
            format: ENVELOPE_FORMAT,
            request_id: Uuid::now_v7(),
            actor: "system".to_owned(),
            trace: None,
            address: None,
            time: Timestamp::from_unix_ms(i64::try_from(self.index).expect("few")),
            command,
        }
    }

    /// Applies the entry that was made last.
    pub(crate) fn take(&mut self, envelope: &Envelope) {
        self.state.apply(self.index, envelope).outcome.expect("it is taken");
    }

    fn apply(&mut self, command: Command) {
        let envelope = self.entry(command);
        self.take(&envelope);
    }
}

pub(crate) fn put(urn: Urn, spec: &Value) -> PutCommand {
    PutCommand {
        spec: Spec::parse(urn.kind(), spec).expect("a spec"),
        urn,
        if_unmodified_since: None,
        labels: StringMap::new(),
        annotations: StringMap::new(),
        extensions: StringMap::new(),
        uid: Uuid::now_v7(),
        host: None,
    }
}
