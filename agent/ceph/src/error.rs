//! The crate's error type, and the classification of failures of Ceph's programs by their exit status.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::io::Errno;

/// A failed operation on a Ceph cluster.
#[derive(Debug, thiserror::Error)]
pub enum CephError {
    /// A program could not be started.
    #[error("cannot run {program}: {cause}; install it with: apt install {package}")]
    NotStarted {
        /// The program's name.
        program: String,
        /// The Debian package that contains it.
        package: &'static str,
        /// The underlying error.
        cause: io::Error,
    },
    /// A program was killed at its deadline. Its operation may or may not have taken effect.
    #[error(
        "`{command}` did not finish within {} s; check that Ceph's monitors and OSDs are running and reachable",
        timeout.as_secs()
    )]
    TimedOut {
        /// The program and its arguments.
        command: String,
        /// The time that it was given.
        timeout: Duration,
    },
    /// A program reported a failure.
    #[error("`{command}` failed: {message}")]
    Failed {
        /// The program and its arguments.
        command: String,
        /// The errno of the operation; `None` if the program was killed, or did not get as far as the operation.
        errno: Option<i32>,
        /// The end of its error output.
        message: String,
    },
    /// A program's output could not be parsed.
    #[error("unexpected output from `{command}`: {cause}; Ceph 16 and 18 are supported")]
    Unreadable {
        /// The program and its arguments.
        command: String,
        /// The parser's error.
        cause: String,
    },
    /// A precondition does not hold; the message gives the cause and the next step.
    #[error("{0}")]
    Refused(String),
    /// A file system operation failed.
    #[error("{path}: {cause}")]
    Io {
        /// The affected path.
        path: PathBuf,
        /// The underlying error.
        cause: io::Error,
    },
}

impl CephError {
    /// Returns whether the image, snapshot or user does not exist. A missing pool, keyring or program does not count.
    pub fn is_not_found(&self) -> bool {
        self.has_errno(Errno::NOENT)
    }

    /// Returns whether the image or snapshot already exists.
    pub fn already_exists(&self) -> bool {
        self.has_errno(Errno::EXIST)
    }

    /// Returns whether an image could not be removed because it has snapshots.
    pub fn has_snapshots(&self) -> bool {
        self.has_errno(Errno::NOTEMPTY)
    }

    pub(crate) fn has_errno(&self, expected: Errno) -> bool {
        matches!(self, Self::Failed { errno: Some(errno), .. } if *errno == expected.raw_os_error())
    }

    /// Returns a function that attributes an I/O error to `path`.
    pub(crate) fn at(path: impl AsRef<Path>) -> impl FnOnce(io::Error) -> Self {
        move |cause| Self::Io { path: path.as_ref().to_owned(), cause }
    }
}

/// Returns [`CephError::Refused`] with a formatted message from the calling function.
macro_rules! refuse {
    ($($message:tt)*) => {
        return Err($crate::CephError::Refused(format!($($message)*)))
    };
}
pub(crate) use refuse;
