//! Tests resource lifecycles through the provider protocol, without Terraform.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair as _};
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use rempart_api::{Kind, Urn};
use rempart_terraform::value::Value;
use serde_json::{Value as Json, json};

use crate::terraform::client::{Provider, attribute_of, fixture, object};

const VOLUME: &str = "rempart_block_storage";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn resource_lifecycle_never_overwrites_concurrent_changes() {
    let fixture = fixture().await;
    let mut provider = fixture.provider().await;
    let config =
        object(json!({ "name": "disk", "size_gb": 5, "sku_ref": "skus/LE500", "labels": { "a": "b" } }));
    let created = provider.create(VOLUME, &config).await;
    let urn = Urn::in_workspace(Kind::BlockStorage, "acme", "w", "disk");
    assert_eq!(
        (created["id"].text(), created["state"].text()),
        (Some(urn.to_string().as_str()), Some("active"))
    );

    // After a read, the plan is empty, however the reference is spelled.
    let read = provider.read(VOLUME, &created).await.expect("it exists");
    assert_eq!(read, created);
    let mut same = config.clone();
    same.insert("sku_ref".to_owned(), "seca.storage/v1/tenants/acme/skus/LE500".into());
    assert_eq!(provider.plan(VOLUME, Some(&read), &same).await, Ok((read.clone(), vec![])));

    // Drift is detected and reverted.
    let drifted = json!({ "labels": { "a": "c" }, "spec": { "sizeGB": 6, "skuRef": "skus/LE500" } });
    fixture.alice.put(&urn, &drifted).await.expect("changed");
    let read = provider.read(VOLUME, &created).await.expect("it exists");
    assert_eq!(
        (&read["size_gb"], &read["labels"]),
        (&Value::from(json!(6)), &Value::from(json!({ "a": "c" })))
    );
    let less = provider.plan(VOLUME, Some(&read), &config).await.expect_err("it only grows");
    assert_eq!(attribute_of(&less[0]), "size_gb");
    let mut grown = config.clone();
    grown.insert("size_gb".to_owned(), json!(7).into());
    let (planned, replacing) = provider.plan(VOLUME, Some(&read), &grown).await.expect("a plan");
    assert_eq!(replacing, [""; 0]);
    let (changed, diagnostics) = provider.apply(VOLUME, Some(&read), Some(planned)).await;
    assert_eq!(
        (changed.as_ref().map(|one| &one["size_gb"]), &diagnostics[..]),
        (Some(&json!(7).into()), &[][..])
    );

    // A foreign resource is not taken over, and the message explains how it could be.
    let other = Urn::in_workspace(Kind::BlockStorage, "acme", "w", "other");
    let foreign = json!({ "spec": { "sizeGB": 9, "skuRef": "skus/LE500" } });
    fixture.alice.put(&other, &foreign).await.expect("a volume");
    let mut conflicting = config.clone();
    conflicting.insert("name".to_owned(), "other".into());
    let (planned, _) = provider.plan(VOLUME, None, &conflicting).await.expect("a plan");
    let (state, diagnostics) = provider.apply(VOLUME, None, Some(planned)).await;
    assert!(
        state.is_none() && diagnostics[0].detail.contains(&format!("id = \"{other}\"")),
        "{diagnostics:?}"
    );
    assert_eq!(fixture.alice.get(&other).await.expect("it exists").spec["sizeGB"], 9);
    let read = provider.import(VOLUME, "other").await;
    assert_eq!(read["size_gb"], json!(9).into());

    // A resource created by an apply that was interrupted before saving its state is adopted.
    let mut cut = config;
    cut.insert("name".to_owned(), "cut".into());
    let lost = provider.create(VOLUME, &cut).await;
    let mut provider = fixture.provider().await;
    assert_eq!(provider.create(VOLUME, &cut).await, lost);
    // With create_before_destroy, the old resource would be deleted now, but it is the same as the new one.
    let (_, diagnostics) = provider.apply(VOLUME, Some(&lost), None).await;
    assert!(
        provider.read(VOLUME, &lost).await.is_some() && diagnostics[0].summary.contains("was not deleted"),
        "{diagnostics:?}"
    );
    let (planned, _) = provider.plan(VOLUME, None, &cut).await.expect("a plan");
    let (second, diagnostics) = provider.apply(VOLUME, None, Some(planned)).await;
    assert!(second.is_none() && diagnostics[0].summary.contains("twice"), "{diagnostics:?}");

    let (deleted, diagnostics) = provider.apply(VOLUME, changed.as_ref(), None).await;
    assert_eq!((deleted, &diagnostics[..]), (None, &[][..]));
    assert_eq!(provider.read(VOLUME, &created).await, None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn server_errors_point_to_the_invalid_attribute() {
    let fixture = fixture().await;
    let mut provider = fixture.provider().await;
    let mut refused = async |type_name: &str, config: Json| {
        let (planned, _) = provider.plan(type_name, None, &object(config)).await.expect("a plan");
        let (created, diagnostics) = provider.apply(type_name, None, Some(planned)).await;
        assert!(created.is_none() && !diagnostics.is_empty(), "{diagnostics:?}");
        (attribute_of(&diagnostics[0]), diagnostics[0].detail.clone())
    };
    let disk = |sku: &str, gb: u32, name: &str| json!({ "name": name, "size_gb": gb, "sku_ref": sku });
    let (at, why) = refused(VOLUME, disk("skus/nope", 5, "disk")).await;
    assert!(at == "sku_ref" && why.contains("nope"), "{at}: {why}");
    let (at, why) = refused(VOLUME, disk("skus/LE500", 0, "disk")).await;
    assert!(at == "size_gb" && !why.is_empty(), "{at}: {why}");
    let (_, why) = refused(VOLUME, disk("skus/LE500", 5, "Disk")).await;
    assert!(why.contains("lower"), "{why}");
    let rules = json!([{ "direction": "egress" }, { "direction": "ingress", "ports": { "from": 70_000 } }]);
    let (at, why) = refused("rempart_security_group", json!({ "name": "web", "rules": rules })).await;
    assert!(at.starts_with("rules.1.ports"), "{at}: {why}");
    let network = json!({ "spec": { "cidr": { "ipv4": "10.0.0.0/16" }, "skuRef": "skus/n1k" } });
    let routes = json!({ "spec": { "routes": [{ "destinationCidrBlock": "0.0.0.0/0", "targetRef": "internet-gateways/out" }] } });
    for (urn, body) in [
        (Urn::in_workspace(Kind::Network, "acme", "w", "nw"), network),
        (Urn::in_workspace(Kind::InternetGateway, "acme", "w", "out"), json!({ "spec": {} })),
        (Urn::in_network(Kind::RouteTable, "acme", "w", "nw", "main"), routes),
    ] {
        fixture.alice.put(&urn, &body).await.expect("it is created");
    }
    let outside = json!({ "network": "nw", "name": "s", "cidr": { "ipv4": "10.1.0.0/24" }, "route_table_ref": "main", "zone": "a" });
    let (at, why) = refused("rempart_subnet", outside).await;
    assert!(
        at == "cidr.ipv4" && why.contains("10.1.0.0/24 must be inside") && why.contains("10.0.0.0/16"),
        "{at}: {why}"
    );
    let quota = json!({ "spec": { "owners": ["alice"], "quota": { "volumes": 0 } } });
    fixture.operator.put(&Urn::global(Kind::Tenant, "acme"), &quota).await.expect("a quota");
    let (_, why) = refused(VOLUME, disk("skus/LE500", 5, "disk")).await;
    assert!(why.contains("volumes"), "{why}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn image_is_created_from_the_planned_file() {
    let fixture = fixture().await;
    let mut provider = fixture.provider().await;
    let file = fixture.dir.path().join("disk.raw");
    std::fs::write(&file, vec![1; 1 << 20]).expect("written");
    let image = "rempart_image";
    let config = object(json!({ "name": "disk", "source_file": file, "cpu_architecture": "amd64" }));
    let created = provider.create(image, &config).await;
    assert_eq!(created["state"], "active".into());
    // After an interruption before the state was saved, the image is found again and not uploaded twice.
    assert_eq!(fixture.provider().await.create(image, &config).await, created);
    let volumes = Urn::in_workspace(Kind::BlockStorage, "acme", "w", "");
    let left = fixture.alice.list_all(&volumes, None).await.expect("a list");
    assert!(left.iter().all(|volume| volume.metadata.deleted_at.is_some()), "what was on the way is gone");
    let read = provider.read(image, &created).await.expect("it exists");
    assert_eq!(provider.plan(image, Some(&read), &config).await, Ok((created.clone(), vec![])));
    let mut labelled = config.clone();
    labelled.insert("labels".to_owned(), json!({ "a": "b" }).into());
    let (planned, replacing) = provider.plan(image, Some(&read), &labelled).await.expect("a plan");
    let (read, diagnostics) = provider.apply(image, Some(&read), Some(planned)).await;
    assert_eq!((replacing.len(), &diagnostics[..]), (0, &[][..]));
    let read = read.expect("it exists");

    std::fs::write(&file, vec![2; 1 << 20]).expect("written");
    let (planned, replacing) = provider.plan(image, Some(&read), &config).await.expect("a plan");
    assert_eq!(replacing, ["source_sha256"]);
    assert_ne!(planned["source_sha256"], created["source_sha256"]);
    assert_eq!(provider.apply(image, Some(&read), None).await, (None, vec![]));
    assert_eq!(provider.create(image, &config).await["source_sha256"], planned["source_sha256"]);

    // A refused upload leaves nothing behind.
    std::fs::write(&file, [&b"PK\x03\x04"[..], &[0; 1020]].concat()).expect("written");
    let mut archive = config.clone();
    archive.insert("name".to_owned(), "archive".into());
    let (planned, _) = provider.plan(image, None, &archive).await.expect("a plan");
    let (created, diagnostics) = provider.apply(image, None, Some(planned)).await;
    assert!(created.is_none() && diagnostics[0].detail.contains("zip"), "{diagnostics:?}");
    let left = fixture.alice.list_all(&volumes, None).await.expect("a list");
    assert!(left.iter().all(|volume| volume.metadata.deleted_at.is_some()), "what was on the way is gone");

    // An existing volume that happens to have the upload's name belongs to someone else.
    let foreign = Urn::in_workspace(Kind::BlockStorage, "acme", "w", "theirs-upload");
    let spec = json!({ "spec": { "sizeGB": 1, "skuRef": "skus/LE500" } });
    let before = fixture.alice.create(&foreign, &spec).await.expect("a volume");
    let mut conflicting = config.clone();
    conflicting.insert("name".to_owned(), "theirs".into());
    let (planned, _) = provider.plan(image, None, &conflicting).await.expect("a plan");
    let (created, diagnostics) = provider.apply(image, None, Some(planned)).await;
    assert!(created.is_none() && diagnostics[0].summary.contains("already"), "{diagnostics:?}");
    let after = fixture.alice.get(&foreign).await.expect("it exists");
    assert_eq!(after.metadata.resource_version, before.metadata.resource_version);

    std::fs::remove_file(&file).expect("removed");
    let missing = provider.plan(image, None, &config).await.expect_err("no file");
    assert_eq!(attribute_of(&missing[0]), "source_file");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn secrets_reach_the_server_but_not_the_plan_or_state() {
    let fixture = fixture().await;
    let mut provider = fixture.provider_as("operator").await;
    let target = "rempart_backup_target";
    let config = |secret: &str, version: u32, region: &str| {
        object(json!({
            "name": "bucket", "place": "s3://bucket/p", "region": region, "access_key_id": "a", "secret_access_key_wo": secret,
            "secret_access_key_wo_version": version,
        }))
    };
    // Only the recovery kit shows the secret.
    let stored = async || {
        let kit = fixture.operator.recovery_kit().await.expect("a kit").text;
        ["first", "second", "third"]
            .into_iter()
            .find(|secret| kit.contains(&format!("= {secret:?}")))
            .unwrap_or_default()
    };
    let mut state = provider.create(target, &config("first", 1, "a")).await;
    assert_eq!(stored().await, "first");
    // A new secret is sent only with a new version; the stored one survives other changes.
    for (config, expected) in [(config("second", 1, "b"), "first"), (config("third", 2, "b"), "third")] {
        let (planned, _) = provider.plan(target, Some(&state), &config).await.expect("a plan");
        let (changed, diagnostics) = provider.apply_with(target, Some(&state), Some(planned), &config).await;
        assert_eq!(diagnostics, []);
        state = changed.expect("it exists");
        assert_eq!(stored().await, expected);
        assert!(
            state.values().all(|value| !["first", "second", "third"].map(Value::from).contains(value)),
            "{state:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn plan_warns_about_exceeded_quotas() {
    let fixture = fixture().await;
    let quota = json!({ "spec": { "owners": ["alice"], "quota": { "volumes": 1 } } });
    fixture.operator.put(&Urn::global(Kind::Tenant, "acme"), &quota).await.expect("a quota");
    let mut provider = fixture.provider().await;
    let mut warned = async |type_name: &str, config: Json| {
        provider.plan(type_name, None, &object(config)).await.expect("a plan");
        provider.warnings.join("; ")
    };
    // In a workspace that the same plan makes.
    assert_eq!(warned("rempart_workspace", json!({ "name": "new" })).await, "");
    let disk =
        |name: &str| json!({ "workspace": "new", "name": name, "size_gb": 1, "sku_ref": "skus/LE500" });
    assert_eq!(warned(VOLUME, disk("one")).await, "");
    let warning = warned(VOLUME, disk("two")).await;
    assert!(warning.contains("is limited to 1 volume ("), "{warning}");
    // No warning is attributed to a resource that depends on the refused one.
    let two = "seca.storage/v1/tenants/acme/workspaces/new/block-storages/two";
    let instance = json!({ "workspace": "new", "name": "i", "sku_ref": "skus/DXS", "zone": "a", "boot_volume": { "device_ref": two } });
    assert_eq!(warned("rempart_instance", instance).await, "");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn plan_warns_about_the_deletion_of_a_scheduled_volume() {
    let fixture = fixture().await;
    let config = object(json!({ "workspace": "w", "name": "data", "size_gb": 1, "sku_ref": "skus/LE500" }));
    let state = fixture.provider().await.create(VOLUME, &config).await;
    let schedule = Urn::in_workspace(Kind::BackupSchedule, "acme", "w", "daily");
    fixture
        .alice
        .put(&schedule, &json!({ "spec": { "blockStorageRefs": ["data"] } }))
        .await
        .expect("a schedule");
    let warnings = fixture.provider().await.plan_to_delete(VOLUME, &state).await;
    assert!(matches!(&warnings[..], [one] if one.summary.contains("schedule daily")), "{warnings:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn plan_warns_about_a_new_rule_open_to_all_sources_and_ports() {
    let fixture = fixture().await;
    let mut provider = fixture.provider().await;
    let group = "rempart_security_group";
    let mut rules = vec![
        json!({ "direction": "egress" }),
        json!({ "direction": "ingress", "protocol": "icmp" }),
        json!({ "direction": "ingress", "ports": { "from": 22 } }),
        json!({ "direction": "ingress", "source_ref": ["0.0.0.0/0", "::/0"] }),
        json!({ "direction": "ingress", "protocol": "tcp" }),
    ];
    let config = |rules: &[Json]| object(json!({ "name": "web", "rules": rules }));
    let created = provider.create(group, &config(&rules)).await;
    assert!(
        matches!(&provider.warnings[..], [one] if one.contains("neither ports nor")),
        "{:?}",
        provider.warnings
    );
    provider.plan(group, Some(&created), &config(&rules)).await.expect("a plan");
    assert_eq!(provider.warnings, [""; 0]);
    rules[2] = json!({ "direction": "ingress", "source_ref": [] });
    provider.plan(group, Some(&created), &config(&rules)).await.expect("a plan");
    assert_eq!(provider.warnings.len(), 1);
    rules[2] = json!({ "direction": "ingress", "source_ref": ["0.0.0.0/20", "10.0.0.0/20"] });
    provider.plan(group, Some(&created), &config(&rules)).await.expect("a plan");
    assert!(
        matches!(&provider.warnings[..], [one] if one.contains("assigned_cidr")),
        "{:?}",
        provider.warnings
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn plan_tries_an_unreachable_server_only_once() {
    let dir = tempfile::tempdir().expect("a directory");
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let server = format!("http://{}", listener.local_addr().expect("an address"));
    let requests = Arc::new(AtomicUsize::new(0));
    let count = requests.clone();
    tokio::spawn(async move {
        while listener.accept().await.is_ok() {
            count.fetch_add(1, SeqCst);
        }
    });
    let config = json!({ "server": server, "token": "t", "tenant": "acme", "workspace": "w" });
    let mut provider = Provider::start(dir.path(), config).await;
    let mut plan = async |name: &str| {
        let config = object(json!({ "name": name, "size_gb": 1, "sku_ref": "skus/LE500" }));
        provider.plan(VOLUME, None, &config).await.expect("a plan");
        requests.load(SeqCst)
    };
    let first = plan("one").await;
    assert!(first > 0);
    assert_eq!([plan("two").await, plan("three").await], [first; 2]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_service_account_signs_with_its_key() {
    let fixture = fixture().await;
    let owners = json!({ "spec": { "owners": ["alice", "sa:acme/deploy"] } });
    fixture.operator.put(&Urn::global(Kind::Tenant, "acme"), &owners).await.expect("an owner");
    let key = Ed25519KeyPair::generate().expect("a key");
    let account = async |kid: &str| {
        let x = URL_SAFE_NO_PAD.encode(key.public_key().as_ref());
        let spec = json!({ "spec": { "keys": [{ "kid": kid, "kty": "OKP", "crv": "Ed25519", "x": x }] } });
        let urn = Urn::in_tenant(Kind::ServiceAccount, "acme", "deploy");
        fixture.alice.put(&urn, &spec).await.expect("an account");
    };
    account("first").await;
    let file = fixture.dir.path().join("deploy.pem");
    let pem = STANDARD.encode(key.to_pkcs8v1().expect("its bytes").as_ref());
    let text = format!("-----BEGIN PRIVATE KEY-----\n{pem}\n-----END PRIVATE KEY-----\n");
    std::fs::write(&file, text).expect("written");
    std::fs::set_permissions(&file, Permissions::from_mode(0o600)).expect("its mode");
    let config = json!({
        "server": fixture.cluster.layout.url(1), "tenant": "acme", "workspace": "w", "service_account": "sa:acme/deploy",
        "private_key_id": "first", "private_key_file": file,
    });
    let mut provider = Provider::start(fixture.dir.path(), config).await;
    let disk = |name: &str| object(json!({ "name": name, "size_gb": 1, "sku_ref": "skus/LE500" }));
    provider.create(VOLUME, &disk("one")).await;
    // A self-signed token that expired long ago.
    let subject = "sa:acme/deploy";
    let claims = json!({ "iss": subject, "sub": subject, "aud": "rempart-api", "iat": 1, "exp": 2 });
    let signed = [json!({ "alg": "EdDSA", "kid": "first" }), claims]
        .map(|part| URL_SAFE_NO_PAD.encode(part.to_string()))
        .join(".");
    let token = format!("{signed}.{}", URL_SAFE_NO_PAD.encode(key.sign(signed.as_bytes())));
    let config = json!({ "server": fixture.cluster.layout.url(1), "tenant": "acme", "workspace": "w", "token": token });
    let mut late = Provider::start(fixture.dir.path(), config).await;
    let (planned, _) = late.plan(VOLUME, None, &disk("two")).await.expect("a plan");
    let (created, diagnostics) = late.apply(VOLUME, None, Some(planned)).await;
    let why = &diagnostics[0].detail;
    assert!(
        created.is_none() && why.contains("has expired") && why.contains("REMPART_TOKEN"),
        "{diagnostics:?}"
    );
    // Rename the account's key.
    account("second").await;
    let (planned, _) = provider.plan(VOLUME, None, &disk("two")).await.expect("a plan");
    let (created, diagnostics) = provider.apply(VOLUME, None, Some(planned)).await;
    assert!(created.is_none() && diagnostics[0].detail.contains("private_key_id"), "{diagnostics:?}");
}
