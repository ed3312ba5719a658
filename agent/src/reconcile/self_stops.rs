//! Persists that a guest stopped by itself, before the round that observed it reports so.
//!
//! Every other step can be planned again later, but a reboot erases the cause of a stop, and the guest would then be started. So
//! this record does not wait for a worker, a volume, a backoff or the steps before it.

use crate::desired::Object;
use crate::execute::Executor;
use crate::plan::{Action, Claim, ObjectPlan};
use std::collections::{BTreeMap, BTreeSet};

/// Writes the self-stops in `plans` to the ledger. Their steps stay in the plans, which retry and report a failed write.
pub(super) async fn persist(
    executor: &Executor,
    plans: &BTreeMap<Object, ObjectPlan>,
    claimed: &BTreeSet<Claim>,
) {
    let records: Vec<Action> = plans
        .iter()
        // A running step may have outdated the plan.
        .filter(|(object, _)| !claimed.contains(&Claim::on(**object)))
        .flat_map(|(_, plan)| &plan.actions)
        .filter(|action| matches!(action, Action::RecordPower(_, record) if record.ended.is_some()))
        .cloned()
        .collect();
    if records.is_empty() {
        return;
    }
    let executor = executor.clone();
    let write = move || records.iter().try_for_each(|record| executor.run(record));
    match tokio::task::spawn_blocking(write).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => tracing::warn!(%error, "cannot record that a guest stopped"),
        Err(error) => tracing::error!(%error, "recording that a guest stopped failed"),
    }
}
