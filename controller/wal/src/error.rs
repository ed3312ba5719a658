//! Log errors, worded for the operator who has to act on them.

use std::{io, path::PathBuf};

/// A rejected or failed log operation.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The operating system refused a file operation. From a call that writes, this poisons the
    /// [`Wal`](crate::Wal).
    #[error(
        "cannot {action} {path}: {source}; check the disk (free space, permissions, kernel log), then \
         restart this process"
    )]
    Io {
        /// The attempted operation, as a verb.
        action: &'static str,
        /// The affected file or directory.
        path: PathBuf,
        /// The OS error.
        source: io::Error,
    },

    /// Another process (or another `Wal` in this one) has the log open.
    #[error(
        "the log in {dir} is in use by {holder}; stop that process first, or use a different directory (a leftover LOCK file is \
         harmless and need not be deleted)"
    )]
    Locked {
        /// The log's directory.
        dir: PathBuf,
        /// The lock holder, as recorded in the lock file: "process 4711", or "another process".
        holder: String,
    },

    /// Bytes that were once durable are damaged or missing. Nothing was changed on disk.
    #[error(
        "{path} is damaged at byte {offset}: {why}; do not delete or edit individual files: keep a copy of the directory for \
         analysis, check the disk, and replace this controller with a new one that has a previously unused id (rempart \
         cluster replace)"
    )]
    Corrupt {
        /// The damaged file.
        path: PathBuf,
        /// Byte offset of the damage.
        offset: u64,
        /// Description of the damage.
        why: String,
    },

    /// The file was written in a format this version does not know.
    #[error(
        "{path} has format version {found}, but this release supports versions up to {supported}; run the release that wrote \
         it, or a newer one"
    )]
    Version {
        /// The file.
        path: PathBuf,
        /// The format version recorded in the file.
        found: u32,
        /// The newest version this program reads.
        supported: u32,
    },

    /// A record was appended out of order. The log is unchanged and usable.
    #[error(
        "record {found} is out of order: the next index of this log is {expected}; this is a bug in the caller"
    )]
    OutOfOrder {
        /// The only index the log accepts now.
        expected: u64,
        /// The index that was passed.
        found: u64,
    },

    /// A record or slot value is over its limit. The log is unchanged and usable.
    #[error("a {what} of {bytes} bytes exceeds the limit of {limit}; the caller must split or reject it")]
    TooLarge {
        /// "record" or "slot value".
        what: &'static str,
        /// The actual size in bytes.
        bytes: usize,
        /// The limit in bytes.
        limit: usize,
    },

    /// A slot's name is not usable as part of a file name. The log is unchanged and usable.
    #[error("invalid slot name {name:?}: use 1 to 64 characters from a-z, 0-9 and '_'")]
    SlotName {
        /// The refused name.
        name: String,
    },

    /// An option is outside the range that the format allows.
    #[error("segment_bytes is {found}, but must be between {min} and {max}")]
    SegmentBytes {
        /// The refused size in bytes.
        found: u64,
        /// The smallest size in bytes.
        min: u32,
        /// The largest size in bytes.
        max: u32,
    },

    /// An earlier write or fsync failed, so the state on disk is unknown; no further write is accepted.
    #[error(
        "the log accepts no writes after an earlier failure ({cause}); restart this process to recover the log from disk"
    )]
    Poisoned {
        /// The failure that poisoned the log.
        cause: String,
    },
}

impl Error {
    /// Returns a `map_err` closure for an I/O failure of `action` on `path`.
    pub(crate) fn io(action: &'static str, path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Self {
        let path = path.into();
        move |source| Self::Io { action, path, source }
    }

    /// Creates an error for corruption at `offset` of `path`.
    pub(crate) fn corrupt(path: impl Into<PathBuf>, offset: impl Into<u64>, why: impl Into<String>) -> Self {
        Self::Corrupt { path: path.into(), offset: offset.into(), why: why.into() }
    }

    /// Returns whether this error leaves the state on disk unknown, unlike a request that was rejected up front.
    pub(crate) fn poisons(&self) -> bool {
        matches!(self, Self::Io { .. } | Self::Corrupt { .. })
    }
}
