//! Commands about the access to tenants and to the installation.

use rempart_api::Urn;
use rempart_api::access::{CredentialKind, SecondFactorRule};
use serde::{Deserialize, Serialize};

/// See [`super::Command::Access`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum AccessCommand {
    /// Sets the people who need a second factor.
    Require {
        /// The tenant, or the region for the whole installation.
        urn: Urn,
        /// The new rule.
        rule: SecondFactorRule,
    },
    /// Records that subjects have just made authorised requests.
    Used(Vec<AccessUse>),
}

/// An authorised request of a subject.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AccessUse {
    /// The tenant in which the subject has acted; `None` if it has acted as an operator.
    pub tenant: Option<String>,
    /// The subject.
    pub subject: String,
    /// The way in which it has authenticated.
    pub credential: CredentialKind,
}
