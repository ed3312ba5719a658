//! Shutdown signals.
//!
//! The handlers are installed first, so a SIGTERM during startup is handled too. The first signal requests a graceful shutdown. A
//! second signal, or [`SHUTDOWN_TIMEOUT`] after the first, exits immediately; no guarantee of a daemon depends on a graceful shutdown.

use std::time::Duration;

use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;

/// Time allowed for a graceful shutdown. It is shorter than the stop timeout of the units in `packaging/systemd`.
pub const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(40);

/// Exit code of a daemon whose graceful shutdown was cut short.
pub const FORCED_EXIT_CODE: i32 = 3;

/// A notification that shutdown was requested. Cheap to clone.
#[derive(Debug, Clone)]
pub struct ShutdownSignal(watch::Receiver<bool>);

impl ShutdownSignal {
    /// Waits until shutdown is requested.
    pub async fn to_end(&self) {
        // The sender's task never ends before it has sent the notification.
        let _ = self.0.clone().wait_for(|requested| *requested).await;
    }

    /// Returns whether shutdown was requested.
    #[must_use]
    pub fn is_requested(&self) -> bool {
        *self.0.borrow()
    }
}

/// Installs the handlers for SIGTERM and SIGINT. Must be called within a Tokio runtime.
///
/// # Errors
/// When the handlers cannot be installed.
pub fn listen() -> std::io::Result<ShutdownSignal> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let (sender, receiver) = watch::channel(false);
    tokio::spawn(async move {
        next_signal(&mut terminate, &mut interrupt).await;
        sender.send_replace(true);
        crate::systemd::notify(crate::systemd::NotifyState::Stopping);
        tokio::select! {
            () = next_signal(&mut terminate, &mut interrupt) => {
                tracing::warn!("second shutdown signal: exiting now; unfinished work resumes at the next start");
            }
            () = tokio::time::sleep(SHUTDOWN_TIMEOUT) => {
                tracing::error!(deadline_s = SHUTDOWN_TIMEOUT.as_secs(), "graceful shutdown timed out: exiting now");
            }
        }
        std::process::exit(FORCED_EXIT_CODE);
    });
    Ok(ShutdownSignal(receiver))
}

async fn next_signal(terminate: &mut Signal, interrupt: &mut Signal) {
    tokio::select! {
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
    }
}
