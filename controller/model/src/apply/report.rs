//! Applies hosts' reports of observed state.
//!
//! A report counts only if it matches the current uid, host, placement epoch and generation. Anything else is stale or was never
//! requested, and is ignored, as is the absence of an object that should exist. The host reports again once it has caught up.

use crate::core::answer::{Answer, Outcome};
use crate::core::command::{ObjectReport, ReportCommand};
use crate::core::refusal::Refusal;
use crate::core::tx::Tx;

impl Tx {
    pub(super) fn apply_report(&mut self, report: &ReportCommand) -> Outcome {
        if self.state.host_identity(&report.host).is_some_and(|identity| identity.revoked_at.is_some()) {
            return Err(Refusal::conflict(format!(
                "host {:?} was revoked; its reports are ignored",
                report.host
            )));
        }
        for observed in &report.objects {
            match observed {
                ObjectReport::Volume(volume) => self.volume_report(&report.host, volume),
                ObjectReport::Instance(instance) => {
                    match self.bound(instance.uid, &report.host, instance.epoch) {
                        Some(before) => self.instance_report(&before, instance),
                        None => self.eviction_report(&report.host, instance),
                    }
                }
            }
        }
        Ok(Answer::Done)
    }
}
