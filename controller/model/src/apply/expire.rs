//! Records missed step deadlines, and sets state `error` where the step's timeout policy requires it. Nothing is rolled back.

use rempart_api::Phase;

use crate::core::answer::{Answer, Outcome};
use crate::core::command::{ExpireCommand, ExpiredObject};
use crate::core::object::Object;
use crate::core::transition::{Overdue, current_step, overdue};
use crate::core::tx::Tx;

impl Tx {
    /// Marks each listed object as overdue if it is still in the step that the leader saw.
    pub(super) fn expire(&mut self, command: &ExpireCommand) -> Outcome {
        for expired in &command.objects {
            if let Some(object) = self.still_in_step(expired) {
                self.mark_overdue(object, expired);
            }
        }
        Ok(Answer::Done)
    }

    fn still_in_step(&self, expired: &ExpiredObject) -> Option<Object> {
        let object = self.state.by_uid(expired.uid)?;
        let now = current_step(&self.state, object)?;
        let same = now.step == expired.step
            && now.since == expired.since
            && object.resource_version == expired.resource_version
            && object.host_generation() == expired.host_generation;
        (same && overdue(&self.state, object).is_none()).then(|| (**object).clone())
    }

    fn mark_overdue(&mut self, mut object: Object, expired: &ExpiredObject) {
        let &ExpiredObject { resource_version, host_generation, step, since, after_s, .. } = expired;
        let at = self.now;
        object.overdue =
            Some(Box::new(Overdue { step, since, at, after_s, resource_version, host_generation }));
        let fails = match object.status.state {
            Phase::Creating | Phase::Updating => step.fails(),
            // An active instance whose guest does not come back is in error; one with an unrelated failure may still be working.
            Phase::Active => step.has_failed(),
            Phase::Pending | Phase::Deleting | Phase::Error | Phase::Unknown => false,
        };
        if fails {
            object.status.enter(Phase::Error, at);
        }
        self.write(object);
    }
}
