//! Findings about hosts whose agents lack features of this release.

use rempart_api::installation::{Finding, Urgency};
use rempart_model::message;

use super::{FindingInputs, add_finding, names};

const SYMPTOM: &str = "agent-too-old";

/// Reports each feature that instances have to do without, and then the hosts for which requests may be refused.
pub(super) fn check(facts: &FindingInputs<'_>, findings: &mut Vec<Finding>) {
    for (feature, gap) in facts.feature_gaps {
        let (hosts, noun, count) = (names(&Vec::from_iter(gap.hosts.clone())), feature.noun(), gap.instances);
        let message = message!(
            "health.feature-gap",
            "The agents on {hosts} are too old for {noun}. Affected instances: {count}."
        );
        let next = message!(
            "health.feature-gap-fix",
            "Upgrade them to {} or later, which does not interrupt their guests",
            feature.release()
        );
        let urgency = if feature.is_essential() { Urgency::Now } else { Urgency::Soon };
        add_finding(findings, urgency, SYMPTOM, message, next);
    }
    if !facts.outdated_hosts.is_empty() {
        let message = message!(
            "health.outdated-agents",
            "The agents on {} lack features of this release. Requests that need them for instances on those hosts are refused.",
            names(facts.outdated_hosts)
        );
        let next = message!(
            "health.outdated-agents-fix",
            "Upgrade these agents, which does not interrupt their guests"
        );
        add_finding(findings, Urgency::Soon, SYMPTOM, message, next);
    }
}
