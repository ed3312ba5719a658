//! Tells an engine that has stalled from one that is only slow.
//!
//! The engine's own `/health` proves nothing, because its HTTP threads answer that without its work loop. The loop is silent during a
//! batch, which can take many minutes on a slow CPU. Silence therefore counts as a stall only if the process does not compute either,
//! or if it lasts far longer than any batch could.

use std::convert::Infallible;
use std::path::Path;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::sleep;

use super::{Engine, llama_cpp};

const CHECKS_PER_TIMEOUT: u32 = 12;
/// An engine that computes may be silent for at least this many timeouts.
const BUSY_FACTOR: u32 = 10;
/// An engine that computes or reads its model may take this many timeouts to start.
const LOADING_FACTOR: u32 = 60;
/// The unit of the CPU times in `/proc`.
const CLOCK_TICK: Duration = Duration::from_millis(10);

impl Engine {
    /// Returns once the engine has stalled. `probe_time` is the duration of its smallest request, which shows how fast it is.
    /// It is `None` while the model loads.
    pub(super) async fn wait_for_stall(&self, pid: u32, probe_time: Option<Duration>) {
        let timeout = Duration::from_secs(self.settings.stall_seconds.get().into());
        let interval = timeout / CHECKS_PER_TIMEOUT;
        // The probe has several tokens, so its duration is a generous allowance for each token of a batch.
        let batch = u32::try_from(llama_cpp::batch_tokens(&self.settings)).unwrap_or(u32::MAX);
        let busy_timeout =
            probe_time.map_or(timeout * LOADING_FACTOR, |time| timeout * BUSY_FACTOR + time * batch);
        let watch = async {
            // Checks are counted instead of reading a clock, so a pause of the whole guest is not a stall.
            let (mut silent, mut idle) = (Duration::ZERO, Duration::ZERO);
            while idle < timeout && silent < busy_timeout {
                let before = cpu_time(pid);
                sleep(interval).await;
                // The HTTP threads of a stalled engine still use a little CPU time.
                let computes = cpu_time(pid).saturating_sub(before) > interval / 100 || has_busy_thread(pid);
                (silent, idle) = match self.has_progressed.swap(false, Ordering::Relaxed) {
                    true => (Duration::ZERO, Duration::ZERO),
                    false => (silent + interval, if computes { Duration::ZERO } else { idle + interval }),
                };
            }
        };
        tokio::select! {
            () = watch => {}
            never = self.poll_work_loop(interval) => match never {},
        }
    }

    /// Records the progress that no event shows: that of embeddings, of text that the engine holds back, and of an idle engine.
    async fn poll_work_loop(&self, interval: Duration) -> Infallible {
        let mut previous = None;
        loop {
            if let slots @ Some(_) = llama_cpp::slots(self).await {
                if self.slots.are_idle() || slots != previous {
                    self.note_progress();
                }
                previous = slots;
            }
            sleep(interval).await;
        }
    }

    pub(super) fn note_progress(&self) {
        self.has_progressed.store(true, Ordering::Relaxed);
    }
}

/// Returns the fields of a process's or thread's `stat` file from its state on; none if it has ended.
fn stat_fields(directory: &Path) -> Vec<String> {
    let stat = std::fs::read_to_string(directory.join("stat")).unwrap_or_default();
    stat.rsplit(')').next().unwrap_or_default().split_whitespace().map(str::to_owned).collect()
}

fn cpu_time(pid: u32) -> Duration {
    let fields = stat_fields(format!("/proc/{pid}").as_ref());
    let user_and_system = fields.iter().skip(11).take(2).filter_map(|ticks| ticks.parse::<f64>().ok());
    CLOCK_TICK.mul_f64(user_and_system.fold(0.0, |sum, ticks| sum + ticks))
}

/// Returns whether a thread runs, or waits for a CPU or a disk. On an overloaded host, such a thread gets hardly any CPU time.
fn has_busy_thread(pid: u32) -> bool {
    let mut threads = std::fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    threads
        .any(|thread| stat_fields(&thread.path()).first().is_some_and(|state| state == "R" || state == "D"))
}
