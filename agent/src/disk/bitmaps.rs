//! QEMU's persistent dirty bitmaps, which record the chunks of a volume's file that are written.
//!
//! While a guest has the file open, its QEMU holds the bitmaps (`vm`); this module uses QEMU's tools on closed files. A process that is
//! killed leaves them marked as inconsistent, and they can then only be removed.

use super::DiskError;
use super::nbd;
use super::tool_image::ToolImage;
use super::volume::{self, ToolLimits};
use super::volume_path::VolumePath;
use serde_json::Value;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;
use uuid::Uuid;

/// Bytes of the disk for each bit: one chunk of a backup.
pub(crate) const GRANULARITY: u64 = rempart_backup_repository::CHUNK_BYTES as u64;
/// The start of the names of our bitmaps. Those of other programs are left alone, except on a full disk.
const PREFIX: &str = "rempart-";
/// The byte of a qcow2 header that has the flag without which QEMU ignores the file's bitmaps, and that flag.
const AUTOCLEAR_FLAGS_AT: u64 = 95;
const HAS_BITMAPS: u8 = 1;

/// The dirty bitmaps of one volume. Calls block.
pub trait DirtyBitmaps {
    /// Returns the names of all bitmaps, including inconsistent ones.
    fn names(&self) -> io::Result<Vec<String>>;
    /// Adds a bitmap, which records all writes from now on.
    fn add(&self, name: &str) -> io::Result<()>;
    /// Removes a bitmap, which must exist.
    fn remove(&self, name: &str) -> io::Result<()>;
    /// Returns the sorted ranges that a bitmap has recorded. Fails if it is missing or inconsistent.
    fn dirty_ranges(&self, name: &str) -> io::Result<Vec<Range<u64>>>;

    /// Removes all of our bitmaps, except for the one to `keep`.
    fn prune(&self, keep: Option<&str>) -> io::Result<()> {
        let is_obsolete = |name: &&String| name.starts_with(PREFIX) && Some(name.as_str()) != keep;
        self.names()?.iter().filter(is_obsolete).try_for_each(|name| self.remove(name))
    }
}

/// Returns a name that no bitmap has had, so that a journal can never continue with the wrong one.
pub(super) fn new_name() -> String {
    format!("{PREFIX}{}", Uuid::now_v7())
}

/// Returns the names in a list of bitmaps from QEMU, which omits an empty list.
pub(crate) fn names_in(list: &Value) -> Vec<String> {
    list.as_array()
        .into_iter()
        .flatten()
        .filter_map(|bitmap| Some(bitmap["name"].as_str()?.to_owned()))
        .collect()
}

/// The bitmaps of a file that no guest has open.
pub(super) struct FileBitmaps<'a> {
    pub(super) file: VolumePath<'a>,
    /// A path on this host's own disk for the socket of qemu-nbd.
    pub(super) socket: PathBuf,
}

impl FileBitmaps<'_> {
    fn change(&self, flags: &[&str], name: &str) -> io::Result<()> {
        let mut command = volume::bare_qemu_img("bitmap");
        let _key_guard = self.file.open(command.args(flags), "").map_err(io::Error::other)?;
        volume::run("bitmap", command.arg(name), ToolLimits::SHORT).map_err(io::Error::other)
    }

    /// Removes all of our bitmaps, even on a full disk.
    pub(super) fn remove_all(&self) -> io::Result<()> {
        let is_full = |error: &io::Error| {
            error.get_ref().and_then(|cause| cause.downcast_ref()).is_some_and(DiskError::is_out_of_space)
        };
        match self.prune(None) {
            // QEMU needs a new cluster for the list of the remaining bitmaps. The format lets a program disown all of them instead,
            // which leaks their few clusters.
            Err(error) if is_full(&error) => {
                let (file, mut flags) = (File::options().read(true).write(true).open(self.file.path)?, [0]);
                file.read_exact_at(&mut flags, AUTOCLEAR_FLAGS_AT)?;
                file.write_all_at(&[flags[0] & !HAS_BITMAPS], AUTOCLEAR_FLAGS_AT)?;
                file.sync_data()
            }
            outcome => outcome,
        }
    }
}

impl DirtyBitmaps for FileBitmaps<'_> {
    fn names(&self) -> io::Result<Vec<String>> {
        Ok(names_in(&volume::info(self.file.path)?["format-specific"]["data"]["bitmaps"]))
    }

    fn add(&self, name: &str) -> io::Result<()> {
        self.change(&["--add", "-g", &GRANULARITY.to_string()], name)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.change(&["--remove"], name)
    }

    fn dirty_ranges(&self, name: &str) -> io::Result<Vec<Range<u64>>> {
        // A qemu-nbd that outlives this agent must not keep the image lock. Sharing is safe: a writer marks the bitmap as inconsistent.
        let image = ToolImage::qcow2(self.file).with_options(",read-only=on,force-share=on");
        nbd::dirty_ranges(&image, name, &self.socket)
    }
}
