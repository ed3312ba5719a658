//! Founding: a new cluster gets its identity, its region, the shared tenant and a first catalogue. Once founded, the
//! catalogue is the operator's: nothing here is written a second time.

use rempart_api::compute::InstanceSkuSpec;
use rempart_api::network::NetworkSkuSpec;
use rempart_api::storage::{ENCRYPTION, StorageClass, StorageSkuSpec};
use rempart_api::tenancy::{Quota, TenantSpec};
use rempart_api::{Kind, StringMap, Urn};
use rempart_model::{ClusterVersion, Command, PutCommand, SHARED_TENANT, Spec};
use uuid::Uuid;

use super::{FetchReports, PAUSE};
use crate::raft::Node;
use crate::replica::Replica;
use crate::replica::{mint, propose_as_system};

/// The parameters of a new cluster.
#[derive(Debug, Clone)]
pub struct FoundingSettings {
    /// The cluster's id.
    pub cluster_id: Uuid,
    /// The region's name.
    pub region: String,
    /// The region's zones.
    pub zones: Vec<String>,
    /// The first network policy.
    pub network_policy: Option<rempart_api::fleet_network::NetworkPolicy>,
    /// Whether the first storage SKUs encrypt their volumes.
    pub encrypts_volumes: bool,
}

/// Founds the cluster if it is not, then waits for ever. Its version is the newest that all controllers allow, at most `limit`.
pub(super) async fn run(
    node: &Node,
    replica: &Replica,
    founding: &FoundingSettings,
    fetch_reports: &FetchReports,
    limit: ClusterVersion,
) {
    loop {
        match found_cluster(node, replica, founding, fetch_reports, limit).await {
            Ok(()) => return std::future::pending().await,
            Err(error) => {
                tracing::warn!(error = %error.message(), "failed to initialise the cluster; retrying")
            }
        }
        tokio::time::sleep(PAUSE).await;
    }
}

async fn found_cluster(
    node: &Node,
    replica: &Replica,
    founding: &FoundingSettings,
    fetch_reports: &FetchReports,
    limit: ClusterVersion,
) -> Result<(), tonic::Status> {
    // Until then, the founding would be stored only on this disk.
    node.complete().await;
    // Apply everything that earlier leaders committed before checking.
    let deadline = tokio::time::Instant::now() + std::time::Duration::from_secs(10);
    let linearized = node.linearize(deadline).await;
    linearized.map_err(unavailable)?;
    if replica.state().core().cluster_id.is_none() {
        let mut version = limit;
        for (id, report) in fetch_reports().await {
            let report = report.ok_or_else(|| unavailable(format!("controller {id} does not respond")))?;
            version = version.min(ClusterVersion(report.newest_cluster_version));
        }
        let command = rempart_model::FoundCommand {
            cluster_id: founding.cluster_id,
            region: founding.region.clone(),
            zones: founding.zones.clone(),
            // At an earlier version, an encrypted volume could not become an image.
            catalogue: catalogue(
                founding.encrypts_volumes && version >= ClusterVersion::WITH_ENCRYPTED_IMAGES,
            ),
            // The last release cannot read this field. Without it, the cluster begins at the first version and is then upgraded.
            version: Some(version).filter(|version| *version >= ClusterVersion::WITH_VERSIONED_FOUNDING),
        };
        // One entry for all of it: a cluster is never half founded.
        if let Err(refusal) = &*propose_as_system(node, Command::Found(command)).await.map_err(unavailable)? {
            tracing::error!(detail = refusal.detail.as_str(), "cluster initialisation refused");
        }
    }
    Ok(())
}

fn unavailable(error: impl std::fmt::Display) -> tonic::Status {
    tonic::Status::unavailable(error.to_string())
}

/// A first catalogue, in the shared tenant.
fn catalogue(encrypts_volumes: bool) -> Vec<PutCommand> {
    let put = |urn, labels, spec| PutCommand {
        urn,
        if_unmodified_since: None,
        labels,
        annotations: StringMap::new(),
        extensions: StringMap::new(),
        spec,
        uid: mint(),
        host: None,
    };
    let owners = vec!["system".to_owned()];
    let owner = TenantSpec { owners, subjects: None, suspended: false, quota: Quota::new() };
    let shared = Urn::global(Kind::Tenant, SHARED_TENANT);
    let mut entries = vec![put(shared, StringMap::new(), owner.into())];
    let labels = |tier: &str, more: &[(&str, &str)]| {
        let own = [("Provider", "seca"), ("provider", "seca"), ("Tier", tier), ("tier", tier)];
        own.iter()
            .chain(more)
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
            .collect::<StringMap>()
    };
    for (name, tier, vcpu, ram) in [
        ("seca.d2xs", "D2XS", 1, 1),
        ("seca.dxs", "DXS", 1, 2),
        ("seca.ds", "DS", 2, 4),
        ("seca.dm", "DM", 4, 8),
        ("seca.dl", "DL", 8, 16),
        ("seca.dxl", "DXL", 16, 32),
    ] {
        let architecture = [("Architecture", "amd64"), ("architecture", "amd64")];
        let urn = Urn::in_tenant(Kind::InstanceSku, SHARED_TENANT, name);
        entries.push(put(
            urn,
            labels(tier, &architecture),
            Spec::from(InstanceSkuSpec { vcpu, ram, gpu: None }),
        ));
    }
    // Local disks without redundancy: the honest class is the ephemeral one.
    for (name, tier, iops) in [("seca.le500", "LE500", 500), ("seca.le5k", "LE5K", 5000)] {
        let spec = StorageSkuSpec { iops, min_volume_size: 1, class: StorageClass::LocalEphemeral };
        let urn = Urn::in_tenant(Kind::StorageSku, SHARED_TENANT, name);
        let mut sku = put(urn, labels(tier, &[]), spec.into());
        if encrypts_volumes {
            sku.extensions.insert(ENCRYPTION.to_owned(), "luks".to_owned());
        }
        entries.push(sku);
    }
    for (name, tier, bandwidth, packets) in [
        ("seca.n1k", "N1K", 1000, 10_000),
        ("seca.n5k", "N5K", 5000, 40_000),
        ("seca.n10k", "N10K", 10_000, 80_000),
    ] {
        let urn = Urn::in_tenant(Kind::NetworkSku, SHARED_TENANT, name);
        entries.push(put(urn, labels(tier, &[]), Spec::from(NetworkSkuSpec { bandwidth, packets })));
    }
    entries
}
