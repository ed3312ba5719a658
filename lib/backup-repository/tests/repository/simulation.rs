//! Simulates backups and garbage collection: the controllers' real state machine and the real repository, against a faulty S3 server.
//!
//! Leader changes are modelled by their effects: a task from any earlier state may run at any time and repeatedly, and its report may be
//! late or lost. After each step, every stored backup must be complete, even if all delayed deletes arrived now.
//!
//! `REMPART_BACKUP_SEEDS` sets the number of seeds, and `REMPART_SEED` the first.

use std::collections::BTreeMap;

use proptest::prelude::Rng as _;
use proptest::test_runner::{RngAlgorithm, TestRng};
use rempart_api::Kind;
use rempart_model::{BackupEvent, BackupTask, StoredGeneration, backup_task, backups_of, base_of, retention};

use super::control_plane::{ControlPlane, urn};
use super::faulty::{Faults, FaultyS3};
use super::*;

const STEPS: usize = 60;

/// A planted bug, which breaks one premise of the safety argument.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Bug {
    /// The collector finds the live backups by listing.
    TrustsListings,
    /// The collector disregards backups that are being written, or that start after its task was issued.
    IgnoresWriters,
    /// A backup reuses the chunks of a deleted one.
    ReusesDeletedChunks,
}

#[derive(Clone)]
enum Task {
    Store(rempart_model::BackupGeneration, Option<Generation>),
    Remove(Uuid, Retention),
}

struct Simulation {
    bug: Option<Bug>,
    rng: TestRng,
    plane: ControlPlane,
    s3: FaultyS3,
    owner: Identity,
    repository: Repository,
    /// The byte that fills each chunk of the volume. There are few values, so deleted content comes back.
    content: [u8; 2],
    snapshots: BTreeMap<Uuid, [u8; 2]>,
    /// Every task that a leader has issued.
    tasks: Vec<Task>,
    late_reports: Vec<(Uuid, BackupEvent)>,
    last_deleted: Option<Generation>,
}

fn in_repository(generation: rempart_model::BackupGeneration) -> Generation {
    Generation { started_unix_ms: generation.started_at.unix_ms(), backup: generation.backup }
}

fn bytes_of([first, last]: [u8; 2]) -> Vec<u8> {
    [vec![first; CHUNK_BYTES], vec![last; 100]].concat()
}

impl Simulation {
    async fn new(seed: u64, bug: Option<Bug>) -> Simulation {
        let (s3, owner) = (FaultyS3::start().await, Identity::from_bytes([7; 32]));
        Simulation {
            bug,
            rng: TestRng::from_seed(RngAlgorithm::ChaCha, &seed.to_le_bytes().repeat(4)),
            plane: ControlPlane::new(),
            repository: repository(&s3.store, &owner).await,
            s3,
            owner,
            content: [1, 1],
            snapshots: BTreeMap::new(),
            tasks: Vec::new(),
            late_reports: Vec::new(),
            last_deleted: None,
        }
    }

    fn roll(&mut self, below: usize) -> usize {
        usize::try_from(self.rng.next_u32()).unwrap() % below
    }

    /// Returns the tasks that a leader would hand out now.
    fn open_tasks(&self) -> Vec<Task> {
        let state = &self.plane.state;
        let tasks = backups_of(state, &urn(Kind::Backup, ""), &[VOLUME]).filter_map(|(object, backup)| {
            match backup_task(state, object)?.0 {
                BackupTask::Check => None,
                BackupTask::Store => {
                    let base =
                        base_of(state, &backup.first).and_then(|base| base.generation).map(in_repository);
                    let deleted = self.last_deleted.filter(|_| self.bug == Some(Bug::ReusesDeletedChunks));
                    Some(Task::Store(backup.generation?, deleted.or(base)))
                }
                BackupTask::Remove => {
                    let classes = retention(state, &object.urn, backup, VOLUME);
                    let [live, protected, doomed] = [classes.live, classes.protected, classes.garbage]
                        .map(|all| all.into_iter().map(in_repository).collect());
                    let mut retention =
                        Retention { live, protected, doomed, horizon_unix_ms: classes.horizon.unix_ms() };
                    match self.bug {
                        Some(Bug::TrustsListings) => retention.live.clear(),
                        Some(Bug::IgnoresWriters) => {
                            (retention.protected, retention.horizon_unix_ms) = (vec![], i64::MAX)
                        }
                        _ => {}
                    }
                    Some(Task::Remove(object.uid, retention))
                }
            }
        });
        tasks.collect()
    }

    async fn run(&self, task: &Task) -> Option<(Uuid, BackupEvent)> {
        match task {
            Task::Store(generation, base) => {
                let disk = MemoryDisk { bytes: bytes_of(self.snapshots[&generation.backup]), fails_at: None };
                let lineage = Lineage { generation: in_repository(*generation), base: *base };
                let outcome =
                    self.repository.take(head(disk.bytes.len(), 1), Some(lineage), disk, None).await.ok()?;
                let (bytes, found_damage) = (outcome.new_bytes, outcome.found_damage);
                let stored = StoredGeneration {
                    generation: *generation,
                    bytes,
                    sizes_gb: vec![1],
                    found_damage,
                    reads: Vec::new(),
                };
                Some((generation.backup, BackupEvent::StoredGeneration(stored)))
            }
            Task::Remove(uid, retention) => {
                self.repository.collect(retention).await.ok().map(|_| (*uid, BackupEvent::Removed))
            }
        }
    }

    async fn step(&mut self) {
        let backups = backups_of(&self.plane.state, &urn(Kind::Backup, ""), &[VOLUME]);
        let backups = backups.filter(|(object, _)| !object.is_deleting());
        let backups: Vec<_> =
            backups.map(|(object, backup)| (object.urn.clone(), backup.generation)).collect();
        let open = self.open_tasks();
        self.tasks.extend(open.iter().cloned());
        let task = match self.roll(12) {
            0..3 if backups.len() < 4 => {
                let (chunk, byte) = (self.roll(2), self.roll(3));
                self.content[chunk] = u8::try_from(byte).unwrap();
                self.snapshots.insert(self.plane.create_backup(), self.content);
                return;
            }
            0..5 if !backups.is_empty() => {
                let (urn, generation) = backups[self.roll(backups.len())].clone();
                self.last_deleted = generation.map(in_repository);
                return self.plane.delete(urn);
            }
            5 => {
                self.s3.bucket().release();
                return self.late_reports.drain(..).for_each(|(uid, event)| self.plane.report(uid, event));
            }
            6..10 if !open.is_empty() => open[self.roll(open.len())].clone(),
            _ if !self.tasks.is_empty() => {
                let any = self.roll(self.tasks.len());
                self.tasks[any].clone()
            }
            _ => return,
        };
        let [stale, delayed, errors] =
            [[0, 50, 100], [0, 50, 100], [0, 0, 20]].map(|percent| percent[self.roll(3)]);
        let seed = self.rng.next_u64();
        self.s3.bucket().faults =
            Faults { seed, stale, stale_catalog: stale, delayed, errors, foresee: false };
        match (self.run(&task).await, self.roll(6)) {
            (None, _) | (_, 0) => {}
            (Some(report), 1) => self.late_reports.push(report),
            (Some((uid, event)), _) => self.plane.report(uid, event),
        }
    }

    fn stored(&self) -> Vec<Generation> {
        let backups = backups_of(&self.plane.state, &urn(Kind::Backup, ""), &[VOLUME]);
        let live = backups.filter(|(object, _)| !object.is_deleting());
        live.filter_map(|(_, backup)| backup.stored_generation().map(in_repository)).collect()
    }

    /// Returns the number of backups that were restored at the end, or the violation.
    async fn play(mut self) -> Result<usize, String> {
        for step in 0..STEPS {
            self.step().await;
            self.s3.bucket().faults = Faults { foresee: true, ..Faults::default() };
            let stored: Vec<_> = self.stored().into_iter().map(BackupId::Generation).collect();
            if let Some(broken) = self.repository.check(&stored).await.unwrap().first() {
                return Err(format!("after step {step}, {broken:?} is incomplete"));
            }
        }
        // Without faults, all open work completes.
        self.s3.bucket().faults = Faults::default();
        for task in self.open_tasks() {
            let (uid, event) = self.run(&task).await.unwrap();
            self.plane.report(uid, event);
        }
        assert!(self.open_tasks().is_empty());
        self.s3.bucket().release();
        for generation in self.stored() {
            let disk = restored(&self.s3.store, &self.owner, &BackupId::Generation(generation)).await?;
            assert!(disk == bytes_of(self.snapshots[&generation.backup]), "{generation} has other content");
        }
        Ok(self.stored().len())
    }
}

fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| text.parse().unwrap())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stored_backups_survive_stale_listings_late_deletes_errors_and_leader_changes() {
    let (first, mut restored) = (setting("REMPART_SEED", 0), 0);
    for seed in first..first + setting("REMPART_BACKUP_SEEDS", 6) {
        let outcome = Simulation::new(seed, None).await.play().await;
        restored += outcome.unwrap_or_else(|violation| panic!("REMPART_SEED={seed}: {violation}"));
    }
    assert!(restored > 0 || first > 0, "no seed ended with a backup");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_simulation_finds_planted_bugs() {
    // Each search starts at a seed that found the bug before.
    'bugs: for (bug, first) in
        [(Bug::TrustsListings, 0), (Bug::IgnoresWriters, 48), (Bug::ReusesDeletedChunks, 6)]
    {
        for seed in first..first + 300 {
            if let Err(violation) = Simulation::new(seed, Some(bug)).await.play().await {
                println!("{bug:?}: seed {seed}: {violation}");
                continue 'bugs;
            }
        }
        panic!("{bug:?} was not found");
    }
}
