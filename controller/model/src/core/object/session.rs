//! The stored part of a session that its user does not see, and the proofs that credentials carry.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::core::version::ClusterVersion;

/// Internal state of a session.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SessionDetail {
    /// The credential with which the user first signed in; never another session.
    pub proof: Proof,
    /// Whether a passkey or an identity provider started this very session.
    pub is_direct: bool,
    /// The session whose link started this one, and with which it ends.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub parent: Option<Uuid>,
}

/// The revocation check that State applies to a valid token. Its form is frozen: sessions store it, and tokens carry it.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum Proof {
    /// None: the external issuer is responsible for the token. Cluster version 7 has [`Proof::Provider`] for its users.
    #[default]
    Foreign,
    /// A token of the built-in issuer, which may have been revoked.
    Own {
        /// Issue time, in Unix seconds.
        issued_unix_s: u64,
    },
    /// The session of a user account, which may have been reset or deleted.
    Passkey {
        /// The account's uid.
        uid: Uuid,
        /// The account's generation.
        generation: u32,
        /// Time at which the user presented a passkey, in Unix seconds.
        issued_unix_s: u64,
    },
    /// A service account token, whose key may have been removed from the account.
    Account {
        /// The account's tenant.
        tenant: String,
        /// The account.
        name: String,
        /// The key id.
        kid: String,
        /// The key, in base64url.
        x: String,
    },
    /// A recorded session, which may have ended.
    Session {
        /// The session's uid.
        id: Uuid,
    },
    /// A token or a sign-in of an identity provider.
    Provider {
        /// Whether the provider has attested a second factor.
        has_second_factor: bool,
        /// The start of the session, in Unix seconds, so that a revocation can end it. `None` for the provider's own tokens.
        signed_in_unix_s: Option<u64>,
    },
    /// A token of the built-in issuer with which an operator needs no second factor.
    Emergency {
        /// Issue time, in Unix seconds.
        issued_unix_s: u64,
    },
    /// None: a controller acts for a subject whose credential it has already checked.
    Vouched,
}

impl Proof {
    /// Returns the session that the credential belongs to, if any.
    pub fn session_id(&self) -> Option<Uuid> {
        if let Proof::Session { id } = self { Some(*id) } else { None }
    }

    /// Returns the proof in a form that all controllers of a cluster at `version` can read.
    #[must_use]
    pub fn as_of(self, version: ClusterVersion) -> Proof {
        match self {
            proof if version >= ClusterVersion::WITH_SECOND_FACTORS => proof,
            Proof::Provider { signed_in_unix_s: None, .. } | Proof::Vouched => Proof::Foreign,
            Proof::Provider { signed_in_unix_s: Some(issued_unix_s), .. }
            | Proof::Emergency { issued_unix_s } => Proof::Own { issued_unix_s },
            proof => proof,
        }
    }
}
