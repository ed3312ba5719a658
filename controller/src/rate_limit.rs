//! Rate limits by key, so that one caller or tenant cannot starve the others.
//!
//! The state per key and controller is one timestamp, the theoretical arrival time of the generic cell rate algorithm (ITU-T I.371).

use std::collections::HashMap;
use std::time::{Duration, Instant};

/// Number of tracked keys above which those with a full burst allowance are evicted.
const EVICTION_THRESHOLD: usize = 10_000;

/// Allows each key a burst of events, and then one for every interval.
#[derive(Debug)]
pub struct RateLimiter {
    burst: u32,
    /// Zero means no limit.
    interval: Duration,
    arrival_times: HashMap<String, Instant>,
}

impl RateLimiter {
    pub(crate) fn new(burst: u32, interval: Duration) -> RateLimiter {
        RateLimiter { burst, interval, arrival_times: HashMap::new() }
    }

    /// Allows an average of `rate` events a second, and bursts of twice that; 0 means no limit.
    pub(crate) fn per_second(rate: u32) -> RateLimiter {
        RateLimiter::new(rate.saturating_mul(2), Duration::from_secs(1).checked_div(rate).unwrap_or_default())
    }

    /// Returns the time until the next event is allowed.
    pub(crate) fn wait(&self, key: &str, now: Instant) -> Duration {
        let used = self.arrival_times.get(key).map(|at| at.saturating_duration_since(now));
        used.unwrap_or_default().saturating_sub(self.interval * self.burst.saturating_sub(1))
    }

    /// Counts an event, even one past the limit.
    pub(crate) fn spend(&mut self, key: &str, now: Instant) {
        if let Some(at) = self.arrival_times.get_mut(key) {
            *at = now.max(*at) + self.interval;
        } else if !self.interval.is_zero() {
            if self.arrival_times.len() >= EVICTION_THRESHOLD {
                self.arrival_times.retain(|_, at| *at > now);
            }
            self.arrival_times.insert(key.to_owned(), now + self.interval);
        }
    }

    /// Counts an event if it is allowed. The error is the time to wait.
    pub(crate) fn acquire(&mut self, key: &str, now: Instant) -> Result<(), Duration> {
        let wait = self.wait(key, now);
        wait.is_zero().then(|| self.spend(key, now)).ok_or(wait)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn allows_the_average_rate_and_a_two_second_burst() {
        let (rates, start) = (std::cell::RefCell::new(RateLimiter::per_second(10)), Instant::now());
        let acquire = |caller: &str, at: Duration| rates.borrow_mut().acquire(caller, start + at);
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
        let mut free = RateLimiter::per_second(0);
        assert!((0..100_000).all(|_| free.acquire("alice", start).is_ok()));
        let mut rates = RateLimiter::per_second(10);
        for caller in 0..3 * EVICTION_THRESHOLD {
            let at = start + Duration::from_millis(caller as u64);
            rates.acquire(&caller.to_string(), at).unwrap();
            assert!(rates.arrival_times.len() <= EVICTION_THRESHOLD);
        }
    }
}
