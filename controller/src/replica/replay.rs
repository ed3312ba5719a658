//! Computes the state that a stopped controller would have after applying its whole log. Works in memory only and leaves its
//! Postgres unchanged, because some of those entries may never have been committed.

use std::collections::BTreeSet;
use std::io;
use std::ops::RangeInclusive;

use rempart_model::{Envelope, State};

use super::row::{audit_rows, usage_rows};
use super::{StartState, snapshot_codec};
use crate::raft::{LoggedEntry, Payload, Position, StoppedLog};
use crate::store::{AuditRow, UsageRow};

/// The result of replaying a stopped controller's log.
pub struct Replay {
    /// The state after every entry of the log.
    pub state: State,
    /// The term of the last entry.
    pub term: u64,
    /// The last index whose audit rows are in Postgres.
    pub applied: Option<u64>,
    /// Later entries whose audit rows are unavailable here, because a snapshot replaced them.
    pub missing: Option<RangeInclusive<u64>>,
    /// Audit rows of the replayed entries, which follow those.
    pub rows: Vec<AuditRow>,
    /// Usage records of the replayed entries.
    pub usage: Vec<UsageRow>,
    /// Ids of all controllers that took part.
    pub controllers: BTreeSet<u64>,
}

impl Replay {
    /// Applies the entries of `log`, if given, on top of `start`. Blocks.
    ///
    /// # Errors
    /// If the log does not continue where `start` ends, or this program cannot read it.
    pub fn run(start: StartState, log: Option<&StoppedLog>) -> io::Result<Replay> {
        let StartState { state, resume, .. } = start;
        let applied = resume.as_ref().map(Position::index);
        let mut replay = Replay {
            state,
            term: 0,
            applied,
            missing: None,
            rows: Vec::new(),
            usage: Vec::new(),
            controllers: BTreeSet::new(),
        };
        let mut next = replay.reached(resume.as_ref());
        let Some(log) = log else { return Ok(replay) };
        if let Some(applied) = applied {
            log.check_reaches(applied)?;
        }
        if let Some((position, mut content)) = log.snapshot_from(next)? {
            (replay.state, _) = snapshot_codec::read_at(&position, &mut content)?;
            replay.missing = Some(next..=position.index());
            next = replay.reached(Some(&position));
        }
        log.read_from(next, |entry| replay.take(entry))?;
        replay.state.core().version.check_known().map_err(io::Error::other)?;
        Ok(replay)
    }

    /// Records that State includes everything up to `position`. Returns the index of the next entry.
    fn reached(&mut self, position: Option<&Position>) -> u64 {
        let Some(position) = position else { return 0 };
        self.term = position.term();
        self.controllers.extend(position.members().addresses.keys());
        position.index() + 1
    }

    fn take(&mut self, entry: LoggedEntry<'_>) -> io::Result<()> {
        let index = entry.index;
        self.term = entry.term;
        match entry.payload {
            Payload::Blank => self.state.skip(index),
            Payload::Membership(members) => {
                self.controllers.extend(members.addresses.keys());
                self.state.skip(index);
            }
            Payload::Proposal(bytes) => {
                let envelope = Envelope::decode(bytes).map_err(io::Error::other)?;
                let applied = self.state.apply(index, &envelope);
                self.usage.extend(usage_rows(index, &applied));
                if !applied.repeated {
                    self.rows.extend(audit_rows(index, &envelope, &applied, &self.state));
                }
            }
        }
        Ok(())
    }
}
