//! The queue of a channel.
//!
//! ```text
//!   event ──> pending ── Attempt ──> the leader sends ──> Delivered, or Failed and pending again
//! ```
//!
//! Invariants: an attempt is in the log before anything is sent, so the limit on attempts holds across leaders, and a leader that dies
//! while sending causes a duplicate, never a loss. The content of a notification never changes after its first attempt.

use std::sync::Arc;

use rempart_api::notification::{AffectedResource, DeliveryState, Notification, Topic};
use rempart_api::{Kind, Timestamp, Urn};
use uuid::Uuid;

use crate::core::answer::{Answer, Outcome};
use crate::core::command::{NotificationCommand, NotificationStep};
use crate::core::object::{ChannelDetail, Detail, EventType, Object};
use crate::core::refusal::Refusal;
use crate::core::spec::Spec;
use crate::core::state::State;
use crate::core::tx::Tx;

/// The seconds from the start of each attempt to the next. After the last, they are the time for recording its result.
const BACK_OFF_SECONDS: [i64; 10] = [5, 30, 120, 600, 1800, 3600, 7200, 21_600, 43_200, 60];
/// The time for which a notification collects further events, so that the failover of a host is one message.
const COLLECTING_MS: i64 = 5000;
const MAX_RESOURCES: usize = 50;
const MAX_PENDING: usize = 20;
const MAX_ENDED: usize = 50;
/// The resources that an ended notification keeps. The whole channel is stored again for each change.
const RESOURCES_IN_HISTORY: usize = 5;

const OVERFLOW: &str = "It was dropped because too many notifications were waiting.";
const UNKNOWN_RESULT: &str = "The result of the last attempt is unknown.";

/// Returns `urn` as the subject of a notification.
pub(crate) fn affected(urn: &Urn, detail: Option<String>) -> AffectedResource {
    AffectedResource { reference: urn.to_string(), detail }
}

fn is_pending(notification: &Notification) -> bool {
    notification.delivery == DeliveryState::Pending
}

fn after(now: Timestamp, ms: i64) -> Option<Timestamp> {
    Some(Timestamp::from_unix_ms(now.unix_ms() + ms))
}

fn end(notification: &mut Notification, delivery: DeliveryState, error: Option<&str>) {
    (notification.delivery, notification.next_attempt_at) = (delivery, None);
    notification.error = error.map(str::to_owned);
    notification.resources.truncate(RESOURCES_IN_HISTORY);
}

impl ChannelDetail {
    /// Adds an event to a notification of its type that has not been attempted yet, or else to a new one.
    pub(super) fn enqueue(
        &mut self,
        channel: Uuid,
        event: EventType,
        resource: Option<&AffectedResource>,
        now: Timestamp,
    ) {
        let is_open = |one: &Notification| {
            one.event_type == event.name()
                && is_pending(one)
                && one.attempts == 0
                && one.resources.len() < MAX_RESOURCES
        };
        let position = self.notifications.iter().position(is_open).unwrap_or_else(|| {
            self.count += 1;
            let mut new = Notification::default();
            // The time keeps ids unique after a restore, which takes the count back.
            new.id = format!("{}-{}-{}", channel.simple(), now.unix_ms(), self.count);
            (new.event_type, new.at) = (event.name().to_owned(), now);
            new.next_attempt_at = after(now, event.topic().map_or(0, |_| COLLECTING_MS));
            self.notifications.push(new);
            self.notifications.len() - 1
        });
        let open = &mut self.notifications[position];
        if let Some(resource) = resource.filter(|resource| !open.resources.contains(resource)) {
            open.resources.push(resource.clone());
            open.resource_count += 1;
        }
        let mut pending = self.notifications.iter_mut().rev().filter(|one| is_pending(one));
        if let Some(oldest) = pending.nth(MAX_PENDING) {
            end(oldest, DeliveryState::Failed, Some(OVERFLOW));
        }
        self.trim_history();
    }

    fn trim_history(&mut self) {
        let mut excess =
            self.notifications.iter().filter(|one| !is_pending(one)).count().saturating_sub(MAX_ENDED);
        self.notifications.retain(|one| {
            let is_dropped = excess > 0 && !is_pending(one);
            excess -= usize::from(is_dropped);
            !is_dropped
        });
    }

    /// Makes the notifications whose attempts have failed due at `now`.
    pub(super) fn retry_at(&mut self, now: Timestamp) {
        let failing = self.notifications.iter_mut().filter(|one| is_pending(one) && one.error.is_some());
        failing.for_each(|one| one.next_attempt_at = Some(now));
    }

    /// Carries out a step; `None` if its notification has progressed since the leader read it.
    fn advance(&mut self, channel: Uuid, step: &NotificationStep, now: Timestamp) -> Option<()> {
        match step {
            NotificationStep::Alerts { raised, cleared } => {
                cleared.iter().for_each(|key| _ = self.alerts.remove(key));
                for (key, resources) in raised {
                    if self.alerts.insert(*key) {
                        resources
                            .iter()
                            .for_each(|resource| self.enqueue(channel, key.0, Some(resource), now));
                    }
                }
            }
            NotificationStep::Attempt { id, attempts } => {
                let notification = self.pending_mut(id).filter(|one| one.attempts == *attempts)?;
                match BACK_OFF_SECONDS.get(*attempts as usize) {
                    Some(seconds) => {
                        notification.attempts += 1;
                        notification.next_attempt_at = after(now, seconds * 1000);
                    }
                    None => end(notification, DeliveryState::Failed, Some(UNKNOWN_RESULT)),
                }
            }
            NotificationStep::Delivered { id } => end(self.pending_mut(id)?, DeliveryState::Delivered, None),
            NotificationStep::Failed { id, error, is_permanent } => {
                let notification = self.pending_mut(id)?;
                notification.error = Some(error.clone());
                if *is_permanent || notification.attempts as usize >= BACK_OFF_SECONDS.len() {
                    end(notification, DeliveryState::Failed, Some(error));
                }
            }
        }
        self.trim_history();
        Some(())
    }

    fn pending_mut(&mut self, id: &str) -> Option<&mut Notification> {
        self.notifications.iter_mut().find(|one| one.id == id && is_pending(one))
    }
}

impl Object {
    /// Returns the queue and the history of a notification channel, oldest first; nothing for other kinds.
    pub fn notifications(&self) -> &[Notification] {
        if let Detail::Channel(detail) = &self.detail { &detail.notifications } else { &[] }
    }

    /// Returns whether this is a confirmed channel that subscribes to the topic of `event`.
    pub(crate) fn subscribes_to(&self, event: EventType) -> bool {
        let (Spec::NotificationChannel(spec), Detail::Channel(detail)) = (&self.spec, &self.detail) else {
            return false;
        };
        let is_chosen = |topic: Topic| spec.topics.as_ref().is_none_or(|topics| topics.contains(&topic));
        detail.confirmed && event.topic().is_some_and(is_chosen)
    }
}

impl State {
    /// Returns the notifications whose next attempt is due at `now`, with their channels, the longest waiting first.
    pub fn due_notifications(&self, now: Timestamp) -> Vec<(&Arc<Object>, &Notification)> {
        let channels = self.of_kind(Kind::NotificationChannel).filter(|_| self.read_only().is_none());
        let all = channels.flat_map(|channel| channel.notifications().iter().map(move |one| (channel, one)));
        let mut due = Vec::from_iter(all.filter(|(_, one)| one.next_attempt_at.is_some_and(|at| at <= now)));
        due.sort_by_key(|(_, one)| one.next_attempt_at);
        due
    }
}

impl Tx {
    /// Queues an event on the channels of `tenant` that subscribe to it.
    pub(crate) fn notify(&mut self, tenant: &str, event: EventType, resource: &AffectedResource) {
        let channels = self.state.of_tenant(Kind::NotificationChannel, tenant);
        let subscribers = channels.filter(|channel| channel.subscribes_to(event)).map(|channel| channel.uid);
        for uid in Vec::from_iter(subscribers) {
            self.change_channel(uid, |detail, now| detail.enqueue(uid, event, Some(resource), now));
        }
    }

    /// Queues an event about a resource for its own tenant.
    pub(crate) fn notify_of(&mut self, event: EventType, urn: &Urn) {
        self.notify(urn.tenant(), event, &affected(urn, None));
    }

    pub(super) fn change_channel(&mut self, uid: Uuid, change: impl FnOnce(&mut ChannelDetail, Timestamp)) {
        self.change_object(uid, |tx, channel| {
            if let Detail::Channel(detail) = &mut channel.detail {
                change(detail, tx.now);
            }
        });
    }

    pub(crate) fn update_channel(&mut self, command: &NotificationCommand) -> Outcome {
        let mut result = None;
        self.change_channel(command.channel, |detail, now| {
            result = detail.advance(command.channel, &command.step, now)
        });
        result
            .map(|()| Answer::Done)
            .ok_or_else(|| Refusal::conflict("the channel or its notification has changed"))
    }
}
