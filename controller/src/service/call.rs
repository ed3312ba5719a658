//! Authenticated, parsed API calls, independent of HTTP. Followers forward calls to the leader in this form.

mod page;

use rempart_api::access::SecondFactorRule;
use rempart_api::action::{InstanceAction, Resize};
use rempart_api::fleet::{Orphans, Repair};
use rempart_api::migration::DrainFallback;
use rempart_api::safeguards::OmittedSafeguards;
use rempart_api::storage::{BlobSpec, Unlock};
use rempart_api::trace::Connection;
use rempart_api::workflow::{Mode, Plan, Workflow};
use rempart_api::workspace::WorkspaceSpec;
use rempart_api::{StringMap, Urn};
use rempart_model::{ClusterVersion, HostAction, PowerAction, Spec, TokenUse, VerbSet};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::authorise::Caller;
use super::logins::LoginCall;
use super::view_cache::Json;
pub use page::{DeletedFilter, Page};

/// One call.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Request {
    /// Request id: stable across retries, and included in every log line about the call.
    pub id: Uuid,
    /// W3C `traceparent`.
    pub trace: Option<String>,
    /// The authenticated caller.
    pub caller: Caller,
    /// The requested operation.
    pub call: Call,
    /// The alias by which the caller named the shared tenant, if any. Responses use the same name.
    #[serde(default)]
    pub alias: Option<String>,
    /// Set on a retry that may already have been executed; such an execution would be at a log index after this one.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub again_since: Option<u64>,
}

impl Request {
    /// Creates a first attempt without trace context or tenant alias.
    pub fn new(id: Uuid, caller: Caller, call: Call) -> Request {
        Request { id, trace: None, caller, call, alias: None, again_since: None }
    }

    /// Returns the tenant's name as the caller wrote it.
    pub(super) fn tenant(&self) -> &str {
        self.alias.as_deref().unwrap_or(self.call.urn().tenant())
    }
}

/// An API operation.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Call {
    /// Reads one resource.
    Get {
        /// The resource.
        urn: Urn,
    },
    /// Explains a resource's progress. Open to its readers and to operators, since it reveals none of the resource's content.
    Explain {
        /// The resource.
        urn: Urn,
    },
    /// Checks whether a connection of an instance would get through.
    Trace {
        /// The instance.
        urn: Urn,
        /// The connection to trace.
        connection: Connection,
    },
    /// Lists orphans: objects without a record, and records whose object is missing. Operators only.
    Orphans {
        /// The host collection: a host URN with an empty name.
        hosts: Urn,
    },
    /// Repairs an orphan. Operators only.
    Repair {
        /// The orphan's host.
        host: Urn,
        /// The orphan's uid.
        uid: Uuid,
        /// The repair action.
        repair: Repair,
    },
    /// Returns an orphan to its tenant by recreating its record. Operators only.
    Adopt {
        /// The orphan's host.
        host: Urn,
        /// The orphan's uid.
        uid: Uuid,
        /// The resource to adopt it as; `None` means its original resource.
        reference: Option<Urn>,
    },
    /// A page of a collection.
    List {
        /// Kind and scope; its name is empty.
        from: Urn,
        /// Paging and filters.
        page: Page,
    },
    /// Create or replace.
    Put {
        /// The resource.
        urn: Urn,
        /// Required resource version.
        if_unmodified_since: Option<u64>,
        /// The representation.
        body: Box<Body>,
    },
    /// Create, or refuse if it exists.
    Create {
        /// The resource.
        urn: Urn,
        /// The representation.
        body: Box<Body>,
    },
    /// Requests deletion.
    Delete {
        /// The resource.
        urn: Urn,
        /// Required resource version.
        if_unmodified_since: Option<u64>,
    },
    /// Start, stop or restart.
    Power {
        /// The instance.
        urn: Urn,
        /// Required resource version.
        if_unmodified_since: Option<u64>,
        /// The power action.
        action: PowerAction,
    },
    /// Records a requested instance action, regardless of the instance's current state.
    Instance {
        /// The instance.
        urn: Urn,
        /// Required resource version.
        if_unmodified_since: Option<u64>,
        /// The requested action.
        action: InstanceAction,
    },
    /// Reverts volumes to a snapshot.
    Restore {
        /// The snapshot.
        urn: Urn,
        /// Required resource version.
        if_unmodified_since: Option<u64>,
    },
    /// Supplies the tenant-held key of a volume.
    Unlock {
        /// The volume.
        urn: Urn,
        /// The key.
        key: Unlock,
    },
    /// Cancel a migration. Operators only.
    CancelMigration {
        /// The migration.
        urn: Urn,
    },
    /// An action on a host. Operators only.
    Host {
        /// The host.
        urn: Urn,
        /// Required resource version.
        if_unmodified_since: Option<u64>,
        /// The host action.
        action: HostAction,
    },
    /// Records that a majority of the controllers holds a model's uploaded file.
    FillModel(Box<rempart_model::ModelCommand>),
    /// Change the credentials of a user account. The HTTP layer has verified the passkey or secret.
    User(Box<rempart_model::UserCommand>),
    /// Sets the content of a blank volume. Without an upload, operators only: knowing a digest must not give access to the data.
    Fill {
        /// The volume.
        urn: Urn,
        /// The volume's content.
        content: BlobSpec,
        /// Whether the caller uploaded the data to the replica that makes this call.
        #[serde(default)]
        uploaded: bool,
        /// Set if `content` is a LUKS container around the uploaded file.
        #[serde(skip_serializing_if = "Option::is_none", default)]
        encrypted: Option<Box<rempart_model::EncryptedUpload>>,
    },
    /// Runs or plans a workflow.
    Workflow {
        /// The resource that it is for.
        urn: Urn,
        /// The workflow and its request.
        workflow: Workflow,
        /// Whether it is carried out.
        mode: Mode,
    },
    /// Applies or plans several writes, all or none.
    Batch {
        /// The region, as the target of the call as a whole.
        region: Urn,
        /// `Put`, `Create` and `Delete` calls. Each is authorised separately.
        writes: Vec<Call>,
        /// Whether they are carried out.
        mode: Mode,
    },
    /// Redeems a one-time token of authentication: a link, a ceremony or a login.
    SignIn {
        /// The web console's region.
        region: Urn,
        /// The link to redeem.
        link: TokenUse,
        /// The purpose for the audit trail, if the token is not a sign-in.
        #[serde(skip_serializing_if = "Option::is_none", default)]
        purpose: Option<String>,
    },
    /// Starts or ends sessions of the caller in this region.
    Session(Urn, rempart_model::SessionCommand),
    /// Uses the pending logins of this region. It goes to the leader like a write, but not into the log.
    Login(Urn, LoginCall),
    /// Changes the members of a tenant.
    Member(Box<rempart_model::MemberCommand>),
    /// Sets the people who need a second factor.
    RequireSecondFactor {
        /// The tenant, or the region for the whole installation.
        urn: Urn,
        /// The new rule.
        rule: SecondFactorRule,
    },
    /// Redeems the one-time id of a plan that the caller's assistant executes.
    CarryOut {
        /// The plan's region.
        region: Urn,
        /// The plan to redeem.
        plan: TokenUse,
    },
}

impl Call {
    /// Returns whether the call is a write.
    pub fn is_write(&self) -> bool {
        !matches!(
            self,
            Call::Get { .. }
                | Call::Explain { .. }
                | Call::Trace { .. }
                | Call::Orphans { .. }
                | Call::List { .. }
                | Call::Workflow { mode: Mode::DryRun, .. }
                | Call::Batch { mode: Mode::DryRun, .. }
        )
    }

    /// Returns whether the call is answered with a plan.
    pub(super) fn is_planned(&self) -> bool {
        matches!(self, Call::Workflow { .. } | Call::Batch { .. })
    }

    /// Sets the page of a list. No-op for other calls.
    pub fn set_page(&mut self, requested: Page) {
        if let Call::List { page, .. } = self {
            *page = requested;
        }
    }

    /// Sets the body of a PUT. No-op for other calls.
    pub fn set_body(&mut self, sent: Body) {
        if let Call::Put { body, .. } = self {
            **body = sent;
        }
    }

    /// Sets the target size of a resize. No-op for other calls.
    pub fn set_size(&mut self, requested: Resize) {
        if let Call::Instance { action: InstanceAction::Resize(size), .. } = self {
            *size = requested;
        }
    }

    /// Sets the fallback of a drain. No-op for other calls.
    pub fn set_fallback(&mut self, requested: DrainFallback) {
        if let Call::Host { action: HostAction::Drain(fallback), .. } = self {
            *fallback = requested;
        }
    }

    /// Sets the resource that an orphan is adopted as. No-op for other calls.
    pub fn set_reference(&mut self, urn: Option<Urn>) {
        if let Call::Adopt { reference, .. } = self {
            *reference = urn;
        }
    }

    /// Sets the required resource version. No-op for reads and repairs.
    pub fn set_version(&mut self, version: Option<u64>) {
        if let Call::Put { if_unmodified_since, .. }
        | Call::Delete { if_unmodified_since, .. }
        | Call::Power { if_unmodified_since, .. }
        | Call::Instance { if_unmodified_since, .. }
        | Call::Restore { if_unmodified_since, .. }
        | Call::Host { if_unmodified_since, .. } = self
        {
            *if_unmodified_since = version;
        }
    }

    /// Turns a PUT into a create-only call. Other calls are unchanged.
    #[must_use]
    pub fn create_only(self) -> Call {
        match self {
            Call::Put { urn, body, .. } => Call::Create { urn, body },
            other => other,
        }
    }

    /// Returns the cluster version that this call needs, as far as that exceeds the oldest served one.
    pub(super) fn since(&self) -> ClusterVersion {
        match self {
            // An older leader would drop the fields that it does not know, and accept the rest.
            Call::Put { body, .. } | Call::Create { body, .. } => body.spec.since(),
            Call::Delete { urn, .. } => ClusterVersion(urn.kind().since()),
            Call::Workflow { urn, workflow, .. } => {
                ClusterVersion(workflow.info().since.max(urn.kind().since()))
            }
            Call::RequireSecondFactor { .. } => ClusterVersion::WITH_SECOND_FACTORS,
            Call::Batch { writes, .. } => writes.iter().map(Call::since).max().unwrap_or_default(),
            _ => ClusterVersion::FIRST,
        }
    }

    /// Returns the SECA permission verbs that the call requires.
    pub(super) fn verbs(&self) -> VerbSet {
        match self {
            Call::List { .. } | Call::Orphans { .. } => VerbSet::LIST,
            Call::Get { .. } | Call::Explain { .. } | Call::Trace { .. } => VerbSet::GET,
            Call::Put { .. }
            | Call::Create { .. }
            | Call::Fill { .. }
            | Call::FillModel(_)
            | Call::User(_)
            | Call::Member(_)
            | Call::RequireSecondFactor { .. }
            | Call::Unlock { .. } => VerbSet::PUT,
            Call::Delete { .. }
            | Call::Workflow {
                workflow: Workflow::Delete(_) | Workflow::PurgeAccount(_) | Workflow::DestroyKey(_),
                ..
            } => VerbSet::DELETE,
            // The planner checks the permission for each further change.
            Call::Workflow { .. } | Call::Batch { .. } => VerbSet::PUT,
            Call::Power { action: PowerAction::Start, .. } => VerbSet::START,
            Call::Power { action: PowerAction::Stop, .. } => VerbSet::STOP,
            Call::Power { action: PowerAction::Restart, .. } => VerbSet::RESTART,
            Call::Instance { action, .. } => match action {
                InstanceAction::Start => VerbSet::START,
                InstanceAction::Stop => VerbSet::STOP,
                InstanceAction::Restart => VerbSet::RESTART,
                InstanceAction::Resize(_)
                | InstanceAction::Reinitialize
                | InstanceAction::UpgradeHardware => VerbSet::PUT,
            },
            Call::Host { .. }
            | Call::CancelMigration { .. }
            | Call::Repair { .. }
            | Call::Adopt { .. }
            | Call::Restore { .. }
            | Call::SignIn { .. }
            | Call::Session(..)
            | Call::Login(..)
            | Call::CarryOut { .. } => VerbSet::ACT,
        }
    }

    /// Returns the target resource or collection.
    pub fn urn(&self) -> &Urn {
        match self {
            Call::List { from: urn, .. }
            | Call::Get { urn }
            | Call::Explain { urn }
            | Call::Trace { urn, .. }
            | Call::Orphans { hosts: urn }
            | Call::Repair { host: urn, .. }
            | Call::Adopt { host: urn, .. }
            | Call::Put { urn, .. }
            | Call::Create { urn, .. }
            | Call::Delete { urn, .. }
            | Call::Power { urn, .. }
            | Call::Instance { urn, .. }
            | Call::Restore { urn, .. }
            | Call::Host { urn, .. }
            | Call::CancelMigration { urn }
            | Call::Fill { urn, .. }
            | Call::Unlock { urn, .. }
            | Call::Workflow { urn, .. }
            | Call::Batch { region: urn, .. }
            | Call::SignIn { region: urn, .. }
            | Call::Session(urn, _)
            | Call::Login(urn, _)
            | Call::RequireSecondFactor { urn, .. }
            | Call::CarryOut { region: urn, .. } => urn,
            Call::FillModel(command) => &command.urn,
            Call::User(command) => &command.urn,
            Call::Member(command) => &command.tenant,
        }
    }
}

/// The body of a PUT.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Body {
    /// Labels.
    pub labels: StringMap,
    /// Annotations.
    pub annotations: StringMap,
    /// Extensions.
    pub extensions: StringMap,
    /// Desired state.
    pub spec: Spec,
    /// For a request that keeps its omitted settings: the section and key of each member that it has, even as null.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub stated: Option<Vec<(String, String)>>,
    /// The safeguards that the request does not mention, and therefore keeps.
    #[serde(default)]
    pub omitted: OmittedSafeguards,
}

impl Body {
    /// Returns a placeholder for an unreadable body, for use when only permissions are checked.
    pub fn placeholder() -> Body {
        Body {
            labels: StringMap::new(),
            annotations: StringMap::new(),
            extensions: StringMap::new(),
            spec: Spec::from(WorkspaceSpec::default()),
            stated: None,
            omitted: OmittedSafeguards::default(),
        }
    }
}

/// The result of a call.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Reply {
    /// A resource: a [`rempart_api::ResourceView`].
    Resource {
        /// Whether the call created the resource.
        created: bool,
        /// The resource as the caller may see it.
        view: Json,
    },
    /// A page: a [`rempart_api::ResourceList`].
    List(Json),
    /// Any other document; its type depends on the call.
    Document(Json),
    /// The orphans recorded in State; the responding controller adds those on controllers' disks.
    Orphans(Box<Orphans>),
    /// The plan of a workflow or batch.
    Plan(Box<Plan>),
    /// Accepted, nothing to show.
    Accepted,
}
