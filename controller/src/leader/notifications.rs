//! Raises alerts and delivers notifications, for as long as this controller is the leader.
//!
//! The queues are in the replicated state (`rempart_model`, `notifications/queue.rs`). Each tenant has one delivery at a time, so a slow
//! webhook holds up no other tenant.

mod email;
mod limits;
mod schedule;
mod text;
mod webhook;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::StreamExt as _;
use futures_util::future::join;
use futures_util::stream::FuturesUnordered;
use parking_lot::Mutex;
use rempart_api::notification::{DeliveryState, Notification};
use rempart_model::{Command, EventType, NotificationCommand, NotificationStep, Object, Spec};
use tokio::time::{sleep, timeout};
use uuid::Uuid;

use super::pacing::pause_after;
use crate::pki::Sealer;
use crate::raft::Node;
use crate::replica::{Replica, now, propose_as_system};
pub(crate) use email::Mailer;
pub use email::{Sender, SmtpServer};
pub(crate) use limits::DeliveryLimits;
use schedule::Schedule;
use text::MessageText;
pub(crate) use webhook::WebhookClient;

const MAX_DELIVERIES: usize = 32;
const POLL_INTERVAL: Duration = Duration::from_millis(500);
const ALERT_INTERVAL: Duration = Duration::from_secs(5);
/// The time that a mail server or webhook has to accept a notification.
const SEND_TIMEOUT: Duration = Duration::from_secs(20);

/// A failed attempt. Tenants read the messages, so they say nothing about the operator's servers.
#[derive(Debug, thiserror::Error)]
enum DeliveryError {
    #[error("Your provider has not set up e-mail. Ask them to, or use a webhook.")]
    NoMailServer,
    #[error("The mail server has refused the address or the message with code {0}. Check the address.")]
    MailRefused(u16),
    #[error("Your provider's mail server is unavailable.")]
    MailUnavailable,
    #[error("The webhook cannot be reached: {0}.")]
    Unreachable(String),
    #[error("The webhook answered with status {0} instead of 2xx.")]
    Status(u16),
    #[error("The receiver did not answer in time.")]
    TooSlow,
    #[error("The channel's settings cannot be used. Create it again.")]
    InvalidChannel,
}

fn attempt_counter(outcome: &'static str) -> metrics::Counter {
    metrics::counter!("rempart_notification_attempts_total", "outcome" => outcome)
}

pub(crate) struct Notifier {
    pub(crate) node: Node,
    pub(crate) replica: Replica,
    pub(crate) sealer: Arc<Sealer>,
    /// The client of the operator's mail server, if there is one.
    pub(crate) mailer: Option<Mailer>,
    pub(crate) webhooks: WebhookClient,
    pub(crate) limits: Mutex<DeliveryLimits>,
    /// The base URL of the web console.
    pub(crate) public_url: String,
}

impl Notifier {
    /// Runs until this controller stops.
    pub(crate) async fn run(self) {
        // Prometheus would not see the first failure as an increase if the series began with it.
        for outcome in ["delivered", "failed"] {
            attempt_counter(outcome).increment(0);
        }
        self.node.while_leading(|| join(self.raise_alerts(), self.deliver_all())).await;
    }

    async fn raise_alerts(&self) {
        loop {
            let began = Instant::now();
            let commands = self.replica.state().alert_changes(now());
            let pause = pause_after(began.elapsed(), ALERT_INTERVAL);
            for NotificationCommand { channel, step } in commands {
                self.record(channel, step).await;
            }
            sleep(pause).await;
        }
    }

    async fn deliver_all(&self) {
        let (mut running, mut busy_tenants) = (FuturesUnordered::new(), BTreeSet::new());
        let mut schedule = Schedule::default();
        loop {
            let began = Instant::now();
            for (channel, notification) in schedule.due(&self.replica.state(), now()) {
                let tenant = channel.urn.tenant().to_owned();
                if running.len() < MAX_DELIVERIES
                    && !busy_tenants.contains(&tenant)
                    && self.limits.lock().admit(channel, notification, Instant::now())
                {
                    busy_tenants.insert(tenant.clone());
                    let (uid, id, attempts) = (channel.uid, notification.id.clone(), notification.attempts);
                    running.push(async move {
                        self.attempt(uid, id, attempts).await;
                        // The published state must show the result before the tenant's queue is read again.
                        sleep(POLL_INTERVAL).await;
                        tenant
                    });
                }
            }
            tokio::select! {
                Some(tenant) = running.next() => drop(busy_tenants.take(&tenant)),
                () = sleep(pause_after(began.elapsed(), POLL_INTERVAL)) => {}
            }
        }
    }

    /// Records an attempt, sends the notification, and records the result.
    async fn attempt(&self, uid: Uuid, id: String, attempts: u32) -> Option<()> {
        self.record(uid, NotificationStep::Attempt { id: id.clone(), attempts }).await?;
        // Events may have joined the notification since it was read, so its content is taken from after that entry.
        let pending = |channel: &Object| {
            channel
                .notifications()
                .iter()
                .find(|one| one.id == id && one.delivery == DeliveryState::Pending)
                .cloned()
        };
        let mut states = self.replica.watch();
        let is_recorded = |state: &Arc<rempart_model::State>| {
            state.by_uid(uid).and_then(|channel| pending(channel)).is_none_or(|one| one.attempts > attempts)
        };
        let channel = states.wait_for(is_recorded).await.ok()?.by_uid(uid)?.clone();
        let notification = pending(&channel)?;
        let result = timeout(SEND_TIMEOUT, Box::pin(self.send(&channel, &notification))).await;
        let result = result.unwrap_or(Err(DeliveryError::TooSlow));
        let outcome = if result.is_ok() { "delivered" } else { "failed" };
        attempt_counter(outcome).increment(1);
        let step = match result {
            Ok(()) => NotificationStep::Delivered { id },
            Err(error) => {
                tracing::info!(channel = %channel.urn, %error, "failed to deliver a notification");
                let is_permanent =
                    matches!(error, DeliveryError::MailRefused(500..) | DeliveryError::InvalidChannel);
                NotificationStep::Failed { id, error: error.to_string(), is_permanent }
            }
        };
        self.record(uid, step).await
    }

    async fn send(&self, channel: &Object, notification: &Notification) -> Result<(), DeliveryError> {
        let opened = self.sealer.open(channel).map_err(|_| DeliveryError::InvalidChannel)?;
        let (Spec::NotificationChannel(spec), Some(event)) =
            (&opened.spec, EventType::named(&notification.event_type))
        else {
            return Err(DeliveryError::InvalidChannel);
        };
        let text = MessageText {
            channel: &channel.urn,
            event,
            notification,
            language: spec.language.unwrap_or_default(),
            public_url: &self.public_url,
        };
        match (&spec.email, &spec.url, &spec.signing_secret) {
            (Some(address), ..) => {
                let code =
                    (event == EventType::Confirmation).then(|| self.sealer.confirmation_code(channel.uid));
                let mailer = self.mailer.as_ref().ok_or(DeliveryError::NoMailServer)?;
                mailer.send(address, &notification.id, text.subject(), text.email_body(code.as_deref())).await
            }
            (None, Some(url), Some(secret)) => self.webhooks.send(url, secret, &text).await,
            _ => Err(DeliveryError::InvalidChannel),
        }
    }

    /// Proposes a step; `None` if it is lost or refused. The queue then makes the leader try again.
    async fn record(&self, channel: Uuid, step: NotificationStep) -> Option<()> {
        let command = Command::Notification(Box::new(NotificationCommand { channel, step }));
        let outcome = propose_as_system(&self.node, command).await;
        let outcome =
            outcome.inspect_err(|error| tracing::warn!(%error, "failed to record a notification")).ok()?;
        outcome.is_ok().then_some(())
    }
}
