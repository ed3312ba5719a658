//! Conversions between the model's migrations and the agent protocol.

use rempart_api::migration::MigrationSupport;
use rempart_model::{
    DesiredMigration, InventoryKind, MigrationEvent, MigrationMember, MigrationOrder, MigrationReport,
    MigrationTraits, State,
};
use rempart_proto::agent::v1 as proto;
use tonic::Status;
use uuid::Uuid;

use super::Fleet;
use super::desired::{empty_message, push_object};

/// Returns the host's part in all migrations.
pub(super) fn desired(fleet: &Fleet, state: &State, host: &str) -> Result<proto::Migrations, Status> {
    let migrations = state.desired_migrations(host).map(|migration| message(fleet, state, migration));
    Ok(proto::Migrations { migrations: migrations.collect::<Result<_, _>>()? })
}

fn message(
    fleet: &Fleet,
    state: &State,
    migration: DesiredMigration<'_>,
) -> Result<proto::Migration, Status> {
    let DesiredMigration { uid, order, is_source, detail, peer_key, bandwidth_mib } = migration;
    let mut incoming = empty_message(state);
    if order == MigrationOrder::Receive {
        for object in detail.members.iter().filter_map(|member| state.by_uid(member.uid)) {
            let object = fleet
                .inner
                .keyring
                .root()
                .open(object)
                .map_err(|closed| Status::internal(closed.to_string()))?;
            push_object(fleet, state, &mut incoming, state.desired_on_target(&object), |_| true);
        }
    }
    let member = |member: &MigrationMember| proto::MigrationMember {
        uid: member.uid.to_string(),
        kind: match member.kind {
            InventoryKind::Volume => proto::ThingKind::Volume,
            InventoryKind::Instance => proto::ThingKind::Instance,
        }
        .into(),
        epoch: if is_source { member.source_epoch } else { member.target_epoch },
        shared: member.shared,
    };
    Ok(proto::Migration {
        uid: uid.to_string(),
        is_source,
        order: match order {
            MigrationOrder::Preflight => proto::MigrationOrder::Preflight,
            MigrationOrder::Send => proto::MigrationOrder::Send,
            MigrationOrder::Abort => proto::MigrationOrder::Abort,
            MigrationOrder::Keep => proto::MigrationOrder::Keep,
            MigrationOrder::Receive => proto::MigrationOrder::Receive,
            MigrationOrder::TakeOver => proto::MigrationOrder::TakeOver,
            MigrationOrder::Discard => proto::MigrationOrder::Discard,
        }
        .into(),
        members: detail.members.iter().map(member).collect(),
        peer_key_sha256: peer_key.to_owned(),
        peer_address: detail.address.clone().filter(|_| is_source).unwrap_or_default(),
        live: detail.progress.live,
        power_generation: detail.power_generation,
        bandwidth_mib: bandwidth_mib.unwrap_or_default(),
        volumes: incoming.volumes,
        instances: incoming.instances,
    })
}

pub(super) fn support(own: proto::MigrationSupport) -> MigrationSupport {
    MigrationSupport { max_parallel: own.max_parallel.max(1), receives: own.receives }
}

/// Returns the facts in a Hello that migrations need.
pub(super) fn traits(hello: &proto::Hello) -> MigrationTraits {
    MigrationTraits {
        preflight: hello.migration.is_some_and(|support| support.preflight),
        cpu_vendor: hello.virtualization.as_ref().and_then(guest_cpu_vendor),
    }
}

/// Returns the CPU vendor that a host's guests see. An emulated CPU is the same on every host, so it has none.
fn guest_cpu_vendor(host: &proto::Virtualization) -> Option<String> {
    /// The length of the vendor id in CPUID.
    const VENDOR_LENGTH: usize = 12;
    if host.acceleration() != proto::Acceleration::Kvm || host.cpu_vendor.is_empty() {
        return None;
    }
    Some(host.cpu_vendor.chars().filter(char::is_ascii_graphic).take(VENDOR_LENGTH).collect())
}

/// Converts a host's reports, truncating its text before it is stored. Unknown states come from a newer agent, and are skipped.
pub(super) fn reports(observed: &[proto::MigrationObserved]) -> Vec<MigrationReport> {
    let report = |observed: &proto::MigrationObserved| {
        let text = observed.text.chars().take(1024).collect();
        let event = match observed.state() {
            proto::MigrationState::Unspecified => return None,
            proto::MigrationState::Ready => MigrationEvent::Ready(text),
            proto::MigrationState::Refused => MigrationEvent::Refused(text),
            proto::MigrationState::Sending => {
                MigrationEvent::Sending(observed.sent_bytes, observed.total_bytes)
            }
            proto::MigrationState::PreflightPassed => MigrationEvent::PreflightPassed,
            proto::MigrationState::Aborted => MigrationEvent::Aborted(text),
            proto::MigrationState::HandedOver => MigrationEvent::HandedOver,
            proto::MigrationState::TakenOver => MigrationEvent::TakenOver,
            proto::MigrationState::Arrived => MigrationEvent::Arrived,
            proto::MigrationState::Discarded => MigrationEvent::Discarded,
        };
        Some(MigrationReport { uid: Uuid::parse_str(&observed.uid).ok()?, event })
    };
    observed.iter().filter_map(report).take(500).collect()
}

#[test]
fn only_a_host_with_kvm_has_a_cpu_vendor() {
    use proto::Acceleration::{Emulation, Kvm};
    for (acceleration, reported, expected) in
        [(Kvm, "HygonGenuine", Some("HygonGenuine")), (Kvm, "", None), (Emulation, "GenuineIntel", None)]
    {
        let host = proto::Virtualization {
            acceleration: acceleration.into(),
            cpu_vendor: reported.into(),
            ..Default::default()
        };
        assert_eq!(guest_cpu_vendor(&host).as_deref(), expected);
    }
}
