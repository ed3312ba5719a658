//! `rempart image`, and its `upload`, which creates an image from a file through a temporary volume.
//!
//! An upload resumes after an interruption: it accepts an existing image with the same digest, and reuses a volume that is waiting
//! for data. A refused upload leaves nothing behind.

mod content;
mod convert;
mod file;
mod in_use;
mod manifest;
pub(crate) mod pull;
mod segment;
mod unpack;

use std::path::{Path, PathBuf};
use std::time::Instant;

use clap::{Subcommand, ValueEnum};
use rempart_api::cd::{self, IMAGE_TYPE, ISO};
use rempart_api::hardware::{HardwareProfile, IMAGE_PROFILE};
use rempart_api::{Kind, ResourceView, Urn};
use serde_json::{Value, json};

use crate::commands::resources::request_deletion;
use crate::commands::ssh::login;
use crate::plumbing::catalogue::storage_sku;
use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::input::check_local_path;
use crate::plumbing::kinds::full_name;
use crate::plumbing::quantity::bytes;
use crate::plumbing::screen::Screen;
use crate::plumbing::session::Session;
use crate::plumbing::wait::{self, Goal, WaitOptions};
use crate::plumbing::{argument, output};
pub(crate) use content::Content;
pub(crate) use convert::{
    QemuImage, check_present, has_qemu_nbd, is_installed as has_qemu_img, qemu_options, truncated,
};
pub(crate) use file::{
    DiskFile, FileFormat, SourceFile, sha256, sha256_of_parts, temporary_directory, temporary_file,
};
pub(crate) use in_use::check_not_in_use;
pub(crate) use manifest::ApplianceManifest;
pub(crate) use segment::{Segment, archive_members, has_extension};
pub(crate) use unpack::{open_segments, stage};

/// Subcommands of `image`.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Create an image from a disk file or an ISO file
    Upload(Upload),
    /// Download an image from a distribution or a URL, or refresh one
    Pull(pull::Pull),
    /// List the distributions that can be pulled
    #[command(alias = "catalog")]
    Catalogue,
}

/// Arguments of `image upload`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples: rempart image upload debian.qcow2 --name debian
          rempart image upload disk.img --format raw --name tiny --boot bios --initializer none
          rempart image upload appliance.ova --name appliance --boot bios
          rempart image upload debian-netinst.iso --name debian-installer

Decompresses .xz, .gz and .zst. Converts VMDK, VHD, VHDX, VDI and OVA if qemu-img is installed. Repeat the
command to resume after an interruption. Operators share an image with all tenants by passing -t public -w
images.")]
pub(crate) struct Upload {
    /// File: raw, qcow2, ISO, or a format that can be converted
    file: PathBuf,
    /// Name of the image
    #[arg(long, value_parser = argument::target)]
    name: String,
    /// File format (default: from the extension, .raw or .qcow2, or else from the content)
    #[arg(long)]
    format: Option<FileFormat>,
    /// CPU architecture of the guest
    #[arg(long, default_value = "amd64")]
    arch: Arch,
    /// Boot firmware
    #[arg(long, default_value = "uefi")]
    boot: Boot,
    /// Tool that configures the guest at first boot; does not apply to an ISO file
    #[arg(long, default_value = "cloudinit-22")]
    initializer: Initializer,
    /// Default hardware profile of its instances; compatible needs no virtio drivers
    #[arg(long, value_name = "PROFILE", value_parser = argument::hardware_profile())]
    hardware_profile: Option<HardwareProfile>,
    /// Login name for rempart ssh (default: guessed from the image's name)
    #[arg(long, value_name = "USER", value_parser = login::parse)]
    login_name: Option<String>,
    /// Storage SKU of the temporary volume, if not the default; see rempart list storage-skus
    #[arg(long, value_name = "SKU")]
    volume_sku: Option<String>,
    /// Create the workspace if it does not exist
    #[arg(long)]
    create_workspace: bool,
    /// Keep the temporary volume, NAME-upload
    #[arg(long)]
    keep_volume: bool,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Arch {
    #[value(alias = "x86_64")]
    Amd64,
    #[value(alias = "aarch64")]
    Arm64,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Boot {
    Uefi,
    Bios,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Initializer {
    #[value(name = "cloudinit-22")]
    CloudInit22,
    None,
}

/// Returns an option's value as the command line spells it.
fn word(value: &impl ValueEnum) -> String {
    value.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
}

/// The annotation that holds the SHA-256 of an image's source file.
const DIGEST_ANNOTATION: &str = "rempart.image.sha256";

/// Inspects the file before any request is sent. `appliance_notes` lists what an image with or without UEFI loses of an OVA.
pub(crate) fn open(
    screen: &Screen,
    upload: &Upload,
    appliance_notes: fn(&Path, bool) -> Vec<String>,
) -> Result<SourceFile> {
    check_local_path(&upload.file)?;
    let source = SourceFile::open(screen, &upload.file, upload.format)?;
    for note in appliance_notes(&upload.file, matches!(upload.boot, Boot::Uefi)) {
        screen.note(&note);
    }
    Ok(source)
}

pub(crate) async fn run(session: &Session<'_>, upload: &Upload, source: &SourceFile) -> Result<()> {
    session
        .screen
        .if_interrupted("Interrupted. Repeat the command to continue; a partial upload is sent again.");
    let brought = ensure_image(session, upload, source).await;
    if brought.as_ref().is_err_and(|failure| failure.exit == Exit::NotFound) && !upload.create_workspace {
        crate::commands::launch::check_workspace(session, &session.collection(Kind::BlockStorage)?).await?;
    }
    match brought? {
        Some(view) => output::one(session.screen, Kind::Image, &view),
        None => Ok(()),
    }
}

/// Creates the image unless it already exists, and waits for it.
pub(crate) async fn ensure_image(
    session: &Session<'_>,
    upload: &Upload,
    source: &SourceFile,
) -> Result<Option<ResourceView>> {
    let image = session.urn(Kind::Image, &upload.name)?;
    let volume = session.urn(Kind::BlockStorage, &format!("{}-upload", image.name()))?;
    let disk = source.prepare(session.screen).await?;
    let digest = disk.digest(session.screen).await?;
    session.screen.note(&format!("SHA-256 {digest}"));
    if exists_with_digest(session, &image, &digest, disk.is_iso).await? {
        session.screen.note(&format!("{} already exists with the same content.", full_name(&image)));
    } else {
        create_image(session, upload, &disk, &digest, (&image, &volume)).await?;
    }
    let wait_options = WaitOptions { no_wait: false, timeout: None };
    let view = wait::until(session, &image, Goal::Active, wait_options).await?;
    if !upload.keep_volume && session.find(&volume).await?.as_ref().and_then(staging_mark) == Some(TEMPORARY)
    {
        // The image holds its own copy of the data.
        request_deletion(session, &volume).await?;
        wait::until(session, &volume, Goal::Gone, wait_options).await?;
    }
    Ok(view)
}

/// Annotation of a volume that an upload created: [`TEMPORARY`], or `kept` after `--keep-volume`.
const STAGING_ANNOTATION: &str = "rempart.image.staging";
const TEMPORARY: &str = "temporary";

fn staging_mark(volume: &ResourceView) -> Option<&str> {
    volume.annotations.as_ref()?.get(STAGING_ANNOTATION).map(String::as_str)
}

/// Returns whether the image exists with this digest.
async fn exists_with_digest(session: &Session<'_>, image: &Urn, digest: &str, is_iso: bool) -> Result<bool> {
    let Some(view) = session.find(image).await? else { return Ok(false) };
    if view.metadata.deleted_at.is_some() {
        return Err(Failure::new(Exit::Refused, format!("{} is being deleted", full_name(image)))
            .next("Wait until it is deleted, or choose another name"));
    }
    match view.annotations.as_ref().and_then(|all| all.get(DIGEST_ANNOTATION)) {
        Some(other) if other == digest => check_type(image, &view, is_iso).map(|()| true),
        _ => Err(Failure::new(
            Exit::Refused,
            format!("{} already exists and was not created from this file", full_name(image)),
        )
        .next(format!(
            "Images are immutable: choose another name, or delete it first: rempart delete image {}",
            image.name()
        ))),
    }
}

/// Fails if an ISO image is requested where a disk image exists. The reverse fails too.
fn check_type(image: &Urn, existing: &ResourceView, is_iso: bool) -> Result<()> {
    if existing.annotations.as_ref().is_some_and(cd::is_iso) == is_iso {
        return Ok(());
    }
    let (kind, next) = match is_iso {
        true => ("a disk image", "Choose another name, or pass --format raw to keep it"),
        false => ("an ISO image", "Choose another name, or delete it first"),
    };
    Err(Failure::new(Exit::Refused, format!("{} already exists as {kind}", full_name(image))).next(next))
}

async fn create_image(
    session: &Session<'_>,
    upload: &Upload,
    disk: &DiskFile,
    digest: &str,
    (image, volume): (&Urn, &Urn),
) -> Result<()> {
    if upload.create_workspace {
        let workspace = Urn::in_tenant(Kind::Workspace, volume.tenant(), volume.workspace());
        session.create_or_find(&workspace, &json!({ "spec": {} })).await?;
    }
    let is_new = ensure_volume(session, upload, disk, volume).await?;
    if let Err(failure) = upload_disk(session, disk, digest, volume, Some(false)).await {
        // A retry would be refused too, and the volume counts towards the quota.
        let left = format!("{} was left behind: rempart delete volume {}", full_name(volume), volume.name());
        return Err(match failure.exit {
            Exit::Refused if is_new => match request_deletion(session, volume).await {
                Ok(()) => failure,
                Err(_) => failure.next(left),
            },
            Exit::Refused => failure.next(left),
            _ => failure,
        });
    }
    let source = format!("workspaces/{}/block-storages/{}", volume.workspace(), volume.name());
    let spec = json!({
        "blockStorageRef": { "resource": source },
        "cpuArchitecture": word(&upload.arch),
        "boot": word(&upload.boot).to_uppercase(),
        "initializer": word(&upload.initializer),
    });
    let mut body = json!({ "annotations": { DIGEST_ANNOTATION: digest }, "spec": spec });
    if disk.is_iso {
        mark_as_iso(&mut body);
    }
    if let Some(profile) = upload.hardware_profile {
        body["annotations"][IMAGE_PROFILE] = json!(profile);
    }
    if let Some(name) = &upload.login_name {
        body["annotations"][login::ANNOTATION] = json!(name);
    }
    let created = session.create_or_find(image, &body).await.map_err(|failure| {
        let (qualified_name, name) = (full_name(volume), volume.name());
        failure.next(format!(
            "The uploaded data is kept in {qualified_name}: repeat the command to continue; to discard it: rempart delete volume {name}"
        ))
    });
    if created?.is_some() {
        // The image was created concurrently.
        exists_with_digest(session, image, digest, disk.is_iso).await?;
    }
    Ok(())
}

/// Marks `body` as an ISO image, whose installer configures the guest.
fn mark_as_iso(body: &mut Value) {
    body["annotations"][IMAGE_TYPE] = json!(ISO);
    body["spec"]["initializer"] = json!("none");
}

/// Creates the upload volume, and returns `true` if it did not exist. A volume from an earlier attempt may be too small.
async fn ensure_volume(
    session: &Session<'_>,
    upload: &Upload,
    disk: &DiskFile,
    volume: &Urn,
) -> Result<bool> {
    let size_gb = disk.virtual_size_bytes.div_ceil(1 << 30).max(1);
    if let Some(existing) = session.find(volume).await? {
        if existing.metadata.deleted_at.is_some() {
            let wait_options = WaitOptions { no_wait: false, timeout: None };
            wait::until(session, volume, Goal::Gone, wait_options).await?;
        } else if staging_mark(&existing).is_none() {
            return Err(Failure::new(Exit::Refused, format!("{} exists, and was not created by an upload", full_name(volume)))
                .next("The upload needs that name. Choose another name for the image, or delete the volume if you no longer need it"));
        } else {
            if existing.spec["sizeGB"].as_u64().is_some_and(|size| size < size_gb) {
                crate::commands::change::modify_if_different(session, volume, |body| {
                    body["spec"]["sizeGB"] = json!(size_gb);
                    Ok(())
                })
                .await?;
            }
            return Ok(false);
        }
    }
    let sku = storage_sku(session, upload.volume_sku.as_deref()).await?;
    let spec = json!({ "sizeGB": size_gb, "skuRef": { "resource": format!("skus/{sku}") } });
    let annotations = json!({ STAGING_ANNOTATION: if upload.keep_volume { "kept" } else { TEMPORARY } });
    Ok(session.create_or_find(volume, &json!({ "annotations": annotations, "spec": spec })).await?.is_none())
}

/// Uploads a disk into a new volume. `encrypt` requires or forbids its encryption at rest; by default, the volume decides.
pub(crate) async fn upload_disk(
    session: &Session<'_>,
    disk: &DiskFile,
    digest: &str,
    volume: &Urn,
    encrypt: Option<bool>,
) -> Result<()> {
    let start = Instant::now();
    let bar = session.screen.bytes("sending", disk.size_bytes);
    let reader = disk.reader().await?;
    let count = bar.clone();
    let total = disk.size_bytes;
    let sent = move |length: usize| {
        count.inc(length as u64);
        if count.position() >= total {
            count.set_message("uploaded; the controllers are storing it");
        }
    };
    let virtual_size = disk.virtual_size_bytes.to_string();
    let mut query =
        vec![("format", disk.format.name()), ("sha256", digest), ("virtualSizeBytes", virtual_size.as_str())];
    query.extend(encrypt.map(|encrypt| ("encrypt", if encrypt { "true" } else { "false" })));
    let done = session.client.upload(volume, "content", &query, (reader, total), sent).await;
    session.screen.clear();
    done.map_err(|error| {
        let failure = session.failure("upload the data of", volume, &error);
        match failure.exit {
            Exit::Unreachable => failure.next("It is safe to repeat the command, which restarts the upload"),
            _ => failure,
        }
    })?;
    let seconds = start.elapsed().as_secs_f64();
    session.screen.note(&format!("Uploaded and stored {} in {seconds:.1} s.", bytes(total)));
    Ok(())
}
