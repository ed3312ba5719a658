//! Provider `rempart.workflow`: operations on several resources, which happen completely or not at all.
//!
//! ```text
//!   POST /providers/rempart.workflow/v1/{path of the resource}/{workflow}    a Workflow's body
//!   POST /providers/rempart.workflow/v1/batches                              a Batch
//! ```
//!
//! Both return a [`Plan`], and accept the query parameters of [`Mode`]. The caller needs the permission for every change. Once the
//! response is 202, the server completes the work without the client.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::billing::CostChange;
use crate::cd::{AttachCd, EjectCd};
use crate::inference::ApiKey;
use crate::message::MessageId;
use crate::notification::{ConfirmAddress, SendTest};
use crate::object_storage::{CreateAccessKey, PurgeAccount, RevokeAccessKey, RotateAccessKey};
use crate::rescue::{Rescue, Unrescue};
use crate::upload::UploadCheckpoint;
use crate::workspace_key::{CancelDestruction, DestroyKey, RotateKey};
use crate::{Kind, StringMap, Urn};
use declare::workflows;

pub(crate) mod declare;
mod endpoint;
mod instance;
mod load_balancer;
mod routes;

pub use declare::WorkflowInfo;
pub use endpoint::{RevokeKey, Serve};
pub use instance::{
    DataVolume, DataVolumes, Delete, Launch, NetworkOptions, Rebuild, Resize, Restore, UserData,
};
pub use load_balancer::{ConfigureBalancer, HealthCheckChange, PortMapping};
pub use routes::{CreateNatGateway, EditRoutes, NewRoute};

/// Name of the provider.
pub const PROVIDER: &str = "rempart.workflow";

/// Path that accepts a [`Batch`].
pub const BATCHES: &str = "/providers/rempart.workflow/v1/batches";

/// Maximum number of writes in a batch.
pub const MAX_WRITES: usize = 1000;

/// Name of the network, its parts and the security group that a launch creates if the workspace has none.
pub const DEFAULT_NETWORK: &str = "default";

/// Annotation that names the owner of a part, and so carries ownership through export and import. An empty value disowns the part.
/// `networks/NAME` names a network. Load balancers and NAT gateways are named with their collection, too.
pub const OWNER_ANNOTATION: &str = "rempart.part-of";

/// Like [`OWNER_ANNOTATION`], which takes precedence, for network resources. Released CLIs delete every resource that has this key
/// along with its workspace, whatever the value, so it must never be on a volume or a disowned part.
pub const NETWORK_OWNER_ANNOTATION: &str = "rempart.run.made-for";

/// Annotation of a volume that was restored, or installed from an ISO image: the image that its system came from, as `TENANT/NAME`. A
/// rebuild uses it by default.
pub const ORIGINAL_IMAGE_ANNOTATION: &str = "rempart.original-image";

/// Returns the image that [`ORIGINAL_IMAGE_ANNOTATION`] names, unless its value is malformed.
pub fn original_image(annotations: &StringMap) -> Option<Urn> {
    let (tenant, name) = annotations.get(ORIGINAL_IMAGE_ANNOTATION)?.split_once('/')?;
    [tenant, name]
        .iter()
        .all(|part| crate::check_name(part).is_ok())
        .then(|| Urn::in_tenant(Kind::Image, tenant, name))
}

/// Annotation of a volume that a rebuild or a restore in place created: the names of its predecessors, the first one first, separated
/// by commas.
pub const REPLACES_ANNOTATION: &str = "rempart.replaces";

/// Returns the names in a volume's [`REPLACES_ANNOTATION`].
pub fn predecessors(annotations: &StringMap) -> impl Iterator<Item = &str> {
    annotations.get(REPLACES_ANNOTATION).into_iter().flat_map(|names| names.split(','))
}

// Append only. `WorkflowInfo` explains the fields.
workflows! {
    Launch(Box<Launch>) {
        name: "launch", kinds: [Instance], since: 4, verb: "create",
        summary: "Create an instance with its volumes and network, and start it",
    }
    Restore(Box<Restore>) {
        name: "restore", kinds: [Instance], since: 4, verb: "restore",
        summary: "Recreate an instance from a backup",
    }
    Resize(Resize) {
        name: "resize", kinds: [Instance], since: 4, verb: "resize",
        summary: "Change an instance's SKU, restarting a running guest",
    }
    Rebuild(Rebuild) {
        name: "rebuild", kinds: [Instance], since: 4, verb: "rebuild",
        summary: "Replace an instance's boot volume, restarting a running guest",
    }
    Delete(Delete) {
        name: "delete", kinds: [Instance, Network, Workspace, LoadBalancer, NatGateway], since: 4, verb: "delete",
        summary: "Delete a resource with its parts",
    }
    CreateNetwork(CreateNetwork) {
        name: "create-network", kinds: [Network], since: 4, verb: "create",
        summary: "Create a network with a subnet and an internet gateway",
    }
    AttachNic(AttachNic) {
        name: "attach-nic", kinds: [Instance], since: 4, verb: "attach a NIC to",
        summary: "Attach a new or existing NIC to an instance",
    }
    DetachNic(DetachNic) {
        name: "detach-nic", kinds: [Instance], since: 4, verb: "detach a NIC from",
        summary: "Detach a NIC from a stopped instance",
    }
    Move(MoveAddress) {
        name: "move", kinds: [PublicIp], since: 4, verb: "move",
        summary: "Move a public IP to another NIC, or detach it",
    }
    Serve(Box<Serve>) {
        name: "serve", kinds: [ModelEndpoint], since: 5, verb: "set up",
        summary: "Create a model endpoint, or change some of its settings",
    }
    AddKey(ApiKey) {
        name: "add-key", kinds: [ModelEndpoint], since: 5, verb: "add a key to",
        summary: "Add an API key to a model endpoint",
    }
    RevokeKey(RevokeKey) {
        name: "revoke-key", kinds: [ModelEndpoint], since: 5, verb: "revoke a key of",
        summary: "Revoke an API key of a model endpoint",
    }
    Configure(Box<ConfigureBalancer>) {
        name: "configure", kinds: [LoadBalancer], since: 5, verb: "change",
        summary: "Create a load balancer, or change its ports, members or health checks",
    }
    CreateNatGateway(CreateNatGateway) {
        name: "create-nat-gateway", kinds: [NatGateway], since: 5, verb: "create",
        summary: "Create a NAT gateway, and route subnets through it",
    }
    EditRoutes(EditRoutes) {
        name: "edit-routes", kinds: [Network], since: 5, verb: "change the routes of",
        summary: "Add or remove routes of a network",
    }
    AttachCd(AttachCd) {
        name: "attach-cd", kinds: [Instance], since: 6, verb: "attach a CD to",
        summary: "Put an ISO image into the CD drive of an instance",
    }
    EjectCd(EjectCd) {
        name: "eject-cd", kinds: [Instance], since: 6, verb: "eject the CD of",
        summary: "Empty the CD drive of an instance",
    }
    Rescue(Rescue) {
        name: "rescue", kinds: [Instance], since: 6, verb: "rescue",
        summary: "Boot an instance from a rescue image, with its volumes attached",
    }
    Unrescue(Unrescue) {
        name: "unrescue", kinds: [Instance], since: 6, verb: "end the rescue of",
        summary: "Take an instance out of rescue mode",
    }
    CheckpointUpload(UploadCheckpoint) {
        name: "checkpoint-upload", kinds: [BlockStorage], since: 6, verb: "record the upload of",
        summary: "Record the progress of an upload into a volume, or its end",
    }
    ConfirmAddress(ConfirmAddress) {
        name: "confirm-address", kinds: [NotificationChannel], since: 6, verb: "confirm",
        summary: "Confirm the e-mail address of a notification channel with its code",
    }
    SendTest(SendTest) {
        name: "send-test", kinds: [NotificationChannel], since: 6, verb: "test",
        summary: "Send a test notification, or the code of an unconfirmed address",
    }
    RotateAccessKey(RotateAccessKey) {
        name: "rotate-access-key", kinds: [ObjectStorageAccount], since: 6, verb: "rotate the key of",
        summary: "Add a second access key to an S3 account",
    }
    CreateAccessKey(CreateAccessKey) {
        name: "create-access-key", kinds: [ObjectStorageAccount], since: 7, verb: "create a key for",
        summary: "Add a key to an S3 account that reaches only objects, optionally read-only or in one bucket",
    }
    RevokeAccessKey(RevokeAccessKey) {
        name: "revoke-access-key", kinds: [ObjectStorageAccount], since: 6, verb: "revoke a key of",
        summary: "Revoke an access key of an S3 account",
    }
    PurgeAccount(PurgeAccount) {
        name: "purge", kinds: [ObjectStorageAccount], since: 6, verb: "purge",
        summary: "Delete an S3 account with all its buckets and objects",
    }
    RotateKey(RotateKey) {
        name: "rotate", kinds: [WorkspaceKey], since: 7, verb: "rotate",
        summary: "Wrap a workspace key with a new version of its wrapping key",
    }
    DestroyKey(DestroyKey) {
        name: "destroy", kinds: [WorkspaceKey], since: 7, verb: "destroy",
        summary: "Lock the data of a workspace key, and erase it after a delay",
    }
    CancelDestruction(CancelDestruction) {
        name: "cancel-destruction", kinds: [WorkspaceKey], since: 7, verb: "cancel the destruction of",
        summary: "Keep a workspace key that was to be destroyed",
    }
}

impl Workflow {
    /// Returns the rows of all workflows.
    pub const fn table() -> &'static [WorkflowInfo] {
        TABLE
    }

    /// Returns the row of the workflow with this name.
    pub fn named(name: &str) -> Option<&'static WorkflowInfo> {
        TABLE.iter().find(|row| row.name == name)
    }

    /// Returns the last segment of the workflow's path.
    pub const fn name(&self) -> &'static str {
        self.info().name
    }

    /// Returns whether the workflow creates its resource's workspace if that does not exist.
    pub fn creates_workspace(&self) -> bool {
        match self {
            Workflow::Launch(launch) => launch.create_workspace,
            Workflow::Serve(serve) => serve.create_workspace,
            _ => false,
        }
    }

    /// Returns the request body.
    pub fn body(&self) -> Value {
        serde_json::to_value(self).map(|mut tagged| tagged["body"].take()).unwrap_or_default()
    }
}

/// Request body of `create-network`.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct CreateNetwork {
    /// Name of the network SKU; defaults to the default one.
    pub sku: Option<String>,
    /// IPv4 block of the network, of which the subnet takes a sixteenth; defaults to a /16 that the server chooses.
    pub cidr: Option<String>,
    /// Name of a provider network to bridge the network to. It then has that network's blocks, and no internet gateway route.
    pub provider_network: Option<String>,
}

/// Request body of `attach-nic`: an existing NIC, or the settings of a new one.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct AttachNic {
    /// Name of the NIC, which is created if it does not exist; defaults to a free name that begins with the instance's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub nic: Option<String>,
    /// Settings of a new NIC.
    pub network: NetworkOptions,
}

/// Request body of `detach-nic`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct DetachNic {
    /// Name of the NIC. It is kept, with its addresses.
    pub nic: String,
}

/// Request body of `move`. Without a destination, the address is detached and kept.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct MoveAddress {
    /// Name of the instance whose primary NIC gets the address.
    pub instance: Option<String>,
    /// Name of the NIC that gets the address.
    pub nic: Option<String>,
}

/// Writes that are applied in order, all or none. Each sees the preceding ones.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Batch {
    /// 1 to 1000 items.
    #[schemars(length(min = 1, max = 1000))]
    pub writes: Vec<BatchWrite>,
}

/// A PUT or DELETE in a batch.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct BatchWrite {
    /// Path of the resource: `/providers/...`.
    pub path: String,
    /// Body of the PUT; required unless `delete` is set.
    pub body: Option<Value>,
    /// Deletes the resource.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub delete: bool,
    /// The resource version that the resource must have.
    pub if_unmodified_since: Option<u64>,
    /// Refuses the batch if the resource exists.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub create_only: bool,
}

/// Whether a workflow or batch is carried out.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Mode {
    /// Carries it out.
    #[default]
    Run,
    /// `?dryRun=true`: returns the plan and changes nothing.
    DryRun,
    /// `?plan=ID`: carries it out only if its plan still has this [`Plan::id`].
    Confirmed(String),
}

/// The changes that a workflow or batch made, or would make.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Plan {
    /// Identifies these changes to these resources. Pass it as `?plan=` to carry out exactly what a dry run listed.
    pub id: String,
    /// The changes, in order. Empty if there is nothing to do, or if the response to an earlier attempt was lost.
    pub changes: Vec<Change>,
    /// Deviations from the request that the user should know of.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub warnings: Vec<String>,
    /// The ids of the `warnings`, by position.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub warning_ids: Vec<Option<MessageId>>,
    /// The effect on the monthly cost, by currency. Empty if there is none, or if the resources have no price.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub monthly_cost: Vec<CostChange>,
}

impl Plan {
    /// Returns the resources with this action, in order.
    pub fn resources(&self, action: ChangeAction) -> impl Iterator<Item = &Urn> {
        self.changes.iter().filter(move |change| change.action == action).map(|change| &change.urn)
    }
}

/// An item of a plan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PlannedChange")]
pub struct Change {
    /// The effect on the resource.
    pub action: ChangeAction,
    /// URN of the resource.
    #[serde(rename = "ref")]
    #[schemars(with = "String")]
    pub urn: Urn,
    /// The reason that a part is kept.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub reason: Option<KeepReason>,
}

impl Change {
    /// Creates an item.
    pub fn new(action: ChangeAction, urn: Urn, reason: Option<KeepReason>) -> Change {
        Change { action, urn, reason }
    }
}

/// The effect of a workflow on one resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ChangeAction {
    /// It is created.
    Create,
    /// It is changed.
    Update,
    /// It is deleted, with any data.
    Delete,
    /// It exists already, and is used unchanged.
    Reuse,
    /// It is not deleted.
    Keep,
    /// The instance is started.
    Start,
    /// The running guest is shut down, and started again afterwards.
    Restart,
}

/// The reason that a part outlives its instance or network.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum KeepReason {
    /// The request keeps it.
    Requested,
    /// It was created separately.
    NotOwned,
    /// It has deletion protection.
    Protected,
    /// Another resource uses it.
    InUse,
    /// It has snapshots, or a backup of it is in progress.
    HasSnapshots,
}

impl KeepReason {
    /// Returns the reason as a clause: "it has deletion protection".
    pub const fn describe(self) -> &'static str {
        match self {
            KeepReason::Requested => "you chose to keep it",
            KeepReason::NotOwned => "it was created separately",
            KeepReason::Protected => "it has deletion protection",
            KeepReason::InUse => "another resource uses it",
            KeepReason::HasSnapshots => "it has snapshots or a backup in progress",
        }
    }
}
