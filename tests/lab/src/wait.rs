//! Polling for conditions. This is the only module that sleeps.
//!
//! The test runner recognises a timeout by the words "timed out waiting", and retries no other failure.

use std::future::Future;
use std::time::{Duration, Instant};

use rempart_api::client::ClientError;

/// The default timeout, long enough for an emulated guest on a busy machine.
pub const WAIT_TIMEOUT: Duration = Duration::from_secs(120);

/// The initial polling interval.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The maximum polling interval in a long wait. Each poll costs an unoptimised controller milliseconds of CPU that a booting guest
/// needs. Release builds are used for measurements, so they stay at [`POLL_INTERVAL`].
const MAX_POLL_INTERVAL: Duration =
    if cfg!(debug_assertions) { Duration::from_millis(400) } else { POLL_INTERVAL };

/// Polls `fact` until it succeeds, and returns its value.
///
/// # Errors
/// If `patience` runs out. The error contains `what` and the last observation.
pub async fn try_until_some<T, F, Fut>(description: &str, timeout: Duration, mut fact: F) -> Result<T, String>
where
    F: FnMut() -> Fut,
    Fut: Future<Output = Result<T, String>>,
{
    let start = Instant::now();
    loop {
        match fact().await {
            Ok(value) => return Ok(value),
            Err(last_error) if start.elapsed() > timeout => {
                return Err(format!(
                    "timed out waiting {timeout:?} for {description}; last seen: {last_error}"
                ));
            }
            Err(_) => {
                tokio::time::sleep((start.elapsed() / 10).clamp(POLL_INTERVAL, MAX_POLL_INTERVAL)).await
            }
        }
    }
}

/// Like [`try_until_some`], for use in tests.
///
/// # Panics
/// If [`try_until_some`] returns an error.
pub async fn until_some<T, F, Fut>(description: &str, timeout: Duration, fact: F) -> T
where
    F: FnMut() -> Fut,
    Fut: Future<Output = Result<T, String>>,
{
    try_until_some(description, timeout, fact).await.unwrap_or_else(|message| panic!("{message}"))
}

/// Waits until `fact` holds.
///
/// # Panics
/// When it does not within `patience`.
pub async fn until<F: FnMut() -> bool>(description: &str, timeout: Duration, mut fact: F) {
    until_some(description, timeout, || {
        let holds = fact();
        async move { if holds { Ok(()) } else { Err("condition not met".to_owned()) } }
    })
    .await;
}

/// Requests a controller's removal or a leadership transfer, and retries while it is refused because a controller lags.
///
/// # Panics
/// On any other refusal, or if the lag persists.
pub async fn until_accepted<F, Fut>(description: &str, mut request: F)
where
    F: FnMut() -> Fut,
    Fut: Future<Output = Result<(), ClientError>>,
{
    const LAG_ERRORS: [&str; 2] = ["must be reachable", "caught up with the log yet"];
    let mut tries = 0;
    until_some(description, WAIT_TIMEOUT, || {
        let response = request();
        // A failed handover starts an election: with many tries, luck would hide that handovers never work.
        tries += 1;
        let may_be_late = tries == 1;
        async move {
            let why = response.await.map_err(|error| error.to_string());
            if let Err(why) = &why {
                let late = may_be_late && why.contains("did not take over in time");
                assert!(late || LAG_ERRORS.iter().any(|needle| why.contains(needle)), "{description}: {why}");
            }
            why
        }
    })
    .await;
}
