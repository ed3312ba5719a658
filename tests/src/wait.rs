//! Waiting for facts. The only place that sleeps.

use std::future::Future;
use std::time::{Duration, Instant};

use rempart_api::client::ClientError;

use crate::lab::PATIENCE;

/// How often a fact is looked at.
const INTERVAL: Duration = Duration::from_millis(50);

/// How seldom at most, in a long wait: each look costs an unoptimised controller milliseconds that a booting guest needs. Release
/// builds measure, and keep to [`INTERVAL`].
const LONGEST_INTERVAL: Duration = if cfg!(debug_assertions) { Duration::from_millis(400) } else { INTERVAL };

/// Waits until `fact` is there, and returns it.
///
/// # Errors
/// When it is not there within `patience`, with `what` was waited for and the last thing seen.
pub async fn awaited<T, F, Fut>(what: &str, patience: Duration, mut fact: F) -> Result<T, String>
where
    F: FnMut() -> Fut,
    Fut: Future<Output = Result<T, String>>,
{
    let start = Instant::now();
    loop {
        match fact().await {
            Ok(value) => return Ok(value),
            Err(seen) if start.elapsed() > patience => {
                return Err(format!("waited {patience:?} for {what}; last seen: {seen}"));
            }
            Err(_) => tokio::time::sleep((start.elapsed() / 10).clamp(INTERVAL, LONGEST_INTERVAL)).await,
        }
    }
}

/// Waits until `fact` is there, and returns it, in a test.
///
/// # Panics
/// Where [`awaited`] has an error.
pub async fn until_some<T, F, Fut>(what: &str, patience: Duration, fact: F) -> T
where
    F: FnMut() -> Fut,
    Fut: Future<Output = Result<T, String>>,
{
    awaited(what, patience, fact).await.unwrap_or_else(|late| panic!("{late}"))
}

/// Waits until `fact` holds.
///
/// # Panics
/// When it does not within `patience`.
pub async fn until<F: FnMut() -> bool>(what: &str, patience: Duration, mut fact: F) {
    until_some(what, patience, || {
        let holds = fact();
        async move { if holds { Ok(()) } else { Err("not so".to_owned()) } }
    })
    .await;
}

/// Asks to remove a controller or to let one lead, and asks again while another one is too slow for that.
///
/// # Panics
/// At any other refusal, and when they stay too slow.
pub async fn until_accepted<F, Fut>(what: &str, mut ask: F)
where
    F: FnMut() -> Fut,
    Fut: Future<Output = Result<(), ClientError>>,
{
    const TOO_SLOW: [&str; 2] = ["have to answer", "all of the log yet"];
    let mut tries = 0;
    until_some(what, PATIENCE, || {
        let asked = ask();
        // A failed handover starts an election: with many tries, luck would hide that handovers never work.
        tries += 1;
        let may_be_late = tries == 1;
        async move {
            let why = asked.await.map_err(|error| error.to_string());
            if let Err(why) = &why {
                let late = may_be_late && why.contains("did not take over in time");
                assert!(late || TOO_SLOW.iter().any(|words| why.contains(words)), "{what}: {why}");
            }
            why
        }
    })
    .await;
}
