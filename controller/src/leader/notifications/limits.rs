//! Rate limits on deliveries, so that no tenant can flood a third party or harm the reputation of the operator's mail server.
//!
//! A notification past a limit waits, and collects further events meanwhile. The counts are in the leader's memory.

use std::time::{Duration, Instant};

use rempart_api::notification::Notification;
use rempart_model::{EventType, Object, Spec};

use crate::rate_limit::RateLimiter;

const HOUR: Duration = Duration::from_secs(3600);

pub(crate) struct DeliveryLimits {
    /// The e-mails of each tenant.
    emails: RateLimiter,
    /// The confirmation codes for each address, whose owner may not have asked for any.
    codes: RateLimiter,
    /// The webhook requests of each tenant.
    webhooks: RateLimiter,
}

impl DeliveryLimits {
    pub(crate) fn new(emails_per_hour: u32) -> DeliveryLimits {
        DeliveryLimits {
            emails: RateLimiter::new(emails_per_hour, HOUR / emails_per_hour),
            codes: RateLimiter::new(5, HOUR),
            webhooks: RateLimiter::new(100, HOUR / 600),
        }
    }

    /// Counts an attempt, unless it has to wait.
    pub(super) fn admit(&mut self, channel: &Object, notification: &Notification, now: Instant) -> bool {
        let address =
            if let Spec::NotificationChannel(spec) = &channel.spec { spec.email.as_deref() } else { None };
        // A repeated attempt is not another message for the address.
        let is_code = notification.event_type == EventType::Confirmation.name() && notification.attempts == 0;
        match address {
            Some(address) => self.admit_email(channel.urn.tenant(), is_code.then_some(address), now),
            None => self.webhooks.acquire(channel.urn.tenant(), now).is_ok(),
        }
    }

    fn admit_email(&mut self, tenant: &str, code_for: Option<&str>, now: Instant) -> bool {
        self.emails.wait(tenant, now).is_zero()
            && code_for.is_none_or(|address| self.codes.acquire(&mailbox(address), now).is_ok())
            && self.emails.acquire(tenant, now).is_ok()
    }
}

/// Returns an address without the case and the `+tag` that lead to the same mailbox.
fn mailbox(address: &str) -> String {
    let (local, domain) = address.split_once('@').unwrap_or_default();
    format!("{}@{domain}", local.split('+').next().unwrap_or_default()).to_ascii_lowercase()
}

#[test]
fn emails_are_limited_for_each_tenant_and_codes_for_each_mailbox() {
    let (mut limits, start) = (DeliveryLimits::new(10), Instant::now());
    let mut admitted = |tenant, code_for, after| {
        (0..100).filter(|_| limits.admit_email(tenant, code_for, start + after)).count()
    };
    assert_eq!(admitted("a", Some("x@example.eu"), Duration::ZERO), 5);
    assert_eq!(admitted("b", Some("X+1@example.eu"), Duration::ZERO), 0);
    assert_eq!(admitted("a", None, Duration::ZERO), 5);
    assert_eq!(admitted("b", None, Duration::ZERO), 10);
    assert_eq!(admitted("a", None, HOUR / 2), 5);
}
