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
//! | `quota` | the [quota item](crate::tenancy::Countable) in which each resource counts once, besides `resources` |
//! | `parts`, `deletion` | see [`Parts`] and `DeletionStage` |
//! | `command` | its position in `rempart --help`, if it is a noun as in `rempart volume list` |
//! | `menu` | its group and position in the web console's [`Menu`], if it has a page |
//! | `columns` | the [columns](Column) of its list: constants of that type, or a [format](ColumnFormat) with a heading and a pointer |
//! | `with` | options: the methods of `Declaration` |
//!
//! The order of the rows is the order of storage: append only.

mod declare;
mod info;
mod presentation;
mod provider;

use schemars::SchemaGenerator;
use serde::{Deserialize, Serialize};

use declare::kinds;
use info::{Declaration, DeletionStage};
pub use info::{Export, KindInfo, MetadataVariant, Parts, Scope, Verbs};
pub use presentation::{Column, ColumnFormat, Menu};
pub use provider::Provider;

kinds! {
    Region {
        name: "region", collection: "regions", noun: "region",
        words: ["region", "regions"],
        provider: Region, scope: Global, metadata: Global, since: 1, export: No,
        spec: region::RegionSpec, status: None,
        quota: None, parts: No, deletion: Last, command: None, menu: None,
        columns: [NAME, Text("ZONES", "/spec/availableZones"), Count("PROVIDERS", "/spec/providers")],
        with: [short_name, read_only, kept_under(Provider::Catalogue)],
    }
    Role {
        name: "role", collection: "roles", noun: "role",
        words: ["role", "roles"],
        provider: Authorization, scope: Tenant, metadata: GlobalTenant, since: 1, export: ForReview(20),
        spec: authorization::RoleSpec, status: Some(Status),
        quota: None, parts: No, deletion: Last, command: None, menu: None,
        columns: [NAME, STATE, AGE],
        with: [short_name],
    }
    RoleAssignment {
        name: "role-assignment", collection: "role-assignments", noun: "role assignment",
        words: ["role-assignment", "role-assignments"],
        provider: Authorization, scope: Tenant, metadata: GlobalTenant, since: 1, export: ForReview(30),
        spec: authorization::RoleAssignmentSpec, status: Some(Status),
        quota: None, parts: No, deletion: Last, command: None, menu: None,
        columns: [NAME, STATE, AGE],
    }
    Workspace {
        name: "workspace", collection: "workspaces", noun: "workspace",
        words: ["workspace", "workspaces", "ws"],
        provider: Workspace, scope: Tenant, metadata: Regional, since: 1, export: ForReview(10),
        spec: workspace::WorkspaceSpec, status: Some(workspace::WorkspaceStatus),
        quota: None, parts: OwnedByName, deletion: Last, command: Some(180), menu: None,
        columns: [NAME, STATE, Text("RESOURCES", "/status/resourceCount"), AGE],
        with: [short_name],
    }
    InstanceSku {
        name: "instance-sku", collection: "skus", noun: "instance SKU",
        words: ["sku", "skus", "instance-sku", "instance-skus"],
        provider: Compute, scope: Tenant, metadata: Sku, since: 1, export: No,
        spec: compute::InstanceSkuSpec, status: None,
        quota: None, parts: No, deletion: Last, command: None, menu: None,
        columns: [NAME, Text("VCPUS", "/spec/vCPU"), Gigabytes("MEMORY", "/spec/ram"), DEFAULT, Computed("GPUS")],
        with: [catalogue],
    }
    Instance {
        name: "instance", collection: "instances", noun: "instance",
        words: ["instance", "instances", "vm", "vms"],
        provider: Compute, scope: Workspace, metadata: RegionalWorkspace, since: 1, export: Imported(190),
        spec: compute::InstanceSpec, status: Some(compute::InstanceStatus),
        quota: Some(Instances), parts: OwnedByName, deletion: First, command: Some(10), menu: Some(Compute(10)),
        columns: [NAME, STATE, State("POWER", "/status/powerState"), SKU, ZONE, AGE, REASON, ADDRESSES, PROTECTED,
            Computed("FAILOVER")],
        with: [actions(&["start", "stop", "restart"])],
    }
    StorageSku {
        name: "storage-sku", collection: "skus", noun: "storage SKU",
        words: ["storage-sku", "storage-skus"],
        provider: Storage, scope: Tenant, metadata: Sku, since: 1, export: No,
        spec: storage::StorageSkuSpec, status: None,
        quota: None, parts: No, deletion: Last, command: None, menu: None,
        columns: [NAME, Text("TYPE", "/spec/type"), Text("IOPS", "/spec/iops"), Gigabytes("FROM-SIZE", "/spec/minVolumeSize"),
            Computed("LIMITS"), Computed("ENCRYPTION"), Computed("POOL"), DEFAULT],
        with: [catalogue],
    }
    BlockStorage {
        name: "block-storage", collection: "block-storages", noun: "volume",
        words: ["volume", "volumes", "vol", "block-storage", "block-storages"],
        provider: Storage, scope: Workspace, metadata: RegionalWorkspace, since: 1, export: Imported(180),
        spec: storage::BlockStorageSpec, status: Some(storage::VolumeStatus),
        quota: Some(Volumes), parts: No, deletion: Last, command: Some(20), menu: Some(Storage(10)),
        columns: [NAME, STATE, Gigabytes("SIZE", "/spec/sizeGB"), SKU, Computed("FROM"), ATTACHED_TO, AGE,
            Time("LAST-BACKUP", "/status/backedUpAt"), Text("SERIAL", "/status/serial"), Computed("KEY"), PROTECTED],
    }
    // Exported as a file, not as a definition.
    Image {
        name: "image", collection: "images", noun: "image",
        words: ["image", "images", "img"],
        provider: Storage, scope: Tenant, metadata: Regional, since: 1, export: No,
        spec: storage::ImageSpec, status: Some(storage::ImageStatus),
        quota: None, parts: No, deletion: Last, command: Some(60), menu: Some(Compute(30)),
        columns: [NAME, STATE, Computed("SIZE"), Text("ARCH", "/spec/cpuArchitecture"), Computed("BOOT"),
            Text("INITIALIZER", "/spec/initializer"), Computed("FROM"), AGE, REASON, Computed("TYPE")],
    }
    NetworkSku {
        name: "network-sku", collection: "skus", noun: "network SKU",
        words: ["network-sku", "network-skus"],
        provider: Network, scope: Tenant, metadata: Sku, since: 1, export: No,
        spec: network::NetworkSkuSpec, status: None,
        quota: None, parts: No, deletion: Last, command: None, menu: None,
        columns: [NAME, Text("MBIT/S", "/spec/bandwidth"), Text("PACKETS/S", "/spec/packets"), DEFAULT],
        with: [catalogue],
    }
    Network {
        name: "network", collection: "networks", noun: "network",
        words: ["network", "networks", "net"],
        provider: Network, scope: Workspace, metadata: RegionalWorkspace, since: 1, export: Imported(100),
        spec: network::NetworkSpec, status: Some(network::NetworkStatus),
        quota: None, parts: Owned, deletion: Last, command: Some(70), menu: Some(Networking(10)),
        columns: [NAME, STATE, Computed("CIDR"), SKU, AGE],
        with: [short_name],
    }
    Subnet {
        name: "subnet", collection: "subnets", noun: "subnet",
        words: ["subnet", "subnets"],
        provider: Network, scope: Network, metadata: RegionalNetwork, since: 1, export: Imported(130),
        spec: network::SubnetSpec, status: Some(network::SubnetStatus),
        quota: None, parts: No, deletion: Last, command: Some(80), menu: None,
        columns: [NAME, STATE, Computed("CIDR"), ZONE, Reference("ROUTE-TABLE", "/spec/routeTableRef"), AGE],
    }
    // SECA's metadata.kind differs from its collection name.
    RouteTable {
        name: "routing-table", collection: "route-tables", noun: "route table",
        words: ["route-table", "route-tables", "routing-table", "routing-tables", "rt"],
        provider: Network, scope: Network, metadata: RegionalNetwork, since: 1, export: Imported(120),
        spec: network::RouteTableSpec, status: Some(network::RouteTableStatus),
        quota: None, parts: No, deletion: Last, command: None, menu: None,
        columns: [NAME, STATE, Count("ROUTES", "/spec/routes"), AGE],
    }
    InternetGateway {
        name: "internet-gateway", collection: "internet-gateways", noun: "internet gateway",
        words: ["internet-gateway", "internet-gateways", "gateway", "gateways", "igw"],
        provider: Network, scope: Workspace, metadata: RegionalWorkspace, since: 1, export: Imported(110),
        spec: network::InternetGatewaySpec, status: Some(Status),
        quota: None, parts: No, deletion: Last, command: None, menu: None,
        columns: [NAME, STATE, Flag("EGRESS-ONLY", "/spec/egressOnly"), AGE],
    }
    Nic {
        name: "nic", collection: "nics", noun: "NIC",
        words: ["nic", "nics"],
        provider: Network, scope: Workspace, metadata: RegionalWorkspace, since: 1, export: Imported(170),
        spec: network::NicSpec, status: Some(network::NicStatus),
        quota: None, parts: No, deletion: Second, command: Some(90), menu: None,
        columns: [NAME, STATE, AGE, ADDRESSES, Reference("PUBLIC-IPS", "/status/publicIpRefs")],
    }
    PublicIp {
        name: "public-ip", collection: "public-ips", noun: "public IP",
        words: ["public-ip", "public-ips", "ip"],
        provider: Network, scope: Workspace, metadata: RegionalWorkspace, since: 1, export: Imported(160),
        spec: network::PublicIpSpec, status: Some(network::PublicIpStatus),
        quota: Some(PublicIps), parts: No, deletion: Last, command: Some(100), menu: Some(Networking(30)),
        columns: [NAME, STATE, AGE, Text("ADDRESS", "/status/ipAddress"), ATTACHED_TO, PROTECTED],
    }
    SecurityGroup {
        name: "security-group", collection: "security-groups", noun: "security group",
        words: ["security-group", "security-groups", "sg"],
        provider: Network, scope: Workspace, metadata: RegionalWorkspace, since: 1, export: Imported(150),
        spec: network::SecurityGroupSpec, status: Some(effective_rules::EffectiveGroupStatus),
        quota: None, parts: No, deletion: Last, command: Some(110), menu: Some(Networking(20)),
        columns: [NAME, STATE, AGE, Computed("RULES")],
    }
    SecurityGroupRule {
        name: "security-group-rule", collection: "security-group-rules", noun: "security group rule",
        words: ["security-group-rule", "security-group-rules"],
        provider: Network, scope: Workspace, metadata: RegionalWorkspace, since: 1, export: Imported(140),
        spec: network::SecurityGroupRuleSpec, status: Some(Status),
        quota: None, parts: No, deletion: Last, command: None, menu: None,
        columns: [NAME, STATE, AGE],
    }
    // The status also has `usage` (`tenancy::UsageStatus`); the released OpenAPI document names only the common part.
    Tenant {
        name: "tenant", collection: "tenants", noun: "tenant",
        words: ["tenant", "tenants"],
        provider: Tenancy, scope: Global, metadata: Global, since: 1, export: No,
        spec: tenancy::TenantSpec, status: Some(Status),
        quota: None, parts: No, deletion: Last, command: Some(190), menu: Some(Administration(10)),
        columns: [NAME, STATE, Text("OWNERS", "/spec/owners"), AGE],
        with: [short_name],
    }
    // The status also has the fields of `fleet::HostStatus`.
    Host {
        name: "host", collection: "hosts", noun: "host",
        words: ["host", "hosts"],
        provider: Fleet, scope: Global, metadata: Global, since: 1, export: No,
        spec: fleet::HostSpec, status: Some(Status),
        quota: None, parts: No, deletion: Last, command: Some(210), menu: Some(Infrastructure(10)),
        columns: [NAME, ZONE, State("STATE", "/status/hostState"), Text("INSTANCES", "/status/instances"), Computed("VCPUS"),
            Computed("MEMORY"), Computed("DISK"), Text("RUNS-ON", "/status/host/virtualization/acceleration"),
            Text("HYPERVISOR", "/status/host/virtualization/hypervisorVersion"), Text("AGENT", "/status/host/agentVersion"),
            Computed("SEEN"), Computed("DISK-FREE"), Computed("DRAIN")],
        with: [short_name, actions(&["cordon", "uncordon", "revoke", "drain", "fence", "power-off", "recover"])],
    }
    ServiceAccount {
        name: "service-account", collection: "service-accounts", noun: "service account",
        words: ["service-account", "service-accounts", "sa"],
        provider: Identity, scope: Tenant, metadata: GlobalTenant, since: 1, export: ForReview(40),
        spec: identity::ServiceAccountSpec, status: Some(Status),
        quota: None, parts: No, deletion: Last, command: None, menu: None,
        columns: [NAME, STATE, AGE],
        with: [short_name],
    }
    TokenRevocation {
        name: "token-revocation", collection: "token-revocations", noun: "token revocation",
        words: ["token-revocation", "token-revocations"],
        provider: Identity, scope: Global, metadata: Global, since: 1, export: No,
        spec: identity::TokenRevocationSpec, status: Some(Status),
        quota: None, parts: No, deletion: Last, command: None, menu: None,
        columns: [NAME, STATE, AGE],
    }
    AddressPool {
        name: "address-pool", collection: "address-pools", noun: "address pool",
        words: ["address-pool", "address-pools", "pool", "pools"],
        provider: Catalogue, scope: Global, metadata: Global, since: 1, export: No,
        spec: catalogue::AddressPoolSpec, status: Some(Status),
        quota: None, parts: No, deletion: Last, command: None, menu: Some(Services(10)),
        columns: [NAME, STATE, AGE],
    }
    // The status also has `usage`, as a tenant's does.
    WorkspaceQuota {
        name: "workspace-quota", collection: "workspace-quotas", noun: "workspace quota",
        words: ["workspace-quota", "workspace-quotas", "quota", "quotas"],
        provider: Tenancy, scope: Tenant, metadata: GlobalTenant, since: 1, export: ForReview(50),
        spec: tenancy::WorkspaceQuotaSpec, status: Some(Status),
        quota: None, parts: No, deletion: Last, command: None, menu: None,
        columns: [NAME, STATE, AGE],
        with: [short_name],
    }
    Snapshot {
        name: "snapshot", collection: "snapshots", noun: "snapshot",
        words: ["snapshot", "snapshots", "snap", "snaps"],
        provider: Snapshots, scope: Workspace, metadata: RegionalWorkspace, since: 3, export: No,
        spec: snapshot::SnapshotSpec, status: Some(snapshot::SnapshotStatus),
        quota: None, parts: No, deletion: Last, command: Some(30), menu: Some(Storage(20)),
        columns: [NAME, STATE, TAKEN, Gigabytes("SIZE", "/status/sizeGB"), Reference("VOLUMES", "/status/volumes"), REASON],
        with: [actions(&["restore"])],
    }
    BackupTarget {
        name: "backup-target", collection: "backup-targets", noun: "backup target",
        words: ["backup-target", "backup-targets"],
        provider: Catalogue, scope: Global, metadata: Global, since: 3, export: No,
        spec: backup::BackupTargetSpec, status: Some(Status),
        quota: None, parts: No, deletion: Last, command: None, menu: Some(Services(20)),
        columns: [NAME, Text("PLACE", "/spec/place"), AGE, STATE, REASON],
    }
    Backup {
        name: "backup", collection: "backups", noun: "backup",
        words: ["backup", "backups"],
        provider: Snapshots, scope: Workspace, metadata: RegionalWorkspace, since: 3, export: No,
        spec: backup::BackupSpec, status: Some(backup::BackupStatus),
        quota: None, parts: No, deletion: Last, command: Some(40), menu: Some(Storage(30)),
        columns: [NAME, STATE, TAKEN, Time("VERIFIED", "/status/verifiedAt"), Gigabytes("SIZE", "/status/sizeGB"),
            Reference("VOLUME", "/spec/blockStorageRef"), REASON, Reference("INSTANCE", "/spec/instanceRef")],
    }
    BackupSchedule {
        name: "backup-schedule", collection: "backup-schedules", noun: "backup schedule",
        words: ["backup-schedule", "backup-schedules"],
        provider: Snapshots, scope: Workspace, metadata: RegionalWorkspace, since: 3, export: Imported(200),
        spec: backup::ScheduleSpec, status: Some(backup::ScheduleStatus),
        quota: None, parts: No, deletion: Last, command: Some(50), menu: None,
        columns: [NAME, STATE, Computed("EVERY"), Text("KEEP", "/spec/keep"), Computed("VOLUMES"), REASON,
            Computed("INSTANCES"), Computed("AT"), Computed("ALSO-KEEP"), Time("NEXT-RUN", "/status/nextRunAt")],
    }
    BackupBucket {
        name: "backup-bucket", collection: "backup-buckets", noun: "backup bucket",
        words: ["backup-bucket", "backup-buckets"],
        provider: Snapshots, scope: Workspace, metadata: RegionalWorkspace, since: 3, export: No,
        spec: backup::BackupBucketSpec, status: Some(Status),
        quota: None, parts: No, deletion: Last, command: None, menu: None,
        columns: [NAME, Text("PLACE", "/spec/place"), AGE, STATE, REASON],
    }
    SshKey {
        name: "ssh-key", collection: "ssh-keys", noun: "SSH key",
        words: ["ssh-key", "ssh-keys", "keypair", "keypairs"],
        provider: Identity, scope: Tenant, metadata: GlobalTenant, since: 4, export: Imported(60),
        spec: ssh_key::SshKeySpec, status: Some(ssh_key::SshKeyStatus),
        quota: None, parts: No, deletion: Last, command: Some(150), menu: Some(Administration(10)),
        columns: [NAME, STATE, AGE, Text("FINGERPRINT", "/status/fingerprint")],
        with: [readable_by_members],
    }
    Migration {
        name: "migration", collection: "migrations", noun: "migration",
        words: ["migration", "migrations"],
        provider: Fleet, scope: Global, metadata: Global, since: 4, export: No,
        spec: migration::MigrationSpec, status: Some(migration::MigrationStatus),
        quota: None, parts: No, deletion: Last, command: Some(220), menu: Some(Infrastructure(20)),
        columns: [NAME, Computed("KIND"), Computed("RESOURCE"), Text("FROM", "/status/source"), Text("TO", "/status/target"),
            Computed("MODE"), Text("CAUSE", "/status/cause"), State("PHASE", "/status/phase"), Computed("OUTCOME"), Computed("SENT"),
            AGE],
        with: [short_name, actions(&["cancel"])],
    }
    Model {
        name: "model", collection: "models", noun: "model",
        words: ["model", "models"],
        provider: Catalogue, scope: Global, metadata: Global, since: 5, export: No,
        spec: inference::ModelSpec, status: Some(inference::ModelStatus),
        quota: None, parts: No, deletion: Last, command: Some(160), menu: None,
        columns: [NAME, STATE, Computed("TASK"), Bytes("SIZE", "/status/file/sizeBytes"), Text("LICENSE", "/status/license"), AGE,
            REASON],
    }
    // Not exported, because its model and image belong to this installation, and its private key cannot be read.
    ModelEndpoint {
        name: "model-endpoint", collection: "model-endpoints", noun: "model endpoint",
        words: ["endpoint", "endpoints", "model-endpoint", "model-endpoints"],
        provider: Inference, scope: Workspace, metadata: RegionalWorkspace, since: 5, export: No,
        spec: inference::ModelEndpointSpec, status: Some(inference::ModelEndpointStatus),
        quota: None, parts: No, deletion: Last, command: Some(170), menu: Some(Compute(20)),
        columns: [NAME, STATE, Reference("MODEL", "/spec/modelRef"), Text("URL", "/status/url"), Computed("KEYS"), AGE, REASON],
        with: [short_name],
    }
    User {
        name: "user", collection: "users", noun: "user",
        words: ["user", "users"],
        provider: Identity, scope: Global, metadata: Global, since: 5, export: No,
        spec: user::UserSpec, status: Some(user::UserStatus),
        quota: None, parts: No, deletion: Last, command: Some(200), menu: Some(Administration(20)),
        columns: [NAME, Text("SUBJECT", "/status/subject"), Count("PASSKEYS", "/status/passkeys"),
            Time("INVITED-UNTIL", "/status/invitationExpiresAt"), AGE],
    }
    LoadBalancer {
        name: "network-load-balancer", collection: "network-load-balancers", noun: "load balancer",
        words: ["load-balancer", "load-balancers", "lb", "network-load-balancer", "network-load-balancers"],
        provider: LoadBalancer, scope: Workspace, metadata: RegionalWorkspace, since: 5, export: Imported(175),
        spec: load_balancer::LoadBalancerSpec, status: Some(load_balancer::LoadBalancerStatus),
        quota: Some(LoadBalancers), parts: Owned, deletion: First, command: Some(130), menu: Some(Networking(50)),
        columns: [NAME, STATE, ADDRESSES, Computed("PUBLIC"), Computed("PORTS"), Computed("HEALTHY"), AGE, REASON],
        with: [short_name],
    }
    Certificate {
        name: "certificate", collection: "certificates", noun: "certificate",
        words: ["certificate", "certificates", "cert", "certs"],
        provider: NetworkServices, scope: Workspace, metadata: RegionalWorkspace, since: 5, export: Imported(172),
        spec: certificate::CertificateSpec, status: Some(certificate::CertificateStatus),
        quota: None, parts: No, deletion: Last, command: Some(140), menu: Some(Networking(60)),
        columns: [NAME, Computed("TYPE"), Computed("DOMAINS"), Computed("EXPIRES"), Text("USED-BY", "/status/usedBy"), AGE, REASON],
    }
    NatGateway {
        name: "internet-nat-gateway-instance", collection: "internet-nat-gateway-instances", noun: "NAT gateway",
        words: ["nat-gateway", "nat-gateways", "nat", "internet-nat-gateway-instance", "internet-nat-gateway-instances"],
        provider: NatGateway, scope: Workspace, metadata: RegionalWorkspace, since: 5, export: Imported(171),
        spec: nat_gateway::NatGatewaySpec, status: Some(nat_gateway::NatGatewayStatus),
        quota: Some(NatGateways), parts: Owned, deletion: First, command: Some(120), menu: Some(Networking(40)),
        columns: [NAME, STATE, Text("ADDRESS", "/status/publicAddress"), Reference("NETWORK", "/status/networkRef"),
            Reference("SUBNETS", "/status/subnetRefs"), ZONE, AGE, REASON],
        with: [short_name],
    }
    Session {
        name: "session", collection: "sessions", noun: "session",
        words: ["session", "sessions"],
        provider: Identity, scope: Global, metadata: Global, since: 6, export: No,
        spec: session::SessionSpec, status: None,
        quota: None, parts: No, deletion: Last, command: None, menu: None,
        columns: [NAME, STATE, AGE],
        with: [internal],
    }
    ProviderNetwork {
        name: "provider-network", collection: "provider-networks", noun: "provider network",
        words: ["provider-network", "provider-networks"],
        provider: Catalogue, scope: Global, metadata: Global, since: 6, export: No,
        spec: provider_network::ProviderNetworkSpec, status: Some(provider_network::ProviderNetworkStatus),
        quota: None, parts: No, deletion: Last, command: Some(215), menu: Some(Infrastructure(15)),
        columns: [NAME, STATE, Text("INTERFACE", "/spec/interface"), Text("VLAN", "/spec/vlan"), Text("IPV4", "/spec/cidr/ipv4"),
            Text("IPV6", "/spec/cidr/ipv6"), Text("HOSTS", "/status/readyHosts"), Text("NETWORKS", "/status/networks"), AGE, REASON],
        with: [short_name],
    }
    PriceList {
        name: "price-list", collection: "price-lists", noun: "price list",
        words: ["price-list", "price-lists"],
        provider: Catalogue, scope: Global, metadata: Global, since: 6, export: No,
        spec: billing::PriceListSpec, status: Some(Status),
        quota: None, parts: No, deletion: Last, command: None, menu: None,
        columns: [NAME, STATE, Text("VALID-FROM", "/spec/validFrom"), Text("CURRENCY", "/spec/currency"), Count("PRICES", "/spec/prices"), AGE, REASON],
        with: [short_name],
    }
    Budget {
        name: "budget", collection: "budgets", noun: "budget",
        words: ["budget", "budgets"],
        provider: Tenancy, scope: Tenant, metadata: GlobalTenant, since: 6, export: ForReview(55),
        spec: billing::BudgetSpec, status: Some(billing::BudgetStatus),
        quota: None, parts: No, deletion: Last, command: Some(185), menu: Some(Administration(30)),
        columns: [NAME, STATE, Text("RATE", "/status/monthlyRate"), Text("AMOUNT", "/spec/amount"), Text("CURRENCY", "/spec/currency"),
            Text("FOR-WORKSPACE", "/spec/forWorkspace"), Flag("ENFORCED", "/spec/enforced"), AGE, REASON],
        with: [short_name],
    }
    // Not exported: an address must be confirmed again, and a webhook has a secret.
    NotificationChannel {
        name: "notification-channel", collection: "notification-channels", noun: "notification channel",
        words: ["channel", "channels", "notification-channel", "notification-channels"],
        provider: Tenancy, scope: Tenant, metadata: GlobalTenant, since: 6, export: No,
        spec: notification::NotificationChannelSpec, status: Some(notification::NotificationChannelStatus),
        quota: None, parts: No, deletion: Last, command: Some(187), menu: Some(Administration(35)),
        columns: [NAME, STATE, Text("EMAIL", "/spec/email"), Text("URL", "/spec/url"), Text("TOPICS", "/spec/topics"), AGE, REASON],
        with: [short_name],
    }
    ObjectGateway {
        name: "object-gateway", collection: "object-gateways", noun: "object gateway",
        words: ["object-gateway", "object-gateways"],
        provider: Catalogue, scope: Global, metadata: Global, since: 6, export: No,
        spec: object_storage::ObjectGatewaySpec, status: Some(object_storage::ObjectGatewayStatus),
        quota: None, parts: No, deletion: Last, command: Some(217), menu: Some(Services(30)),
        columns: [NAME, State("HEALTH", "/status/health"), Text("ENDPOINT", "/spec/endpoint"), AGE, REASON],
        with: [short_name],
    }
    // Not exported, because an account is of no use without its objects and keys. SECA omits the region from its metadata.
    ObjectStorageAccount {
        name: "object-storage-account", collection: "accounts", noun: "S3 account",
        words: ["s3-account", "s3-accounts", "s3", "object-storage-account", "object-storage-accounts", "accounts"],
        provider: ObjectStorage, scope: Workspace, metadata: RegionalWorkspace, since: 6, export: No,
        spec: object_storage::ObjectStorageAccountSpec, status: Some(object_storage::ObjectStorageAccountStatus),
        quota: None, parts: No, deletion: Last, command: Some(55), menu: Some(Storage(40)),
        columns: [NAME, STATE, Bytes("USED", "/status/usage/bytes"), Gigabytes("QUOTA", "/spec/quotaGB"),
            Text("BUCKETS", "/status/usage/buckets"), AGE, REASON],
        with: [short_name],
    }
    // In the tenant, so that a workspace can be deleted while its key awaits its destruction. Not exported, because a key never leaves.
    WorkspaceKey {
        name: "workspace-key", collection: "workspace-keys", noun: "workspace key",
        words: ["workspace-key", "workspace-keys"],
        provider: Snapshots, scope: Tenant, metadata: GlobalTenant, since: 7, export: No,
        spec: workspace_key::WorkspaceKeySpec, status: Some(workspace_key::WorkspaceKeyStatus),
        quota: None, parts: No, deletion: Last, command: Some(185), menu: Some(Administration(15)),
        columns: [NAME, STATE, Reference("FOR-WORKSPACE", "/spec/workspaceRef"), Text("SERVICE", "/spec/address"),
            Text("VOLUMES", "/status/volumes"), Text("OTHER-VOLUMES", "/status/otherVolumes"), Time("ROTATED", "/status/rotatedAt"),
            Time("DESTROY-AT", "/status/destroyAt"), AGE, REASON],
        with: [short_name],
    }
}

#[cfg(test)]
mod tests;
