//! Records the progress of work on hosts: new generations, observed state, and events in an object's history.

use std::sync::Arc;

use rempart_api::Phase;
use uuid::Uuid;

use super::{Tx, resume_phase};
use crate::core::object::{Detail, Failure, HostAssignment, Object, ObservedState};
use crate::core::version::ClusterVersion;

impl Tx {
    pub(crate) fn bound(&self, uid: Uuid, host: &str, epoch: u64) -> Option<Arc<Object>> {
        let object = self.state.by_uid(uid)?;
        let placement = object.placement()?;
        (*placement.host == *host && placement.epoch == epoch).then(|| object.clone())
    }

    /// Returns the observed state for `generation`, carrying over the start time of a continuing failure from `before`.
    pub(crate) fn observed_state(
        &self,
        before: &HostAssignment,
        generation: u64,
        failure: Option<&Failure>,
    ) -> ObservedState {
        let records_time = self.state.core.version >= ClusterVersion::WITH_FAILURE_TIMES;
        // Waiting for a key, resuming with it, and failing are separate steps, each with its own start time.
        let step = |failure: &Failure| (failure.awaits_key(), failure.is_progress());
        let same_step = before.observed().failure.as_deref().map(step) == failure.map(step);
        let since = before.observed().failing_since.filter(|_| same_step).unwrap_or(self.now);
        let failing_since = failure.filter(|_| records_time).map(|_| since);
        ObservedState { generation, failure: failure.cloned().map(Box::new), failing_since }
    }

    /// Moves a failed object back to `creating` or `updating`, as the step before it succeeds after all.
    pub(crate) fn resume(&self, object: &mut Object) {
        let status = &mut object.status;
        if status.state == Phase::Error {
            status.enter(resume_phase(status), self.now);
        }
    }

    /// Counts a request and starts a new host generation for the instance.
    pub(crate) fn advance_generation(&mut self, mut object: Object) -> Arc<Object> {
        object.count_request(self.now);
        let version = object.resource_version;
        if let Detail::Instance(instance) = &mut object.detail {
            instance.work.change(version);
        }
        if matches!(object.status.state, Phase::Active | Phase::Error) {
            object.status.enter(resume_phase(&object.status), self.now);
        }
        self.write(object)
    }

    /// Adds an event to an object's history, without changing its state.
    pub(crate) fn record_event(&self, object: &mut Object, (reason, message): (&str, &str)) {
        // Views replace the reason of the newest condition, so it is stored on one that is followed by another.
        let state = object.status.state;
        object.status.enter(if state == Phase::Active { Phase::Updating } else { state }, self.now);
        object.status.explain(Some((reason, message.to_owned())));
        object.status.enter(state, self.now);
    }
}
