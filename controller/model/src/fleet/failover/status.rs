//! The failover of a host, as operators see it.

use std::collections::BTreeSet;

use rempart_api::failover::{
    FailoverItem, FailoverPriority, FailoverStatus, FenceHold, FenceState, LocalVolume,
};

use super::{Evacuation, PowerOffCause, evacuation_order, has_local_data};
use crate::core::message::Message;
use crate::core::object::{Fence, Object};
use crate::core::state::State;

/// Most unreachable hosts for which obstacles are looked for before a fence.
const MAX_PLANNED_HOSTS: usize = 10;

/// Returns the failover of a host; `None` unless it is unreachable or fenced.
pub(crate) fn failover_status(state: &State, host: &str) -> Option<FailoverStatus> {
    let detail = state.host_detail(host)?;
    let fence = detail.fence.as_deref();
    if fence.is_none() && (detail.reachable || !detail.was_seen()) {
        return None;
    }
    let entries = fence.iter().flat_map(|fence| fence.blocklists.values()).filter(|entry| entry.confirmed);
    let blocklisted: BTreeSet<_> = entries.flat_map(|entry| entry.addresses.iter().copied()).collect();
    let power_off_cause = state.power_off_cause(host);
    let powering_off = power_off_cause.is_some();
    let remaining = if detail.reachable { Vec::new() } else { evacuation_order(state, host) };
    // Planning for every host of a large outage would make the list of hosts slow, just when operators need it.
    let looks_ahead = fence.is_some()
        || state.hosts().filter(|(_, other)| other.was_seen() && !other.reachable).count()
            <= MAX_PLANNED_HOSTS;
    let item = |subject: &Object| {
        let obstacle = looks_ahead.then(|| Evacuation::obstacle(state, host, subject)).flatten();
        item(state, subject, obstacle.map(|why| why.message()))
    };
    Some(FailoverStatus {
        state: match fence {
            None => FenceState::Unfenced,
            Some(_) if detail.reachable => FenceState::Lifting,
            Some(Fence { confirmed_by: Some(_), .. }) => FenceState::Fenced,
            Some(_) if powering_off => FenceState::Fencing,
            Some(Fence { lifting: true, .. }) => FenceState::Unfenced,
            Some(_) if blocklisted.is_empty() => FenceState::Fencing,
            Some(_) => FenceState::Fenced,
        },
        since: fence.map(|fence| fence.since),
        hold: match fence {
            None => state.fence_hold(host, &BTreeSet::new(), state.core.clock),
            Some(Fence { lifting: true, confirmed_by: None, .. }) if !detail.reachable && !powering_off => {
                Some(FenceHold::LiftInterrupted)
            }
            // The leader looks for a hold again before it has a BMC cut the power.
            Some(_) if power_off_cause == Some(PowerOffCause::UncoveredVolumes) => {
                state.fence_hold(host, &BTreeSet::new(), state.core.clock)
            }
            Some(_) => None,
        },
        blocklisted: blocklisted.into_iter().collect(),
        powering_off,
        confirmed_by: fence.and_then(|fence| fence.confirmed_by.clone()),
        recovering: fence.is_some_and(|fence| fence.recovering),
        evicted: fence.map_or(0, |fence| fence.evicted.len() as u64),
        remaining: remaining.iter().filter_map(|urn| Some(item(state.get(urn)?))).collect(),
    })
}

fn item(state: &State, subject: &Object, blocked: Option<Message>) -> FailoverItem {
    let local = state
        .volumes_moving_with(subject)
        .into_iter()
        .filter(|volume| has_local_data(volume) && !volume.is_deleting());
    let local_volume = |volume: &Object| LocalVolume {
        name: volume.urn.name().to_owned(),
        backed_up_at: state.newest_backup(volume).map(|(_, taken_at)| taken_at),
    };
    FailoverItem {
        resource: subject.urn.to_string(),
        automatic: state.failover_priority(subject) != FailoverPriority::Off,
        blocked_id: blocked.as_ref().and_then(Message::id),
        blocked: blocked.map(String::from),
        local_volumes: local.map(local_volume).collect(),
    }
}
