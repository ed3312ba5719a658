//! QMP commands for which libvirt has no API, such as internal snapshots of a running guest's disks.
//!
//! libvirt passes the command through and taints the domain ("custom-monitor" in its log). No state that libvirt tracks changes: a
//! disk has the same file before and after.

use super::failure::CallFailure;
use super::listing;
use crate::layout::volume_of_file;
use crate::vm::definition::SATA_ALIAS_PREFIX;
use serde_json::{Value, json};
use uuid::Uuid;
use virt::domain::Domain;

/// Snapshots all `volumes` atomically: QEMU holds back their writes until all snapshots exist, or none.
pub(super) fn take_snapshot(domain: &Domain, snapshot: Uuid, volumes: &[Uuid]) -> Result<(), CallFailure> {
    let name = snapshot.hyphenated().to_string();
    let mut actions = Vec::with_capacity(volumes.len());
    for volume in volumes {
        let data = json!({ "device": node(domain, *volume)?, "name": name });
        actions.push(json!({ "type": "blockdev-snapshot-internal-sync", "data": data }));
    }
    execute(domain, "transaction", &json!({ "actions": actions })).map(drop)
}

pub(super) fn drop_snapshot(domain: &Domain, snapshot: Uuid, volume: Uuid) -> Result<(), CallFailure> {
    let name = snapshot.hyphenated().to_string();
    let arguments = json!({ "device": node(domain, volume)?, "name": name });
    execute(domain, "blockdev-snapshot-delete-internal-sync", &arguments).map(drop)
}

/// Wakes a migration thread that was cancelled just as it paused the guest: QEMU 7.2 then waits for ever. Fails in any other
/// state.
pub(super) fn wake_cancelled_migration(domain: &Domain) -> Result<(), CallFailure> {
    execute(domain, "migrate-continue", &json!({ "state": "cancelling" })).map(drop)
}

/// Flushes all files of a paused guest, including the targets of block jobs. QMP has no command for that, but `stop` always flushes.
pub(super) fn flush_disks_of_paused_guest(domain: &Domain) -> Result<(), CallFailure> {
    execute(domain, "stop", &json!({})).map(drop)
}

/// Returns QEMU's node name for a disk.
pub(super) fn node(domain: &Domain, volume: Uuid) -> Result<String, CallFailure> {
    top_layer_text(domain, volume, "node-name")
}

/// Returns whether QEMU writes to the overlay of a volume's file, and not to that file.
pub(super) fn uses_overlay(domain: &Domain, volume: Uuid) -> Result<bool, CallFailure> {
    let name = top_layer_text(domain, volume, "file")?;
    // For a file with options, such as a key, QEMU gives those instead of its name.
    let options = name.strip_prefix("json:").and_then(|options| serde_json::from_str::<Value>(options).ok());
    let file = options.as_ref().and_then(|options| options["file"]["filename"].as_str()).unwrap_or(&name);
    match volume_of_file(file) {
        Some((found, is_overlay)) if found == volume => Ok(is_overlay),
        _ => Err(CallFailure::refused(format!("QEMU has opened {file} for volume {volume}"))),
    }
}

fn top_layer_text(domain: &Domain, volume: Uuid, field: &str) -> Result<String, CallFailure> {
    let text = top_layer(domain, volume)?[field].as_str().map(str::to_owned);
    text.ok_or_else(|| CallFailure::refused(format!("QEMU reports no {field} for volume {volume}")))
}

/// Returns QEMU's description of the top layer of a disk, found by its slot.
pub(super) fn top_layer(domain: &Domain, volume: Uuid) -> Result<Value, CallFailure> {
    let missing = || CallFailure::refused(format!("QEMU has no disk for volume {volume}"));
    let slot = listing::slot_of(domain, volume)?;
    // libvirt numbers disks by their target names, which correspond to slots.
    let (virtio, sata) =
        (format!("/machine/peripheral/virtio-disk{slot}/"), format!("{SATA_ALIAS_PREFIX}{slot}"));
    let blocks = execute(domain, "query-block", &json!({}))?;
    let of_slot =
        |block: &&Value| block["qdev"].as_str().is_some_and(|path| path.starts_with(&virtio) || path == sata);
    let block = blocks.as_array().into_iter().flatten().find(of_slot);
    block.and_then(|block| block.get("inserted")).cloned().ok_or_else(missing)
}

pub(super) fn execute(domain: &Domain, command: &str, arguments: &Value) -> Result<Value, CallFailure> {
    let question = json!({ "execute": command, "arguments": arguments }).to_string();
    let answer = domain.qemu_monitor_command(&question, 0)?;
    let mut answer: Value = serde_json::from_str(&answer).map_err(CallFailure::refused)?;
    match answer["error"]["desc"].as_str() {
        Some(why) => Err(CallFailure::refused(why)),
        None => Ok(answer["return"].take()),
    }
}
