//! Finds firmware for UEFI guests, by the descriptors that QEMU's firmware packages install
//! (QEMU's `docs/interop/firmware.json`), so that no distribution's paths are built in.

use serde::Deserialize;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

/// A build of OVMF on this host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UefiImage {
    /// The code, mapped read-only.
    pub code: PathBuf,
    /// Template for a guest's variable store.
    pub variables_template: PathBuf,
}

#[cfg(test)]
mod tests;

/// Search path for descriptors. A file in an earlier directory hides one of the same name in a later one.
const DIRECTORIES: [&str; 2] = ["/etc/qemu/firmware", "/usr/share/qemu/firmware"];

/// The features of a descriptor that concern Secure Boot. Keys are never taken from a distribution's template.
const SECURITY_FEATURES: [&str; 3] = ["secure-boot", "enrolled-keys", "requires-smm"];

/// The gzip-compressed variable store of a new guest with Secure Boot, from `scripts/secure-boot-template`.
pub const SECURE_BOOT_TEMPLATE: &[u8] = include_bytes!("firmware/secure-boot-variables.fd.gz");
/// The uncompressed size of that template. Only OVMF's 4 MB build accepts a store of this size.
const SECURE_BOOT_TEMPLATE_BYTES: u64 = 540_672;

/// Returns the firmware for this host's UEFI guests.
pub fn uefi_of_this_host() -> Option<UefiImage> {
    find(&DIRECTORIES.map(Path::new), &[])
}

/// Returns the firmware for this host's guests with Secure Boot.
pub fn secure_uefi_of_this_host() -> Option<UefiImage> {
    let image = find(&DIRECTORIES.map(Path::new), &["secure-boot", "requires-smm"])?;
    (image.variables_template.metadata().ok()?.len() == SECURE_BOOT_TEMPLATE_BYTES).then_some(image)
}

/// Returns the first firmware with exactly these security features. Descriptors state their priority by their file names.
fn find(directories: &[&Path], features: &[&str]) -> Option<UefiImage> {
    let mut descriptors = BTreeMap::new();
    for directory in directories.iter().rev() {
        for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
            descriptors.insert(entry.file_name(), entry.path());
        }
    }
    descriptors
        .into_iter()
        .filter(|(name, _)| Path::new(name).extension().is_some_and(|extension| extension == "json"))
        .filter_map(|(_, path)| serde_json::from_str::<Descriptor>(&fs::read_to_string(path).ok()?).ok())
        .filter_map(|descriptor| descriptor.into_image(features))
        .find(|image| image.code.is_file() && image.variables_template.is_file())
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Descriptor {
    interface_types: Vec<String>,
    mapping: Mapping,
    targets: Vec<Target>,
    features: Vec<String>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Mapping {
    device: String,
    mode: Option<String>,
    executable: Option<Image>,
    nvram_template: Option<Image>,
}

#[derive(Debug, Deserialize)]
struct Image {
    filename: PathBuf,
    format: String,
}

#[derive(Debug, Deserialize)]
struct Target {
    architecture: String,
    machines: Vec<String>,
}

impl Descriptor {
    fn into_image(self, wanted: &[&str]) -> Option<UefiImage> {
        let q35 = |target: &Target| {
            target.architecture == "x86_64" && target.machines.iter().any(|name| name.starts_with("pc-q35-"))
        };
        let split_flash =
            self.mapping.device == "flash" && self.mapping.mode.as_deref().is_none_or(|mode| mode == "split");
        let fits = self.interface_types.iter().any(|kind| kind == "uefi")
            && split_flash
            && self.targets.iter().any(q35)
            && SECURITY_FEATURES
                .iter()
                .all(|feature| self.features.iter().any(|own| own == feature) == wanted.contains(feature));
        let raw = |image: Image| (image.format == "raw").then_some(image.filename);
        if !fits {
            return None;
        }
        Some(UefiImage {
            code: self.mapping.executable.and_then(raw)?,
            variables_template: self.mapping.nvram_template.and_then(raw)?,
        })
    }
}
