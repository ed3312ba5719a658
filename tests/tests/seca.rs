//! Tests the behaviour that third-party SECA clients rely on: statuses and problem types, names echoed as requested, and the order
//! of checks.

use rempart_api::client::{Client, ClientError, Deleted, Page};
use rempart_api::region::RegionSpec;
use rempart_api::workspace::WorkspaceStatus;
use rempart_api::{Kind, ProblemType, ResourceView, Scope, Urn};
use rempart_tests::Cluster;
use serde_json::{Value, json};

struct Fixture {
    _dir: tempfile::TempDir,
    cluster: Cluster,
    operator: Client,
    alice: Client,
}

/// Starts a cluster with the specification's status table. Both tables describe the same behaviour.
async fn fixture() -> Fixture {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let settings = [("REMPART_STATUS_TABLE", "spec")];
    let cluster = Cluster::start_with(&dir.path().join("c"), 1, &settings).await.expect("a cluster");
    let operator = cluster.client(1, "operator").expect("a client");
    let alice = cluster.client(1, "alice").expect("a client");
    let tenant = json!({ "spec": { "owners": ["alice"] } });
    operator.put(&Urn::global(Kind::Tenant, "acme"), &tenant).await.expect("a tenant");
    alice.put(&Urn::in_tenant(Kind::Workspace, "acme", "w"), &json!({})).await.expect("a workspace");
    Fixture { _dir: dir, cluster, operator, alice }
}

fn in_workspace(kind: Kind, name: &str) -> Urn {
    Urn::in_workspace(kind, "acme", "w", name)
}

fn refused<T: std::fmt::Debug>(answer: Result<T, ClientError>) -> (u16, ProblemType, String) {
    match answer {
        Err(ClientError::Problem(problem)) => (
            problem.status,
            problem.class,
            problem.sources.first().map(|source| source.pointer.clone()).unwrap_or_default(),
        ),
        other => panic!("it is refused: {other:?}"),
    }
}

#[tokio::test]
async fn api_behaves_as_seca_clients_expect() {
    let fixture = fixture().await;
    check_types_and_values(&fixture.alice).await;
    check_permissions_precede_validation(&fixture).await;
    check_shared_tenant_alias(&fixture).await;
    check_shared_tenant_is_protected(&fixture).await;
    check_architectures(&fixture).await;
    check_rempart_client(&fixture).await;
    check_http_edge_cases(&fixture).await;
}

/// A wrong JSON type gets 400, and an invalid value gets 422.
async fn check_types_and_values(alice: &Client) {
    let volume = |size: Value| json!({ "spec": { "sizeGB": size, "skuRef": "skus/le500" } });
    let direction = |value: Value| json!({ "spec": { "direction": value } });
    let bad = ProblemType::InvalidRequest;
    let invalid = ProblemType::ValidationError;
    for (kind, body, status, class, pointer) in [
        (Kind::BlockStorage, volume(json!("5")), 400, bad, "/spec/sizeGB"),
        (Kind::BlockStorage, volume(json!(1.5)), 400, bad, "/spec/sizeGB"),
        (Kind::BlockStorage, volume(json!(-1)), 422, invalid, "/spec/sizeGB"),
        (Kind::BlockStorage, volume(json!(null)), 422, invalid, "/spec/sizeGB"),
        (
            Kind::BlockStorage,
            json!({ "spec": { "sizeGB": 5, "skuRef": {} } }),
            422,
            invalid,
            "/spec/skuRef/resource",
        ),
        (Kind::SecurityGroupRule, direction(json!("in")), 422, invalid, "/spec/direction"),
        (Kind::SecurityGroupRule, direction(json!(5)), 400, bad, "/spec/direction"),
        (Kind::SecurityGroupRule, json!({ "spec": {} }), 422, invalid, "/spec/direction"),
        (Kind::SecurityGroupRule, direction(json!({ "ingress": null })), 400, bad, "/spec/direction"),
        (
            Kind::Network,
            json!({ "spec": { "cidr": ["10.0.0.0/16"], "skuRef": "n1k" } }),
            400,
            bad,
            "/spec/cidr",
        ),
        (
            Kind::BlockStorage,
            json!({ "spec": { "sizeGB": 5, "skuRef": { "resource": "skus/le500", "tenant": "nope" } } }),
            422,
            invalid,
            "/spec/skuRef",
        ),
        (
            Kind::SecurityGroupRule,
            json!({ "spec": {
                "direction": "ingress",
                "sourceRef": ["10.0.0.1", { "resource": "instances/x", "workspace": "w".repeat(200_000) }],
            } }),
            422,
            invalid,
            "/spec/sourceRef/1",
        ),
    ] {
        let answer = refused(alice.put(&in_workspace(kind, "x"), &body).await);
        assert_eq!(answer, (status, class, pointer.to_owned()), "{body}");
    }
    // Client input is echoed only up to the problem's size limit.
    let long = "k".repeat(1000);
    let body = json!({ "spec": { "direction": "ingress", "annotations": { long: 5 } } });
    let answer = refused(alice.put(&in_workspace(Kind::SecurityGroupRule, "x"), &body).await);
    assert_eq!((answer.0, answer.2.chars().count()), (400, 256));
}

/// Checks SECA's order: 401, 403, then request errors. A version may be any integer.
async fn check_permissions_precede_validation(fixture: &Fixture) {
    let http = reqwest::Client::builder().no_proxy().build().expect("a client");
    let url = fixture.alice.url(&Urn::in_tenant(Kind::Workspace, "acme", "w"));
    for (subject, expected) in [("mallory", [403; 3]), ("alice", [400, 406, 412])] {
        let token = fixture.cluster.layout.token(subject).expect("a token");
        let invalid =
            [("if-unmodified-since", "soon"), ("accept", "text/html"), ("if-unmodified-since", "-1")];
        for ((name, value), expected) in invalid.into_iter().zip(expected) {
            let request = http.put(&url).bearer_auth(&token).header(name, value).json(&json!({}));
            let status = request.send().await.expect("an answer").status().as_u16();
            assert_eq!(status, expected, "{subject}: {name}: {value}");
        }
    }
    // SECA has no version condition on reads, and caches send dates in this header.
    let token = fixture.cluster.layout.token("alice").expect("a token");
    for path in [url.as_str(), url.strip_suffix("/w").expect("a workspace")] {
        let date = "Wed, 21 Oct 2015 07:28:00 GMT";
        let request = http.get(path).bearer_auth(&token).header("if-unmodified-since", date);
        assert_eq!(request.send().await.expect("an answer").status().as_u16(), 200, "{path}");
    }
}

/// `public` and `seca` are one tenant, which responses call by the requested name.
async fn check_shared_tenant_alias(fixture: &Fixture) {
    let named = |view: &ResourceView| (view.metadata.tenant.clone(), view.metadata.reference.clone());
    for tenant in ["public", "seca"] {
        let sku = Urn::in_tenant(Kind::StorageSku, tenant, "seca.le500");
        let expected = (Some(tenant.to_owned()), sku.to_string());
        assert_eq!(named(&fixture.alice.get(&sku).await.expect("it exists")), expected);
        let listed = fixture.alice.list(&sku).await.expect("a list");
        assert!(listed.items.iter().any(|item| named(item) == expected), "{listed:?}");
        let own = Urn::in_tenant(Kind::StorageSku, tenant, "own");
        let spec = json!({ "iops": 100, "minVolumeSize": 1, "type": "local-durable" });
        let body = json!({ "labels": { "Tier": "OWN" }, "extensions": { "vendor": "x" }, "spec": spec });
        let (_, view) = fixture.operator.put(&own, &body).await.expect("a size");
        assert_eq!(named(&view), (Some(tenant.to_owned()), own.to_string()));
        let seen =
            fixture.alice.get(&Urn::in_tenant(Kind::StorageSku, "acme", "own")).await.expect("it exists");
        assert_eq!(named(&seen).0.as_deref(), Some("acme"));
        assert_eq!(json!([seen.labels, seen.extensions]), json!([{ "Tier": "OWN" }, { "vendor": "x" }]));
    }
}

/// An attempt to create a tenant called `seca` gets an explanation of the alias and a remedy.
async fn check_shared_tenant_is_protected(fixture: &Fixture) {
    let (public, seca) = (Urn::global(Kind::Tenant, "public"), Urn::global(Kind::Tenant, "seca"));
    let before = fixture.operator.get(&public).await.expect("it exists");
    let mine = json!({ "metadata": { "name": "seca" }, "spec": { "owners": ["bob"] } });
    let put = fixture.operator.put(&seca, &mine).await.map(drop);
    let create = fixture.operator.create(&seca, &mine).await.map(drop);
    let suspend = json!({ "spec": { "owners": ["bob"], "suspended": true } });
    let suspend = fixture.operator.put(&seca, &suspend).await.map(drop);
    for refused in [put, create, suspend, fixture.operator.delete(&seca).await] {
        let error = refused.expect_err("it is refused");
        let problem = error.problem().expect("a problem");
        assert_eq!((problem.status, problem.class), (409, ProblemType::ResourceConflict), "{problem:?}");
        assert!(problem.detail.contains("an alias of the shared tenant \"public\""), "{problem:?}");
    }
    assert_eq!(fixture.operator.get(&seca).await.expect("reading is no change"), before);
    assert_eq!(refused(fixture.alice.put(&seca, &mine).await).0, 403, "permissions are checked first");

    // A caller who means the shared tenant confirms that with a header.
    let token = fixture.cluster.layout.token("operator").expect("a token");
    let http = reqwest::Client::builder().no_proxy().build().expect("a client");
    let confirmed =
        http.put(fixture.operator.url(&seca)).bearer_auth(&token).header("rempart-confirm", "public");
    assert_eq!(confirmed.json(&mine).send().await.expect("an answer").status().as_u16(), 200);
    let owners = fixture.operator.get(&public).await.expect("it exists").spec["owners"].clone();
    assert_eq!(owners, json!(["bob"]));
    fixture.operator.put(&public, &json!({ "spec": before.spec })).await.expect("by its own name, as ever");
}

/// SKUs declare their CPU architecture in a label.
async fn check_architectures(fixture: &Fixture) {
    let alice = &fixture.alice;
    let volume = |more: Value| {
        let mut spec = json!({ "sizeGB": 1, "skuRef": "skus/le500" });
        spec.as_object_mut().expect("an object").extend(more.as_object().cloned().unwrap_or_default());
        json!({ "spec": spec })
    };
    alice.put(&in_workspace(Kind::BlockStorage, "source"), &volume(json!({}))).await.expect("a volume");
    let image =
        json!({ "blockStorageRef": "workspaces/w/block-storages/source", "cpuArchitecture": "arm64" });
    alice
        .put(&Urn::in_tenant(Kind::Image, "acme", "arm"), &json!({ "spec": image }))
        .await
        .expect("an image");
    let boot = volume(json!({ "sourceImageRef": "images/arm" }));
    alice.put(&in_workspace(Kind::BlockStorage, "boot"), &boot).await.expect("a volume");
    let instance = |sku: &str| json!({ "spec": { "skuRef": sku, "zone": "a", "bootVolume": { "deviceRef": "block-storages/boot" } } });
    let answer = refused(alice.put(&in_workspace(Kind::Instance, "vm"), &instance("skus/dxs")).await);
    assert_eq!((answer.0, answer.2.as_str()), (422, "/spec/bootVolume/deviceRef"));
    let body = json!({ "labels": { "Architecture": "arm64" }, "spec": { "vCPU": 1, "ram": 1 } });
    let sku = Urn::in_tenant(Kind::InstanceSku, "public", "arm");
    fixture.operator.put(&sku, &body).await.expect("a size");
    alice
        .put(&in_workspace(Kind::Instance, "vm"), &instance("skus/arm"))
        .await
        .expect("it waits for a matching host");
}

/// Our own client starts with discovery like any other, and pages through every kind.
async fn check_rempart_client(fixture: &Fixture) {
    let (alice, operator) = (&fixture.alice, &fixture.operator);
    let global = alice.discover().await.expect("where to begin");
    let url = alice.url(&Urn::global(Kind::Region, "local"));
    assert!(url.starts_with(&format!("{}/v1/", global.endpoints[0].url)), "{url}: {global:?}");
    let region = alice.get(&Urn::global(Kind::Region, "local")).await.expect("the region");
    let region: RegionSpec = region.spec_as().expect("it is one");
    assert_eq!(region.available_zones, ["a", "b"]);

    let network = json!({ "spec": { "cidr": { "ipv4": "10.0.0.0/16" }, "skuRef": "skus/n1k" } });
    alice.put(&in_workspace(Kind::Network, "n"), &network).await.expect("a network");
    for row in Kind::table() {
        let any = Urn::in_network(row.kind, "acme", "w", "n", "").sibling(row.kind, "");
        let client = if row.scope == Scope::Global && row.kind != Kind::Region { operator } else { alice };
        for deleted in [Deleted::Plain, Deleted::Include, Deleted::Only] {
            let page = Page { labels: Some("!nothing"), limit: Some(1), skip_token: None, deleted };
            let first = client.list_page(&any, page).await.expect(row.name);
            assert!(first.items.len() <= 1, "{}: {first:?}", row.name);
            if let Some(token) = &first.metadata.skip_token {
                let second = Page { skip_token: Some(token), ..page };
                let second = client.list_page(&any, second).await.expect(row.name);
                assert_ne!(first.items[0].metadata.name, second.items[0].metadata.name, "{}", row.name);
            }
        }
    }

    let urn = Urn::in_tenant(Kind::Workspace, "acme", "short");
    let (_, view) = alice.put(&urn, &json!({})).await.expect("a workspace");
    assert_eq!(view.status_as::<WorkspaceStatus>().expect("it is one").resource_count, 0);
    assert_eq!(refused(alice.delete_if(&urn, Some(9)).await).0, 412);
    let stale = alice.act_if(&in_workspace(Kind::Instance, "vm"), "start", Some(9)).await;
    assert_eq!(refused(stale).1, ProblemType::PreconditionFailed);
    alice.delete_if(&urn, view.metadata.resource_version).await.expect("accepted");
}

/// Checks HTTP edge cases: methods, paths, parameters, conditions and media types.
async fn check_http_edge_cases(fixture: &Fixture) {
    let http = reqwest::Client::builder().no_proxy().build().expect("a client");
    let token = fixture.cluster.layout.token("alice").expect("a token");
    let base = fixture.cluster.layout.url(1);
    let all = "/providers/seca.workspace/v1/tenants/acme/workspaces";
    let one = format!("{all}/w");
    let json = ("content-type", "application/json");
    let version = fixture.alice.get(&Urn::in_tenant(Kind::Workspace, "acme", "w")).await.expect("it exists");
    let version = version.metadata.resource_version.expect("a version");
    let only = ("accept", "text/html; deleted=only, application/json");
    for (method, path, headers, body, status, about) in [
        ("PUT", "/.wellknown/secapi", &[][..], "", 405, "GET, HEAD"),
        ("DELETE", "/healthz", &[], "", 405, "GET, HEAD"),
        ("HEAD", all, &[], "", 405, ""),
        ("OPTIONS", &one, &[], "", 405, "GET, PUT, DELETE"),
        ("GET", &format!("{one}/"), &[], "", 200, ""),
        ("GET", &format!("{one}//"), &[], "", 404, "no such path"),
        ("GET", &format!("{all}//w"), &[], "", 404, "no such path"),
        ("GET", &format!("{all}/%77"), &[], "", 200, ""),
        ("GET", &format!("{all}/w%2F"), &[], "", 404, "no such path"),
        ("GET", &format!("{all}?l%69mit=0"), &[], "", 400, "limit: must be"),
        ("GET", &format!("{all}?limit=5&%6Cimit=6"), &[], "", 400, "limit: is specified twice"),
        ("GET", &format!("{all}?other=5&other=6"), &[], "", 200, ""),
        // Not asked of what is taken.
        ("GET", all, &[only], "", 200, "workspaces/w\""),
        ("GET", all, &[("accept", "application/json; deleted=only")], "", 200, "\"items\":[]"),
        ("GET", all, &[("accept", "application/json; deleted")], "", 400, "deleted has an invalid value"),
        ("PUT", &one, &[json, ("if-none-match", "*")], "{}", 412, "already exists and was not changed"),
        ("PUT", &one, &[json, ("if-none-match", "\"1\"")], "{}", 412, "supports only *"),
        ("PUT", &format!("{all}/new"), &[json, ("if-none-match", "*")], "{}", 201, "workspaces/new"),
        ("PUT", &format!("{all}/new"), &[json, ("if-none-match", "*")], "{}", 412, "already exists"),
        ("DELETE", &one, &[("if-none-match", "*")], "", 412, "only in a PUT"),
        ("PUT", &one, &[json, ("if-match", "\"1\"")], "{}", 412, ""),
        ("DELETE", &one, &[("if-match", "*")], "", 412, ""),
        ("GET", &one, &[("if-none-match", "*")], "", 200, ""),
        ("PUT", &one, &[json, ("content-type", "text/plain")], "{}", 415, ""),
        ("PUT", &one, &[json, ("content-encoding", "gzip")], "{}", 415, "no content-encoding"),
        ("PUT", &one, &[], "{}", 415, ""),
        ("PUT", &one, &[json], "{\"metadata\": 5}", 400, "/metadata: must be an object"),
        ("PUT", &one, &[json], "{\"metadata\": {\"name\": 5}}", 400, "/metadata/name: must be a string"),
    ] {
        let method = reqwest::Method::from_bytes(method.as_bytes()).expect("a method");
        let case = format!("{method} {path} {headers:?} {body}");
        let is_head = method == reqwest::Method::HEAD;
        let mut request = http.request(method, format!("{base}{path}")).bearer_auth(token.trim());
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let answer = request.body(body.to_owned()).send().await.expect("an answer");
        assert_eq!(answer.status().as_u16(), status, "{case}");
        let header =
            |name| answer.headers().get(name).map_or("", |value| value.to_str().expect("text")).to_owned();
        let (kind, allow) = (header("content-type"), header("allow"));
        assert!(!is_head || allow == "GET", "{case}: {allow}");
        let text = answer.text().await.expect("a body");
        if status >= 400 {
            assert_eq!(kind, "application/problem+json", "{case}");
        }
        if status == 405 && !is_head {
            assert_eq!(allow, about, "{case}");
            let problem: Value = serde_json::from_str(&text).expect("a problem");
            assert_eq!(problem["status"], 405, "{case}");
        } else {
            assert!(text.contains(about), "{case}: {text}");
        }
    }
    let after = fixture.alice.get(&Urn::in_tenant(Kind::Workspace, "acme", "w")).await.expect("it exists");
    assert_eq!(after.metadata.resource_version, Some(version), "refused requests changed nothing");
}
