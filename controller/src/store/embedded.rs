//! The private Postgres that a controller without an external database initialises, starts, supervises and stops.
//!
//! ```text
//!   <data_dir>/postgres/         0711 ours   no other account may add or rename anything in here
//!     lock                       0600 ours   flock: one controller at a time
//!     initdb-<pid>/              0700 user   a data directory being initialised; renamed to data/ when complete
//!     upgrade-<pid>/             0700 user   the same, for a newer major version of Postgres ([`major_upgrade`])
//!     data/                      0700 user   Postgres' own
//!     socket/                    0700 user   .s.PGSQL.5432, the only way in
//! ```
//!
//! "user" is an unprivileged account when the controller is root (Postgres refuses to run as root), and ours otherwise. One thread
//! manages the whole lifecycle, from `initdb` to shutdown (see [`supervisor`]).
//!
//! Invariants:
//!
//! - Postgres never listens on a TCP port. Access to `socket/` is the only access to the database.
//! - Postgres does not outlive its controller, however the controller exits; and a controller never runs beside a Postgres that an
//!   earlier one left behind.
//! - `fsync`, `full_page_writes` and data checksums cannot be turned off, here or in any file.
//! - A partly initialised data directory is never used: an interrupted `initdb` starts over.
//! - A data directory of a major version that is not installed is never touched.
//! - Postgres is never killed with SIGKILL.

mod account;
mod binaries;
mod error;
mod home;
mod log;
mod major_upgrade;
mod server;
mod stale_processes;
mod supervisor;
#[cfg(test)]
mod tests;

use std::path::PathBuf;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use parking_lot::Mutex;
use sqlx::postgres::{PgConnectOptions, PgSslMode};
use tokio::sync::{oneshot, watch};

pub use error::EmbeddedError;

use supervisor::{Control, Supervisor};

/// Settings of the private Postgres.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The controller's data directory; Postgres gets `postgres/` inside it.
    pub data_dir: PathBuf,
    /// Directory of `postgres` and `initdb`; `None` searches the system's package locations. Data of an older major version is
    /// upgraded to the newest one installed.
    pub bin_dir: Option<PathBuf>,
    /// The account Postgres runs as when the controller is root. Otherwise it runs as the controller does.
    pub os_user: String,
    /// Startup timeout, including crash recovery.
    pub start_timeout: Duration,
    /// Timeout of a graceful shutdown, after which it becomes an immediate one (safe, but the next start has to recover).
    pub stop_timeout: Duration,
}

impl Settings {
    /// Returns the default settings for `data_dir`.
    #[must_use]
    pub fn new(data_dir: impl Into<PathBuf>) -> Settings {
        Settings {
            data_dir: data_dir.into(),
            bin_dir: None,
            os_user: "postgres".to_owned(),
            start_timeout: Duration::from_secs(120),
            stop_timeout: Duration::from_secs(30),
        }
    }
}

/// Status of the private Postgres.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Status {
    /// Starting up, possibly recovering from a crash.
    Starting,
    /// Accepting connections.
    Running {
        /// Process id of the postmaster.
        pid: u32,
        /// Number of starts so far; more than one means that Postgres exited unexpectedly.
        starts: u32,
    },
    /// Crashed or failed to start. Restarted with exponential backoff.
    Down {
        /// The cause, with the end of the Postgres log.
        why: String,
    },
    /// Stopped on request.
    Stopped,
}

/// A running private Postgres. Dropping it stops Postgres, and blocks the thread until it has stopped.
pub struct EmbeddedPostgres {
    control: Arc<Control>,
    status: watch::Receiver<Status>,
    thread: Mutex<Option<JoinHandle<()>>>,
    socket_dir: PathBuf,
    stop_timeout: Duration,
}

/// The superuser of the private Postgres, used only by this controller.
const DATABASE_USER: &str = "rempart";
/// The default database that `initdb` creates; there are no other users to share it with.
const DATABASE: &str = "postgres";
/// Only part of the socket's file name; no TCP port is opened.
const PORT: u16 = 5432;

/// Timeout of an immediate shutdown. Postgres itself kills its remaining processes within 5 s.
const IMMEDIATE_STOP_TIMEOUT: Duration = Duration::from_secs(15);

/// Checks that Postgres binaries suitable for a new database are installed.
///
/// # Errors
/// If there are none; the error names the package to install.
pub fn check_installed() -> Result<(), EmbeddedError> {
    binaries::Binaries::find(None, std::path::Path::new("/nonexistent")).map(drop)
}

impl EmbeddedPostgres {
    /// Starts Postgres, initialising the data directory first if needed. Returns once it accepts connections.
    ///
    /// # Errors
    /// If Postgres is not installed, cannot be set up or does not start. It is then not left running.
    pub async fn start(settings: Settings) -> Result<EmbeddedPostgres, EmbeddedError> {
        let (started, first_start) = oneshot::channel();
        let (status_sender, status) = watch::channel(Status::Starting);
        let control = Arc::new(Control::default());
        let stop_timeout = settings.stop_timeout;
        let supervisor = Supervisor::new(settings, Arc::clone(&control), status_sender);
        let thread = std::thread::Builder::new()
            .name("postgres".to_owned())
            .spawn(move || supervisor.run(started))
            .map_err(|source| EmbeddedError::Thread { source })?;
        // From here on, cancelling this future or failing stops whatever has been started.
        let mut embedded = EmbeddedPostgres {
            control,
            status,
            thread: Mutex::new(Some(thread)),
            socket_dir: PathBuf::new(),
            stop_timeout,
        };
        embedded.socket_dir = first_start.await.unwrap_or(Err(EmbeddedError::Panicked))?;
        Ok(embedded)
    }

    /// Subscribes to the server's status.
    #[must_use]
    pub fn status(&self) -> watch::Receiver<Status> {
        self.status.clone()
    }

    /// Returns the options for connecting to the server.
    #[must_use]
    pub fn connect_options(&self) -> PgConnectOptions {
        PgConnectOptions::new_without_pgpass()
            .socket(&self.socket_dir)
            .port(PORT)
            .username(DATABASE_USER)
            .database(DATABASE)
            .ssl_mode(PgSslMode::Disable)
    }

    /// Stops Postgres: ends its sessions, flushes its buffers and waits for its processes to exit. Idempotent.
    pub async fn stop(&self) {
        let (control, timeout) = (Arc::clone(&self.control), self.stop_timeout);
        let thread = self.take_thread();
        let stopping = tokio::task::spawn_blocking(move || stop(&control, thread, timeout));
        if stopping.await.is_err() {
            tracing::error!("the task that stops Postgres panicked; Postgres will exit with this process");
        }
    }

    fn take_thread(&self) -> Option<JoinHandle<()>> {
        self.thread.lock().take()
    }
}

impl Drop for EmbeddedPostgres {
    fn drop(&mut self) {
        stop(&self.control, self.take_thread(), self.stop_timeout);
    }
}

fn stop(control: &Control, thread: Option<JoinHandle<()>>, timeout: Duration) {
    let Some(thread) = thread else { return };
    control.stop();
    if !control.wait_ended(timeout) {
        tracing::warn!(
            patience_s = timeout.as_secs(),
            "Postgres is taking too long to stop; requesting an immediate shutdown"
        );
        control.stop_at_once();
        if !control.wait_ended(IMMEDIATE_STOP_TIMEOUT) {
            tracing::error!("Postgres did not stop; it is signalled again when this process exits");
            return;
        }
    }
    if thread.join().is_err() {
        tracing::error!("the Postgres supervisor thread panicked");
    }
}
