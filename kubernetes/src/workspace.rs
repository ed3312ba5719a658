//! The Rempart workspace of a cluster, and the marks by which the cluster recognises the resources that it created.
//!
//! Invariant: the drivers delete only marked resources. A mark includes the resource's name, because copies and restored backups
//! inherit labels and annotations.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context as _;
use rempart_api::client::{Client, ClientError, TokenSigner};
use rempart_api::workspace::KUBERNETES_CLUSTER_LABEL;
use rempart_api::{ErrorCode, Kind, ProblemType, Reference, ResourceView, StringMap, Urn};
use rempart_api::{NameError, check_name, check_short_name};
use serde::Deserialize as _;
use serde_json::{Value, json};

/// The annotation with the name under which it did so.
const CREATED_AS: &str = "kubernetes.created-as";

/// The time for which a call is retried while the controllers have no leader.
const RETRY_PERIOD: Duration = Duration::from_secs(15);

/// The settings for access to Rempart.
#[derive(Debug, clap::Args)]
pub struct WorkspaceSettings {
    /// URL of the REST API; separate several controllers with commas.
    #[arg(long, env = "REMPART_SERVER")]
    server: String,
    /// PEM file with the CA certificates that the API is verified with, instead of the system's.
    #[arg(long, env = "REMPART_CA_FILE")]
    ca_file: Option<PathBuf>,
    /// Service account, as TENANT/NAME.
    #[arg(long, env = "REMPART_SERVICE_ACCOUNT")]
    service_account: String,
    /// ID of the service account's key.
    #[arg(long, env = "REMPART_PRIVATE_KEY_ID")]
    private_key_id: String,
    /// PEM file with that key.
    #[arg(long, env = "REMPART_PRIVATE_KEY_FILE")]
    private_key_file: PathBuf,
    /// Workspace that has the cluster's instances.
    #[arg(long, env = "REMPART_WORKSPACE", value_parser = short_name)]
    workspace: String,
    /// Name of the cluster, unique in the workspace. It marks the cluster's resources, so never change it.
    #[arg(long, env = "REMPART_KUBERNETES_CLUSTER", value_parser = short_name)]
    cluster: String,
}

fn short_name(text: &str) -> Result<String, NameError> {
    check_short_name(text).map(|()| text.to_owned())
}

impl WorkspaceSettings {
    /// Reads the credentials. It sends no request, so that the drivers also start while the API is unreachable.
    ///
    /// # Errors
    /// If a file cannot be read, or has no key or certificate.
    pub fn connect(self) -> anyhow::Result<Workspace> {
        let read = |path: &PathBuf| {
            fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))
        };
        let account = &self.service_account;
        let signer = TokenSigner::new(account, &self.private_key_id, &read(&self.private_key_file)?)
            .with_context(|| format!("cannot sign in as {account}"))?;
        let authority = self.ca_file.as_ref().map(read).transpose()?;
        let client = Client::with_ca(&self.server, "", authority.as_deref().map(str::as_bytes))
            .context("cannot set up the connection to the REST API")?;
        tracing::info!(
            server = self.server,
            account,
            key = self.private_key_id,
            workspace = self.workspace,
            "configured"
        );
        Ok(Workspace {
            client: client.with_tokens(move || signer.token()).with_retries(RETRY_PERIOD),
            tenant: TokenSigner::tenant_of(account)?.to_owned(),
            name: self.workspace,
            cluster: self.cluster,
        })
    }
}

/// A workspace, with a client for it.
pub struct Workspace {
    pub(crate) client: Client,
    pub(crate) tenant: String,
    pub(crate) name: String,
    pub(crate) cluster: String,
}

impl Workspace {
    /// Returns the URN of a resource. `name` must be a valid name, or empty for the collection.
    pub(crate) fn urn(&self, kind: Kind, name: &str) -> Urn {
        Urn::in_workspace(kind, &self.tenant, &self.name, name)
    }

    /// Returns the target of a reference in `resource`, in any of a reference's spellings.
    pub(crate) fn resolve(&self, resource: &ResourceView, reference: &Value, kind: Kind) -> Option<Urn> {
        let region = resource.metadata.region.as_deref().unwrap_or_default();
        // Only the workspace of the referring resource matters.
        Reference::deserialize(reference)
            .ok()?
            .resolve(kind, &self.urn(Kind::Instance, &resource.metadata.name), region)
            .ok()
    }

    /// Reads a resource. Returns `None` only if it certainly does not exist: a proxy's 404 or a misspelt workspace is an error.
    pub(crate) async fn find(&self, kind: Kind, name: &str) -> Result<Option<ResourceView>, ClientError> {
        if check_name(name).is_err() {
            return Ok(None);
        }
        match self.client.get(&self.urn(kind, name)).await {
            Err(error) if error.code() == Some(ErrorCode::NotFound) => Ok(None),
            found => found.map(Some),
        }
    }

    /// Returns the body that creates the resource `name` with the cluster's mark.
    pub(crate) fn marked(&self, name: &str, mut annotations: StringMap, spec: Value) -> Value {
        annotations.insert(CREATED_AS.to_owned(), name.to_owned());
        json!({ "labels": { KUBERNETES_CLUSTER_LABEL: self.cluster }, "annotations": annotations, "spec": spec })
    }

    /// Returns whether this cluster created a resource.
    pub(crate) fn owns(&self, resource: &ResourceView) -> bool {
        entry(&resource.labels, KUBERNETES_CLUSTER_LABEL) == Some(&self.cluster)
            && entry(&resource.annotations, CREATED_AS) == Some(&resource.metadata.name)
    }

    /// Writes a resource that was read and then changed. Fails with 412 if somebody else has changed it since.
    pub(crate) async fn update(&self, kind: Kind, changed: &ResourceView) -> Result<(), ClientError> {
        let urn = self.urn(kind, &changed.metadata.name);
        self.client.put_if(&urn, &changed.to_body(), changed.metadata.resource_version).await.map(drop)
    }
}

/// Returns the cause of a failed call, with the chart's values that may be at fault.
pub(crate) fn explain(error: &ClientError) -> String {
    match error {
        ClientError::Problem(problem) => {
            let advice = match problem.class {
                ProblemType::Unauthorized => {
                    ". Check rempart.serviceAccount, rempart.privateKeyId and the secret's key.pem."
                }
                ProblemType::Forbidden => ". Check rempart.workspace, and the roles of the service account.",
                _ if problem.sources.iter().any(|source| source.pointer == "/spec/skuRef") => {
                    ". Set the storage class's parameter \"sku\" to one from `rempart list storage-skus`."
                }
                _ => "",
            };
            format!("Rempart: {}{advice}", problem.detail)
        }
        ClientError::Transport { url, error } => {
            let cause = anyhow::Chain::new(error).last().map(ToString::to_string).unwrap_or_default();
            format!(
                "There is no response from {url}: {cause}. Check rempart.server, and set rempart.hasPrivateCa if the API has a private CA."
            )
        }
        other => format!("Rempart: {other}"),
    }
}

/// Returns the word that the documentation uses for a kind.
pub(crate) fn noun(kind: &str) -> String {
    if kind == Kind::BlockStorage.info().name { "volume".to_owned() } else { kind.replace('-', " ") }
}

/// Returns a resource without the mark of its cluster.
pub(crate) fn unmarked(resource: &ResourceView) -> ResourceView {
    let mut unmarked = resource.clone();
    unmarked.labels.get_or_insert_default().remove(KUBERNETES_CLUSTER_LABEL);
    unmarked
}

/// Returns a value from the labels, annotations or extensions of a resource.
pub(crate) fn entry<'a>(map: &'a Option<StringMap>, key: &str) -> Option<&'a str> {
    map.as_ref()?.get(key).map(String::as_str)
}

/// Returns the name that a reference ends with.
pub(crate) fn name_in(reference: &Reference) -> &str {
    reference.resource.rsplit('/').next().unwrap_or_default()
}
