use super::*;
use crate::disk::driver::file::FileVolume;
use crate::disk::driver::{VolumeContent, VolumeDriver as _};
use crate::layout::change_journal_file;
use std::path::PathBuf;
use std::process::Command;

const SCOPE: TrackingScope = TrackingScope { epoch: 1, size_bytes: 1 << 30 };

/// A real file, whose snapshots are known by numbers.
struct TrackedFile {
    _dir: tempfile::TempDir,
    path: PathBuf,
    driver: FileVolume,
    scope: TrackingScope,
}

impl TrackedFile {
    /// Creates the file with snapshot 1.
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("v.qcow2");
        let file = Self { _dir: dir, driver: FileVolume::new(path.clone(), None), path, scope: SCOPE };
        file.driver.create(SCOPE.size_bytes, VolumeContent::Blank).unwrap();
        file.snapshot(1);
        file
    }

    fn begin(&self) -> Checkpoint<'_> {
        Checkpoint::begin(&change_journal_file(&self.path), self.scope, self.driver.bitmaps().unwrap())
            .unwrap()
    }

    fn snapshot(&self, number: u128) {
        let snapshot = Uuid::from_u128(number);
        self.driver.prepare_snapshot(snapshot).unwrap();
        let checkpoint = self.begin();
        self.driver.take_snapshot(snapshot).unwrap();
        checkpoint.commit(snapshot).unwrap();
    }

    fn run(&self, commands: &[&str]) {
        let commands = commands.iter().flat_map(|command| ["-c", command]);
        let output =
            Command::new("qemu-io").args(["-f", "qcow2"]).args(commands).arg(&self.path).output().unwrap();
        assert!(output.status.code().is_none_or(|code| code == 0), "{output:?}");
    }

    fn crash(&self) {
        self.run(&["write 40M 512", "flush", "sigraise 9"]);
    }

    fn changed_chunks(&self, one: u128, other: u128) -> Option<Vec<u64>> {
        let ranges = between(&change_journal_file(&self.path), Uuid::from_u128(one), Uuid::from_u128(other))?;
        Some(ranges.iter().map(|range| range.start / GRANULARITY).collect())
    }
}

#[test]
fn writes_zeroes_and_discards_are_known_between_any_two_snapshots() {
    let file = TrackedFile::new();
    file.run(&["write 4095k 2k", "write 20M 64k"]);
    drop(file.begin());
    file.run(&["write 1023M 1M"]);
    file.snapshot(2);
    assert_eq!(file.changed_chunks(1, 2).unwrap(), [0, 1, 5, 255], "a failed attempt loses nothing");
    file.driver.drop_snapshot(Uuid::from_u128(2)).unwrap();
    file.run(&["discard 20M 64k", "write -z 8M 512"]);
    file.snapshot(3);
    assert_eq!(file.changed_chunks(2, 3).unwrap(), [2, 5]);
    assert_eq!(file.changed_chunks(3, 1).unwrap(), [0, 1, 2, 5, 255]);
    assert_eq!(file.changed_chunks(3, 4), None, "an older agent took that snapshot");
    assert_eq!(file.driver.bitmaps().unwrap().names().unwrap().len(), 1);
}

#[test]
fn any_doubt_restarts_the_journal_and_blocks_no_operation() {
    let mut file = TrackedFile::new();
    for (doubt, last) in ["crash", "move", "rollback", "growth", "damage"].into_iter().zip((1..).step_by(2)) {
        match doubt {
            "crash" => file.crash(),
            "move" => file.scope.epoch += 1,
            "rollback" => file.driver.restore_snapshot(Uuid::from_u128(1)).unwrap(),
            "growth" => {
                file.crash();
                file.scope.size_bytes *= 2;
                file.driver.grow(file.scope.size_bytes).unwrap();
            }
            _ => std::fs::write(change_journal_file(&file.path), "{").unwrap(),
        }
        file.snapshot(last + 1);
        assert_eq!(file.changed_chunks(last, last + 1), None, "{doubt}");
        file.run(&["write 12M 512"]);
        file.snapshot(last + 2);
        assert_eq!(file.changed_chunks(last + 1, last + 2).unwrap(), [3], "{doubt}");
    }
    file.driver.delete().unwrap();
    assert_eq!(std::fs::read_dir(file.path.parent().unwrap()).unwrap().count(), 0);
}

#[test]
fn a_snapshot_that_is_taken_again_loses_its_entry() {
    let file = TrackedFile::new();
    file.snapshot(2);
    file.driver.prepare_snapshot(Uuid::from_u128(2)).unwrap();
    assert_eq!(file.changed_chunks(1, 2), None);
}

#[test]
fn a_full_journal_forgets_only_its_oldest_snapshots() {
    let mut journal = ChangeJournal::new(SCOPE, String::new(), Uuid::nil());
    for number in 1..=u64::from(MAX_SNAPSHOTS) + 1 {
        let start = number.min(4) * GRANULARITY;
        journal.append(Uuid::from_u128(number.into()), std::slice::from_ref(&(start..start + 1)));
    }
    let since =
        |number| journal.between(Uuid::from_u128(number), Uuid::from_u128(500)).map(|ranges| ranges.len());
    assert_eq!([1, 2, 3].map(since), [None, Some(2), Some(1)]);
}

#[test]
fn writes_on_either_side_of_a_snapshot_are_recorded_during_its_checkpoint() {
    let file = TrackedFile::new();
    file.begin().abandon().unwrap();
    assert_eq!(file.driver.bitmaps().unwrap().names().unwrap().len(), 1);
    let checkpoint = file.begin();
    file.run(&["write 4M 512"]);
    file.driver.take_snapshot(Uuid::from_u128(2)).unwrap();
    file.run(&["write 8M 512"]);
    checkpoint.commit(Uuid::from_u128(2)).unwrap();
    assert!(file.changed_chunks(1, 2).unwrap().contains(&1));
    file.snapshot(3);
    assert!(file.changed_chunks(2, 3).unwrap().contains(&2));
}
