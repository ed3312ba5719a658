//! Status notifications to systemd. They do nothing in a process that systemd has not started.

pub use sd_notify::NotifyState;

/// Sends `state` to systemd. A failure is only logged.
pub fn notify(state: NotifyState<'_>) {
    if let Err(error) = sd_notify::notify(&[state]) {
        tracing::debug!(%error, "failed to notify systemd");
    }
}
