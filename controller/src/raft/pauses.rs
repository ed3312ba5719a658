//! Detects pauses of this process, so that it does not blame the leader for them.
//!
//! A follower that was starved of CPU time, or stopped, wakes up with an expired election timer, and the leader's lease has lapsed
//! meanwhile. It would win an election before it reads the next heartbeat, and every agent would have to reconnect.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

/// This process's record of its own pauses. Cheap to clone.
#[derive(Clone)]
pub(super) struct PauseDetector {
    /// The shortest election timeout.
    silence: Duration,
    times: Arc<Mutex<PauseTimes>>,
}

struct PauseTimes {
    last_awake: Instant,
    last_resumed: Option<Instant>,
}

impl PauseDetector {
    pub(super) fn new(silence: Duration) -> Self {
        let times = PauseTimes { last_awake: Instant::now(), last_resumed: None };
        Self { silence, times: Arc::new(Mutex::new(times)) }
    }

    /// Keeps noting that this process is awake.
    pub(super) async fn run(self) {
        loop {
            self.has_just_resumed();
            sleep(self.silence / 5).await;
        }
    }

    /// Returns whether a pause has ended so recently that the leader has had less than an election timeout to be heard.
    pub(super) fn has_just_resumed(&self) -> bool {
        let (mut times, now) = (self.times.lock(), Instant::now());
        if now - std::mem::replace(&mut times.last_awake, now) > self.silence * 3 / 4 {
            times.last_resumed = Some(now);
        }
        times.last_resumed.is_some_and(|resumed| now - resumed < self.silence)
    }
}

#[cfg(test)]
#[tokio::test(start_paused = true)]
async fn pause_holds_elections_back_for_one_timeout() {
    let detector = PauseDetector::new(Duration::from_secs(1));
    assert!(!detector.has_just_resumed());
    for (elapsed_ms, expected) in [(500, false), (1000, true), (500, true), (500, false)] {
        tokio::time::advance(Duration::from_millis(elapsed_ms)).await;
        assert_eq!(detector.has_just_resumed(), expected);
    }
}
