//! Decides which notifications are due, also while the log's clock stands still.
//!
//! That clock never runs back. After a leader whose clock was ahead, it waits for the present to catch up, and so would every delay.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use rempart_api::Timestamp;
use rempart_api::notification::Notification;
use rempart_model::{Object, State};

#[derive(Default)]
pub(super) struct Schedule {
    /// The moment at which this leader first saw each notification with its number of attempts, while the clock stands still.
    first_seen: BTreeMap<(String, u32), Instant>,
}

impl Schedule {
    /// Returns the due notifications with their channels, the longest waiting first.
    pub(super) fn due<'a>(
        &mut self,
        state: &'a State,
        now: Timestamp,
    ) -> Vec<(&'a Arc<Object>, &'a Notification)> {
        let clock = state.core().clock;
        let mut due = state.due_notifications(if clock > now { Timestamp::MAX } else { now });
        self.retain_elapsed(&mut due, clock.max(now), Instant::now());
        due
    }

    /// Keeps the notifications that are due at `clock`, or that this leader has seen waiting for the rest of their delay.
    fn retain_elapsed<T>(&mut self, pending: &mut Vec<(T, &Notification)>, clock: Timestamp, now: Instant) {
        let earlier = std::mem::take(&mut self.first_seen);
        pending.retain(|(_, one)| {
            let key = (one.id.clone(), one.attempts);
            let since = earlier.get(&key).copied().unwrap_or(now);
            self.first_seen.insert(key, since);
            let delay_ms = one.next_attempt_at.unwrap_or(clock).unix_ms() - clock.unix_ms();
            (now - since).as_millis() >= u128::try_from(delay_ms).unwrap_or(0)
        });
    }
}

#[test]
fn delays_elapse_while_the_clock_stands_still() {
    let (mut schedule, mut notification, start) =
        (Schedule::default(), Notification::default(), Instant::now());
    notification.next_attempt_at = Some(Timestamp::from_unix_ms(5000));
    let due = [(0, 0), (0, 4), (0, 5), (1, 6), (1, 11)].map(|(attempts, seconds)| {
        notification.attempts = attempts;
        let mut pending = vec![((), &notification)];
        schedule.retain_elapsed(
            &mut pending,
            Timestamp::default(),
            start + std::time::Duration::from_secs(seconds),
        );
        pending.len()
    });
    assert_eq!(due, [0, 0, 1, 0, 1]);
}
