//! Random operation sequences on a repository, checked against an in-memory model.

use std::collections::BTreeMap;

use proptest::prelude::*;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};

use super::*;

#[derive(Debug, Clone)]
enum Event {
    /// Some chunks change, and the disk may grow.
    Write {
        chunk: usize,
        byte: u8,
        grow: usize,
    },
    Take,
    /// An interrupted backup.
    BreakOff,
    Delete {
        index: usize,
    },
    Sweep,
    /// A bit of a stored chunk flips.
    Flip {
        index: usize,
        at: usize,
    },
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        4 => (0..6_usize, any::<u8>(), 0..200_000_usize).prop_map(|(chunk, byte, grow)| Event::Write { chunk, byte, grow }),
        4 => Just(Event::Take),
        2 => Just(Event::BreakOff),
        1 => (0..4_usize).prop_map(|index| Event::Delete { index }),
        2 => Just(Event::Sweep),
        1 => (any::<usize>(), any::<usize>()).prop_map(|(index, at)| Event::Flip { index, at }),
    ]
}

/// Every remaining backup either restores unchanged, or is reported as broken by verification. Set `REMPART_SEED` to a number to try
/// other sequences.
#[test]
fn backups_restore_intact_or_are_reported_damaged() {
    let seed: u64 = std::env::var("REMPART_SEED").ok().and_then(|seed| seed.parse().ok()).unwrap_or(1);
    let mut bytes = [0; 32];
    bytes[..8].copy_from_slice(&seed.to_le_bytes());
    let random = TestRng::from_seed(RngAlgorithm::ChaCha, &bytes);
    let config = Config { cases: 12, failure_persistence: None, ..Config::default() };
    let lives = proptest::collection::vec(event(), 4..14);
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let outcome = TestRunner::new_with_rng(config, random).run(&lives, |events| {
        runtime.block_on(live(&events));
        Ok(())
    });
    outcome.unwrap_or_else(|error| panic!("REMPART_SEED={seed}: {error}"));
}

async fn live(events: &[Event]) {
    let dir = tempfile::tempdir().unwrap();
    let (store, owner) = (directory(dir.path()), Identity::generate().unwrap());
    let repository = repository(&store, &owner).await;
    let mut bytes = disk(2, 1000, 0);
    let mut model: BTreeMap<i64, Vec<u8>> = BTreeMap::new();
    for (moment, event) in (1_700_000_000_000..).zip(events) {
        match event {
            Event::Write { chunk, byte, grow } => {
                let at = chunk * CHUNK_BYTES % bytes.len();
                bytes[at] = *byte;
                bytes.resize(bytes.len() + grow, 0);
            }
            Event::Take => {
                take(&repository, &bytes, moment, model.keys().last().copied()).await;
                model.insert(moment, bytes.clone());
            }
            Event::BreakOff => {
                let broken = MemoryDisk { bytes: bytes.clone(), fails_at: Some(CHUNK_BYTES as u64) };
                let lineage = Lineage { generation: generation(moment), base: None };
                repository.take(head(bytes.len(), moment), Some(lineage), broken, None).await.unwrap_err();
            }
            Event::Delete { index } => {
                if let Some(doomed) = model.keys().nth(*index).copied() {
                    model.remove(&doomed);
                    repository
                        .collect(&retention(&Vec::from_iter(model.keys().copied()), &[doomed]))
                        .await
                        .unwrap();
                }
            }
            Event::Sweep => {
                _ = repository.collect(&retention(&Vec::from_iter(model.keys().copied()), &[])).await.unwrap()
            }
            Event::Flip { index, at } => {
                let chunks = chunks(dir.path());
                if !chunks.is_empty() {
                    let path = &chunks[index % chunks.len()];
                    let mut stored = std::fs::read(path).unwrap();
                    let at = at % stored.len();
                    stored[at] ^= 0x10;
                    std::fs::write(path, stored).unwrap();
                }
            }
        }
    }
    let ids: Vec<_> = model.keys().map(|moment| BackupId::Generation(generation(*moment))).collect();
    let found = rempart_backup_repository::restore::backups(&store).await.unwrap().backups;
    assert_eq!(ids, found.into_iter().map(|found| found.id).collect::<Vec<_>>());
    // Without the private key.
    let broken = repository.check(&ids).await.unwrap();
    for (id, expected) in ids.iter().zip(model.values()) {
        match restored(&store, &owner, id).await {
            Ok(found) => assert!(found == *expected && !broken.contains(id), "{id:?} changed"),
            Err(error) => assert!(broken.contains(id), "{id:?} was taken for good: {error}"),
        }
    }
    // The next backup repairs the damaged chunks that it shares.
    let outcome = take(&repository, &bytes, 1_800_000_000_000, model.keys().last().copied()).await;
    assert!(restored(&store, &owner, &outcome.id).await.unwrap() == bytes);
}
