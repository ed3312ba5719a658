//! Images created from files. The plan records the file's digest; the apply uploads it through a temporary volume.
//!
//! Invariants: an image contains exactly the planned bytes. An apply that is interrupted at any point can be resumed: the next one
//! reuses the upload volume, whatever data it already holds.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use rempart_api::client::{Client, ClientError, Goal};
use rempart_api::{Kind, ProblemType, Reference, ResourceView, Urn};
use serde_json::json;
use sha2::{Digest as _, Sha256};

use crate::diagnostics::{at, error, from_failure, full_name};
use crate::kinds::Resource;
use crate::lifecycle::CREATED_BY;
use crate::protocol::Diagnostic;
use crate::session::Session;
use crate::value::{Object, Value};

/// Annotation with the SHA-256 of an image's source file. The CLI also writes it.
pub const DIGEST: &str = "rempart.image.sha256";

/// Adds the source file's digest and the upload volume to an image's configuration.
///
/// # Errors
/// When the file cannot be read, or no workspace is set for the upload.
pub async fn add_source(
    session: &Session,
    prior: Option<&Object>,
    config: &mut Object,
) -> Result<(), Diagnostic> {
    let path = match config.get("source_file") {
        Some(Value::Text(path)) => PathBuf::from(path),
        Some(Value::Unknown) => {
            config.insert("source_sha256".to_owned(), Value::Unknown);
            config.insert("block_storage_ref".to_owned(), Value::Unknown);
            return Ok(());
        }
        _ if config.get("source").is_some_and(|source| *source != Value::Null) => {
            config.insert(
                "block_storage_ref".to_owned(),
                Value::Text(rempart_api::image::no_volume().resource.into()),
            );
            return Ok(());
        }
        _ => return Ok(()),
    };
    let opened = path.clone();
    let digest = tokio::task::spawn_blocking(move || digest(&opened)).await;
    let digest = digest.map_err(io::Error::other).and_then(|digest| digest);
    let digest = digest.map_err(|why| {
        let summary = format!("Cannot read {}", path.display());
        at(
            "source_file",
            error(
                summary,
                format!("{why}. A relative path is resolved against Terraform's working directory."),
            ),
        )
    })?;
    config.insert("source_sha256".to_owned(), Value::Text(digest));
    let of_volume = prior.filter(|prior| prior.get("source").is_none_or(|source| *source == Value::Null));
    let before =
        of_volume.and_then(|prior| prior.get("block_storage_ref")).filter(|before| **before != Value::Null);
    let volume = match (before, config.get("upload_workspace"), &session.workspace, config.get("name")) {
        (Some(before), ..) => before.clone(),
        (_, Some(Value::Unknown), ..) | (.., Some(Value::Unknown)) => Value::Unknown,
        (_, Some(Value::Text(workspace)), _, Some(Value::Text(name)))
        | (_, _, Some(workspace), Some(Value::Text(name))) => {
            Value::Text(format!("workspaces/{workspace}/block-storages/{name}-upload"))
        }
        _ => {
            let detail = "Set upload_workspace, the provider's workspace argument, or REMPART_WORKSPACE.";
            let summary = "Missing workspace for the upload";
            return Err(at("upload_workspace", error(summary, detail)));
        }
    };
    config.insert("block_storage_ref".to_owned(), volume);
    Ok(())
}

fn digest(path: &Path) -> io::Result<String> {
    let mut file = File::open(path)?;
    let mut digest = Sha256::new();
    let mut piece = vec![0; 1 << 20];
    loop {
        match file.read(&mut piece)? {
            0 => return Ok(hex::encode(digest.finalize())),
            length => digest.update(&piece[..length]),
        }
    }
}

/// The format and sizes of a disk image file, as the API needs them.
struct DiskInfo {
    format: &'static str,
    bytes: u64,
    virtual_bytes: u64,
}

impl DiskInfo {
    /// Detects the format from the header. The server checks again, and refuses anything but qcow2 and raw.
    fn detect(file: &mut File) -> io::Result<DiskInfo> {
        let bytes = file.metadata()?.len();
        let mut head = Vec::new();
        file.take(32).read_to_end(&mut head)?;
        let size = head.get(24..32).and_then(|size| size.try_into().ok()).map(u64::from_be_bytes);
        Ok(match size {
            Some(virtual_bytes) if head.starts_with(b"QFI\xfb") => {
                DiskInfo { format: "qcow2", bytes, virtual_bytes }
            }
            _ => DiskInfo { format: "raw", bytes, virtual_bytes: bytes },
        })
    }
}

/// Returns the image's upload volume, or `None` if the image has no source file.
pub fn volume(image: &Urn, planned: &Object) -> Option<Urn> {
    planned.get("source_file")?.text()?;
    let reference = planned.get("block_storage_ref")?.text()?;
    Reference::new(reference).resolve(Kind::BlockStorage, image, "").ok()
}

/// Uploads the planned file into `volume`.
///
/// # Errors
/// When the server refuses, or the file cannot be read.
pub async fn send(
    resource: &Resource,
    client: &Client,
    planned: &Object,
    (image, volume): (&Urn, &Urn),
) -> Result<(), Vec<Diagnostic>> {
    let text = |name: &str| planned.get(name).and_then(Value::text).unwrap_or_default();
    let path = text("source_file");
    let unreadable =
        |why: io::Error| vec![at("source_file", error(format!("Cannot read {path}"), why.to_string()))];
    let disk = File::open(path).and_then(|mut file| DiskInfo::detect(&mut file)).map_err(unreadable)?;
    let refused = |verb, failure: ClientError| from_failure(resource, verb, volume, &failure);
    let created = ensure_volume(client, image, volume, disk.virtual_bytes).await;
    if !created.map_err(|failure| refused("create", failure))? {
        let summary = format!("{} already exists, and the upload needs that name", full_name(volume));
        let detail = "Nothing was changed. Choose another upload_workspace or another name, or delete that volume first.";
        return Err(vec![at("source_file", error(summary, detail))]);
    }
    let file = tokio::fs::File::open(path).await.map_err(unreadable)?;
    let size = disk.virtual_bytes.to_string();
    let query = [
        ("format", disk.format),
        ("sha256", text("source_sha256")),
        ("virtualSizeBytes", &size),
        ("encrypt", "false"),
    ];
    let sent = client.upload(volume, "content", &query, (file, disk.bytes), |_| {}).await;
    let Err(failure) = sent else { return Ok(()) };
    let is_refused = !failure.is_transient();
    let mut faults = refused("upload the file into", failure);
    faults.iter_mut().for_each(|fault| *fault = at("source_file", fault.clone()));
    if is_refused {
        // The refusal is permanent, and the volume counts against the quota.
        faults.extend(clean_up(resource, client, image, volume).await);
    }
    Err(faults)
}

/// Returns whether this provider created the volume for `image`. Other volumes are never changed or deleted.
fn is_own(view: &ResourceView, image: &Urn) -> bool {
    let created_by = view.annotations.as_ref().and_then(|notes| notes.get(CREATED_BY));
    created_by.is_some_and(|created_by| *created_by == image.to_string())
}

/// Timeout for the deletion of a replaced image's upload volume.
const DELETE_TIMEOUT: Duration = Duration::from_secs(5 * 60);

/// Creates a sufficiently large upload volume, or reuses one from an earlier attempt. Returns false if another volume has the name.
async fn ensure_volume(client: &Client, image: &Urn, volume: &Urn, bytes: u64) -> Result<bool, ClientError> {
    let size_gb = bytes.div_ceil(1 << 30).max(1);
    let skus = client.list_all(&Urn::in_tenant(Kind::StorageSku, volume.tenant(), ""), None).await?;
    let sku = rempart_api::sku::default_of(Kind::StorageSku, &skus)
        .map(|sku| format!("skus/{}", sku.metadata.name))
        .unwrap_or_default();
    let notes = json!({ CREATED_BY: image.to_string() });
    let body = json!({ "annotations": notes, "spec": { "sizeGB": size_gb, "skuRef": sku } });
    loop {
        match client.create(volume, &body).await {
            Err(failure) if is_already_exists(&failure) => {}
            created => return created.map(|_| true),
        }
        let existing = match client.get(volume).await {
            Err(failure) if failure.status() == Some(404) => continue,
            existing => existing?,
        };
        if existing.metadata.deleted_at.is_some() {
            // The volume belongs to the image being replaced.
            match client.wait_until(volume, Goal::Gone, Some(DELETE_TIMEOUT), |_| {}).await {
                Ok(_) => continue,
                Err(_) => return Ok(false),
            }
        }
        if !is_own(&existing, image) {
            return Ok(false);
        }
        if existing.spec["sizeGB"].as_u64().is_some_and(|size| size < size_gb) {
            client.put_if(volume, &body, existing.metadata.resource_version).await?;
        }
        return Ok(true);
    }
}

/// Returns whether a create was refused because the resource already exists.
pub fn is_already_exists(failure: &ClientError) -> bool {
    failure.problem().is_some_and(|problem| problem.class == ProblemType::PreconditionFailed)
}

/// Deletes the upload volume if it was created for this image. The image is an independent copy.
pub async fn clean_up(resource: &Resource, client: &Client, image: &Urn, volume: &Urn) -> Vec<Diagnostic> {
    let version = match client.get(volume).await {
        Ok(view) if is_own(&view, image) => view.metadata.resource_version,
        _ => return Vec::new(),
    };
    match client.delete_if(volume, version).await {
        Err(failure) if failure.status() != Some(404) => {
            let why = from_failure(resource, "delete", volume, &failure).remove(0);
            let detail = format!("{}\n\nIt is no longer needed, but counts towards the quota.", why.detail);
            vec![crate::diagnostics::warning(format!("{} was left behind", full_name(volume)), detail)]
        }
        _ => Vec::new(),
    }
}
