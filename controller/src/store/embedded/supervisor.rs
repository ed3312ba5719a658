//! The thread that initialises, starts, monitors and restarts Postgres.
//!
//! ```text
//!             prepare (lock, initdb)          ready                    stop()
//!   start() ─────────────────────> Starting ────────> Running ──────────────────────> Stopped
//!      │ error                       ^   │ ended          │ died
//!      v                             │   v                v
//!   given up (first start only)      └── Down, back-off <─┘
//! ```
//!
//! This is a dedicated thread, not a task, because the kernel ties the parent-death signal to the *thread* that spawned a process: a
//! thread of the async runtime could exit at any time and take Postgres with it. This thread lives exactly as long as Postgres
//! should; if it panics, Postgres shuts down cleanly.

use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::process::{Child, ExitStatus};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};
use tokio::sync::{oneshot, watch};

use super::account::Account;
use super::binaries::{Binaries, VersionChoice};
use super::home::PostgresHome;
use super::log::Log;
use super::{EmbeddedError, Settings, Status, major_upgrade, server, stale_processes};

const READY_POLL: Duration = Duration::from_millis(5);
const MIN_BACKOFF: Duration = Duration::from_millis(100);
const MAX_BACKOFF: Duration = Duration::from_secs(15);
/// Uptime after which Postgres counts as healthy, so that a crash resets the restart backoff.
const HEALTHY_UPTIME: Duration = Duration::from_secs(60);

/// State shared between the supervisor and the threads that control it.
#[derive(Default)]
pub(super) struct Control {
    state: Mutex<ControlState>,
    changed: Condvar,
}

#[derive(Default)]
struct ControlState {
    stopping: bool,
    /// A pidfd of the running postmaster, which is immune to pid reuse.
    server: Option<OwnedFd>,
    ended: bool,
}

impl Control {
    /// Requests a graceful shutdown ("fast" in Postgres's terms), which ends the sessions and writes a checkpoint.
    pub(super) fn stop(&self) {
        let mut state = self.state.lock();
        state.stopping = true;
        state.signal(Signal::INT);
        self.changed.notify_all();
    }

    /// Requests an immediate shutdown: no commit is lost, but the next start has to recover.
    pub(super) fn stop_at_once(&self) {
        self.state.lock().signal(Signal::QUIT);
    }

    /// Waits for the supervisor to exit. Returns false on timeout.
    pub(super) fn wait_ended(&self, timeout: Duration) -> bool {
        let mut state = self.state.lock();
        self.changed.wait_while_for(&mut state, |state| !state.ended, timeout);
        state.ended
    }

    fn is_stopping(&self) -> bool {
        self.state.lock().stopping
    }

    /// Sleeps for `length`, or until a stop is requested.
    fn pause(&self, length: Duration) {
        // The caller checks whether a stop ended the wait.
        self.changed.wait_while_for(&mut self.state.lock(), |state| !state.stopping, length);
    }
}

impl ControlState {
    fn signal(&self, signal: Signal) {
        if let Some(server) = &self.server {
            // The process may have exited already, which is the goal.
            let _ = pidfd_send_signal(server, signal);
        }
    }
}

pub(super) struct Supervisor {
    settings: Settings,
    control: Arc<Control>,
    status: watch::Sender<Status>,
    starts: u32,
}

/// Guard that notifies waiters when the supervisor thread exits, even by a panic.
struct ExitGuard(Arc<Control>);

impl Drop for ExitGuard {
    fn drop(&mut self) {
        let mut state = self.0.state.lock();
        state.ended = true;
        state.server = None;
        self.0.changed.notify_all();
    }
}

impl Supervisor {
    pub(super) fn new(
        settings: Settings,
        control: Arc<Control>,
        status: watch::Sender<Status>,
    ) -> Supervisor {
        Supervisor { settings, control, status, starts: 0 }
    }

    /// Runs until asked to stop, or until the first start has failed. `started` gets the socket's directory.
    pub(super) fn run(mut self, started: oneshot::Sender<Result<PathBuf, EmbeddedError>>) {
        let _notice = ExitGuard(Arc::clone(&self.control));
        let (home, binaries) = match self.prepare() {
            Ok(prepared) => prepared,
            Err(error) => {
                // The caller may have stopped waiting.
                let _ = started.send(Err(error));
                return;
            }
        };
        let mut first = Some(started);
        let mut pause = MIN_BACKOFF;
        while !self.control.is_stopping() {
            let started_at = Instant::now();
            let error = match self.run_once(&home, &binaries, &mut first) {
                Ok(()) => break,
                Err(error) => error,
            };
            if let Some(started) = first.take() {
                let _ = started.send(Err(error));
                return;
            }
            if started_at.elapsed() >= HEALTHY_UPTIME {
                pause = MIN_BACKOFF;
            }
            tracing::error!(%error, pause_ms = pause.as_millis(), "Postgres is down; restarting it");
            self.status.send_replace(Status::Down { why: error.to_string() });
            self.control.pause(pause);
            pause = (pause * 2).min(MAX_BACKOFF);
        }
        self.status.send_replace(Status::Stopped);
        if let Some(started) = first.take() {
            let _ = started.send(Err(EmbeddedError::Stopped));
        }
    }

    fn prepare(&self) -> Result<(PostgresHome, Binaries), EmbeddedError> {
        let Settings { data_dir, bin_dir, os_user, .. } = &self.settings;
        let home = PostgresHome::acquire(data_dir, Account::choose(os_user)?)?;
        let VersionChoice { server, newer } = Binaries::find(bin_dir.as_deref(), &home.data())?;
        home.init(&server)?;
        let Some(newer) = newer else { return Ok((home, server)) };
        match major_upgrade::run(&home, &server, &newer, self.settings.stop_timeout) {
            Ok(()) => Ok((home, newer)),
            Err(error) => {
                let (stays, tried) = (server.major, newer.major);
                tracing::error!(%error, stays, tried, "Postgres upgrade failed; keeping the old version and retrying at the \
                    next start");
                Ok((home, server))
            }
        }
    }

    /// Runs Postgres once, from launch to exit. Returns `Ok` if it stopped on request.
    fn run_once(
        &mut self,
        home: &PostgresHome,
        binaries: &Binaries,
        first: &mut Option<oneshot::Sender<Result<PathBuf, EmbeddedError>>>,
    ) -> Result<(), EmbeddedError> {
        if first.is_none() {
            self.status.send_replace(Status::Starting);
        }
        stale_processes::clear(&home.data(), &home.socket_dir(), self.settings.stop_timeout)?;
        let Some(mut child) = self.launch(home, binaries)? else { return Ok(()) };
        let stderr = child.stderr.take().ok_or(EmbeddedError::Panicked)?;
        let log = Log::read(stderr).map_err(|source| EmbeddedError::Thread { source });
        let outcome = log.and_then(|log| {
            self.await_ready(&mut child, home, &log)?;
            self.starts += 1;
            tracing::info!(pid = child.id(), starts = self.starts, "Postgres is accepting connections");
            self.status.send_replace(Status::Running { pid: child.id(), starts: self.starts });
            if let Some(started) = first.take() {
                let _ = started.send(Ok(home.socket_dir()));
            }
            let status = wait(&mut child, &home.data())?;
            Err(EmbeddedError::Exited { status: status.to_string(), log: log.tail() })
        });
        self.reap(&mut child);
        if self.control.is_stopping() { Ok(()) } else { outcome }
    }

    /// Starts the process unless a stop was requested. Holds the lock throughout, so that a stop cannot race with the launch.
    fn launch(&self, home: &PostgresHome, binaries: &Binaries) -> Result<Option<Child>, EmbeddedError> {
        let mut state = self.control.state.lock();
        if state.stopping {
            return Ok(None);
        }
        let mut child = server::launch(home, binaries)?;
        let handle = Pid::from_raw(child.id().cast_signed())
            .ok_or(rustix::io::Errno::SRCH)
            .and_then(|pid| pidfd_open(pid, PidfdFlags::empty()));
        match handle {
            Ok(handle) => {
                state.server = Some(handle);
                Ok(Some(child))
            }
            Err(error) => {
                // Without a pidfd the process could not be stopped later. It has done nothing yet, so killing it is safe.
                let _ = child.kill();
                let _ = child.wait();
                Err(EmbeddedError::Run { program: binaries.postgres(), source: error.into() })
            }
        }
    }

    fn await_ready(&self, child: &mut Child, home: &PostgresHome, log: &Log) -> Result<(), EmbeddedError> {
        let started_at = Instant::now();
        let data = home.data();
        while !server::is_ready(&data, child.id()) {
            let ended = child.try_wait().map_err(|source| EmbeddedError::File {
                operation: "wait for the Postgres server in",
                path: data.clone(),
                source,
            })?;
            if let Some(status) = ended {
                return Err(EmbeddedError::Exited { status: status.to_string(), log: log.tail() });
            }
            if started_at.elapsed() > self.settings.start_timeout {
                let waited_s = self.settings.start_timeout.as_secs();
                return Err(EmbeddedError::NotReady { waited_s, log: log.tail() });
            }
            std::thread::sleep(READY_POLL);
        }
        Ok(())
    }

    /// Ensures that the process has exited and been reaped, on every path.
    fn reap(&self, child: &mut Child) {
        if let Ok(None) = child.try_wait() {
            self.control.state.lock().signal(Signal::QUIT);
            let _ = child.wait();
        }
        self.control.state.lock().server = None;
    }
}

fn wait(child: &mut Child, data: &std::path::Path) -> Result<ExitStatus, EmbeddedError> {
    child.wait().map_err(|source| EmbeddedError::File {
        operation: "wait for the Postgres server in",
        path: data.to_owned(),
        source,
    })
}
