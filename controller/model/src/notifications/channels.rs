//! Rules and workflows of notification channels.
//!
//! Invariant: an e-mail address gets nothing but its confirmation code until someone has entered that.

use rempart_api::notification::{
    ConfirmAddress, DeliveryState, NotificationChannelSpec, SECRET_PREFIX, SendTest,
};
use rempart_api::{Kind, Urn};

use crate::core::command::BatchStep;
use crate::core::explanation::Explanation;
use crate::core::object::{ChannelDetail, Detail, EventType, Object};
use crate::core::planner::{Plan, Planner};
use crate::core::refusal::{Faults as _, FieldError, Refusal};
use crate::core::spec::secret::check_stored;
use crate::core::spec::{Admission, Admitted, Spec, SpecRules, StatusFields, check_count, without};
use crate::core::state::State;
use crate::core::state::permissions::VerbSet;
use crate::core::tx::Tx;

/// The limit on a tenant's channels, each of which is written for each event.
const MAX_CHANNELS: usize = 10;

/// Returns whether `text` is a plain ASCII address, which cannot add a header or a recipient to a message.
fn is_address(text: &str) -> bool {
    let has_only = |part: &str, signs: &str| {
        let is_legal = |sign: char| sign.is_ascii_alphanumeric() || signs.contains(sign);
        part.split('.').all(|atom| !atom.is_empty() && atom.chars().all(is_legal))
    };
    text.split_once('@').is_some_and(|(local, domain)| {
        let is_short = local.len() <= 64 && text.len() <= 254;
        is_short && has_only(local, "#&'*+-/=?^_{}~") && domain.contains('.') && has_only(domain, "-")
    })
}

fn is_webhook_url(text: &str) -> bool {
    let rest = text.strip_prefix("https://").or_else(|| text.strip_prefix("http://"));
    let authority = rest.and_then(|rest| rest.split(['/', '?', '#']).next());
    authority.is_some_and(|authority| !authority.is_empty() && !authority.contains(['@', '\\']))
        && text.len() <= 2000
        && text.bytes().all(|byte| byte.is_ascii_graphic())
}

/// Returns whether `text` has the form of a signing secret. Base64 needs 32 to 88 characters for 24 to 64 bytes.
fn is_signing_secret(text: &str) -> bool {
    text.strip_prefix(SECRET_PREFIX).is_some_and(|key| {
        let digits = key.trim_end_matches('=');
        (32..=86).contains(&digits.len())
            && key.len() == digits.len().next_multiple_of(4)
            && digits.len() % 4 != 1
            && digits.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'+' | b'/'))
    })
}

impl SpecRules for NotificationChannelSpec {
    without!(zone, usage, meters, status, dependents);

    fn check(&self, _state: &State, faults: &mut Vec<FieldError>) {
        match (&self.email, &self.url) {
            (Some(address), None) if !is_address(address) => faults.add(
                "/spec/email",
                message!("channel.invalid-address", "must be one e-mail address without a name or accents, such as ops@example.eu"),
            ),
            (None, Some(url)) if !is_webhook_url(url) => faults.add(
                "/spec/url",
                message!("channel.invalid-url", "must be a URL such as https://example.eu/hook, of at most 2000 characters and without a user or spaces"),
            ),
            (Some(_), Some(_)) | (None, None) => faults.add(
                "/spec/url",
                message!("channel.one-destination", "a channel needs either a URL or an e-mail address; create one channel for each"),
            ),
            _ => {}
        }
        if self.url.is_some() != self.signing_secret.is_some() {
            let why =
                message!("channel.secret-with-url", "is required for a webhook, and only for a webhook");
            faults.add("/spec/signingSecret", why);
        }
        if let Some(secret) = &self.signing_secret {
            check_stored(faults, "/spec/signingSecret", &secret.0);
        }
        if let Some(topics) = &self.topics {
            check_count(faults, "/spec/topics", topics.len(), 1, 16);
        }
    }

    fn check_clear_secrets(&self, faults: &mut Vec<FieldError>) {
        if self.signing_secret.as_ref().is_some_and(|secret| !is_signing_secret(&secret.0)) {
            let why = message!(
                "channel.invalid-secret",
                "must be whsec_ followed by 24 to 64 random bytes in base64, such as the output of `openssl rand -base64 32`"
            );
            faults.add("/spec/signingSecret", why);
        }
    }

    fn new_detail(&self) -> Detail {
        Detail::Channel(Box::new(ChannelDetail {
            confirmed: self.email.is_none(),
            ..ChannelDetail::default()
        }))
    }

    fn admit(&self, tx: &mut Tx, mut object: Object, put: Admission<'_, Self>) -> Admitted {
        let (uid, tenant) = (object.uid, object.urn.tenant());
        if put.old.is_none() && tx.state.of_tenant(Kind::NotificationChannel, tenant).count() >= MAX_CHANNELS
        {
            return Err(Refusal::conflict(message!(
                "channel.too-many",
                "a tenant can have at most {MAX_CHANNELS} notification channels; delete one first"
            )));
        }
        if let Detail::Channel(detail) = &mut object.detail {
            match put.old {
                None if !detail.confirmed => detail.enqueue(uid, EventType::Confirmation, None, tx.now),
                // The new destination probably works, so its notifications need not wait for the rest of their back-off.
                Some(old) if (&old.url, &old.signing_secret) != (&self.url, &self.signing_secret) => {
                    detail.retry_at(tx.now)
                }
                _ => {}
            }
        }
        Ok(put.activate(tx, object))
    }

    fn own_status(&self, object: &Object, fields: &mut StatusFields) {
        let Detail::Channel(detail) = &object.detail else { return };
        fields.set("confirmed", detail.confirmed);
        fields.set("notifications", Vec::from_iter(detail.notifications.iter().rev()));
    }

    fn explain(&self, _state: &State, object: &Object) -> Option<Explanation> {
        let Detail::Channel(detail) = &object.detail else { return None };
        let latest = detail
            .notifications
            .iter()
            .rfind(|one| one.error.is_some() || one.delivery == DeliveryState::Delivered);
        if let Some(error) = latest.and_then(|latest| latest.error.as_ref()) {
            let why = message!("channel.failing", "The last notification was not delivered. {error}");
            return Some(Explanation::shared("DeliveryFailed", why));
        }
        let why = message!(
            "channel.unconfirmed",
            "The address gets no notifications until you confirm it with the code from its first message."
        );
        (!detail.confirmed).then(|| Explanation::shared("AwaitingConfirmation", why))
    }
}

impl Plan<ConfirmAddress, NotificationChannelSpec> for Planner<'_> {
    fn plan(&mut self, urn: &Urn, request: &ConfirmAddress) -> Result<(), Refusal> {
        self.authorise(urn, VerbSet::PUT, "change")?;
        let channel = self.existing(urn)?;
        if matches!(&channel.spec, Spec::NotificationChannel(spec) if spec.email.is_none()) {
            return Err(Refusal::conflict(message!(
                "channel.webhook-confirmed",
                "a webhook needs no confirmation"
            )));
        }
        if matches!(&channel.detail, Detail::Channel(detail) if detail.confirmed) {
            return Ok(());
        }
        if !self.context.secrets.is_confirmation_code(channel.uid, &request.code) {
            let why = message!(
                "channel.wrong-code",
                "is not the code that was sent for this channel; copy it from the latest e-mail"
            );
            return Err(Refusal::invalid_at("/code", why));
        }
        self.change(BatchStep::ConfirmAddress(urn.clone()), VerbSet::PUT, "change")
    }
}

impl Plan<SendTest, NotificationChannelSpec> for Planner<'_> {
    fn plan(&mut self, urn: &Urn, _request: &SendTest) -> Result<(), Refusal> {
        self.change(BatchStep::SendTest(urn.clone()), VerbSet::PUT, "change")
    }
}

impl Tx {
    pub(crate) fn confirm_address(&mut self, urn: &Urn) -> Result<(), Refusal> {
        self.change_channel(self.expect(urn)?.uid, |detail, _| detail.confirmed = true);
        Ok(())
    }

    pub(crate) fn send_test(&mut self, urn: &Urn) -> Result<(), Refusal> {
        let uid = self.expect(urn)?.uid;
        self.change_channel(uid, |detail, now| {
            detail.enqueue(
                uid,
                if detail.confirmed { EventType::Test } else { EventType::Confirmation },
                None,
                now,
            );
        });
        Ok(())
    }
}
