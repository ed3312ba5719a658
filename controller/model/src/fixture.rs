//! A small cloud to test with.

mod endpoints;
mod gpus;
mod migrations;
mod notifications;
mod object_storage;
mod provider_networks;
pub(crate) mod specs;
#[path = "../tests/random/transcript.rs"]
mod transcript;
mod workflows;
mod worlds;

use rempart_api::action::InstanceAction;
use rempart_api::fleet::HostReport;
use rempart_api::{Kind, StringMap, Timestamp, Urn};
use serde_json::{Value, json};
use uuid::Uuid;

use crate as model;
use crate::core::answer::{Answer, Outcome};
use crate::core::command::{
    BackupCommand, BackupEvent, Command, DeleteCommand, EnrolCommand, FoundCommand, HostAction, HostCommand,
    HostName, HostSeen, InstanceCommand, InstanceReport, ObjectReport, PlaceCommand, PowerAction,
    PowerCommand, PutCommand, ReportCommand, RevertCommand, TokenUse, UpgradeCommand,
};
use crate::core::object::{Detail, InstanceDetail, Object};
use crate::core::spec::Spec;
use crate::core::state::State;
use crate::core::state::restore::RestoreState;
use crate::explain::explain;
use crate::fleet::placement;
use crate::{ClusterVersion, Envelope, Explanation};
pub(crate) use endpoints::{api_key, endpoint};
pub(crate) use gpus::with_gpus;
pub(crate) use migrations::{migrating_host, migration};
pub(crate) use notifications::{channel, webhook_spec};
pub(crate) use object_storage::{gateway_spec, object_gateway, s3_account};
pub(crate) use provider_networks::{office, office_grant, office_spec};
pub(crate) use specs::*;
pub(crate) use workflows::listed;

/// A `State` under test. Every entry is round-tripped through its encoding, admitted, applied, and followed by [`State::check`].
#[derive(Clone)]
pub(crate) struct World {
    pub(crate) state: State,
    pub(crate) clock: i64,
    /// The milliseconds by which each entry advances the clock.
    pace_ms: i64,
    /// The acting subject; initially `alice`, who owns tenant `t1`.
    pub(crate) actor: String,
    /// The usage records of all entries so far.
    pub(crate) usage: Vec<crate::UsageRecord>,
    id_counter: u128,
}

pub(crate) const START: i64 = 1_800_000_000_000;
/// Id of the backup that a restored world comes from.
pub(crate) const BACKUP: Uuid = Uuid::from_u128(0xbac0);

impl World {
    /// A State without history.
    pub(crate) fn blank() -> World {
        World {
            state: State::default(),
            clock: START,
            pace_ms: 1000,
            actor: "alice".into(),
            usage: Vec::new(),
            id_counter: 0,
        }
    }

    /// Gives all further entries the time `unix_ms`.
    pub(crate) fn stop_clock_at(&mut self, unix_ms: i64) {
        (self.clock, self.pace_ms) = (unix_ms, 0);
    }

    pub(crate) fn envelope(&mut self, command: Command) -> Envelope {
        self.id_counter += 1;
        self.clock += self.pace_ms;
        Envelope {
            format: crate::ENVELOPE_FORMAT,
            request_id: Uuid::from_u128(self.id_counter << 64),
            actor: self.actor.clone(),
            trace: None,
            address: None,
            time: Timestamp::from_unix_ms(self.clock),
            command,
        }
    }

    pub(crate) fn apply_envelope(&mut self, envelope: &Envelope) -> crate::ApplyResult {
        let decoded = Envelope::decode(&envelope.encode()).unwrap();
        assert_eq!(&decoded, envelope);
        let before = self.stored_objects();
        let admitted = self.state.admit(&decoded);
        assert_eq!(self.stored_objects(), before, "admission modified the state");
        let old = self.state.clone();
        let applied = self.state.apply(self.state.applied_index() + 1, &decoded);
        assert_eq!(applied.outcome, admitted, "admission and apply returned different outcomes");
        assert!(
            applied.outcome.is_ok() || self.stored_objects() == before,
            "a refused command modified the state"
        );
        self.state.check();
        if (old.servers_changed(), &old.core.network)
            == (self.state.servers_changed(), &self.state.core.network)
        {
            assert_eq!(
                old.closed_servers(),
                self.state.closed_servers(),
                "sessions would not send the new policy"
            );
        }
        transcript::record_entry(&self.state, &applied);
        self.usage.extend(applied.usage.iter().cloned());
        applied
    }

    pub(crate) fn apply(&mut self, command: Command) -> Outcome {
        let envelope = self.envelope(command);
        self.apply_envelope(&envelope).outcome
    }

    pub(crate) fn done(&mut self, command: Command) {
        assert_eq!(self.apply(command), Ok(Answer::Done));
    }

    /// Raises the cluster version, one by one.
    pub(crate) fn upgrade(&mut self, version: u32) {
        assert!(version >= self.state.core().version.0, "begin with World::at");
        for version in self.state.core().version.0 + 1..=version {
            self.done(Command::Upgrade(UpgradeCommand { version: ClusterVersion(version) }));
        }
    }

    pub(crate) fn revert(&mut self, urn: &Urn) -> Outcome {
        self.id_counter += 1;
        let id = Uuid::from_u128(self.id_counter);
        self.apply(Command::Revert(RevertCommand { urn: urn.clone(), if_unmodified_since: None, id }))
    }

    /// Reports a backup event from host `h1`.
    pub(crate) fn back_up(&mut self, urn: &Urn, event: BackupEvent) {
        let backup = self.get(urn).uid;
        self.done(Command::Backup(BackupCommand { host: "h1".into(), backup, event }));
    }

    /// Every object as stored.
    pub(crate) fn stored_objects(&self) -> Vec<String> {
        self.state.objects().map(|object| serde_json::to_string(object).unwrap()).collect()
    }

    pub(crate) fn put_command(&mut self, urn: &Urn, spec: Value) -> PutCommand {
        self.id_counter += 1;
        PutCommand {
            urn: urn.clone(),
            if_unmodified_since: None,
            labels: StringMap::new(),
            annotations: StringMap::new(),
            extensions: StringMap::new(),
            spec: Spec::parse(urn.kind(), &spec).unwrap(),
            uid: Uuid::from_u128(self.id_counter),
            host: None,
        }
    }

    /// PUT as the leader proposes it: with a host for an instance, if one fits.
    pub(crate) fn put(&mut self, urn: &Urn, spec: Value) -> Outcome {
        let mut put = self.put_command(urn, spec);
        let probe = self.envelope(Command::Put(Box::new(put.clone())));
        if let Ok(Answer::Put { object, .. }) = self.state.admit(&probe)
            && object.urn.kind() == Kind::Instance
        {
            put.host = placement::choose(&self.state, &object);
        }
        self.apply(Command::Put(Box::new(put)))
    }

    pub(crate) fn put_at_version(&mut self, urn: &Urn, spec: Value, version: u64) -> Outcome {
        let put = PutCommand { if_unmodified_since: Some(version), ..self.put_command(urn, spec) };
        self.apply(Command::Put(Box::new(put)))
    }

    pub(crate) fn created(&mut self, urn: &Urn, spec: Value) {
        let outcome = self.put(urn, spec);
        assert!(matches!(outcome, Ok(Answer::Put { created: true, .. })), "{urn}: {outcome:?}");
    }

    pub(crate) fn updated(&mut self, urn: &Urn, spec: Value) {
        let outcome = self.put(urn, spec);
        assert!(matches!(outcome, Ok(Answer::Put { created: false, .. })), "{urn}: {outcome:?}");
    }

    pub(crate) fn delete(&mut self, urn: &Urn) -> Outcome {
        self.apply(Command::Delete(DeleteCommand { urn: urn.clone(), if_unmodified_since: None }))
    }

    pub(crate) fn deleted(&mut self, urn: &Urn) {
        assert_eq!(self.delete(urn), Ok(Answer::Accepted), "{urn}");
    }

    pub(crate) fn instance_action(&mut self, urn: &Urn, action: InstanceAction) -> Outcome {
        let (urn, if_unmodified_since) = (urn.clone(), None);
        self.apply(Command::Instance(Box::new(InstanceCommand { urn, if_unmodified_since, action })))
    }

    pub(crate) fn power(&mut self, urn: &Urn, action: PowerAction) -> Outcome {
        self.apply(Command::Power(PowerCommand { urn: urn.clone(), if_unmodified_since: None, action }))
    }

    pub(crate) fn start(&mut self, urn: &Urn) -> Outcome {
        self.power(urn, PowerAction::Start)
    }

    pub(crate) fn stop(&mut self, urn: &Urn) -> Outcome {
        self.power(urn, PowerAction::Stop)
    }

    pub(crate) fn restart(&mut self, urn: &Urn) -> Outcome {
        self.power(urn, PowerAction::Restart)
    }

    pub(crate) fn join(&mut self, host: &str, zone: &str, report: HostReport) {
        self.id_counter += 1;
        let uid = Uuid::from_u128(self.id_counter);
        let preflight = report.migration.is_some()
            && report.agent_version != "0.3.0"
            && self.state.core().version >= crate::ClusterVersion::WITH_SAFE_DRAINS;
        self.done(Command::HostSeen(Box::new(HostSeen {
            host: host.into(),
            uid,
            zone: zone.into(),
            report,
            at: None,
            key_sha256: None,
            traits: crate::MigrationTraits { preflight, cpu_vendor: None },
        })));
    }

    /// Returns a token that is valid for `seconds`.
    pub(crate) fn token(&mut self, seconds: i64) -> TokenUse {
        self.id_counter += 1;
        TokenUse {
            id: Uuid::from_u128(self.id_counter),
            expires_at: Timestamp::from_unix_ms(self.clock + seconds * 1000),
        }
    }

    /// Enrols `host` with a key hash made of `digit`.
    pub(crate) fn enrol(&mut self, host: &str, digit: char, zone: Option<&str>) -> Outcome {
        let token = self.token(60);
        self.apply(Command::Enrol(EnrolCommand {
            host: host.into(),
            uid: token.id,
            zone: zone.map(str::to_owned),
            key_sha256: digit.to_string().repeat(64),
            token,
        }))
    }

    /// Connects `host` with a key hash made of `digit`.
    pub(crate) fn connect(&mut self, host: &str, digit: char, zone: &str) -> Outcome {
        self.id_counter += 1;
        self.apply(Command::HostSeen(Box::new(HostSeen {
            host: host.into(),
            uid: Uuid::from_u128(self.id_counter),
            zone: zone.into(),
            report: host_report(),
            at: Some(Timestamp::from_unix_ms(self.clock)),
            key_sha256: Some(digit.to_string().repeat(64)),
            traits: Default::default(),
        })))
    }

    pub(crate) fn host_action(&mut self, host: &str, action: HostAction) -> Outcome {
        let urn = Urn::global(Kind::Host, host);
        self.apply(Command::Host(HostCommand { urn, if_unmodified_since: None, action }))
    }

    /// Marks a host as unreachable.
    pub(crate) fn disconnect(&mut self, host: &str) {
        self.done(Command::HostUnreachable(HostName { host: host.into(), changed_index: None }));
    }

    /// Replaces the state with one restored from `backup`.
    pub(crate) fn restore(&mut self, backup: &State) {
        self.clock += 10_000;
        let from = RestoreState {
            backup_id: BACKUP,
            taken_at: backup.core().clock,
            taken_index: backup.applied_index(),
            restored_at: Timestamp::from_unix_ms(self.clock),
            first_replica_id: 7,
            opened_at: None,
            hosts: [].into(),
        };
        self.state = backup.restored(from, backup.core().incarnation + 1);
        self.state.check();
    }

    pub(crate) fn place(&mut self, urn: &Urn, host: &str) -> Outcome {
        let uid = self.get(urn).uid;
        self.apply(Command::Place(PlaceCommand { uid, host: host.into() }))
    }

    /// Returns the reports of a host that has fully converged.
    pub(crate) fn converged_reports(&self, host: &str) -> Vec<ObjectReport> {
        self.state
            .on_host(host)
            .filter_map(|object| self.state.desired(object))
            .map(converged_report)
            .collect()
    }

    /// Reports that `host` has fully converged.
    pub(crate) fn report(&mut self, host: &str) {
        let objects = self.converged_reports(host);
        self.send_report(host, objects);
    }

    pub(crate) fn send_report(&mut self, host: &str, objects: Vec<ObjectReport>) {
        self.done(Command::Report(ReportCommand { host: host.into(), objects }));
    }

    /// Reports one instance as converged, after modifying the report with `change`.
    pub(crate) fn report_instance(&mut self, urn: &Urn, change: impl FnOnce(&mut InstanceReport)) {
        let object = self.get(urn).clone();
        let mut report = instance_report(&self.state, &object);
        change(&mut report);
        let host = object.placement().unwrap().host.clone();
        self.send_report(&host, vec![ObjectReport::Instance(report)]);
    }

    pub(crate) fn get(&self, urn: &Urn) -> &Object {
        self.state.get(urn).unwrap_or_else(|| panic!("{urn} does not exist"))
    }

    pub(crate) fn is_gone(&self, urn: &Urn) -> bool {
        self.state.get(urn).is_none()
    }

    pub(crate) fn detail(&self, urn: &Urn) -> &InstanceDetail {
        match &self.get(urn).detail {
            Detail::Instance(instance) => instance,
            other => panic!("{urn} is not an instance: {other:?}"),
        }
    }

    /// States entered, newest first.
    pub(crate) fn history(&self, urn: &Urn) -> String {
        let phases = self.get(urn).status.conditions.iter().map(|condition| phase_name(condition.state));
        phases.collect::<Vec<_>>().join(" ")
    }

    pub(crate) fn version(&self, urn: &Urn) -> u64 {
        self.get(urn).resource_version
    }

    pub(crate) fn power_state(&self, urn: &Urn) -> String {
        self.status(urn)["powerState"].as_str().unwrap().to_owned()
    }

    pub(crate) fn status(&self, urn: &Urn) -> Value {
        let show = crate::ViewOptions {
            public_url: "http://x",
            providers: &[],
            verb: "GET",
            operator: false,
            verdicts: None,
            reader: None,
        };
        serde_json::to_value(crate::view::view(&self.state, self.get(urn), show).status.unwrap()).unwrap()
    }

    pub(crate) fn explanation(&self, urn: &Urn) -> Option<Explanation> {
        explain(&self.state, self.get(urn), &placement::VerdictCache::default())
    }
}
