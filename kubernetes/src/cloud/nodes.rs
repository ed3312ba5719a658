//! Initialises nodes, keeps their addresses current, and removes those whose instance is gone.
//!
//! Invariant: a node is removed only if it was initialised for this workspace, it is not ready, and Rempart answers that no instance has
//! its name. A ready node stays even then, because a restored control plane may have forgotten a running guest.

use anyhow::ensure;
use rempart_api::{Kind, ResourceView, Timestamp};
use serde::Deserialize as _;
use serde_json::{Value, json};

use super::ReconcileRound;
use super::inventory::{name_in, private_addresses, status_of};
use crate::cluster::{ZONE_LABEL, items, now, text};

/// The taint of a kubelet with `--cloud-provider=external`, until its node is initialised.
const UNINITIALIZED: &str = "node.cloudprovider.kubernetes.io/uninitialized";
/// The taint of a node whose instance is off.
const SHUTDOWN: &str = "node.cloudprovider.kubernetes.io/shutdown";
/// The taint that makes Kubernetes delete a node's pods and detach its volumes without waiting for its kubelet.
const OUT_OF_SERVICE: &str = "node.kubernetes.io/out-of-service";
/// The value that tells this controller's own taint from an administrator's.
const INSTANCE_GONE: &str = "rempart-instance-gone";
/// The longest wait for that. A pod that tolerates the taint keeps its volumes.
const DETACH_TIMEOUT_MS: i64 = 120_000;
/// The annotation with the kubelet's `--node-ip`.
const PROVIDED_IP: &str = "alpha.kubernetes.io/provided-node-ip";

pub(super) fn has_taint(node: &Value, key: &str) -> bool {
    items(node, "/spec/taints").iter().any(|taint| taint["key"] == key)
}

fn is_ready(node: &Value) -> bool {
    items(node, "/status/conditions")
        .iter()
        .any(|condition| condition["type"] == "Ready" && condition["status"] == "True")
}

/// Returns text as a valid label value, which has at most 63 characters and ends with a letter or digit.
fn label_value(text: &str) -> String {
    let short: String = text.chars().take(63).collect();
    short.trim_end_matches(['-', '.']).to_owned()
}

impl ReconcileRound<'_> {
    /// Returns the beginning of the provider ids of this workspace. The instance's name follows it. Nodes store it, so it never changes.
    fn provider_prefix(&self) -> String {
        format!("rempart://{}/{}/", self.workspace.tenant, self.workspace.name)
    }

    /// Returns the name of the instance in a node's provider id, if that is one of this workspace.
    pub(super) fn instance_name<'a>(&self, node: &'a Value) -> Option<&'a str> {
        text(node, "/spec/providerID").strip_prefix(&self.provider_prefix())
    }

    pub(super) async fn reconcile_node(&self, node: &mut Value) -> anyhow::Result<()> {
        let name = match text(node, "/spec/providerID") {
            "" => has_taint(node, UNINITIALIZED).then(|| text(node, "/metadata/name")),
            _ => self.instance_name(node),
        };
        let Some(instance) = name.and_then(|name| self.inventory.get(Kind::Instance, name)) else {
            // A new node is not ready either, and its provider id may be misspelt.
            ensure!(
                !has_taint(node, UNINITIALIZED),
                "The node matches no instance. Join it again with the name of its instance, or with --provider-id={}INSTANCE.",
                self.provider_prefix()
            );
            return match name.map(str::to_owned) {
                Some(name) => self.remove_if_gone(node, &name).await,
                None => Ok(()),
            };
        };
        self.return_to_service(node).await?;
        // The addresses come first, so that no pod is scheduled on a node without them.
        let addresses = self.addresses(node, instance);
        if node["status"]["addresses"] != addresses
            && !self.cluster.patch(node, "/status", json!({ "status": { "addresses": addresses } })).await?
        {
            return Ok(());
        }
        self.update_labels_and_taints(node, instance).await
    }

    async fn remove_if_gone(&self, node: &mut Value, instance: &str) -> anyhow::Result<()> {
        // The list is older than the node, and was read in pages, so absence from it proves nothing.
        let is_gone = !is_ready(node)
            && rempart_api::check_name(instance).is_ok()
            && self.workspace.find(Kind::Instance, instance).await?.is_none();
        if !is_gone {
            return self.return_to_service(node).await;
        }
        if self.release_volumes(node).await? {
            self.cluster.delete(node).await?;
            tracing::info!(
                node = text(node, "/metadata/name"),
                instance,
                "removed a node whose instance no longer exists"
            );
        }
        Ok(())
    }

    /// Makes Kubernetes detach the volumes of a node whose instance is gone, and returns whether the node may be deleted. After that
    /// deletion, Kubernetes would wait six minutes for the kubelet to unmount them.
    async fn release_volumes(&self, node: &mut Value) -> anyhow::Result<bool> {
        if items(node, "/status/volumesAttached").is_empty() {
            return Ok(true);
        }
        let taints = items(node, "/spec/taints");
        if let Some(taint) = taints.iter().find(|taint| taint["key"] == OUT_OF_SERVICE) {
            let since = Timestamp::deserialize(&taint["timeAdded"]).unwrap_or_default();
            return Ok(now().unix_ms() - since.unix_ms() > DETACH_TIMEOUT_MS);
        }
        let added = json!({ "key": OUT_OF_SERVICE, "value": INSTANCE_GONE, "effect": "NoExecute", "timeAdded": now() });
        let patch = json!({ "spec": { "taints": ([taints, &[added]].concat()) } });
        self.cluster.patch(node, "", patch).await.map(|_| false)
    }

    /// Removes the taint of [`Self::release_volumes`] from a node that is ready again, or whose instance has reappeared.
    async fn return_to_service(&self, node: &mut Value) -> anyhow::Result<()> {
        let is_own = |taint: &&Value| taint["key"] == OUT_OF_SERVICE && taint["value"] == INSTANCE_GONE;
        let (own, others): (Vec<&Value>, Vec<&Value>) = items(node, "/spec/taints").iter().partition(is_own);
        if !own.is_empty() {
            let patch = json!({ "spec": { "taints": others } });
            self.cluster.patch(node, "", patch).await?;
        }
        Ok(())
    }

    /// Returns a node's addresses. Kubernetes uses the first of each type, so those of `--node-ip` come first, and then IPv4.
    fn addresses(&self, node: &Value, instance: &ResourceView) -> Value {
        let provided = node["metadata"]["annotations"][PROVIDED_IP].as_str().unwrap_or_default();
        let sorted = |kind: &str, mut addresses: Vec<&str>| -> Vec<Value> {
            addresses.sort_by_key(|address| {
                (
                    provided.split(',').position(|own| own == *address).unwrap_or(usize::MAX),
                    address.contains(':'),
                )
            });
            addresses.into_iter().map(|address| json!({ "type": kind, "address": address })).collect()
        };
        let nics = || self.inventory.nics(instance);
        let internal = sorted("InternalIP", nics().flat_map(private_addresses).collect());
        let external =
            sorted("ExternalIP", nics().flat_map(|nic| self.inventory.public_addresses(nic)).collect());
        [internal, external, sorted("Hostname", vec![text(node, "/metadata/name")])].concat().into()
    }

    async fn update_labels_and_taints(
        &self,
        node: &mut Value,
        instance: &ResourceView,
    ) -> anyhow::Result<()> {
        let labels = [
            (ZONE_LABEL, label_value(text(&instance.spec, "/zone"))),
            (
                "topology.kubernetes.io/region",
                label_value(instance.metadata.region.as_deref().unwrap_or_default()),
            ),
            ("node.kubernetes.io/instance-type", label_value(&name_in(&instance.spec["skuRef"]))),
        ];
        let is_off = !is_ready(node) && status_of(instance)["powerState"] == "off";
        let has_labels = labels.iter().all(|(key, value)| node["metadata"]["labels"][key] == **value);
        if has_labels && !has_taint(node, UNINITIALIZED) && has_taint(node, SHUTDOWN) == is_off {
            return Ok(());
        }
        let others = items(node, "/spec/taints")
            .iter()
            .filter(|taint| taint["key"] != UNINITIALIZED && taint["key"] != SHUTDOWN);
        let taints: Vec<Value> = others
            .cloned()
            .chain(is_off.then(|| json!({ "key": SHUTDOWN, "effect": "NoSchedule" })))
            .collect();
        let patch = json!({
            "metadata": { "labels": Value::from_iter(labels) },
            "spec": { "providerID": format!("{}{}", self.provider_prefix(), instance.metadata.name), "taints": taints },
        });
        if self.cluster.patch(node, "", patch).await? {
            tracing::info!(node = text(node, "/metadata/name"), is_off, "updated a node");
        }
        Ok(())
    }
}
