//! Calls the public functions of `api/` as a program written for a release would. The test is that this file compiles. Do not change
//! existing lines; append a release's additions to the end of the matching function.

use std::time::Duration;

use rempart_api::client::{Client, ClientError, Deleted, Page};
use rempart_api::cluster::{BackupSummary, ReplicaList};
use rempart_api::console::{CloseCode, ConsoleAccess, ConsoleEnd, ConsoleKind, ConsoleReader, ConsoleWriter};
use rempart_api::fleet::{Orphans, Repair};
use rempart_api::region::Discovery;
use rempart_api::standing::Standing;
use rempart_api::storage::CpuArchitecture;
use rempart_api::tenancy::{Countable, TenantSpec};
use rempart_api::{
    Beside, Condition, Kind, KindInfo, NameError, Phase, ProblemType, Provider, Reference, ReferenceError,
    ResourceList, ResourceView, Scope, Status, Timestamp, Urn, check_name, check_short_name, check_zone,
    json,
};
use serde_json::Value;

type Called<T> = Result<T, ClientError>;
type Check = fn(&str) -> Result<(), NameError>;

fn clients() -> Result<Client, Box<dyn std::error::Error>> {
    let client: Client = Client::new("http://localhost", "token")?;
    let authority: Option<&[u8]> = None;
    let _: Client = Client::with_authority("http://localhost", "token", authority)?;
    let client: Client = client.clone().patient(Duration::from_secs(1));
    let _: &str = client.base_url();
    let _: String = client.url(&Urn::global(Kind::Region, "local"));
    Ok(client)
}

async fn resources(client: &Client, urn: &Urn, body: &Value) -> Called<()> {
    let version: Option<u64> = None;
    let view: ResourceView = client.get(urn).await?;
    let _ = (&view.metadata, &view.labels, &view.annotations, &view.spec, &view.status);
    let _: (bool, ResourceView) = client.put(urn, body).await?;
    let _: (bool, ResourceView) = client.put_if(urn, body, version).await?;
    let () = client.delete(urn).await?;
    let () = client.delete_if(urn, version).await?;
    let () = client.act(urn, "start").await?;
    let () = client.act_if(urn, "start", version).await?;
    let _: Standing = client.explain(urn).await?;
    let _: Discovery = client.discover().await?;
    let list: ResourceList = client.list(urn).await?;
    let _ = (&list.items, &list.metadata);
    let page = Page { labels: Some("a=b"), limit: Some(5), skip_token: Some("x"), deleted: Deleted::Include };
    let _: ResourceList = client.list_page(urn, page).await?;
    let _: Vec<ResourceView> = client.list_all(urn, Some("a=b")).await?;
    let (reader, length): (&'static [u8], u64) = (b"x", 1);
    let query: &[(&str, &str)] = &[("format", "raw")];
    let _: (u16, Option<Value>) =
        client.upload(urn, "content", query, (reader, length), |_: usize| {}).await?;
    let _: (u16, Option<Value>) =
        client.send(reqwest::Method::GET, "http://localhost", Some(body), version).await?;
    Ok(())
}

async fn operators(client: &Client) -> Called<()> {
    let _: Orphans = client.orphans().await?;
    let () = client.repair("h1:uid", Repair::Quarantine).await?;
    let _: ReplicaList = client.replicas().await?;
    let () = client.join_replica(4, "localhost:7080").await?;
    let () = client.remove_replica(4).await?;
    let () = client.lead_replica(4).await?;
    let hosts: &[String] = &[];
    let () = client.resume_cluster(hosts).await?;
    let (summary, mut download) = client.backup(hosts).await?;
    let _: BackupSummary = summary;
    let _: Option<Vec<u8>> = download.piece().await?;
    Ok(())
}

async fn consoles(client: &Client, instance: &Urn) -> Called<Result<(), ConsoleEnd>> {
    let access: ConsoleAccess = client.console(instance, ConsoleKind::Serial).await?;
    let (mut reader, mut writer): (ConsoleReader, ConsoleWriter) = client.open_console(&access).await?;
    if let Err(end) = reader.next().await.map(|bytes| bytes.len()) {
        return Ok(Err(end));
    }
    if let Err(end) = writer.send(b"x".to_vec()).await {
        return Ok(Err(end));
    }
    let () = writer.close().await;
    let _: String = client.serial_log(instance, 1024_u32).await?;
    Ok(Ok(()))
}

#[test]
fn what_released_programs_call_is_there() {
    let _ = (clients, resources, operators, consoles);
    let _: fn(&ClientError) -> Option<u16> = ClientError::status;

    let _: [Check; 3] = [check_name, check_short_name, check_zone];
    let _: fn(&[u8]) -> Result<Value, serde_json::Error> = json::read;
    let _: fn(&Value) -> Result<Vec<u8>, serde_json::Error> = json::written;

    let _: fn(Kind, &str) -> Urn = Urn::global;
    let _: fn(Kind, &str, &str) -> Urn = Urn::in_tenant;
    let _: fn(Kind, &str, &str, &str) -> Urn = Urn::in_workspace;
    let _: fn(Kind, &str, &str, &str, &str) -> Urn = Urn::in_network;
    let _: fn(&Urn) -> Kind = Urn::kind;
    let _: [fn(&Urn) -> &str; 4] = [Urn::tenant, Urn::workspace, Urn::network, Urn::name];
    let _: [fn(&Urn) -> String; 2] = [Urn::resource, Urn::path];
    let _: [fn(&Urn, &str) -> Urn; 3] = [Urn::with_name, Urn::with_tenant, Urn::with_network];
    let _: fn(&Urn, &Urn) -> bool = Urn::is_beside;
    let _: fn(&Urn, Kind, &str) -> Urn = Urn::sibling;
    let _: fn(&Urn) -> Option<Urn> = Urn::parent;
    let _: fn(Provider, &[&str]) -> Option<Urn> = Urn::from_segments;

    let _: fn() -> &'static [KindInfo] = Kind::table;
    let _: fn(Kind) -> &'static KindInfo = Kind::info;
    let _: fn(Provider, &str, Scope) -> Option<Kind> = Kind::of_collection;
    let _: [fn(Provider, &str) -> Option<Kind>; 2] = [Kind::kept_under, Kind::of_provider];
    let _: [fn(Provider) -> &'static str; 2] = [Provider::name, Provider::id];
    let _: fn(&str) -> Option<Provider> = Provider::from_name;

    let _: fn(&'static str) -> Reference = Reference::new;
    let _: fn(&Reference) -> &Beside = Reference::beside;
    let _: fn(&Urn) -> Reference = Reference::to_urn;
    let _: fn(&Reference, Kind, &Urn, &str) -> Result<Urn, ReferenceError> = Reference::resolve;
    for member in Reference::new("skus/s").beside().members() {
        let _: (&'static str, &str) = member;
    }

    let _: fn(&ResourceView) -> Result<TenantSpec, serde_json::Error> = ResourceView::spec_as;
    let _: fn(&ResourceView) -> Result<Status, serde_json::Error> = ResourceView::status_as;
    let _: fn(Phase, Timestamp) -> Condition = Condition::new;
    let _: fn(Condition, &str, &'static str) -> Condition = Condition::because;
    let _: fn(&Condition) -> Timestamp = Condition::last_transition_at;
    let _: [fn(&Condition) -> Option<&str>; 2] = [Condition::reason, Condition::message];
    let _: fn(&mut Status, Phase, Timestamp) = Status::enter;
    let _: fn(&mut Status, Option<(&str, String)>) = Status::explain;
    let _: fn(i64) -> Timestamp = Timestamp::from_unix_ms;
    let _: fn(Timestamp) -> i64 = Timestamp::unix_ms;

    let _: fn(ProblemType) -> &'static str = ProblemType::title;
    let _: fn(Repair) -> &'static str = Repair::name;
    let _: fn(&str) -> Option<Repair> = Repair::from_name;
    let _: fn(CpuArchitecture) -> &'static str = CpuArchitecture::name;
    let _: fn(Countable) -> String = Countable::name;
    let _: fn(Countable) -> &'static str = Countable::noun;
    let _: fn(ConsoleKind) -> &'static str = ConsoleKind::name;
    let _: fn(&Urn, ConsoleKind) -> String = rempart_api::console::path;
    let _: fn(CloseCode) -> u16 = CloseCode::number;
    let _: fn(u16) -> bool = CloseCode::helps_to_ask_again;
}

/// The additions of `7a0139e`.
mod second_release {
    use rempart_api::action::InstanceAction;
    use rempart_api::audit::{AuditPage, AuditQuery};
    use rempart_api::backup::{BackupBucketSpec, BackupSpec, BackupTargetSpec};
    use rempart_api::client::{Download, Event, Goal, Progress, WaitError, Watch};
    use rempart_api::fields::UnknownField;
    use rempart_api::fleet::{DiskUsage, PlacementQuery, Placements};
    use rempart_api::installation::Installation;
    use rempart_api::network::Protocol;
    use rempart_api::session::SignInLink;
    use rempart_api::snapshot::SnapshotSpec;
    use rempart_api::ssh_key::NotPublicKey;
    use rempart_api::storage::Unlock;
    use rempart_api::trace::{Connection, Trace};
    use rempart_api::{Problem, difference, fields, ssh_key};

    use super::*;

    async fn resources(client: &Client, urn: &Urn, action: &InstanceAction, key: &Unlock) -> Called<()> {
        let _: ResourceView = client.create(urn, &Value::Null).await?;
        let () = client.want(urn, action).await?;
        let () = client.unlock(urn, key).await?;
        let _: Vec<Option<Problem>> = client.dry_run(&[(urn.clone(), Value::Null)]).await?;
        let (_, connection): (&str, Connection) =
            Connection::between("a", "b", None::<Protocol>, Some(22_u16));
        let _: Trace = client.trace(urn, &connection).await?;
        let mut download: Download = client.download(urn, "content", &[("a", "b")], (0_u64, 1_u64)).await?;
        let _: (u64, [&str; 3]) = (download.size_bytes, [&download.tag, &download.digest, &download.serial]);
        let _: Option<usize> = download.next().await?.map(|bytes| bytes.as_ref().len());
        let mut watch: Watch = client.watch(std::slice::from_ref(urn), Some("a=b"));
        let (Event::Reset | Event::Changed(_) | Event::Gone(_) | Event::Current(_)) = watch.next().await?;
        let _: Result<Option<ResourceView>, WaitError> =
            client.wait_until(urn, Goal::Gone, Some(Duration::ZERO), |_: &Progress| {}).await;
        Ok(())
    }

    async fn operators(client: Client, placements: &PlacementQuery, audit: &AuditQuery) -> Called<()> {
        let client: Client = client.with_tokens(String::new).for_assistant();
        let _: Installation = client.installation().await?;
        let _: Placements = client.placements(placements).await?;
        let _: AuditPage = client.audit(Some("acme"), audit).await?;
        let _: SignInLink = client.sign_in_link().await?;
        client.adopt("h1:uid", None::<&Urn>).await
    }

    #[test]
    fn released_functions_keep_their_signatures() {
        let _ = (resources, operators, fields::schema);
        let _: fn(&ClientError) -> Option<&Problem> = ClientError::problem;
        let _: fn(&ClientError) -> bool = ClientError::is_transient;
        let _: fn(&InstanceAction) -> &'static str = InstanceAction::name;
        let _: fn(&BackupBucketSpec) -> BackupTargetSpec = BackupBucketSpec::target;
        let _: fn(&BackupSpec) -> SnapshotSpec = BackupSpec::snapshot;
        let _: [fn(&DiskUsage) -> bool; 2] = [DiskUsage::is_low, DiskUsage::is_nearly_full];
        let _: fn(Phase) -> &'static str = Phase::name;
        let _: fn(Kind) -> (&'static str, &'static [&'static str]) = Kind::words;
        let _: fn(&str) -> Option<Kind> = Kind::from_word;
        let _: fn(&str) -> Result<Vec<Value>, serde_json::Error> = json::read_all;
        let _: fn(&ResourceView, &Value) -> Vec<String> = difference::changes;
        let _: fn(&Value) -> Vec<String> = difference::contents;
        let _: fn(Kind, &Value) -> Vec<UnknownField> = fields::unknown;
        let _: fn(Kind, &str) -> Option<(u64, u64)> = fields::bounds;
        let _: Option<&str> = fields::nearest("a", ["b"].into_iter());
        let _: fn(&str) -> Result<(), NotPublicKey> = ssh_key::check_public_keys;
        let _: Option<&str> = ssh_key::public_keys("").next();
    }
}

/// The additions of `d22dd728`.
mod third_release {
    use std::borrow::Cow;
    use std::net::IpAddr;

    use rempart_api::action::InstanceAction;
    use rempart_api::backup::{BackupScheduleSpec, ScheduleSpec};
    use rempart_api::failover::FailoverPriority;
    use rempart_api::migration::{self, DrainFallback, MigrationOutcome, MigrationPhase};
    use rempart_api::portability::{self, GuestIdentity};
    use rempart_api::ssh_key::{InvalidPublicKey, SshKeySpec};
    use rempart_api::trace::{self, Trace, TraceStep};
    use rempart_api::workflow::{Batch, Change, ChangeAction, KeepReason, Mode, Plan, Workflow};
    use rempart_api::{ErrorCode, Export, Problem, StringMap, abridge, fields, login, protection, sku};

    use super::*;

    async fn resources(client: &Client, urn: &Urn, action: &InstanceAction) -> Called<()> {
        let () = client.request_action(urn, action).await?;
        let _: GuestIdentity = client.guest_identity(urn).await?;
        let _: Vec<Option<Problem>> = client.check_delete_permissions(std::slice::from_ref(urn)).await?;
        client.drain(urn, DrainFallback::Cold).await
    }

    async fn workflows(
        client: &Client,
        urn: &Urn,
        workflow: &Workflow,
        batch: &Batch,
        mode: &Mode,
    ) -> Called<()> {
        let _: (&'static str, Value) = (workflow.name(), workflow.body());
        let _: Plan = client.workflow(urn, workflow, mode).await?;
        let plan: Plan = client.batch(batch, mode).await?;
        let _: Option<&Urn> = plan.resources(ChangeAction::Create).next();
        Ok(())
    }

    fn clients(ca_pem: Option<&[u8]>) -> Result<Client, reqwest::Error> {
        Ok(Client::with_ca("http://localhost", "token", ca_pem)?
            .with_retries(Duration::ZERO)
            .with_error_codes())
    }

    #[test]
    fn released_functions_keep_their_signatures() {
        let _ = (resources, workflows, clients, fields::status_schema);
        let _: fn(&ClientError) -> Option<ErrorCode> = ClientError::code;
        let _: fn(&ClientError) -> bool = ClientError::is_unsupported;
        let _: fn(Problem, ErrorCode, &[Urn]) -> Problem = Problem::with_code;
        let _: fn(Problem, &Value) -> Problem = Problem::with_code_of;
        let _: fn(&Problem) -> Option<ErrorCode> = Problem::code;
        let _: fn(&Problem) -> Vec<Urn> = Problem::resources;
        let _: fn(ErrorCode) -> &'static str = ErrorCode::name;
        let _: fn(&str) -> Option<ErrorCode> = ErrorCode::from_name;
        let _: fn(u16) -> bool = CloseCode::is_retryable;
        let _: fn(&str) -> Cow<'_, str> = abridge::value;
        let _: [fn(&str) -> String; 3] = [abridge::echoes, abridge::message, trace::name_in_path];

        let _: fn(Kind) -> u32 = Kind::since;
        let _: fn(Kind) -> &'static str = Kind::noun;
        let _: fn(Kind) -> Export = Kind::export;
        let _: fn() -> Vec<Kind> = Kind::exported;
        let _: [fn(Kind) -> bool; 2] = [Kind::has_short_name, Kind::is_readable_by_members];
        let _: fn(Export) -> Option<u16> = Export::order;
        let _: fn(Kind) -> Option<&'static Value> = fields::inlined_schema;

        let _: fn(BackupScheduleSpec) -> ScheduleSpec = ScheduleSpec::from;
        let _: fn(&ScheduleSpec) -> bool = ScheduleSpec::uses_calendar;
        let _: fn(&ScheduleSpec) -> Option<u32> = ScheduleSpec::minute_of_day;
        let _: fn(&StringMap) -> Option<FailoverPriority> = FailoverPriority::of;
        let _: fn(&StringMap) -> bool = protection::is_protected;
        let _: [fn(&str) -> bool; 2] = [login::is_valid, portability::is_serial];
        let _: fn(&StringMap) -> Option<&str> = login::annotated;
        let _: for<'a> fn(&'a str, &'a StringMap) -> &'a str = login::of_image;
        let _: fn(&str, uuid::Uuid) -> String = migration::name_for;
        let _: fn(MigrationPhase) -> &'static str = MigrationPhase::name;
        let _: fn(MigrationOutcome) -> &'static str = MigrationOutcome::name;
        let _: fn(&ResourceView) -> bool = sku::is_default;
        let _: fn(Kind, &[ResourceView]) -> Option<&ResourceView> = sku::default_of;
        let _: fn(&SshKeySpec) -> &str = SshKeySpec::line;
        let _: fn(&SshKeySpec) -> Result<String, InvalidPublicKey> = SshKeySpec::fingerprint;
        let _: fn(&str) -> Option<IpAddr> = trace::address_in_path;
        let _: fn(&Trace) -> bool = Trace::is_unknown;
        let _: fn(&TraceStep) -> bool = TraceStep::is_unknown;
        let _: fn(ChangeAction, Urn, Option<KeepReason>) -> Change = Change::new;
        let _: fn(KeepReason) -> &'static str = KeepReason::describe;
    }
}

/// The additions of `cbd8cd2c`.
mod fourth_release {
    use rempart_api::failover::{FailoverItem, FailoverStatus};
    use rempart_api::fleet_network::{FleetNetwork, NetworkPolicy, NetworkPolicyChange};
    use rempart_api::gpu::GpuState;
    use rempart_api::image::{self, DistributionList, ImageSource};
    use rempart_api::inference::{self, ApiKey, SelectionError};
    use rempart_api::load_balancer::{Frontend, FrontendProtocol, LoadBalancerSpec, MemberState, PortMode};
    use rempart_api::metrics::{InstanceMetricsList, MetricsHistory, Period};
    use rempart_api::migration::{MovePreview, MoveRequest};
    use rempart_api::session::SignInLink;
    use rempart_api::user::Invite;
    use rempart_api::workflow::{self, Plan, Workflow};
    use rempart_api::{StringMap, settings};

    use super::*;

    async fn resources(client: &Client, urn: &Urn, body: &Value) -> Called<()> {
        let _: InstanceMetricsList = client.current_metrics("acme").await?;
        let _: MetricsHistory = client.metrics_history(urn, Period::Hour).await?;
        let _: DistributionList = client.distributions().await?;
        let _: ConsoleAccess = client.gateway_console(urn).await?;
        let _: Value = client.keeping_omitted(urn.kind(), None::<&ResourceView>, body);
        let _: Plan = client.plan_put(urn, body).await?;
        Ok(())
    }

    async fn operators(
        client: &Client,
        change: &NetworkPolicyChange,
        moves: &MoveRequest,
        invite: &Invite,
    ) -> Called<()> {
        let _: FleetNetwork = client.fleet_network().await?;
        let () = client.change_network_policy(change).await?;
        let () = client.start_network_check().await?;
        let _: MovePreview = client.preview_moves(moves).await?;
        let _: SignInLink = client.invite("alice", invite).await?;
        Ok(())
    }

    #[test]
    fn released_functions_keep_their_signatures() {
        let _ = (resources, operators);
        let _: fn(Provider) -> &'static str = Provider::version;
        let _: fn(Provider) -> Option<Provider> = Provider::granted_with;
        let _: fn(&FailoverStatus, &FailoverItem) -> bool = FailoverStatus::is_blocked;
        let _: fn(bool) -> NetworkPolicy = NetworkPolicy::initial;
        let _: fn(GpuState) -> bool = GpuState::is_usable;
        let _: fn(GpuState) -> &'static str = GpuState::name;
        let _: fn() -> Reference = image::no_volume;
        let _: fn(&str) -> Option<String> = image::parse_digest;
        let _: fn(&ImageSource) -> bool = ImageSource::has_checksum_file;
        let _: fn(&str) -> (ApiKey, String) = ApiKey::generate;
        let _: Result<&str, SelectionError> = inference::select_file(["a.gguf"], None::<&str>);
        let _: fn(&Workflow) -> bool = Workflow::creates_workspace;
        let _: Option<&str> = workflow::predecessors(&StringMap::new()).next();

        let _: fn(&LoadBalancerSpec) -> bool = LoadBalancerSpec::has_proxy;
        let _: fn(&LoadBalancerSpec) -> Option<u32> = LoadBalancerSpec::https_port;
        let _: fn(&Frontend) -> u32 = Frontend::target_port;
        let _: fn(&Frontend) -> PortMode = Frontend::mode;
        let _: [fn(&Frontend) -> bool; 3] =
            [Frontend::is_proxied, Frontend::sends_proxy_header, Frontend::redirects];
        let _: fn(&Frontend) -> &[Reference] = Frontend::certificate_refs;
        let _: fn(PortMode) -> FrontendProtocol = PortMode::transport;
        let _: fn(PortMode) -> &'static str = PortMode::name;
        let _: fn(FrontendProtocol, FrontendProtocol) -> bool = FrontendProtocol::overlaps;
        let _: fn(FrontendProtocol) -> &'static str = FrontendProtocol::name;
        let _: fn(MemberState) -> bool = MemberState::is_in_service;
        let _: fn(MemberState) -> String = MemberState::name;
        let _: fn(MemberState) -> &'static str = MemberState::describe;

        let _: fn(&str) -> bool = settings::is_creation_only;
        let _: fn(Kind, &Value, &Value) -> Value = settings::merge;
        let _: [fn(Kind, &Value, &mut Value); 2] = [settings::clear_removed, settings::omit_unchanged];
    }
}
