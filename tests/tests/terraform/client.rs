//! A client of the provider that speaks its protocol as Terraform does, and a cluster for it.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use rempart_api::client::Client;
use rempart_api::{Kind, Urn};
use rempart_terraform::protocol::attribute_path::step::Selector;
use rempart_terraform::protocol::diagnostic::Severity;
use rempart_terraform::protocol::provider_client::ProviderClient;
use rempart_terraform::protocol::{
    ApplyRequest, ConfigureRequest, Diagnostic, ImportRequest, PlanRequest, ReadRequest,
};
use rempart_terraform::value::{Object, Value};
use rempart_tests::{Cluster, Daemon, SimulatedFleet, binary, fleet_directory, until_some};
use serde_json::{Value as Json, json};
use tonic::transport::{Channel, Endpoint};

const TIMEOUT: Duration = Duration::from_secs(30);

/// The magic cookie that Terraform passes to a provider.
pub(crate) const COOKIE: &str = "d602bf8f470bc67ca7faa0386276bbdd4330efaf76d1a219cb4d6991ca9872b2";

/// A provider that was started and configured as Terraform does it.
pub(crate) struct Provider {
    pub(crate) client: ProviderClient<Channel>,
    /// The private state that Terraform stores with an imported resource.
    private: Vec<u8>,
    /// The warnings of the last plan or read.
    pub(crate) warnings: Vec<String>,
    process: Daemon,
}

/// The planned state and the attributes that force replacement, or the diagnostics.
pub(crate) type Planned = Result<(Object, Vec<String>), Vec<Diagnostic>>;

pub(crate) fn attribute_of(diagnostic: &Diagnostic) -> String {
    let steps = diagnostic.attribute.iter().flat_map(|path| &path.steps);
    let steps = steps.map(|step| match &step.selector {
        Some(Selector::AttributeName(name) | Selector::ElementKeyString(name)) => name.clone(),
        Some(Selector::ElementKeyInt(index)) => index.to_string(),
        None => String::new(),
    });
    steps.collect::<Vec<_>>().join(".")
}

pub(crate) fn object(json: Json) -> Object {
    Value::from(json).object().expect("an object")
}

impl Provider {
    pub(crate) fn pid(&self) -> u32 {
        self.process.pid()
    }

    pub(crate) async fn start(dir: &Path, config: Json) -> Provider {
        Provider::start_program(&binary("terraform-provider-rempart").expect("it is built"), dir, config)
            .await
    }

    pub(crate) async fn start_program(program: &Path, dir: &Path, config: Json) -> Provider {
        // Simulate a stale socket left by a killed provider with the same pid.
        let mut command = Command::new("/bin/sh");
        command.args(["-c", r#": >"rempart-$$.sock"; exec "$0""#]);
        command.arg(program);
        command.env_clear().env("TF_PLUGIN_MAGIC_COOKIE", COOKIE).env("PLUGIN_UNIX_SOCKET_DIR", dir);
        command.current_dir(dir);
        let log = format!("provider-{}.log", std::fs::read_dir(dir).expect("a directory").count());
        let process = Daemon::spawn("provider", command, &dir.join(log)).expect("it starts");
        let line = until_some("its first line", TIMEOUT, || async {
            process.log().lines().next().map(str::to_owned).ok_or_else(|| "nothing".to_owned())
        })
        .await;
        let parts: Vec<&str> = line.split('|').collect();
        assert_eq!((&parts[..3], parts[4]), (&["1", "6", "unix"][..], "grpc"), "{line}");
        let endpoint = Endpoint::from_shared(format!("unix://{}", parts[3])).expect("an address");
        let mut client = ProviderClient::new(endpoint.connect().await.expect("a connection"));
        let config = Value::from(config).write();
        let request = ConfigureRequest { config, ..ConfigureRequest::default() };
        let configured = client.configure_provider(request).await.expect("an answer").into_inner();
        assert_eq!(configured.diagnostics, []);
        Provider { client, private: Vec::new(), warnings: Vec::new(), process }
    }

    pub(crate) async fn plan(&mut self, type_name: &str, prior: Option<&Object>, config: &Object) -> Planned {
        let value = |object: Option<&Object>| {
            object.map_or(Value::Null, |object| Value::Object(object.clone())).write()
        };
        let request = PlanRequest {
            type_name: type_name.to_owned(),
            prior_state: value(prior),
            proposed_new_state: value(Some(config)),
            config: value(Some(config)),
            prior_private: self.private.clone(),
        };
        let planned = self.client.plan_resource_change(request).await.expect("an answer").into_inner();
        if planned.diagnostics.iter().any(|one| one.severity == i32::from(Severity::Error)) {
            return Err(planned.diagnostics);
        }
        self.warnings = planned.diagnostics.into_iter().map(|one| one.detail).collect();
        let state =
            Value::read(planned.planned_state.as_ref()).expect("a value").object().expect("an object");
        let replacing = planned.requires_replace.into_iter();
        let replacing = replacing
            .map(|path| attribute_of(&Diagnostic { attribute: Some(path), ..Diagnostic::default() }));
        Ok((state, replacing.collect()))
    }

    pub(crate) async fn apply(
        &mut self,
        type_name: &str,
        prior: Option<&Object>,
        planned: Option<Object>,
    ) -> (Option<Object>, Vec<Diagnostic>) {
        self.apply_with(type_name, prior, planned, &Object::new()).await
    }

    /// Applies a plan with the configuration, which has values that no plan contains.
    pub(crate) async fn apply_with(
        &mut self,
        type_name: &str,
        prior: Option<&Object>,
        planned: Option<Object>,
        config: &Object,
    ) -> (Option<Object>, Vec<Diagnostic>) {
        let request = ApplyRequest {
            type_name: type_name.to_owned(),
            prior_state: prior.map_or(Value::Null, |prior| Value::Object(prior.clone())).write(),
            planned_state: planned.map_or(Value::Null, Value::Object).write(),
            config: Value::Object(config.clone()).write(),
            ..ApplyRequest::default()
        };
        let applied = self.client.apply_resource_change(request).await.expect("an answer").into_inner();
        (Value::read(applied.new_state.as_ref()).expect("a value").object(), applied.diagnostics)
    }

    pub(crate) async fn read(&mut self, type_name: &str, known: &Object) -> Option<Object> {
        let request = ReadRequest {
            type_name: type_name.to_owned(),
            current_state: Value::Object(known.clone()).write(),
            private: self.private.clone(),
        };
        let read = self.client.read_resource(request).await.expect("an answer").into_inner();
        assert!(read.diagnostics.iter().all(|one| one.severity() == Severity::Warning), "{read:?}");
        self.warnings = read.diagnostics.into_iter().map(|one| one.detail).collect();
        Value::read(read.new_state.as_ref()).expect("a value").object()
    }

    /// Plans a deletion and returns the diagnostics.
    pub(crate) async fn plan_to_delete(&mut self, type_name: &str, prior: &Object) -> Vec<Diagnostic> {
        let request = PlanRequest {
            type_name: type_name.to_owned(),
            prior_state: Value::Object(prior.clone()).write(),
            proposed_new_state: Value::Null.write(),
            config: Value::Null.write(),
            prior_private: Vec::new(),
        };
        self.client.plan_resource_change(request).await.expect("an answer").into_inner().diagnostics
    }

    /// Imports and reads.
    pub(crate) async fn import(&mut self, type_name: &str, id: &str) -> Object {
        let request = ImportRequest { type_name: type_name.to_owned(), id: id.to_owned() };
        let answer = self.client.import_resource_state(request).await.expect("an answer").into_inner();
        assert_eq!(answer.diagnostics, []);
        let imported = answer.imported_resources.into_iter().next().expect("a resource");
        self.private = imported.private;
        let state = Value::read(imported.state.as_ref()).expect("a value").object().expect("an object");
        self.read(type_name, &state).await.expect("it exists")
    }

    /// Plans and applies a new resource.
    pub(crate) async fn create(&mut self, type_name: &str, config: &Object) -> Object {
        let (planned, _) = self.plan(type_name, None, config).await.expect("a plan");
        let (created, diagnostics) = self.apply_with(type_name, None, Some(planned), config).await;
        assert_eq!(diagnostics, []);
        created.expect("it exists")
    }
}

pub(crate) struct Fixture {
    pub(crate) dir: tempfile::TempDir,
    pub(crate) cluster: Cluster,
    pub(crate) alice: Client,
    pub(crate) operator: Client,
}

pub(crate) async fn fixture() -> Fixture {
    fixture_with(1).await
}

/// Starts a stage with `replicas` controllers.
pub(crate) async fn fixture_with(replicas: usize) -> Fixture {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let cluster = Cluster::start(&dir.path().join("c"), replicas).await.expect("a cluster");
    let operator = cluster.client(1, "operator").expect("a client");
    let tenant = json!({ "spec": { "owners": ["alice"] } });
    operator.put(&Urn::global(Kind::Tenant, "acme"), &tenant).await.expect("a tenant");
    let alice = cluster.client(1, "alice").expect("a client");
    alice.put(&Urn::in_tenant(Kind::Workspace, "acme", "w"), &json!({})).await.expect("a workspace");
    Fixture { dir, cluster, alice, operator }
}

impl Fixture {
    /// Starts a simulated host in zone a, which runs until the result is dropped.
    pub(crate) async fn simulated_host(&self) -> (SimulatedFleet, tempfile::TempDir) {
        let (dir, layout) = (fleet_directory(), &self.cluster.layout);
        let addresses = layout.internal_addresses();
        (SimulatedFleet::start(dir.path(), layout, 0..1, &addresses, &[]).await.expect("a host"), dir)
    }

    pub(crate) async fn provider(&self) -> Provider {
        self.provider_as("alice").await
    }

    pub(crate) async fn provider_as(&self, subject: &str) -> Provider {
        self.provider_of(subject, &self.cluster.layout.url(1)).await
    }

    /// Starts a provider for the controllers in `servers`.
    pub(crate) async fn provider_of(&self, subject: &str, servers: &str) -> Provider {
        let token = self.cluster.layout.token(subject).expect("a token");
        let config = json!({ "server": servers, "token": token, "tenant": "acme", "workspace": "w" });
        Provider::start(self.dir.path(), config).await
    }
}
