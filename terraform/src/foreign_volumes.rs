//! The data volumes that another client, such as the CSI driver, has attached to an instance.
//!
//! Invariant: the state does not list them, and an update leaves them attached.

use rempart_api::client::{Client, ClientError};
use rempart_api::workflow::predecessors;
use rempart_api::workspace::KUBERNETES_CLUSTER_LABEL;
use rempart_api::{Kind, ProblemType, ResourceView, Urn};
use serde_json::Value as Json;

use crate::attachments::{attached, resolve};
use crate::kinds::Resource;
use crate::settings::is_import;
use crate::value::Object;

fn data_volumes(instance: &Urn, spec: &Json) -> Vec<(Urn, Json)> {
    let entries = spec["dataVolumes"].as_array().into_iter().flatten();
    entries.filter_map(|entry| Some((resolve(entry, Kind::BlockStorage, instance)?, entry.clone()))).collect()
}

/// Removes the data volumes that the state `known` does not list from the view of an instance. A volume that a restore has put in
/// the place of a listed one stays, so that the plan notices the restore.
pub async fn hide(resource: &Resource, client: &Client, urn: &Urn, known: &Object, view: &mut ResourceView) {
    if urn.kind() != Kind::Instance || is_import(known) {
        return;
    }
    let listed = attached(resource, urn, known);
    let mut own = Vec::new();
    for (volume, entry) in data_volumes(urn, &view.spec) {
        if listed.contains(&volume) || replaces_any(client, &volume, &listed).await {
            own.push(entry);
        }
    }
    view.spec["dataVolumes"] = own.into();
}

async fn replaces_any(client: &Client, volume: &Urn, listed: &[Urn]) -> bool {
    let annotations = client.get(volume).await.ok().and_then(|view| view.annotations).unwrap_or_default();
    predecessors(&annotations).any(|name| listed.contains(&volume.with_name(name)))
}

/// Writes `body`, together with the foreign volumes that the instance has at that moment. `prior` is the state before the update.
///
/// # Errors
/// When the server refuses.
pub async fn put_keeping(
    resource: &Resource,
    client: &Client,
    urn: &Urn,
    prior: &Object,
    body: &Json,
) -> Result<(), ClientError> {
    if urn.kind() != Kind::Instance {
        return client.put(urn, body).await.map(drop);
    }
    let listed = attached(resource, urn, prior);
    let planned = data_volumes(urn, &body["spec"]);
    loop {
        let stored = client.get(urn).await?;
        let mut entries = body["spec"]["dataVolumes"].as_array().cloned().unwrap_or_default();
        for (volume, entry) in data_volumes(urn, &stored.spec) {
            let is_planned = planned.iter().any(|(other, _)| *other == volume);
            // An import, or a refresh by release 0.5.0, has put the driver's volumes into the state.
            if !is_planned && (!listed.contains(&volume) || belongs_to_driver(client, &volume).await?) {
                entries.push(entry);
            }
        }
        let mut body = body.clone();
        if !entries.is_empty() {
            body["spec"]["dataVolumes"] = entries.into();
        }
        match client.put_if(urn, &body, stored.metadata.resource_version).await {
            // Another client has changed the instance since it was read. Other refusals have the same HTTP status.
            Err(failure)
                if failure.problem().is_some_and(|one| one.class == ProblemType::PreconditionFailed) => {}
            written => return written.map(drop),
        }
    }
}

async fn belongs_to_driver(client: &Client, volume: &Urn) -> Result<bool, ClientError> {
    Ok(client.get(volume).await?.labels.is_some_and(|labels| labels.contains_key(KUBERNETES_CLUSTER_LABEL)))
}
