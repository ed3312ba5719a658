//! The cluster version that a command or a spec needs.

use rempart_api::Kind;
use rempart_api::load_balancer::Frontend;
use rempart_api::notification::Topic;
use rempart_api::tenancy::Quota;

use super::ClusterVersion;
use crate::core::command::sessions::SessionCommand;
use crate::core::command::{
    AuditCommand, BatchStep, Command, FailoverStep, HostAction, HostCommand, ObjectReport, ObjectStorageEvent,
};
use crate::core::spec::Spec;

impl Command {
    /// Returns the first cluster version at which this command may be written. Commands that predate versioning are always allowed.
    #[must_use]
    pub fn since(&self) -> ClusterVersion {
        // Exhaustive, so that a new command does not compile without its version.
        match self {
            Self::Put(put) => put.spec.since(),
            Self::Create(put) => put.spec.since().max(ClusterVersion::WITH_CREATE),
            Self::Batch(batch) => {
                let since = |step: &BatchStep| match step {
                    BatchStep::RevertEndpoint { .. } => Some(ClusterVersion::WITH_ENDPOINT_ROLLOUTS),
                    BatchStep::Rescue { .. } | BatchStep::Unrescue(_) => {
                        Some(ClusterVersion::WITH_RESCUE_MODE)
                    }
                    BatchStep::Checkpoint { .. } => Some(ClusterVersion::WITH_VOLUME_UPLOADS),
                    BatchStep::ConfirmAddress(_) | BatchStep::SendTest(_) => {
                        Some(ClusterVersion::WITH_NOTIFICATIONS)
                    }
                    BatchStep::AddAccessKey { limits: Some(_), .. } => {
                        Some(ClusterVersion::WITH_LIMITED_KEYS)
                    }
                    BatchStep::AddAccessKey { .. }
                    | BatchStep::RevokeAccessKey { .. }
                    | BatchStep::Purge(_) => Some(ClusterVersion::WITH_OBJECT_STORAGE),
                    BatchStep::RotateKey(_) | BatchStep::DestroyKey(_) | BatchStep::CancelDestruction(_) => {
                        Some(ClusterVersion::WITH_WORKSPACE_KEYS)
                    }
                    BatchStep::RollBack { .. } => Some(ClusterVersion::WITH_RESTORES_IN_PLACE),
                    BatchStep::Put(put) | BatchStep::Create { put, .. } => Some(put.spec.since()),
                    BatchStep::Delete(_)
                    | BatchStep::Start(_)
                    | BatchStep::Resize { .. }
                    | BatchStep::ReplaceBootVolume { .. } => None,
                };
                batch.steps.iter().filter_map(since).fold(ClusterVersion::WITH_WORKFLOWS, Ord::max)
            }
            Self::Migration(command) => command.since(),
            Self::Download(_) => ClusterVersion::WITH_IMAGE_DOWNLOADS,
            Self::User(_) => ClusterVersion(Kind::User.since()),
            Self::Access(_) => ClusterVersion::WITH_SECOND_FACTORS,
            Self::Session(SessionCommand::Start(new))
                if new.proof.clone().as_of(ClusterVersion::WITH_RECORDED_SESSIONS) != new.proof =>
            {
                ClusterVersion::WITH_SECOND_FACTORS
            }
            Self::Session(_) => ClusterVersion::WITH_RECORDED_SESSIONS,
            Self::Member(command) if command.names_images() => ClusterVersion::WITH_REVOKED_GRANTS,
            Self::Member(_) => ClusterVersion::WITH_MEMBER_INVITATIONS,
            Self::Billing(_) => ClusterVersion::WITH_METERING,
            Self::Notification(_) => ClusterVersion::WITH_NOTIFICATIONS,
            Self::ObjectStorage(command)
                if matches!(command.event, ObjectStorageEvent::LimitedKeysFound { .. }) =>
            {
                ClusterVersion::WITH_LIMITED_KEYS
            }
            Self::ObjectStorage(_) => ClusterVersion::WITH_OBJECT_STORAGE,
            Self::Audit(command) if matches!(**command, AuditCommand::Bucket(_)) => {
                ClusterVersion::WITH_AUDITED_BUCKETS
            }
            Self::Audit(_) => ClusterVersion::WITH_AUDIT_TREE,
            Self::WorkspaceKey(_) => ClusterVersion::WITH_WORKSPACE_KEYS,
            Self::Recovery(_) => ClusterVersion::WITH_RECOVERY,
            Self::Schedule(_) => ClusterVersion::WITH_WORKSPACE_SCHEDULES,
            Self::Model(model) if model.has_header_analysis() => ClusterVersion::WITH_ENDPOINT_ROLLOUTS,
            Self::Model(_) => ClusterVersion(Kind::Model.since()),
            Self::Host(HostCommand { action: HostAction::Drain(_), .. }) => ClusterVersion::WITH_MIGRATIONS,
            Self::HostSeen(seen) if seen.report.supports_grpc => ClusterVersion::WITH_SAFE_GRPC,
            Self::HostSeen(seen)
                if seen.report.pools.iter().flat_map(|pool| &pool.ceph).any(|ceph| ceph.is_encrypted) =>
            {
                ClusterVersion::WITH_ENCRYPTED_TUNNELS
            }
            Self::HostSeen(seen) if !seen.report.leftover_hardware.is_empty() => {
                ClusterVersion::WITH_HARDWARE_PROFILES
            }
            Self::HostSeen(seen) if !seen.report.gpus.is_empty() => ClusterVersion::WITH_GPUS,
            Self::HostSeen(seen) if !seen.traits.is_unknown() => ClusterVersion::WITH_SAFE_DRAINS,
            Self::Report(report) if report.objects.iter().any(ObjectReport::has_tpm) => {
                ClusterVersion::WITH_TPMS
            }
            Self::Report(report) if report.objects.iter().any(ObjectReport::has_service) => {
                ClusterVersion::WITH_MODEL_ENDPOINTS
            }
            Self::Report(report) if report.objects.iter().any(ObjectReport::is_locked) => {
                ClusterVersion::WITH_SAFE_DRAINS
            }
            Self::Failover(command) if matches!(command.step, FailoverStep::CephRevoked { .. }) => {
                ClusterVersion::WITH_CEPH_REVOCATION
            }
            Self::Failover(command) if matches!(command.step, FailoverStep::Obstructed(..)) => {
                ClusterVersion::WITH_FENCE_OBSTACLES
            }
            Self::Failover(_)
            | Self::Host(HostCommand {
                action: HostAction::Fence | HostAction::PowerOff | HostAction::Recover,
                ..
            }) => ClusterVersion::WITH_FAILOVER,
            Self::HostSeen(seen) if seen.report.system_uuid.is_some() => ClusterVersion::WITH_FAILOVER,
            Self::HostSeen(seen) if seen.report.migration.is_some() => ClusterVersion::WITH_MIGRATIONS,
            Self::Compare(compare) if compare.things.iter().any(|item| item.moved.is_some()) => {
                ClusterVersion::WITH_MIGRATIONS
            }
            Self::Digest(_) | Self::Compare(_) | Self::Resume(_) => ClusterVersion(2),
            Self::Adopt(_) => ClusterVersion(3),
            Self::Backup(backup) if backup.event.has_reads() => ClusterVersion::WITH_CHANGE_TRACKING,
            Self::Backup(backup) if !backup.event.is_of_format_1() => ClusterVersion::WITH_BACKUP_GENERATIONS,
            Self::Revert(_) | Self::Backup(_) => ClusterVersion::WITH_SNAPSHOTS,
            Self::HostSeen(seen) if seen.report.disk.is_some() => ClusterVersion::WITH_DISK_USAGE,
            Self::HostSeen(seen) if seen.report.leftovers.iter().any(|left| left.last_desired.is_some()) => {
                ClusterVersion(3)
            }
            Self::HostSeen(seen) if !seen.report.pools.is_empty() => ClusterVersion::WITH_POOLS,
            Self::HostSeen(seen) if seen.report.network.is_some() => ClusterVersion::WITH_NETWORKS,
            Self::HostSeen(seen) if seen.report.virtualization.guest_hardware.is_some() => {
                ClusterVersion::WITH_GUEST_HARDWARE
            }
            Self::Capture(capture) if capture.encrypted.is_some() => ClusterVersion::WITH_ENCRYPTED_IMAGES,
            Self::Fill(fill) if fill.encrypted.is_some() => ClusterVersion::WITH_ENCRYPTED_UPLOADS,
            Self::Network(command) => command.since(),
            Self::HostAddresses(_) => ClusterVersion::WITH_HOST_ADDRESSES,
            Self::Unlock(_) => ClusterVersion::WITH_ENCRYPTION,
            Self::Instance(_) => ClusterVersion::WITH_INSTANCE_ACTIONS,
            Self::Report(report) if report.objects.iter().any(ObjectReport::has_disk_fields) => {
                ClusterVersion::WITH_HOT_UNPLUG
            }
            Self::Found(_)
            | Self::Delete(_)
            | Self::Power(_)
            | Self::Fill(_)
            | Self::Place(_)
            | Self::HostSeen(_)
            | Self::HostUnreachable(_)
            | Self::Report(_)
            | Self::Enrol(_)
            | Self::Redeem(_)
            | Self::Host(_)
            | Self::Capture(_)
            | Self::WindDown(_)
            | Self::Replica(_)
            | Self::Expire(_)
            | Self::Orphan(_)
            | Self::Release(_)
            | Self::Upgrade(_) => ClusterVersion::FIRST,
        }
    }
}

impl Spec {
    /// Returns the first cluster version at which this spec may be written.
    #[must_use]
    pub fn since(&self) -> ClusterVersion {
        let of_quota = |quota: &Quota| {
            ClusterVersion(quota.keys().map(|item| item.since()).fold(self.kind().since(), u32::max))
        };
        match self {
            Spec::Region(_) => ClusterVersion(2),
            Spec::Image(image) if image.source.is_some() => ClusterVersion::WITH_IMAGE_DOWNLOADS,
            Spec::InstanceSku(sku) if sku.gpu.is_some() => ClusterVersion::WITH_GPUS,
            Spec::LoadBalancer(spec) if spec.frontends.iter().any(has_routing_fields) => {
                ClusterVersion::WITH_BALANCER_ROUTES
            }
            Spec::Model(model) if model.hub_token.is_some() => ClusterVersion::WITH_HUB_TOKENS,
            Spec::ModelEndpoint(endpoint) if endpoint.domains.is_some() => {
                ClusterVersion::WITH_ENDPOINT_DOMAINS
            }
            Spec::Tenant(tenant) => of_quota(&tenant.quota),
            Spec::WorkspaceQuota(workspace) => of_quota(&workspace.quota),
            Spec::Host(host) if host.bmc_url.is_some() => ClusterVersion::WITH_FAILOVER,
            Spec::Host(host) if host.cpu_model.is_some() => ClusterVersion::WITH_GUEST_HARDWARE,
            Spec::NotificationChannel(channel)
                if channel.topics.iter().flatten().any(|topic| *topic == Topic::Quotas) =>
            {
                ClusterVersion::WITH_QUOTA_WARNINGS
            }
            Spec::BackupBucket(bucket) if bucket.same_disk => ClusterVersion::WITH_GUARDED_BACKUP_BUCKETS,
            Spec::BackupSchedule(schedule) if schedule.all_volumes => {
                ClusterVersion::WITH_WORKSPACE_SCHEDULES
            }
            Spec::BackupSchedule(schedule) if schedule.uses_calendar() => {
                ClusterVersion::WITH_CALENDAR_SCHEDULES
            }
            _ => ClusterVersion(self.kind().since()),
        }
    }
}

/// Returns whether a frontend has a field of [`ClusterVersion::WITH_BALANCER_ROUTES`].
pub(crate) fn has_routing_fields(Frontend { target, http, .. }: &Frontend) -> bool {
    http.as_ref().is_some_and(|http| http.routes.is_some())
        || [target.least_connections, target.http2, target.tls].iter().any(Option::is_some)
        || [&target.tls_server_name, &target.tls_ca_certificate].into_iter().any(Option::is_some)
        || target.health_check.as_ref().is_some_and(|check| check.host.is_some() || check.tls.is_some())
}
