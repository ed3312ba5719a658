//! The provider and `rempart apply` clear no setting that their user did not mention, and no request clears a safeguard that it omits.

use rempart_api::failover::FAILOVER;
use rempart_api::protection::DELETION_PROTECTION;
use rempart_api::{Kind, Urn};
use rempart_tests::{instance, stdout_of, tenant_command, volume};
use serde_json::{Value, json};

use crate::terraform::client::{Fixture, fixture, object};

fn rempart(fixture: &Fixture, line: &str) -> String {
    stdout_of(&mut tenant_command(&fixture.cluster, fixture.dir.path(), &format!("-w w {line}")))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn saved_plan_changes_only_the_settings_that_it_shows() {
    let fixture = fixture().await;
    let _host = fixture.simulated_host().await;
    let mut provider = fixture.provider().await;
    provider
        .create("rempart_block_storage", &object(json!({ "name": "boot", "size_gb": 1, "sku_ref": "le500" })))
        .await;
    let config = object(
        json!({ "name": "db", "sku_ref": "d2xs", "zone": "a", "boot_volume": { "device_ref": "boot" } }),
    );
    let state = provider.create("rempart_instance", &config).await;
    let mut labelled = config.clone();
    labelled.insert("labels".to_owned(), json!({ "tier": "db" }).into());
    let (planned, _) = provider.plan("rempart_instance", Some(&state), &labelled).await.expect("a plan");
    let read = async || json!(fixture.alice.get(&instance("db")).await.expect("it exists"));
    let mut body = read().await;
    body["extensions"] = json!({ DELETION_PROTECTION: "on", FAILOVER: "high" });
    fixture.alice.put(&instance("db"), &body).await.expect("accepted");
    let state = provider.apply("rempart_instance", Some(&state), Some(planned)).await.0.expect("a state");
    assert_eq!(
        (&read().await["labels"]["tier"], &read().await["extensions"]),
        (&json!("db"), &body["extensions"])
    );

    // Even after a refresh, only a configuration that says so removes the protection.
    let state = provider.read("rempart_instance", &state).await.expect("a state");
    let (planned, _) = provider.plan("rempart_instance", Some(&state), &labelled).await.expect("a plan");
    let state = provider.apply("rempart_instance", Some(&state), Some(planned)).await.0.expect("a state");
    assert_eq!(read().await["extensions"], body["extensions"]);
    labelled.insert("deletion_protection".to_owned(), json!(false).into());
    let (planned, _) = provider.plan("rempart_instance", Some(&state), &labelled).await.expect("a plan");
    provider.apply("rempart_instance", Some(&state), Some(planned)).await;
    assert_eq!(read().await["extensions"], json!({ FAILOVER: "high" }));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn applied_file_clears_a_setting_only_on_request() {
    let fixture = fixture().await;
    rempart(&fixture, "backup-schedule set nightly --all-instances --keep 30 --keep-daily 7 --quiesce");
    let apply = |document: &Value, options: &str| {
        std::fs::write(fixture.dir.path().join("file.json"), document.to_string()).expect("written");
        let applied = rempart(&fixture, &format!("apply -f file.json -o json {options}"));
        serde_json::from_str::<Value>(&applied).expect("JSON")[0].take()
    };
    let file = |spec| json!({ "metadata": { "kind": "backup-schedule", "name": "nightly" }, "spec": spec });
    assert_eq!(apply(&file(json!({})), "--dry-run")["action"], "none");
    let kept = json!({ "allInstances": true, "everyHours": 6, "keep": 30, "keepDaily": 7 });
    assert_eq!(apply(&file(json!({ "everyHours": 6, "quiesce": false })), "")["spec"], kept);
    let mut copy = apply(&file(json!({ "keepDaily": null })), "--atomic");
    assert_eq!(copy["spec"], json!({ "allInstances": true, "everyHours": 6, "keep": 30 }));
    copy["spec"] = json!({ "keep": 30 });
    assert_eq!(
        apply(&copy, "")["spec"],
        json!({ "allInstances": true, "allVolumes": true, "everyHours": 24, "keep": 30 })
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_updates_keep_each_others_settings() {
    let fixture = fixture().await;
    let spec = json!({ "sizeGB": 1, "skuRef": "le500" });
    fixture.alice.create(&volume("data"), &json!({ "spec": spec })).await.expect("created");
    let mut updates = tokio::task::JoinSet::new();
    for number in 0..12 {
        let alice = fixture.alice.clone();
        let body = json!({ "keepOmitted": true, "annotations": { format!("rempart.later/{number}"): "x" }, "spec": spec });
        updates.spawn(async move { alice.put(&volume("data"), &body).await.expect("accepted") });
    }
    updates.join_all().await;
    let annotations = fixture.alice.get(&volume("data")).await.expect("it exists").annotations;
    assert_eq!(annotations.unwrap_or_default().len(), 12);
    let (_, replaced) = fixture.alice.put(&volume("data"), &json!({ "spec": spec })).await.expect("accepted");
    assert_eq!(replaced.annotations, None, "a plain PUT replaces");

    let put_host = async |spec: Value| {
        let body = json!({ "keepOmitted": true, "spec": spec });
        fixture.operator.put(&Urn::global(Kind::Host, "h"), &body).await.map(|(_, view)| view.spec)
    };
    put_host(json!({ "zone": "a", "bmcUrl": "https://127.0.0.1:1", "bmcUsername": "u", "bmcPassword": "p" }))
        .await
        .expect("accepted");
    assert_eq!(
        put_host(json!({ "zone": "a", "cordoned": true })).await.expect("accepted")["bmcUsername"],
        "u"
    );
    put_host(json!({ "zone": "a", "bmcUrl": "https://127.0.0.1:2" }))
        .await
        .expect_err("the password does not follow the URL");
    let without_bmc = put_host(json!({ "zone": "a", "bmcUrl": null })).await.expect("accepted");
    assert!(without_bmc["cordoned"] == true && without_bmc["bmcUsername"].is_null(), "{without_bmc}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn plain_put_keeps_the_safeguards_that_it_omits() {
    let fixture = fixture().await;
    let (alice, data) = (&fixture.alice, volume("data"));
    let mut body =
        json!({ "extensions": { DELETION_PROTECTION: "on" }, "spec": { "sizeGB": 1, "skuRef": "le500" } });
    alice.put(&data, &body).await.expect("created");
    for labels in [json!({ "team": "a" }), json!({})] {
        let (_, view) =
            alice.put(&data, &json!({ "labels": labels, "spec": body["spec"] })).await.expect("accepted");
        assert_eq!(view.extensions, None, "SECA's clients expect what they sent");
        assert_eq!(view.status.expect("a status")["keptExtensions"], body["extensions"]);
        alice.delete(&data).await.expect_err("it is still protected");
    }
    assert!(rempart(&fixture, "list volumes").contains("yes"));
    rempart(&fixture, "unprotect volume data");
    body["extensions"][DELETION_PROTECTION] = json!("off");
    assert_eq!(json!(alice.get(&data).await.expect("it exists").all_extensions()), body["extensions"]);
    alice.delete(&data).await.expect("deleted");

    let bmc =
        json!({ "bmcUrl": "https://127.0.0.1:1", "bmcUsername": "u", "bmcPassword": "p", "cordoned": true });
    let retention =
        json!({ "keep": 30, "keepDaily": 7, "keepWeekly": 4, "keepMonthly": 12, "timeZone": "Europe/Paris" });
    for (urn, plain, safeguards, (field, off)) in [
        (
            data.sibling(Kind::BackupSchedule, "nightly"),
            json!({ "everyHours": 6 }),
            retention,
            ("keepMonthly", json!(null)),
        ),
        (Urn::global(Kind::Host, "h"), json!({ "zone": "a" }), bmc, ("bmcUrl", json!(null))),
        (
            Urn::in_tenant(Kind::Budget, "acme", "all"),
            json!({ "amount": 100, "currency": "EUR" }),
            json!({ "enforced": true }),
            ("enforced", json!(false)),
        ),
        (
            Urn::global(Kind::Tenant, "idle"),
            json!({ "owners": ["bob"] }),
            json!({ "suspended": true }),
            ("suspended", json!(false)),
        ),
    ] {
        let client = if urn.tenant().is_empty() { &fixture.operator } else { alice };
        let put = async |more: Value| {
            let mut spec = plain.clone();
            more.as_object().into_iter().flatten().for_each(|(key, value)| spec[key] = value.clone());
            client.put(&urn, &json!({ "spec": spec })).await.expect("accepted").1.spec
        };
        let guarded = put(safeguards).await;
        assert_eq!(put(json!({})).await, guarded, "{urn}");
        assert_ne!(put(json!({ field: off })).await[field], guarded[field], "{urn}");
    }

    let sku = Urn::in_tenant(Kind::StorageSku, "public", "safe");
    let spec = json!({ "iops": 500, "type": "local-durable", "minVolumeSize": 1 });
    let extensions = json!({ rempart_api::storage::ENCRYPTION: "luks" });
    fixture.operator.put(&sku, &json!({ "extensions": extensions, "spec": spec })).await.expect("created");
    let (_, view) = fixture.operator.put(&sku, &json!({ "spec": spec })).await.expect("accepted");
    assert_eq!(json!(view.extensions), extensions);

    let (acme, spec) = (Urn::global(Kind::Tenant, "acme"), json!({ "owners": ["alice"] }));
    let required =
        |value| json!({ "extensions": { rempart_api::storage::REQUIRE_ENCRYPTION: value }, "spec": spec });
    fixture.operator.put(&acme, &required("on")).await.expect("accepted");
    fixture.operator.put(&acme, &json!({ "spec": spec })).await.expect("accepted");
    alice.put(&acme, &required("off")).await.expect_err("only an operator may");
    let (_, view) = alice.put(&volume("late"), &json!({ "spec": body["spec"] })).await.expect("created");
    assert_eq!(view.status.expect("a status")["encrypted"], true);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn provider_detaches_only_the_volumes_that_it_attached() {
    let fixture = fixture().await;
    let _host = fixture.simulated_host().await;
    let mut provider = fixture.provider().await;
    for name in ["boot", "own", "foreign", "late"] {
        rempart(&fixture, &format!("volume create {name} --size-gb 1"));
    }
    let mut config = object(json!({
        "name": "db", "sku_ref": "d2xs", "zone": "a", "boot_volume": { "device_ref": "boot" }, "data_volumes": [{ "device_ref": "own" }],
    }));
    let state = provider.create("rempart_instance", &config).await;
    rempart(&fixture, "volume attach db foreign");
    let state = provider.read("rempart_instance", &state).await.expect("a state");
    assert_eq!(provider.plan("rempart_instance", Some(&state), &config).await.expect("a plan").0, state);

    config.remove("data_volumes");
    let (planned, _) = provider.plan("rempart_instance", Some(&state), &config).await.expect("a plan");
    rempart(&fixture, "volume attach db late");
    let state = provider.apply("rempart_instance", Some(&state), Some(planned)).await.0.expect("a state");
    let attached =
        fixture.alice.get(&instance("db")).await.expect("it exists").spec["dataVolumes"].to_string();
    assert_eq!(
        ["own", "foreign", "late"].map(|name| attached.contains(name)),
        [false, true, true],
        "{attached}"
    );
    let state = provider.read("rempart_instance", &state).await.expect("a state");
    assert_eq!(provider.plan("rempart_instance", Some(&state), &config).await.expect("a plan").0, state);

    // Nor does a plan undo the sources that the server gives a schedule.
    let config = object(json!({ "name": "nightly" }));
    let state = provider.create("rempart_backup_schedule", &config).await;
    let state = provider.read("rempart_backup_schedule", &state).await.expect("a state");
    assert_eq!(
        provider.plan("rempart_backup_schedule", Some(&state), &config).await.expect("a plan").0,
        state
    );
}
