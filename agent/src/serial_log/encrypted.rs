//! The serial logs of encrypted guests.
//!
//! The hypervisor can only write clear text, so it writes these logs to a directory in memory. The agent saves their ends in the
//! guests' run directories, encrypted with the guests' keys, and loads them again after the host has booted.
//!
//! Invariant: a guest's log is in memory exactly if it has a saved copy. That only changes while the guest is off.

use super::{MAX_TAIL_BYTES, current, is_encrypted, previous, tail};
use crate::durable::{self, or_missing};
use crate::keys::{VolumeKey, VolumeKeys};
use crate::layout::DataDir;
use parking_lot::Mutex;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::PathBuf;
use uuid::Uuid;

/// The associated data of a saved copy, which names its format.
const FORMAT: &str = "rempart serial log 1";

/// Keeps the periodic saving apart from the preparation of a guest.
static EXCLUSIVE: Mutex<()> = Mutex::new(());

/// Returns the path of the saved copy.
pub(crate) fn saved_copy(data: &DataDir, instance: Uuid) -> PathBuf {
    data.run_dir(instance).join("serial.log.encrypted")
}

/// Encrypts the log of a guest that is off, or loads it if it is encrypted already. Blocks.
pub(crate) fn enable(data: &DataDir, instance: Uuid, key: &VolumeKey) -> io::Result<()> {
    let _exclusive = EXCLUSIVE.lock();
    let (run_dir, saved) = (data.run_dir(instance), saved_copy(data, instance));
    if !saved.exists() {
        or_missing(fs::remove_dir_all(data.serial_log_in_memory(instance)))?;
        durable::replace(&saved, &key.seal(FORMAT, tail(&run_dir, MAX_TAIL_BYTES)?)?)?;
    }
    durable::remove(&current(&run_dir))?;
    // virtlogd keeps up to three earlier files.
    (0..3).try_for_each(|number| durable::remove(&previous(&run_dir).with_extension(number.to_string())))?;
    load(data, instance, key)
}

/// Discards the encrypted log of a guest that is off, if it has one. Blocks.
pub(crate) fn disable(data: &DataDir, instance: Uuid) -> io::Result<()> {
    let _exclusive = EXCLUSIVE.lock();
    durable::remove(&saved_copy(data, instance))
}

/// Saves the logs that have changed, loads those that a boot has cleared, and frees those of guests that are gone. Blocks.
pub(crate) fn synchronise_all(data: &DataDir, keys: &VolumeKeys) {
    for instance in super::instances_in(&data.guests_dir()) {
        let _exclusive = EXCLUSIVE.lock();
        if let Some(key) = keys.of(instance).filter(|_| is_encrypted(data, instance))
            && let Err(error) = load(data, instance, &key).and_then(|()| save(data, instance, &key))
        {
            tracing::warn!(%instance, %error, "cannot save the serial log; its end is lost when the host reboots");
        }
    }
    for instance in super::instances_in(&data.serial_logs_dir()) {
        let _exclusive = EXCLUSIVE.lock();
        if !is_encrypted(data, instance) {
            fs::remove_dir_all(data.serial_log_in_memory(instance)).ok();
        }
    }
}

fn load(data: &DataDir, instance: Uuid, key: &VolumeKey) -> io::Result<()> {
    let directory = data.serial_log_in_memory(instance);
    if directory.exists() {
        return Ok(());
    }
    let output = key.open(FORMAT, fs::read(saved_copy(data, instance))?);
    data.create_serial_log_in_memory(instance).map_err(io::Error::other)?;
    // A damaged copy must not keep its guest from starting.
    File::create_new(current(&directory))?.write_all(&output.unwrap_or_default())
}

fn save(data: &DataDir, instance: Uuid, key: &VolumeKey) -> io::Result<()> {
    let (directory, saved) = (data.serial_log_in_memory(instance), saved_copy(data, instance));
    let Some(log) = or_missing(current(&directory).metadata())? else { return Ok(()) };
    // The copy has the time of the log before it was read, so that output during the reading counts as new.
    if saved.metadata()?.modified()? != log.modified()? {
        durable::replace(&saved, &key.seal(FORMAT, tail(&directory, MAX_TAIL_BYTES)?)?)?;
        File::open(&saved)?.set_modified(log.modified()?)?;
    }
    Ok(())
}

#[test]
fn encrypted_log_survives_a_boot_and_leaves_no_clear_text() {
    let (disk, memory) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let data = DataDir::new(disk.path()).with_memory_dir(memory.path().join("logs"));
    let _lock = data.prepare().unwrap();
    let (guest, keys, key) = (Uuid::max(), VolumeKeys::default(), VolumeKey::new(&[1; 32]).unwrap());
    let output = || tail(&super::directory(&data, guest), 100).unwrap();
    fs::create_dir(data.run_dir(guest)).unwrap();
    for name in ["serial.log.1", "serial.log.0", "serial.log"] {
        fs::write(data.run_dir(guest).join(name), "secret ").unwrap();
    }

    enable(&data, guest, &key).unwrap();
    super::append(&super::directory(&data, guest), b"later").unwrap();
    keys.learn(guest, key);
    synchronise_all(&data, &keys);
    assert_eq!(fs::read_dir(data.run_dir(guest)).unwrap().count(), 1);
    assert!(!fs::read(saved_copy(&data, guest)).unwrap().windows(6).any(|bytes| bytes == b"secret"));

    fs::remove_dir_all(memory.path().join("logs")).unwrap();
    synchronise_all(&data, &VolumeKeys::default());
    assert_eq!(output(), b"");
    synchronise_all(&data, &keys);
    assert_eq!(output(), b"secret secret later");

    disable(&data, guest).unwrap();
    synchronise_all(&data, &keys);
    assert!(output().is_empty() && !data.serial_log_in_memory(guest).exists());
}
