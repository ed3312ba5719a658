//! `rempart export`: writes all resources of a tenant to a directory, in open formats that are usable without Rempart.
//!
//! ```text
//!   DIR/manifest.json, SHA256SUMS, README.md
//!       tenant.yaml                   roles, SSH keys and other resources outside workspaces
//!       images/NAME.qcow2, NAME.raw   the tenant's own images
//!       WORKSPACE/definitions.yaml    for rempart apply and import
//!                 disks/VOLUME.qcow2  standalone; all disks of an instance are from the same point in time
//!                 disks/VOLUME.tpm    the TPM of a Windows boot volume, with its UEFI variables in VOLUME.nvram
//!                 machines/NAME.xml   for virsh define
//!                 machines/NAME.nvram its UEFI variables
//!                 seeds/NAME/         keys and user data, for cloud-init
//! ```
//!
//! Invariants: instances keep running; the snapshot from which an instance is read is deleted however the command ends, unless the
//! server is unreachable; an interrupted export is resumed, and a finished one is refreshed.

mod definitions;
mod disk;
mod files;
mod identity;
mod instance;
mod keyed;
mod libvirt;
pub(crate) mod manifest;
mod progress;
mod readme;
mod tpm;
mod unknown;
mod volumes;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, DirBuilder, File, TryLockError};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rempart_api::hardware::HardwareProfile;
use rempart_api::snapshot::EXPORT_OF;
use rempart_api::storage::BootMode;
use rempart_api::{Kind, ResourceView, Urn};
use sha2::{Digest as _, Sha256};

use crate::commands::resources::request_deletion;
use crate::plumbing::atomic_file;
use crate::plumbing::catalogue::is_same_sku;
use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::kinds::full_name;
use crate::plumbing::screen::Format;
use crate::plumbing::session::{Session, referred};
use crate::plumbing::{argument, output};
pub(crate) use definitions::{document, named_instance};
pub(crate) use instance::{BOOT, volumes as instance_volumes};
use manifest::{Manifest, StorageClass};
use unknown::UnknownKinds;

/// `export`
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples: rempart export acme-2026
          rempart export shop -w shop
          rempart export db -w shop --instance db-1

Instances keep running: each is read from a temporary snapshot. To resume an interrupted export, repeat the command. The directory's
README.md explains how to start an instance with plain libvirt; rempart import restores everything, in this cloud or another.")]
pub(crate) struct Export {
    /// Output directory: a new one, or that of an earlier export to resume or refresh
    directory: PathBuf,
    /// Export only this instance and the resources that it uses; can be repeated
    #[arg(long = "instance", value_name = "NAME", value_parser = argument::name)]
    instances: Vec<String>,
}

/// Timeout for the request that deletes the snapshot when the command is interrupted.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(20);

/// Returns whether a snapshot was taken by an export.
fn is_export_snapshot(view: &ResourceView) -> bool {
    view.annotations.as_ref().is_some_and(|all| all.contains_key(EXPORT_OF))
}

/// The resources of a workspace, by name.
type Resources<'a> = BTreeMap<&'a Urn, &'a ResourceView>;

/// State of an export in progress.
struct Exporter<'a> {
    session: &'a Session<'a>,
    directory: PathBuf,
    previous: Option<Manifest>,
    manifest: Manifest,
    unknown: UnknownKinds,
    /// Number of instances and volumes for which the server refused a snapshot.
    refused: usize,
    /// The snapshot that currently exists for this export.
    snapshot: &'a Mutex<Option<Urn>>,
    /// The previous snapshot, which uses space and quota until it is deleted.
    deleting: Option<Urn>,
    /// The firmware of the instance that boots from each volume.
    firmware: BTreeMap<Urn, String>,
    /// The earliest time for the next checkpoint; none once the final manifest is written.
    next_checkpoint: Option<Instant>,
}

/// Exports `workspace` as given on the command line, or the whole tenant if it is `None`.
pub(crate) async fn run(session: &Session<'_>, export: &Export, workspace: Option<&str>) -> Result<()> {
    let snapshot = Mutex::default();
    let done = tokio::select! {
        done = Box::pin(export_all(session, export, workspace, &snapshot)) => done,
        _ = tokio::signal::ctrl_c() => {
            let message = "Interrupted. Repeat the command to resume; complete files are not downloaded again";
            Err(Failure::new(Exit::Interrupted, message))
        }
    };
    session.screen.clear();
    let left = snapshot.lock().take();
    if let Some(left) = left {
        let deletion = tokio::time::timeout(CLEANUP_TIMEOUT, request_deletion(session, &left)).await;
        let is_deleted = match deletion {
            Ok(Err(failure)) => failure.exit == Exit::NotFound,
            deleted => deleted.is_ok(),
        };
        if !is_deleted {
            return done.map(drop).map_err(|failure| {
                failure.next(format!(
                    "{} still exists and uses space; repeat the command to reuse and delete it, or run: rempart delete snapshot \
                     {} -w {}",
                    full_name(&left),
                    left.name(),
                    left.workspace()
                ))
            });
        }
    }
    let (manifest, refused) = done?;
    match session.screen.format {
        Format::Table => session.screen.print(&readme::summary(&manifest, &export.directory)),
        _ => output::value(session.screen, &manifest),
    }?;
    match refused {
        0 => unknown::check_none_missing(&manifest),
        count => Err(Failure::failed(format!(
            "the disks of {count} instances or volumes are missing from the export"
        ))
        .next("See manifest.json for the reasons; repeat the command to retry them")),
    }
}

async fn export_all(
    session: &Session<'_>,
    export: &Export,
    workspace: Option<&str>,
    snapshot: &Mutex<Option<Urn>>,
) -> Result<(Manifest, usize)> {
    let one = if export.instances.is_empty() { workspace } else { session.settings.workspace.as_deref() };
    let any = match one {
        Some(name) => session.urn(Kind::Workspace, name)?,
        None if export.instances.is_empty() => session.collection(Kind::Workspace)?,
        // This error explains how to specify a workspace.
        None => {
            return Err(session
                .urn(Kind::Instance, "x")
                .err()
                .unwrap_or_else(|| Failure::failed("no workspace")));
        }
    };
    let workspaces = if any.name().is_empty() {
        let found = session.list(Kind::Workspace, None).await?;
        found.iter().map(|view| any.with_name(&view.metadata.name)).collect()
    } else {
        session.get(&any).await?;
        vec![any.clone()]
    };
    let directory = std::path::absolute(&export.directory)
        .map_err(|error| Failure::file("find", &export.directory, &error))?;
    libvirt::writable(&directory)?;
    prepare_directory(&directory, any.tenant())?;
    let _lock = lock(&directory)?;
    let before = Manifest::read(&directory)?;
    let mut manifest = Manifest::new(session.client.base_url(), any.tenant());
    if let Some(before) = before.as_ref().filter(|before| !before.id.is_empty()) {
        manifest.id.clone_from(&before.id);
    }
    let mut work = Exporter {
        session,
        directory,
        previous: before,
        manifest,
        unknown: UnknownKinds::fetch(session).await?,
        refused: 0,
        snapshot,
        deleting: None,
        firmware: BTreeMap::new(),
        next_checkpoint: Some(Instant::now()),
    };
    // Write the manifest now, so that a later run recognises the directory as an export.
    work.keep()?;
    work.manifest.storage_skus = storage_skus(session).await?;
    if export.instances.is_empty() && any.name().is_empty() {
        let found = definitions::of_tenant(session, any.tenant(), &mut work.manifest).await?;
        let documents: Vec<_> = found.iter().map(|(urn, view)| definitions::document(urn, view)).collect();
        work.write(manifest::TENANT_FILE, definitions::yaml(&documents)?)?;
        work.unknown.record(session, &Urn::global(Kind::Tenant, any.tenant()), &mut work.manifest).await;
        work.images().await?;
    }
    for workspace in &workspaces {
        work.workspace(workspace, &export.instances).await?;
    }
    work.finish()
}

/// Returns the properties of the storage SKUs that the caller may read, by name.
async fn storage_skus(session: &Session<'_>) -> Result<BTreeMap<String, StorageClass>> {
    match session.list(Kind::StorageSku, None).await {
        Ok(all) => Ok(all.iter().map(|sku| (sku.metadata.name.clone(), StorageClass::of(sku))).collect()),
        Err(failure) if failure.exit == Exit::Refused => Ok(BTreeMap::new()),
        Err(failure) => Err(failure),
    }
}

/// Creates the directory, or checks that it is empty or holds an export of this tenant.
fn prepare_directory(directory: &Path, tenant: &str) -> Result<()> {
    let before = if directory.exists() { Manifest::read(directory)? } else { None };
    let is_empty = || fs::read_dir(directory).is_ok_and(|mut entries| entries.next().is_none());
    match &before {
        Some(manifest) if manifest.tenant != tenant => {
            let message =
                format!("{} contains an export of tenant {:?}", directory.display(), manifest.tenant);
            return Err(Failure::usage(message).next("Choose another directory"));
        }
        None if directory.exists() && !is_empty() => {
            let message = format!("{} already exists and is not an export", directory.display());
            return Err(Failure::usage(message).next("Choose a new directory"));
        }
        _ => {}
    }
    create_directory(directory)
}

/// Locks the directory until the returned file is dropped. Concurrent exports would lose each other's results.
fn lock(directory: &Path) -> Result<File> {
    let file = File::open(directory).map_err(|error| Failure::file("open", directory, &error))?;
    match file.try_lock() {
        Err(TryLockError::WouldBlock) => {
            let message = format!("another export is writing to {}", directory.display());
            Err(Failure::usage(message).next("Wait for it to finish, or choose another directory"))
        }
        // Some file systems have no locks.
        _ => Ok(file),
    }
}

/// Creates a directory that only its owner can read, because user data often contains credentials.
fn create_directory(path: &Path) -> Result<()> {
    let created = DirBuilder::new().recursive(true).mode(0o700).create(path);
    created.map_err(|error| Failure::file("create", path, &error))
}

impl Exporter<'_> {
    async fn workspace(&mut self, workspace: &Urn, chosen: &[String]) -> Result<()> {
        let session = self.session;
        let mut found = definitions::of_workspace(session, workspace, &mut self.manifest).await?;
        if !chosen.is_empty() {
            found = instance::only(found, chosen)?;
        } else {
            definitions::record_unexported(session, workspace, &mut self.manifest).await?;
        }
        let networks = found.iter().map(|(urn, _)| urn).filter(|urn| urn.kind() == Kind::Network);
        for parent in networks.chain([workspace]) {
            self.unknown.record(session, parent, &mut self.manifest).await;
        }
        let name = workspace.name();
        self.manifest.workspaces.push(name.to_owned());
        let mut documents: Vec<_> =
            found.iter().map(|(urn, view)| definitions::document(urn, view)).collect();
        let file = format!("{name}/definitions.yaml");
        let earlier = definitions::add_earlier(&self.directory.join(&file), &mut documents)?;
        self.write(&file, definitions::yaml(&documents)?)?;
        self.still_missing(workspace, &earlier);
        create_directory(&self.directory.join(name).join("disks"))?;
        let resources: Resources<'_> = found.iter().map(|(urn, view)| (urn, view)).collect();
        let of_kind = |kind| found.iter().filter(move |(urn, _)| urn.kind() == kind);
        of_kind(Kind::Nic).for_each(|(urn, view)| self.record_nic(urn, view));
        of_kind(Kind::BlockStorage).for_each(|(urn, view)| self.record_encryption(urn, view));
        let mut single: BTreeSet<&Urn> = of_kind(Kind::BlockStorage).map(|(urn, _)| urn).collect();
        for (urn, view) in of_kind(Kind::Instance) {
            let volumes = instance::volumes(urn, view);
            volumes.iter().for_each(|volume| _ = single.remove(volume));
            let identity = self.read_identity(urn).await?;
            if let Some((firmware, boot)) =
                identity.as_ref().and_then(|one| one.firmware).zip(volumes.first())
            {
                let name = if firmware == BootMode::Bios { "BIOS" } else { "UEFI" };
                self.firmware.insert(boot.clone(), name.to_owned());
            }
            let has_new_disks = self.disks(urn, &volumes, &resources).await?;
            let is_windows =
                view.extensions.as_ref().is_some_and(|all| HardwareProfile::of(all).is_windows());
            let identity =
                self.write_identity(urn, identity, volumes.first().filter(|_| is_windows), has_new_disks)?;
            self.export_instance(urn, view, &volumes, &resources, identity).await?;
        }
        for volume in single {
            self.disks(volume, std::slice::from_ref(volume), &resources).await?;
        }
        Ok(())
    }

    /// Marks the SKU of an encrypted volume as encrypting. The SKU itself may have been changed or deleted since.
    fn record_encryption(&mut self, volume: &Urn, view: &ResourceView) {
        let Some(status) = &view.status else { return };
        if status["encrypted"] != true && status["encrypting"] != true {
            return;
        }
        if !status["keyRef"].is_null() {
            self.manifest.under_workspace_keys.insert(format!("{}/{}", volume.workspace(), volume.name()));
        }
        let Some(sku) = referred(&view.spec["skuRef"], Kind::StorageSku, volume) else { return };
        let known = self.manifest.storage_skus.keys().find(|name| is_same_sku(name, sku.name()));
        let name = known.cloned().unwrap_or_else(|| sku.name().to_owned());
        let class = self.manifest.storage_skus.entry(name).or_default();
        class.encrypted = true;
        class.customer_key |= status["customerKey"] == true;
    }

    /// Writes a file atomically.
    fn write(&mut self, file: &str, content: impl AsRef<[u8]>) -> Result<()> {
        let path = self.directory.join(file);
        create_directory(path.parent().unwrap_or(&self.directory))?;
        atomic_file::replace(&path, content.as_ref())?;
        self.manifest.files.insert(file.to_owned(), hex::encode(Sha256::digest(content)));
        Ok(())
    }

    fn finish(mut self) -> Result<(Manifest, usize)> {
        let own = self.manifest.disks.len();
        self.add_earlier();
        let text = readme::text(&self.manifest, &self.directory);
        self.write("README.md", &text)?;
        let mut disks = self.manifest.disks.to_vec();
        disks[..own].iter_mut().for_each(|disk| disk.is_resumable = false);
        self.manifest.disks = disks.into();
        self.manifest.write(&self.directory)?;
        self.next_checkpoint = None;
        let disks = self.manifest.disks.iter().map(|disk| (&disk.file, &disk.sha256));
        let images = self.manifest.images.iter().map(|image| (&image.file, &image.sha256));
        let all = self.manifest.files.iter().chain(disks).chain(images);
        let sums: String = all.map(|(file, sha256)| format!("{sha256}  {file}\n")).collect();
        let path = self.directory.join(manifest::CHECKSUMS_FILE);
        atomic_file::replace(&path, sums.as_bytes())?;
        Ok((self.manifest.clone(), self.refused))
    }
}
