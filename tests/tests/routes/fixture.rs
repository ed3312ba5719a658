//! The route tests' fixture: a tenant with one resource of every kind, and calls of the documented operations.

use std::time::{Duration, Instant};

use rempart_api::{Kind, Urn};
use rempart_tests::Cluster;
use serde_json::{Value, json};

use crate::routes::classes::Caller;

/// A method and path from the OpenAPI document.
#[derive(Debug, Clone)]
pub(crate) struct Operation {
    pub(crate) method: String,
    /// With its parameters in braces.
    pub(crate) path: String,
    /// Whether the operation works without an API token.
    pub(crate) is_public: bool,
}

/// The prefix of the explain API. It is followed by the resource's own path without the version.
const EXPLAIN: &str = "/providers/rempart.explain/v1/";

impl Operation {
    /// Returns the path of the explained resource, if this is an explain operation.
    pub(crate) fn explained_path(&self) -> Option<String> {
        let (provider, rest) = self.path.strip_prefix(EXPLAIN)?.split_once('/')?;
        Some(format!(
            "/providers/{}/{rest}",
            rempart_api::Provider::from_name(provider)
                .map_or(format!("{provider}/v1"), |known| known.id().to_owned())
        ))
    }
}

/// Values for a path's parameters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct PathParams {
    pub(crate) tenant: &'static str,
    pub(crate) workspace: &'static str,
    pub(crate) network: &'static str,
    /// Whether the item's own name is one that exists.
    pub(crate) item_exists: bool,
}

/// The parameters of the existing resources. Each name has a nonexistent counterpart of the same length.
pub(crate) const EXISTING: PathParams =
    PathParams { tenant: "acme", workspace: "ws", network: "nw", item_exists: true };

/// The name of each kind's item, unless a [`PathParams`] names it.
const ITEM: &str = "item";
const NO_ITEM: &str = "none";

/// A server and its callers.
pub(crate) struct Fixture {
    http: reqwest::Client,
    url: String,
    pub(crate) tokens: Vec<(Caller, String)>,
}

/// A response without its per-request parts: request id, date and path.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct NormalisedResponse {
    pub(crate) status: u16,
    headers: Vec<(String, String)>,
    pub(crate) body: String,
}

impl Fixture {
    /// Creates all resources.
    pub(crate) async fn open(cluster: &Cluster) -> Fixture {
        let http = reqwest::Client::builder().no_proxy().build().expect("a client");
        let callers = Caller::ALL.into_iter().filter(|caller| *caller != Caller::Unauthenticated);
        let tokens = callers.map(|caller| (caller, cluster.layout.token(caller.subject()).expect("a token")));
        let fixture = Fixture { http, url: cluster.layout.url(1), tokens: tokens.collect() };
        let operator = cluster.client(1, Caller::Operator.subject()).expect("a client");
        let owner = cluster.client(1, Caller::Owner.subject()).expect("a client");
        for (name, subject) in [("acme", Caller::Owner), ("globex", Caller::OtherTenant)] {
            let spec = json!({ "spec": { "owners": [subject.subject()] } });
            operator.put(&Urn::global(Kind::Tenant, name), &spec).await.expect("a tenant");
        }
        for (urn, spec) in sample_resources() {
            let client = if urn.tenant().is_empty() { &operator } else { &owner };
            client.put(&urn, &json!({ "spec": spec })).await.unwrap_or_else(|error| panic!("{urn}: {error}"));
        }
        fixture
    }

    /// Returns whether all resources still exist unchanged.
    pub(crate) async fn is_intact(&self) -> bool {
        for (urn, _) in sample_resources() {
            let path = format!("/providers/{}/{}", urn.kind().info().provider.id(), urn.path());
            let caller = if urn.tenant().is_empty() { Caller::Operator } else { Caller::Owner };
            let answer = self.request("get", &path).bearer_auth(caller.token(self).expect("it has one"));
            let view: Value = answer.send().await.expect("an answer").json().await.expect("JSON");
            if view["metadata"]["resourceVersion"] != 1 || !view["metadata"]["deletedAt"].is_null() {
                return false;
            }
        }
        true
    }

    fn request(&self, method: &str, path: &str) -> reqwest::RequestBuilder {
        let method = reqwest::Method::from_bytes(method.to_uppercase().as_bytes()).expect("a method");
        self.http.request(method, format!("{}{path}", self.url))
    }

    /// Calls `operation` with a wrong version or body, so that it has no effect for any caller.
    pub(crate) async fn call_without_effect(
        &self,
        operation: &Operation,
        params: &PathParams,
        token: Option<&str>,
    ) -> (u16, String) {
        let answer = self.call(operation, params, token, &json!({ "spec": 5 })).await;
        (answer.status, answer.body)
    }

    /// Sends a request with an outdated version and, if the operation takes one, this body.
    pub(crate) async fn call(
        &self,
        operation: &Operation,
        params: &PathParams,
        token: Option<&str>,
        body: &Value,
    ) -> NormalisedResponse {
        self.timed_call(operation, params, token, body).await.0
    }

    /// Like [`Fixture::call`], and also returns the latency.
    pub(crate) async fn timed_call(
        &self,
        operation: &Operation,
        params: &PathParams,
        token: Option<&str>,
        body: &Value,
    ) -> (NormalisedResponse, Duration) {
        let path = fill_path(&operation.path, params);
        let mut request = self.request(&operation.method, &path);
        request = match (operation.method.as_str(), path.ends_with("/content")) {
            ("put", true) => request.header("content-type", "application/octet-stream").body("x"),
            ("put", false) => request.header("if-unmodified-since", 9999).json(body),
            ("delete" | "post", _) => request.header("if-unmodified-since", 9999),
            _ => request,
        };
        if let Some(token) = token {
            request = request.bearer_auth(token);
        }
        let start = Instant::now();
        let answer = request.send().await.expect("an answer");
        let status = answer.status().as_u16();
        let own = |name: &str| ["x-request-id", "date"].contains(&name);
        let headers = answer.headers().iter().filter(|(name, _)| !own(name.as_str()));
        let headers = headers.map(|(name, value)| (name.to_string(), format!("{value:?}"))).collect();
        let body = answer.text().await.expect("a body");
        let took = start.elapsed();
        (NormalisedResponse { status, headers, body: body.replace(&path, "PATH") }, took)
    }
}

/// Returns one resource of each kind that does not exist by default, in dependency order.
fn sample_resources() -> Vec<(Urn, Value)> {
    let tenant = |kind, name: &str| Urn::in_tenant(kind, "acme", name);
    let in_workspace = |kind| Urn::in_workspace(kind, "acme", "ws", ITEM);
    let in_network = |kind| Urn::in_network(kind, "acme", "ws", "nw", ITEM);
    let assigned = |name: &str, role: &str, caller: Caller, scope: Value| {
        let spec = json!({ "roles": [role], "subs": [caller.subject()], "scopes": [scope] });
        (tenant(Kind::RoleAssignment, name), spec)
    };
    let route = json!({ "destinationCidrBlock": "0.0.0.0/0", "targetRef": "internet-gateways/item" });
    let public_key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIFUYsjtp/vux/gUEXjD7xRZgXnpaoGj4bQKWZmUvs7B1";
    let permission = json!({ "provider": "seca.compute", "resources": ["*"], "verb": ["get"] });
    let image = json!({ "blockStorageRef": "workspaces/ws/block-storages/item", "cpuArchitecture": "amd64", "boot": "UEFI" });
    vec![
        (Urn::global(Kind::Host, ITEM), json!({ "zone": "a" })),
        (Urn::global(Kind::AddressPool, ITEM), json!({ "blocks": ["203.0.113.0/31"] })),
        (
            Urn::global(Kind::ProviderNetwork, ITEM),
            json!({ "interface": "br0", "cidr": { "ipv4": "192.0.2.0/24" } }),
        ),
        (Urn::global(Kind::Model, ITEM), json!({"sha256": "a".repeat(64), "license": "mit"})),
        (
            Urn::global(Kind::PriceList, ITEM),
            json!({ "validFrom": "2027-01-01", "currency": "EUR", "prices": [{ "item": "gpu", "monthly": "1" }] }),
        ),
        (Urn::global(Kind::User, ITEM), json!({})),
        (Urn::global(Kind::TokenRevocation, ITEM), json!({ "subject": "zed" })),
        (tenant(Kind::Workspace, "ws"), json!({})),
        (
            Urn::global(Kind::ObjectGateway, ITEM),
            json!({ "endpoint": "http://127.0.0.1:1", "adminEndpoints": ["http://127.0.0.1:2"], "accessKeyId": "a", "secretAccessKey": "b" }),
        ),
        (in_workspace(Kind::ObjectStorageAccount), json!({})),
        (tenant(Kind::WorkspaceQuota, "ws"), json!({ "quota": {} })),
        (tenant(Kind::Budget, ITEM), json!({ "amount": 100, "currency": "EUR" })),
        (
            tenant(Kind::NotificationChannel, ITEM),
            json!({ "url": "https://127.0.0.1:1", "signingSecret": format!("whsec_{}", "A".repeat(32)), "topics": ["backups"] }),
        ),
        (tenant(Kind::WorkspaceKey, ITEM), json!({ "workspaceRef": "workspaces/ws" })),
        (tenant(Kind::ServiceAccount, ITEM), json!({ "keys": [] })),
        (tenant(Kind::SshKey, ITEM), json!({ "publicKey": public_key })),
        (tenant(Kind::Role, ITEM), json!({ "permissions": [permission] })),
        assigned(ITEM, "seca.workspace-viewer", Caller::Viewer, json!({ "workspaces": ["ws"] })),
        assigned("editor", "seca.workspace-editor", Caller::Editor, json!({ "workspaces": ["ws"] })),
        assigned("admin", "seca.admin", Caller::Admin, json!({})),
        (in_workspace(Kind::BlockStorage), json!({ "sizeGB": 1, "skuRef": "skus/LE500" })),
        (tenant(Kind::Image, ITEM), image),
        (
            Urn::in_workspace(Kind::Network, "acme", "ws", "nw"),
            json!({ "cidr": { "ipv4": "10.0.0.0/16" }, "skuRef": "skus/n1k" }),
        ),
        (in_workspace(Kind::InternetGateway), json!({})),
        (in_network(Kind::RouteTable), json!({ "routes": [route] })),
        (
            in_network(Kind::Subnet),
            json!({ "cidr": { "ipv4": "10.0.1.0/29" }, "routeTableRef": ITEM, "zone": "a" }),
        ),
        (in_workspace(Kind::Nic), json!({ "subnetRef": "networks/nw/subnets/item" })),
        (
            in_workspace(Kind::LoadBalancer),
            json!({ "nicRef": ITEM, "frontends": [{ "port": 1, "protocol": "tcp", "target": {} }] }),
        ),
        (in_workspace(Kind::Certificate), json!({ "domains": ["a.example"] })),
        (in_workspace(Kind::PublicIp), json!({ "version": "IPv4" })),
        (in_workspace(Kind::Nic).with_name("nat"), json!({ "subnetRef": "networks/nw/subnets/item" })),
        (in_workspace(Kind::NatGateway), json!({ "nicRef": "nat", "publicIpRef": ITEM, "zone": "a" })),
        (in_workspace(Kind::SecurityGroupRule), json!({ "direction": "egress", "ports": { "from": 1 } })),
        (in_workspace(Kind::SecurityGroup), json!({ "ruleRefs": [ITEM] })),
        (
            in_workspace(Kind::Instance),
            json!({ "skuRef": "skus/DXS", "zone": "a", "bootVolume": { "deviceRef": ITEM } }),
        ),
    ]
}

/// Fills in a path's parameters.
pub(crate) fn fill_path(path: &str, params: &PathParams) -> String {
    let collection = path.split("/{name}").next().unwrap_or_default().rsplit('/').next().unwrap_or_default();
    let item = match collection {
        "regions" if params.item_exists => "local",
        "regions" => "other",
        "tenants" => params.tenant,
        "workspaces" | "workspace-quotas" => params.workspace,
        "networks" => params.network,
        "skus" if !params.item_exists => "seca.none",
        "skus" if path.contains("compute") => "seca.d2xs",
        "skus" if path.contains("storage") => "seca.le5k",
        "skus" => "seca.n10k",
        _ if params.item_exists => ITEM,
        _ => NO_ITEM,
    };
    let instance = if params.item_exists { ITEM } else { NO_ITEM };
    path.replace("{tenant}", params.tenant)
        .replace("{workspace}", params.workspace)
        .replace("{network}", params.network)
        .replace("{instance}", instance)
        .replace("{account}", instance)
        .replace("{bucket}", "photos")
        .replace("{kind}", "serial")
        .replace("{code}", "00000-00000")
        .replace("{month}", "current")
        .replace("{section}", "using")
        .replace("{name}", item)
        // These ids match no controller and no object on a host.
        .replace("{id}/{repair}", "h:01900000-0000-7000-8000-000000000001/quarantine")
        .replace("{id}", "99")
}

/// Returns the documented operations, plus the undocumented SKU writes that operators make in the shared tenant.
pub(crate) async fn operations(fixture: &Fixture) -> Vec<Operation> {
    let document = fixture.request("get", "/openapi.json").send().await.expect("an answer");
    let document: Value = document.json().await.expect("JSON");
    let mut operations = Vec::new();
    for (path, item) in document["paths"].as_object().expect("paths") {
        for (method, operation) in item.as_object().expect("operations") {
            // Explain operations are added below for each kind, rather than as one pattern.
            if method != "parameters" && !path.starts_with(EXPLAIN) {
                let open = operation["security"] == json!([]);
                operations.push(Operation { method: method.clone(), path: path.clone(), is_public: open });
            }
        }
    }
    // A region is explained under its publicly readable path.
    let is_excluded = |path: &str| path.starts_with("/providers/rempart.catalogue/v1/regions");
    let resources = operations.iter().filter(|one| one.method == "get" && one.path.ends_with("/{name}"));
    let resources = resources.filter(|one| one.path.starts_with("/providers/") && !is_excluded(&one.path));
    let explained: Vec<Operation> = resources
        .map(|one| Operation {
            method: "get".to_owned(),
            path: format!(
                "{EXPLAIN}{}",
                one.path
                    .trim_start_matches("/providers/")
                    .replacen("/v1beta1/", "/v1/", 1)
                    .replacen("/v1/", "/", 1)
            ),
            is_public: false,
        })
        .collect();
    operations.extend(explained);
    for provider in ["seca.compute", "seca.storage", "seca.network"] {
        for method in ["put", "delete"] {
            let path = format!("/providers/{provider}/v1/tenants/public/skus/{{name}}");
            operations.push(Operation { method: method.to_owned(), path, is_public: false });
        }
    }
    operations
}
