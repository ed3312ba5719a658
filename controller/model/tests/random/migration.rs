//! Migrations, cancellations and drains, mixed with the workflows and faults that they may overlap with.

pub(crate) mod protocol;

use std::collections::BTreeSet;
use std::sync::Arc;

use proptest::prelude::*;
use proptest::sample::select;
use rempart_api::migration::{DrainFallback, MigrationCause, MigrationOutcome, MigrationPhase};
use rempart_api::{ErrorCode, Kind, Timestamp, Urn};
use rempart_model::{
    Command, Detail, DueMigration, HostAction, MigrationCommand, Object, ObjectChange, Spec, State,
    choose_target, drain_status, due_migrations,
};
use serde_json::json;

use self::protocol::{MigratingHost as _, PeerLink};
use crate::changes::is_lost;
use crate::operation::Operation;
use crate::spec::name_of_host;
use crate::workflow::{WorkflowOperation, existing, workflow_operation};
use crate::world::World;

/// Events that the scenarios with migrations must cover. Rarer ones are only counted, because each repeated run takes seconds.
pub(crate) const EXERCISED: [&str; 12] = [
    "live handover",
    "cold handover",
    "transfer aborted",
    "handover heard from the controllers",
    "migration succeeded",
    "migration cancelled",
    "migration superseded",
    "migration for a drain",
    "migration for an attachment",
    "migration for a new instance",
    ErrorCode::Migrating.name(),
    ErrorCode::CannotMigrate.name(),
];

/// An event of a scenario with migrations.
#[derive(Debug, Clone)]
pub(crate) enum MigrationOperation {
    /// An operator migrates an instance or volume.
    Migrate { pick: u8, cold: bool },
    /// An operator cancels an unfinished migration.
    Cancel { pick: u8 },
    /// An operator drains a host, after cordoning all others if `has_no_target`.
    Drain { host: u8, fallback: DrainFallback, has_no_target: bool },
    /// An unattached volume is attached to an instance on another host.
    AttachRemote { pick: u8 },
    /// An instance is created with all unattached volumes that have a host, after `cordon` has left service.
    Gather { cordon: u8 },
    /// An instance is resized after its host has shrunk.
    Outgrow { pick: u8, choice: u16 },
    /// The leader proposes the entries that it found due last time, which may be outdated, and looks again.
    Lead,
    /// A host takes one step in each of its migrations, under its last orders unless `is_connected`.
    Step { host: u8, link: PeerLink, is_connected: bool },
    /// The leader and all hosts act once, without faults.
    Round,
}

pub(crate) fn migration_operation() -> impl Strategy<Value = Operation> {
    use MigrationOperation as M;
    let (host, pick) = (|| 0..3u8, any::<u8>);
    let fallback = select(vec![DrainFallback::None, DrainFallback::Cold, DrainFallback::Shutdown]);
    let link = select(vec![PeerLink::Working, PeerLink::BreaksLate, PeerLink::BreaksLate, PeerLink::Broken]);
    let own = prop_oneof![
        14 => (pick(), prop::bool::weighted(0.3)).prop_map(|(pick, cold)| M::Migrate { pick, cold }),
        3 => pick().prop_map(|pick| M::Cancel { pick }),
        6 => (host(), fallback, any::<bool>()).prop_map(|(host, fallback, has_no_target)| M::Drain { host, fallback, has_no_target }),
        4 => pick().prop_map(|pick| M::AttachRemote { pick }),
        3 => (pick(), any::<u16>()).prop_map(|(pick, choice)| M::Outgrow { pick, choice }),
        4 => host().prop_map(|cordon| M::Gather { cordon }),
        8 => Just(M::Lead),
        24 => (host(), link, any::<bool>()).prop_map(|(host, link, is_connected)| M::Step { host, link, is_connected }),
        20 => Just(M::Round),
    ];
    prop_oneof![
        80 => own.prop_map(Operation::Migration),
        44 => workflow_operation(),
        12 => host().prop_map(|host| Operation::HostAction { host, action: 1 }),
        4 => host().prop_map(|host| Operation::Report { host, mask: u32::MAX }),
    ]
}

/// Returns the event to count for a change of a migration.
pub(crate) fn event(change: &ObjectChange) -> Option<&'static str> {
    let progress = &change.after.as_ref()?.migration()?.progress;
    let names_host = matches!(&change.after.as_ref()?.spec, Spec::Migration(spec) if spec.host.is_some());
    Some(match (progress.outcome, progress.phase, progress.cause) {
        (Some(MigrationOutcome::Succeeded), ..) => "migration succeeded",
        (Some(MigrationOutcome::Failed), ..) => "migration failed",
        (Some(MigrationOutcome::Cancelled), ..) => "migration cancelled",
        (Some(MigrationOutcome::Superseded), ..) => "migration superseded",
        (None, MigrationPhase::Stopping, _) => "guest stopped for a migration",
        (None, _, MigrationCause::Drain) => "migration for a drain",
        (None, _, MigrationCause::Attachment) if names_host => "migration for a new instance",
        (None, _, MigrationCause::Attachment) => "migration for an attachment",
        (None, _, MigrationCause::Resize) => "migration for a resize",
        _ => return None,
    })
}

/// Returns the volumes that have a host and no instance.
fn unattached(state: &State) -> impl Iterator<Item = &Arc<Object>> {
    state.of_kind(Kind::BlockStorage).filter(|volume| {
        volume.placement().is_some()
            && state.referrers(&volume.urn).all(|user| user.urn.kind() != Kind::Instance)
    })
}

impl World {
    /// Like [`World::with_workflows`], with three hosts that support migrations, and an unattached volume on the third.
    pub(crate) fn with_migrations() -> World {
        let mut world = World::with_workflows();
        world.has_migrations = true;
        for (host, size) in [("h0", 20), ("h1", 20), ("h2", 8)] {
            world.announce_host(host, "a", size, true, None);
        }
        let urn = Urn::in_workspace(Kind::Instance, "t1", "w1", "i1");
        let mut put = world.put_command(
            urn.clone(),
            json!({"skuRef": "s0", "zone": "a", "bootVolume": {"deviceRef": "v1"}}),
        );
        put.host = Some("h2".into());
        world.propose(Command::Put(Box::new(put))).unwrap();
        world.drive(2, |_| true);
        world
            .propose(Command::Delete(rempart_model::DeleteCommand { urn, if_unmodified_since: None }))
            .unwrap();
        world.drive(2, |_| true);
        world
    }

    pub(crate) fn perform_migration(&mut self, operation: &MigrationOperation) {
        let state = self.log.state.clone();
        match *operation {
            MigrationOperation::Migrate { pick, cold } => {
                let placed: Vec<_> = state.objects().filter(|object| object.placement().is_some()).collect();
                let Some(object) = placed.get(usize::from(pick) % placed.len().max(1)) else { return };
                let urn = Urn::global(Kind::Migration, &format!("m{}", self.id_counter));
                let mut put = self.put_command(urn, json!({"resource": object.urn, "cold": cold}));
                let Spec::Migration(spec) = &put.spec else { panic!("{} is no migration", put.urn) };
                let target = choose_target(&state, spec);
                put.host = Some(target.clone().unwrap_or_else(|_| name_of_host(pick)));
                let outcome = self.propose(Command::Put(Box::new(put)));
                assert_eq!(
                    outcome.is_ok(),
                    target.is_ok(),
                    "a dry run gave {target:?}, but the request {outcome:?}"
                );
            }
            MigrationOperation::Cancel { pick } => {
                let unfinished: Vec<_> =
                    state.in_flight().filter(|object| object.migration().is_some()).collect();
                let Some(object) = unfinished.get(usize::from(pick) % unfinished.len().max(1)) else {
                    return;
                };
                let _ =
                    self.propose(Command::Migration(Box::new(MigrationCommand::Cancel(object.urn.clone()))));
            }
            MigrationOperation::Drain { host, fallback, has_no_target } => {
                for other in (0..3).filter(|_| has_no_target) {
                    self.host_action(&name_of_host(other), HostAction::Cordon);
                }
                let host = name_of_host(host);
                self.host_action(&host, HostAction::Drain(fallback));
                let preview = rempart_model::preview_drain(&self.log.state, &host);
                assert_eq!(preview.is_some(), drain_status(&self.log.state, &host).is_some());
            }
            MigrationOperation::AttachRemote { pick } => self.attach_remote(pick),
            MigrationOperation::Gather { cordon } => {
                self.host_action(&name_of_host(cordon), HostAction::Cordon);
                let volumes: Vec<_> =
                    unattached(&state).map(|volume| json!({"deviceRef": volume.urn})).collect();
                let Some((boot, data)) = volumes.split_first() else { return };
                let urn = Urn::in_workspace(Kind::Instance, "t1", "w1", "gathered");
                let spec = json!({"skuRef": "s0", "zone": "a", "bootVolume": boot, "dataVolumes": data});
                let put = self.put_command(urn, spec);
                let _ = self.propose(Command::Put(Box::new(put)));
            }
            MigrationOperation::Outgrow { pick, choice } => {
                let instance = existing(&state, Kind::Instance, pick).and_then(|urn| state.get(&urn));
                let Some(placement) = instance.and_then(|instance| instance.placement()) else { return };
                self.announce_host(&placement.host, "a", 2, true, None);
                self.perform_workflow(&WorkflowOperation::Request {
                    name: "resize",
                    pick,
                    choice,
                    is_deferred: false,
                });
            }
            MigrationOperation::Lead => {
                let earlier = std::mem::replace(&mut self.due, due_migrations(&state, self.log.now()));
                self.propose_due(earlier);
            }
            MigrationOperation::Step { host, link, is_connected } => {
                if is_connected {
                    self.perform(&Operation::Receive { host, mask: u32::MAX });
                }
                self.step_migrations(&name_of_host(host), link);
            }
            MigrationOperation::Round => {
                self.lead_migrations();
                (0..3).for_each(|host| self.drive(host, |_| true));
            }
        }
    }

    fn attach_remote(&mut self, pick: u8) {
        let state = self.log.state.clone();
        let Some(instance) = existing(&state, Kind::Instance, pick).and_then(|urn| state.get(&urn)) else {
            return;
        };
        let host = instance.placement().map(|placement| &placement.host);
        let Some(volume) = unattached(&state).find(|volume| volume.placement().map(|at| &at.host) != host)
        else {
            return;
        };
        let put = self.edited(&instance.urn, |spec| spec["dataVolumes"] = json!([{"deviceRef": volume.urn}]));
        let _ = self.propose(Command::Put(put));
    }

    /// Proposes the entries that are due, without the delays between attempts.
    pub(crate) fn lead_migrations(&mut self) {
        self.propose_due(due_migrations(&self.log.state, Timestamp::MAX));
    }

    fn propose_due(&mut self, due: Vec<DueMigration>) {
        for entry in due {
            let is_shutdown = matches!(entry, DueMigration::ShutDown(..));
            let command = entry.command(self.mint());
            if self.propose(command).is_ok() && is_shutdown {
                self.log.note("shutdown for a drain");
            }
        }
    }

    pub(crate) fn step_migrations(&mut self, name: &str, link: PeerLink) {
        let mut host = self.hosts.remove(name).unwrap_or_default();
        for (uid, peer) in if host.is_off { Vec::new() } else { host.records().peers() } {
            let peer = self.hosts.entry(peer).or_default();
            let link = if peer.is_off { PeerLink::Broken } else { link };
            let event = protocol::step(&mut host, peer, uid, link).unwrap();
            event.into_iter().for_each(|event| self.log.note(event));
        }
        self.hosts.insert(name.to_owned(), host);
    }

    /// Proposes a host's reports on its migrations. Those that a session would drop must change nothing.
    pub(crate) fn report_migrations(&mut self, host: &str) {
        let migrations = self.hosts.entry(host.to_owned()).or_default().records().reports();
        if migrations.is_empty() {
            return;
        }
        let command =
            Command::Migration(Box::new(MigrationCommand::Report { host: host.to_owned(), migrations }));
        let before = self.log.state.clone();
        let _ = self.propose(command.clone());
        assert!(before.would_change(&command) || self.log.state.objects().eq(before.objects()));
    }

    /// Checks that no guest runs twice. Those of a blocklisted host are paused.
    pub(crate) fn check_copies(&self) {
        let mut running = BTreeSet::new();
        for uid in
            self.hosts.values().filter(|host| !host.is_blocklisted).flat_map(|host| host.running_guests())
        {
            assert!(running.insert(uid), "guest {uid} runs on two hosts");
        }
        if self.has_failovers {
            self.check_writers();
        }
    }

    /// Checks that every migration and drain has ended, and that each object is on its host and no other.
    pub(crate) fn check_migrations_ended(&self) {
        let state = &self.log.state;
        assert_eq!(due_migrations(state, Timestamp::MAX), [], "the leader never comes to rest");
        for object in state.objects() {
            if let Detail::Migration(detail) = &object.detail {
                assert_eq!(detail.progress.phase, MigrationPhase::Finished, "{detail:?}");
            }
            let Some(placement) = object.placement().filter(|_| !is_lost(object)) else { continue };
            assert_eq!(drain_status(state, &placement.host), None);
            let holders = self.hosts.iter().filter(|(_, host)| host.has_copy(object.uid));
            let holders: Vec<_> = holders.map(|(name, _)| name.as_str()).collect();
            assert_eq!(holders, [&*placement.host], "the copies of {}", object.urn);
        }
    }
}
