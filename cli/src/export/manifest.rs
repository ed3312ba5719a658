//! `manifest.json` of an export: what is in it, with digests, and what is not, with the reason.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use rempart_api::storage::ENCRYPTION;
use rempart_api::{ResourceView, Timestamp};
use serde::{Deserialize, Serialize};

use crate::failure::{Failure, Result};

/// Its name in the directory.
pub(crate) const FILE: &str = "manifest.json";
/// The format that this program writes. It reads all up to it.
const FORMAT: u32 = 1;

/// See the module.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Manifest {
    /// Of the whole directory. A later one may mean something else.
    pub(crate) format: u32,
    /// Of this directory. Snapshots that are taken for it have it in their names.
    #[serde(default)]
    pub(crate) id: String,
    pub(crate) server: String,
    pub(crate) tenant: String,
    pub(crate) workspaces: Vec<String>,
    pub(crate) machines: Vec<Machine>,
    pub(crate) disks: Vec<Disk>,
    #[serde(default)]
    pub(crate) images: Vec<Image>,
    /// What each storage SKU is, for a cloud that has others.
    #[serde(default)]
    pub(crate) storage_skus: BTreeMap<String, StorageClass>,
    /// SHA-256 of every other file.
    pub(crate) files: BTreeMap<String, String>,
    /// What is not in the export.
    pub(crate) missing: Vec<Missing>,
}

/// An instance.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Machine {
    pub(crate) workspace: String,
    pub(crate) name: String,
    /// Its domain, for libvirt.
    pub(crate) domain: String,
    pub(crate) vcpus: u32,
    #[serde(rename = "memoryGB")]
    pub(crate) memory_gb: u32,
    /// `UEFI` or `BIOS`.
    pub(crate) boot: String,
    /// When its definition was read.
    #[serde(default)]
    pub(crate) exported_at: Timestamp,
}

/// What was on a volume.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Disk {
    pub(crate) workspace: String,
    pub(crate) volume: String,
    /// Its place in the directory.
    pub(crate) file: String,
    pub(crate) sha256: String,
    pub(crate) size_bytes: u64,
    /// The moment that it shows.
    pub(crate) taken_at: String,
    /// `UEFI` or `BIOS`, for who boots from it.
    pub(crate) boot: String,
    /// By which guests know it.
    pub(crate) serial: String,
}

/// An image of the tenant's own.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Image {
    pub(crate) name: String,
    /// Its place in the directory; it ends in its format.
    pub(crate) file: String,
    pub(crate) sha256: String,
    pub(crate) size_bytes: u64,
    /// Labels, firmware and the like. Not in `tenant.yaml`: `apply` could not make it.
    pub(crate) definition: serde_json::Value,
}

/// What counts of a storage SKU when another one has to stand for it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct StorageClass {
    pub(crate) iops: u64,
    pub(crate) encrypted: bool,
}

impl StorageClass {
    pub(crate) fn of(sku: &ResourceView) -> StorageClass {
        let encryption = sku.extensions.as_ref().and_then(|all| all.get(ENCRYPTION));
        StorageClass {
            iops: sku.spec["iops"].as_u64().unwrap_or(0),
            encrypted: encryption.is_some_and(|how| how != "none"),
        }
    }
}

/// Something that is not in the export.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Missing {
    pub(crate) what: String,
    pub(crate) why: String,
}

impl Manifest {
    pub(crate) fn new(server: &str, tenant: &str) -> Manifest {
        Manifest {
            format: FORMAT,
            id: uuid::Uuid::new_v4().simple().to_string(),
            server: server.to_owned(),
            tenant: tenant.to_owned(),
            workspaces: Vec::new(),
            machines: Vec::new(),
            disks: Vec::new(),
            images: Vec::new(),
            storage_skus: BTreeMap::new(),
            files: BTreeMap::new(),
            missing: Vec::new(),
        }
    }

    /// That of a directory; none where there is no such file.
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
            let what = format!("{} was written by a newer rempart", path.display());
            return Err(Failure::usage(what).next("Use that one, or a newer one still"));
        }
        let read = serde_json::from_slice(&text);
        read.map(Some).map_err(|error| {
            Failure::usage(format!("{} is no manifest of an export: {error}", path.display()))
                .next("Is it the directory that rempart export has written?")
        })
    }

    /// Replaces that of the directory, as a whole.
    pub(crate) fn write(&self, directory: &Path) -> Result<()> {
        let text = serde_json::to_vec_pretty(self).map_err(|error| Failure::failed(error.to_string()))?;
        let (path, new) = (directory.join(FILE), directory.join(".manifest.new"));
        let written = fs::write(&new, text).and_then(|()| fs::rename(&new, &path));
        written.map_err(|error| Failure::file("write", &path, &error))
    }

    /// The disk of a volume.
    pub(crate) fn disk(&self, workspace: &str, volume: &str) -> Option<&Disk> {
        self.disks.iter().find(|disk| disk.workspace == workspace && disk.volume == volume)
    }

    pub(crate) fn machine(&self, workspace: &str, name: &str) -> Option<&Machine> {
        self.machines.iter().find(|machine| machine.workspace == workspace && machine.name == name)
    }

    /// Adds what an earlier export has brought and this one has not made anew.
    pub(super) fn add_earlier(&mut self, before: &Manifest) {
        let is_new = |name: &&String| !self.workspaces.contains(name);
        let workspaces: Vec<_> = before.workspaces.iter().filter(is_new).cloned().collect();
        self.workspaces.extend(workspaces);
        for machine in &before.machines {
            if self.machine(&machine.workspace, &machine.name).is_none() {
                self.machines.push(machine.clone());
            }
        }
        for disk in &before.disks {
            if self.disk(&disk.workspace, &disk.volume).is_none() {
                self.disks.push(disk.clone());
            }
        }
        for image in &before.images {
            if self.images.iter().all(|new| new.name != image.name) {
                self.images.push(image.clone());
            }
        }
        for (file, sha256) in &before.files {
            self.files.entry(file.clone()).or_insert_with(|| sha256.clone());
        }
    }

    pub(crate) fn miss(&mut self, what: impl Into<String>, why: impl Into<String>) {
        let missing = Missing { what: what.into(), why: why.into() };
        if !self.missing.contains(&missing) {
            self.missing.push(missing);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_an_earlier_export_brought_stays() {
        let machine = |name: &str, vcpus| Machine {
            workspace: "w".to_owned(),
            name: name.to_owned(),
            domain: format!("w/machines/{name}.xml"),
            vcpus,
            memory_gb: 1,
            boot: "UEFI".to_owned(),
            exported_at: Timestamp::default(),
        };
        let export = |machines: &[Machine], sum: &str| {
            let mut manifest = Manifest::new("https://rempart.example", "acme");
            manifest.workspaces.push("w".to_owned());
            manifest.machines = machines.to_vec();
            let files = machines.iter().map(|machine| (machine.domain.clone(), sum.to_owned()));
            manifest.files = files.collect();
            manifest
        };
        let before = export(&[machine("web-1", 1), machine("web-2", 1)], "old");
        let mut now = export(&[machine("web-1", 2)], "new");
        now.add_earlier(&before);
        assert_eq!(now.machines, [machine("web-1", 2), machine("web-2", 1)]);
        assert_eq!(now.workspaces, ["w"]);
        assert_eq!(now.files.values().collect::<Vec<_>>(), ["new", "old"]);
    }
}
