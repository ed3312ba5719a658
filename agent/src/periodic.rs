//! Periodic work that may wait for a storage pool, and so can run neither in the reconciler nor in a task that shutdown awaits.

use std::time::Duration;

/// Starts a thread that repeats `work` until the process exits, with a `pause` after each run.
pub(crate) fn spawn(
    name: &str,
    pause: Duration,
    mut work: impl FnMut() + Send + 'static,
) -> std::io::Result<()> {
    let run = move || loop {
        work();
        std::thread::sleep(pause);
    };
    std::thread::Builder::new().name(name.to_owned()).spawn(run).map(drop)
}
