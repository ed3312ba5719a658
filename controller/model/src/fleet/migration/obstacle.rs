//! The reasons why a migration, a drain or a failover cannot move a resource. They name hosts, so they are for operators only.
//!
//! `apply` stores some of these texts, so they may change only together with the cluster version.

use rempart_api::Urn;

use crate::core::capacity::requirements::PlacementRule;
use crate::core::message::Message;

/// Defines an enum of causes, each with its [`Message`].
macro_rules! causes {
    ($(#[$doc:meta])* $visibility:vis enum $name:ident { $($cause:ident $(($($field:ident: $type:ty),+))? => $message:expr,)+ }) => {
        $(#[$doc])*
        #[derive(Debug)]
        $visibility enum $name { $($cause $(($($type),+))?),+ }

        impl $name {
            $visibility fn message(&self) -> Message {
                match self { $(Self::$cause $(($($field),+))? => $message),+ }
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, to: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                to.write_str(&self.message())
            }
        }
    };
}

causes! {
    /// A reason why a resource cannot move.
    pub(crate) enum MoveObstacle {
        // The resource cannot leave its host.
        Unplaced => message!("migration.unplaced", "it is not on any host yet"),
        SourceUnreachable(host: String) => message!("migration.source-unreachable", "its host {host} is unreachable"),
        SourceLibvirtDown(host: String) => message!("migration.source-libvirt", "libvirt on its host {host} is down"),
        SourceAgentTooOld(host: String) =>
            message!("migration.source-too-old", "the agent on its host {host} is too old for migrations; upgrade it first"),
        Locked(volume: String) => message!("migration.volume-locked", "volume {volume} is locked; have its tenant supply the key"),
        KeyUnavailable(volume: String) =>
            message!("migration.key-unavailable", "the workspace key of volume {volume} is not available; have its tenant check the key"),
        CephBoundary(volume: String) => message!(
            "migration.ceph-boundary",
            "volume {volume} cannot move into or out of Ceph; have its tenant copy a snapshot or restore a backup to a volume of another SKU"
        ),
        SnapshotsNeedImage(volume: String) => message!(
            "migration.snapshots-need-image",
            "the snapshots of volume {volume} depend on its image, so it cannot move into a storage pool; have them deleted first"
        ),
        ImageAwaitsStop(urn: Urn) => message!("migration.image-pending", "an image of {urn} waits for the guest to stop"),
        VolumeNotReleased(volume: String) =>
            message!("migration.volume-held", "its guest does not release the detached volume {volume}, so it can only move cold"),
        HasGpus => message!("migration.has-gpus", "its guest has a GPU, so it can only move cold"),
        Member(urn: Urn, condition: MemberCondition) => condition.of(urn),
        Changed => message!("failover.resource-changed", "the resource has changed meanwhile"),
        OriginMovesFirst(volume: String) =>
            message!("failover.copy-pending", "it is being copied from volume {volume}, which has to move first"),
        UnfinishedMigration(name: String) => message!("target.earlier-migration", "migration {name} has not finished"),

        // A host cannot take the resource.
        UnknownHost => message!("target.missing", "no such host"),
        SameHost => message!("target.same", "the resource is already there; choose another host"),
        Placement(rule: PlacementRule) => describe(*rule),
        AgentTooOldForMigrations => message!("target.too-old", "its agent is too old for migrations"),
        AgentTooOldForFailovers => message!("failover.old-agent", "its agent is too old for failovers"),
        NoMigrationAddress => message!("target.no-address", "its agent has no migration-address"),
        StaleCopy =>
            message!("failover.stale-volume", "may have a stale copy of a volume; adopt or quarantine it with rempart fleet orphans"),
        OtherAcceleration => message!("target.acceleration", "one host uses KVM and the other emulates guests"),
        MissingHardware(hardware: Message) => message!("target.unsupported", "no support for {hardware}"),
        OtherCpuVendor(found: String, wanted: String) =>
            message!("target.cpu-vendor", "its CPU vendor is {found} instead of {wanted}, so the guest can only move cold"),
        NoAccess(network: Message) => message!("target.no-access", "no access to {network}"),
        OtherIpVersion => message!("target.ip-version", "its tunnels use another IP version"),
        TargetLibvirtDown(host: String) => message!("migration.target-libvirt", "libvirt on host {host} is down"),
        TargetDrained(host: String) => message!("migration.target-draining", "host {host} is being drained"),

        // The choice of a target has failed.
        RequiredHost(host: String, why: Message) => message!("target.named", "host {host}: {why}"),
        NoOtherHost => message!("migration.no-other-host", "there is no other host"),
        NoSuitableHost(reasons: Message) => message!("migration.no-target", "no host can take it ({reasons})"),

        // A drain gives up.
        TooManyFailures(count: usize, name: String, why: String) =>
            message!("drain.gave-up", "{count} migrations failed ({name}: {why})"),
        ColdAttemptFailed(name: String, why: String) =>
            message!("drain.restarted-once", "a cold migration failed, and a drain restarts a guest only once ({name}: {why})"),
        NoPreflight(host: String) => message!(
            "drain.no-preflight",
            "the agent on its host {host} is too old to prove that a cold migration would work; upgrade it first"
        ),
    }
}

/// A condition that keeps an instance or volume on its host.
#[derive(Debug)]
pub(crate) enum MemberCondition {
    Migrating,
    AwaitsVolume,
    ChangingOffline,
    Incomplete,
    Deleting,
    Locked,
    Failed,
    Creating,
    Failing(String),
}

impl MemberCondition {
    fn of(&self, member: &Urn) -> Message {
        let (noun, name) = (member.kind().noun(), member.name());
        match self {
            Self::Migrating => {
                message!("migration.member-migrating", "{noun} {name} is already being migrated")
            }
            Self::AwaitsVolume => {
                message!("migration.member-waiting", "{noun} {name} waits for a volume from another host")
            }
            Self::ChangingOffline => {
                message!("migration.member-changing", "{noun} {name} is being resized or rebuilt")
            }
            Self::Incomplete => message!(
                "migration.member-incomplete",
                "{noun} {name} awaits the end of its upload; have its tenant finish the upload or delete it"
            ),
            Self::Deleting => message!("migration.member-deleting", "{noun} {name} is being deleted"),
            Self::Locked => {
                message!("migration.member-locked", "{noun} {name} is locked; have its tenant supply the key")
            }
            Self::Failed => message!("migration.member-error", "{noun} {name} is in state error"),
            Self::Creating => message!("migration.member-creating", "{noun} {name} is being created"),
            Self::Failing(reason) => {
                message!("migration.member-failing", "{noun} {name} has a problem on its host ({reason})")
            }
        }
    }
}

fn describe(rule: PlacementRule) -> Message {
    let description = match rule {
        PlacementRule::Pool => "without the storage pool".to_owned(),
        PlacementRule::Revoked => "revoked".to_owned(),
        rule => rule.tenant_description(),
    };
    match description.split_once(' ') {
        Some(("with", rest)) => message!("target.has", "has {rest}"),
        Some(("without", rest)) => message!("target.lacks", "lacks {rest}"),
        _ => message!("target.is", "is {description}"),
    }
}
