//! Adds the overdue notice to an explanation.

use rempart_api::Phase;

use crate::core::explanation::Explanation;
use crate::core::object::Object;
use crate::core::transition::Overdue;

/// Suffix of an overdue object's reason: `NoHost:Overdue`.
const OVERDUE: &str = "Overdue";

/// Extends `why` with the overdue notice.
pub(super) fn explain(object: &Object, overdue: &Overdue, why: Option<Explanation>) -> Explanation {
    let info = overdue.step.info();
    let base = why.unwrap_or_else(|| Explanation::shared("", &info.waits_for));
    let reason =
        if base.reason.is_empty() { OVERDUE.to_owned() } else { format!("{}:{OVERDUE}", base.reason) };
    let allowed = format_duration(overdue.after_s);
    let notice = if object.status.state == Phase::Error && overdue.step.has_failed() {
        message!(
            "status.deadline-missed",
            "The operation did not complete within {allowed}. It continues automatically and can still succeed."
        )
    } else {
        message!("status.slow", "This is taking longer than expected ({allowed}).")
    };
    Explanation::new(&reason, base.tenant.followed_by(&notice), base.operator.followed_by(notice))
}

/// Formats a duration: "10 minutes", "90 seconds", "24 hours".
pub(crate) fn format_duration(seconds: u64) -> String {
    let (count, noun) = match seconds {
        0..120 => (seconds, "second"),
        120..7200 => (seconds / 60, "minute"),
        _ => (seconds / 3600, "hour"),
    };
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}
