//! Tests of migrations, by topic. The random tests and the simulator cover the orders of events.

mod awaited;
mod drain;
mod gather;
mod gpus;
mod harm;
mod overlaps;
mod phases;
mod refusals;
mod restored;
mod waits;

use rempart_api::action::InstanceAction;
use rempart_api::compute::PowerState;
use rempart_api::fleet::HostReport;
use rempart_api::migration::MigrationPhase::{
    self, CleaningUp, Confirming, Finished, Preparing, Queued, Stopping, Transferring,
};
use rempart_api::migration::{MigrationOutcome, MigrationProgress, MigrationSupport};
use rempart_api::{ErrorCode, Kind, Phase, Urn};
use serde_json::{Value, json};

use super::MigrationOrder;
use crate::core::answer::Outcome;
use crate::core::command::{Command, HostAction, MigrationEvent};
use crate::core::refusal::RefusalClass;
use crate::fixture::*;

/// The phases of an unfinished migration.
const PHASES: [MigrationPhase; 6] = [Preparing, Queued, Stopping, Transferring, Confirming, CleaningUp];

fn vm() -> Urn {
    instance("vm")
}

fn host(name: &str) -> Urn {
    Urn::global(Kind::Host, name)
}

fn aborted() -> MigrationEvent {
    MigrationEvent::Aborted("the connection was lost".into())
}

fn code(outcome: Outcome) -> Option<ErrorCode> {
    outcome.unwrap_err().code
}

impl World {
    /// Creates the running instance `name` on `host`, with the new volume `name` and further fields of its spec.
    fn run_on(&mut self, host: &str, name: &str, more: Value) -> Urn {
        self.created(&volume(name), volume_spec(1));
        let mut put = self.put_command(&instance(name), instance_with(name, more));
        put.host = Some(host.into());
        self.apply(Command::Put(Box::new(put))).unwrap();
        self.instance_action(&instance(name), InstanceAction::Start).unwrap();
        self.report(host);
        instance(name)
    }

    /// Creates the unattached volume `name` on `host`.
    pub(crate) fn volume_on(&mut self, host: &str, name: &str) -> Urn {
        let user = self.run_on(host, name, json!({}));
        self.deleted(&user);
        self.report(host);
        volume(name)
    }

    fn orders(&self, host: &str) -> Vec<MigrationOrder> {
        self.state.desired_migrations(host).map(|desired| desired.order).collect()
    }

    /// Returns the progress of all migrations, oldest first.
    fn migrations(&self) -> Vec<MigrationProgress> {
        let mut all: Vec<_> = self.state.of_kind(Kind::Migration).collect();
        all.sort_by_key(|object| object.created_at);
        all.iter().map(|object| object.migration().unwrap().progress.clone()).collect()
    }

    /// Returns the reasons in the history that a tenant sees.
    fn events(&self, urn: &Urn) -> Vec<String> {
        let status = self.status(urn);
        let conditions = status["conditions"].as_array().unwrap().iter();
        conditions.filter_map(|condition| condition["reason"].as_str().map(str::to_owned)).collect()
    }

    #[track_caller]
    fn assert_runs_on(&self, urn: &Urn, host: &str) {
        let actual = (self.host_of(urn), self.get(urn).status.state, self.detail(urn).power_state);
        assert_eq!(actual, (host, Phase::Active, PowerState::On), "{urn}: {:?}", self.migrations());
    }

    /// Reports a host's properties again, with a change.
    fn change_host(&mut self, name: &str, change: impl FnOnce(&mut HostReport)) {
        let mut report = self.state.host_detail(name).unwrap().report.clone();
        change(&mut report);
        self.join(name, "a", report);
    }

    /// Limits the local disk of a host to `size_gb` of volumes.
    fn limit_disk(&mut self, name: &str, size_gb: u64) {
        let overcommit = json!({"vcpuPercent": 400, "memoryPercent": 100, "diskPercent": 100});
        self.updated(&host(name), json!({"zone": "a", "overcommit": overcommit}));
        self.change_host(name, |report| report.disk_mib = size_gb << 10);
    }

    fn revoke(&mut self, host: &str) {
        self.enrol(host, 'a', None).unwrap();
        self.host_action(host, HostAction::Revoke).unwrap();
    }

    /// Lets the deadline of an object's current step pass.
    pub(crate) fn expire(&mut self, urn: &Urn) {
        let object = self.get(urn);
        let current = crate::current_step(&self.state, object).unwrap();
        let objects = vec![crate::ExpiredObject {
            uid: object.uid,
            resource_version: object.resource_version,
            host_generation: object.host_generation(),
            step: current.step,
            since: current.since,
            after_s: 1,
        }];
        self.done(Command::Expire(crate::ExpireCommand { objects }));
    }
}
