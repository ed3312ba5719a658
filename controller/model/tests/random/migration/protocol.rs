//! The agents' migration protocol (`agent/src/migration/step.rs`), for the hosts of the random tests and of the simulator.

use std::collections::{BTreeMap, BTreeSet};

use rempart_model::{
    DesiredMigration, DesiredObject, InventoryKind, MigrationEvent, MigrationOrder, MigrationReport, State,
};
use uuid::Uuid;

/// A host's part in a migration, as the controllers send it.
#[derive(Debug, Clone)]
pub(crate) struct MigrationOffer {
    uid: Uuid,
    /// `None` once the controllers no longer list the migration.
    order: Option<MigrationOrder>,
    is_source: bool,
    peer: String,
    /// Each member's uid and kind, and its epoch on this host.
    members: Vec<(Uuid, InventoryKind, u64)>,
    /// The power generation of a guest that moves live.
    live: Option<u64>,
    /// The desired state of the members on a target that is to receive them.
    pub(crate) incoming: Vec<DesiredObject>,
    /// Whether this copy is not needed, because the members were deleted or the source is fenced. Only the checks use it.
    is_abandoned: bool,
}

/// Returns the migrations that the controllers send to `host`.
pub(crate) fn offers(state: &State, host: &str) -> Vec<MigrationOffer> {
    let offer = |DesiredMigration { uid, order, is_source, detail, .. }: DesiredMigration<'_>| {
        let progress = &detail.progress;
        let objects = || detail.members.iter().filter_map(|member| state.by_uid(member.uid));
        let members = detail.members.iter().map(|member| {
            (member.uid, member.kind, if is_source { member.source_epoch } else { member.target_epoch })
        });
        let incoming = objects().filter(|_| order == MigrationOrder::Receive);
        MigrationOffer {
            uid,
            order: Some(order),
            is_source,
            peer: if is_source { &progress.target } else { &progress.source }.clone(),
            members: members.collect(),
            live: progress.live.then_some(detail.power_generation),
            incoming: incoming.filter_map(|object| state.desired_on_target(object)).collect(),
            is_abandoned: match is_source {
                true => objects().all(|object| object.is_deleting()),
                false => state.by_uid(detail.subject()).is_none() || detail.source_fenced,
            },
        }
    };
    state.desired_migrations(host).map(offer).collect()
}

/// A host's progress in a migration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Progress {
    Pending,
    /// Source: whether its preflight check has passed. A restart of the agent, or a new order, makes it `Pending` again.
    Checked(bool),
    Sending,
    Aborted,
    HandedOver,
    Accepted,
    Refused,
    TakenOver,
    Arrived,
    Discarded,
}

/// A host's durable records of its migrations.
#[derive(Debug, Default, Clone)]
pub(crate) struct MigrationRecords {
    records: BTreeMap<Uuid, (MigrationOffer, Progress)>,
    /// The migrations in which this host has ever proven its copy as the target.
    arrived: BTreeSet<Uuid>,
}

impl MigrationRecords {
    /// Makes `offers` the listed migrations. One that is no longer listed keeps its record.
    pub(crate) fn accept(&mut self, offers: &[MigrationOffer]) {
        self.records.values_mut().for_each(|(offer, _)| offer.order = None);
        for offer in offers {
            let progress = self.progress(offer.uid).unwrap_or(Progress::Pending);
            self.records.insert(offer.uid, (offer.clone(), progress));
        }
        for (offer, progress) in self.records.values_mut() {
            if matches!(progress, Progress::Checked(_)) && offer.order != Some(MigrationOrder::Preflight) {
                *progress = Progress::Pending;
            }
        }
    }

    /// Returns whether ordinary steps and reports must leave an object with this epoch alone.
    pub(crate) fn holds(&self, uid: Uuid, epoch: u64) -> bool {
        self.holders(uid, epoch).next().is_some()
    }

    /// Like [`Self::holds`], but ignores a source that has sent nothing. If its migration ends after the order for a preflight check,
    /// it aborts by itself, which releases the object.
    #[allow(dead_code)] // the simulator shares this file, and does not call it
    pub(crate) fn holds_indefinitely(&self, uid: Uuid, epoch: u64) -> bool {
        self.holders(uid, epoch).any(|(offer, progress)| !offer.is_source || *progress != Progress::Pending)
    }

    fn holders(&self, uid: Uuid, epoch: u64) -> impl Iterator<Item = &(MigrationOffer, Progress)> {
        self.records.values().filter(move |(offer, progress)| {
            !matches!(progress, Progress::Aborted | Progress::TakenOver | Progress::Arrived)
                && offer.order != Some(MigrationOrder::Preflight)
                && offer.members.iter().any(|(member, _, held)| *member == uid && epoch <= *held)
        })
    }

    /// Aborts the transfers that a restart of the agent interrupts.
    pub(crate) fn interrupt(&mut self) {
        for (_, progress) in self.records.values_mut() {
            match progress {
                Progress::Sending => *progress = Progress::Aborted,
                Progress::Checked(_) => *progress = Progress::Pending,
                _ => {}
            }
        }
    }

    pub(crate) fn reports(&self) -> Vec<MigrationReport> {
        let report = |(offer, progress): &(MigrationOffer, Progress)| {
            let event = match progress {
                Progress::Pending => return None,
                Progress::Checked(true) => MigrationEvent::PreflightPassed,
                Progress::Checked(false) => MigrationEvent::Refused("it cannot connect".into()),
                Progress::Sending => MigrationEvent::Sending(1, 2),
                Progress::Aborted => MigrationEvent::Aborted("the transfer failed".into()),
                Progress::HandedOver => MigrationEvent::HandedOver,
                Progress::Accepted => MigrationEvent::Ready("192.0.2.1:7090".into()),
                Progress::Refused => MigrationEvent::Refused("it cannot prepare".into()),
                Progress::TakenOver => MigrationEvent::TakenOver,
                Progress::Arrived => MigrationEvent::Arrived,
                Progress::Discarded => MigrationEvent::Discarded,
            };
            offer.order.map(|_| MigrationReport { uid: offer.uid, event })
        };
        self.records.values().filter_map(report).collect()
    }

    /// Returns the uid and the other host of each migration.
    pub(crate) fn peers(&self) -> Vec<(Uuid, String)> {
        self.records.values().map(|(offer, _)| (offer.uid, offer.peer.clone())).collect()
    }

    fn progress(&self, uid: Uuid) -> Option<Progress> {
        self.records.get(&uid).map(|(_, progress)| *progress)
    }

    fn record(&mut self, uid: Uuid, new: Progress) {
        self.records.entry(uid).and_modify(|(_, progress)| *progress = new);
    }
}

/// The parts of a simulated host that a migration uses.
pub(crate) trait MigratingHost {
    fn records(&mut self) -> &mut MigrationRecords;
    /// Returns the epoch of an object's desired state, if the host has one.
    fn epoch(&self, uid: Uuid) -> Option<u64>;
    /// Returns whether the host has the volume or guest.
    fn has_copy(&self, uid: Uuid) -> bool;
    fn is_running(&self, uid: Uuid) -> bool;
    fn store_volume(&mut self, uid: Uuid);
    fn kill_guest(&mut self, uid: Uuid);
    /// Runs a guest that has arrived, under this power generation.
    fn resume_guest(&mut self, uid: Uuid, power_generation: u64);
    /// Deletes the host's copy of an object, and its desired state.
    fn discard(&mut self, uid: Uuid);
}

/// The state of the connection between the two hosts during one step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PeerLink {
    Working,
    /// It breaks right after the handover, so that the target hears of it only from the controllers.
    BreaksLate,
    /// Preparation and transfer fail.
    Broken,
}

/// Takes the next step of migration `uid` on `host`, and returns the event to count.
///
/// # Errors
/// The host was told to delete its copy although the other host's is not proven.
pub(crate) fn step<H: MigratingHost>(
    host: &mut H,
    peer: &mut H,
    uid: Uuid,
    link: PeerLink,
) -> Result<Option<&'static str>, String> {
    use MigrationOrder::{Discard, Preflight, Receive, Send, TakeOver};
    let Some((offer, progress)) = host.records().records.get(&uid).cloned() else { return Ok(None) };
    let guest = offer.members.first().map(|(member, ..)| *member).unwrap_or_default();
    let can_send = link != PeerLink::Broken
        && host.is_running(guest) == offer.live.is_some()
        && peer.records().progress(uid) == Some(Progress::Accepted);
    let (next, event) = match (progress, offer.order) {
        (Progress::Pending, Some(Preflight)) => {
            (Progress::Checked(link != PeerLink::Broken), "preflight check")
        }
        (Progress::Pending, Some(Send)) if can_send => (Progress::Sending, "transfer begun"),
        (Progress::Sending, Some(Send)) if can_send => {
            for (member, kind, _) in &offer.members {
                if *kind == InventoryKind::Volume && host.has_copy(*member) {
                    peer.store_volume(*member);
                }
            }
            host.kill_guest(guest);
            if link == PeerLink::Working {
                take_over(peer, &offer);
                peer.records().record(uid, Progress::TakenOver);
            }
            (Progress::HandedOver, if offer.live.is_some() { "live handover" } else { "cold handover" })
        }
        (Progress::Pending | Progress::Sending, _) if offer.is_source => {
            (Progress::Aborted, "transfer aborted")
        }
        (Progress::Pending, Some(Receive)) => {
            let has_earlier_copy = offer.members.iter().any(|(member, ..)| host.has_copy(*member));
            match has_earlier_copy || link == PeerLink::Broken {
                true => (Progress::Refused, "migration refused by its target"),
                false => (Progress::Accepted, "target prepared"),
            }
        }
        (Progress::Pending | Progress::Accepted, Some(TakeOver)) => {
            take_over(host, &offer);
            (Progress::TakenOver, "handover heard from the controllers")
        }
        (Progress::TakenOver, Some(_)) => {
            host.records().arrived.insert(uid);
            (Progress::Arrived, "copy proven")
        }
        (
            Progress::HandedOver | Progress::Pending | Progress::Accepted | Progress::Refused,
            Some(Discard),
        ) => {
            let is_proven = match offer.is_source {
                true => peer.records().arrived.contains(&uid),
                false => {
                    !matches!(peer.records().progress(uid), Some(Progress::Sending | Progress::HandedOver))
                }
            };
            if !is_proven && !offer.is_abandoned {
                return Err(format!(
                    "migration {uid} deletes a copy before the one on {} is proven",
                    offer.peer
                ));
            }
            discard(host, &offer);
            (Progress::Discarded, "copy discarded")
        }
        (_, None) => {
            // A host that was revoked gets no order to discard. An operator removes its stale copy as an orphan.
            if matches!(
                progress,
                Progress::HandedOver | Progress::Pending | Progress::Accepted | Progress::Refused
            ) {
                discard(host, &offer);
            }
            host.records().records.remove(&uid);
            return Ok(None);
        }
        _ => return Ok(None),
    };
    host.records().record(uid, next);
    Ok(Some(event))
}

fn take_over(target: &mut impl MigratingHost, offer: &MigrationOffer) {
    if let Some(((guest, ..), power_generation)) = offer.members.first().zip(offer.live) {
        target.resume_guest(*guest, power_generation);
    }
}

/// Deletes the copies of the members that have not been placed on the host again since.
fn discard(host: &mut impl MigratingHost, offer: &MigrationOffer) {
    for (member, _, epoch) in &offer.members {
        if host.epoch(*member).is_none_or(|current| current <= *epoch) {
            host.discard(*member);
        }
    }
}
