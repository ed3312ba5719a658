//! The reasons why a migration, a drain or a failover cannot move a resource. They name hosts, so they are for operators only.
//!
//! `apply` stores some of these texts, so they may change only together with the cluster version.

use rempart_api::Urn;

use crate::core::capacity::requirements::PlacementRule;

/// A reason why a resource cannot move.
#[derive(Debug, thiserror::Error)]
pub(crate) enum MoveObstacle {
    // The resource cannot leave its host.
    #[error("it is not on any host yet")]
    Unplaced,
    #[error("its host {0} is unreachable")]
    SourceUnreachable(String),
    #[error("libvirt on its host {0} is down")]
    SourceLibvirtDown(String),
    #[error("the agent on its host {0} is too old for migrations; upgrade it first")]
    SourceAgentTooOld(String),
    #[error("volume {0} is locked; have its tenant supply the key")]
    Locked(String),
    #[error(
        "volume {0} cannot move into or out of Ceph; have its tenant copy a snapshot or restore a backup to a volume of another SKU"
    )]
    CephBoundary(String),
    #[error(
        "the snapshots of volume {0} depend on its image, so it cannot move into a storage pool; have them deleted first"
    )]
    SnapshotsNeedImage(String),
    #[error("an image of {0} waits for the guest to stop")]
    ImageAwaitsStop(Urn),
    #[error("its guest does not release the detached volume {0}, so it can only move cold")]
    VolumeNotReleased(String),
    #[error("its guest has a GPU, so it can only move cold")]
    HasGpus,
    #[error("{noun} {name} {1}", noun = .0.kind().noun(), name = .0.name())]
    Member(Urn, MemberCondition),
    #[error("the resource has changed meanwhile")]
    Changed,
    #[error("it is being copied from volume {0}, which has to move first")]
    OriginMovesFirst(String),
    #[error("migration {0} has not finished")]
    UnfinishedMigration(String),

    // A host cannot take the resource.
    #[error("no such host")]
    UnknownHost,
    #[error("the resource is already there; choose another host")]
    SameHost,
    #[error("{}", describe(*.0))]
    Placement(PlacementRule),
    #[error("its agent is too old for migrations")]
    AgentTooOldForMigrations,
    #[error("its agent is too old for failovers")]
    AgentTooOldForFailovers,
    #[error("its agent has no migration-address")]
    NoMigrationAddress,
    #[error("may have a stale copy of a volume; adopt or quarantine it with rempart fleet orphans")]
    StaleCopy,
    #[error("one host uses KVM and the other emulates guests")]
    OtherAcceleration,
    #[error("no support for {0}")]
    MissingHardware(String),
    #[error("its CPU vendor is {0} instead of {1}, so the guest can only move cold")]
    OtherCpuVendor(String, String),
    #[error("no access to {0}")]
    NoAccess(&'static str),
    #[error("its tunnels use another IP version")]
    OtherIpVersion,
    #[error("libvirt on host {0} is down")]
    TargetLibvirtDown(String),
    #[error("host {0} is being drained")]
    TargetDrained(String),

    // The choice of a target has failed.
    #[error("host {0}: {1}")]
    RequiredHost(String, Box<MoveObstacle>),
    #[error("there is no other host")]
    NoOtherHost,
    #[error("no host can take it ({0})")]
    NoSuitableHost(String),

    // A drain gives up.
    #[error("{0} migrations failed ({1}: {2})")]
    TooManyFailures(usize, String, String),
    #[error("a cold migration failed, and a drain restarts a guest only once ({0}: {1})")]
    ColdAttemptFailed(String, String),
    #[error(
        "the agent on its host {0} is too old to prove that a cold migration would work; upgrade it first"
    )]
    NoPreflight(String),
}

/// A condition that keeps an instance or volume on its host.
#[derive(Debug, thiserror::Error)]
pub(crate) enum MemberCondition {
    #[error("is already being migrated")]
    Migrating,
    #[error("waits for a volume from another host")]
    AwaitsVolume,
    #[error("is being resized or rebuilt")]
    ChangingOffline,
    #[error("is being deleted")]
    Deleting,
    #[error("is locked; have its tenant supply the key")]
    Locked,
    #[error("is in state error")]
    Failed,
    #[error("is being created")]
    Creating,
    #[error("has a problem on its host ({0})")]
    Failing(String),
}

fn describe(rule: PlacementRule) -> String {
    let description = match rule {
        PlacementRule::Pool => "without the storage pool".to_owned(),
        PlacementRule::Revoked => "revoked".to_owned(),
        rule => rule.tenant_description(),
    };
    match description.split_once(' ') {
        Some(("with", rest)) => format!("has {rest}"),
        Some(("without", rest)) => format!("lacks {rest}"),
        _ => format!("is {description}"),
    }
}
