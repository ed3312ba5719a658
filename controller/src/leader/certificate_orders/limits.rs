//! Keeps the cloud's orders within the rate limits of Let's Encrypt, and shares them among tenants.
//!
//! The counts are in the leader's memory, where they outlast a certificate that is deleted and created again. A new leader starts
//! afresh, but still follows the back-off that each certificate has in the log.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use rempart_api::Urn;
use uuid::Uuid;

use crate::rate_limit::RateLimiter;

const MINUTE: Duration = Duration::from_secs(60);

pub(super) struct OrderLimits {
    cloud: RateLimiter,
    tenants: RateLimiter,
    /// The failed validations of each tenant's names, in the short and in the long term.
    failures: [RateLimiter; 2],
    /// The first uses of workspaces' own accounts, by tenant.
    new_accounts: RateLimiter,
    used_accounts: BTreeSet<Uuid>,
    paused_until: Option<Instant>,
}

impl Default for OrderLimits {
    fn default() -> OrderLimits {
        OrderLimits {
            // An account may place 300 orders at once, and then one every 36 seconds. Some attempts take two.
            cloud: RateLimiter::new(250, Duration::from_secs(45)),
            tenants: RateLimiter::new(50, 3 * MINUTE),
            // A name may fail five times an hour. It is paused after about a thousand failures beyond one a day.
            failures: [RateLimiter::new(4, 15 * MINUTE), RateLimiter::new(100, 24 * 60 * MINUTE)],
            // An address may register ten accounts in three hours.
            new_accounts: RateLimiter::new(4, 60 * MINUTE),
            used_accounts: BTreeSet::new(),
            paused_until: None,
        }
    }
}

impl OrderLimits {
    /// Counts an order, unless it has to wait.
    pub(super) fn admit(&mut self, certificate: &Urn, names: &BTreeSet<String>, now: Instant) -> bool {
        let tenant = certificate.tenant();
        let wait = self.cloud.wait("", now)
            + self.tenants.wait(tenant, now)
            + self.wait_after_failures(certificate, names, now);
        let is_admitted = wait.is_zero() && self.paused_until <= Some(now);
        if is_admitted {
            self.cloud.spend("", now);
            self.tenants.spend(tenant, now);
        }
        is_admitted
    }

    /// Counts the first use of a workspace's own account, unless the tenant has to wait.
    pub(super) fn admit_account(&mut self, certificate: &Urn, account: Uuid, now: Instant) -> bool {
        if self.new_accounts.wait(certificate.tenant(), now).is_zero() && self.used_accounts.insert(account) {
            self.new_accounts.spend(certificate.tenant(), now);
        }
        self.used_accounts.contains(&account)
    }

    /// Counts the failed validations of `names`, and returns the time until they may be tried again.
    pub(super) fn count_failures(&mut self, certificate: &Urn, names: &[String], now: Instant) -> Duration {
        for key in keys(certificate, names) {
            self.failures.iter_mut().for_each(|limit| limit.spend(&key, now));
        }
        self.wait_after_failures(certificate, names, now)
    }

    /// Admits no order before `end`.
    pub(super) fn pause_until(&mut self, end: Instant) {
        self.paused_until = self.paused_until.max(Some(end));
    }

    fn wait_after_failures<'a>(
        &self,
        certificate: &Urn,
        names: impl IntoIterator<Item = &'a String>,
        now: Instant,
    ) -> Duration {
        let waits = keys(certificate, names)
            .flat_map(|key| self.failures.each_ref().map(|limit| limit.wait(&key, now)));
        waits.max().unwrap_or_default()
    }
}

fn keys<'a>(certificate: &Urn, names: impl IntoIterator<Item = &'a String>) -> impl Iterator<Item = String> {
    names.into_iter().map(|name| format!("{}/{name}", certificate.tenant()))
}

#[cfg(test)]
mod tests;
