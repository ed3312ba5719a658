//! Detects a mirror that cannot catch up with its guest's writes. QEMU throttles a guest only for its memory.

use crate::vm::migration::SendProgress;
use std::time::{Duration, Instant};

/// The time within which the data that is left must shrink.
const WINDOW: Duration = Duration::from_secs(120);

/// The trend of the data that the mirrors of a transfer have yet to send.
pub(super) struct MirrorTrend {
    window_start: Instant,
    /// `None` in the first window, in which the mirrors start one after another.
    remaining_at_start: Option<u64>,
}

impl MirrorTrend {
    pub(super) fn new(now: Instant) -> Self {
        Self { window_start: now, remaining_at_start: None }
    }

    /// Takes a reading, and returns whether the mirrors have gained nothing for a whole window.
    pub(super) fn is_falling_behind(&mut self, progress: SendProgress, now: Instant) -> bool {
        // The memory is sent only after the mirrors have caught up.
        if progress.passes > 0 || now - self.window_start < WINDOW {
            return false;
        }
        self.window_start = now;
        let before = self.remaining_at_start.replace(progress.remaining_bytes);
        before.is_some_and(|before| progress.remaining_bytes >= before)
    }
}

#[test]
fn mirror_is_given_up_only_if_it_gains_nothing() {
    let verdicts = |passes, remaining: [u64; 4]| {
        let start = Instant::now();
        let mut trend = MirrorTrend::new(start);
        [0, 1, 2, 3].map(|windows: u8| {
            let progress =
                SendProgress { sent_bytes: 1, remaining_bytes: remaining[usize::from(windows)], passes };
            trend.is_falling_behind(progress, start + WINDOW * windows.into())
        })
    };
    assert_eq!(verdicts(0, [1, 900, 800, 700]), [false; 4]);
    assert_eq!(verdicts(0, [1, 900, 800, 800]), [false, false, false, true]);
    assert_eq!(verdicts(1, [900; 4]), [false; 4]);
}
