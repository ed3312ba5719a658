//! Errors of the private Postgres.

use std::io;
use std::path::PathBuf;

/// Failure to set up or start the private Postgres. Each message names the object, location, cause and next step.
#[derive(Debug, thiserror::Error)]
pub enum EmbeddedError {
    /// No server binaries.
    #[error(
        "no Postgres server of version {minimum} or later was found in {looked_in}: install the package `postgresql` (Debian, \
         Ubuntu) or `postgresql-server` (Fedora, RHEL), specify its location, or set database_url"
    )]
    NotInstalled {
        /// The oldest supported major version.
        minimum: u32,
        /// The directories searched.
        looked_in: String,
    },

    /// The data was created by a major version that is not installed.
    #[error(
        "the data in {} was created by Postgres {data_major}, but only {installed} is installed. Also install the package \
         `postgresql-{data_major}` (from the previous release of the operating system, or from apt.postgresql.org) and start \
         the controller again: it then upgrades its data to the newest installed version. If other controllers are running, \
         you can instead replace this one without losing data: `rempart cluster replace` (docs/operating/cluster.md)",
        data.display()
    )]
    OtherMajor {
        /// The data directory.
        data: PathBuf,
        /// Major version that created the data.
        data_major: u32,
        /// Major versions that are installed.
        installed: String,
    },

    /// The account does not exist, or is unsuitable.
    #[error(
        "Postgres cannot run as root, and its account {user} {why} (according to /etc/passwd): install the package \
         `postgresql`, which creates the account `postgres`, or specify another account"
    )]
    Account {
        /// Name of the account.
        user: String,
        /// The problem with the account.
        why: &'static str,
    },

    /// The account cannot get to the data directory.
    #[error(
        "the account {user}, which Postgres runs as, cannot traverse {}: run `chmod o+x` on it (this does not allow listing or \
         reading it), or move the controller's data directory", dir.display()
    )]
    Unreachable {
        /// Name of the account.
        user: String,
        /// The directory that blocks access.
        dir: PathBuf,
    },

    /// A Unix socket's path has to fit into 107 bytes.
    #[error(
        "the path {} is {} bytes long, but the limit for a Unix socket is {limit}: choose a data directory whose path is \
         shorter by {}", path.display(), path.as_os_str().len(), path.as_os_str().len() - limit
    )]
    PathTooLong {
        /// The socket's path.
        path: PathBuf,
        /// The maximum length in bytes.
        limit: usize,
    },

    /// Another controller uses this data directory.
    #[error(
        "another controller has locked {}: controllers cannot share a data directory; stop the other one, or give this one its \
         own directory",
        path.display()
    )]
    InUse {
        /// The lock file.
        path: PathBuf,
    },

    /// A file or directory could not be created, read or changed.
    #[error("cannot {operation} {}: {source}", path.display())]
    File {
        /// The attempted operation.
        operation: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The OS error.
        source: io::Error,
    },

    /// A program could not be started at all.
    #[error("cannot run {}: {source}", program.display())]
    Run {
        /// Path of the program.
        program: PathBuf,
        /// The OS error.
        source: io::Error,
    },

    /// `initdb` failed. Its partial output directory was removed.
    #[error("initdb failed to create a data directory in {}; its output:\n{output}", dir.display())]
    Init {
        /// The target directory.
        dir: PathBuf,
        /// The end of its output.
        output: String,
    },

    /// The upgrade to a newer major version failed. The data is unchanged.
    #[error("failed to {operation} during a major version upgrade of Postgres; output:\n{output}")]
    Upgrade {
        /// The step that failed.
        operation: &'static str,
        /// The end of that step's output.
        output: String,
    },

    /// Processes of an earlier run do not exit.
    #[error(
        "Postgres processes from an earlier run are still using {} and do not stop (pids {pids}): find out what blocks them \
         (such as a hung disk), then start again", data.display()
    )]
    Leftover {
        /// The data directory.
        data: PathBuf,
        /// Their process ids.
        pids: String,
    },

    /// Postgres exited, before or after it accepted connections.
    #[error(
        "Postgres exited ({status}); the end of its log:\n{log}\nIf its files are corrupt, replace this controller with a new one: \
         `rempart cluster replace` (docs/operating/cluster.md)"
    )]
    Exited {
        /// Exit status or signal.
        status: String,
        /// The last lines of its log.
        log: String,
    },

    /// Postgres did not become ready in time.
    #[error("Postgres did not accept connections within {waited_s} s; the end of its log:\n{log}")]
    NotReady {
        /// The timeout, in seconds.
        waited_s: u64,
        /// The last lines of its log.
        log: String,
    },

    /// A thread could not be spawned.
    #[error("cannot start the Postgres supervisor thread: {source}")]
    Thread {
        /// The OS error.
        source: io::Error,
    },

    /// Postgres was stopped during startup.
    #[error("Postgres was stopped during startup")]
    Stopped,

    /// The supervisor thread panicked.
    #[error("the Postgres supervisor thread panicked; this is a bug in the controller, please report it")]
    Panicked,
}
