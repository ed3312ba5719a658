//! Follows the authority's renewal information (ARI, RFC 9773), by which it spreads its load and announces revocations.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use rempart_api::{Kind, Timestamp};
use rempart_model::{NetworkCommand, Object};
use uuid::Uuid;

use super::{AcmeClient, CertificateOrders, PAUSE};

/// The time between two questions about a certificate, unless the authority asks for another within the bounds.
const INTERVAL: Duration = Duration::from_secs(6 * 3600);
const MIN_INTERVAL: Duration = Duration::from_secs(60);
const MAX_INTERVAL: Duration = Duration::from_secs(86_400);

impl CertificateOrders {
    /// Asks about one certificate at a time, for ever.
    pub(super) async fn follow_renewal_info(&self) {
        let Some(client) = &self.client else { return };
        // The schedule outlasts a renewal, so an authority that always asks for one causes no loop.
        let mut asked: BTreeMap<Uuid, Instant> = BTreeMap::new();
        loop {
            tokio::time::sleep(10 * PAUSE).await;
            asked.retain(|_, again| *again > Instant::now());
            let due = {
                let state = self.replica.state();
                let can_record = state.read_only().is_none();
                let issued = state
                    .of_kind(Kind::Certificate)
                    .filter(|one| can_record && one.issued_certificate().is_some());
                Vec::from_iter(issued.filter(|one| !asked.contains_key(&one.uid)).cloned())
            };
            if due.is_empty() {
                continue;
            }
            let url = client.renewal_info_url().await;
            for certificate in due {
                let delay = match &url {
                    Ok(url) => self.ask(client, url, &certificate).await,
                    Err(delay) => *delay,
                };
                let delay = delay.unwrap_or(INTERVAL);
                asked.insert(certificate.uid, Instant::now() + delay.clamp(MIN_INTERVAL, MAX_INTERVAL));
            }
        }
    }

    /// Moves a certificate's renewal into the authority's window, and returns the time after which to ask again.
    async fn ask(&self, client: &AcmeClient, url: &str, certificate: &Object) -> Option<Duration> {
        let expiry = certificate.certificate_expiry().filter(|end| *end > crate::replica::now())?;
        let issued = certificate.issued_certificate()?;
        let (window, delay) = client.renewal_window(url, &issued.chain).await?;
        if let Some(time) =
            window.and_then(|window| time_in(window, issued.renew_at, expiry, certificate.uid))
        {
            self.record(NetworkCommand::RenewAt(certificate.uid, issued.renew_at, time)).await;
        }
        tokio::time::sleep(PAUSE).await;
        delay
    }
}

/// Picks a time in a window by the random bits of `uid`. Returns `None` if the `planned` one is inside, or the window is unusable.
fn time_in(
    [start, end]: [Timestamp; 2],
    planned: Timestamp,
    expiry: Timestamp,
    uid: Uuid,
) -> Option<Timestamp> {
    let offset = (end.unix_ms() - start.unix_ms()) / 256 * i64::from(uid.as_bytes()[15]);
    (start < end && end < expiry && !(start..=end).contains(&planned))
        .then(|| Timestamp::from_unix_ms(start.unix_ms() + offset))
}

#[test]
fn a_renewal_moves_only_into_a_window_that_ends_before_the_expiry() {
    let day = |number: i64| Timestamp::from_unix_ms(number * 86_400_000);
    let moved = [[2, 4], [70, 72], [59, 61], [4, 2], [89, 95]]
        .map(|window| time_in(window.map(day), day(60), day(90), Uuid::from_u128(128)));
    assert_eq!(moved, [Some(day(3)), Some(day(71)), None, None, None]);
}
