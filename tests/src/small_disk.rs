//! A small disk, which a test may fill.
//!
//! Its file system is mounted in a mount namespace that only the test's own processes are in ([`crate::has_own_mounts`]), and it is gone
//! with them, however they end.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::bail;

/// A mounted file system of a few MiB.
pub struct SmallDisk {
    mount_point: PathBuf,
}

impl SmallDisk {
    /// Mounts a file system of `mib` MiB at a new directory, backed by a file beside it.
    ///
    /// # Errors
    /// If the file system cannot be created or mounted.
    pub fn mount(at: &Path, mib: u64) -> anyhow::Result<SmallDisk> {
        let file = at.with_extension("disk");
        File::create(&file)?.set_len(mib << 20)?;
        // No reserved blocks, so that a full disk is also full for root.
        run(Command::new("mkfs.ext4").args(["-q", "-m", "0"]).arg(&file))?;
        fs::create_dir_all(at)?;
        run(Command::new("mount").args(["-o", "loop"]).arg(&file).arg(at))?;
        Ok(SmallDisk { mount_point: at.to_owned() })
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        if let Err(error) = run(Command::new("umount").arg(&self.mount_point)) {
            eprintln!("{error}; it is unmounted when the last process in its mount namespace exits");
        }
    }
}

fn run(command: &mut Command) -> anyhow::Result<()> {
    let output = command.output()?;
    if !output.status.success() {
        bail!("{command:?} failed: {}", String::from_utf8_lossy(&output.stderr));
    }
    Ok(())
}
