//! QMP commands for which libvirt has no API, such as internal snapshots of a running guest's disks.
//!
//! libvirt passes the command through and taints the domain ("custom-monitor" in its log). No state that libvirt tracks changes: a
//! disk has the same file before and after.

use super::failure::CallFailure;
use super::listing;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use uuid::Uuid;
use virt::domain::Domain;

/// Snapshots all `disks` atomically: QEMU holds back their writes until all snapshots exist, or none.
pub(super) fn take_snapshot(domain: &Domain, snapshot: Uuid, disks: &[PathBuf]) -> Result<(), CallFailure> {
    let name = snapshot.hyphenated().to_string();
    let mut actions = Vec::with_capacity(disks.len());
    for disk in disks {
        let data = json!({ "device": node(domain, disk)?, "name": name });
        actions.push(json!({ "type": "blockdev-snapshot-internal-sync", "data": data }));
    }
    execute(domain, "transaction", &json!({ "actions": actions })).map(drop)
}

pub(super) fn drop_snapshot(domain: &Domain, snapshot: Uuid, disk: &Path) -> Result<(), CallFailure> {
    let name = snapshot.hyphenated().to_string();
    let arguments = json!({ "device": node(domain, disk)?, "name": name });
    execute(domain, "blockdev-snapshot-delete-internal-sync", &arguments).map(drop)
}

/// Wakes a migration thread that was cancelled just as it paused the guest: QEMU 7.2 then waits for ever. Fails in any other
/// state.
pub(super) fn wake_cancelled_migration(domain: &Domain) -> Result<(), CallFailure> {
    execute(domain, "migrate-continue", &json!({ "state": "cancelling" })).map(drop)
}

/// Returns QEMU's node name for a disk.
fn node(domain: &Domain, disk: &Path) -> Result<String, CallFailure> {
    top_layer(domain, disk, "node-name")
}

/// Returns the file that QEMU writes a disk's data to: the volume's own, or its overlay.
pub(super) fn open_file(domain: &Domain, disk: &Path) -> Result<PathBuf, CallFailure> {
    let name = top_layer(domain, disk, "file")?;
    // For a file with options, such as a key, QEMU gives those instead of its name.
    let options = name.strip_prefix("json:").and_then(|options| serde_json::from_str::<Value>(options).ok());
    Ok(options.as_ref().and_then(|options| options["file"]["filename"].as_str()).unwrap_or(&name).into())
}

/// Returns a field of the top layer of a disk, found by its slot.
fn top_layer(domain: &Domain, disk: &Path, field: &str) -> Result<String, CallFailure> {
    let missing = || CallFailure::refused(format!("the guest has no disk {}", disk.display()));
    let slot = *listing::attached(domain)?.disks.get(disk).ok_or_else(missing)?;
    // libvirt numbers disks by their target names, which correspond to slots.
    let device = format!("/machine/peripheral/virtio-disk{slot}/");
    let blocks = execute(domain, "query-block", &json!({}))?;
    let of_slot = |block: &&Value| block["qdev"].as_str().is_some_and(|path| path.starts_with(&device));
    let block = blocks.as_array().into_iter().flatten().find(of_slot);
    block.and_then(|block| block["inserted"][field].as_str()).map(str::to_owned).ok_or_else(missing)
}

fn execute(domain: &Domain, command: &str, arguments: &Value) -> Result<Value, CallFailure> {
    let question = json!({ "execute": command, "arguments": arguments }).to_string();
    let answer = domain.qemu_monitor_command(&question, 0)?;
    let mut answer: Value = serde_json::from_str(&answer).map_err(CallFailure::refused)?;
    match answer["error"]["desc"].as_str() {
        Some(why) => Err(CallFailure::refused(why)),
        None => Ok(answer["return"].take()),
    }
}
