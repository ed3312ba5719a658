//! Operations on one RBD image.

use crate::disk::DiskError;
use crate::disk::tool_image::ToolImage;
use crate::disk::volume::{self, ToolLimits};
use rempart_ceph::{CephError, CephPool, ImageInfo, ImageSnapshot};
use std::ffi::OsStr;
use std::ops::Range;
use std::time::Duration;

/// The only feature. With `exclusive-lock`, a guest would wait 30 s for the lock of the QEMU that its migration has killed.
pub(super) const FEATURES: &str = "--image-feature=layering";
/// The granularity of reported ranges, which is the default size of an image's objects.
const OBJECT_BYTES: u64 = 4 << 20;
/// Deadline of a command, which may visit every object. Each of its requests to Ceph times out much earlier.
const TIMEOUT: Duration = ToolLimits::COPY.time;

/// An RBD image, which need not exist.
pub(in crate::disk::driver) struct RbdImage<'a> {
    pub(in crate::disk::driver) pool: &'a CephPool,
    pub(in crate::disk::driver) name: String,
}

/// Whether a resize may cut data off.
#[derive(PartialEq, Eq)]
pub(super) enum Shrinking {
    Allowed,
    Refused,
}

impl RbdImage<'_> {
    pub(super) fn rbd(&self, arguments: &[&str]) -> Result<(), CephError> {
        self.pool.rbd(arguments, TIMEOUT).map(drop)
    }

    pub(super) fn info(&self) -> Result<Option<ImageInfo>, CephError> {
        self.pool.image(&self.name)
    }

    /// Returns the error for an operation that needs the image, which does not exist.
    pub(super) fn missing(&self) -> DiskError {
        DiskError::Tool { verb: "open", cause: format!("image {} does not exist", self.name) }
    }

    /// Lists the snapshots, oldest first.
    pub(super) fn snapshots(&self) -> Result<Vec<ImageSnapshot>, CephError> {
        self.pool.snapshots(&self.name)
    }

    pub(super) fn create(&self, size_bytes: u64) -> Result<(), CephError> {
        self.rbd(&["create", FEATURES, &format!("--size={size_bytes}B"), &self.name])
    }

    pub(super) fn resize(&self, size_bytes: u64, shrinking: Shrinking) -> Result<(), DiskError> {
        // `rbd` refuses the present size.
        if self.info()?.is_none_or(|info| info.size_bytes != size_bytes) {
            let size = format!("--size={size_bytes}B");
            let mut arguments = vec!["resize", &size, &self.name];
            arguments.extend((shrinking == Shrinking::Allowed).then_some("--allow-shrink"));
            self.rbd(&arguments)?;
        }
        Ok(())
    }

    /// Renames the image, unless `to` exists.
    pub(super) fn rename(&self, to: &RbdImage<'_>) -> Result<(), CephError> {
        self.rbd(&["rename", &self.name, &to.name])
    }

    /// Runs `rbd snap VERB` on a snapshot.
    pub(super) fn snapshot_command(&self, verb: &str, snapshot: &str) -> Result<(), CephError> {
        self.rbd(&["snap", verb, &format!("{}@{snapshot}", self.name)])
    }

    /// Removes the image with its snapshots, if it exists. If it has clones, Ceph removes it after the last of them.
    pub(super) fn remove(&self) -> Result<(), CephError> {
        let remove = || self.rbd(&["rm", "--rbd-move-parent-to-trash-on-remove=true", &self.name]);
        match remove() {
            Err(error) if error.has_snapshots() => {
                self.rbd(&["snap", "purge", &self.name]).and_then(|()| remove())
            }
            Err(error) if error.is_not_found() => Ok(()),
            outcome => outcome,
        }
    }
}

/// Copies `source` to the start of the empty disk `target`.
pub(super) fn copy(source: &ToolImage, target: &ToolImage) -> Result<(), DiskError> {
    // Without a cache mode, qemu-img would not flush.
    volume::convert(source, target, &["-t", "none", "-W", "--target-is-zero"].map(OsStr::new))
}

/// Extends extents to whole objects, merges them, and converts them to offsets behind a header. Ceph's exact extents depend on how
/// it stores the objects, and a download must always get the same ranges.
pub(super) fn whole_objects(mut extents: Vec<Range<u64>>, header_bytes: u64) -> Vec<Range<u64>> {
    extents.sort_by_key(|extent| extent.start);
    let mut ranges: Vec<Range<u64>> = Vec::new();
    for extent in extents {
        let bounds = [extent.start / OBJECT_BYTES * OBJECT_BYTES, extent.end.next_multiple_of(OBJECT_BYTES)];
        let [start, end] = bounds.map(|offset| offset.saturating_sub(header_bytes));
        match ranges.last_mut() {
            Some(last) if last.end >= start => last.end = last.end.max(end),
            _ => ranges.push(start..end),
        }
    }
    ranges
}
