//! The resources of the workspace that one round works with. Reading them takes a fixed number of lists, however many nodes and
//! services there are.

use std::collections::BTreeMap;

use rempart_api::client::ClientError;
use rempart_api::{Kind, Reference, ResourceView};
use serde::Deserialize as _;
use serde_json::Value;

use crate::cluster::{items, text};
use crate::workspace::Workspace;

const KINDS: [Kind; 5] = [Kind::Instance, Kind::Nic, Kind::PublicIp, Kind::SecurityGroup, Kind::LoadBalancer];

/// Resources by kind and name.
pub(super) struct Inventory(BTreeMap<Kind, BTreeMap<String, ResourceView>>);

/// Returns the name that a reference ends with; empty if `reference` is none.
pub(super) fn name_in(reference: &Value) -> String {
    Reference::deserialize(reference)
        .map(|reference| crate::workspace::name_in(&reference).to_owned())
        .unwrap_or_default()
}

pub(super) fn status_of(resource: &ResourceView) -> &Value {
    resource.status.as_ref().unwrap_or(&Value::Null)
}

impl Inventory {
    pub(super) async fn read(workspace: &Workspace) -> Result<Inventory, ClientError> {
        let mut all = BTreeMap::new();
        for kind in KINDS {
            let resources = workspace.client.list_all(&workspace.urn(kind, ""), None).await?;
            all.insert(
                kind,
                resources.into_iter().map(|resource| (resource.metadata.name.clone(), resource)).collect(),
            );
        }
        Ok(Inventory(all))
    }

    pub(super) fn get(&self, kind: Kind, name: &str) -> Option<&ResourceView> {
        self.0.get(&kind)?.get(name)
    }

    pub(super) fn all(&self, kind: Kind) -> impl Iterator<Item = &ResourceView> {
        self.0.get(&kind).into_iter().flat_map(BTreeMap::values)
    }

    /// Returns the NICs of an instance, the primary one first.
    pub(super) fn nics<'a>(&'a self, instance: &'a ResourceView) -> impl Iterator<Item = &'a ResourceView> {
        let references = std::iter::once(&instance.spec["primaryNicRef"])
            .chain(items(&instance.spec, "/additionalNicRefs"));
        references.filter_map(|reference| self.get(Kind::Nic, &name_in(reference)))
    }

    pub(super) fn public_addresses<'a>(&'a self, nic: &'a ResourceView) -> impl Iterator<Item = &'a str> {
        let public_ips = items(&nic.spec, "/publicIpRefs")
            .iter()
            .filter_map(|reference| self.get(Kind::PublicIp, &name_in(reference)));
        public_ips
            .map(|public_ip| text(status_of(public_ip), "/ipAddress"))
            .filter(|address| !address.is_empty())
    }
}

pub(super) fn private_addresses(nic: &ResourceView) -> impl Iterator<Item = &str> {
    items(status_of(nic), "/addresses").iter().filter_map(Value::as_str)
}
