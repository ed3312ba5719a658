//! The operations of a random scenario. Numbers are small throughout, so that names collide and sequences shrink well.

use proptest::prelude::*;

use crate::failover::FailoverOperation;
use crate::migration::MigrationOperation;
use crate::workflow::WorkflowOperation;

/// A kind of resource that can be put and deleted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ResourceKind {
    Tenant,
    Workspace,
    InstanceSku,
    StorageSku,
    Volume,
    Instance,
    Image,
    Network,
    Subnet,
    RouteTable,
    Gateway,
    Host,
    Account,
    Revocation,
    Nic,
    PublicIp,
    Group,
    Rule,
    Pool,
    Role,
    Assignment,
    WorkspaceQuota,
}

/// A resource, identified by its kind and by indexes of its tenant, workspace and name.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ResourceId {
    pub(crate) kind: ResourceKind,
    pub(crate) tenant: u8,
    pub(crate) workspace: u8,
    pub(crate) name: u8,
}

/// One event.
#[derive(Debug, Clone)]
pub(crate) enum Operation {
    /// PUT. `choice` selects the spec, `version` is the optional if-unmodified-since value, and `host` is the proposed host.
    Put {
        resource: ResourceId,
        choice: u16,
        version: Option<u8>,
        host: Option<u8>,
    },
    /// DELETE.
    Delete {
        resource: ResourceId,
        version: Option<u8>,
    },
    /// DELETE of an instance or volume that exists.
    DeleteAny {
        pick: u8,
    },
    /// A power action on an existing instance: 0 start, 1 stop, 2 restart.
    Power {
        pick: u8,
        action: u8,
    },
    InstanceAction {
        pick: u8,
        action: u8,
    },
    /// The end of an upload.
    Fill {
        resource: ResourceId,
        content: u8,
    },
    /// PUT of an image of a volume that is placed on a host, or of a downloaded image.
    Image {
        pick: u8,
    },
    /// The placement loop handles the instance that waits longest.
    PlaceWaiting,
    /// An arbitrary object is placed on an arbitrary host.
    PlaceAnything {
        pick: u8,
        host: u8,
    },
    /// A host introduces itself, with a wrong key if `key` is 0.
    HostSeen {
        host: u8,
        zone: u8,
        size: u8,
        healthy: bool,
        key: u8,
    },
    /// A host enrols with a token that is valid for `seconds`. The token names a zone if `zone` is 1 or 2.
    Enrol {
        host: u8,
        key: u8,
        zone: u8,
        token: u8,
        seconds: i8,
    },
    /// A new or reused token is redeemed, optionally for an object.
    Redeem {
        token: u8,
        seconds: i8,
        pick: Option<u8>,
    },
    /// 0 cordon, 1 and 2 uncordon, 3 revoke.
    HostAction {
        host: u8,
        action: u8,
    },
    /// A host is declared unreachable, possibly based on an outdated state.
    HostUnreachable {
        host: u8,
        lag: Option<u8>,
    },
    /// A host receives part of its desired state.
    Receive {
        host: u8,
        mask: u32,
    },
    /// A host works towards the desired state that it has received.
    Reconcile {
        host: u8,
    },
    /// A host reports part of its results.
    Report {
        host: u8,
        mask: u32,
    },
    /// A host uploads captures to a controller, possibly for outdated requests.
    UploadCaptures {
        host: u8,
    },
    /// A host receives, works and reports, for all objects.
    Sync {
        host: u8,
    },
    /// A host receives and works for all objects, but reports only some.
    PartialSync {
        host: u8,
        mask: u32,
    },
    /// A host starts to fail for one object.
    Break {
        host: u8,
        pick: u8,
    },
    /// A host recovers from all [`Operation::Break`] faults.
    Recover {
        host: u8,
    },
    /// A guest ends by itself.
    EndGuest {
        host: u8,
        pick: u8,
        crashed: bool,
    },
    /// A host loses power.
    Reboot {
        host: u8,
    },
    /// A host sends a forged report.
    Forge {
        host: u8,
        pick: u8,
        bits: u16,
        offset: i8,
    },
    /// An entry is proposed again, as after a change of leader.
    Repeat {
        distance: u8,
    },
    /// The leader winds down suspended or deleted tenants.
    WindDown,
    /// An operator asks a controller to join or leave.
    Replica {
        id: u8,
        leave: bool,
    },
    /// The leader raises the cluster version, as when every controller supports it.
    Upgrade {
        version: u8,
    },
    /// Replicas compare their state digests.
    Digest,
    /// An operator sets the zones, optionally after upgrading to the cluster version that allows it.
    Zones {
        pick: u8,
        upgraded: bool,
    },
    /// The leader notices that an object has been in its current step for too long.
    NoticeOverdue {
        pick: u8,
    },
    /// The leader expires all objects that it has noticed, which may have progressed in the meantime.
    Expire,
    /// An operator declares an object on a host gone, usually on a revoked host.
    Release {
        pick: u8,
    },
    /// An operator orders a host to quarantine or remove an object, whether or not it is an orphan.
    OrderLeftover {
        host: u8,
        pick: u8,
        remove: bool,
    },
    /// A workflow, or another event that needs cluster version 4.
    Workflow(WorkflowOperation),
    /// An event of a migration or drain.
    Migration(MigrationOperation),
    /// An event of a failover or recovery.
    Failover(FailoverOperation),
    /// A new leader's first entry.
    Blank,
    /// Time passes, or a new leader's clock is behind.
    Clock {
        milliseconds: i32,
    },
}

pub(crate) fn resource_id(kind: impl Strategy<Value = ResourceKind>) -> impl Strategy<Value = ResourceId> {
    let tenant = prop_oneof![30 => Just(0u8), 1 => Just(1u8), 1 => Just(2u8)];
    let workspace = prop_oneof![15 => Just(0u8), 1 => Just(1u8)];
    (kind, tenant, workspace, 0..4u8).prop_map(|(kind, tenant, workspace, name)| ResourceId {
        kind,
        tenant,
        workspace,
        name,
    })
}

pub(crate) fn id_of(kind: ResourceKind) -> impl Strategy<Value = ResourceId> {
    resource_id(Just(kind))
}

fn network_resource() -> impl Strategy<Value = ResourceId> {
    resource_id(prop_oneof![
        6 => Just(ResourceKind::Nic),
        3 => Just(ResourceKind::PublicIp),
        1 => Just(ResourceKind::Network),
        2 => Just(ResourceKind::Subnet),
        1 => Just(ResourceKind::RouteTable),
        1 => Just(ResourceKind::Group),
        1 => Just(ResourceKind::Rule),
        1 => Just(ResourceKind::Pool),
    ])
}

fn any_resource() -> impl Strategy<Value = ResourceId> {
    resource_id(prop_oneof![
        1 => Just(ResourceKind::Tenant),
        2 => Just(ResourceKind::Workspace),
        1 => Just(ResourceKind::InstanceSku),
        1 => Just(ResourceKind::StorageSku),
        8 => Just(ResourceKind::Volume),
        10 => Just(ResourceKind::Instance),
        5 => Just(ResourceKind::Image),
        2 => Just(ResourceKind::Network),
        1 => Just(ResourceKind::Subnet),
        1 => Just(ResourceKind::RouteTable),
        1 => Just(ResourceKind::Gateway),
        1 => Just(ResourceKind::Host),
        1 => Just(ResourceKind::Account),
        1 => Just(ResourceKind::Revocation),
        1 => Just(ResourceKind::Role),
        1 => Just(ResourceKind::Assignment),
        1 => Just(ResourceKind::WorkspaceQuota),
    ])
}

pub(crate) fn put(resource: impl Strategy<Value = ResourceId>) -> impl Strategy<Value = Operation> {
    let rarely = proptest::option::weighted(0.1, 0..4u8);
    (resource, any::<u16>(), rarely, proptest::option::weighted(0.8, prop_oneof![8 => 0..2u8, 1 => 2..4u8]))
        .prop_map(|(resource, choice, version, host)| Operation::Put { resource, choice, version, host })
}

/// Generates any operation.
pub(crate) fn operation() -> impl Strategy<Value = Operation> {
    let host = || prop_oneof![8 => 0..2u8, 1 => Just(2u8)];
    prop_oneof![
        8 => put(any_resource()),
        6 => put(id_of(ResourceKind::Volume)),
        12 => put(id_of(ResourceKind::Instance)),
        8 => (any_resource(), proptest::option::weighted(0.1, 0..4u8))
            .prop_map(|(resource, version)| Operation::Delete { resource, version }),
        6 => any::<u8>().prop_map(|pick| Operation::DeleteAny { pick }),
        20 => (any::<u8>(), 0..3u8).prop_map(|(pick, action)| Operation::Power { pick, action }),
        10 => (any::<u8>(), 0..6u8).prop_map(|(pick, action)| Operation::InstanceAction { pick, action }),
        3 => (id_of(ResourceKind::Volume), 0..4u8).prop_map(|(resource, content)| Operation::Fill { resource, content }),
        3 => Just(Operation::PlaceWaiting),
        1 => (any::<u8>(), host()).prop_map(|(pick, host)| Operation::PlaceAnything { pick, host }),
        4 => (host(), 0..8u8, 0..4u8, prop::bool::weighted(0.9), 0..8u8)
            .prop_map(|(host, zone, size, healthy, key)| Operation::HostSeen { host, zone, size, healthy, key }),
        2 => (0..4u8, 0..4u8, 0..8u8, 0..32u8, -1..20i8)
            .prop_map(|(host, key, zone, token, seconds)| Operation::Enrol { host, key, zone, token, seconds }),
        3 => (0..32u8, -1..20i8, proptest::option::of(any::<u8>()))
            .prop_map(|(token, seconds, pick)| Operation::Redeem { token, seconds, pick }),
        2 => (0..4u8, 0..4u8).prop_map(|(host, action)| Operation::HostAction { host, action }),
        2 => put(id_of(ResourceKind::Host)),
        1 => (id_of(ResourceKind::Host), Just(None)).prop_map(|(resource, version)| Operation::Delete { resource, version }),
        1 => (host(), proptest::option::of(0..2u8))
            .prop_map(|(host, lag)| Operation::HostUnreachable { host, lag }),
        6 => (host(), any::<u32>()).prop_map(|(host, mask)| Operation::Receive { host, mask }),
        6 => host().prop_map(|host| Operation::Reconcile { host }),
        6 => (host(), any::<u32>()).prop_map(|(host, mask)| Operation::Report { host, mask }),
        3 => host().prop_map(|host| Operation::UploadCaptures { host }),
        3 => any::<u8>().prop_map(|pick| Operation::Image { pick }),
        12 => host().prop_map(|host| Operation::Sync { host }),
        8 => (host(), any::<u32>()).prop_map(|(host, mask)| Operation::PartialSync { host, mask }),
        3 => (host(), any::<u8>()).prop_map(|(host, pick)| Operation::Break { host, pick }),
        2 => host().prop_map(|host| Operation::Recover { host }),
        6 => (host(), 0..2u8, any::<bool>())
            .prop_map(|(host, pick, crashed)| Operation::EndGuest { host, pick, crashed }),
        6 => host().prop_map(|host| Operation::Reboot { host }),
        8 => (host(), any::<u8>(), any::<u16>(), -2..=2i8)
            .prop_map(|(host, pick, bits, offset)| Operation::Forge { host, pick, bits, offset }),
        3 => (0..10u8).prop_map(|distance| Operation::Repeat { distance }),
        1 => Just(Operation::Blank),
        1 => (0..4u8, any::<bool>()).prop_map(|(id, leave)| Operation::Replica { id, leave }),
        1 => (1..4u8).prop_map(|version| Operation::Upgrade { version }),
        1 => Just(Operation::Digest),
        4 => (0..10u8, any::<bool>()).prop_map(|(pick, upgraded)| Operation::Zones { pick, upgraded }),
        8 => any::<u8>().prop_map(|pick| Operation::NoticeOverdue { pick }),
        4 => Just(Operation::Expire),
        4 => any::<u8>().prop_map(|pick| Operation::Release { pick }),
        2 => (host(), any::<u8>(), any::<bool>())
            .prop_map(|(host, pick, remove)| Operation::OrderLeftover { host, pick, remove }),
        4 => Just(Operation::WindDown),
        2 => (-5_000..5_000i32).prop_map(|milliseconds| Operation::Clock { milliseconds }),
    ]
}

/// Generates mostly network operations, and instances that hold their NICs for a while.
pub(crate) fn network_operation() -> impl Strategy<Value = Operation> {
    let host = || 0..2u8;
    prop_oneof![
        12 => put(network_resource()),
        4 => (network_resource(), proptest::option::weighted(0.1, 0..4u8))
            .prop_map(|(resource, version)| Operation::Delete { resource, version }),
        4 => put(id_of(ResourceKind::Instance)),
        1 => put(id_of(ResourceKind::Volume)),
        2 => any::<u8>().prop_map(|pick| Operation::DeleteAny { pick }),
        1 => put(id_of(ResourceKind::Gateway)),
        1 => (id_of(ResourceKind::Gateway), Just(None)).prop_map(|(resource, version)| Operation::Delete { resource, version }),
        1 => (id_of(ResourceKind::Workspace), Just(None)).prop_map(|(resource, version)| Operation::Delete { resource, version }),
        2 => host().prop_map(|host| Operation::Sync { host }),
        1 => (0..10u8).prop_map(|distance| Operation::Repeat { distance }),
    ]
}
