//! Tests the object gateway and S3 accounts, with the leader's reports.

use rempart_api::object_storage::GatewayHealth;
use rempart_api::{Kind, Urn};
use serde_json::{Value, json};

use super::{DesiredAccount, Removal};
use crate::core::command::ObjectStorageEvent::{self, Applied, Checked, KeysFound, Locked, Removed};
use crate::core::command::{Command, ObjectStorageCommand, ResumeCommand, WindDownCommand};
use crate::core::object::GatewayReport;
use crate::core::refusal::RefusalClass::{Conflict, Forbidden, Invalid};
use crate::fixture::*;

fn holding(bytes: u64, buckets: u64) -> ObjectStorageEvent {
    Applied(serde_json::from_value(json!({ "bytes": bytes, "objects": 1, "buckets": buckets })).unwrap())
}

fn health(health: GatewayHealth) -> ObjectStorageEvent {
    Checked(GatewayReport { health, ..GatewayReport::default() })
}

impl World {
    /// Like `for_workflows`, with a healthy gateway and an active account that holds 1000 bytes.
    fn with_account() -> World {
        let mut world = World::for_workflows();
        world.connect_gateway();
        world.gateway_event(&object_gateway(), health(GatewayHealth::Healthy)).unwrap();
        world.created(&s3_account(), json!({}));
        world.account_event(holding(1000, 1));
        world
    }

    fn account_event(&mut self, event: ObjectStorageEvent) {
        self.gateway_event(&s3_account(), event).unwrap();
    }

    fn desired(&self) -> DesiredAccount {
        self.state.desired_account(self.get(&s3_account())).unwrap()
    }

    fn account_reason(&self) -> String {
        self.explanation(&s3_account()).map(|why| why.reason).unwrap_or_default()
    }

    fn rotate(&mut self) -> String {
        self.workflow(&s3_account(), "rotate-access-key", json!({})).unwrap();
        self.desired().keys.unwrap().pop().unwrap()
    }

    fn suspend(&mut self, is_suspended: bool) {
        let tenant = Urn::global(Kind::Tenant, "t1");
        let mut spec = self.get(&tenant).spec.to_json();
        spec["suspended"] = json!(is_suspended);
        self.put(&tenant, spec).unwrap();
    }
}

fn gateway_with(field: &str, value: Value) -> Value {
    let mut spec = gateway_spec();
    spec[field] = value;
    spec
}

#[test]
fn gateway_is_validated_and_unique() {
    let mut world = World::for_workflows();
    refused(world.put(&s3_account(), json!({})), Conflict, "does not offer object storage");
    for (field, value, expected) in [
        ("endpoint", json!("s3.example.eu"), "must be a URL"),
        ("endpoint", json!("https://s3.example.eu/'$(id)"), "must be a URL"),
        ("adminEndpoints", json!(["https://u@a.eu"]), "must be a URL"),
        ("region", json!("eu\n[other]"), "letters, digits"),
        ("caCertificate", json!("/etc/ssl/ca.pem"), "certificates in PEM"),
        ("secretAccessKey", json!(null), "is required"),
    ] {
        refused(world.put(&object_gateway(), gateway_with(field, value)), Invalid, expected);
    }
    world.connect_gateway();
    refused(world.put(&object_gateway().with_name("other"), gateway_spec()), Conflict, "only one");
    let stored = world.get(&object_gateway()).spec.clone();
    world.updated(&object_gateway(), gateway_with("secretAccessKey", json!(null)));
    assert_eq!(world.get(&object_gateway()).spec, stored);
}

#[test]
fn key_is_shown_only_once_the_gateway_has_it() {
    let mut world = World::with_account();
    let first = world.status(&s3_account())["accessKey"].clone();
    let stale = ObjectStorageCommand { uid: world.desired().uid, resource_version: 1, event: holding(0, 0) };
    let second = world.rotate();
    assert!(world.apply(Command::ObjectStorage(Box::new(stale))).is_err());
    assert_eq!(
        (&world.status(&s3_account())["accessKey"], &*world.account_reason()),
        (&first, "AwaitingGateway")
    );
    world.account_event(holding(0, 0));
    assert_eq!(world.status(&s3_account())["accessKey"], second);
    assert_eq!(world.history(&s3_account()), "active updating active creating pending");

    let third = world.workflow(&s3_account(), "rotate-access-key", json!({})).unwrap_err();
    assert!(third.detail.contains(first.as_str().unwrap()), "{third:?}");
    let wrong =
        world.workflow(&s3_account(), "revoke-access-key", json!({ "accessKey": "a secret" })).unwrap_err();
    assert!(wrong.class == Invalid && !format!("{wrong:?}").to_lowercase().contains("a secret"));
    for key in [first, json!(second.to_lowercase())] {
        world.workflow(&s3_account(), "revoke-access-key", json!({ "accessKey": key })).unwrap();
    }
    world.account_event(holding(0, 0));
    assert_eq!((world.desired().keys, &*world.account_reason()), (Some(Vec::new()), "NoAccessKey"));
}

#[test]
fn quotas_of_accounts_count_towards_that_of_the_workspace() {
    let mut world = World::with_account();
    let quota = json!({ "quota": {}, "extendedQuota": { "objectStorageGB": 150 } });
    world.created(&Urn::in_tenant(Kind::WorkspaceQuota, "t1", "w1"), quota);
    refused(world.put(&s3_account().with_name("b"), json!({})), Conflict, "GB of object storage");
    world.created(&s3_account().with_name("b"), json!({ "quotaGB": 50 }));
}

#[test]
fn deletion_waits_for_the_buckets_and_is_charged_meanwhile() {
    let mut world = World::with_account();
    world.deleted(&s3_account());
    world.account_event(holding(5000, 1));
    assert_eq!(
        (world.desired().removal, &*world.account_reason()),
        (Some(Removal::WhenEmpty), "BucketsRemain")
    );
    assert_eq!(world.get(&s3_account()).meters().unwrap().storage_bytes, Some(5000));
    // A leaked key can still be replaced.
    world.rotate();
    refused(world.delete(&object_gateway()), Conflict, "is used by");
    world.account_event(Removed);
    assert!(world.is_gone(&s3_account()));
    let records = world.usage.iter().filter(|record| record.urn == s3_account());
    assert_eq!(Vec::from_iter(records.map(|record| record.meters.storage_bytes)), [Some(1000), Some(5000)]);
}

#[test]
fn workspace_and_tenant_never_purge_an_account() {
    let mut world = World::with_account();
    assert!(world.workflow(&workspace("w1"), "delete", json!({})).is_err());
    world.suspend(true);
    assert!(world.desired().is_suspended && world.account_reason() == "TenantSuspended");
    world.deleted(&Urn::global(Kind::Tenant, "t1"));
    while world.apply(Command::WindDown(WindDownCommand { tenant: "t1".into() })).is_ok() {}
    assert_eq!(world.desired().removal, Some(Removal::WhenEmpty));
    world.actor = "operator".into();
    world.workflow(&s3_account(), "purge", json!({})).unwrap();
    assert_eq!(world.desired().removal, Some(Removal::Purge));
    world.account_event(Removed);
    assert!(world.is_gone(&workspace("w1")));
}

#[test]
fn purge_needs_the_permission_to_delete_and_ends_at_a_lock() {
    let mut world = World::with_account();
    let owner = std::mem::replace(&mut world.actor, "operator".into());
    assert_eq!(world.workflow(&s3_account(), "purge", json!({})).unwrap_err().class, Forbidden);
    world.actor = owner;
    world.workflow(&s3_account(), "purge", json!({})).unwrap();
    assert!(world.desired().is_suspended);
    world.account_event(Locked("vault".into()));
    world.account_event(holding(1000, 1));
    let desired = world.desired();
    assert_eq!((desired.removal, desired.is_suspended), (Some(Removal::WhenEmpty), false));
    assert!(world.explanation(&s3_account()).unwrap().tenant.contains("bucket vault"));
}

#[test]
fn purge_is_refused_while_backups_use_the_account() {
    let mut world = World::with_account();
    let (bucket, key) = (in_workspace(Kind::BackupBucket, "mine"), world.desired().keys.unwrap().remove(0));
    world.created(&bucket, json!({ "place": "s3://backups", "endpoint": "https://s3.example.eu", "accessKeyId": key, "secretAccessKey": "b" }));
    let refusal = world.workflow(&s3_account(), "purge", json!({})).unwrap_err();
    assert!(refusal.detail.contains("backup-buckets/mine"), "{refusal:?}");
    world.deleted(&bucket);
    world.workflow(&s3_account(), "purge", json!({})).unwrap();
}

#[test]
fn lost_gateway_can_be_deleted_with_the_accounts_that_wait_for_it() {
    let mut world = World::with_account();
    world.gateway_event(&object_gateway(), health(GatewayHealth::Unavailable)).unwrap();
    assert_eq!(world.account_reason(), "GatewayUnavailable");
    refused(world.delete(&object_gateway()), Conflict, "is used by");
    world.deleted(&s3_account());
    world.deleted(&object_gateway());
    assert!(world.is_gone(&s3_account()));
}

#[test]
fn restored_account_takes_the_gateways_keys_and_forgets_its_purge() {
    let mut world = World::with_account();
    let kept = world.rotate();
    world.workflow(&s3_account(), "purge", json!({})).unwrap();
    let backup = world.state.clone();
    world.restore(&backup);
    assert!(world.gateway_event(&s3_account(), KeysFound(Vec::new())).is_err());
    world.apply(Command::Resume(ResumeCommand { without: vec!["h1".into()] })).unwrap();
    assert_eq!((world.desired().keys, world.desired().removal), (None, Some(Removal::WhenEmpty)));
    assert!(world.status(&s3_account())["accessKey"].is_null());
    assert_eq!(world.workflow(&s3_account(), "rotate-access-key", json!({})).unwrap_err().class, Conflict);
    world.account_event(KeysFound(vec!["RKNEW".into(), kept.clone()]));
    assert_eq!(world.desired().keys, Some(vec![kept, "RKNEW".into()]));
}

#[test]
fn restore_does_not_adopt_a_key_whose_revocation_was_waiting() {
    let mut world = World::with_account();
    let (leaked, kept) = (world.desired().keys.unwrap().remove(0), world.rotate());
    world.account_event(holding(0, 0));
    world.workflow(&s3_account(), "revoke-access-key", json!({ "accessKey": leaked })).unwrap();
    let backup = world.state.clone();
    world.restore(&backup);
    world.apply(Command::Resume(ResumeCommand { without: vec!["h1".into()] })).unwrap();
    world.account_event(KeysFound(vec![leaked, kept.clone()]));
    assert_eq!(world.desired().keys, Some(vec![kept]));
}

#[test]
fn account_is_suspended_when_its_tenant_is_deleted_without_a_suspension() {
    let mut world = World::new();
    world.connect_gateway();
    world.created(&s3_account(), json!({}));
    for urn in [s3_account(), workspace("w1"), Urn::global(Kind::Tenant, "t1")] {
        assert!(!world.desired().is_suspended);
        world.deleted(&urn);
    }
    assert!(world.desired().is_suspended);
}

#[test]
fn guests_reach_s3_under_every_policy_and_lose_the_admin_api_with_the_servers() {
    let mut world = World::with_account();
    let (open, admin) = ("10.0.0.5:443".parse().unwrap(), "198.51.100.5".parse().unwrap());
    let report = GatewayReport {
        open_endpoints: [open].into(),
        admin_addresses: [admin].into(),
        ..GatewayReport::default()
    };
    world.gateway_event(&object_gateway(), Checked(report)).unwrap();
    for close_servers in [false, true] {
        let change = serde_json::from_value(json!({ "closeServers": close_servers })).unwrap();
        world
            .apply(Command::Network(Box::new(crate::core::command::network::NetworkCommand::Change(change))))
            .unwrap();
        let closed = world.state.closed_servers();
        assert!(closed.api.contains(&open) && closed.public.contains(&admin) == close_servers);
    }
    let bridged = world.state.servers_on("office");
    assert!(bridged.api.contains(&open) && bridged.addresses.contains(&admin));
}

#[test]
fn backup_destination_in_the_ceph_of_the_volumes_needs_same_disk() {
    let mut world = World::with_account();
    world.upgrade(7);
    let target = Urn::global(Kind::BackupTarget, "s3");
    let spec = |endpoint: &str| json!({ "place": "s3://backups", "endpoint": endpoint, "accessKeyId": "a", "secretAccessKey": "b" });
    let is_shared = |world: &World| world.state.shares_ceph_with_volumes(&world.get(&target).spec);
    world.created(&target, spec("https://S3.example.eu:443/"));
    assert!(!is_shared(&world), "no volume can be in Ceph");
    let mut report = host_report();
    report.pools =
        serde_json::from_value(json!([{ "name": "ceph", "disk": rempart_api::fleet::DiskUsage::default(), "ceph": { "state": "ok" } }]))
            .unwrap();
    world.join("h9", "a", report);
    assert!(is_shared(&world));
    let mut check = |urn: &Urn, same_disk: bool| {
        let mut body = spec("https://s3.example.eu");
        body["sameDisk"] = same_disk.into();
        let put = world.put_command(urn, body);
        crate::check_separate_ceph(&world.state, &put).is_ok()
    };
    for urn in [target.with_name("new"), in_workspace(Kind::BackupBucket, "new")] {
        assert!(!check(&urn, false) && check(&urn, true), "{urn}");
    }
    assert!(check(&target, false), "an existing target can be updated");
    world.updated(&object_gateway(), gateway_with("separateCeph", json!(true)));
    assert!(!is_shared(&world));
    world.updated(&object_gateway(), gateway_spec());
    world.updated(&target, spec("https://s3.example.fr"));
    assert!(!is_shared(&world));
}

#[test]
fn purge_spares_backups_whose_key_is_revoked_or_whose_bucket_is_newer_than_the_plan() {
    let mut world = World::with_account();
    world.upgrade(7);
    let key = world.get(&s3_account()).account_detail().unwrap().keys[0].access_key.clone();
    let planned = world.plan(&s3_account(), "purge", json!({})).unwrap().batch.unwrap();
    let bucket = in_workspace(Kind::BackupBucket, "own");
    let spec = json!({ "place": "s3://backups", "endpoint": "https://s3.example.eu", "accessKeyId": key, "secretAccessKey": "b" });
    world.created(&bucket, spec);
    assert!(world.apply(Command::Batch(Box::new(planned))).unwrap_err().detail.contains("holds the backups"));
    world.workflow(&s3_account(), "revoke-access-key", json!({ "accessKey": key })).unwrap();
    assert!(world.plan(&s3_account(), "purge", json!({})).unwrap_err().detail.contains("holds the backups"));
    let check = |name| world.state.check_bucket_holds_no_backups(world.get(&s3_account()), name).is_ok();
    assert_eq!(["backups", "back"].map(check), [false, true]);
    world.deleted(&bucket);
    world.workflow(&s3_account(), "purge", json!({})).unwrap();
}

#[test]
fn limited_keys_have_names_and_never_become_the_main_key() {
    let mut world = World::with_account();
    let create = |world: &mut World, body: Value| world.workflow(&s3_account(), "create-access-key", body);
    world.upgrade(7);
    let main = world.status(&s3_account())["accessKey"].clone();
    for (body, expected) in [
        (json!({ "name": "a:b" }), "lower-case letters"),
        (json!({ "name": "a", "bucket": "" }), "one bucket"),
        (json!({ "name": "a", "bucket": "s3://photos" }), "one bucket"),
    ] {
        assert!(create(&mut world, body).unwrap_err().detail.contains(expected), "{expected}");
    }
    for number in 0..100 {
        create(&mut world, json!({ "name": format!("app-{number}"), "readOnly": true })).unwrap();
    }
    assert!(
        create(&mut world, json!({ "name": "app-7" }))
            .unwrap_err()
            .detail
            .contains("already has a key app-7")
    );
    assert!(create(&mut world, json!({ "name": "more" })).unwrap_err().detail.contains("100 limited keys"));
    world.account_event(holding(0, 0));
    assert_eq!(world.status(&s3_account())["accessKey"], main);
    world.rotate();
    world.workflow(&s3_account(), "revoke-access-key", json!({ "accessKey": "app-7" })).unwrap();
    let DesiredAccount { keys, key_limits, .. } = world.desired();
    assert!(key_limits.len() == 99 && key_limits.values().all(|limits| limits.name != "app-7"));

    // A key that is newer than the backup is adopted with its limits.
    let backup = world.state.clone();
    world.workflow(&s3_account(), "revoke-access-key", json!({ "accessKey": "app-8" })).unwrap();
    create(&mut world, json!({ "name": "app-8", "bucket": "photos" })).unwrap();
    let later = world.desired();
    assert_ne!(later.keys, keys);
    world.restore(&backup);
    world.apply(Command::Resume(ResumeCommand { without: vec!["h1".into()] })).unwrap();
    let (keys, limits) = (later.keys.clone().unwrap(), later.key_limits.clone());
    world.account_event(ObjectStorageEvent::LimitedKeysFound { keys, limits });
    assert_eq!((world.desired().keys, world.desired().key_limits), (later.keys, later.key_limits));
}

/// Interleaves requests, late reports, suspensions and restores.
#[test]
fn random_requests_never_purge_unasked_or_revive_a_key() {
    for seed in 1..=20_u64 {
        let (mut world, mut random) = (World::with_account(), seed.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        let (mut is_purge_requested, mut revoked) = (false, Vec::new());
        let (mut backup, mut read) = (world.state.clone(), world.desired());
        let mut at_gateway = read.keys.clone().unwrap();
        for _ in 0..60 {
            random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            let mut request = |name: &str, body: Value| world.workflow(&s3_account(), name, body).is_ok();
            match (random >> 33) % 12 {
                0 | 1 => _ = request("rotate-access-key", json!({})),
                2 | 3 => {
                    _ = request(
                        "revoke-access-key",
                        json!({ "accessKey": at_gateway.first().map_or("x", String::as_str) }),
                    )
                }
                4 => is_purge_requested |= request("purge", json!({})),
                5 => _ = world.delete(&s3_account()),
                6 => world.suspend(random >> 50 & 1 == 1),
                7 => backup = world.state.clone(),
                8 => {
                    world.restore(&backup);
                    world.apply(Command::Resume(ResumeCommand { without: vec!["h1".into()] })).unwrap();
                    (is_purge_requested, read) = (false, world.desired());
                }
                // The leader carries out what it read earlier, reports that, and reads the state again.
                _ => {
                    let event = match (&read.keys, read.removal) {
                        (None, _) => KeysFound(at_gateway.clone()),
                        (Some(_), Some(Removal::Purge)) => Locked("vault".into()),
                        (Some(_), _) => holding(random >> 40, 1),
                    };
                    if let Some(keys) = &read.keys {
                        assert!(keys.iter().all(|key| !revoked.contains(key)), "seed {seed}");
                        revoked.extend(
                            std::mem::replace(&mut at_gateway, keys.clone())
                                .into_iter()
                                .filter(|key| !keys.contains(key)),
                        );
                    }
                    let report = ObjectStorageCommand {
                        uid: read.uid,
                        resource_version: read.resource_version,
                        event,
                    };
                    let _ = world.apply(Command::ObjectStorage(Box::new(report)));
                    read = world.desired();
                }
            }
            let desired = world.desired();
            assert!(
                desired.removal != Some(Removal::Purge) || is_purge_requested && desired.is_suspended,
                "seed {seed}"
            );
            assert!(desired.keys.is_none_or(|keys| keys.len() <= 2), "seed {seed}");
        }
    }
}

#[test]
fn nearly_full_account_is_reported_once_until_it_has_room_again() {
    let mut world = World::with_account();
    world.subscribe();
    for (used_gb, quota_gb, expected) in [
        (79, 100, &[][..]),
        (80, 100, &["quota.warning assets (80 % / 100 GB)"]),
        (99, 100, &[]),
        (99, 200, &[]),
        (99, 50, &["quota.warning assets (198 % / 50 GB)"]),
    ] {
        world.put(&s3_account(), json!({ "quotaGB": quota_gb })).unwrap();
        world.account_event(holding(used_gb << 30, 1));
        assert_eq!(world.deliver("hook"), expected, "{used_gb} of {quota_gb}");
    }
}
