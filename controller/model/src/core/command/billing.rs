//! The commands for statements.

use rempart_api::billing::{Month, Treatment};
use serde::{Deserialize, Serialize};

/// See [`super::Command::Billing`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum BillingCommand {
    /// Advances the clock of an idle cluster, so that a long time between two entries always means an outage or a wrong clock.
    Tick,
    /// Closes a month, and all months before it.
    Close {
        /// The month.
        month: Month,
        /// An operator's decision on their unobserved periods.
        #[serde(skip_serializing_if = "Option::is_none", default)]
        unobserved: Option<Treatment>,
    },
}
