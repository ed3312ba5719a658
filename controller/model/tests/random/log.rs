//! The log, the resulting `State`, and the invariants that are checked after each entry.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rempart_api::action::InstanceAction;
use rempart_api::{Kind, Phase, Timestamp, Urn};
use rempart_model::{
    Answer, ApplyResult, Command, CoreState, DesiredInstance, DesiredObject, DesiredVolume, ENVELOPE_FORMAT,
    Envelope, HostAction, Object, ObjectChange, Outcome, PowerAction, RecordedAnswer, State, ViewOptions,
    view, view_context,
};
use uuid::Uuid;

use crate::changes::AppliedEntry;
use crate::metering::UsageTotals;
use crate::{failover, hosts};

/// Views are compared only once in this many entries, because rendering all of them is expensive.
const VIEW_CHECK_INTERVAL: usize = 16;

/// Checks that views can be cached: an unchanged object with unchanged circumstances renders the same view.
fn check_views(before: &State, after: &State) {
    for operator in [false, true] {
        let show = ViewOptions {
            public_url: "http://api",
            providers: &[],
            verb: "GET",
            operator,
            verdicts: None,
            reader: None,
        };
        let same =
            |object: &&Arc<Object>| before.get(&object.urn).is_some_and(|old| Arc::ptr_eq(old, object));
        for object in after.objects().filter(same) {
            if view_context(before, object, show) == view_context(after, object, show) {
                assert_eq!(view(before, object, show), view(after, object, show));
            }
        }
    }
}

/// A consumer of changes, like the one that writes Postgres: it never looks into the State.
#[derive(Clone, Default)]
struct Projection {
    objects: BTreeMap<Urn, Arc<Object>>,
    answers: BTreeMap<u64, (Uuid, RecordedAnswer)>,
}

impl Projection {
    fn take(&mut self, index: u64, request_id: Uuid, applied: &ApplyResult) {
        for change in &applied.changes {
            let before = match &change.after {
                Some(after) => self.objects.insert(change.urn.clone(), after.clone()),
                None => self.objects.remove(&change.urn),
            };
            assert_eq!(before, change.before, "{}: before", change.urn);
        }
        if let Some(recorded) = &applied.recorded {
            self.answers.insert(index, (request_id, recorded.clone()));
        }
        if let Some(dropped) = applied.dropped_answers_to {
            self.answers.retain(|index, _| *index > dropped);
        }
    }
}

/// The parts of a `State` that Postgres stores, as text.
#[derive(Clone)]
struct Snapshot {
    entries: usize,
    core: String,
    index: u64,
    objects: Vec<String>,
    answers: Vec<(Uuid, u64, String)>,
}

/// An encoded entry, or `None` for an entry without a command.
type Entry = Option<Vec<u8>>;

/// A log with its state, which checks the invariants as entries are applied.
#[derive(Default, Clone)]
pub(crate) struct Log {
    pub(crate) state: State,
    /// The initial state: empty, or restored from a backup.
    base: State,
    entries: Vec<Entry>,
    outcomes: Vec<String>,
    projection: Projection,
    usage: UsageTotals,
    desired: BTreeMap<Uuid, DesiredObject>,
    snapshot: Option<Snapshot>,
    accepted: BTreeMap<&'static str, usize>,
    clock: i64,
    /// One-time tokens that were used.
    used: BTreeSet<Uuid>,
    /// The images whose capture a recovery has ended.
    pub(crate) failed_captures: BTreeSet<Uuid>,
}

impl Log {
    /// Returns the time on the proposer's clock.
    pub(crate) fn now(&self) -> Timestamp {
        Timestamp::from_unix_ms(1_800_000_000_000 + self.clock)
    }

    fn next_index(&self) -> u64 {
        self.base.applied_index() + self.entries.len() as u64 + 1
    }

    /// Discards the log and continues from the restored `state`.
    pub(crate) fn restart_from(&mut self, state: State) {
        self.entries.clear();
        self.outcomes.clear();
        self.snapshot = None;
        let objects = state.objects().map(|object| (object.urn.clone(), object.clone())).collect();
        let answers = state.answers().map(|(id, index, recorded)| (index, (id, recorded.clone()))).collect();
        self.projection = Projection { objects, answers };
        self.usage = UsageTotals::of(&state);
        (self.base, self.state) = (state.clone(), state);
        self.check_desired_changes();
    }

    /// Wraps a command in an entry that is timestamped `later` milliseconds after the previous one. `later` may be negative.
    pub(crate) fn envelope(&mut self, later: i64, command: Command) -> Envelope {
        self.clock += later;
        Envelope {
            format: ENVELOPE_FORMAT,
            request_id: Uuid::from_u128(u128::from(self.next_index()) << 64),
            actor: "alice".into(),
            trace: None,
            address: None,
            time: self.now(),
            command,
        }
    }

    /// Moves the clock forwards or backwards.
    pub(crate) fn pass(&mut self, milliseconds: i64) {
        self.clock += milliseconds;
    }

    /// Returns the entry `back` positions before the last, to be proposed again.
    pub(crate) fn earlier(&self, distance: usize) -> Option<Envelope> {
        let position = self.entries.len().checked_sub(distance + 1)?;
        self.entries[position].as_ref().and_then(|bytes| Envelope::decode(bytes).ok())
    }

    /// Appends an entry without a command.
    pub(crate) fn skip(&mut self) {
        let index = self.next_index();
        self.entries.push(None);
        self.outcomes.push(String::new());
        self.state.skip(index);
    }

    /// Applies an entry and checks all invariants.
    pub(crate) fn apply(&mut self, envelope: &Envelope) -> Outcome {
        let bytes = envelope.encode();
        let before: Vec<Arc<Object>> = self.state.objects().cloned().collect();
        let state_before = self.state.clone();
        let admitted = self.state.admit(envelope);
        let index = self.next_index();
        let (applied, answered) = step(&mut self.state, index, &bytes);
        crate::transcript::record_entry(&self.state, &applied);
        self.entries.push(Some(bytes));
        self.outcomes.push(answered);
        assert_eq!(admitted, applied.outcome, "admission and apply returned different outcomes");
        // This is the most expensive check. Without changes, only the rollback of a batch is likely to damage an index.
        if !applied.changes.is_empty() || matches!(envelope.command, Command::Batch(_)) || crate::is_soak() {
            self.state.check();
        }
        if applied.outcome.is_err() || applied.repeated {
            assert!(applied.changes.is_empty());
            assert!(self.state.objects().zip(&before).all(|(after, before)| Arc::ptr_eq(after, before)));
            assert_eq!(self.state.objects().count(), before.len());
            // Any entry can move the clock, and thereby record a jump.
            let (clock, metered) = (self.state.core().clock, self.state.core().metered.clone());
            assert_eq!(*self.state.core(), CoreState { clock, metered, ..state_before.core().clone() });
        }
        if matches!(envelope.command, Command::Batch(_)) && !applied.repeated {
            // The leader plans a refused batch again, under the same request id.
            assert_eq!(applied.recorded.is_some(), applied.outcome.is_ok(), "the recorded answer of a batch");
        }
        self.check_tokens(envelope, &applied);
        // These commands record objects that already exist on a host, regardless of its capacity.
        if !matches!(envelope.command, Command::Compare(_) | Command::Adopt(_)) {
            let is_evacuation = matches!(envelope.command, Command::Failover(_));
            hosts::check_placements(&state_before, &self.state, &applied.changes, is_evacuation);
        }
        hosts::check_features(&self.state);
        self.usage.check(&state_before, &self.state, &applied.usage);
        self.projection.take(index, envelope.request_id, &applied);
        assert!(
            self.state.objects().eq(self.projection.objects.values()),
            "the reported changes do not match the state"
        );
        let (command, changes) = (&envelope.command, &applied.changes);
        let events = AppliedEntry { command, before: &state_before, after: &self.state, changes }.check();
        events.into_iter().for_each(|event| self.note(event));
        self.check_desired(&applied.changes);
        if self.entries.len().is_multiple_of(VIEW_CHECK_INTERVAL) {
            check_views(&state_before, &self.state);
        }
        self.count(envelope, &applied);
        applied.outcome
    }

    /// Checks that a token is accepted only once, for any purpose and across restarts.
    fn check_tokens(&mut self, envelope: &Envelope, applied: &ApplyResult) {
        let token = match &envelope.command {
            Command::Enrol(enrol) => &enrol.token,
            Command::Redeem(redeem) => &redeem.token,
            _ => return,
        };
        if applied.outcome.is_ok() && !applied.repeated {
            assert!(token.expires_at > self.state.core().clock, "an expired token was taken");
            assert!(self.used.insert(token.id), "a token worked twice");
        } else if !applied.repeated && self.used.contains(&token.id) {
            self.note("used token refused");
        }
    }

    /// Checks that every change of desired state appears in `changes`, because the code that drives hosts sees nothing else.
    fn check_desired(&mut self, changes: &[ObjectChange]) {
        let now = self.desired_now();
        let is_notified = |uid: &Uuid| {
            changes
                .iter()
                .any(|change| [&change.before, &change.after].into_iter().flatten().any(|it| it.uid == *uid))
                || changes
                    .iter()
                    .flat_map(|change| self.state.instances_affected_by_backup(change))
                    .any(|it| it.uid == *uid)
        };
        for uid in now.keys().chain(self.desired.keys()) {
            let (before, after) = (self.desired.get(uid), now.get(uid));
            assert!(before == after || is_notified(uid), "{uid} is desired differently, in silence");
            // Hosts get no desired state while a restored cluster compares their inventories.
            if let (Some(before), Some(after), None) = (before, after, self.state.read_only()) {
                let (raised, same) = compared(before, after);
                assert!(
                    raised || same,
                    "{uid}: other work under the same generation: {before:#?} {after:#?}"
                );
            }
        }
        self.desired = now;
    }

    fn desired_now(&self) -> BTreeMap<Uuid, DesiredObject> {
        let desired = |object: &Arc<Object>| {
            let mut desired = self.state.desired(object)?;
            if let DesiredObject::Volume(volume) = &mut desired {
                // The entry of a snapshot that is to be removed changes as its other volumes finish, which is no work for the host.
                volume.snapshots.retain(|snapshot| snapshot.present);
            }
            Some((object.uid, desired))
        };
        self.state.objects().filter_map(desired).collect()
    }

    fn check_desired_changes(&mut self) {
        self.state.check();
        self.desired = self.desired_now();
    }

    fn count(&mut self, envelope: &Envelope, applied: &ApplyResult) {
        let mut note = |label| *self.accepted.entry(label).or_default() += 1;
        match (&applied.outcome, &envelope.command) {
            _ if applied.repeated => note("repeated"),
            (Err(refusal), _) => {
                note("refused");
                refusal.code.into_iter().for_each(|code| note(code.name()));
                for (fragment, label) in REFUSALS {
                    if refusal.detail.contains(fragment) {
                        note(label);
                    }
                }
            }
            (Ok(Answer::Put { created: false, .. }), Command::Create(put)) => {
                panic!("{} was there, and was to be created only", put.urn)
            }
            (Ok(Answer::Put { .. }), Command::Create(_)) => note("created only"),
            (Ok(Answer::Put { created, object }), _) => match (created, object.urn.kind()) {
                (true, Kind::Instance) => note("put created instance"),
                (false, Kind::Instance) => note("put updated instance"),
                (true, _) => note("put created"),
                (false, _) => note("put updated"),
            },
            (Ok(_), Command::Found(_)) => note("found"),
            (Ok(_), Command::Put(_) | Command::Create(_)) => {}
            (Ok(_), Command::Failover(command)) => note(failover::event(&command.step, &applied.changes)),
            (Ok(_), Command::Delete(delete)) if delete.urn.kind() == Kind::Host => note("host removed"),
            (Ok(_), Command::Delete(_)) => note("delete"),
            (Ok(_), Command::Power(power)) => note(match power.action {
                PowerAction::Start => "start",
                PowerAction::Stop => "stop",
                PowerAction::Restart => "restart",
            }),
            (Ok(_), Command::Instance(command)) => note(match command.action {
                InstanceAction::Resize(_) => "resized",
                _ => "wanted",
            }),
            (Ok(_), Command::Migration(_)) => note("migration"),
            (Ok(_), Command::Batch(_)) => note("batch"),
            (
                Ok(_),
                Command::Fill(_)
                | Command::Model(_)
                | Command::Download(_)
                | Command::User(_)
                | Command::Session(_)
                | Command::Member(_)
                | Command::Access(_)
                | Command::Billing(_)
                | Command::Notification(_)
                | Command::ObjectStorage(_)
                | Command::WorkspaceKey(_)
                | Command::Recovery(_)
                | Command::Schedule(_)
                | Command::Audit(_),
            ) => note("fill"),
            (Ok(_), Command::Revert(_)) => note("revert"),
            (Ok(_), Command::Unlock(_)) => note("unlock"),
            (Ok(_), Command::Backup(_)) => note("backup"),
            (Ok(_), Command::Place(_)) => note("place"),
            (Ok(_), Command::HostSeen(_)) => note("host seen"),
            (Ok(_), Command::HostUnreachable(_)) => note("host unreachable"),
            (Ok(_), Command::HostAddresses(_)) => note("host addresses"),
            (Ok(_), Command::Enrol(_)) => note("enrol"),
            (Ok(_), Command::Redeem(_)) => note("redeem"),
            (Ok(_), Command::Capture(_)) => note("capture"),
            (Ok(_), Command::Host(command)) => note(match command.action {
                HostAction::Fence => "confirmed off",
                HostAction::Recover => "recovery requested",
                _ => "host action",
            }),
            (Ok(_), Command::WindDown(_)) => note("wind down"),
            (Ok(_), Command::Replica(_)) => note("replica"),
            (Ok(_), Command::Upgrade(_)) => note("upgrade"),
            (Ok(_), Command::Digest(_)) => note("digest"),
            (Ok(_), Command::Orphan(_)) => note("leftover ordered"),
            (Ok(_), Command::Release(_)) => note("released"),
            (Ok(_), Command::Compare(_)) => note("compared"),
            (Ok(_), Command::Resume(_)) => note("resumed"),
            (Ok(_), Command::Adopt(_)) => note("adopted"),
            (Ok(_), Command::Expire(expire)) => {
                for change in &applied.changes {
                    let after = change.after.as_ref().map(|after| after.status.state);
                    let failed = after == Some(Phase::Error)
                        && change.before.as_ref().is_some_and(|before| before.status.state != Phase::Error);
                    note(if failed { "expired and failed" } else { "expired and told" });
                }
                if applied.changes.len() < expire.objects.len() {
                    note("expired too late");
                }
            }
            (Ok(_), Command::Report(_)) if applied.changes.is_empty() => note("report that was dropped"),
            (Ok(_), Command::Network(_)) => note("network policy or uplink"),
            (Ok(_), Command::Report(_)) => note("report that changed something"),
        }
        for change in &applied.changes {
            crate::migration::event(change).into_iter().for_each(&mut note);
            match (&change.before, &change.after) {
                (Some(before), None) if before.is_deleting() => note("gone after its deletion"),
                (Some(before), Some(after))
                    if before.status.state == Phase::Error && after.status.state == Phase::Active =>
                {
                    note("failed and healed");
                }
                (Some(before), Some(after)) if before.overdue.is_some() && after.overdue.is_none() => {
                    note("overdue no more");
                }
                _ => {}
            }
        }
    }

    /// Counts an event outside the log for the coverage check.
    pub(crate) fn note(&mut self, label: &'static str) {
        *self.accepted.entry(label).or_default() += 1;
    }

    /// Returns the event counts so far, by kind.
    pub(crate) fn accepted(&self) -> impl Iterator<Item = (&'static str, usize)> + '_ {
        self.accepted.iter().map(|(label, count)| (*label, *count))
    }

    /// Saves the data that Postgres would hold now.
    pub(crate) fn take_snapshot(&mut self) {
        let objects = self.projection.objects.values();
        let answers = self.projection.answers.iter();
        self.snapshot = Some(Snapshot {
            entries: self.entries.len(),
            core: json(self.state.core()),
            index: self.state.applied_index(),
            objects: objects.map(|object| json(&**object)).collect(),
            answers: answers.map(|(index, (id, recorded))| (*id, *index, json(recorded))).collect(),
        });
    }

    /// Checks that replaying the log on another replica gives the same bytes and the same answers.
    pub(crate) fn check_replay(&self) {
        self.check_from(self.base.clone(), 0);
    }

    /// Checks that a replica reaches the same state by loading the Postgres snapshot and applying the rest of the log.
    pub(crate) fn check_restore(&self) {
        let Some(snapshot) = &self.snapshot else { return };
        let objects: Vec<Object> = snapshot.objects.iter().map(|text| parsed(text)).collect();
        let answers: Vec<(Uuid, u64, RecordedAnswer)> =
            snapshot.answers.iter().map(|(id, index, text)| (*id, *index, parsed(text))).collect();
        let state = State::load(parsed(&snapshot.core), snapshot.index, objects, answers);
        state.check();
        self.check_from(state, snapshot.entries);
    }

    fn check_from(&self, mut state: State, position: usize) {
        for (entry, expected) in self.entries.iter().zip(&self.outcomes).skip(position) {
            let index = state.applied_index() + 1;
            match entry {
                None => state.skip(index),
                Some(bytes) => assert_eq!(step(&mut state, index, bytes).1, *expected, "entry {index}"),
            }
        }
        state.check();
        assert_eq!(rows(&state), rows(&self.state));
    }
}

/// Refusals to count for the coverage check, identified by a part of their message.
const REFUSALS: [(&str, &str); 10] = [
    ("already exists and was not changed", "not created again"),
    ("; empty the zone first", "zone held"),
    ("quota exceeded", "quota reached"),
    ("in use; release one", "subnet exhausted"),
    ("no public", "pool exhausted"),
    ("is used by", "held by a user"),
    ("still contains", "held by a child"),
    (" is in use by ", "address taken"),
    ("overlaps with", "blocks overlap"),
    ("is attached to", "attached elsewhere"),
];

/// Returns whether an object's generation or epoch was raised, and whether the host's work is unchanged. The comparison ignores power (which
/// has its own generation), fields used only for logs, adoption or after a boot, and volumes that are being deleted.
fn compared(before: &DesiredObject, after: &DesiredObject) -> (bool, bool) {
    match (before, after) {
        (DesiredObject::Volume(before), DesiredObject::Volume(after)) => {
            let DesiredVolume { generation, request_id, ref origin, .. } = *before;
            let work = DesiredVolume { generation, request_id, origin: origin.clone(), ..after.clone() };
            (after.generation > generation || after.epoch > before.epoch, work == *before || !after.present)
        }
        (DesiredObject::Instance(before), DesiredObject::Instance(after)) => {
            let DesiredInstance { generation, request_id, ref origin, ref power, fails_over, .. } = **before;
            let (origin, power) = (origin.clone(), power.clone());
            let work =
                DesiredInstance { generation, request_id, origin, power, fails_over, ..(**after).clone() };
            (after.generation > generation || after.epoch > before.epoch, work == **before)
        }
        _ => (false, false),
    }
}

fn step(state: &mut State, index: u64, bytes: &[u8]) -> (ApplyResult, String) {
    let envelope = Envelope::decode(bytes).unwrap();
    assert_eq!(envelope.encode(), bytes);
    let applied = state.apply(index, &envelope);
    let text = format!("{applied:?}");
    (applied, text)
}

fn rows(state: &State) -> Vec<String> {
    std::iter::once(json(state.core())).chain(state.objects().map(|object| json(&**object))).collect()
}

fn json(value: &impl serde::Serialize) -> String {
    serde_json::to_string(value).unwrap()
}

fn parsed<T: serde::de::DeserializeOwned>(text: &str) -> T {
    serde_json::from_str(text).unwrap()
}
