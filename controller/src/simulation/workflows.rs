//! The batches and workflows that simulated clients send, and the check that a batch is atomic.

use rempart_api::workflow::{Mode, Workflow};
use rempart_api::{Kind, Urn};
use rempart_model::State;
use serde_json::json;

use crate::service::Call;

use super::clients::put;
use super::ledger::Ledger;
use super::rng::Rng;

/// Pairs of security groups. Clients write the two of a pair only together, in one batch.
const PAIRS: [[&str; 2]; 2] = [["g0-a", "g0-b"], ["g1-a", "g1-b"]];

/// Returns whether the run of this seed has batches, workflows and migrations.
pub(super) fn are_in_run(seed: u64) -> bool {
    seed.is_multiple_of(3)
}

fn in_workspace(kind: Kind, name: &str) -> Urn {
    Urn::in_workspace(kind, "t1", "w1", name)
}

/// Generates a batch or workflow.
pub(super) fn any_call(rng: &mut Rng) -> Call {
    let number = rng.below(4);
    let (name, body) = match rng.below(10) {
        0..5 => return any_batch(rng),
        5..7 => ("launch", json!({"bootVolume": format!("v{number}"), "network": {"name": "n"}})),
        7..9 => ("resize", json!({"sku": rng.pick(&["seca.d2xs", "seca.dxs"])})),
        // The boot volume is kept for the next launch.
        _ => ("delete", json!({"keep": [in_workspace(Kind::BlockStorage, &format!("v{number}"))]})),
    };
    let workflow = serde_json::from_value(json!({"workflow": name, "body": body})).unwrap();
    Call::Workflow { urn: in_workspace(Kind::Instance, &format!("i{number}")), workflow, mode: Mode::Run }
}

/// Generates a batch on a pair. Only its second write has a precondition, so a race refuses the batch halfway.
fn any_batch(rng: &mut Rng) -> Call {
    let [first, second] = rng.pick(&PAIRS).unwrap().map(|name| in_workspace(Kind::SecurityGroup, name));
    let writes = match rng.below(4) {
        0 => [first, second].map(|urn| Call::Delete { urn, if_unmodified_since: None }),
        1 => [put(first, &json!({}), None), put(second, &json!({}), None).create_only()],
        2 => [put(first, &json!({}), None), put(second, &json!({}), Some(rng.between(1, 2)))],
        _ => [first, second].map(|urn| put(urn, &json!({}), None)),
    };
    Call::Batch { region: Urn::global(Kind::Region, "eu-1"), writes: writes.into(), mode: Mode::Run }
}

/// Returns whether a call may succeed without a log entry, because there is nothing to do.
pub(super) fn may_do_nothing(call: &Call) -> bool {
    matches!(call, Call::Workflow { workflow: Workflow::Resize(_) | Workflow::Delete(_), .. })
}

/// Checks that the groups of each pair were last written by the same entry, and equally often.
pub(super) fn check_pairs(state: &State, ledger: &Ledger) {
    for pair in PAIRS {
        let [first, second] = pair.map(|name| {
            let group = state.get(&in_workspace(Kind::SecurityGroup, name))?;
            Some((group.resource_version, group.changed_index))
        });
        ledger.check(first == second, || {
            format!("half of a batch was applied to {pair:?}: {first:?} and {second:?}")
        });
    }
}
