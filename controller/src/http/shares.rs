//! Divides a controller's connections among tenants, so that none can lock out the others or the operators.
//!
//! A limit per caller is not enough, because a tenant creates its own service accounts and invites its own members. Idle connections need
//! no limit, since the listener evicts them.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::body::Body;
use axum::http::{StatusCode, Uri};
use axum::response::Response;
use parking_lot::Mutex;
use rempart_api::ProblemType;
use rempart_model::message;

use super::problem::ApiError;
use super::query::decode;
use crate::rate_limit::RateLimiter;

/// Maximum number of watches per caller.
const MAX_WATCHES_PER_CALLER: usize = 200;
/// Maximum number of statement exports per tenant.
const MAX_EXPORTS: usize = 4;
/// The rate limit of a tenant, as a multiple of that of a caller.
const TENANT_RATE_FACTOR: u32 = 5;

/// The party whose share a request uses.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) enum Party {
    Tenant(String),
    /// A caller who acts in no tenant.
    Subject(Arc<str>),
    /// The operators. They use the reserve, and have no common limit.
    Operators,
}

/// Something that is counted while it is open.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Counter {
    AllRequests,
    AllWatches,
    /// The requests of all callers who act in no tenant.
    RequestsOfSubjects,
    Requests(Party),
    Watches(Party),
    WatchesOfCaller(String),
    Exports(Party),
}

type Counts = Arc<Mutex<HashMap<Counter, usize>>>;

/// The limits of one controller, and their use.
pub struct Shares {
    connections: usize,
    counts: Counts,
    caller_rates: Mutex<RateLimiter>,
    tenant_rates: Mutex<RateLimiter>,
}

/// A place in some counters, which is freed when it is dropped.
pub(super) struct Permit {
    counts: Counts,
    counters: Vec<Counter>,
}

impl Drop for Permit {
    fn drop(&mut self) {
        let mut counts = self.counts.lock();
        for counter in &self.counters {
            match counts.get_mut(counter) {
                Some(count) if *count > 1 => *count -= 1,
                _ => _ = counts.remove(counter),
            }
        }
    }
}

impl Shares {
    /// Creates the limits from the settings `http-connections` and `requests-per-second`.
    #[must_use]
    pub fn new(connections: u32, requests_per_second: u32) -> Shares {
        Shares {
            connections: connections as usize,
            counts: Counts::default(),
            caller_rates: RateLimiter::per_second(requests_per_second).into(),
            tenant_rates: RateLimiter::per_second(requests_per_second.saturating_mul(TENANT_RATE_FACTOR))
                .into(),
        }
    }

    /// Takes a place in each counter, or returns the first one that has reached its limit.
    fn take(&self, limits: Vec<(Counter, usize)>) -> Result<Permit, Counter> {
        let mut counts = self.counts.lock();
        if let Some((full, _)) =
            limits.iter().find(|(counter, limit)| counts.get(counter).is_some_and(|count| count >= limit))
        {
            return Err(full.clone());
        }
        let counters: Vec<Counter> = limits.into_iter().map(|(counter, _)| counter).collect();
        for counter in &counters {
            *counts.entry(counter.clone()).or_default() += 1;
        }
        Ok(Permit { counts: self.counts.clone(), counters })
    }

    /// Applies the rate limits. The error is the time to wait.
    pub(super) fn check_rate(&self, subject: &str, party: &Party) -> Result<(), Duration> {
        let now = Instant::now();
        self.caller_rates.lock().acquire(subject, now)?;
        match party {
            Party::Tenant(tenant) => self.tenant_rates.lock().acquire(tenant, now),
            Party::Subject(_) | Party::Operators => Ok(()),
        }
    }

    /// Admits a request. A tenant gets a quarter of the connections, and an eighth is reserved for operators and health checks.
    pub(super) fn request(&self, party: &Party) -> Result<Permit, ApiError> {
        let (own, share) = (Counter::Requests(party.clone()), self.connections / 4);
        let all = (Counter::AllRequests, self.connections - self.connections / 8);
        let limits = match party {
            Party::Operators => Vec::new(),
            Party::Tenant(_) => vec![(own, share), all],
            // Accounts outlive their membership, so a tenant could otherwise multiply its share.
            Party::Subject(_) => vec![(own, share / 4), (Counter::RequestsOfSubjects, share), all],
        };
        self.take(limits).map_err(|_| {
            let why = message!(
                "request.too-many-open",
                "too many requests are in progress on this controller; wait until some have ended"
            );
            ApiError::Custom(StatusCode::TOO_MANY_REQUESTS, ProblemType::InvalidRequest, why)
        })
    }

    /// Admits a watch. Watches never end by themselves, so they get only half of what requests may use.
    pub(super) fn watch(&self, party: &Party, subject: &str) -> Result<Permit, ApiError> {
        let per_tenant = self.connections / 8;
        let mut limits = vec![(Counter::WatchesOfCaller(subject.to_owned()), MAX_WATCHES_PER_CALLER)];
        if *party != Party::Operators {
            limits.push((Counter::Watches(party.clone()), per_tenant));
            limits.push((Counter::AllWatches, self.connections / 2));
        }
        self.take(limits).map_err(|full| {
            let cause = match full {
                Counter::WatchesOfCaller(_) => {
                    format!("you already have {MAX_WATCHES_PER_CALLER} watches on this controller")
                }
                Counter::AllWatches => "this controller has reached its limit of watches".to_owned(),
                _ => format!("your tenant already has {per_tenant} watches on this controller"),
            };
            let why = format!("{cause}; close some, or use one watch for several collections");
            ApiError::Custom(StatusCode::TOO_MANY_REQUESTS, ProblemType::ResourceConflict, why.into())
        })
    }

    /// Admits the export of a statement, which holds a page of records and a version of the state until it is read.
    pub(super) fn export(&self, party: &Party) -> Result<Permit, ApiError> {
        self.take(vec![(Counter::Exports(party.clone()), MAX_EXPORTS)]).map_err(|_| {
            let why = message!(
                "statement.too-many-exports",
                "{MAX_EXPORTS} exports of statements are already in progress on this controller; wait until one has ended"
            );
            ApiError::Custom(StatusCode::TOO_MANY_REQUESTS, ProblemType::InvalidRequest, why)
        })
    }
}

/// Returns the first tenant that a request names in its path, or, for a watch, in its query.
pub(super) fn addressed_tenant(uri: &Uri) -> Option<String> {
    let target = decode(uri.path_and_query()?.as_str(), false)?;
    let (_, rest) = target.split_once("/tenants/")?;
    rest.split(['/', '?', '&']).next().map(str::to_owned)
}

/// Keeps `permit` until the response has been sent or abandoned.
pub(super) fn hold_during(response: Response, permit: Permit) -> Response {
    response.map(|body| Body::new(Held { body, _permit: permit }))
}

struct Held {
    body: Body,
    _permit: Permit,
}

impl http_body::Body for Held {
    type Data = bytes::Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: std::pin::Pin<&mut Self>,
        context: &mut std::task::Context<'_>,
    ) -> std::task::Poll<Option<Result<http_body::Frame<bytes::Bytes>, axum::Error>>> {
        std::pin::Pin::new(&mut self.body).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> http_body::SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tenant(number: usize) -> Party {
        Party::Tenant(format!("t{number}"))
    }

    #[test]
    fn tenants_leave_a_reserve_for_operators_and_free_what_they_took() {
        let shares = Shares::new(64, 0);
        let fill =
            |party: &Party| Vec::from_iter(std::iter::from_fn(|| shares.request(party).ok()).take(100));
        let held = Vec::from_iter((0..5).map(|number| fill(&tenant(number))));
        assert_eq!(Vec::from_iter(held.iter().map(Vec::len)), [16, 16, 16, 8, 0]);
        assert_eq!(fill(&Party::Operators).len(), 100);
        drop(held);
        assert!(shares.counts.lock().is_empty());
    }

    #[test]
    fn callers_without_a_tenant_have_one_share_together() {
        let shares = Shares::new(64, 0);
        let parties = ["a", "b", "c", "d", "e"].map(|subject| Party::Subject(subject.into()));
        let held = parties.map(|party| Vec::from_iter(std::iter::from_fn(|| shares.request(&party).ok())));
        assert_eq!(held.each_ref().map(Vec::len), [4, 4, 4, 4, 0]);
    }

    #[test]
    fn watches_are_limited_by_caller_and_by_tenant() {
        let shares = Shares::new(4096, 0);
        let fill = |party: &Party, subject: &str| {
            Vec::from_iter(std::iter::from_fn(|| shares.watch(party, subject).ok()))
        };
        let held = ["a", "b", "c", "d"].map(|subject| fill(&tenant(1), subject));
        assert_eq!(held.each_ref().map(Vec::len), [200, 200, 112, 0]);
        assert_eq!(fill(&tenant(2), "e").len(), 200);
    }

    #[test]
    fn the_tenant_is_found_in_a_path_or_a_watch() {
        for target in [
            "/providers/p/v1/tenants/acme/images",
            "/a/tenants/acme?b",
            "/events?of=p%2Fv1%2Ftenants%2Facme&of=x",
        ] {
            assert_eq!(addressed_tenant(&target.parse().unwrap()).as_deref(), Some("acme"), "{target}");
        }
    }
}
