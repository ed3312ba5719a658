//! The test oracle: computes the expected response with the real `State::apply` and `State::may`, in this process. The layers above
//! the model (authorisation outside tenants, body validation, pagination) are reimplemented independently.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use rempart_api::{Kind, ProblemType, StringMap, Timestamp, Urn, Verbs};
use rempart_model::{
    Answer, ClusterVersion, Command, DeleteCommand, ENVELOPE_FORMAT, Envelope, FoundCommand, HostAction,
    HostCommand, Object, Outcome, PowerAction, PowerCommand, PutCommand, Refusal, RefusalClass,
    RevertCommand, Spec, SpecErrorKind, State, VerbSet, ViewOptions, Visibility, check_references,
    check_ssh_keys, system_roles, view, view_context, view_in,
};
use serde_json::{Value, json};
use uuid::Uuid;

use crate::calls::callers::{KEY, OPERATOR, SERVICE_ACCOUNT, Token};
use crate::calls::plan::{Call, Operation};

/// Providers of the region document.
const ADVERTISED: [&str; 26] = [
    "seca.region",
    "seca.authorization",
    "seca.workspace",
    "seca.compute",
    "seca.storage",
    "seca.network",
    "rempart.tenancy",
    "rempart.fleet",
    "rempart.identity",
    "rempart.catalogue",
    "rempart.storage",
    "rempart.inference",
    "seca.loadbalancer",
    "rempart.network",
    "seca.natgateway",
    "seca.objectstorage",
    "rempart.assistant",
    "rempart.cluster",
    "rempart.console",
    "rempart.dry-run",
    "rempart.events",
    "rempart.explain",
    "rempart.compute",
    "rempart.audit",
    "rempart.workflow",
    "seca.activitylog",
];

/// An expected response.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Expected {
    /// 201 if it was created.
    Shown {
        created: bool,
        view: Value,
    },
    /// 202
    Accepted,
    /// Pages of items.
    Pages(Vec<Vec<Value>>),
    Refused(ExpectedError),
}

/// An expected refusal.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct ExpectedError {
    /// The HTTP status in the table that follows the specification.
    pub(crate) status: u16,
    /// Whether the other status table maps it to 412.
    pub(crate) soft: bool,
    pub(crate) class: ProblemType,
    /// The exact message, if it comes from the model.
    pub(crate) detail: Option<String>,
    /// The pointers to the invalid fields, if known.
    pub(crate) pointers: Option<Vec<String>>,
}

impl ExpectedError {
    fn new(status: u16, soft: bool, class: ProblemType) -> ExpectedError {
        ExpectedError { status, soft, class, detail: None, pointers: None }
    }

    fn forbidden() -> ExpectedError {
        ExpectedError::new(403, false, ProblemType::Forbidden)
    }

    fn unauthorized() -> ExpectedError {
        ExpectedError::new(401, false, ProblemType::Unauthorized)
    }

    fn method() -> ExpectedError {
        ExpectedError::new(405, false, ProblemType::InvalidRequest)
    }

    fn at(self, pointer: &str) -> ExpectedError {
        ExpectedError { pointers: Some(vec![pointer.to_owned()]), ..self }
    }

    fn from_refusal(refusal: Refusal) -> ExpectedError {
        let (status, soft, class) = match refusal.class {
            RefusalClass::NotFound => (404, false, ProblemType::ResourceNotFound),
            RefusalClass::ParentNotFound => (404, true, ProblemType::ResourceNotFound),
            RefusalClass::Forbidden => (403, false, ProblemType::Forbidden),
            RefusalClass::Conflict => (409, true, ProblemType::ResourceConflict),
            RefusalClass::PreconditionFailed => (412, false, ProblemType::PreconditionFailed),
            RefusalClass::Invalid => (422, true, ProblemType::ValidationError),
        };
        let pointers = refusal.sources.into_iter().map(|source| source.pointer).collect();
        ExpectedError {
            detail: Some(refusal.detail.into()),
            pointers: Some(pointers),
            ..ExpectedError::new(status, soft, class)
        }
    }

    fn missing(urn: &Urn) -> ExpectedError {
        let detail = Some(format!("{urn} does not exist"));
        ExpectedError { detail, ..ExpectedError::new(404, false, ProblemType::ResourceNotFound) }
    }
}

/// The parsed body of a PUT.
struct PutBody {
    labels: StringMap,
    annotations: StringMap,
    extensions: StringMap,
    spec: Spec,
}

/// The model's state and the callers' tokens.
pub(crate) struct Model {
    pub(crate) state: State,
    tokens: BTreeMap<&'static str, Token>,
    key: String,
    is_robot_known: bool,
    public_url: String,
}

impl Model {
    /// Returns the model of a newly founded cluster with this initial catalogue.
    pub(crate) fn founded(
        catalogue: Vec<PutCommand>,
        tokens: &[(&'static str, Token)],
        key: &str,
        public_url: &str,
    ) -> Model {
        let tokens = tokens.iter().cloned().collect();
        let state = State::default();
        let (key, public_url) = (key.to_owned(), public_url.to_owned());
        let mut model = Model { state, tokens, key, is_robot_known: false, public_url };
        let founding = FoundCommand {
            cluster_id: Uuid::now_v7(),
            region: "local".to_owned(),
            zones: vec!["a".to_owned(), "b".to_owned()],
            catalogue,
            version: Some(ClusterVersion::NEWEST),
        };
        let outcome = model.apply("system", Command::Found(founding));
        assert_eq!(outcome, Ok(Answer::Done));
        model
    }

    fn apply(&mut self, actor: &str, command: Command) -> Outcome {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970").as_millis();
        let envelope = Envelope {
            format: ENVELOPE_FORMAT,
            request_id: Uuid::now_v7(),
            actor: actor.to_owned(),
            trace: None,
            address: None,
            time: Timestamp::from_unix_ms(i64::try_from(now).expect("before the year 292 million")),
            command,
        };
        self.state.apply(self.state.applied_index() + 1, &envelope).outcome
    }

    /// Applies `call` to the model and returns the expected response.
    pub(crate) fn expected_response(&mut self, call: &Call) -> Expected {
        self.evaluate(call).unwrap_or_else(Expected::Refused)
    }

    fn evaluate(&mut self, call: &Call) -> Result<Expected, ExpectedError> {
        let (caller, urn) = (call.caller, &call.urn);
        let has_key = self.state.account_key("acme", "robot", KEY).is_some_and(|key| key.x == self.key);
        // A token stays cached once verified; its key is checked again when each request is authorised.
        self.is_robot_known |= caller == SERVICE_ACCOUNT && has_key;
        if caller == SERVICE_ACCOUNT && !self.is_robot_known {
            return Err(ExpectedError::unauthorized());
        }
        let info = urn.kind().info();
        let writable = info.verbs == Verbs::All || (info.catalogue && urn.tenant() == "public");
        match &call.operation {
            Operation::Put(_) | Operation::Create(_) | Operation::Delete if !writable => {
                return Err(ExpectedError::method());
            }
            Operation::Unsupported { subpath: "", .. } => return Err(ExpectedError::method()),
            Operation::Unsupported { subpath: "/start", .. } if urn.kind() == Kind::Instance => {
                return Err(ExpectedError::method());
            }
            Operation::Unsupported { .. } => {
                return Err(ExpectedError::new(404, false, ProblemType::ResourceNotFound));
            }
            _ => {}
        }
        if caller == SERVICE_ACCOUNT && !has_key {
            return Err(ExpectedError::unauthorized());
        }
        self.check_permissions(call)?;
        match &call.operation {
            Operation::Get => {
                let object = self.state.get_visible(urn).ok_or_else(|| ExpectedError::missing(urn))?;
                Ok(Expected::Shown { created: false, view: self.view_json(object, urn.tenant(), caller) })
            }
            Operation::List { limit, labels } => self.pages(call, *limit, labels).map(Expected::Pages),
            Operation::Put(text) | Operation::Create(text) => {
                let mut sent = parse_body(urn, text)?;
                if let (Operation::Put(_), Some(old)) = (&call.operation, self.state.get(urn)) {
                    sent.spec = with_kept_safeguards(&sent.spec, text, &old.spec);
                }
                let mut put = PutCommand {
                    urn: urn.clone(),
                    if_unmodified_since: call.version,
                    labels: sent.labels,
                    annotations: sent.annotations,
                    extensions: sent.extensions,
                    spec: sent.spec,
                    uid: Uuid::now_v7(),
                    host: None,
                };
                rempart_model::select_default_sources(&self.state, &mut put);
                put.spec.check_clear_secrets().map_err(ExpectedError::from_refusal)?;
                check_references(&self.state, &put).map_err(ExpectedError::from_refusal)?;
                check_ssh_keys(&self.state, &put).map_err(ExpectedError::from_refusal)?;
                let put = Box::new(put);
                let command = match &call.operation {
                    Operation::Create(_) => Command::Create(put),
                    _ => Command::Put(put),
                };
                match self.apply(caller, command).map_err(ExpectedError::from_refusal)? {
                    Answer::Put { created, object } => {
                        let view = json!(view(&self.state, &object, self.presentation("PUT", caller)));
                        Ok(Expected::Shown { created, view })
                    }
                    other => unreachable!("of a PUT: {other:?}"),
                }
            }
            Operation::Delete => self.write(
                caller,
                Command::Delete(DeleteCommand { urn: urn.clone(), if_unmodified_since: call.version }),
            ),
            Operation::Action(action) => {
                let (urn, if_unmodified_since) = (urn.clone(), call.version);
                let power =
                    |action| Command::Power(PowerCommand { urn: urn.clone(), if_unmodified_since, action });
                let host =
                    |action| Command::Host(HostCommand { urn: urn.clone(), if_unmodified_since, action });
                let command = match *action {
                    "start" => power(PowerAction::Start),
                    "stop" => power(PowerAction::Stop),
                    "restart" => power(PowerAction::Restart),
                    "cordon" => host(HostAction::Cordon),
                    "uncordon" => host(HostAction::Uncordon),
                    "revoke" => host(HostAction::Revoke),
                    "fence" => host(HostAction::Fence),
                    "power-off" => host(HostAction::PowerOff),
                    "recover" => host(HostAction::Recover),
                    "drain" => host(HostAction::Drain(rempart_api::migration::DrainFallback::None)),
                    "restore" => {
                        Command::Revert(RevertCommand { id: Uuid::now_v7(), urn, if_unmodified_since })
                    }
                    other => unreachable!("the table has no action {other}"),
                };
                self.write(caller, command)
            }
            Operation::Unsupported { .. } => unreachable!("it was refused above"),
        }
    }

    fn write(&mut self, caller: &str, command: Command) -> Result<Expected, ExpectedError> {
        match self.apply(caller, command) {
            Ok(_) => Ok(Expected::Accepted),
            Err(refusal) => Err(ExpectedError::from_refusal(refusal)),
        }
    }

    fn check_permissions(&self, call: &Call) -> Result<(), ExpectedError> {
        let (caller, urn, state) = (call.caller, &call.urn, &self.state);
        let called_back = state.revoked_until(caller).is_some_and(|until| {
            caller != SERVICE_ACCOUNT && self.tokens[caller].issued_unix_s <= until.unix_ms().div_euclid(1000)
        });
        if called_back {
            return Err(ExpectedError::unauthorized());
        }
        let verbs = match &call.operation {
            Operation::Get => VerbSet::GET,
            Operation::List { .. } => VerbSet::LIST,
            Operation::Put(_) | Operation::Create(_) => VerbSet::PUT,
            Operation::Delete => VerbSet::DELETE,
            Operation::Action("start") => VerbSet::START,
            Operation::Action("stop") => VerbSet::STOP,
            Operation::Action("restart") => VerbSet::RESTART,
            Operation::Action(_) | Operation::Unsupported { .. } => VerbSet::ACT,
        };
        let reads = matches!(call.operation, Operation::Get | Operation::List { .. });
        let operates = caller == OPERATOR;
        // A list applies to the collection, regardless of the randomly chosen name.
        let target = if verbs == VerbSet::LIST { urn.with_name("") } else { urn.clone() };
        let holds = state.is_allowed(caller, &target, verbs);
        let is_catalogue = urn.kind().info().catalogue || urn.kind() == Kind::Image;
        let allowed = match urn.kind() {
            Kind::Region => reads,
            Kind::Model | Kind::PriceList => reads || operates,
            Kind::Host
            | Kind::User
            | Kind::TokenRevocation
            | Kind::AddressPool
            | Kind::ProviderNetwork
            | Kind::ObjectGateway
            | Kind::BackupTarget => operates,
            Kind::Tenant => operates || (verbs == VerbSet::GET && holds),
            _ if urn.tenant() == "public" => operates || (reads && is_catalogue),
            _ if urn.kind().info().catalogue => reads && (holds || state.knows(urn.tenant(), caller)),
            Kind::Workspace if verbs == VerbSet::LIST => {
                !matches!(state.visible_workspaces(caller, urn.tenant()), Visibility::Only(names) if names.is_empty())
            }
            _ => holds,
        };
        let suspended = !reads && state.is_suspended(urn.tenant());
        if allowed && !suspended { Ok(()) } else { Err(ExpectedError::forbidden()) }
    }

    /// Returns the expected list, in pages of `limit` items.
    fn pages(&self, call: &Call, limit: usize, labels: &str) -> Result<Vec<Vec<Value>>, ExpectedError> {
        let from = call.urn.with_name("");
        if let Some(parent) = from.parent()
            && self.state.get(&parent).is_none()
        {
            return Err(ExpectedError::missing(&parent));
        }
        let visibility = match from.kind() {
            Kind::Workspace if from.tenant() != "public" => {
                self.state.visible_workspaces(call.caller, from.tenant())
            }
            _ => Visibility::All,
        };
        let shared = from.with_tenant("public");
        let mut all: BTreeMap<&str, &Arc<Object>> = BTreeMap::new();
        if from.kind().info().catalogue {
            all.extend(self.state.collection(&shared).map(|object| (object.urn.name(), object)));
        }
        all.extend(system_roles(&from).map(|object| (object.urn.name(), object)));
        // A tenant's own resource shadows a shared one of the same name.
        all.extend(self.state.collection(&from).map(|object| (object.urn.name(), object)));
        let wanted = all.into_values().filter(|object| {
            let visible = match &visibility {
                Visibility::All => true,
                Visibility::Only(names) => names.contains(object.urn.name()),
            };
            visible && selects(labels, &object.labels)
        });
        let items: Vec<Value> =
            wanted.map(|object| self.view_json(object, from.tenant(), call.caller)).collect();
        if items.is_empty() {
            return Ok(vec![Vec::new()]);
        }
        Ok(items.chunks(limit).map(<[Value]>::to_vec).collect())
    }

    fn view_json(&self, object: &Object, tenant: &str, caller: &str) -> Value {
        let requested = object.urn.with_tenant(tenant);
        let show = self.presentation("GET", caller);
        json!(view_in(&self.state, object, &requested, show, view_context(&self.state, object, show)))
    }

    fn presentation<'a>(&'a self, verb: &'a str, caller: &'a str) -> ViewOptions<'a> {
        ViewOptions {
            public_url: &self.public_url,
            providers: &ADVERTISED,
            verb,
            operator: caller == OPERATOR,
            verdicts: None,
            reader: Some(caller),
        }
    }
}

/// Returns `spec` with the safeguards of `old` that the request `text` omits.
fn with_kept_safeguards(spec: &Spec, text: &str, old: &Spec) -> Spec {
    let request = serde_json::from_str(text).expect("it has been parsed");
    let (mut merged, stored) = (spec.to_json(), old.to_json());
    for field in rempart_api::safeguards::OmittedSafeguards::of(spec.kind(), &request).fields {
        if let Some(value) = stored.get(&field) {
            merged[field] = value.clone();
        }
    }
    Spec::parse(spec.kind(), &merged).expect("a spec")
}

/// Parses a body according to the API contract: metadata is ignored unless it contradicts the path.
fn parse_body(urn: &Urn, text: &str) -> Result<PutBody, ExpectedError> {
    let malformed = || ExpectedError::new(400, false, ProblemType::InvalidRequest);
    let invalid = |pointer: &str| ExpectedError::new(422, true, ProblemType::ValidationError).at(pointer);
    let Ok(Value::Object(body)) = serde_json::from_str::<Value>(text) else { return Err(malformed()) };
    let path = [
        ("name", urn.name()),
        ("tenant", urn.tenant()),
        ("workspace", urn.workspace()),
        ("network", urn.network()),
        ("region", "local"),
    ];
    for (field, in_path) in path {
        let in_body = body.get("metadata").and_then(|metadata| metadata[field].as_str()).unwrap_or_default();
        if !in_body.is_empty() && !in_path.is_empty() && in_body != in_path {
            return Err(invalid(&format!("/metadata/{field}")));
        }
    }
    let may_lack = BTreeSet::from([Kind::Workspace, Kind::InternetGateway]).contains(&urn.kind());
    let spec = match body.get("spec").filter(|spec| !spec.is_null()) {
        Some(spec) => spec.clone(),
        None if may_lack => json!({}),
        None => return Err(invalid("/spec")),
    };
    let unknown = rempart_api::fields::unknown(urn.kind(), &spec);
    let spec = Spec::parse(urn.kind(), &spec).map_err(|error| match error.kind {
        SpecErrorKind::Type => malformed().at(&error.pointer),
        SpecErrorKind::Value => invalid(&error.pointer),
    })?;
    if let Some(field) = unknown.iter().find(|field| field.is_in_rule(urn.kind())) {
        return Err(invalid(&format!("/spec{}", field.pointer)));
    }
    let map = |name: &str| {
        let empty = json!({});
        let members = body.get(name).filter(|map| !map.is_null()).unwrap_or(&empty).as_object();
        let members = members.ok_or_else(|| malformed().at(&format!("/{name}")))?;
        let text = |(key, value): (&String, &Value)| Some((key.clone(), value.as_str()?.to_owned()));
        let all: Option<StringMap> = members.iter().map(text).collect();
        all.ok_or_else(|| malformed().at(&format!("/{name}")))
    };
    Ok(PutBody {
        labels: map("labels")?,
        annotations: map("annotations")?,
        extensions: map("extensions")?,
        spec,
    })
}

/// Evaluates a label selector. Supports only those that the test uses.
fn selects(selector: &str, labels: &StringMap) -> bool {
    let number = || labels.get("n").and_then(|text| text.parse::<i64>().ok());
    let tier = labels.get("tier").map(String::as_str);
    match selector {
        "" => true,
        "tier=gold" => tier == Some("gold"),
        "tier!=gold" => tier != Some("gold"),
        "!tier" => tier.is_none(),
        "n>4" => number().is_some_and(|n| n > 4),
        "tier,n<=7" => tier.is_some() && number().is_some_and(|n| n <= 7),
        other => unreachable!("unsupported selector {other}"),
    }
}
