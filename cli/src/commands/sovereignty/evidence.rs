//! Gathers the facts that the installation reports to its operator.

use rempart_api::access::AccessReport;
use rempart_api::audit::tree::TreeStatus;
use rempart_api::backup::BackupTargetSpec;
use rempart_api::cluster::ReplicaReport;
use rempart_api::fleet_network::FleetNetwork;
use rempart_api::installation::Installation;
use rempart_api::storage::{ENCRYPTION, REQUIRE_ENCRYPTION};
use rempart_api::{Kind, Urn};

use super::components::SoftwareComponent;
use crate::plumbing::failure::Result;
use crate::plumbing::kinds::SHARED_TENANT;
use crate::plumbing::session::Session;

pub(super) struct Evidence {
    pub(super) status: Installation,
    /// Backup targets, by name.
    pub(super) targets: Vec<(String, BackupTargetSpec)>,
    /// Storage SKUs, and how they encrypt.
    pub(super) storage: Vec<(String, String)>,
    /// Whether the volumes of all tenants are encrypted, whatever their SKU.
    pub(super) requires_encryption: bool,
    pub(super) components: Vec<SoftwareComponent>,
    /// The checkpoint and the stream of the audit trail; `None` if they cannot be read.
    pub(super) audit: Option<TreeStatus>,
    pub(super) network: FleetNetwork,
    /// The access of the operators; `None` if it cannot be read.
    pub(super) access: Option<AccessReport>,
}

impl Evidence {
    pub(super) async fn gather(session: &Session<'_>, parts: Vec<SoftwareComponent>) -> Result<Evidence> {
        let response = session.client.installation().await;
        let status =
            response.map_err(|error| session.failed("read the status of the installation", &error))?;
        let targets = session.list_at(&Urn::global(Kind::BackupTarget, "")).await?;
        let targets = targets
            .into_iter()
            .filter_map(|view| Some((view.metadata.name, serde_json::from_value(view.spec).ok()?)));
        let storage = session.list_at(&Urn::in_tenant(Kind::StorageSku, SHARED_TENANT, "")).await?;
        let storage = storage.into_iter().map(|view| {
            let mode = view.extensions.as_ref().and_then(|extensions| extensions.get(ENCRYPTION));
            (view.metadata.name, mode.map_or("none", String::as_str).to_owned())
        });
        let shared = session.get(&Urn::global(Kind::Tenant, SHARED_TENANT)).await?.all_extensions();
        let audit = session.client.audit_tree(None, 0).await.ok();
        let network = session.client.fleet_network().await;
        Ok(Evidence {
            network: network.map_err(|error| session.failed("read the network policy", &error))?,
            status,
            targets: targets.collect(),
            storage: storage.collect(),
            requires_encryption: shared.get(REQUIRE_ENCRYPTION).is_some_and(|value| value == "on"),
            components: parts,
            audit,
            access: session.client.access_report(None).await.ok(),
        })
    }

    /// Returns every controller's own report, or `None` if any does not report its connections.
    pub(super) fn controllers(&self) -> Option<Vec<&ReplicaReport>> {
        let controllers = self.status.controllers.iter();
        controllers.map(|one| one.status.own.as_ref().filter(|own| own.exposure.is_some())).collect()
    }
}
