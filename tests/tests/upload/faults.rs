//! Tests controller failures during uploads, and blob loss while controllers run.

use rempart_api::fleet::{BlobOrphan, BlobOrphanClass, BlobOrphans};
use rempart_tests::binary;

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn uploads_survive_controller_failures() {
    let mut fixture = Fixture::open(3, &[("REMPART_BLOB_GRACE_SECONDS", "3")]).await;
    check_receiver_crash(&mut fixture).await;
    check_lost_blobs_are_refetched(&mut fixture).await;
    check_missing_blobs_are_reported(&fixture).await;
    check_upload_requires_a_majority(&fixture).await;
    check_unreferenced_blobs_are_removed(&fixture).await;
}

/// Waits until the blob orphans that a controller reports to an operator satisfy `good`.
async fn wait_for_blob_orphans(
    fixture: &Fixture,
    replica: usize,
    description: &str,
    condition: impl Fn(&BlobOrphans) -> bool,
) -> BlobOrphans {
    let operator = fixture.cluster.client(replica, "operator").expect("a client");
    until_some(&format!("orphans {description}"), TIMEOUT, || async {
        let found = operator.orphans().await.map_err(|error| error.to_string())?;
        assert_eq!(found.items, [], "there is no host");
        if condition(&found.blobs) { Ok(found.blobs) } else { Err(format!("{found:?}")) }
    })
    .await
}

fn only(found: &BlobOrphans) -> Option<(BlobOrphanClass, Option<u64>, &BlobOrphan)> {
    let [only] = &found.items[..] else { return None };
    Some((only.class, only.controller, only))
}

async fn check_receiver_crash(fixture: &mut Fixture) {
    let urn = fixture.volume(1, "v", 1).await;
    let bytes = noise(16 * MIB, 1);
    let valid = query("raw", &bytes);
    let url = fixture.content_url(2, &urn, &valid);
    let (sender, receiver) = tokio::sync::mpsc::channel::<Result<Vec<u8>, std::io::Error>>(1);
    let body = reqwest::Body::wrap_stream(tokio_stream::wrappers::ReceiverStream::new(receiver));
    let token = fixture.token("alice");
    let sending = tokio::spawn(async move {
        let http = reqwest::Client::builder().no_proxy().build().expect("a client");
        let request = http.put(url).bearer_auth(token).header("content-type", "application/octet-stream");
        request.body(body).send().await
    });
    sender.send(Ok(bytes[..8 * MIB].to_vec())).await.expect("half of it");
    until_some("some of it to arrive", TIMEOUT, || {
        let files = fixture.files(2);
        async move { if files.is_empty() { Err("nothing".to_owned()) } else { Ok(()) } }
    })
    .await;
    fixture.cluster.kill(2);
    assert!(sending.await.expect("it ends").is_err(), "nobody answers");
    let alice = fixture.cluster.client(1, "alice").expect("a client").with_retries(TIMEOUT);
    let view = alice.get(&urn).await.expect("it exists");
    assert_eq!(view.metadata.resource_version, Some(1), "it was not filled");
    assert!(fixture.files(1).is_empty() && fixture.files(3).is_empty());
    // The same upload at another replica, with one of three down.
    fixture.upload(3, &urn, &valid, bytes.clone()).await.expect(200, "\"active\"");
    let name = format!("{}.raw", sha256_of(&bytes));
    fixture.wait_for_blob(1, &name, &bytes).await;
    let found = wait_for_blob_orphans(fixture, 1, "without the word of one that is down", |found| {
        found.items.is_empty()
    })
    .await;
    assert_eq!(found.not_asked.iter().map(|one| one.controller).collect::<Vec<_>>(), [2], "{found:?}");
    fixture.cluster.start_controller(2).expect("it starts");
    fixture.cluster.ready(2).await.expect("it is ready");
    fixture.wait_for_blob(2, &name, &bytes).await;
    assert_eq!(fixture.files(2), [name], "and nothing unfinished is left");
}

async fn check_lost_blobs_are_refetched(fixture: &mut Fixture) {
    let bytes = noise(16 * MIB, 1);
    let name = format!("{}.raw", sha256_of(&bytes));
    fixture.cluster.take(3).terminate();
    std::fs::remove_dir_all(fixture.blob_dir(3)).expect("it goes");
    fixture.cluster.start_controller(3).expect("it starts");
    fixture.wait_for_blob(3, &name, &bytes).await;
    // Remove one replica's blobs while it runs, and truncate another's copy.
    std::fs::remove_dir_all(fixture.blob_dir(1)).expect("it goes");
    std::fs::write(fixture.blob_dir(2).join(&name), &bytes[..MIB]).expect("it is cut");
    fixture.wait_for_blob(1, &name, &bytes).await;
    fixture.wait_for_blob(2, &name, &bytes).await;
    fixture.cluster.ready(3).await.expect("it is ready");
}

async fn check_missing_blobs_are_reported(fixture: &Fixture) {
    let bytes = noise(16 * MIB, 1);
    let name = format!("{}.raw", sha256_of(&bytes));
    let path = |replica| fixture.blob_dir(replica).join(&name);
    wait_for_blob_orphans(fixture, 1, "to be none", |found| *found == BlobOrphans::default()).await;

    // Put a directory in the file's place, so that the copy cannot be repaired.
    std::fs::remove_file(path(3)).and_then(|()| std::fs::create_dir(path(3))).expect("it is in the way");
    let missing = |found: &BlobOrphans| {
        only(found).is_some_and(|(class, controller, one)| {
            (class, controller) == (BlobOrphanClass::Missing, Some(3))
                && one.message.contains("The last attempt failed")
        })
    };
    let found = wait_for_blob_orphans(fixture, 2, "to show it missing at 3, and why", missing).await;
    let one = &found.items[0];
    assert_eq!((&one.name, one.bytes, one.since.is_some()), (&name, 16 << 20, true));
    assert!(one.message.contains("from a controller that has it: 1, 2."), "{one:?}");
    assert_eq!(one.references, [volume("v").to_string()]);

    // Delete all copies, repeatedly, since a controller may be in the middle of fetching one.
    let lost = |found: &BlobOrphans| {
        [1, 2].into_iter().for_each(|replica| drop(std::fs::remove_file(path(replica))));
        only(found).is_some_and(|(class, controller, _)| (class, controller) == (BlobOrphanClass::Lost, None))
    };
    let found = wait_for_blob_orphans(fixture, 1, "to show it lost", lost).await;
    let message = &found.items[0].message;
    assert!(message.contains("do not have the file: 1, 2, 3. Put a file"), "{message}");
    let output = tokio::task::block_in_place(|| {
        let mut command = Command::new(binary("rempart").expect("it is built"));
        command.args(["fleet", "orphans"]).env_clear().env("HOME", fixture.dir.path());
        let server = fixture.cluster.layout.url(2);
        command.env("REMPART_SERVER", server).env("REMPART_TOKEN", fixture.token("operator"));
        command.output().expect("it runs")
    });
    let output = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(output.contains(&format!("{name}  lost")) && output.contains("block-storages/v: "), "{output}");

    // Follow the message's advice: restore the file at one controller, and remove the obstacle.
    let moved = fixture.dir.path().join("copy");
    std::fs::write(&moved, &bytes).and_then(|()| std::fs::rename(&moved, path(2))).expect("it is put back");
    std::fs::remove_dir(path(3)).expect("it is out of the way");
    for replica in 1..=3 {
        fixture.wait_for_blob(replica, &name, &bytes).await;
    }
    wait_for_blob_orphans(fixture, 3, "to be none again", |found| *found == BlobOrphans::default()).await;

    // The other remedy is to upload the same bytes to a new volume.
    (1..=3).for_each(|replica| drop(std::fs::remove_file(path(replica))));
    let again = fixture.volume(1, "again", 1).await;
    fixture.upload(1, &again, &query("raw", &bytes), bytes.clone()).await.expect(200, "\"active\"");
    for replica in 1..=3 {
        fixture.wait_for_blob(replica, &name, &bytes).await;
    }
    wait_for_blob_orphans(fixture, 2, "to be none after that", |found| *found == BlobOrphans::default())
        .await;
    fixture.cluster.client(1, "alice").expect("a client").delete(&again).await.expect("accepted");
}

async fn check_upload_requires_a_majority(fixture: &Fixture) {
    let urn = fixture.volume(1, "lonely", 1).await;
    let bytes = noise(MIB, 2);
    let valid = query("raw", &bytes);
    // Replace the blob directory with a file, so that these two replicas cannot store anything.
    for replica in [2, 3] {
        std::fs::rename(fixture.blob_dir(replica), fixture.blob_dir(replica).with_extension("aside"))
            .expect("aside");
        std::fs::write(fixture.blob_dir(replica), "").expect("it is written");
    }
    fixture.upload(1, &urn, &valid, bytes.clone()).await.expect(503, "stored on this controller");
    assert!(fixture.files(1).contains(&format!("{}.raw", sha256_of(&bytes))), "{:?}", fixture.files(1));
    for replica in [2, 3] {
        std::fs::remove_file(fixture.blob_dir(replica)).expect("it goes");
        std::fs::rename(fixture.blob_dir(replica).with_extension("aside"), fixture.blob_dir(replica))
            .expect("back");
    }
    fixture.upload(1, &urn, &valid, bytes).await.expect(200, "\"active\"");
}

async fn check_unreferenced_blobs_are_removed(fixture: &Fixture) {
    let alice = fixture.cluster.client(1, "alice").expect("a client");
    let kept = noise(MIB, 2);
    // A blob that cannot be removed is reported and does not block the others. Its name sorts first.
    let stuck = format!("{}.raw", "0".repeat(64));
    std::fs::create_dir(fixture.blob_dir(2).join(&stuck)).expect("it is created");
    alice.delete(&volume("v")).await.expect("accepted");
    let name = format!("{}.raw", sha256_of(&kept));
    until_some("only what is needed to be left", TIMEOUT, || {
        let mut left: Vec<_> = (1..=3).map(|replica| fixture.files(replica)).collect();
        left.iter_mut().for_each(|files| files.retain(|file| *file != stuck));
        let name = name.clone();
        async move {
            if left.iter().all(|files| *files == [name.clone()]) { Ok(()) } else { Err(format!("{left:?}")) }
        }
    })
    .await;
    let unneeded = |found: &BlobOrphans| {
        only(found).is_some_and(|(class, controller, one)| {
            (class, controller) == (BlobOrphanClass::Unneeded, Some(2))
                && one.message.contains("failed to remove it")
        })
    };
    let found = wait_for_blob_orphans(fixture, 3, "to show what stays, and why", unneeded).await;
    let one = &found.items[0];
    assert_eq!((&one.name, &one.references[..]), (&stuck, &[][..]));
    assert!(one.since.is_some() && one.goes_at > one.since, "{one:?}");
    std::fs::remove_dir(fixture.blob_dir(2).join(&stuck)).expect("it is removed by hand");
    wait_for_blob_orphans(fixture, 3, "to be none once more", |found| *found == BlobOrphans::default()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn uploads_never_fill_the_disk() {
    let fixture = Fixture::open(1, &[("REMPART_BLOB_FLOOR_BYTES", &(1_u64 << 60).to_string())]).await;
    let urn = fixture.volume(1, "v", 1).await;
    let bytes = noise(MIB, 1);
    fixture.upload(1, &urn, &query("raw", &bytes), bytes).await.expect(507, "free up space");
    assert_eq!(fixture.files(1), Vec::<String>::new());
}
