//! Builds the guest images, and publishes `tiny` to tenants by upload.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context as _, bail};
use rempart_api::client::Client;
use rempart_api::{Kind, Urn};
use serde_json::json;
use sha2::{Digest as _, Sha256};

use crate::binary;
use crate::files::repository;
use crate::shared_fixture::shared_fixture;

/// A built image.
#[derive(Debug, Clone)]
pub struct TinyImage {
    /// The file, a qcow2.
    pub file: PathBuf,
    /// SHA-256 of the file.
    pub sha256: String,
    /// Number of bytes.
    pub size_bytes: u64,
}

/// Returns the SHA-256 of `bytes` in the API's hex format.
pub fn sha256_of(bytes: &[u8]) -> String {
    hex::encode(Sha256::digest(bytes))
}

/// Builds the image `name` unless it is cached, and returns its path.
///
/// # Errors
/// If the build fails; the error includes the output of `images/build`.
pub fn built_image(name: &str) -> anyhow::Result<PathBuf> {
    build(name, &mut Command::new(repository().join("images/build")))
}

/// Builds the ISO image `installer` or `rescue` unless it is cached, and returns its path.
///
/// # Errors
/// If the build fails.
pub fn built_iso(name: &str) -> anyhow::Result<PathBuf> {
    Ok(built_image(name)?.with_extension("iso"))
}

/// Builds the image `model-endpoint` or `model-endpoint-gpu` from this build's gateway and the `llama-server` in `PATH`, unless it is cached.
///
/// # Errors
/// If a program is missing, or the build fails.
pub fn endpoint_image(name: &str) -> anyhow::Result<PathBuf> {
    let mut command = Command::new(repository().join("images/build"));
    build(name, command.env("REMPART_GATEWAY", binary("rempart-model-gateway")?))
}

/// Returns a model that `scripts/test-tools` writes: `smol`, or `toy`, which answers nonsense but is fast enough for an emulated guest.
pub fn test_model(name: &str) -> PathBuf {
    let target = std::env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| "target".into());
    repository().join(target).join(format!("test-tools/openai/{name}.gguf"))
}

fn build(name: &str, command: &mut Command) -> anyhow::Result<PathBuf> {
    let output = command.arg(name).output().context("running images/build")?;
    if !output.status.success() {
        bail!("images/build {name} failed:\n{}", String::from_utf8_lossy(&output.stderr));
    }
    Ok(cached_image(name))
}

/// Returns the path at which [`built_image`] leaves an image.
pub fn cached_image(name: &str) -> PathBuf {
    let cache = std::env::var_os("REMPART_IMAGE_CACHE")
        .map_or_else(|| "/var/cache/rempart/images".into(), PathBuf::from);
    cache.join(format!("{name}.qcow2"))
}

/// Builds `tiny` if it is not in the cache.
///
/// # Errors
/// When it cannot be built.
pub fn tiny_image() -> anyhow::Result<TinyImage> {
    // Checking that the cache is current queries apt, which takes seconds.
    let checked = shared_fixture("tiny", |link| Ok(std::os::unix::fs::symlink(built_image("tiny")?, link)?))?;
    let file = checked.map_or_else(|| built_image("tiny"), |link| Ok(fs::read_link(link)?))?;
    let bytes = fs::read(&file)?;
    Ok(TinyImage { file, sha256: sha256_of(&bytes), size_bytes: bytes.len() as u64 })
}

/// Publishes an image as an operator would: uploads it to a volume in the shared tenant and creates the image `tiny` from it.
///
/// # Errors
/// If the API refuses a request.
pub async fn publish_image(operator: &Client, image: &TinyImage) -> anyhow::Result<()> {
    let workspace = Urn::in_tenant(Kind::Workspace, "public", "images");
    operator.put(&workspace, &json!({ "spec": {} })).await?;
    let volume = Urn::in_workspace(Kind::BlockStorage, "public", "images", "tiny");
    operator.put(&volume, &json!({ "spec": { "sizeGB": 1, "skuRef": "skus/le500" } })).await?;
    let query = [("format", "qcow2"), ("sha256", image.sha256.as_str())];
    let file = tokio::fs::File::open(&image.file).await?;
    operator.upload(&volume, "content", &query, (file, image.size_bytes), |_| {}).await?;
    let spec = json!({
        "blockStorageRef": "workspaces/images/block-storages/tiny",
        "cpuArchitecture": "amd64",
        "boot": "BIOS",
        "initializer": "cloudinit-22",
    });
    operator.put(&Urn::in_tenant(Kind::Image, "public", "tiny"), &json!({ "spec": spec })).await?;
    Ok(())
}
