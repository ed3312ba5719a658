//! The replicated cluster version, which gates the entries and semantics that may be written to the log.
//!
//! ```text
//!   program N:     reads 1 to N; writes the features of N once State is at N
//!   State:         moves to N once every controller has reported that it reads N (`Command::Upgrade`)
//! ```
//!
//! The version rises by one at a time and never falls: data written at a version stays in logs, rows and snapshots permanently, and
//! a program that does not know the version halts there.
//!
//! A release serves only [`ClusterVersion::OLDEST_SERVED`] and its successor, so only `apply` knows the earlier versions: it replays
//! old entries with their original semantics. At an earlier version, controllers offer nothing but cluster management, and raise the
//! version step by step. A controller that was off for years, or an old backup, therefore needs no intermediate release.
//!
//! | version | adds |
//! |---|---|
//! | 1 | everything that predates versioning |
//! | 2 | `Command::Digest`: replicas compare their state; `Command::Compare`, `Command::Resume`: a restored cluster is compared with its hosts; `Command::Put` of the region: its zones change; start times of host failures |
//! | 3 | host disk usage in `Command::HostSeen`; `Command::Create`: a create-only PUT; `Command::Adopt`, and the orphan details that hosts report for it; networks that carry packets: their VNIs, the NICs in guests' hardware, and hosts' network settings; `Command::Instance`: instance actions in any state; hosts' guest hardware capabilities, and hardware upgrades; subjects of up to 288 characters; hot-unplug of volumes; `Command::Revert`, and snapshots; `Command::Backup`, and backups; encrypted volumes, and `Command::Unlock`; storage pools; browser sessions |
//! | 4 | `Command::Batch`, owners and deletion protection; `Command::Migration`, and drains; `Command::Failover`, fences and BMCs; volume backup format 2, and calendar schedules; encrypted uploads; the identity of imported guests; `Command::HostAddresses`; default SKUs; the other constants below that are 4 |
//! | 5 | `Command::Model`, the model catalogue and model endpoints; `Command::User`; `Command::Download`; `Command::Network`; load balancers, certificates and NAT gateways; GPUs; the other constants below that are 5 |
//! | 6 | `Command::Session`, `Command::Member`, `Command::Billing`, `Command::Notification`, `Command::ObjectStorage`, `Command::Audit`; the constants below that are 6 |
//! | 7 | not released yet: `Command::Recovery`, `Command::Schedule`, `Command::WorkspaceKey`, `Command::Access`; the constants below that are 7 |
//!
//! Versions 1 and 2 were released in `be371ab`, 3 in `7a0139e`, 4 in `d22dd728`, 5 in `cbd8cd2c`, and 6 in `de0ae4b2`. Their entries
//! and meanings are frozen.

mod since;

use rempart_api::ErrorCode;
use serde::{Deserialize, Serialize};

use super::refusal::Refusal;
use super::state::State;
pub(crate) use since::has_routing_fields;

/// A cluster version. Defaults to the first if absent from stored data.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ClusterVersion(pub u32);

impl ClusterVersion {
    /// The version of clusters that predate versioning.
    pub const FIRST: ClusterVersion = ClusterVersion(1);
    /// The oldest version at which this program serves tenants and hosts: that of the last release.
    pub const OLDEST_SERVED: ClusterVersion = ClusterVersion(6);
    /// The newest version that this program knows.
    pub const NEWEST: ClusterVersion = ClusterVersion(7);

    /// The first version that records when a host's failure began.
    pub(crate) const WITH_FAILURE_TIMES: ClusterVersion = ClusterVersion(2);

    /// The first version that records hosts' disk usage and the last desired state of orphans.
    pub(crate) const WITH_DISK_USAGE: ClusterVersion = ClusterVersion(3);

    /// The first version at which networks carry packets.
    pub(crate) const WITH_NETWORKS: ClusterVersion = ClusterVersion(3);

    /// The first version with [`Command::Instance`].
    pub(crate) const WITH_INSTANCE_ACTIONS: ClusterVersion = ClusterVersion(3);

    /// The first version at which guests get, and can upgrade to, the newest hardware that their zone's hosts support.
    pub(crate) const WITH_GUEST_HARDWARE: ClusterVersion = ClusterVersion(3);

    /// The first version that accepts subjects as long as OpenID Connect allows.
    pub(crate) const WITH_LONG_SUBJECTS: ClusterVersion = ClusterVersion(3);

    /// The first version with [`Command::Create`].
    pub(crate) const WITH_CREATE: ClusterVersion = ClusterVersion(3);

    /// The first version with hot-unplug of volumes.
    pub const WITH_HOT_UNPLUG: ClusterVersion = ClusterVersion(3);

    /// The first version with snapshots and backups.
    pub(crate) const WITH_SNAPSHOTS: ClusterVersion = ClusterVersion(3);

    /// The first at which backups are stored in format 2, and their targets are probed.
    pub(crate) const WITH_BACKUP_GENERATIONS: ClusterVersion = ClusterVersion(4);

    /// The first at which volumes can be encrypted.
    pub(crate) const WITH_ENCRYPTION: ClusterVersion = ClusterVersion(3);

    /// The first at which a storage SKU can limit its volumes.
    pub(crate) const WITH_VOLUME_LIMITS: ClusterVersion = ClusterVersion(3);

    /// The first version with storage pools.
    pub(crate) const WITH_POOLS: ClusterVersion = ClusterVersion(3);

    /// The first at which a new volume, NIC or instance can take over the identity of an exported one.
    pub const WITH_GUEST_IDENTITY: ClusterVersion = ClusterVersion(4);

    /// The first at which an upload to an encrypted volume is stored encrypted.
    pub(crate) const WITH_ENCRYPTED_UPLOADS: ClusterVersion = ClusterVersion(4);

    /// The first at which restoring a snapshot checks the attachments of its volumes and restores the instance-id.
    pub(crate) const WITH_CHECKED_RESTORES: ClusterVersion = ClusterVersion(4);

    /// The first at which a subnet's router address is assigned automatically only when no other is free.
    pub(crate) const WITH_ROUTER_ADDRESS_LAST: ClusterVersion = ClusterVersion(4);

    /// The first at which the addresses that a running guest has leased cannot change.
    pub(crate) const WITH_STABLE_LEASES: ClusterVersion = ClusterVersion(4);

    /// The first that records default SKUs.
    pub(crate) const WITH_DEFAULT_SKUS: ClusterVersion = ClusterVersion(4);

    /// The first at which hosts report their addresses on the external network, and address pools skip them.
    pub(crate) const WITH_HOST_ADDRESSES: ClusterVersion = ClusterVersion(4);

    /// The failures that `apply` itself stores have their current wording. The text is part of the digest.
    pub(crate) const WITH_REWORDED_FAILURES: ClusterVersion = ClusterVersion(4);

    /// The first at which a host's reboot is recorded in the history of its instances.
    pub(crate) const WITH_REBOOT_HISTORY: ClusterVersion = ClusterVersion(4);

    /// The first with [`Command::Batch`], owners, deletion protection, and the settings of an instance in its backups.
    pub(crate) const WITH_WORKFLOWS: ClusterVersion = ClusterVersion(4);

    /// The first at which backup schedules have a time of day and calendar retention.
    pub(crate) const WITH_CALENDAR_SCHEDULES: ClusterVersion = ClusterVersion(4);

    /// The first with migrations and drains.
    pub(crate) const WITH_MIGRATIONS: ClusterVersion = ClusterVersion(4);

    /// The first with fences, and the failover priority of instances.
    pub(crate) const WITH_FAILOVER: ClusterVersion = ClusterVersion(4);

    /// The first at which a refused adoption gives the host's reason for withholding the orphan.
    pub(crate) const WITH_WITHHELD_ORPHANS: ClusterVersion = ClusterVersion(5);

    /// The first with preflight checks, locked volumes, and migrations that time out or await the restart of their guest.
    pub(crate) const WITH_SAFE_DRAINS: ClusterVersion = ClusterVersion(5);

    /// The first that records why an unreachable host is not fenced.
    pub(crate) const WITH_FENCE_OBSTACLES: ClusterVersion = ClusterVersion(5);

    /// The first that extends a fence to the addresses that its host reports later.
    pub(crate) const WITH_GROWING_FENCES: ClusterVersion = ClusterVersion(5);

    /// The first in which a recovered volume can return to its old file, and a quarantined copy blocks no recovery.
    pub(crate) const WITH_RECOVERY_UNDO: ClusterVersion = ClusterVersion(5);

    /// The first in which an unchanged password requests a new check of a failing BMC.
    pub(crate) const WITH_BMC_RETRIES: ClusterVersion = ClusterVersion(5);

    /// The first that records the uid of a part's owner, and of a backup's schedule and instance.
    pub(crate) const WITH_OWNER_UIDS: ClusterVersion = ClusterVersion(5);

    /// The first in which the backups that a shorter retention releases stay for a grace period.
    pub(crate) const WITH_RETENTION_GRACE: ClusterVersion = ClusterVersion(5);

    /// The first in which a protected instance keeps its boot volume, whatever the requests.
    pub(crate) const WITH_PROTECTED_BOOT_VOLUMES: ClusterVersion = ClusterVersion(5);

    /// The first in which a volume can be deleted as soon as its backup is stored.
    pub(crate) const WITH_DELETION_AFTER_BACKUP: ClusterVersion = ClusterVersion(5);

    /// The first in which a backup saves the extensions and disk buses of its instance.
    pub(crate) const WITH_SAVED_EXTENSIONS: ClusterVersion = ClusterVersion(5);

    /// The first with [`BatchStep::RollBack`].
    pub(crate) const WITH_RESTORES_IN_PLACE: ClusterVersion = ClusterVersion(5);

    /// The first version with `Command::Network`: the network policy, and the servers' reports for it.
    pub(crate) const WITH_NETWORK_POLICY: ClusterVersion = ClusterVersion(5);

    /// The first version that refuses the overlaps in which an accepted request could be lost.
    pub(crate) const WITH_CORRECTED_CONFLICTS: ClusterVersion = ClusterVersion(5);

    /// The first version with model endpoints, their provider in roles, and reports on managed services.
    pub(crate) const WITH_MODEL_ENDPOINTS: ClusterVersion = ClusterVersion(5);

    /// The first in which a migration's target can still take over if it returns while its recovery waits.
    pub(crate) const WITH_TAKEOVER_DURING_RECOVERY: ClusterVersion = ClusterVersion(5);

    /// The first version with GPUs in SKUs, quotas, hosts' reports and guests' hardware.
    pub(crate) const WITH_GPUS: ClusterVersion = ClusterVersion(5);
    /// Images with a source file, and `Command::Download`.
    pub const WITH_IMAGE_DOWNLOADS: ClusterVersion = ClusterVersion(5);
    /// Audit rows record what a PUT has changed.
    pub(crate) const WITH_AUDIT_CHANGES: ClusterVersion = ClusterVersion(5);
    /// The first version with NAT gateways, their provider in roles, their quota, and routes to them.
    pub(crate) const WITH_NAT_GATEWAYS: ClusterVersion = ClusterVersion(5);

    /// The first version in which requests, placements and moves respect the features of each host's agent.
    pub(crate) const WITH_AGENT_GATE: ClusterVersion = ClusterVersion(6);

    /// The first version with the routes of load balancers, their protocols towards members, and a result for each health check.
    pub(crate) const WITH_BALANCER_ROUTES: ClusterVersion = ClusterVersion(6);

    /// The first version in which a replaced certificate is served until its successor is ready.
    pub(crate) const WITH_RETAINED_CERTIFICATES: ClusterVersion = ClusterVersion(6);

    /// The first version that records the challenges of an order, and the times that a certificate authority asks for.
    pub(crate) const WITH_SHARED_ACME_ACCOUNT: ClusterVersion = ClusterVersion(6);

    /// The first version that records sessions, so that they can be listed and ended.
    pub(crate) const WITH_RECORDED_SESSIONS: ClusterVersion = ClusterVersion(6);

    /// The first version with `Command::Member`.
    pub(crate) const WITH_MEMBER_INVITATIONS: ClusterVersion = ClusterVersion(6);

    /// The first version in which emulated guests get x86-64-v2, which Enterprise Linux 9 needs.
    pub(crate) const WITH_EMULATED_X86_64_V2: ClusterVersion = ClusterVersion(6);

    /// The first version that sizes a model endpoint by its context, and rolls back a change that fails.
    pub(crate) const WITH_ENDPOINT_ROLLOUTS: ClusterVersion = ClusterVersion(6);

    /// The first version in which a model endpoint can have GPUs.
    pub(crate) const WITH_GPU_ENDPOINTS: ClusterVersion = ClusterVersion(6);
    /// The first version in which a model endpoint can have an automatic certificate.
    pub(crate) const WITH_ENDPOINT_DOMAINS: ClusterVersion = ClusterVersion(6);
    /// The first version in which a model can have a token for its hub.
    pub(crate) const WITH_HUB_TOKENS: ClusterVersion = ClusterVersion(6);
    /// The first version in which hosts track the changes to volume files, and report the read statistics of backups.
    pub(crate) const WITH_CHANGE_TRACKING: ClusterVersion = ClusterVersion(6);
    /// The first version in which an instance can have a CD drive.
    pub(crate) const WITH_CD_DRIVES: ClusterVersion = ClusterVersion(6);
    /// The first version with a rescue mode for instances.
    pub(crate) const WITH_RESCUE_MODE: ClusterVersion = ClusterVersion(6);
    /// The first version in which an instance can have a hardware profile, a hardware revision, a watchdog and an SMBIOS UUID.
    pub(crate) const WITH_HARDWARE_PROFILES: ClusterVersion = ClusterVersion(6);
    /// The first version in which a volume can have a TPM.
    pub(crate) const WITH_TPMS: ClusterVersion = ClusterVersion(6);
    /// The first version with provider networks, and the hosts' reports on their links to them.
    pub(crate) const WITH_PROVIDER_NETWORKS: ClusterVersion = ClusterVersion(6);
    /// The first version in which an upload can stream into a volume on its host.
    pub(crate) const WITH_VOLUME_UPLOADS: ClusterVersion = ClusterVersion(6);
    /// The first version that meters resources, and whose control plane backups contain usage records.
    pub(crate) const WITH_METERING: ClusterVersion = ClusterVersion(6);
    /// The first version that has notification channels.
    pub(crate) const WITH_NOTIFICATIONS: ClusterVersion = ClusterVersion(6);
    /// The first version that has the object gateway and its accounts.
    pub(crate) const WITH_OBJECT_STORAGE: ClusterVersion = ClusterVersion(6);
    /// The first version whose audit trail has refused requests and checkpoints, and can be streamed.
    pub(crate) const WITH_AUDIT_TREE: ClusterVersion = ClusterVersion(6);
    /// The first version that tells a tenant to wait for a copy that cannot be attached yet.
    pub(crate) const WITH_UNFINISHED_COPIES: ClusterVersion = ClusterVersion(6);

    /// The first version at which a change of a NIC's secondary addresses cannot move the router of a running guest.
    pub(crate) const WITH_STABLE_ROUTERS: ClusterVersion = ClusterVersion(7);
    /// The first version that backs the control plane up to the backup targets, and hands out a recovery kit.
    pub const WITH_RECOVERY: ClusterVersion = ClusterVersion(7);
    /// The first version in which a PUT keeps the extensions that are safeguards, and the secret key of a backup target.
    pub(crate) const WITH_KEPT_SAFEGUARDS: ClusterVersion = ClusterVersion(7);
    /// The first version in which a schedule can cover instances and unattached volumes, and records its refused backups.
    pub(crate) const WITH_WORKSPACE_SCHEDULES: ClusterVersion = ClusterVersion(7);
    /// The first version in which permissions end with the account, role or workspace that they name, and invitations name images.
    pub(crate) const WITH_REVOKED_GRANTS: ClusterVersion = ClusterVersion(7);
    /// The first version in which a copied or restored volume keeps the encryption of its source.
    pub(crate) const WITH_INHERITED_ENCRYPTION: ClusterVersion = ClusterVersion(7);
    /// The first version in which a SKU keeps its price while it is in use, and budgets exempt only replacements and single exports.
    pub(crate) const WITH_STRICT_BILLING: ClusterVersion = ClusterVersion(7);
    /// The first version in which a host that is revoked or removed loses its access to Ceph.
    pub(crate) const WITH_CEPH_REVOCATION: ClusterVersion = ClusterVersion(7);
    /// The first version in which hosts report whether they can serve gRPC, and new ports for it need such a host.
    pub const WITH_SAFE_GRPC: ClusterVersion = ClusterVersion(7);
    /// The first version in which a new tenant has a default quota of resources.
    pub(crate) const WITH_DEFAULT_QUOTA: ClusterVersion = ClusterVersion(7);
    /// The first version in which an S3 account remembers the backup destinations of its revoked keys, and a bucket has `sameDisk`.
    pub(crate) const WITH_GUARDED_BACKUP_BUCKETS: ClusterVersion = ClusterVersion(7);
    /// Deletion protection also refuses the restore of a snapshot.
    pub(crate) const WITH_PROTECTED_DATA: ClusterVersion = ClusterVersion(7);
    /// A backup prefers a target on other disks, and a recovery a backup that lacks no changes.
    pub(crate) const WITH_SAFEST_BACKUPS: ClusterVersion = ClusterVersion(7);
    /// Tokens stay revoked when their revocation is deleted.
    pub(crate) const WITH_FINAL_REVOCATIONS: ClusterVersion = ClusterVersion(7);
    /// The first version that the founding of a cluster can name.
    pub const WITH_VERSIONED_FOUNDING: ClusterVersion = ClusterVersion(7);
    /// The first version whose audit trail has the creation and deletion of S3 buckets.
    pub const WITH_AUDITED_BUCKETS: ClusterVersion = ClusterVersion(7);
    /// The first version that notifies tenants of S3 accounts that are nearly full.
    pub(crate) const WITH_QUOTA_WARNINGS: ClusterVersion = ClusterVersion(7);
    /// The first version in which S3 accounts can have limited keys, and the audit trail names their keys.
    pub const WITH_LIMITED_KEYS: ClusterVersion = ClusterVersion(7);
    /// The first version that encrypts the tunnels between hosts, and records whether Ceph encrypts its traffic.
    pub const WITH_ENCRYPTED_TUNNELS: ClusterVersion = ClusterVersion(7);
    /// The first version whose images can be encrypted, and whose hosts encrypt TPMs.
    pub const WITH_ENCRYPTED_IMAGES: ClusterVersion = ClusterVersion(7);
    /// The first version whose operators can require the encryption of volumes.
    pub const WITH_REQUIRED_ENCRYPTION: ClusterVersion = ClusterVersion(7);
    /// The first version whose volumes can be encrypted after their creation.
    pub(crate) const WITH_LATE_ENCRYPTION: ClusterVersion = ClusterVersion(7);
    /// The first version with workspace keys.
    pub(crate) const WITH_WORKSPACE_KEYS: ClusterVersion = ClusterVersion(7);
    /// The first version that can require a second factor, and that records the use of credentials.
    pub const WITH_SECOND_FACTORS: ClusterVersion = ClusterVersion(7);
    /// The first version whose audit trail has the addresses of clients, and the values that a request has changed.
    pub const WITH_AUDITED_VALUES: ClusterVersion = ClusterVersion(7);
    /// The first version whose refusals name a quota of one in the singular.
    pub(crate) const WITH_SINGULAR_QUOTAS: ClusterVersion = ClusterVersion(7);
    /// The first version whose controllers all read a wrapped root key.
    pub const WITH_WRAPPED_ROOT_KEY: ClusterVersion = ClusterVersion(7);

    /// Returns the next version.
    #[must_use]
    pub const fn next(self) -> ClusterVersion {
        ClusterVersion(self.0 + 1)
    }

    pub(crate) fn is_first(&self) -> bool {
        *self == Self::FIRST
    }

    /// Checks that this program can take part in a cluster of this version.
    ///
    /// # Errors
    /// A message with the reason and the remedy.
    pub fn check_known(self) -> Result<(), String> {
        if self > Self::NEWEST {
            return Err(format!(
                "the cluster is at version {self}, which needs a release after {}; this one supports versions {} to {}. Install the \
                 release that the other controllers run",
                env!("CARGO_PKG_VERSION"),
                Self::FIRST,
                Self::NEWEST
            ));
        }
        if self < Self::FIRST {
            return Err(format!(
                "the cluster version {self} is invalid: the lowest version that any release writes is {}; restore a backup",
                Self::FIRST
            ));
        }
        Ok(())
    }
}

impl Default for ClusterVersion {
    fn default() -> Self {
        Self::FIRST
    }
}

impl std::fmt::Display for ClusterVersion {
    fn fmt(&self, to: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(to)
    }
}

impl State {
    /// Returns whether the cluster serves tenants and hosts. Until then, it only raises its version.
    pub fn is_served(&self) -> bool {
        self.core.version >= ClusterVersion::OLDEST_SERVED
    }

    /// Checks that the cluster version is at least `since`.
    ///
    /// # Errors
    /// [`super::refusal::RefusalClass::Conflict`], with the required version.
    pub fn check_version(&self, since: ClusterVersion) -> Result<(), Refusal> {
        let now = self.core.version;
        if now >= since {
            return Ok(());
        }
        Err(Refusal::conflict(format!(
            "this operation needs cluster version {since}, but the cluster is at version {now}; the version is raised \
             automatically once every controller runs a release that supports it"
        )).with_code(ErrorCode::ClusterVersion, []))
    }
}
