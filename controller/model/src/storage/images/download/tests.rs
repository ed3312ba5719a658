use rempart_api::storage::{BlobFormat, BlobSpec};
use rempart_api::{ErrorCode, Urn};
use serde_json::{Value, json};

use super::*;
use crate::Command;
use crate::fixture::*;

fn image() -> Urn {
    Urn::in_tenant(Kind::Image, "t1", "os")
}

fn spec(changes: Value) -> Value {
    let mut source = json!({"url": "https://example.org/disk.qcow2", "checksum": "https://example.org/SUMS"});
    source.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    json!({"cpuArchitecture": "amd64", "source": source})
}

fn downloading() -> World {
    let mut world = World::with_running_instance();
    world.created(&image(), spec(json!({"refresh": "weekly"})));
    world
}

fn file(digit: &str, size_gb: u64) -> BlobSpec {
    BlobSpec {
        sha256: digit.repeat(64),
        format: BlobFormat::Qcow2,
        size_bytes: size_gb << 30,
        virtual_size_bytes: size_gb << 30,
    }
}

fn stored(digit: &str, size_gb: u64) -> DownloadEvent {
    DownloadEvent::Stored { content: file(digit, size_gb), checksum: digit.repeat(128) }
}

fn command(world: &World, urn: &Urn, event: DownloadEvent) -> Command {
    let image = world.get(urn);
    let attempt = image.image_download().unwrap().1.attempt;
    Command::Download(Box::new(DownloadCommand { urn: urn.clone(), uid: image.uid, attempt, event }))
}

fn report(world: &mut World, event: DownloadEvent) {
    world.apply(command(world, &image(), event)).unwrap();
}

fn content_of(world: &World, urn: &Urn) -> BlobSpec {
    match &world.get(urn).detail {
        Detail::Image(image) => image.content.as_deref().unwrap().clone(),
        Detail::Volume(volume) => volume.content.as_deref().unwrap().clone(),
        other => panic!("{other:?}"),
    }
}

fn volume_from_image() -> Value {
    let mut spec = volume_spec(3);
    spec["sourceImageRef"] = json!("images/os");
    spec
}

fn hours_to_refresh(world: &World) -> Option<i64> {
    let since = world.get(&image()).download_status().unwrap().since.unix_ms();
    (0..1000).find(|hours| {
        world.state.images_to_refresh(Timestamp::from_unix_ms(since + hours * HOUR_MS)).count() == 1
    })
}

#[test]
fn an_invalid_source_is_refused_with_its_field() {
    let mut world = downloading();
    let mut with_volume = spec(json!({}));
    with_volume["blockStorageRef"] = json!("workspaces/w1/block-storages/boot");
    for (field, spec) in [
        ("source/url", spec(json!({"url": "file:///etc/shadow"}))),
        ("source/url", spec(json!({"url": "https://me:secret@example.org/a"}))),
        ("source/checksum", spec(json!({"checksum": "a".repeat(32)}))),
        ("source/refresh", spec(json!({"checksum": "a".repeat(64), "refresh": "daily"}))),
        ("source", with_volume),
        ("blockStorageRef", json!({"cpuArchitecture": "amd64"})),
    ] {
        let refusal = world.put(&image().with_name("other"), spec).unwrap_err();
        assert_eq!(refusal.sources[0].pointer, format!("/spec/{field}"));
    }
    let signed = spec(json!({"url": "https://example.org/a?signature=1"}));
    world.put(&image().with_tenant(SHARED_TENANT), signed.clone()).unwrap_err();
    world.created(&image().with_name("signed"), signed);
}

#[test]
fn downloads_need_cluster_version_5() {
    let mut world = World::at(4).with_running_instance();
    assert_eq!(world.put(&image(), spec(json!({}))).unwrap_err().code, Some(ErrorCode::ClusterVersion));
}

#[test]
fn no_volume_starts_from_an_image_before_its_first_download_succeeds() {
    let mut world = downloading();
    world.put(&volume("early"), volume_from_image()).unwrap_err();
    report(&mut world, DownloadEvent::Failed("It is down.".into()));
    assert_eq!((world.get(&image()).status.state, hours_to_refresh(&world)), (Phase::Error, None));
    world.put(&volume("early"), volume_from_image()).unwrap_err();
    world.updated(&image(), spec(json!({})));
    report(&mut world, stored("a", 1));
    world.created(&volume("early"), volume_from_image());
}

#[test]
fn a_refresh_replaces_the_content_only_for_later_volumes() {
    let mut world = downloading();
    report(&mut world, stored("a", 1));
    assert_eq!(hours_to_refresh(&world), Some(7 * 24));
    report(&mut world, DownloadEvent::Due);
    world.created(&volume("during"), volume_from_image());
    report(&mut world, DownloadEvent::Failed("It is down.".into()));
    assert_eq!((world.get(&image()).status.state, hours_to_refresh(&world)), (Phase::Active, Some(1)));
    report(&mut world, DownloadEvent::Due);
    report(&mut world, stored("b", 2));
    world.created(&volume("after"), volume_from_image());
    assert_eq!(
        [volume("during"), volume("after")].map(|urn| content_of(&world, &urn)),
        [file("a", 1), file("b", 2)]
    );
}

#[test]
fn only_a_change_of_the_source_downloads_again() {
    let mut world = downloading();
    report(&mut world, stored("a", 1));
    for (spec, downloads) in [
        (spec(json!({"refresh": "daily"})), 0),
        (json!({"cpuArchitecture": "amd64", "blockStorageRef": "block-storages/-"}), 0),
        (spec(json!({"trigger": "1"})), 1),
    ] {
        world.updated(&image(), spec);
        assert!(world.get(&image()).image_download().is_some());
        assert_eq!(world.state.images_to_download().count(), downloads);
    }
    report(&mut world, stored("a", 1));
    world.updated(&image(), spec(json!({})));
    assert_eq!(world.state.images_to_download().count(), 0, "a trigger may be removed");
    let of_volume =
        json!({"cpuArchitecture": "amd64", "blockStorageRef": "workspaces/w1/block-storages/boot"});
    world.put(&image(), of_volume).unwrap_err();
}

#[test]
fn the_result_for_an_earlier_source_or_a_deleted_image_is_refused() {
    let mut world = downloading();
    let late = command(&world, &image(), stored("a", 1));
    world.updated(&image(), spec(json!({"url": "https://example.org/other.qcow2"})));
    world.apply(late.clone()).unwrap_err();
    world.deleted(&image());
    world.created(&image(), spec(json!({})));
    world.apply(late).unwrap_err();
}

#[test]
fn a_downloaded_file_counts_towards_the_storage_quota() {
    let mut world = downloading();
    // The instance's boot volume takes 1 GB.
    world.updated(&Urn::global(Kind::Tenant, "t1"), json!({"owners": ["alice"], "quota": {"storageGB": 4}}));
    assert_eq!(world.state.download_allowance(world.get(&image())), 3 << 30);
    let refusal = world.apply(command(&world, &image(), stored("a", 4))).unwrap_err();
    assert_eq!(refusal.code, Some(ErrorCode::QuotaExceeded));
    report(&mut world, stored("a", 3));
    assert_eq!(world.put(&image().with_name("other"), spec(json!({}))).unwrap_err().code, refusal.code);
    world.updated(&Urn::global(Kind::Tenant, "t1"), json!({"owners": ["alice"], "suspended": true}));
    assert_eq!(hours_to_refresh(&world), None);
}

#[test]
fn tenants_do_not_see_why_a_shared_image_failed() {
    let (mut world, shared) = (downloading(), image().with_tenant(SHARED_TENANT));
    world.created(&shared, spec(json!({})));
    for urn in [image(), shared] {
        world.apply(command(&world, &urn, DownloadEvent::Failed("10.0.0.1 is down.".into()))).unwrap();
        assert_eq!(world.explanation(&urn).unwrap().tenant.contains("10.0.0.1"), urn == image());
    }
}
