//! Creates one BlueStore OSD per disk, on the whole device and without LVM. The disk is [encrypted](encryption) by default.
//!
//! An OSD is prepared in `/var/lib/ceph/osd/new-UUID`, and renamed to `ceph-ID` before its first start. An OSD that still has
//! the first name has therefore never held data, and a repeated run discards it.
//!
//! `ceph-volume` is not used: it passes keys as arguments, and in raw mode it installs nothing that restarts an OSD at boot.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::json;
use uuid::Uuid;

use super::disk::{self, Disk};
use super::encryption::{self, DiskKeys, Encryption};
use super::server::{CONFIG, OSDS_DIR, give_to_ceph};
use super::{await_daemon, report, systemd};
use crate::error::refuse;
use crate::keyring::CephxKey;
use crate::osd_map::{Osd, OsdMap};
use crate::tool::{ClusterAccess, ToolCall};
use crate::{CephError, files};

const FORMAT_TIMEOUT: Duration = Duration::from_secs(600);
const FIND_DISK: &str = "/etc/ceph/find-osd-disk";
const UNLOCK_DISK: &str = "/etc/ceph/encrypted-osd-disk";
const DROP_IN_DIR: &str = "/etc/systemd/system/ceph-osd@.service.d";

/// An OSD's directory on this server.
pub(super) struct LocalOsd {
    pub(super) uuid: Uuid,
    directory: PathBuf,
    pub(super) is_complete: bool,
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

fn find(admin: &ClusterAccess, uuid: Uuid) -> Result<Option<Osd>, CephError> {
    let OsdMap { osds, .. } = admin.query(&["osd", "dump"])?;
    Ok(osds.into_iter().find(|osd| osd.uuid == uuid))
}

/// Returns the names of the cluster's OSDs whose disks are not encrypted.
pub(super) fn list_unencrypted(admin: &ClusterAccess) -> Result<Vec<String>, CephError> {
    let OsdMap { osds, .. } = admin.query(&["osd", "dump"])?;
    let entries: Vec<String> = admin.query(&["config-key", "ls"])?;
    let unencrypted = osds.iter().filter(|osd| !encryption::is_encrypted(osd.uuid, &entries));
    Ok(unencrypted.map(|osd| format!("osd.{}", osd.osd)).collect())
}

/// Ensures that each disk has a running OSD.
pub(super) fn add_all(
    admin: &ClusterAccess,
    disks: &[Disk],
    encryption: Option<&Encryption>,
) -> Result<(), CephError> {
    install_disk_scripts()?;
    for disk in disks {
        // Check again: minutes may have passed since the first inspection.
        let disk = disk::inspect(&disk.path)?;
        let uuid = match &disk.osd {
            Some(osd) if !disk.is_new() => osd.uuid,
            _ => create(admin, disk, encryption)?,
        };
        let Some(Osd { osd: id, .. }) = find(admin, uuid)? else {
            refuse!(
                "OSD {uuid} was removed from the cluster; to reuse its disk, erase it (docs/operating/ceph.md#encrypt-an-existing-disk)"
            );
        };
        let unit = systemd::enable("osd", &id.to_string())?;
        await_daemon(&unit, || Ok(find(admin, uuid)?.is_some_and(|osd| osd.up == 1)))?;
    }
    Ok(())
}

/// Registers an OSD and formats its disk. Returns the OSD's UUID.
fn create(admin: &ClusterAccess, disk: Disk, encryption: Option<&Encryption>) -> Result<Uuid, CephError> {
    report(&format!("Adding disk {}", disk.path.display()));
    discard_interrupted(admin, &disk)?;
    let uuid = Uuid::new_v4();
    let staging = Path::new(OSDS_DIR).join(format!("new-{uuid}"));
    files::create_directory(&staging, 0o700)?;
    // Until the disk has a label, this link tells a repeated run which OSD it was meant for.
    let link = staging.join("block");
    symlink(&disk.path, &link).map_err(CephError::at(&link))?;

    let disk_keys = encryption.map(|encryption| encryption.generate_keys(uuid)).transpose()?;
    let id = register(admin, uuid, disk_keys.as_ref(), &staging)?;
    if let Some(keys) = disk_keys {
        let unlocked = keys.format(&disk.path, &staging)?;
        fs::remove_file(&link).and_then(|()| symlink(unlocked, &link)).map_err(CephError::at(&link))?;
    }
    ToolCall::new("ceph-osd", &["--mkfs", "--id", &id.to_string(), "--osd-uuid", &uuid.to_string()])
        .arguments(&["--conf", CONFIG, "--no-mon-config", "--log-to-file=false"])
        .path_option("--osd-data", &staging)
        .timeout(FORMAT_TIMEOUT)
        .run()?;
    // The first start then proves that the monitors have the key, before the disk holds any data.
    encryption::lock(uuid)?;
    give_to_ceph(&staging)?;

    // Ceph reuses the ids of purged OSDs only, so an existing directory belongs to one of those.
    let directory = Path::new(OSDS_DIR).join(format!("ceph-{id}"));
    files::remove_directory(&directory)?;
    files::rename(&staging, &directory)?;
    Ok(uuid)
}

/// Removes what an interrupted run has left of an OSD on this disk.
fn discard_interrupted(admin: &ClusterAccess, disk: &Disk) -> Result<(), CephError> {
    for osd in list_local()?.into_iter().filter(|osd| !osd.is_complete) {
        let has_label = disk.osd.as_ref().is_some_and(|labelled| labelled.uuid == osd.uuid);
        if !has_label && !fs::read_link(osd.directory.join("block")).is_ok_and(|target| target == disk.path) {
            continue;
        }
        // This refuses an OSD that has ever started.
        if let Some(Osd { osd: id, .. }) = find(admin, osd.uuid)? {
            admin.ceph(&["osd", "purge-new", &id.to_string(), "--yes-i-really-mean-it"])?;
        }
        encryption::lock(osd.uuid)?;
        if has_label {
            ToolCall::new("wipefs", &["--all", "--"]).argument(&disk.path).run()?;
        }
        files::remove_directory(&osd.directory)?;
    }
    Ok(())
}

/// Gives the monitors the keys of a new OSD, writes its keyring to `directory`, and returns its id.
fn register(
    admin: &ClusterAccess,
    uuid: Uuid,
    disk_keys: Option<&DiskKeys>,
    directory: &Path,
) -> Result<u32, CephError> {
    let mut key = CephxKey::generate(String::new())?;
    let mut secrets = json!({ "cephx_secret": key.secret });
    if let Some(keys) = disk_keys {
        secrets["cephx_lockbox_secret"] = json!(keys.lockbox.secret);
        secrets["dmcrypt_key"] = json!(keys.sealed);
    }
    let registered =
        admin.call("ceph", &["osd", "new", &uuid.to_string(), "-i", "-"]).input(secrets.to_string()).run()?;
    let id: u32 = registered.trim().parse().map_err(|error: std::num::ParseIntError| {
        CephError::Unreadable { command: "ceph osd new".to_owned(), cause: error.to_string() }
    })?;
    key.entity = format!("osd.{id}");
    files::replace(&directory.join("keyring"), &key.to_keyring(), 0o600)?;
    Ok(id)
}

/// Makes Debian's unit unlock and find an OSD's disk before each start. The next `systemctl enable` reloads the unit.
///
/// The unlocking waits for the monitors, so it is part of the main process. Logins, libvirt and the agent wait for every
/// `ExecStartPre` of an OSD, and nobody could then repair the monitors.
fn install_disk_scripts() -> Result<(), CephError> {
    files::replace(Path::new(FIND_DISK), include_str!("find-osd-disk"), 0o755)?;
    files::replace(Path::new(UNLOCK_DISK), include_str!("encrypted-osd-disk"), 0o755)?;
    files::create_directory(Path::new(DROP_IN_DIR), 0o755)?;
    let drop_in = format!(
        "# Written by rempart-agent ceph setup.
[Service]
ExecStartPre=+{FIND_DISK} %i
ExecStart=
ExecStart={UNLOCK_DISK} open %i /usr/bin/ceph-osd -f --cluster ceph --id %i --setuser ceph --setgroup ceph
ExecStopPost=+{UNLOCK_DISK} close %i
SyslogIdentifier=ceph-osd
"
    );
    files::replace(&Path::new(DROP_IN_DIR).join("rempart.conf"), &drop_in, 0o644)
}
