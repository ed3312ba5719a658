//! Previews of migrations and drains. They take the leader's own decisions on a copy of the state, so they cannot drift from it.

use std::collections::BTreeSet;

use rempart_api::Urn;
use rempart_api::migration::{DrainItemState, MoveAction, MovePreview, PlannedMove};
use uuid::Uuid;

use crate::core::envelope::{ENVELOPE_FORMAT, Envelope};
use crate::core::message::Message;
use crate::core::object::Object;
use crate::core::object::instance::is_on;
use crate::core::state::State;
use crate::fleet::migration::drain::{DrainAction, next_action, restart_condition};
use crate::fleet::migration::{DueMigration, subjects};

/// Describes a migration that was just created in `state`.
pub fn preview_migration(state: &State, urn: &Urn) -> Option<MovePreview> {
    let migration = state.get(urn)?;
    Some(with_warnings(
        state,
        &migration.migration()?.progress.source,
        vec![planned_move(state, migration)?],
        Vec::new(),
    ))
}

/// Predicts the course of a drain that was just requested in `state`, assuming that every migration succeeds.
pub fn preview_drain(state: &State, host: &str) -> Option<MovePreview> {
    let drain = state.host_detail(host)?.drain.as_deref()?;
    let (mut future, mut moves) = (state.clone(), Vec::new());
    for (number, subject) in (1..).zip(subjects(state, host)) {
        let stays = |action: MoveAction, reason: Message| PlannedMove {
            resource: subject.urn.to_string(),
            running: is_on(subject),
            action,
            target: None,
            reason_id: reason.id(),
            reason: Some(reason.into()),
        };
        moves.push(match next_action(&future, drain, subject) {
            DrainAction::Follow(migration) => planned_move(&future, migration)?,
            DrainAction::ShutDown(why) => {
                stays(MoveAction::Shutdown, message!(_, "{why}; {}", restart_condition(state, subject)))
            }
            DrainAction::None(DrainItemState::Waiting, why) => stays(MoveAction::Wait, why),
            DrainAction::None(_, why) => stays(MoveAction::Stay, why),
            DrainAction::Migrate { spec, target, fallback_reason } => {
                // The migration reserves capacity, which the following resources then lack.
                let uid = Uuid::from_u64_pair(u64::MAX, number);
                let envelope = Envelope {
                    format: ENVELOPE_FORMAT,
                    request_id: uid,
                    actor: "system".to_owned(),
                    trace: None,
                    address: None,
                    time: drain.since,
                    command: DueMigration::for_drain(subject, spec, target, None).command(uid),
                };
                match future.apply(future.applied_index() + 1, &envelope).outcome {
                    Ok(_) => {
                        let planned = planned_move(&future, future.by_uid(uid)?)?;
                        match fallback_reason {
                            Some(why) => {
                                PlannedMove { reason_id: why.id(), reason: Some(why.into()), ..planned }
                            }
                            None => planned,
                        }
                    }
                    Err(refusal) => stays(MoveAction::Stay, refusal.detail),
                }
            }
        });
    }
    let stranded = state.services_held_by(host).filter(|service| !state.can_hand_over(service));
    let outages = stranded.map(|service| {
        message!(
            "balancer.drain-warning",
            "No other host can receive the traffic of {}, which is down while this host is.",
            service.urn
        )
    });
    Some(with_warnings(state, host, moves, outages.collect()))
}

fn planned_move(state: &State, migration: &Object) -> Option<PlannedMove> {
    let detail = migration.migration()?;
    let blocker = state.transfer_blocker(detail).filter(|_| !detail.holds_transfer_slot());
    let reason = blocker
        .map(|blocker| message!("migration.preview-waits", "it first waits for {}", blocker.describe(state)));
    Some(PlannedMove {
        resource: detail.progress.subject.clone(),
        running: is_on(state.by_uid(detail.subject())?),
        action: if detail.progress.live { MoveAction::Live } else { MoveAction::Cold },
        target: Some(detail.progress.target.clone()),
        reason_id: reason.as_ref().and_then(Message::id),
        reason: reason.map(String::from),
    })
}

fn with_warnings(state: &State, source: &str, moves: Vec<PlannedMove>, others: Vec<Message>) -> MovePreview {
    let targets =
        moves.iter().filter(|planned| planned.running).filter_map(|planned| planned.target.as_deref());
    let hosts: BTreeSet<&str> = targets.flat_map(|target| [source, target]).collect();
    let warning = |host: &str| {
        message!(
            "migration.preview-old-agent",
            "The agent on host {host} is older than release 0.4.0. It ignores the network policy, does not report locked volumes, \
             and cannot migrate local volumes live under AppArmor. Upgrade it first, which does not interrupt its guests."
        )
    };
    let outdated = hosts.into_iter().filter(|host| !state.runs_preflight(host));
    let warnings = Vec::from_iter(outdated.map(warning).chain(others));
    let warning_ids = warnings.iter().map(Message::id).collect();
    MovePreview { moves, warnings: warnings.into_iter().map(String::from).collect(), warning_ids }
}
