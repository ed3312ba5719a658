//! The provider's side of the plugin protocol: decodes Terraform's requests and dispatches them to the other modules.

mod account_parts;

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};

use rempart_api::Kind;
use tokio::sync::watch;
use tonic::{Request, Response, Status};

use crate::account_parts::AccountPart;
use crate::diagnostics::error;
use crate::dry_run::DryRunner;
use crate::dynamic::Codec;
use crate::kinds::{RESOURCES, Resource, schema};
use crate::lifecycle::{Lifecycle, Outcome, duration};
use crate::plan::{Plan, plan, urn_of};
use crate::protocol::import_response::Imported;
use crate::protocol::metadata_response::Named;
use crate::protocol::provider_server::Provider as Protocol;
use crate::protocol::*;
use crate::replacement;
use crate::run::Run;
use crate::schema::{Attribute, Type};
use crate::session::{self, Session};
use crate::value::{Object, Value, json};
use crate::{
    attachments, data, diagnostics, extra_attributes, firewall, first_boot, functions, protection, resize,
    ssh_keys, upload,
};

/// The provider, for one run of Terraform.
#[derive(Debug)]
pub struct Provider {
    session: OnceLock<Session>,
    dry_runner: DryRunner,
    run: Arc<Run>,
    stopping: Arc<watch::Sender<bool>>,
}

type RpcResult<T> = Result<Response<T>, Status>;

/// Returns the status for a malformed protocol message, which no configuration can cause.
fn malformed(why: String) -> Status {
    Status::invalid_argument(why)
}

fn decode_object(value: Option<&DynamicValue>) -> Result<Option<Object>, Status> {
    Value::read(value).map(Value::object).map_err(malformed)
}

fn encode_object(object: Option<Object>) -> Option<DynamicValue> {
    object.map_or(Value::Null, Value::Object).write()
}

const CAPABILITIES: ServerCapabilities =
    ServerCapabilities { plan_destroy: true, get_provider_schema_optional: true };

impl Provider {
    /// Creates a provider that is not configured yet.
    pub fn new(run: Arc<Run>) -> Provider {
        let stopping = Arc::new(watch::Sender::new(false));
        Provider { session: OnceLock::new(), dry_runner: DryRunner::default(), run, stopping }
    }

    /// Records that an instance or NIC is in the state, and which attachments `planned` removes from it.
    fn note_holder(&self, resource: &Resource, prior: Option<&Object>, planned: Option<&Object>) {
        if let Some((holder, targets)) =
            prior.and_then(|prior| attachments::released(resource, prior, planned))
        {
            self.run.journal.set_holder(&holder, &targets);
        }
    }

    fn session(&self) -> Result<&Session, Diagnostic> {
        self.session
            .get()
            .ok_or_else(|| error("The provider is not configured", "Terraform must configure it first."))
    }

    /// Returns the context for operations on `resource`.
    fn lifecycle(&self, resource: &'static Resource) -> Result<Lifecycle<'_>, Vec<Diagnostic>> {
        let client = self.session().and_then(Session::client).map_err(|fault| vec![fault])?;
        Ok(Lifecycle { resource, client, stopping: self.stopping.subscribe() })
    }

    /// Plans a resource and collects warnings, including the server's. `is_replan` marks the second plan of a block that is being
    /// replaced.
    async fn plan(
        &self,
        resource: &'static Resource,
        prior: Option<&Object>,
        mut config: Object,
        is_replan: bool,
    ) -> Result<(Plan, Vec<Diagnostic>), Vec<Diagnostic>> {
        let session = self.session().map_err(|fault| vec![fault])?;
        let source = match resource.kind {
            Kind::Image => upload::add_source(session, prior, &mut config).await,
            _ => Ok(()),
        };
        let mut plan = plan(resource, session, prior, &config)?;
        if self.run.is_destroy {
            // This plan is never applied, and an error in it would prevent the destroy.
            return Ok((plan, Vec::new()));
        }
        source.map_err(|fault| vec![fault])?;
        if !plan.errors.is_empty() {
            return Err(plan.errors);
        }
        let replacements = &self.run.replacements;
        if !is_replan {
            replacements.record_name(resource, prior, &plan).map_err(|fault| vec![fault])?;
        }
        let cascaded = replacements.cascade(resource, prior, &mut plan);
        self.note_holder(resource, prior, Some(&plan.state));
        let mut warnings = Vec::new();
        if let (Some(prior), Some(client)) = (prior, &session.client) {
            crate::restored::check_volumes(resource, client, prior, &plan.state)
                .await
                .map_err(|fault| vec![fault])?;
            warnings = resize::check(resource, client, prior, &plan).await?;
            warnings.extend(crate::settings::warn_of_released_backups(resource, client, prior, &plan).await);
        }
        self.check_replacement(resource, session, prior, &plan).await.map_err(|mut fault| {
            // The cause of a cascade is not visible in the configuration.
            fault.detail.extend(cascaded.iter().map(|cause| format!("\n\n{}", cause.detail)));
            vec![fault]
        })?;
        if let Some(client) = &session.client {
            warnings.extend(self.dry_runner.warnings(resource, client, (prior, &config), &plan).await);
            warnings.extend(ssh_keys::warn_of_missing(client, replacements, &plan).await);
        }
        if let Some(prior) = prior.filter(|_| plan.replacing.is_empty()) {
            warnings.extend(first_boot::notice(prior, &plan.state, &config));
        }
        warnings.extend(cascaded);
        warnings.extend(firewall::open_to_all(prior, &plan.state));
        warnings.extend(firewall::placeholder_peers(prior, &plan.state));
        Ok((plan, warnings))
    }

    /// Fails if the plan replaces a resource that the server would refuse to delete.
    async fn check_replacement(
        &self,
        resource: &Resource,
        session: &Session,
        prior: Option<&Object>,
        plan: &Plan,
    ) -> Result<(), Diagnostic> {
        let replacements = &self.run.replacements;
        let Some(urn) = urn_of(resource, prior.unwrap_or(&plan.state)) else { return Ok(()) };
        let is_replaced = replacements.is_replaced(&urn);
        if (is_replaced || !plan.replacing.is_empty()) && replacements.is_protected(&urn) {
            return Err(protection::replacement_error(&urn));
        }
        match &session.client {
            Some(client) if is_replaced && urn.kind() == Kind::BlockStorage => {
                replacement::check_snapshots(client, &urn).await
            }
            _ => Ok(()),
        }
    }

    async fn apply(
        &self,
        resource: &'static Resource,
        prior: Option<Object>,
        planned: Option<Object>,
        config: Object,
    ) -> Outcome {
        let lifecycle = match self.lifecycle(resource) {
            Ok(lifecycle) => lifecycle,
            Err(faults) => return (prior, faults),
        };
        let _running = self.run.operations.begin();
        let outcome = match (&prior, &planned) {
            (None, Some(planned)) => lifecycle.create(planned, &config, &self.run).await,
            (Some(prior), Some(planned)) => lifecycle.update(prior, planned, &config, &self.run).await,
            (Some(prior), None) => lifecycle.delete(prior, &self.run).await,
            (None, None) => (None, Vec::new()),
        };
        // The plan is spent: it releases nothing further.
        self.note_holder(resource, prior.as_ref(), prior.as_ref());
        outcome
    }
}

#[tonic::async_trait]
impl Protocol for Provider {
    async fn get_metadata(&self, _: Request<MetadataRequest>) -> RpcResult<MetadataResponse> {
        let to_named = |resource: &Resource| Named { name: resource.type_name.clone() };
        let managed = RESOURCES.iter().filter(|resource| resource.is_managed()).map(to_named);
        Ok(Response::new(MetadataResponse {
            server_capabilities: Some(CAPABILITIES),
            diagnostics: Vec::new(),
            data_sources: RESOURCES.iter().map(to_named).collect(),
            resources: managed.chain(AccountPart::ALL.map(|part| Named { name: part.type_name() })).collect(),
            functions: functions::all().into_keys().map(|name| Named { name }).collect(),
        }))
    }

    async fn get_provider_schema(&self, _: Request<SchemaRequest>) -> RpcResult<SchemaResponse> {
        let managed = RESOURCES.iter().filter(|resource| resource.is_managed());
        let described =
            |resource: &Resource| format!("A Rempart {}.", resource.kind.info().name.replace('-', " "));
        let mut resource_schemas: HashMap<_, _> =
            managed.map(|one| (one.type_name.clone(), schema(&one.attributes(), &described(one)))).collect();
        for part in AccountPart::ALL {
            let description = format!("A {} of a Rempart S3 account.", part.noun());
            resource_schemas.insert(part.type_name(), schema(&part.attributes(), &description));
        }
        let data_source_schemas = RESOURCES
            .iter()
            .map(|one| (one.type_name.clone(), schema(&one.data_attributes(), &described(one))));
        Ok(Response::new(SchemaResponse {
            provider: Some(schema(&session::arguments(), "Manages resources in a Rempart cloud.")),
            resource_schemas,
            data_source_schemas: data_source_schemas.collect(),
            diagnostics: Vec::new(),
            server_capabilities: Some(CAPABILITIES),
            functions: functions::all(),
        }))
    }

    async fn validate_provider_config(
        &self,
        _: Request<ProviderConfigRequest>,
    ) -> RpcResult<ProviderConfigResponse> {
        Ok(Response::new(ProviderConfigResponse::default()))
    }

    async fn validate_resource_config(
        &self,
        request: Request<ResourceConfigRequest>,
    ) -> RpcResult<ResourceConfigResponse> {
        let ResourceConfigRequest { type_name, config, client_capabilities } = request.into_inner();
        if AccountPart::by_type_name(&type_name).is_some() {
            return Ok(Response::new(ResourceConfigResponse::default()));
        }
        let resource = Resource::by_type_name(&type_name).map_err(malformed)?;
        let mut codec = Codec::new(resource);
        let config = codec.decode(config.as_ref()).map_err(malformed)?.unwrap_or_default();
        let timeouts = config.get("timeouts").cloned().and_then(Value::object).unwrap_or_default();
        let check_duration = |(name, value): (&String, &Value)| {
            let text = value.text().filter(|text| duration(text).is_none())?;
            let fault =
                error(format!("Invalid duration {text:?}"), "Use a number with a unit: 30s, 10m or 1h30m.");
            Some(Diagnostic { attribute: Some(diagnostics::path(&["timeouts", name])), ..fault })
        };
        let mut diagnostics: Vec<_> = timeouts.iter().filter_map(check_duration).collect();
        let leaves_no_trace = client_capabilities.is_some_and(|can| can.write_only_attributes_allowed);
        diagnostics.extend(extra_attributes::validate(resource, &config, leaves_no_trace));
        diagnostics.extend(codec.faults);
        Ok(Response::new(ResourceConfigResponse { diagnostics }))
    }

    async fn validate_data_resource_config(
        &self,
        _: Request<ResourceConfigRequest>,
    ) -> RpcResult<ResourceConfigResponse> {
        Ok(Response::new(ResourceConfigResponse::default()))
    }

    /// Upgrades a state from another provider version.
    async fn upgrade_resource_state(&self, request: Request<UpgradeRequest>) -> RpcResult<UpgradeResponse> {
        let UpgradeRequest { type_name, raw_state, .. } = request.into_inner();
        let stored = json(&raw_state.unwrap_or_default().json).map_err(malformed)?;
        if let Some(part) = AccountPart::by_type_name(&type_name) {
            let state = Value::from(stored)
                .object()
                .map(|stored| crate::convert::upgrade(&part.attributes(), stored));
            return Ok(Response::new(UpgradeResponse {
                upgraded_state: encode_object(state),
                diagnostics: Vec::new(),
            }));
        }
        let resource = Resource::by_type_name(&type_name).map_err(malformed)?;
        let mut codec = Codec::new(resource);
        let state =
            crate::convert::upgrade(&resource.attributes(), codec.decode_stored(stored).map_err(malformed)?);
        Ok(Response::new(UpgradeResponse {
            upgraded_state: codec.encode(Some(state)),
            diagnostics: Vec::new(),
        }))
    }

    async fn configure_provider(&self, request: Request<ConfigureRequest>) -> RpcResult<ConfigureResponse> {
        let config = decode_object(request.get_ref().config.as_ref())?.unwrap_or_default();
        let diagnostics = match Session::open(&config, |name| std::env::var(name).ok()) {
            Ok(session) => {
                // Terraform configures a provider once.
                let _ = self.session.set(session);
                Vec::new()
            }
            Err(fault) => vec![fault],
        };
        Ok(Response::new(ConfigureResponse { diagnostics }))
    }

    async fn read_resource(&self, request: Request<ReadRequest>) -> RpcResult<ReadResponse> {
        let ReadRequest { type_name, current_state, private } = request.into_inner();
        if let Some(part) = AccountPart::by_type_name(&type_name) {
            let known = decode_object(current_state.as_ref())?.unwrap_or_default();
            let (found, diagnostics) = part.read(self.configured()?, known).await;
            return Ok(Response::new(ReadResponse { new_state: encode_object(found), diagnostics, private }));
        }
        let resource = Resource::by_type_name(&type_name).map_err(malformed)?;
        let mut codec = Codec::new(resource);
        let known = codec.decode(current_state.as_ref()).map_err(malformed)?.unwrap_or_default();
        let is_untraced = private.starts_with(extra_attributes::WRITE_ONLY);
        self.run.journal.begin_plan();
        let (found, diagnostics) = match self.lifecycle(resource) {
            Ok(lifecycle) => lifecycle.read(&known, is_untraced, &self.run).await,
            Err(faults) => (Some(known), faults),
        };
        self.note_holder(resource, found.as_ref(), found.as_ref());
        Ok(Response::new(ReadResponse { new_state: codec.encode(found), diagnostics, private }))
    }

    async fn plan_resource_change(&self, request: Request<PlanRequest>) -> RpcResult<PlanResponse> {
        if let Some(part) = AccountPart::by_type_name(&request.get_ref().type_name) {
            return self.plan_part(part, request.into_inner()).await.map(Response::new);
        }
        let PlanRequest { type_name, prior_state, proposed_new_state, config, mut prior_private } =
            request.into_inner();
        let resource = Resource::by_type_name(&type_name).map_err(malformed)?;
        let mut codec = Codec::new(resource);
        let prior = codec.decode(prior_state.as_ref()).map_err(malformed)?;
        let Some(mut config) =
            codec.decode(config.as_ref()).map_err(malformed)?.filter(|_| proposed_new_state.is_some())
        else {
            // The resource is being destroyed.
            self.run.journal.begin_plan();
            self.note_holder(resource, prior.as_ref(), None);
            let mut diagnostics = Vec::new();
            let client = self.session().ok().and_then(|session| session.client.as_ref());
            if let (Some(client), Some(urn)) =
                (client, prior.as_ref().and_then(|prior| urn_of(resource, prior)))
                && !self.run.is_destroy
            {
                diagnostics = self.dry_runner.deletion_warnings(client, urn).await;
            }
            let fault = prior.and_then(|prior| match urn_of(resource, &prior)? {
                urn if protection::is_protected(&prior) => Some(protection::deletion_error(&urn)),
                urn => self.run.replacements.record_deletion(&urn).err(),
            });
            diagnostics.extend(fault);
            return Ok(Response::new(PlanResponse {
                planned_state: proposed_new_state,
                diagnostics,
                ..PlanResponse::default()
            }));
        };
        let is_replan = replacement::unmark(&mut prior_private) && prior.is_none();
        let mut planned_private =
            extra_attributes::keep_imported(resource, prior.as_ref(), &prior_private, &mut config);
        if crate::settings::keep_imported_extensions(prior.as_ref(), &prior_private, &mut config)
            && planned_private != extra_attributes::IMPORTED
        {
            planned_private.extend(crate::settings::IMPORTED_EXTENSIONS);
        }
        if prior.is_some() {
            planned_private.extend(replacement::PLANNED);
        }
        Ok(Response::new(match self.plan(resource, prior.as_ref(), config, is_replan).await {
            Ok((Plan { state, replacing, .. }, diagnostics)) => PlanResponse {
                planned_state: codec.encode(Some(state)),
                requires_replace: replacing,
                planned_private,
                diagnostics,
            },
            Err(diagnostics) => {
                PlanResponse { planned_state: prior_state, diagnostics, ..PlanResponse::default() }
            }
        }))
    }

    async fn apply_resource_change(&self, request: Request<ApplyRequest>) -> RpcResult<ApplyResponse> {
        if let Some(part) = AccountPart::by_type_name(&request.get_ref().type_name) {
            return self.apply_part(part, request.into_inner()).await.map(Response::new);
        }
        let ApplyRequest { type_name, prior_state, planned_state, mut planned_private, config } =
            request.into_inner();
        let resource = Resource::by_type_name(&type_name).map_err(malformed)?;
        let mut codec = Codec::new(resource);
        let planned = codec.decode(planned_state.as_ref()).map_err(malformed)?;
        let prior = codec.decode(prior_state.as_ref()).map_err(malformed)?;
        let config = codec.decode(config.as_ref()).map_err(malformed)?.unwrap_or_default();
        self.dry_runner.disable();
        replacement::unmark(&mut planned_private);
        let (state, diagnostics) = self.apply(resource, prior, planned, config).await;
        Ok(Response::new(ApplyResponse {
            new_state: codec.encode(state),
            private: planned_private,
            diagnostics,
        }))
    }

    /// Imports by URN, path or name. Terraform reads the remaining attributes afterwards.
    async fn import_resource_state(&self, request: Request<ImportRequest>) -> RpcResult<ImportResponse> {
        let ImportRequest { type_name, id } = request.into_inner();
        if let Some(part) = AccountPart::by_type_name(&type_name) {
            return self.import_part(part, &id).map(Response::new);
        }
        let resource = Resource::by_type_name(&type_name).map_err(malformed)?;
        let scope = self.session().map(|session| session.default_scope(resource.kind));
        let urn = scope.and_then(|scope| {
            let scope = if resource.is_sku() { scope.with_tenant(data::SHARED_TENANT) } else { scope };
            rempart_api::Reference::new(id.trim()).resolve(resource.kind, &scope, "").map_err(|why| {
                let detail = "Use the value of metadata.ref from `rempart get KIND NAME -o json`.";
                error(format!("Invalid import ID {id:?}: {why}"), detail)
            })
        });
        Ok(Response::new(match urn {
            Err(fault) => ImportResponse { imported_resources: Vec::new(), diagnostics: vec![fault] },
            Ok(urn) => {
                let parts = [
                    ("id", urn.to_string()),
                    ("tenant", urn.tenant().to_owned()),
                    ("workspace", urn.workspace().to_owned()),
                    ("network", urn.network().to_owned()),
                    ("name", urn.name().to_owned()),
                ];
                // A configuration may use null or an empty collection; an empty value in the state matches both.
                let empty_value = |one: &Attribute| match one.kind {
                    Type::List(_) if one.has_two_nothings() => Value::List(Vec::new()),
                    Type::Map => Value::Object(Object::new()),
                    _ => Value::Null,
                };
                let attribute = |one: Attribute| {
                    let part = parts.iter().find(|(name, _)| *name == one.name);
                    let value = part.map_or_else(|| empty_value(&one), |(_, part)| Value::Text(part.clone()));
                    (one.name, value)
                };
                let state = Codec::new(resource)
                    .encode(Some(resource.attributes().into_iter().map(attribute).collect()));
                let imported = Imported { type_name, state, private: extra_attributes::IMPORTED.to_vec() };
                ImportResponse { imported_resources: vec![imported], diagnostics: Vec::new() }
            }
        }))
    }

    async fn read_data_source(&self, request: Request<DataRequest>) -> RpcResult<DataResponse> {
        let DataRequest { type_name, config } = request.into_inner();
        let resource = Resource::by_type_name(&type_name).map_err(malformed)?;
        let config = decode_object(config.as_ref())?.unwrap_or_default();
        let found = match self.session() {
            Ok(session) => data::find(resource, session, &config).await,
            Err(fault) => Err(vec![fault]),
        };
        Ok(Response::new(match found {
            Ok(found) => DataResponse { state: encode_object(Some(found)), diagnostics: Vec::new() },
            Err(diagnostics) => DataResponse { state: encode_object(None), diagnostics },
        }))
    }

    async fn get_functions(&self, _: Request<FunctionsRequest>) -> RpcResult<FunctionsResponse> {
        Ok(Response::new(FunctionsResponse { functions: functions::all(), diagnostics: Vec::new() }))
    }

    async fn call_function(&self, request: Request<CallRequest>) -> RpcResult<CallResponse> {
        let CallRequest { name, arguments } = request.into_inner();
        let arguments = arguments.iter().map(|one| Value::read(Some(one))).collect::<Result<Vec<_>, _>>();
        Ok(Response::new(functions::call(&name, &arguments.map_err(malformed)?)))
    }

    /// Interrupts all waits. The operations continue on the server.
    async fn stop_provider(&self, _: Request<StopRequest>) -> RpcResult<StopResponse> {
        self.stopping.send_replace(true);
        Ok(Response::new(StopResponse::default()))
    }
}
