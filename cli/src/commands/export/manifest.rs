//! An export's `manifest.json`: its contents with digests, and its omissions with reasons.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use rempart_api::storage::ENCRYPTION;
use rempart_api::{ResourceView, Timestamp};
use serde::{Deserialize, Serialize};

use super::keyed::{Keyed, KeyedList};
use crate::plumbing::atomic_file;
use crate::plumbing::failure::{Failure, Result};

/// File name of the manifest.
pub(crate) const FILE: &str = "manifest.json";
/// File name of the definitions outside workspaces. Only the export of a whole tenant has it.
pub(crate) const TENANT_FILE: &str = "tenant.yaml";
/// File name of the checksums, which an export writes last.
pub(crate) const CHECKSUMS_FILE: &str = "SHA256SUMS";
/// The format version that this program writes. It also reads all earlier ones.
const FORMAT: u32 = 1;

/// The contents of `manifest.json`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Manifest {
    /// Format version of the whole directory. Later versions may be incompatible.
    pub(crate) format: u32,
    /// Id of this export, included in the names of the snapshots taken for it.
    #[serde(default)]
    pub(crate) id: String,
    pub(crate) server: String,
    pub(crate) tenant: String,
    pub(crate) workspaces: Vec<String>,
    pub(crate) machines: KeyedList<ExportedInstance>,
    pub(crate) disks: KeyedList<Disk>,
    #[serde(default)]
    pub(crate) nics: KeyedList<Nic>,
    #[serde(default)]
    pub(crate) images: KeyedList<Image>,
    /// Properties of each storage SKU, for choosing a substitute in another cloud.
    #[serde(default)]
    pub(crate) storage_skus: BTreeMap<String, StorageClass>,
    /// The volumes that had a workspace key, as `WORKSPACE/NAME`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) under_workspace_keys: BTreeSet<String>,
    /// SHA-256 of every other file.
    pub(crate) files: BTreeMap<String, String>,
    /// Items that could not be exported.
    pub(crate) missing: KeyedList<MissingItem>,
}

/// An instance.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ExportedInstance {
    pub(crate) workspace: String,
    pub(crate) name: String,
    /// Path of the libvirt domain file.
    pub(crate) domain: String,
    pub(crate) vcpus: u32,
    #[serde(rename = "memoryGB")]
    pub(crate) memory_gb: u32,
    /// `UEFI` or `BIOS`.
    pub(crate) boot: String,
    /// Time at which the definition was read.
    #[serde(default)]
    pub(crate) exported_at: Timestamp,
    /// The instance-id that belongs to its disks; absent in exports of earlier releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) instance_id: Option<String>,
    /// The file with its UEFI variable store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) uefi_variables: Option<String>,
}

/// The addresses that a NIC had.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Nic {
    pub(crate) workspace: String,
    pub(crate) name: String,
    pub(crate) mac_address: String,
    pub(crate) addresses: Vec<String>,
}

/// The exported content of a volume.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Disk {
    pub(crate) workspace: String,
    pub(crate) volume: String,
    /// Path within the export directory.
    pub(crate) file: String,
    pub(crate) sha256: String,
    pub(crate) size_bytes: u64,
    /// Point in time that the content represents.
    pub(crate) taken_at: String,
    /// Firmware needed to boot from the disk: `UEFI` or `BIOS`.
    pub(crate) boot: String,
    /// Disk serial that guests see.
    pub(crate) serial: String,
    /// The TPM of the system on the disk, from the same point in time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) tpm: Option<TpmFiles>,
    /// Whether the volume has a TPM that could not be exported.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) lacks_tpm: bool,
    /// Whether the run that downloaded the disk is unfinished, so that its repetition keeps the disk.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_resumable: bool,
}

/// The files of a TPM, as paths within the export directory.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct TpmFiles {
    /// swtpm's state file.
    pub(crate) state: String,
    /// The UEFI variable store that its secrets are sealed to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) uefi_variables: Option<String>,
}

/// An image that the tenant owns.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Image {
    pub(crate) name: String,
    /// Path within the export directory; the extension gives the format.
    pub(crate) file: String,
    pub(crate) sha256: String,
    pub(crate) size_bytes: u64,
    /// Labels, firmware and similar settings. Not in `tenant.yaml`, because `apply` could not create the image.
    pub(crate) definition: serde_json::Value,
    /// Whether the image was encrypted at rest. Its file is not.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) encrypted: bool,
}

/// The properties of a storage SKU that a substitute should match.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct StorageClass {
    pub(crate) iops: u64,
    pub(crate) encrypted: bool,
    /// The tenant holds the key.
    #[serde(default, rename = "customerKey", skip_serializing_if = "std::ops::Not::not")]
    pub(crate) customer_key: bool,
}

impl StorageClass {
    pub(crate) fn of(sku: &ResourceView) -> StorageClass {
        let encryption = sku.extensions.as_ref().and_then(|all| all.get(ENCRYPTION));
        StorageClass {
            iops: sku.spec["iops"].as_u64().unwrap_or(0),
            encrypted: encryption.is_some_and(|mode| mode != "none"),
            customer_key: encryption.is_some_and(|mode| mode == "customer-key"),
        }
    }
}

/// Something that is not in the export.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct MissingItem {
    pub(crate) what: String,
    pub(crate) why: String,
}

impl Keyed for ExportedInstance {
    fn key(&self) -> (&str, &str) {
        (&self.workspace, &self.name)
    }
}

impl Keyed for Nic {
    fn key(&self) -> (&str, &str) {
        (&self.workspace, &self.name)
    }
}

impl Keyed for Disk {
    fn key(&self) -> (&str, &str) {
        (&self.workspace, &self.volume)
    }
}

impl Keyed for Image {
    fn key(&self) -> (&str, &str) {
        ("", &self.name)
    }
}

impl Keyed for MissingItem {
    fn key(&self) -> (&str, &str) {
        (&self.what, &self.why)
    }
}

impl Manifest {
    pub(crate) fn new(server: &str, tenant: &str) -> Manifest {
        Manifest {
            format: FORMAT,
            id: uuid::Uuid::new_v4().simple().to_string(),
            server: server.to_owned(),
            tenant: tenant.to_owned(),
            workspaces: Vec::new(),
            machines: KeyedList::default(),
            disks: KeyedList::default(),
            nics: KeyedList::default(),
            images: KeyedList::default(),
            under_workspace_keys: BTreeSet::new(),
            storage_skus: BTreeMap::new(),
            files: BTreeMap::new(),
            missing: KeyedList::default(),
        }
    }

    /// Reads the manifest of a directory; returns `None` if there is none.
    pub(crate) fn read(directory: &Path) -> Result<Option<Manifest>> {
        let path = directory.join(FILE);
        let text = match fs::read(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(Failure::file("read", &path, &error)),
        };
        let format =
            serde_json::from_slice(&text).ok().and_then(|all: serde_json::Value| all["format"].as_u64());
        if format.is_some_and(|format| format > u64::from(FORMAT)) {
            let message = format!("{} was written by a newer rempart", path.display());
            return Err(Failure::usage(message).next("Use that release or a later one"));
        }
        let read = serde_json::from_slice(&text);
        read.map(Some).map_err(|error| {
            Failure::usage(format!("{} is not a valid export manifest: {error}", path.display()))
                .next("Check that the directory was written by rempart export")
        })
    }

    /// Replaces the directory's manifest atomically.
    pub(crate) fn write(&self, directory: &Path) -> Result<()> {
        let text = serde_json::to_vec_pretty(self).map_err(|error| Failure::failed(error.to_string()))?;
        atomic_file::replace(&directory.join(FILE), &text)
    }

    /// Returns the exported disk of a volume.
    pub(crate) fn disk(&self, workspace: &str, volume: &str) -> Option<&Disk> {
        self.disks.find(workspace, volume)
    }

    pub(crate) fn instance(&self, workspace: &str, name: &str) -> Option<&ExportedInstance> {
        self.machines.find(workspace, name)
    }

    /// Adds the entries of an earlier export that this one has not replaced.
    pub(super) fn add_earlier(&mut self, before: &Manifest) {
        let known: BTreeSet<String> = self.workspaces.iter().cloned().collect();
        self.workspaces.extend(before.workspaces.iter().filter(|name| !known.contains(*name)).cloned());
        self.machines.add_all(&before.machines);
        self.disks.add_all(&before.disks);
        self.nics.add_all(&before.nics);
        self.images.add_all(&before.images);
        for (name, class) in &before.storage_skus {
            self.storage_skus.entry(name.clone()).or_insert(*class);
        }
        for (file, sha256) in &before.files {
            self.files.entry(file.clone()).or_insert_with(|| sha256.clone());
        }
    }

    pub(crate) fn record_missing(&mut self, what: impl Into<String>, why: impl Into<String>) {
        self.missing.add(MissingItem { what: what.into(), why: why.into() });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn earlier_entries_are_kept() {
        let instance = |name: &str, vcpus| ExportedInstance {
            workspace: "w".to_owned(),
            name: name.to_owned(),
            domain: format!("w/machines/{name}.xml"),
            vcpus,
            memory_gb: 1,
            boot: "UEFI".to_owned(),
            exported_at: Timestamp::default(),
            instance_id: None,
            uefi_variables: None,
        };
        let export = |instances: &[ExportedInstance], sum: &str| {
            let mut manifest = Manifest::new("https://rempart.example", "acme");
            manifest.workspaces.push("w".to_owned());
            manifest.machines = instances.to_vec().into();
            let files = instances.iter().map(|instance| (instance.domain.clone(), sum.to_owned()));
            manifest.files = files.collect();
            manifest
        };
        let before = export(&[instance("web-1", 1), instance("web-2", 1)], "old");
        let mut now = export(&[instance("web-1", 2)], "new");
        now.add_earlier(&before);
        assert_eq!(now.machines[..], [instance("web-1", 2), instance("web-2", 1)]);
        assert_eq!(now.workspaces, ["w"]);
        assert_eq!(now.files.values().collect::<Vec<_>>(), ["new", "old"]);
    }
}
