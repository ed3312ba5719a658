//! Creates one BlueStore OSD per disk, on the whole device and without LVM.
//!
//! An OSD is prepared in `/var/lib/ceph/osd/new-UUID`, and renamed to `ceph-ID` before its first start. An OSD that still has
//! the first name has therefore never held data, and a repeated run may format its disk again.
//!
//! `ceph-volume` is not used: it passes keys as arguments, and in raw mode it installs nothing that restarts an OSD at boot.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::Deserialize;
use uuid::Uuid;

use super::disk::{self, Disk};
use super::server::{CONFIG, OSDS_DIR, give_to_ceph};
use super::{await_daemon, report, systemd};
use crate::error::refuse;
use crate::keyring::CephxKey;
use crate::tool::{ClusterAccess, ToolCall};
use crate::{CephError, files};

const FORMAT_TIMEOUT: Duration = Duration::from_secs(600);
const FIND_DISK: &str = "/etc/ceph/find-osd-disk";
const DROP_IN_DIR: &str = "/etc/systemd/system/ceph-osd@.service.d";

/// An OSD's directory on this server.
pub(super) struct LocalOsd {
    pub(super) uuid: Uuid,
    directory: PathBuf,
    is_complete: bool,
}

/// The output of `ceph osd dump`.
#[derive(Deserialize)]
struct OsdMap {
    osds: Vec<OsdState>,
}

#[derive(Deserialize)]
struct OsdState {
    osd: u32,
    uuid: Uuid,
    up: u8,
}

pub(super) fn list_local() -> Result<Vec<LocalOsd>, CephError> {
    let describe = |directory: PathBuf| {
        let staged = directory.file_name()?.to_str()?.strip_prefix("new-").map(str::to_owned);
        let is_complete = staged.is_none();
        let uuid = staged.or_else(|| fs::read_to_string(directory.join("fsid")).ok())?.trim().parse().ok()?;
        Some(LocalOsd { uuid, directory, is_complete })
    };
    Ok(files::list(Path::new(OSDS_DIR))?.into_iter().filter_map(describe).collect())
}

/// Ensures that each disk has a running OSD.
pub(super) fn add_all(admin: &ClusterAccess, disks: &[Disk]) -> Result<(), CephError> {
    install_disk_finder()?;
    for disk in disks {
        // Check again: minutes may have passed since the first inspection.
        let disk = disk::inspect(&disk.path)?;
        let uuid = match &disk.osd {
            Some(osd) if osd.is_complete => osd.uuid,
            _ => create(admin, disk)?,
        };
        let find = || {
            admin.query(&["osd", "dump"]).map(|OsdMap { osds }| osds.into_iter().find(|osd| osd.uuid == uuid))
        };
        let Some(OsdState { osd: id, .. }) = find()? else {
            refuse!("OSD {uuid} was removed from the cluster; to reuse its disk, erase it with wipefs --all");
        };
        let unit = systemd::enable("osd", &id.to_string())?;
        await_daemon(&unit, || Ok(find()?.is_some_and(|osd| osd.up == 1)))?;
    }
    Ok(())
}

/// Registers an OSD and formats its disk, or resumes an interrupted attempt. Returns the OSD's UUID.
fn create(admin: &ClusterAccess, disk: Disk) -> Result<Uuid, CephError> {
    report(&format!("Adding disk {}", disk.path.display()));
    if disk.osd.is_some() {
        ToolCall::new("wipefs", &["--all", "--"]).argument(&disk.path).run()?;
    }
    let links_to_disk =
        |osd: &LocalOsd| fs::read_link(osd.directory.join("block")).is_ok_and(|target| target == disk.path);
    let interrupted = list_local()?.into_iter().find(|osd| !osd.is_complete && links_to_disk(osd));
    let uuid = disk.osd.or(interrupted).map_or_else(Uuid::new_v4, |osd| osd.uuid);
    let staging = Path::new(OSDS_DIR).join(format!("new-{uuid}"));
    let secret = prepare_staging(&staging, &disk.path)?;

    // Registering the same UUID and key again returns the same id.
    let registered = admin
        .call("ceph", &["osd", "new", &uuid.to_string(), "-i", "-"])
        .input(serde_json::json!({ "cephx_secret": secret }).to_string())
        .run()?;
    let id: u32 = registered.trim().parse().map_err(|error: std::num::ParseIntError| {
        CephError::Unreadable { command: "ceph osd new".to_owned(), cause: error.to_string() }
    })?;
    files::replace(
        &staging.join("keyring"),
        &CephxKey { entity: format!("osd.{id}"), secret }.to_keyring(),
        0o600,
    )?;
    ToolCall::new("ceph-osd", &["--mkfs", "--id", &id.to_string(), "--osd-uuid", &uuid.to_string()])
        .arguments(&["--conf", CONFIG, "--no-mon-config", "--log-to-file=false"])
        .path_option("--osd-data", &staging)
        .timeout(FORMAT_TIMEOUT)
        .run()?;
    give_to_ceph(&staging)?;

    // Ceph reuses the ids of purged OSDs only, so an existing directory belongs to one of those.
    let directory = Path::new(OSDS_DIR).join(format!("ceph-{id}"));
    files::remove_directory(&directory)?;
    files::rename(&staging, &directory)?;
    Ok(uuid)
}

/// Leaves only the keyring and the link to the disk in `staging`, and returns the OSD's key.
fn prepare_staging(staging: &Path, disk: &Path) -> Result<String, CephError> {
    let (keyring, link) = (staging.join("keyring"), staging.join("block"));
    files::create_directory(staging, 0o700)?;
    for leftover in files::list(staging)?.iter().filter(|path| **path != keyring) {
        fs::remove_file(leftover).map_err(CephError::at(leftover))?;
    }
    std::os::unix::fs::symlink(disk, &link).map_err(CephError::at(&link))?;
    if !keyring.exists() {
        let secret = ToolCall::new("ceph-authtool", &["--gen-print-key"]).run()?.trim().to_owned();
        files::replace(&keyring, &CephxKey { entity: "osd.new".to_owned(), secret }.to_keyring(), 0o600)?;
    }
    Ok(CephxKey::read(&keyring)?.secret)
}

/// Makes Debian's unit find an OSD's disk before each start. The next `systemctl enable` reloads the unit.
fn install_disk_finder() -> Result<(), CephError> {
    files::replace(Path::new(FIND_DISK), include_str!("find-osd-disk"), 0o755)?;
    files::create_directory(Path::new(DROP_IN_DIR), 0o755)?;
    let drop_in =
        format!("# Written by rempart-agent ceph setup.\n[Service]\nExecStartPre=+{FIND_DISK} %i\n");
    files::replace(&Path::new(DROP_IN_DIR).join("rempart.conf"), &drop_in, 0o644)
}
