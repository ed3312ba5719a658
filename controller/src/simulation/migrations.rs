//! The operator who migrates instances and drains hosts, and the hosts' part in those migrations.

#[path = "../../model/tests/random/migration/protocol.rs"]
pub(super) mod protocol;

use rempart_api::migration::DrainFallback;
use rempart_api::{Kind, Timestamp, Urn};
use rempart_model::{HostAction, PowerAction, State, drain_status, due_migrations};
use serde_json::{Value, json};

use crate::service::Call;

use self::protocol::{MigratingHost as _, PeerLink};
use super::clients::put;
use super::hosts::Host;
use super::ledger::Ledger;
use super::rng::Rng;

/// The instances of tenant `t2`. Other clients change theirs so often that they would supersede most migrations.
const INSTANCES: u64 = 2;

fn of_t2(kind: Kind, number: u64) -> Urn {
    Urn::in_workspace(kind, "t2", "w1", &format!("m{number}"))
}

/// Returns the setup script of the operator.
pub(super) fn script() -> Vec<(Urn, Value, bool)> {
    let mut script = vec![
        (Urn::global(Kind::Tenant, "t2"), json!({"owners": ["alice"]}), true),
        (Urn::in_tenant(Kind::Workspace, "t2", "w1"), json!({}), false),
    ];
    for number in 0..INSTANCES {
        let volume = of_t2(Kind::BlockStorage, number);
        let instance =
            json!({"skuRef": "seca.d2xs", "zone": "a", "bootVolume": {"deviceRef": volume.name()}});
        script.push((volume, json!({"sizeGB": 1, "skuRef": "seca.le500"}), false));
        script.push((of_t2(Kind::Instance, number), instance, false));
    }
    script
}

/// Generates a call of the operator, or a power action of the tenant whose instances it moves.
pub(super) fn any_call(rng: &mut Rng) -> Call {
    let number = rng.below(INSTANCES);
    let (instance, if_unmodified_since) = (of_t2(Kind::Instance, number), None);
    let migration = Urn::global(Kind::Migration, &format!("m{number}"));
    let host = Urn::global(Kind::Host, &format!("h{}", rng.between(1, 2)));
    match rng.below(100) {
        0..26 => {
            let other = Urn::in_workspace(Kind::Instance, "t1", "w1", &format!("i{}", rng.below(4)));
            let resource = if rng.permille(850) { instance } else { other };
            put(migration, &json!({"resource": resource, "cold": rng.permille(150)}), None)
        }
        // Frees the name, once the migration has finished.
        26..46 => Call::Delete { urn: migration, if_unmodified_since },
        46..55 => Call::CancelMigration { urn: migration },
        55..58 => {
            let fallbacks = [DrainFallback::None, DrainFallback::Cold, DrainFallback::Shutdown];
            let action = HostAction::Drain(rng.pick(&fallbacks).copied().unwrap_or_default());
            Call::Host { urn: host, if_unmodified_since, action }
        }
        58..70 => Call::Host { urn: host, if_unmodified_since, action: HostAction::Uncordon },
        70..72 => Call::Power { urn: instance, if_unmodified_since, action: PowerAction::Stop },
        _ => Call::Power { urn: instance, if_unmodified_since, action: PowerAction::Start },
    }
}

/// Lets each host take steps in its migrations, at random times. With `has_faults`, some transfers fail.
pub(super) fn step(hosts: &mut [Host], rng: &mut Rng, has_faults: bool, ledger: &Ledger) {
    for index in 0..hosts.len() {
        for (uid, peer) in hosts[index].records().peers() {
            // Half of the migrations are slower than a round trip to the controllers.
            if !rng.permille(if uid.as_u128().is_multiple_of(2) { 8 } else { 50 }) {
                continue;
            }
            let link = match rng.below(10) {
                0 if has_faults => PeerLink::Broken,
                0..4 => PeerLink::BreaksLate,
                _ => PeerLink::Working,
            };
            let peer = hosts.iter().position(|host| host.name == peer).unwrap();
            let [host, peer] = hosts.get_disjoint_mut([index, peer]).unwrap();
            match protocol::step(host, peer, uid, link) {
                Ok(event) => event.into_iter().for_each(|event| ledger.count(event)),
                Err(violation) => ledger.violated(|| format!("{}: {violation}", host.name)),
            }
        }
    }
}

/// Describes a migration or drain that should still make progress.
pub(super) fn unconverged(state: &State) -> Option<String> {
    if let Some(due) = due_migrations(state, Timestamp::MAX).first() {
        return Some(format!("the leader does not propose {due:?}"));
    }
    let mut drains = state.of_kind(Kind::Host).filter_map(|host| drain_status(state, host.urn.name()));
    drains.find(|drain| !drain.settled).map(|drain| format!("a drain has not settled: {drain:?}"))
}
