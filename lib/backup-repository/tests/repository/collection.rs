//! Garbage collection and verification in particular sequences, in both formats.

use super::faulty::{Faults, FaultyS3};
use super::*;

async fn open() -> (FaultyS3, Identity, Repository) {
    let (s3, owner) = (FaultyS3::start().await, Identity::generate().unwrap());
    let repository = repository(&s3.store, &owner).await;
    (s3, owner, repository)
}

#[tokio::test(flavor = "multi_thread")]
async fn late_deletes_of_the_last_backup_miss_a_new_backup_of_the_same_data() {
    let (s3, owner, repository) = open().await;
    let bytes = disk(1, 9, 0);
    take_format_1(&repository, &bytes, 1).await;
    take(&repository, &bytes, 2, None).await;
    s3.bucket().faults = Faults { delayed: 100, ..Faults::default() };
    repository.collect_format_1(&BackupId::new(None, 1), &[], NOW).await.unwrap();
    repository.collect(&retention(&[], &[2])).await.unwrap();
    let new = take(&repository, &bytes, 3, None).await;
    s3.bucket().release();
    assert!(restored(&s3.store, &owner, &new.id).await.unwrap() == bytes);
    assert_eq!(s3.bucket().objects.len(), 3, "its index and two chunks");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stale_listing_does_not_expose_a_live_backup_of_format_1() {
    let (s3, owner, repository) = open().await;
    let bytes = disk(0, 9, 0);
    let [old, new] =
        [take_format_1(&repository, &bytes, 1).await.id, take_format_1(&repository, &bytes, 2).await.id];
    // Half of the keys are omitted; among these seeds are some that omit the index and show the chunk.
    for seed in 0..16 {
        s3.bucket().faults = Faults { seed, stale: 50, ..Faults::default() };
        repository.collect_format_1(&old, std::slice::from_ref(&new), NOW).await.unwrap();
    }
    assert!(restored(&s3.store, &owner, &new).await.unwrap() == bytes);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_that_the_controllers_forgot_is_kept_even_if_listings_omit_it() {
    let (s3, owner, repository) = open().await;
    let bytes = disk(0, 9, 0);
    take(&repository, &bytes, 1, None).await;
    let forgotten = take(&repository, &bytes, 2, Some(1)).await;
    s3.bucket().faults = Faults { stale: 100, ..Faults::default() };
    repository.collect(&retention(&[], &[1])).await.unwrap();
    assert!(restored(&s3.store, &owner, &forgotten.id).await.unwrap() == bytes);
    repository.collect(&retention(&[], &[2])).await.unwrap();
    assert!(s3.bucket().objects.is_empty(), "its chunks go without a listing, too");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unreadable_live_index_postpones_the_deletion_of_chunks() {
    let (s3, _, repository) = open().await;
    take(&repository, &disk(0, 9, 0), 1, None).await;
    assert_eq!(repository.collect(&retention(&[2], &[1])).await.unwrap(), GcOutcome::Postponed);
    assert_eq!(repository.collect(&retention(&[], &[2])).await.unwrap(), GcOutcome::Files(1));
    assert!(s3.bucket().objects.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn chunks_are_deleted_in_batches() {
    let (s3, _, repository) = open().await;
    let directory = format!("{WORKSPACE}/{VOLUME}/v2/chunks/{}/00", generation(1));
    s3.bucket().objects.extend((1..=2500).map(|number| (format!("{directory}/{number:020x}"), "x".into())));
    assert_eq!(repository.collect(&retention(&[], &[1])).await.unwrap(), GcOutcome::Files(2500));
    assert_eq!(s3.bucket().delete_requests, 4, "one for the index, and three for the chunks");
}

#[tokio::test(flavor = "multi_thread")]
async fn verifying_an_increment_downloads_only_its_new_chunks() {
    let (s3, _, repository) = open().await;
    take(&repository, &disk(1, 7, 0), 1, None).await;
    let second = take(&repository, &disk(1, 8, 0), 2, Some(1)).await;
    assert!(repository.check_increment(generation(2)).await.unwrap());
    assert_eq!((second.new_chunks, s3.bucket().downloaded as u64), (1, second.new_bytes));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_rewrites_inherited_chunks_that_are_missing() {
    let (s3, owner, repository) = open().await;
    let bytes = disk(0, 9, 0);
    let first = take(&repository, &bytes, 1, None).await;
    // As a lifecycle rule would.
    s3.bucket().objects.retain(|key, _| !key.contains("/chunks/"));
    let second = take(&repository, &bytes, 2, Some(1)).await;
    assert!(second.found_damage);
    for id in [first.id, second.id] {
        assert!(restored(&s3.store, &owner, &id).await.unwrap() == bytes);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn unfinished_files_are_ignored_and_swept() {
    let (dir, owner) = (tempfile::tempdir().unwrap(), Identity::generate().unwrap());
    let (store, root) = (directory(dir.path()), dir.path().join(format!("{WORKSPACE}/{VOLUME}")));
    let (repository, bytes) = (repository(&store, &owner).await, disk(0, 9, 0));
    let ids = [take_format_1(&repository, &bytes, 1).await.id, take(&repository, &bytes, 2, None).await.id];
    let indexes = ids.iter().map(|id| root.join(id.path()));
    for path in indexes.chain(chunks(&root)).chain([root.join("v2/catalog.json")]) {
        std::fs::write(format!("{}.unfinished", path.display()), "cut").unwrap();
    }
    let listing = rempart_backup_repository::restore::backups(&store).await.unwrap();
    assert_eq!((listing.backups.len(), listing.damaged.len()), (2, 0));
    repository.collect_format_1(&ids[0], &[], Duration::MAX).await.unwrap();
    assert!(restored(&store, &owner, &ids[1]).await.unwrap() == bytes, "the formats share nothing");
    repository.collect(&retention(&[], &[2])).await.unwrap();
    assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn identical_chunks_are_written_to_a_directory_concurrently() {
    let (dir, owner) = (tempfile::tempdir().unwrap(), Identity::generate().unwrap());
    let (store, bytes) = (directory(dir.path()), vec![1; 4 * CHUNK_BYTES]);
    let outcome = take(&repository(&store, &owner).await, &bytes, 1, None).await;
    assert!(restored(&store, &owner, &outcome.id).await.unwrap() == bytes);
}
