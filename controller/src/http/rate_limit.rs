//! Per-caller rate limiting, so that one caller cannot starve the others.
//!
//! A caller gets an average rate per second, and bursts of twice that after a pause. The state per caller and controller is one
//! timestamp, the theoretical arrival time of the generic cell rate algorithm (ITU-T I.371). Idle callers are evicted.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// Number of tracked callers above which those with a full burst allowance are evicted.
const EVICTION_THRESHOLD: usize = 10_000;
/// Burst allowance, as time at the average rate.
const BURST: Duration = Duration::from_secs(2);

/// The rate limiter for all callers.
#[derive(Debug)]
pub struct RateLimiter {
    /// Average interval between requests. Zero means no limit.
    interval: Duration,
    arrival_times: Mutex<HashMap<String, Instant>>,
}

impl RateLimiter {
    /// Creates a limiter for `per_second` requests; 0 means no limit.
    pub fn new(per_second: u32) -> RateLimiter {
        let interval = Duration::from_secs(1).checked_div(per_second).unwrap_or_default();
        RateLimiter { interval, arrival_times: Mutex::default() }
    }

    /// Counts a request. A refused request is not counted, and the error is the time to wait.
    pub(super) fn acquire(&self, caller: &str, now: Instant) -> Result<(), Duration> {
        if self.interval.is_zero() {
            return Ok(());
        }
        let mut even = self.arrival_times.lock();
        if even.len() >= EVICTION_THRESHOLD && !even.contains_key(caller) {
            even.retain(|_, at| *at > now);
        }
        let at = even.get(caller).copied().unwrap_or(now).max(now) + self.interval;
        let ahead = at - now;
        if ahead > BURST {
            return Err(ahead - BURST);
        }
        match even.get_mut(caller) {
            Some(known) => *known = at,
            None => _ = even.insert(caller.to_owned(), at),
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn allows_the_average_rate_and_a_two_second_burst() {
        let (rates, start) = (RateLimiter::new(10), Instant::now());
        let acquire = |caller: &str, at: Duration| rates.acquire(caller, start + at);
        let granted = |caller: &str, at| (0..100).take_while(|_| acquire(caller, at).is_ok()).count();
        assert_eq!(granted("alice", Duration::ZERO), 20);
        assert_eq!(granted("bob", Duration::ZERO), 20, "another's requests are his own");
        assert_eq!(acquire("alice", Duration::ZERO), Err(Duration::from_millis(100)));
        assert_eq!(granted("alice", Duration::from_millis(99)), 0);
        assert_eq!(granted("alice", Duration::from_millis(300)), 3);
        assert_eq!(granted("alice", Duration::from_secs(3600)), 20, "no more for a longer pause");
    }

    #[test]
    fn zero_disables_the_limit_and_idle_callers_are_evicted() {
        let start = Instant::now();
        let free = RateLimiter::new(0);
        assert!((0..100_000).all(|_| free.acquire("alice", start).is_ok()));
        let rates = RateLimiter::new(10);
        for caller in 0..3 * EVICTION_THRESHOLD {
            let at = start + Duration::from_millis(caller as u64);
            rates.acquire(&caller.to_string(), at).unwrap();
            assert!(rates.arrival_times.lock().len() <= EVICTION_THRESHOLD);
        }
    }
}
