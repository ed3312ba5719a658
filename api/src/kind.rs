//! The table of all resource kinds. Routing, storage, the cluster-version gate, the OpenAPI document, exports and the clients derive
//! their lists from it. Source: SECA v1.7, sections 1, 6, 8; own kinds follow the same style.
//!
//! | field | meaning |
//! |---|---|
//! | `name`, `collection` | `metadata.kind`, which is also the stored name; the last path segment of the collection |
//! | `noun` | the name in messages |
//! | `words` | the name on the command line, its plural, then other aliases |
//! | `provider`, `scope`, `metadata` | see [`Provider`], [`Scope`] and [`MetadataVariant`] |
//! | `since` | the first cluster version whose controllers can read the kind; for a new kind, the unreleased one |
//! | `export` | see [`Export`] |
//! | `spec`, `status` | the types of both; `None` for a kind without a state |
//! | `with` | options: the methods of `Declaration` |
//!
//! The order of the rows is the order of storage: append only.

mod declare;
mod info;
mod provider;

use schemars::SchemaGenerator;
use serde::{Deserialize, Serialize};

use crate::{
    Status, backup, certificate, compute, effective_rules, inference, load_balancer, migration, nat_gateway,
    network, snapshot, ssh_key, storage, user, workspace,
};
use declare::kinds;
use info::Declaration;
pub use info::{Export, KindInfo, MetadataVariant, Scope, Verbs};
pub use provider::Provider;

kinds! {
    Region {
        name: "region", collection: "regions", noun: "region",
        words: ["region", "regions"],
        provider: Region, scope: Global, metadata: Global, since: 1, export: No,
        spec: region::RegionSpec, status: None,
        with: [short_name, read_only, kept_under(Provider::Catalogue)],
    }
    Role {
        name: "role", collection: "roles", noun: "role",
        words: ["role", "roles"],
        provider: Authorization, scope: Tenant, metadata: GlobalTenant, since: 1, export: ForReview(20),
        spec: authorization::RoleSpec, status: Some(Status),
        with: [short_name],
    }
    RoleAssignment {
        name: "role-assignment", collection: "role-assignments", noun: "role assignment",
        words: ["role-assignment", "role-assignments"],
        provider: Authorization, scope: Tenant, metadata: GlobalTenant, since: 1, export: ForReview(30),
        spec: authorization::RoleAssignmentSpec, status: Some(Status),
    }
    Workspace {
        name: "workspace", collection: "workspaces", noun: "workspace",
        words: ["workspace", "workspaces", "ws"],
        provider: Workspace, scope: Tenant, metadata: Regional, since: 1, export: ForReview(10),
        spec: workspace::WorkspaceSpec, status: Some(workspace::WorkspaceStatus),
        with: [short_name],
    }
    InstanceSku {
        name: "instance-sku", collection: "skus", noun: "instance SKU",
        words: ["sku", "skus", "instance-sku", "instance-skus"],
        provider: Compute, scope: Tenant, metadata: Sku, since: 1, export: No,
        spec: compute::InstanceSkuSpec, status: None,
        with: [catalogue],
    }
    Instance {
        name: "instance", collection: "instances", noun: "instance",
        words: ["instance", "instances", "vm", "vms"],
        provider: Compute, scope: Workspace, metadata: RegionalWorkspace, since: 1, export: Imported(190),
        spec: compute::InstanceSpec, status: Some(compute::InstanceStatus),
        with: [actions(&["start", "stop", "restart"])],
    }
    StorageSku {
        name: "storage-sku", collection: "skus", noun: "storage SKU",
        words: ["storage-sku", "storage-skus"],
        provider: Storage, scope: Tenant, metadata: Sku, since: 1, export: No,
        spec: storage::StorageSkuSpec, status: None,
        with: [catalogue],
    }
    BlockStorage {
        name: "block-storage", collection: "block-storages", noun: "volume",
        words: ["volume", "volumes", "vol", "block-storage", "block-storages"],
        provider: Storage, scope: Workspace, metadata: RegionalWorkspace, since: 1, export: Imported(180),
        spec: storage::BlockStorageSpec, status: Some(storage::VolumeStatus),
    }
    // Exported as a file, not as a definition.
    Image {
        name: "image", collection: "images", noun: "image",
        words: ["image", "images", "img"],
        provider: Storage, scope: Tenant, metadata: Regional, since: 1, export: No,
        spec: storage::ImageSpec, status: Some(storage::ImageStatus),
    }
    NetworkSku {
        name: "network-sku", collection: "skus", noun: "network SKU",
        words: ["network-sku", "network-skus"],
        provider: Network, scope: Tenant, metadata: Sku, since: 1, export: No,
        spec: network::NetworkSkuSpec, status: None,
        with: [catalogue],
    }
    Network {
        name: "network", collection: "networks", noun: "network",
        words: ["network", "networks", "net"],
        provider: Network, scope: Workspace, metadata: RegionalWorkspace, since: 1, export: Imported(100),
        spec: network::NetworkSpec, status: Some(network::NetworkStatus),
        with: [short_name],
    }
    Subnet {
        name: "subnet", collection: "subnets", noun: "subnet",
        words: ["subnet", "subnets"],
        provider: Network, scope: Network, metadata: RegionalNetwork, since: 1, export: Imported(130),
        spec: network::SubnetSpec, status: Some(network::SubnetStatus),
    }
    // SECA's metadata.kind differs from its collection name.
    RouteTable {
        name: "routing-table", collection: "route-tables", noun: "route table",
        words: ["route-table", "route-tables", "routing-table", "routing-tables", "rt"],
        provider: Network, scope: Network, metadata: RegionalNetwork, since: 1, export: Imported(120),
        spec: network::RouteTableSpec, status: Some(network::RouteTableStatus),
    }
    InternetGateway {
        name: "internet-gateway", collection: "internet-gateways", noun: "internet gateway",
        words: ["internet-gateway", "internet-gateways", "gateway", "gateways", "igw"],
        provider: Network, scope: Workspace, metadata: RegionalWorkspace, since: 1, export: Imported(110),
        spec: network::InternetGatewaySpec, status: Some(Status),
    }
    Nic {
        name: "nic", collection: "nics", noun: "NIC",
        words: ["nic", "nics"],
        provider: Network, scope: Workspace, metadata: RegionalWorkspace, since: 1, export: Imported(170),
        spec: network::NicSpec, status: Some(network::NicStatus),
    }
    PublicIp {
        name: "public-ip", collection: "public-ips", noun: "public IP",
        words: ["public-ip", "public-ips", "ip"],
        provider: Network, scope: Workspace, metadata: RegionalWorkspace, since: 1, export: Imported(160),
        spec: network::PublicIpSpec, status: Some(network::PublicIpStatus),
    }
    SecurityGroup {
        name: "security-group", collection: "security-groups", noun: "security group",
        words: ["security-group", "security-groups", "sg"],
        provider: Network, scope: Workspace, metadata: RegionalWorkspace, since: 1, export: Imported(150),
        spec: network::SecurityGroupSpec, status: Some(effective_rules::EffectiveGroupStatus),
    }
    SecurityGroupRule {
        name: "security-group-rule", collection: "security-group-rules", noun: "security group rule",
        words: ["security-group-rule", "security-group-rules"],
        provider: Network, scope: Workspace, metadata: RegionalWorkspace, since: 1, export: Imported(140),
        spec: network::SecurityGroupRuleSpec, status: Some(Status),
    }
    // The status also has `usage` (`tenancy::UsageStatus`); the released OpenAPI document names only the common part.
    Tenant {
        name: "tenant", collection: "tenants", noun: "tenant",
        words: ["tenant", "tenants"],
        provider: Tenancy, scope: Global, metadata: Global, since: 1, export: No,
        spec: tenancy::TenantSpec, status: Some(Status),
        with: [short_name],
    }
    // The status also has the fields of `fleet::HostStatus`.
    Host {
        name: "host", collection: "hosts", noun: "host",
        words: ["host", "hosts"],
        provider: Fleet, scope: Global, metadata: Global, since: 1, export: No,
        spec: fleet::HostSpec, status: Some(Status),
        with: [short_name, actions(&["cordon", "uncordon", "revoke", "drain", "fence", "power-off", "recover"])],
    }
    ServiceAccount {
        name: "service-account", collection: "service-accounts", noun: "service account",
        words: ["service-account", "service-accounts", "sa"],
        provider: Identity, scope: Tenant, metadata: GlobalTenant, since: 1, export: ForReview(40),
        spec: identity::ServiceAccountSpec, status: Some(Status),
        with: [short_name],
    }
    TokenRevocation {
        name: "token-revocation", collection: "token-revocations", noun: "token revocation",
        words: ["token-revocation", "token-revocations"],
        provider: Identity, scope: Global, metadata: Global, since: 1, export: No,
        spec: identity::TokenRevocationSpec, status: Some(Status),
    }
    AddressPool {
        name: "address-pool", collection: "address-pools", noun: "address pool",
        words: ["address-pool", "address-pools", "pool", "pools"],
        provider: Catalogue, scope: Global, metadata: Global, since: 1, export: No,
        spec: catalogue::AddressPoolSpec, status: Some(Status),
    }
    // The status also has `usage`, as a tenant's does.
    WorkspaceQuota {
        name: "workspace-quota", collection: "workspace-quotas", noun: "workspace quota",
        words: ["workspace-quota", "workspace-quotas", "quota", "quotas"],
        provider: Tenancy, scope: Tenant, metadata: GlobalTenant, since: 1, export: ForReview(50),
        spec: tenancy::WorkspaceQuotaSpec, status: Some(Status),
        with: [short_name],
    }
    Snapshot {
        name: "snapshot", collection: "snapshots", noun: "snapshot",
        words: ["snapshot", "snapshots", "snap", "snaps"],
        provider: Snapshots, scope: Workspace, metadata: RegionalWorkspace, since: 3, export: No,
        spec: snapshot::SnapshotSpec, status: Some(snapshot::SnapshotStatus),
        with: [actions(&["restore"])],
    }
    BackupTarget {
        name: "backup-target", collection: "backup-targets", noun: "backup target",
        words: ["backup-target", "backup-targets"],
        provider: Catalogue, scope: Global, metadata: Global, since: 3, export: No,
        spec: backup::BackupTargetSpec, status: Some(Status),
    }
    Backup {
        name: "backup", collection: "backups", noun: "backup",
        words: ["backup", "backups"],
        provider: Snapshots, scope: Workspace, metadata: RegionalWorkspace, since: 3, export: No,
        spec: backup::BackupSpec, status: Some(backup::BackupStatus),
    }
    BackupSchedule {
        name: "backup-schedule", collection: "backup-schedules", noun: "backup schedule",
        words: ["backup-schedule", "backup-schedules"],
        provider: Snapshots, scope: Workspace, metadata: RegionalWorkspace, since: 3, export: Imported(200),
        spec: backup::ScheduleSpec, status: Some(backup::ScheduleStatus),
    }
    BackupBucket {
        name: "backup-bucket", collection: "backup-buckets", noun: "backup bucket",
        words: ["backup-bucket", "backup-buckets"],
        provider: Snapshots, scope: Workspace, metadata: RegionalWorkspace, since: 3, export: No,
        spec: backup::BackupBucketSpec, status: Some(Status),
    }
    SshKey {
        name: "ssh-key", collection: "ssh-keys", noun: "SSH key",
        words: ["ssh-key", "ssh-keys", "keypair", "keypairs"],
        provider: Identity, scope: Tenant, metadata: GlobalTenant, since: 4, export: Imported(60),
        spec: ssh_key::SshKeySpec, status: Some(ssh_key::SshKeyStatus),
        with: [readable_by_members],
    }
    Migration {
        name: "migration", collection: "migrations", noun: "migration",
        words: ["migration", "migrations"],
        provider: Fleet, scope: Global, metadata: Global, since: 4, export: No,
        spec: migration::MigrationSpec, status: Some(migration::MigrationStatus),
        with: [short_name, actions(&["cancel"])],
    }
    Model {
        name: "model", collection: "models", noun: "model",
        words: ["model", "models"],
        provider: Catalogue, scope: Global, metadata: Global, since: 5, export: No,
        spec: inference::ModelSpec, status: Some(inference::ModelStatus),
    }
    // Not exported, because its model and image belong to this installation, and its private key cannot be read.
    ModelEndpoint {
        name: "model-endpoint", collection: "model-endpoints", noun: "model endpoint",
        words: ["endpoint", "endpoints", "model-endpoint", "model-endpoints"],
        provider: Inference, scope: Workspace, metadata: RegionalWorkspace, since: 5, export: No,
        spec: inference::ModelEndpointSpec, status: Some(inference::ModelEndpointStatus),
        with: [short_name],
    }
    User {
        name: "user", collection: "users", noun: "user",
        words: ["user", "users"],
        provider: Identity, scope: Global, metadata: Global, since: 5, export: No,
        spec: user::UserSpec, status: Some(user::UserStatus),
    }
    LoadBalancer {
        name: "network-load-balancer", collection: "network-load-balancers", noun: "load balancer",
        words: ["load-balancer", "load-balancers", "lb", "network-load-balancer", "network-load-balancers"],
        provider: LoadBalancer, scope: Workspace, metadata: RegionalWorkspace, since: 5, export: Imported(175),
        spec: load_balancer::LoadBalancerSpec, status: Some(load_balancer::LoadBalancerStatus),
        with: [short_name],
    }
    Certificate {
        name: "certificate", collection: "certificates", noun: "certificate",
        words: ["certificate", "certificates", "cert", "certs"],
        provider: NetworkServices, scope: Workspace, metadata: RegionalWorkspace, since: 5, export: Imported(172),
        spec: certificate::CertificateSpec, status: Some(certificate::CertificateStatus),
    }
    NatGateway {
        name: "internet-nat-gateway-instance", collection: "internet-nat-gateway-instances", noun: "NAT gateway",
        words: ["nat-gateway", "nat-gateways", "nat", "internet-nat-gateway-instance", "internet-nat-gateway-instances"],
        provider: NatGateway, scope: Workspace, metadata: RegionalWorkspace, since: 5, export: Imported(171),
        spec: nat_gateway::NatGatewaySpec, status: Some(nat_gateway::NatGatewayStatus),
        with: [short_name],
    }
    Session {
        name: "session", collection: "sessions", noun: "session",
        words: ["session", "sessions"],
        provider: Identity, scope: Global, metadata: Global, since: 6, export: No,
        spec: session::SessionSpec, status: None,
        with: [internal],
    }
}

#[cfg(test)]
mod tests;
