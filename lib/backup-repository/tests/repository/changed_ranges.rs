//! Backups of disks that know which of their ranges have changed.

use std::ops::Range;
use std::sync::{Arc, Mutex};

use super::*;

/// A disk that has changed in one chunk, and records the chunks that are read.
struct TrackedDisk {
    disk: MemoryDisk,
    changed: u64,
    verifies: bool,
    read: Arc<Mutex<Vec<u64>>>,
}

impl SourceDisk for TrackedDisk {
    fn read(&mut self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.read.lock().unwrap().push(offset / CHUNK_BYTES as u64);
        self.disk.read(offset, buffer)
    }

    fn verifies_tracking(&self) -> bool {
        self.verifies
    }

    fn is_unchanged(&self, range: Range<u64>) -> bool {
        !range.contains(&(self.changed * CHUNK_BYTES as u64))
    }
}

/// Backs `bytes` up on top of the backup at `base`, checks the result, and returns the chunks that were read.
async fn read_by_backup(store: &Store, owner: &Identity, bytes: &[u8], (time, base): (i64, i64)) -> Vec<u64> {
    let read = Arc::default();
    let disk = MemoryDisk { bytes: bytes.to_vec(), fails_at: None };
    let disk = TrackedDisk { disk, changed: 1, verifies: false, read: Arc::clone(&read) };
    let lineage = Lineage { generation: generation(time), base: Some(generation(base)) };
    let repository = repository(store, owner).await;
    let outcome = repository.take(head(bytes.len(), time), Some(lineage), disk, None).await.unwrap();
    assert!(restored(store, owner, &outcome.id).await.unwrap() == bytes);
    read.lock().unwrap().clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn only_changed_new_and_missing_chunks_are_read() {
    let (dir, owner) = (tempfile::tempdir().unwrap(), Identity::from_bytes([7; 32]));
    let store = directory(dir.path());
    let mut bytes = [vec![1; CHUNK_BYTES], vec![2; CHUNK_BYTES], vec![0; CHUNK_BYTES], vec![3; 512]].concat();
    take(&repository(&store, &owner).await, &bytes, 1, None).await;

    bytes[CHUNK_BYTES] = 9;
    assert_eq!(read_by_backup(&store, &owner, &bytes, (2, 1)).await, [1]);
    bytes.resize(4 * CHUNK_BYTES + 512, 0);
    assert_eq!(read_by_backup(&store, &owner, &bytes, (3, 2)).await, [1, 3, 4], "the last chunk has grown");

    let first = format!("*{}/*", generation(1));
    let mut find = std::process::Command::new("find");
    assert!(
        find.arg(dir.path()).args(["-type", "f", "-path", &first, "-delete"]).status().unwrap().success()
    );
    assert_eq!(read_by_backup(&store, &owner, &bytes, (4, 3)).await, [0, 1], "a lost chunk is stored again");
    assert_eq!(read_by_backup(&store, &owner, &bytes, (6, 5)).await, [0, 1, 2, 3, 4], "the base is missing");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_read_counts_and_stores_untracked_changes() {
    let (dir, owner) = (tempfile::tempdir().unwrap(), Identity::from_bytes([7; 32]));
    let store = directory(dir.path());
    let repository = repository(&store, &owner).await;
    let filled = |bytes: [u8; 4]| bytes.map(|byte| vec![byte; CHUNK_BYTES]).concat();
    take(&repository, &filled([1, 2, 0, 3]), 1, None).await;

    let bytes = filled([0, 9, 9, 3]);
    // The second attempt finds the index of the first.
    for read_bytes in [Some(bytes.len() as u64), None] {
        let disk = MemoryDisk { bytes: bytes.clone(), fails_at: None };
        let disk = TrackedDisk { disk, changed: 1, verifies: true, read: Arc::default() };
        let lineage = Lineage { generation: generation(2), base: Some(generation(1)) };
        let outcome = repository.take(head(bytes.len(), 2), Some(lineage), disk, None).await.unwrap();
        assert_eq!((outcome.untracked_chunks, outcome.read_bytes), (2, read_bytes));
        assert!(restored(&store, &owner, &outcome.id).await.unwrap() == bytes);
    }
}
