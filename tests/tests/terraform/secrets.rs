//! Secrets do not reach viewers, and survive the clients that cannot see them.

use rempart_api::{Kind, Urn};
use rempart_tests::{instance, stdout_of, tenant_command, volume};
use serde_json::{Value, json};

use crate::terraform::client::{fixture, object};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn secrets_are_withheld_from_readers_and_kept() {
    let fixture = fixture().await;
    let _host = fixture.simulated_host().await;
    let (alice, db) = (&fixture.alice, instance("db"));
    alice
        .put(&volume("boot"), &json!({ "spec": { "sizeGB": 1, "skuRef": "le500" } }))
        .await
        .expect("created");
    let config = object(json!({
        "name": "db", "sku_ref": "d2xs", "zone": "a", "boot_volume": { "device_ref": "boot" }, "user_data": "#canary",
    }));
    let state = fixture.provider().await.create("rempart_instance", &config).await;
    let viewer =
        json!({ "roles": ["seca.workspace-viewer"], "subs": ["vic"], "scopes": [{ "workspaces": ["w"] }] });
    alice
        .put(&Urn::in_tenant(Kind::RoleAssignment, "acme", "vic"), &json!({ "spec": viewer }))
        .await
        .expect("created");

    let vic = fixture.cluster.client(1, "vic").expect("a client");
    assert_eq!(alice.get(&db).await.expect("it exists").spec["userData"], "#canary");
    let seen = [
        vec![vic.get(&db).await.expect("it exists")],
        vic.list_all(&db.with_name(""), None).await.expect("a list"),
    ];
    for view in seen.concat() {
        assert!(view.withholds("userData") && !json!(view).to_string().contains("canary"), "{view:?}");
    }
    let refreshed = fixture.provider_as("vic").await.read("rempart_instance", &state).await;
    assert_eq!(refreshed, Some(state), "a plan with read-only credentials shows no difference");

    let home = tempfile::tempdir().expect("a home");
    let copy = json!(vic.get(&db).await.expect("it exists")).to_string();
    std::fs::write(home.path().join("db.json"), copy).expect("written");
    stdout_of(&mut tenant_command(&fixture.cluster, home.path(), "apply -f db.json"));
    assert_eq!(alice.get(&db).await.expect("it exists").spec["userData"], "#canary");

    let (operator, target) = (&fixture.operator, Urn::global(Kind::BackupTarget, "main"));
    let mut spec =
        json!({ "place": "s3://backups/x", "endpoint": "https://127.0.0.1:1", "accessKeyId": "id" });
    operator.put(&target, &json!({ "spec": spec })).await.expect_err("a new target needs its secret key");
    spec["secretAccessKey"] = json!("canary");
    let (_, view) = operator.put(&target, &json!({ "spec": spec })).await.expect("created");
    assert_eq!(view.spec["secretAccessKey"], Value::Null);
    operator.put(&target, &view.to_body()).await.expect("an update keeps the secret key");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn urls_that_grant_access_are_withheld_from_readers() {
    let fixture = fixture().await;
    let alice = &fixture.alice;
    let url = "https://127.0.0.1:1/canary?signature=canary";
    let config =
        object(json!({ "name": "chat", "url": url, "signing_secret": format!("whsec_{}", "A".repeat(32)) }));
    let state = fixture.provider().await.create("rempart_notification_channel", &config).await;
    let image = Urn::in_tenant(Kind::Image, "acme", "app");
    let spec = json!({ "cpuArchitecture": "amd64", "source": { "url": url, "checksum": "a".repeat(64) } });
    alice.put(&image, &json!({ "spec": spec })).await.expect("created");
    let permission =
        |provider: &str| json!({ "provider": provider, "resources": ["*"], "verb": ["get", "list"] });
    let providers =
        [Kind::Image, Kind::NotificationChannel].map(|kind| format!("{}/v1", kind.info().provider.name()));
    let role = json!({ "spec": { "permissions": providers.map(|provider| permission(&provider)) } });
    alice.put(&Urn::in_tenant(Kind::Role, "acme", "reader"), &role).await.expect("created");
    let reader =
        json!({ "spec": { "roles": ["reader"], "subs": ["vic"], "scopes": [{ "tenants": ["acme"] }] } });
    alice.put(&Urn::in_tenant(Kind::RoleAssignment, "acme", "vic"), &reader).await.expect("created");

    let vic = fixture.cluster.client(1, "vic").expect("a client");
    for (urn, field) in
        [(image, "source"), (Urn::in_tenant(Kind::NotificationChannel, "acme", "chat"), "url")]
    {
        assert!(alice.get(&urn).await.expect("it exists").spec[field].to_string().contains(url));
        let view = vic.get(&urn).await.expect("it exists");
        assert!(view.withholds(field) && !json!(view).to_string().contains("canary"), "{view:?}");
    }
    let refreshed = fixture.provider_as("vic").await.read("rempart_notification_channel", &state).await;
    assert_eq!(refreshed.expect("it exists")["url"], state["url"]);
}
