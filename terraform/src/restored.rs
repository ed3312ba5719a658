//! Resources that a restore or rebuild created outside Terraform, under a configuration that describes their originals.
//!
//! Invariants: such a configuration never replaces a restored volume, and never takes a rebuilt or restored volume off its instance.

use rempart_api::backup::RESTORED_FROM;
use rempart_api::cd::is_iso;
use rempart_api::client::Client;
use rempart_api::settings::is_creation_only;
use rempart_api::workflow::{
    NETWORK_OWNER_ANNOTATION, ORIGINAL_IMAGE_ANNOTATION, OWNER_ANNOTATION, REPLACES_ANNOTATION,
    original_image, predecessors,
};
use rempart_api::{Kind, ResourceView};
use serde_json::Value as Json;

use crate::convert::to_api;
use crate::diagnostics::{error, full_name};
use crate::kinds::Resource;
use crate::plan::urn_of;
use crate::protocol::Diagnostic;
use crate::settings::is_import;
use crate::value::{Object, Value};

/// The attribute with a volume's image.
pub const SOURCE_IMAGE: &str = "source_image_ref";

/// Returns whether an annotation or extension records where a resource came from. A configuration need not repeat those.
pub fn is_provenance(key: &str) -> bool {
    is_creation_only(key)
        || [OWNER_ANNOTATION, NETWORK_OWNER_ANNOTATION, ORIGINAL_IMAGE_ANNOTATION, REPLACES_ANNOTATION]
            .contains(&key)
}

/// Returns whether the annotations or extensions `before` differ from the `configured` ones only by added provenance.
pub fn adds_only_provenance(before: &Value, configured: &Value) -> bool {
    let empty = Object::new();
    let (before, configured) = match (before, configured) {
        (Value::Object(before), Value::Null) => (before, &empty),
        (Value::Object(before), Value::Object(configured)) => (before, configured),
        _ => return false,
    };
    before.iter().filter(|(key, _)| configured.contains_key(*key) || !is_provenance(key)).eq(configured)
}

/// Returns whether this is the state of a volume that was restored from a backup.
pub fn is_restored(state: &Object) -> bool {
    matches!(state.get("extensions"), Some(Value::Object(all)) if all.contains_key(RESTORED_FROM))
}

/// Returns whether a plan only adds or drops the image of a restored volume, which says nothing about its data.
pub fn relabels_source(prior: &Object, planned: &Value) -> bool {
    is_restored(prior)
        && (*planned == Value::Null || prior.get(SOURCE_IMAGE).is_none_or(|before| *before == Value::Null))
}

/// Gives a restored volume the image of its original, which the server keeps only in an annotation.
pub async fn add_source_image(client: &Client, known: &Object, view: &mut ResourceView) {
    if !view.extensions.as_ref().is_some_and(|all| all.contains_key(RESTORED_FROM)) {
        return;
    }
    let is_installer = |image: ResourceView| image.annotations.as_ref().is_some_and(is_iso);
    view.spec["sourceImageRef"] = match view.annotations.as_ref().and_then(original_image) {
        // The original of a volume that was installed from an ISO image was created blank.
        Some(image) if is_import(known) && !client.get(&image).await.is_ok_and(is_installer) => {
            image.to_string().into()
        }
        _ => known.get(SOURCE_IMAGE).and_then(Value::text).into(),
    };
}

/// Returns the names of an instance's volumes, as far as they are known.
fn volume_names(resource: &Resource, instance: &Object) -> Vec<String> {
    let spec = Json::from(to_api(&resource.spec, instance));
    let disks =
        std::iter::once(&spec["bootVolume"]).chain(spec["dataVolumes"].as_array().into_iter().flatten());
    disks.filter_map(|disk| Some(disk["deviceRef"].as_str()?.rsplit('/').next()?.to_owned())).collect()
}

/// Fails if the plan of an instance exchanges a volume for the one that it replaced. That one is stale, or would be created empty.
pub async fn check_volumes(
    resource: &Resource,
    client: &Client,
    prior: &Object,
    planned: &Object,
) -> Result<(), Diagnostic> {
    let Some(instance) = urn_of(resource, prior).filter(|urn| urn.kind() == Kind::Instance) else {
        return Ok(());
    };
    let (present, planned) = (volume_names(resource, prior), volume_names(resource, planned));
    for name in present.iter().filter(|name| !planned.contains(name)) {
        let urn = instance.sibling(Kind::BlockStorage, name);
        let annotations =
            client.get(&urn).await.ok().and_then(|volume| volume.annotations).unwrap_or_default();
        let mut former = predecessors(&annotations).map(str::to_owned);
        if let Some(old) = former.find(|old| planned.contains(old) && !present.contains(old)) {
            let detail = format!(
                "Its data is now on the volume {name:?}, which this plan would exchange for {old:?}. To keep that data, set name = \
                 {name:?} in the volume's resource, and run:\n\n  terraform state rm rempart_block_storage.NAME\n  terraform import \
                 rempart_block_storage.NAME {urn}\n\nDo the same for its other replaced volumes. To discard the data instead, remove \
                 the annotation {REPLACES_ANNOTATION} from that volume."
            );
            return Err(error(
                format!("{} was rebuilt or restored outside Terraform", full_name(&instance)),
                detail,
            ));
        }
    }
    Ok(())
}
