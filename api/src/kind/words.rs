//! What people call the kinds of resources, where they type them.

use super::Kind;

impl Kind {
    /// How it is called, and how else: its plural first. No word is of two kinds.
    pub fn words(self) -> (&'static str, &'static [&'static str]) {
        match self {
            Kind::Instance => ("instance", &["instances", "vm", "vms"]),
            Kind::BlockStorage => ("volume", &["volumes", "vol", "block-storage", "block-storages"]),
            Kind::Image => ("image", &["images", "img"]),
            Kind::InstanceSku => ("sku", &["skus", "instance-sku", "instance-skus"]),
            Kind::StorageSku => ("storage-sku", &["storage-skus"]),
            Kind::NetworkSku => ("network-sku", &["network-skus"]),
            Kind::Network => ("network", &["networks", "net"]),
            Kind::Subnet => ("subnet", &["subnets"]),
            Kind::RouteTable => ("route-table", &["route-tables", "routing-table", "routing-tables", "rt"]),
            Kind::InternetGateway => {
                ("internet-gateway", &["internet-gateways", "gateway", "gateways", "igw"])
            }
            Kind::Workspace => ("workspace", &["workspaces", "ws"]),
            Kind::Tenant => ("tenant", &["tenants"]),
            Kind::Host => ("host", &["hosts"]),
            Kind::ServiceAccount => ("service-account", &["service-accounts", "sa"]),
            Kind::TokenRevocation => ("token-revocation", &["token-revocations"]),
            Kind::AddressPool => ("address-pool", &["address-pools", "pool", "pools"]),
            Kind::Region => ("region", &["regions"]),
            Kind::Nic => ("nic", &["nics"]),
            Kind::PublicIp => ("public-ip", &["public-ips", "ip"]),
            Kind::SecurityGroup => ("security-group", &["security-groups", "sg"]),
            Kind::SecurityGroupRule => ("security-group-rule", &["security-group-rules"]),
            Kind::Role => ("role", &["roles"]),
            Kind::WorkspaceQuota => ("workspace-quota", &["workspace-quotas", "quota", "quotas"]),
            Kind::Snapshot => ("snapshot", &["snapshots", "snap", "snaps"]),
            Kind::BackupTarget => ("backup-target", &["backup-targets"]),
            Kind::Backup => ("backup", &["backups"]),
            Kind::BackupBucket => ("backup-bucket", &["backup-buckets"]),
            Kind::BackupSchedule => ("backup-schedule", &["backup-schedules"]),
            Kind::RoleAssignment => ("role-assignment", &["role-assignments"]),
        }
    }

    /// The kind that `text` names in whatever case, also as `metadata.kind` does.
    pub fn from_word(text: &str) -> Option<Kind> {
        let is_it = |word: &str| word.eq_ignore_ascii_case(text);
        let named = Kind::table().iter().map(|row| row.kind).find(|kind| {
            let (word, others) = kind.words();
            is_it(word) || others.iter().any(|other| is_it(other))
        });
        named.or_else(|| Kind::table().iter().find(|row| is_it(row.name)).map(|row| row.kind))
    }
}
