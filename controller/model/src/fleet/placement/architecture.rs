//! Determines an instance's CPU architecture from its image and its SKU.

use rempart_api::compute::InstanceSpec;
use rempart_api::storage::CpuArchitecture;
use rempart_api::{Kind, Urn};

use crate::core::command::PutCommand;
use crate::core::object::Object;
use crate::core::refusal::Refusal;
use crate::core::spec::Spec;
use crate::core::state::State;

/// Returns whether the instance's image is not for x86-64. Guests get an x86-64 machine type (`compute/hardware.rs`), so every host must
/// be x86-64.
pub(super) fn is_foreign(state: &State, instance: &Object) -> bool {
    let Spec::Instance(spec) = &instance.spec else { return false };
    image_architecture(state, spec, &instance.urn)
        .is_some_and(|architecture| architecture != CpuArchitecture::Amd64)
}

/// Returns the architecture of the instance's boot image; `None` if it has no image or the image was deleted.
fn image_architecture(state: &State, instance: &InstanceSpec, urn: &Urn) -> Option<CpuArchitecture> {
    let volume = state.resolve(&instance.boot_volume.device_ref, Kind::BlockStorage, urn).ok()?;
    let Spec::BlockStorage(spec) = &state.get(&volume)?.spec else { return None };
    let image = state.resolve(spec.source_image_ref.as_ref()?, Kind::Image, &volume).ok()?;
    match &state.get(&image)?.spec {
        Spec::Image(image) => Some(image.cpu_architecture),
        _ => None,
    }
}

/// Returns the architecture of the instance's SKU, if a label gives it. SECA has no field for this.
fn sku_architecture(state: &State, instance: &InstanceSpec, urn: &Urn) -> Option<CpuArchitecture> {
    let size = state.resolve(&instance.sku_ref, Kind::InstanceSku, urn).ok()?;
    let labels = &state.get(&size)?.labels;
    let label = labels.get("Architecture").or_else(|| labels.get("architecture"))?;
    CpuArchitecture::ALL.into_iter().find(|known| label.eq_ignore_ascii_case(known.name()))
}

/// Refuses a new instance whose SKU and image have known, different CPU architectures.
///
/// Runs at admission only, not in `apply`: existing log entries were accepted without it, and an image may change before an entry is
/// applied. Placement guarantees that a guest of a foreign architecture never starts.
///
/// # Errors
/// The refusal.
pub fn check_architecture(state: &State, put: &PutCommand) -> Result<(), Refusal> {
    let Spec::Instance(new) = &put.spec else { return Ok(()) };
    if let Some(Spec::Instance(old)) = state.get(&put.urn).map(|old| &old.spec)
        && old.boot_volume == new.boot_volume
    {
        return Ok(());
    }
    match (image_architecture(state, new, &put.urn), sku_architecture(state, new, &put.urn)) {
        (Some(image), Some(size)) if image != size => {
            let why = message!(
                "instance.architecture-mismatch",
                "the image is built for {}, but SKU {} is for {} hosts; use another SKU or another image",
                image.name(),
                new.sku_ref.resource,
                size.name()
            );
            Err(Refusal::invalid_at("/spec/bootVolume/deviceRef", why))
        }
        _ => Ok(()),
    }
}
