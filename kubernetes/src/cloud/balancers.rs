//! Gives each `LoadBalancer` service a Rempart load balancer, and gives it back.
//!
//! A balancer consists of several *parts*, each marked with its service's uid. One atomic batch creates or changes them, so a
//! refusal or a crash leaves nothing half done.

mod parts;
mod writes;

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, bail};
use rempart_api::{Kind, ResourceView, Urn};
use serde_json::{Value, json};

use self::parts::{BalancerPart, pinned_addresses, resource_name};
use super::ReconcileRound;
use super::inventory::{Inventory, name_in, private_addresses, status_of};
use super::nodes::has_taint;
use crate::cluster::{items, text};
use crate::workspace::{Workspace, entry};

/// The standard finalizer, which keeps a service until its balancer is deleted.
const FINALIZER: &str = "service.kubernetes.io/load-balancer-cleanup";
const EXCLUDED_LABEL: &str = "node.kubernetes.io/exclude-from-external-load-balancers";
/// The taint of a node that the cluster autoscaler is about to delete.
const TO_BE_DELETED: &str = "ToBeDeletedByClusterAutoscaler";

/// The annotations of a part: its service's name for people, that service's uid, and the cluster's uid.
const SERVICE: &str = "kubernetes.service";
const SERVICE_UID: &str = "kubernetes.service-uid";
const CLUSTER_UID: &str = "kubernetes.cluster-uid";

/// The kinds of parts. Each comes before those that it refers to.
const PART_KINDS: [Kind; 4] = [Kind::LoadBalancer, Kind::Nic, Kind::PublicIp, Kind::SecurityGroup];

/// A resource with its kind.
type Resource<'a> = (Kind, &'a ResourceView);

/// The NIC of a node that receives traffic.
pub(super) struct Member<'a> {
    nic: &'a ResourceView,
    network: Option<Urn>,
}

/// The parts that a cluster has created and not deleted, by the uid of their service and in the order of deletion.
pub(super) type PartsByService<'a> = BTreeMap<&'a str, Vec<Resource<'a>>>;

pub(super) fn own_parts<'a>(
    workspace: &Workspace,
    inventory: &'a Inventory,
    cluster_uid: &str,
) -> PartsByService<'a> {
    let mut parts = PartsByService::new();
    for kind in PART_KINDS {
        for part in
            inventory.all(kind).filter(|part| workspace.owns(part) && part.metadata.deleted_at.is_none())
        {
            if let Some(service) = entry(&part.annotations, SERVICE_UID)
                && entry(&part.annotations, CLUSTER_UID) == Some(cluster_uid)
            {
                parts.entry(service).or_default().push((kind, part));
            }
        }
    }
    parts
}

fn needs_balancer(service: &Value) -> bool {
    service["spec"]["type"] == "LoadBalancer"
        && service["spec"]["loadBalancerClass"].is_null()
        && service["metadata"]["deletionTimestamp"].is_null()
}

impl ReconcileRound<'_> {
    /// Returns the nodes that receive traffic. Health checks avoid the failed ones faster than readiness would.
    pub(super) fn members(&self, nodes: &[Value]) -> Vec<Member<'_>> {
        let eligible = nodes.iter().filter(|node| {
            node["metadata"]["labels"][EXCLUDED_LABEL].is_null() && !has_taint(node, TO_BE_DELETED)
        });
        let nics = eligible.filter_map(|node| {
            let instance = self.inventory.get(Kind::Instance, self.instance_name(node)?)?;
            // kube-proxy may serve node ports only at the node's first address.
            let first = text(node, "/status/addresses/0/address");
            self.inventory.nics(instance).find(|nic| private_addresses(nic).any(|address| address == first))
        });
        let nics = nics.filter(|nic| nic.metadata.deleted_at.is_none());
        nics.map(|nic| Member { nic, network: self.network_of(nic) }).collect()
    }

    fn network_of(&self, nic: &ResourceView) -> Option<Urn> {
        self.workspace.resolve(nic, &nic.spec["subnetRef"], Kind::Subnet)?.parent()
    }

    fn parts_of(&self, service: &Value) -> &[Resource<'_>] {
        self.parts.get(text(service, "/metadata/uid")).map_or(&[], Vec::as_slice)
    }

    pub(super) async fn reconcile_service(
        &self,
        service: &mut Value,
        members: &[Member<'_>],
    ) -> anyhow::Result<()> {
        let finalizers = items(service, "/metadata/finalizers");
        let others: Vec<Value> =
            finalizers.iter().filter(|finalizer| *finalizer != FINALIZER).cloned().collect();
        let has_finalizer = others.len() < finalizers.len();
        if needs_balancer(service) {
            let finalizers = [others, vec![FINALIZER.into()]].concat();
            if has_finalizer
                || self
                    .cluster
                    .patch(service, "", json!({ "metadata": { "finalizers": finalizers } }))
                    .await?
            {
                let outcome = self.provide_balancer(service, members).await;
                if outcome.is_err()
                    && let Err(error) = self.restrict_balancer(service).await
                {
                    tracing::warn!(
                        service = text(service, "/metadata/name"),
                        "cannot apply the source ranges: {error:#}"
                    );
                }
                return outcome;
            }
            return Ok(());
        }
        // The controller of a class may use the same finalizer.
        let parts = self.parts_of(service);
        let is_own_finalizer =
            has_finalizer && (service["spec"]["loadBalancerClass"].is_null() || !parts.is_empty());
        if self.retire(parts, &pinned_addresses(service)).await? && is_own_finalizer {
            self.cluster.patch(service, "", json!({ "metadata": { "finalizers": others } })).await?;
        }
        Ok(())
    }

    async fn provide_balancer(&self, service: &mut Value, members: &[Member<'_>]) -> anyhow::Result<()> {
        let existing = self.parts_of(service);
        let own_nic = existing.iter().find(|(kind, _)| *kind == Kind::Nic).map(|(_, nic)| *nic);
        let in_subnet = own_nic
            .or(members.first().map(|member| member.nic))
            .context("The cluster has no initialised node that may receive traffic.")?;
        let network = self.network_of(in_subnet);
        let in_network = members.iter().filter(|member| member.network == network);
        let member_names: BTreeSet<&str> =
            in_network.map(|member| member.nic.metadata.name.as_str()).collect();
        let families = parts::families(service, &Vec::from_iter(private_addresses(in_subnet)))?;
        let wanted = parts::of_service(service, &in_subnet.spec["subnetRef"], &families, &member_names)?;
        let is_missing = |name: &&str| self.inventory.get(Kind::PublicIp, name).is_none();
        if let Some(name) = pinned_addresses(service).into_iter().find(is_missing) {
            bail!("The public IP {name} does not exist. Create it, or correct the service's annotation.");
        }

        let is_part = |part: &BalancerPart, (kind, resource): &Resource<'_>| {
            *kind == part.kind && resource.metadata.name == part.name
        };
        let mut writes = Vec::new();
        for part in &wanted {
            writes.extend(self.write(
                service,
                part,
                existing.iter().find(|resource| is_part(part, resource)).map(|(_, resource)| *resource),
            )?);
        }
        if writes.is_empty() {
            self.publish_addresses(service, in_subnet).await?;
        } else if self.apply(writes).await? {
            // Read the addresses at once, instead of a round later.
            let nic =
                self.workspace.client.get(&self.workspace.urn(Kind::Nic, &resource_name(service))).await?;
            self.publish_addresses(service, &nic).await?;
        } else {
            return Ok(());
        }
        let surplus: Vec<Resource<'_>> = existing
            .iter()
            .filter(|resource| !wanted.iter().any(|part| is_part(part, resource)))
            .copied()
            .collect();
        self.retire(&surplus, &pinned_addresses(service)).await.map(drop)
    }

    /// Applies the source ranges of a service whose other changes have been refused, as far as they restrict its balancer.
    async fn restrict_balancer(&self, service: &Value) -> anyhow::Result<()> {
        let existing = |wanted: Kind| {
            self.parts_of(service).iter().find(|(kind, _)| *kind == wanted).map(|(_, part)| *part)
        };
        let Some(balancer) = existing(Kind::LoadBalancer) else { return Ok(()) };
        let group = existing(Kind::SecurityGroup).map(|group| &group.spec);
        let mut writes = Vec::new();
        for part in parts::restrictions(service, &balancer.spec, group)? {
            writes.extend(self.write(service, &part, existing(part.kind))?);
        }
        self.apply(writes).await.map(drop)
    }

    /// Writes the addresses of a balancer's NIC into the status of its service.
    async fn publish_addresses(&self, service: &mut Value, nic: &ResourceView) -> anyhow::Result<()> {
        let public_ips = items(&nic.spec, "/publicIpRefs");
        let mut addresses: Vec<String> =
            private_addresses(nic).filter(|_| public_ips.is_empty()).map(str::to_owned).collect();
        for name in public_ips.iter().map(name_in) {
            let address_of = |public_ip: &ResourceView| text(status_of(public_ip), "/ipAddress").to_owned();
            addresses.push(match self.inventory.get(Kind::PublicIp, &name) {
                Some(listed) => address_of(listed),
                None => {
                    address_of(&self.workspace.client.get(&self.workspace.urn(Kind::PublicIp, &name)).await?)
                }
            });
        }
        let families = parts::families(service, &Vec::from_iter(private_addresses(nic)))?;
        addresses.retain(|address| families.contains(&parts::family_of(address)));
        // In the default mode, kube-proxy with IPVS would bind the address on each node, and so break the health checks that come from it.
        let ingress: Vec<Value> =
            addresses.iter().map(|address| json!({ "ip": address, "ipMode": "Proxy" })).collect();
        if items(service, "/status/loadBalancer/ingress") != ingress {
            self.cluster
                .patch(service, "/status", json!({ "status": { "loadBalancer": { "ingress": ingress } } }))
                .await?;
        }
        anyhow::ensure!(
            !addresses.is_empty(),
            "None of the public IPs in the service's annotation has one of its IP families. Name another."
        );
        Ok(())
    }

    /// Deletes the parts of services that no longer exist, because a user removed the finalizer.
    pub(super) async fn remove_leftovers(&self, services: &[Value]) {
        let existing: BTreeSet<&str> =
            services.iter().map(|service| text(service, "/metadata/uid")).collect();
        for (uid, parts) in self.parts.iter().filter(|(uid, _)| !existing.contains(*uid)) {
            if let Err(error) = self.retire(parts, &[]).await {
                tracing::warn!(
                    service_uid = uid,
                    "cannot delete the load balancer of a deleted service: {error:#}"
                );
            }
        }
    }
}
