//! Compares coalesced writes with writes applied one by one.

use std::collections::BTreeMap;

use uuid::Uuid;

use super::super::rows::{FullState, Write};
use super::super::testing::{audit, full_state, row, uid};
use super::CoalescedWrites;

/// A model of the tables that coalescing can affect.
#[derive(Clone, Debug, Default, PartialEq)]
struct Tables {
    resources: BTreeMap<Uuid, String>,
    answers: BTreeMap<Uuid, (u64, String)>,
    audit: Vec<i64>,
}

impl Tables {
    fn write(&mut self, write: &Write) {
        match write {
            Write::PutResource(row) => {
                self.resources.insert(row.uid, row.body.clone());
            }
            Write::DeleteResource(uid) => {
                self.resources.remove(uid);
            }
            Write::PutAnswer { request_id, log_index, answer } => {
                self.answers.insert(*request_id, (*log_index, answer.clone()));
            }
            Write::DropAnswersUpTo { log_index } => self.answers.retain(|_, (index, _)| *index > *log_index),
            Write::Audit(row) => self.audit.push(row.log_index),
            Write::Replace(full_state) => self.replace(full_state),
            Write::AuditGap { .. } | Write::Usage(_) => {}
        }
    }

    fn replace(&mut self, full_state: &FullState) {
        self.resources = full_state.0.resources().map(|row| (row.uid, row.body)).collect();
        self.answers = full_state.0.answers().map(|(id, index, answer)| (id, (index, answer))).collect();
    }

    /// Applies the writes in the same order as `commit`.
    fn write_coalesced(&mut self, writes: &CoalescedWrites<'_>) {
        if let Some(full_state) = writes.replace {
            self.replace(full_state);
        }
        if let Some(up_to) = writes.drop_answers_up_to {
            self.answers.retain(|_, (index, _)| *index > up_to);
        }
        writes.deleted().for_each(|uid| drop(self.resources.remove(&uid)));
        writes.put().for_each(|row| drop(self.resources.insert(row.uid, row.body.clone())));
        for (id, index, answer) in &writes.answers {
            self.answers.insert(*id, (*index, (*answer).to_owned()));
        }
        self.audit.extend(writes.audit.iter().map(|row| row.log_index));
    }
}

/// A small random number generator (xorshift), so that a seed reproduces a failure.
struct Rng(u64);

impl Rng {
    fn roll(&mut self, sides: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0 % sides
    }
}

fn random_write(rng: &mut Rng, log_index: u64) -> Write {
    let name = format!("vm-{}", rng.roll(5));
    match rng.roll(40) {
        0 => Write::Replace(full_state(vec![row("vm-0", "of another"), row("vm-4", "of another")])),
        1..=12 => Write::DeleteResource(uid(&name)),
        13..=24 => Write::PutResource(row(&name, &format!("{log_index}"))),
        25..=30 => Write::PutAnswer {
            request_id: Uuid::from_u128(log_index.into()),
            log_index,
            answer: format!("{log_index}"),
        },
        31..=34 => Write::DropAnswersUpTo { log_index: log_index.saturating_sub(rng.roll(12)) },
        _ => Write::Audit(audit(log_index.cast_signed(), 0)),
    }
}

#[test]
fn coalesced_writes_equal_sequential_writes() {
    for seed in 1..=500 {
        let mut rng = Rng(seed);
        let (mut plain, mut coalesced) = (Tables::default(), Tables::default());
        let mut log_index = 0;
        for _ in 0..4 {
            let writes: Vec<Write> = (0..rng.roll(30))
                .map(|_| {
                    log_index += 1;
                    random_write(&mut rng, log_index)
                })
                .collect();
            writes.iter().for_each(|write| plain.write(write));
            coalesced.write_coalesced(&CoalescedWrites::of(&writes));
            assert_eq!(coalesced, plain, "seed {seed}: {writes:#?}");
        }
    }
}

#[test]
fn row_is_written_once_however_often_it_changed() {
    let mut writes: Vec<Write> = (0..100).map(|n| Write::PutResource(row("one", &n.to_string()))).collect();
    writes.push(Write::PutResource(row("two", "2")));
    writes.push(Write::DeleteResource(uid("two")));
    let end = CoalescedWrites::of(&writes);
    assert_eq!(end.put().map(|row| row.body.as_str()).collect::<Vec<_>>(), ["99"]);
    assert_eq!(end.deleted().collect::<Vec<_>>(), [uid("two")]);
}

#[test]
fn writes_before_a_replace_are_dropped() {
    let writes = [
        Write::PutResource(row("old", "1")),
        Write::DropAnswersUpTo { log_index: 9 },
        Write::Replace(full_state(vec![row("whole", "2")])),
        Write::DeleteResource(uid("whole")),
        Write::PutResource(row("new", "3")),
    ];
    let end = CoalescedWrites::of(&writes);
    assert!(end.replace.is_some());
    assert_eq!(end.drop_answers_up_to, None);
    assert_eq!(end.deleted().collect::<Vec<_>>(), [uid("whole")]);
    assert_eq!(end.put().map(|row| row.urn.name()).collect::<Vec<_>>(), ["new"]);
}
