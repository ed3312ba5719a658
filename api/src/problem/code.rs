//! Stable error codes, for callers that react to a particular cause.

use serde::{Deserialize, Serialize};

macro_rules! codes {
    ($($(#[doc = $doc:literal])+ $variant:ident = $name:literal,)+) => {
        /// The cause of an error. A released code keeps its name and meaning.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
        pub enum ErrorCode {
            $($(#[doc = $doc])+ #[serde(rename = $name)] $variant,)+
        }

        impl ErrorCode {
            /// All codes.
            pub const ALL: &[ErrorCode] = &[$(ErrorCode::$variant),+];

            /// Returns the code as the API writes it.
            pub const fn name(self) -> &'static str {
                match self { $(ErrorCode::$variant => $name),+ }
            }
        }
    };
}

codes! {
    /// The server does not serve this path. It may be older than the client.
    UnknownRoute = "unknown-route",
    /// The operation needs a cluster version that not every controller supports yet.
    ClusterVersion = "cluster-version",
    /// The caller has no permission for the request.
    PermissionDenied = "permission-denied",
    /// The resource does not exist. Resources: that one.
    NotFound = "not-found",
    /// The tenant, workspace or network in the path does not exist. Resources: that one.
    ParentNotFound = "parent-not-found",
    /// The name is taken. Resources: the existing one.
    AlreadyExists = "already-exists",
    /// The resource is being deleted, so its name is not free yet. Resources: that one.
    BeingDeleted = "being-deleted",
    /// The server does not know an extension.
    UnknownExtension = "unknown-extension",
    /// The request exceeds a quota.
    QuotaExceeded = "quota-exceeded",
    /// The instance's host lacks the vCPUs or memory.
    NoCapacity = "no-capacity",
    /// No address pool has a free public address.
    NoPublicAddress = "no-public-address",
    /// The address or CIDR block belongs to another resource.
    AddressInUse = "address-in-use",
    /// Other resources refer to the one to delete. Resources: the first few of them.
    UsedBy = "used-by",
    /// A volume, NIC or public IP is attached elsewhere. Resources: pairs of it and its holder.
    Attached = "attached",
    /// A guest has not released a detached volume yet. This ends without another request.
    NotReleased = "not-released",
    /// A copy is being made from the resource. This ends without another request.
    BeingCopied = "being-copied",
    /// The volume has no data yet, because no instance has used it, or because it is still being copied.
    NotProvisioned = "not-provisioned",
    /// The image or volume is blank, so there is no file to download.
    Blank = "blank",
    /// A volume to delete has snapshots. Resources: the first few of them.
    HasSnapshots = "has-snapshots",
    /// Deletion protection is on. Resources: the protected one.
    Protected = "protected",
    /// The resource is a part of a managed service, and changes only with it. Resources: that service.
    Managed = "managed",
    /// The workflow would no longer do what its dry run listed.
    PlanChanged = "plan-changed",
    /// The resource is being moved to another host. This ends without another request. Resources: the one that moves.
    Migrating = "migrating",
    /// The resource cannot leave its host, or no host can take it. Resources: the one to move.
    CannotMigrate = "cannot-migrate",
    /// The request affects instances on hosts whose agents must be upgraded first. Resources: some of those instances.
    AgentTooOld = "agent-too-old",
    /// The request would raise the monthly rate above an enforced budget.
    BudgetExceeded = "budget-exceeded",
    /// The tenant or the installation requires a second factor, and the caller has signed in without one.
    SecondFactorRequired = "second-factor-required",
}
