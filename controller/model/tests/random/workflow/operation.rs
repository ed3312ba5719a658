//! The operations of a scenario with workflows, and their mix with ordinary requests and faults.

use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;
use rempart_api::Kind;

use crate::operation::{Operation, ResourceId, ResourceKind, id_of, put, resource_id};

/// An event that needs cluster version 4. `pick` selects among the existing resources.
#[derive(Debug, Clone)]
pub(crate) enum WorkflowOperation {
    /// The leader plans the workflow `name`, and proposes it unless `is_deferred`. `choice` selects the request.
    Request { name: &'static str, pick: u8, choice: u16, is_deferred: bool },
    /// The leader brings the parts of an endpoint closer to the desired ones.
    ReconcileParts { pick: u8 },
    /// A deferred plan reaches the log, after other entries.
    ProposeDeferred { pick: u8 },
    /// A client's batch: a PUT with the choice of a spec, or else a DELETE, for each resource.
    Batch(Vec<(ResourceId, Option<u16>)>),
    /// Deletion protection is turned on or off.
    Protect { kind: Kind, pick: u8, on: bool },
    /// A volume grows by 1 GB.
    Grow { pick: u8 },
    /// A volume is attached to an instance that has no data volumes. Otherwise those are detached.
    AttachOrDetach { pick: u8, volume: u8 },
    /// A snapshot or backup of an instance or volume is requested.
    Copy { kind: Kind, source: Kind, pick: u8 },
    /// A stopped instance is created with a boot volume that awaits an upload.
    Import { pick: u8 },
    /// An upload reaches a checkpoint.
    Checkpoint { pick: u8, is_last: bool },
    /// A plain DELETE.
    DeleteExisting { kind: Kind, pick: u8 },
    /// A host connects again, with this many CPUs.
    HostReturns { host: u8, size: u32 },
    /// The operator suspends and deletes the tenant.
    DeleteTenant,
}

fn request() -> impl Strategy<Value = WorkflowOperation> {
    let name = prop_oneof![
        8 => Just("launch"),
        3 => Just("restore"),
        4 => Just("restore in place"),
        6 => Just("resize"),
        6 => Just("rebuild"),
        4 => Just("delete"),
        1 => Just("create-network"),
        2 => Just("attach-nic"),
        2 => Just("detach-nic"),
        3 => Just("attach-cd"),
        3 => Just("eject-cd"),
        3 => Just("rescue"),
        3 => Just("unrescue"),
        2 => Just("move"),
        4 => Just("serve"),
        1 => Just("add-key"),
        4 => Just("configure"),
        3 => Just("create-nat-gateway"),
        2 => Just("edit-routes"),
    ];
    (name, any::<u8>(), any::<u16>(), prop::bool::weighted(0.3)).prop_map(
        |(name, pick, choice, is_deferred)| WorkflowOperation::Request { name, pick, choice, is_deferred },
    )
}

fn batch() -> impl Strategy<Value = WorkflowOperation> {
    use ResourceKind::{Group, Instance, Nic, PublicIp, Volume};
    let resource = resource_id(select(vec![Volume, Volume, Instance, Nic, PublicIp, PublicIp, Group]));
    vec((resource, option::weighted(0.7, any::<u16>())), 1..5).prop_map(WorkflowOperation::Batch)
}

fn workflow_event() -> impl Strategy<Value = WorkflowOperation> {
    use Kind::{Backup, BlockStorage, Instance, Nic, PublicIp, SecurityGroup, Snapshot};
    use WorkflowOperation as W;
    let pick = any::<u8>;
    prop_oneof![
        110 => request(),
        35 => pick().prop_map(|pick| W::ProposeDeferred { pick }),
        16 => batch(),
        20 => pick().prop_map(|pick| W::ReconcileParts { pick }),
        2 => pick().prop_map(|pick| W::DeleteExisting { kind: Kind::ModelEndpoint, pick }),
        14 => (select(vec![Instance, BlockStorage, BlockStorage, PublicIp]), pick(), any::<bool>())
            .prop_map(|(kind, pick, on)| W::Protect { kind, pick, on }),
        6 => pick().prop_map(|pick| W::Grow { pick }),
        8 => (pick(), pick()).prop_map(|(pick, volume)| W::AttachOrDetach { pick, volume }),
        20 => (select(vec![Snapshot, Backup]), select(vec![Instance, Instance, BlockStorage]), pick())
            .prop_map(|(kind, source, pick)| W::Copy { kind, source, pick }),
        22 => (select(vec![Instance, Instance, BlockStorage, Snapshot, Backup, Nic, PublicIp, SecurityGroup]), pick())
            .prop_map(|(kind, pick)| W::DeleteExisting { kind, pick }),
        6 => pick().prop_map(|pick| W::Import { pick }),
        10 => (pick(), any::<bool>()).prop_map(|(pick, is_last)| W::Checkpoint { pick, is_last }),
        6 => (0..2u8, select(vec![8u32, 20, 20])).prop_map(|(host, size)| W::HostReturns { host, size }),
        1 => Just(W::DeleteTenant),
    ]
}

/// Generates mostly workflows, with the requests and faults that they may overlap with.
pub(crate) fn workflow_operation() -> impl Strategy<Value = Operation> {
    let (host, pick) = (|| 0..2u8, any::<u8>);
    prop_oneof![
        120 => workflow_event().prop_map(Operation::Workflow),
        14 => (pick(), 0..6u8).prop_map(|(pick, action)| Operation::InstanceAction { pick, action }),
        3 => (pick(), 0..3u8).prop_map(|(pick, action)| Operation::Power { pick, action }),
        3 => put(id_of(ResourceKind::Instance)),
        2 => put(id_of(ResourceKind::Tenant)),
        1 => pick().prop_map(|pick| Operation::Image { pick }),
        3 => Just(Operation::PlaceWaiting),
        3 => Just(Operation::WindDown),
        36 => host().prop_map(|host| Operation::Sync { host }),
        6 => (host(), any::<u32>()).prop_map(|(host, mask)| Operation::PartialSync { host, mask }),
        3 => (host(), any::<u32>()).prop_map(|(host, mask)| Operation::Receive { host, mask }),
        3 => host().prop_map(|host| Operation::Reconcile { host }),
        3 => (host(), any::<u32>()).prop_map(|(host, mask)| Operation::Report { host, mask }),
        3 => (host(), pick()).prop_map(|(host, pick)| Operation::Break { host, pick }),
        2 => host().prop_map(|host| Operation::Recover { host }),
        3 => (host(), 0..2u8, any::<bool>())
            .prop_map(|(host, pick, crashed)| Operation::EndGuest { host, pick, crashed }),
        3 => host().prop_map(|host| Operation::Reboot { host }),
        2 => host().prop_map(|host| Operation::HostUnreachable { host, lag: None }),
        1 => (host(), 0..4u8).prop_map(|(host, action)| Operation::HostAction { host, action }),
        1 => pick().prop_map(|pick| Operation::Release { pick }),
        2 => (host(), pick(), any::<u16>(), -2..=2i8)
            .prop_map(|(host, pick, bits, offset)| Operation::Forge { host, pick, bits, offset }),
        3 => pick().prop_map(|pick| Operation::NoticeOverdue { pick }),
        2 => Just(Operation::Expire),
        4 => (0..10u8).prop_map(|distance| Operation::Repeat { distance }),
    ]
}
