//! Legacy `delete`. A NIC, public IP or gateway that another resource uses is kept.

use rempart_api::workflow::{ChangeAction, DEFAULT_NETWORK, DataVolumes, Delete, KeepReason};
use rempart_api::{Kind, Provider, ResourceView, Scope, Urn};
use serde_json::Value;

use super::LegacyRunner;
use super::network::owner;
use crate::commands::export::instance_volumes;
use crate::commands::resources::request_deletion;
use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::session::referred;

impl LegacyRunner<'_> {
    pub(super) async fn delete(&mut self, urn: &Urn, delete: &Delete) -> Result<()> {
        let mut urns = match urn.kind() {
            Kind::Instance => self.instance_with_parts(urn, delete.data_volumes).await?,
            Kind::Network => [self.network_parts(urn).await, vec![urn.clone()]].concat(),
            _ => [self.workspace_parts(urn).await, vec![urn.clone()]].concat(),
        };
        urns.retain(|part| !delete.keep.contains(part));
        self.check_no_snapshots(urn, &urns).await?;
        let mut doomed = Vec::new();
        for part in urns {
            // A workspace's parts are listed only if it contains nothing else.
            if urn.kind() != Kind::Workspace && self.has_other_user(&part, &doomed).await? {
                self.record_kept(&part, KeepReason::InUse);
            } else {
                self.record(ChangeAction::Delete, &part);
                doomed.push(part);
            }
        }
        if !self.seal()? {
            return Ok(());
        }
        // The server defers the deletion of a part until its instance is gone.
        for part in &doomed {
            match request_deletion(self.session, part).await {
                Err(failure) if failure.exit == Exit::NotFound && part != urn => {}
                result => result?,
            }
        }
        Ok(())
    }

    /// Returns whether a resource other than those in `doomed` refers to a NIC, public IP or gateway.
    async fn has_other_user(&self, part: &Urn, doomed: &[Urn]) -> Result<bool> {
        let collections = match part.kind() {
            Kind::Nic => vec![part.sibling(Kind::Instance, "")],
            Kind::PublicIp => vec![part.sibling(Kind::Nic, "")],
            Kind::InternetGateway => {
                let tables = |network: &ResourceView| {
                    Urn::in_network(
                        Kind::RouteTable,
                        part.tenant(),
                        part.workspace(),
                        &network.metadata.name,
                        "",
                    )
                };
                self.session.list_at(&part.sibling(Kind::Network, "")).await?.iter().map(tables).collect()
            }
            _ => Vec::new(),
        };
        for collection in collections {
            let uses_part = |user: &ResourceView| {
                user.metadata.deleted_at.is_none()
                    && !doomed.contains(&collection.with_name(&user.metadata.name))
                    && network_references(user)
                        .any(|one| referred(one, part.kind(), part).as_ref() == Some(part))
            };
            if self.session.list_at(&collection).await?.iter().any(uses_part) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Fails if a volume has snapshots, which the server would notice only after the instance is gone.
    async fn check_no_snapshots(&self, urn: &Urn, doomed: &[Urn]) -> Result<()> {
        if urn.kind() != Kind::Instance {
            return Ok(());
        }
        // An older server has no snapshots, and the caller may lack permission to list them.
        let all = self.session.list_at(&urn.sibling(Kind::Snapshot, "")).await.unwrap_or_default();
        let is_in_the_way = |view: &&ResourceView| {
            let volumes = view.status.iter().flat_map(|status| status["volumes"].as_array()).flatten();
            let mut volumes = volumes.filter_map(|volume| referred(volume, Kind::BlockStorage, urn));
            view.metadata.deleted_at.is_none() && volumes.any(|volume| doomed.contains(&volume))
        };
        let Some(name) = all.iter().find(is_in_the_way).map(|view| &view.metadata.name) else {
            return Ok(());
        };
        Err(Failure::new(Exit::Refused, format!("nothing was deleted: a volume has snapshots ({name})"))
            .next(format!("Delete those first: rempart delete snapshot {name} -w {}", urn.workspace())))
    }

    /// Returns an instance with its parts, or the network parts that it left. Nothing marks a volume as such a part.
    async fn instance_with_parts(&self, instance: &Urn, data_volumes: DataVolumes) -> Result<Vec<Urn>> {
        let mut urns = Vec::new();
        if let Some(view) = self.session.find(instance).await? {
            let count = if data_volumes == DataVolumes::All { usize::MAX } else { 1 };
            urns.push(instance.clone());
            urns.extend(instance_volumes(instance, &view).into_iter().take(count));
        }
        for part in [Kind::Nic, Kind::PublicIp].map(|kind| instance.sibling(kind, instance.name())) {
            match self.session.find(&part).await {
                Ok(Some(view)) if owner(&view) == Some(instance.name()) => urns.push(part),
                Err(failure) if !failure.forbidden => return Err(failure),
                _ => {}
            }
        }
        Ok(urns)
    }

    /// Returns the parts that were created with a network, or none if users have added others.
    async fn network_parts(&self, network: &Urn) -> Vec<Urn> {
        let name = network.name();
        let mut parts = Vec::new();
        for kind in [Kind::Subnet, Kind::RouteTable] {
            let part = Urn::in_network(kind, network.tenant(), network.workspace(), name, name);
            match self.session.list_at(&part.with_name("")).await.as_deref() {
                Ok([]) => {}
                Ok([only]) if only.metadata.name == name => parts.push(part),
                _ => return Vec::new(),
            }
        }
        let gateway = network.sibling(Kind::InternetGateway, name);
        if !parts.is_empty() && self.session.get(&gateway).await.is_ok() {
            parts.push(gateway);
        }
        parts
    }

    /// Returns the parts that launches left in a workspace, dependents first, or none if it contains anything else.
    async fn workspace_parts(&self, workspace: &Urn) -> Vec<Urn> {
        let inside = Urn::in_network(Kind::Subnet, workspace.tenant(), workspace.name(), DEFAULT_NETWORK, "");
        let mut parts = Vec::new();
        for row in Kind::table().iter().filter(|row| row.scope >= Scope::Workspace) {
            let collection = inside.sibling(row.kind, "");
            let views = match self.session.client.list_all(&collection, None).await {
                Ok(views) => views,
                Err(error) if error.status() == Some(404) || error.is_unsupported() => continue,
                Err(_) => return Vec::new(),
            };
            for view in views.iter().filter(|view| view.metadata.deleted_at.is_none()) {
                if owner(view).is_none() || row.provider != Provider::Network {
                    return Vec::new();
                }
                parts.push(collection.with_name(&view.metadata.name));
            }
        }
        parts.sort_by_key(|urn| match urn.kind() {
            Kind::Nic => 0,
            Kind::Subnet => 1,
            Kind::RouteTable => 2,
            _ => 3,
        });
        parts
    }
}

/// Returns the NICs of an instance, the public IPs of a NIC, or the targets of a route table.
fn network_references(view: &ResourceView) -> impl Iterator<Item = &Value> {
    let list = |field: &str| view.spec[field].as_array().into_iter().flatten();
    let targets = list("routes").map(|route| &route["targetRef"]);
    list("additionalNicRefs").chain(list("publicIpRefs")).chain(targets).chain(view.spec.get("primaryNicRef"))
}
