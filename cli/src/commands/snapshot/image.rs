//! `rempart snapshot image`: creates an image of a running guest, through a temporary volume copied from a snapshot.

use rempart_api::hardware::{IMAGE_PROFILE, PROFILE};
use rempart_api::portability::FIRMWARE;
use rempart_api::snapshot::COPIED_FROM;
use rempart_api::workflow::original_image;
use rempart_api::{Kind, Reference, ResourceView, Urn};
use serde_json::{Value, json};

use super::{show, volumes};
use crate::commands::resources::request_deletion;
use crate::commands::ssh::login;
use crate::plumbing::argument;
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::kinds::full_name;
use crate::plumbing::session::{Session, referred};
use crate::plumbing::wait::{self, Goal, WaitOptions};

/// Arguments of `snapshot image`.
#[derive(Debug, clap::Args)]
pub(crate) struct NewImage {
    /// Name of the snapshot
    #[arg(value_parser = argument::name)]
    name: String,
    /// Name of the new image
    #[arg(value_name = "IMAGE", value_parser = argument::name)]
    to: String,
    /// Volume of the snapshot to use (default: the boot volume)
    #[arg(long, value_name = "NAME", value_parser = argument::name)]
    volume: Option<String>,
    /// Boot firmware (default: that of the volume's source image)
    #[arg(long, value_parser = ["uefi", "bios"], ignore_case = true)]
    boot: Option<String>,
}

pub(super) async fn run(session: &Session<'_>, new: &NewImage) -> Result<()> {
    let (snapshot, image) = (session.urn(Kind::Snapshot, &new.name)?, session.urn(Kind::Image, &new.to)?);
    let all = volumes(&session.get(&snapshot).await?.status, &snapshot);
    let Some(source) = all.iter().find(|urn| new.volume.as_deref().is_none_or(|name| urn.name() == name))
    else {
        let names: Vec<_> = all.iter().map(Urn::name).collect();
        return Err(Failure::usage(format!("{} has no such volume", full_name(&snapshot)))
            .next(format!("Its volumes: {}", names.join(", "))));
    };
    let view = session.get(source).await?;
    let copy = session.urn(Kind::BlockStorage, &format!("{}-for-image", new.to))?;
    let boot = new.boot.as_ref().or(view.extensions.as_ref().and_then(|all| all.get(FIRMWARE)));
    let mut body = image_body(session, source, &view, boot.map(String::as_str)).await?;
    body["spec"]["blockStorageRef"] = json!(Reference::to_urn(&copy));
    let from = format!("{}/{}", snapshot.name(), source.name());
    let spec = json!({ "sizeGB": view.spec["sizeGB"], "skuRef": view.spec["skuRef"] });
    session.create(&copy, &json!({ "spec": spec, "extensions": { COPIED_FROM: from } })).await?;
    let response = session.create(&image, &body).await;
    // The server defers the deletion until the copy is complete.
    request_deletion(session, &copy).await?;
    let response = response?;
    session.screen.if_interrupted("Interrupted; the image is still being created in the background.");
    let view = wait::until(session, &image, Goal::Active, WaitOptions { no_wait: false, timeout: None })
        .await?
        .unwrap_or(response);
    session.screen.note(&format!(
        "{} is ready. To create an instance from it: rempart run NAME --image {}",
        full_name(&image),
        new.to
    ));
    show(session, Kind::Image, &view)
}

/// Returns the new image's description, based on the image that the volume's system came from.
async fn image_body(
    session: &Session<'_>,
    volume: &Urn,
    view: &ResourceView,
    boot: Option<&str>,
) -> Result<Value> {
    let source = referred(&view.spec["sourceImageRef"], Kind::Image, volume);
    // An imported volume can name an image of another tenant.
    let is_visible = |image: &Urn| [volume.tenant(), "public"].contains(&image.tenant());
    let origin = match source.or_else(|| original_image(view.annotations.as_ref()?).filter(is_visible)) {
        Some(urn) => session.find(&urn).await?,
        None => None,
    };
    let mut body = match (origin, boot) {
        (Some(origin), _) => {
            let mut annotations = origin.annotations.clone().unwrap_or_default();
            annotations.retain(|key, _| key == IMAGE_PROFILE);
            annotations.insert(login::ANNOTATION.to_owned(), login::of_image(&origin));
            json!({ "spec": origin.spec, "annotations": annotations })
        }
        (None, Some(_)) => json!({ "spec": { "cpuArchitecture": "amd64", "initializer": "cloudinit-22" } }),
        (None, None) => {
            return Err(Failure::usage(format!(
                "cannot determine the boot firmware of {}",
                full_name(volume)
            ))
            .next("Specify --boot uefi or --boot bios"));
        }
    };
    // The new image has the volume's content, and must not be downloaded from the URL of its origin.
    body["spec"].as_object_mut().and_then(|spec| spec.remove("source"));
    if let Some(instance) =
        view.status.as_ref().and_then(|status| referred(&status["attachedTo"], Kind::Instance, volume))
    {
        let instance = match session.find(&instance).await {
            Err(failure) if failure.forbidden => None,
            found => found?,
        };
        if let Some(profile) = instance.and_then(|view| view.extensions?.remove(PROFILE)) {
            body["annotations"][IMAGE_PROFILE] = json!(profile);
        }
    }
    if let Some(boot) = boot {
        body["spec"]["boot"] = json!(boot.to_uppercase());
    }
    Ok(body)
}
