//! A released CLI and provider read every resource and write it back with another label, and nothing else changes.
//!
//! The resources are the samples of the Terraform tests, which set every field, and the newest release's data, which has the kinds
//! that need guests. The test fails if they lack a kind, or a field that the released programs cannot know.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::{Command, Output};

use rempart_api::client::Client;
use rempart_api::{Kind, Scope, Urn, additions};
use rempart_model::ClusterVersion;
use rempart_terraform::kinds::RESOURCES;
use rempart_tests::{Cluster, LAST_RELEASE, ReleaseData, WAIT_TIMEOUT, released_programs, until_some};
use serde_json::{Value, json};

use crate::interfaces::specs::fields_of;
use crate::terraform::client::{Provider, fixture};
use crate::terraform::kinds::generated;
use crate::terraform::samples::{is_operators, put, samples};

const LABEL: &str = "rewritten-by";

/// The coverage of a run: the kinds and fields in its clusters, and the kinds that each released client has updated.
#[derive(Default)]
struct Coverage {
    kinds: BTreeSet<Kind>,
    additions: BTreeSet<(Kind, String)>,
    by_cli: BTreeSet<Kind>,
    by_provider: BTreeSet<Kind>,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn last_release_clears_nothing() {
    let Some(programs) = released_programs() else { return };
    let version = ClusterVersion::NEWEST.0 - 1;
    let mut coverage = Coverage::default();
    let fixture = fixture().await;
    let samples = samples();
    for sample in &samples {
        put(&fixture, &sample.urn, &sample.before, &json!({})).await;
    }
    for sample in &samples {
        put(&fixture, &sample.urn, &sample.after, &json!({})).await;
    }
    // Terraform has no attributes for a BMC.
    let bmc = json!({
        "zone": "a", "bmcUrl": "https://127.0.0.1:1", "bmcUsername": "u", "bmcPassword": "p", "bmcCertificateSha256": "a".repeat(64),
    });
    put(&fixture, &Urn::global(Kind::Host, "fenced"), &bmc, &json!({})).await;
    coverage.additions.insert((Kind::Host, "/spec/bmcPassword".to_owned()));
    // No client can read a token back, so every update omits it. `models::split` checks that the hub still gets it.
    let gated = json!({ "hub": "https://127.0.0.1:1", "repository": "a/b", "hubToken": "t" });
    put(&fixture, &Urn::global(Kind::Model, "gated"), &gated, &json!({})).await;
    coverage.additions.insert((Kind::Model, "/spec/hubToken".to_owned()));
    let (cluster, dir) = (&fixture.cluster, fixture.dir.path());
    Release { programs: &programs, version, cluster, dir, tenants: &["acme"] }
        .rewrite_all(&mut coverage)
        .await;

    let stored = ReleaseData::unpack(&format!("{LAST_RELEASE}/ceph")).expect("it is there");
    let cluster = &Cluster::start_layout(stored.layout().expect("ports"), &[]).await.expect("a cluster");
    cluster.wait_for_version(ClusterVersion::NEWEST.0).await;
    add_domains(cluster).await;
    let tenants = &["acme", "globex"];
    Release { programs: &programs, version, cluster, dir, tenants }.rewrite_all(&mut coverage).await;

    for kind in Kind::table().iter().map(|info| info.kind) {
        assert!(coverage.kinds.contains(&kind), "add a sample of {kind:?}");
        for (pointer, _) in
            fields_of(kind).into_iter().filter(|(_, since)| *since > version.max(kind.since()))
        {
            let is_covered =
                coverage.additions.iter().any(|(own, set)| *own == kind && pointer.starts_with(set));
            assert!(is_covered, "set {pointer} in a sample of {kind:?}");
        }
        if kind.since() <= version && ![Kind::Region, Kind::Migration].contains(&kind) {
            assert!(coverage.by_cli.contains(&kind), "the CLI has written no {kind:?}");
            let is_managed = RESOURCES.iter().any(|one| one.kind == kind && one.is_managed());
            assert_eq!(coverage.by_provider.contains(&kind), is_managed, "{kind:?}");
        }
    }
}

/// Gives the stored model endpoint an automatic certificate, which the recorded data lacks.
async fn add_domains(cluster: &Cluster) {
    let alice = cluster.client(1, "alice").expect("a client");
    let endpoint = Urn::in_workspace(Kind::ModelEndpoint, "globex", "demo", "chat");
    let mut spec = json!(alice.get(&endpoint).await.expect("an endpoint"))["spec"].take();
    (spec["domains"], spec["publicIp"]) = (json!(["ai.example"]), json!(true));
    alice.put(&endpoint, &json!({ "spec": spec })).await.expect("an update");
}

/// The programs of a release, with a cluster of today's controllers.
struct Release<'a> {
    programs: &'a Path,
    version: u32,
    cluster: &'a Cluster,
    dir: &'a Path,
    /// The tenants that alice owns.
    tenants: &'a [&'a str],
}

fn subject(urn: &Urn) -> &'static str {
    if is_operators(urn) { "operator" } else { "alice" }
}

/// Returns the parts of a resource that a write can change, without the label of this test.
fn content(mut resource: Value) -> Value {
    let mut labels = resource["labels"].as_object().cloned().unwrap_or_default();
    labels.remove(LABEL);
    // The provider writes an omitted list or map as an empty one, which means the same.
    resource["spec"]
        .as_object_mut()
        .into_iter()
        .for_each(|spec| spec.retain(|_, value| ![json!([]), json!({})].contains(value)));
    json!([labels, resource["annotations"].take(), resource["extensions"].take(), resource["spec"].take()])
}

impl Release<'_> {
    fn client(&self, urn: &Urn) -> Client {
        self.cluster.client(1, subject(urn)).expect("a client")
    }

    async fn read(&self, urn: &Urn) -> Value {
        json!(self.client(urn).get(urn).await.unwrap_or_else(|error| panic!("{urn}: {error}")))
    }

    /// Returns the global resources, those of the catalogue, and those of alice's tenants.
    async fn resources(&self) -> Vec<Urn> {
        let of_scope =
            |scope| Kind::table().iter().filter(move |info| info.scope == scope).map(|info| info.kind);
        let mut collections: Vec<Urn> = of_scope(Scope::Global).map(|kind| Urn::global(kind, "")).collect();
        for tenant in self.tenants.iter().chain(&["public"]) {
            collections.extend(of_scope(Scope::Tenant).map(|kind| Urn::in_tenant(kind, tenant, "")));
        }
        let mut found = Vec::new();
        while let Some(collection) = collections.pop() {
            let listed = self.client(&collection).list_all(&collection, None).await;
            for view in listed.unwrap_or_else(|error| panic!("{collection}: {error}")) {
                let urn: Urn = view.metadata.reference.parse().expect("a URN");
                let (tenant, name) = (urn.tenant(), urn.name());
                match urn.kind() {
                    Kind::Workspace => {
                        collections.extend(
                            of_scope(Scope::Workspace).map(|kind| Urn::in_workspace(kind, tenant, name, "")),
                        );
                    }
                    Kind::Network => {
                        let within = |kind| Urn::in_network(kind, tenant, urn.workspace(), name, "");
                        collections.extend(of_scope(Scope::Network).map(within));
                    }
                    _ => {}
                }
                found.push(urn);
            }
        }
        // Every tenant also lists the built-in roles and the catalogue's SKUs.
        found.retain(|urn| !urn.name().starts_with("seca.") || urn.tenant() == "public");
        found.sort();
        found.dedup();
        found
    }

    async fn rewrite_all(&self, coverage: &mut Coverage) {
        let mut providers = [self.provider("alice").await, self.provider("operator").await];
        let mut changed = Vec::new();
        for urn in self.resources().await {
            let (kind, before) = (urn.kind(), self.read(&urn).await);
            coverage.kinds.insert(kind);
            for addition in additions::in_spec(kind, &before).into_iter().filter(|own| !own.value.is_null()) {
                let parts = addition
                    .pointer
                    .split('/')
                    .map(|part| if part.parse::<u8>().is_ok() { "*" } else { part });
                coverage.additions.insert((kind, parts.collect::<Vec<_>>().join("/")));
            }
            if kind.since() > self.version {
                continue;
            }
            for writer in ["copy", "file", "provider"] {
                let (is_written, written) = match writer {
                    "provider" => {
                        let provider = &mut providers[usize::from(is_operators(&urn))];
                        (self.update(provider, &urn).await, &mut coverage.by_provider)
                    }
                    _ => (self.apply(&urn, writer), &mut coverage.by_cli),
                };
                written.extend(is_written.then_some(kind));
                let after = self.read(&urn).await;
                assert_eq!(after["labels"][LABEL] == writer, is_written, "{urn} by {writer}");
                let (before, after) = (content(before.clone()), content(after));
                if before != after {
                    changed.push(format!("{urn} by {writer}:\n  {before}\n  {after}"));
                    break;
                }
            }
        }
        assert!(changed.is_empty(), "{}", changed.join("\n"));
    }

    fn rempart(&self, urn: &Urn, line: &str) -> Output {
        let layout = &self.cluster.layout;
        let mut command = Command::new(self.programs.join("rempart"));
        command.args(line.split(' ')).current_dir(self.dir).env_clear().env("HOME", self.dir);
        command
            .env("REMPART_SERVER", layout.url(1))
            .env("REMPART_TOKEN", layout.token(subject(urn)).expect("a token"));
        let scope = [("REMPART_TENANT", urn.tenant()), ("REMPART_WORKSPACE", urn.workspace())];
        command.envs(scope.into_iter().filter(|(_, name)| !name.is_empty())).output().expect("it runs")
    }

    /// Applies the output of `get`: as a `copy`, or as a `file` that has only what the release knows. Returns false if the server
    /// refuses that, as it does for the parts of another resource.
    fn apply(&self, urn: &Urn, writer: &str) -> bool {
        let network =
            if urn.network().is_empty() { String::new() } else { format!(" --network {}", urn.network()) };
        let read =
            self.rempart(urn, &format!("get {} {}{network} -o json", urn.kind().info().name, urn.name()));
        assert!(read.status.success(), "{urn}: {}", String::from_utf8_lossy(&read.stderr));
        let mut document: Value = serde_json::from_slice(&read.stdout).expect("JSON");
        document["labels"][LABEL] = writer.into();
        if writer == "file" {
            let newer =
                additions::in_spec(urn.kind(), &document).into_iter().filter(|own| own.since > self.version);
            for pointer in newer.map(|own| own.pointer).collect::<Vec<_>>() {
                let (parent, name) = pointer.rsplit_once('/').expect("a member");
                document
                    .pointer_mut(parent)
                    .and_then(Value::as_object_mut)
                    .map(|members| members.remove(name));
            }
            if let Some(extensions) = document.get_mut("extensions").and_then(Value::as_object_mut) {
                extensions.retain(|key, _| !additions::is_newer_extension(key, self.version));
            }
            document["metadata"].as_object_mut().expect("metadata").remove("resourceVersion");
        }
        std::fs::write(self.dir.join("resource.json"), document.to_string()).expect("written");
        let applied = self.rempart(urn, "apply -f resource.json");
        eprint!("{}", String::from_utf8_lossy(&applied.stderr));
        applied.status.success()
    }

    async fn provider(&self, subject: &str) -> Provider {
        let layout = &self.cluster.layout;
        let config = json!({ "server": layout.url(1), "token": layout.token(subject).expect("a token") });
        Provider::start_program(&self.programs.join("terraform-provider-rempart"), self.dir, config).await
    }

    /// Imports a resource, and changes the label in its generated configuration. Returns whether that was written.
    async fn update(&self, provider: &mut Provider, urn: &Urn) -> bool {
        let Some(resource) = RESOURCES.iter().find(|one| one.kind == urn.kind() && one.is_managed()) else {
            return false;
        };
        let state = provider.import(&resource.type_name, &urn.to_string()).await;
        let mut config = generated(resource, &state);
        config.retain(|name, _| state.contains_key(name));
        let mut labels = self.read(urn).await["labels"].take();
        labels[LABEL] = "provider".into();
        config.insert("labels".to_owned(), labels.into());
        let mut planned = match provider.plan(&resource.type_name, Some(&state), &config).await {
            Ok((planned, replacing)) if replacing.is_empty() => planned,
            other => {
                eprintln!("{urn}: {other:?}");
                return false;
            }
        };
        // The cluster has no agents, so the provider would wait in vain: for an instance to be off before it writes, and for some
        // resources to become active afterwards.
        planned.entry("power_state".to_owned()).and_modify(|state| *state = Value::Null.into());
        let written = until_some("the label", WAIT_TIMEOUT, || async {
            let labels = self.read(urn).await["labels"].take();
            if labels[LABEL] == "provider" { Ok(()) } else { Err(labels.to_string()) }
        });
        tokio::select! {
            (_, diagnostics) = provider.apply_with(&resource.type_name, Some(&state), Some(planned), &config) => eprintln!("{urn}: {diagnostics:?}"),
            () = written => {}
        }
        self.read(urn).await["labels"][LABEL] == "provider"
    }
}
