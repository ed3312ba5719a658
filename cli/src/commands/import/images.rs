//! Imports the images of an export, each through a staging volume that is deleted afterwards.

use rempart_api::{Kind, Reference, Urn};
use serde_json::{Value, json};

use super::volume::{self, VolumeContent};
use super::{Import, check_file, preflight, print_line};
use crate::commands::export::manifest::{FILE, Image, StorageClass};
use crate::commands::image::SourceFile;
use crate::plumbing::catalogue::storage_sku;
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::kinds::full_name;
use crate::plumbing::quantity::bytes;
use crate::plumbing::session::Session;
use crate::plumbing::untrusted::sanitise;
use crate::plumbing::wait::{self, Goal, WaitOptions};

/// An image of the export.
pub(super) struct PlannedImage {
    pub(super) urn: Urn,
    staging: Urn,
    is_encrypted: bool,
    /// The file, and the bodies of the staging volume and of the image; none if the image exists.
    pub(super) new: Option<(VolumeContent, Value, Value)>,
}

/// Prints and checks the plan for one image. Its data passes through the workspace of `session`.
pub(super) async fn plan(session: &Session<'_>, import: &Import, image: &Image) -> Result<PlannedImage> {
    if rempart_api::check_name(&image.name).is_err() || !image.definition["spec"].is_object() {
        return Err(Failure::usage(format!("{FILE} has an invalid definition of image {:?}", image.name))
            .next("Copy the file again, or remove the image from it"));
    }
    let urn = session.urn(Kind::Image, &image.name)?;
    let staging =
        session.urn(Kind::BlockStorage, &format!("import-{}-upload", volume::mark_of(&image.sha256)))?;
    if session.find(&urn).await?.is_some() {
        print_line(session, &format!("{} already exists and is left unchanged", full_name(&urn)))?;
        return Ok(PlannedImage { urn, staging, is_encrypted: image.encrypted, new: None });
    }
    check_file(session, import, (&image.file, image.size_bytes, &image.sha256), "Copy the file again")
        .await?;
    let from = format!("{} ({})", sanitise(&image.file), bytes(image.size_bytes));
    print_line(session, &format!("{} will be created from {from}", full_name(&urn)))?;
    let path = import.from.join(&image.file);
    let extension = path.extension().and_then(|format| format.to_str()).unwrap_or_default();
    let file = SourceFile::of_disk(session.screen, &path, extension)?.prepare(session.screen).await?;
    // The firmware is in the image's own spec.
    let content = VolumeContent { file, sha256: image.sha256.clone(), uefi: true };
    let sku = if image.encrypted {
        encrypting_sku(session, &urn).await?
    } else {
        storage_sku(session, None).await?
    };
    let mut volume = json!({ "spec": { "skuRef": { "resource": format!("skus/{sku}") } } });
    content.describe(&mut volume);
    let parts = image.definition.as_object().into_iter().flatten().filter(|(part, _)| *part != "metadata");
    let mut body: Value = parts.map(|(part, value)| (part.clone(), value.clone())).collect();
    body["spec"]["blockStorageRef"] = json!(Reference::to_urn(&staging));
    // An import restores the exported file, which the source of a downloaded image may no longer offer.
    if body["spec"].as_object_mut().and_then(|spec| spec.remove("source")).is_some() {
        print_line(session, &format!("{} will not be refreshed from its URL", full_name(&urn)))?;
    }
    preflight::check(session, vec![(staging.clone(), volume.clone()), (urn.clone(), body.clone())]).await?;
    Ok(PlannedImage { urn, staging, is_encrypted: image.encrypted, new: Some((content, volume, body)) })
}

/// Returns a storage SKU through which an upload becomes an encrypted image.
async fn encrypting_sku(session: &Session<'_>, image: &Urn) -> Result<String> {
    let mut skus = session.list(Kind::StorageSku, None).await?.into_iter();
    let found = skus.find(|sku| {
        matches!(StorageClass::of(sku), StorageClass { encrypted: true, customer_key: false, .. })
    });
    found.map(|sku| sku.metadata.name).ok_or_else(|| {
        Failure::usage(format!("{} was encrypted, but no storage SKU here has the encryption luks", full_name(image)))
            .next(format!("Ask the operator for one, or remove \"encrypted\" from the image in {FILE} to store it unencrypted"))
    })
}

pub(super) async fn create(session: &Session<'_>, image: &PlannedImage) -> Result<()> {
    if let Some((content, volume, body)) = &image.new {
        volume::create(session, &image.staging, volume, content, !image.is_encrypted).await?;
        session.create(&image.urn, body).await?;
        wait::until(session, &image.urn, Goal::Active, WaitOptions { no_wait: false, timeout: None }).await?;
        session.screen.note(&format!("Created {}.", full_name(&image.urn)));
    }
    volume::delete_staging(session, &image.staging).await
}
