//! The images of an export come back: each by way of a volume of the import's own, which is deleted afterwards.

use rempart_api::{Kind, Reference, Urn};
use serde_json::{Value, json};

use super::{DiskFile, Import, check_file, forget, make_volume, say};
use crate::args::Patience;
use crate::export::manifest::{FILE, Image, Manifest};
use crate::failure::{Failure, Result};
use crate::launch::storage_sku;
use crate::output::Format;
use crate::quantity::bytes;
use crate::screen::harmless;
use crate::session::{Session, full_name};
use crate::wait::{self, Goal};

/// Says what will be made. Returns each image, and whether it is new.
pub(super) async fn plan(
    session: &Session<'_>,
    format: Format,
    import: &Import,
    manifest: &Manifest,
) -> Result<Vec<(Urn, bool)>> {
    let mut planned = Vec::new();
    for image in &manifest.images {
        if rempart_api::check_name(&image.name).is_err() || !image.definition["spec"].is_object() {
            return Err(Failure::usage(format!(
                "{FILE} does not define the image {:?} as an export does",
                image.name
            ))
            .next("Copy the file anew, or take the image out of it"));
        }
        let urn = session.urn(Kind::Image, &image.name)?;
        let is_new = session.find(&urn).await?.is_none();
        let how = if is_new {
            check_file(session, import, (&image.file, image.size_bytes, &image.sha256), "Copy the file anew")
                .await?;
            format!("will be made of {} ({})", harmless(&image.file), bytes(image.size_bytes))
        } else {
            "is there, and stays as it is".to_owned()
        };
        say(session, format, &format!("{} {how}", full_name(&urn)))?;
        planned.push((urn, is_new));
    }
    Ok(planned)
}

/// Makes it unless it is there. The data passes through the workspace of `session`.
pub(super) async fn make(session: &Session<'_>, import: &Import, image: &Image) -> Result<()> {
    let urn = session.urn(Kind::Image, &image.name)?;
    let mark: String = image.sha256.chars().take(24).collect();
    let volume = session.urn(Kind::BlockStorage, &format!("import-{mark}"))?;
    if session.find(&urn).await?.is_none() {
        let sku = storage_sku(session, None).await?;
        let path = import.from.join(&image.file);
        let disk = DiskFile { path: &path, format: "", uefi: image.definition["spec"]["boot"] != "BIOS" };
        let body = json!({ "spec": { "skuRef": { "resource": format!("skus/{sku}") } } });
        make_volume(session, &volume, body, &disk, &mark).await?;
        let parts =
            image.definition.as_object().into_iter().flatten().filter(|(part, _)| *part != "metadata");
        let mut body: Value = parts.map(|(part, value)| (part.clone(), value.clone())).collect();
        body["spec"]["blockStorageRef"] = json!(Reference::to_urn(&volume));
        session.create(&urn, &body).await?;
        wait::until(session, &urn, Goal::Active, Patience { no_wait: false, timeout: None }).await?;
        session.screen.note(&format!("{} is made.", full_name(&urn)));
    }
    forget(session, &volume).await
}
