//! The verbs of workspace keys: `create`, `rotate`, `destroy` and `cancel-destruction`.

use std::ops::ControlFlow;
use std::path::PathBuf;

use rempart_api::workflow::Workflow;
use rempart_api::workspace_key::{CancelDestruction, DestroyKey, RotateKey, WorkspaceKeyStatus};
use rempart_api::{Kind, Urn};
use serde_json::json;

use crate::commands::change::merge_fields;
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::kinds::full_name;
use crate::plumbing::session::Session;
use crate::plumbing::terminal::Consent;
use crate::plumbing::untrusted::sanitise;
use crate::plumbing::workflow::DryRunOption;
use crate::plumbing::{argument, input, output, terminal, wait, workflow};

/// The time for which a command follows the leader's work, which includes a backup of the control plane.
const WAIT_SECONDS: u64 = 300;
const MAX_SECRET_BYTES: u64 = 4096;

/// Subcommands of `workspace-key`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// Give a workspace a key, which encrypts its new volumes with their backups and images
    #[command(after_help = "\
Examples: rempart workspace-key create prod
          rempart workspace-key create prod --address https://bao.example.eu:8200 --role-id ROLE --secret-id-file secret.txt

Without --address, the operator's key service wraps the key. Existing volumes keep the keys that they have.")]
    Create(Box<Create>),
    /// Wrap a key with a new version of its wrapping key
    Rotate {
        /// Name of the key
        #[arg(value_parser = argument::target)]
        name: String,
    },
    /// Lock the volumes, backups and images of a key at once, and erase them after a delay
    Destroy {
        /// Name of the key
        #[arg(value_parser = argument::target)]
        name: String,
        #[command(flatten)]
        consent: Consent,
        #[command(flatten)]
        dry_run: DryRunOption,
    },
    /// Keep a key that was to be destroyed, and unlock its data
    CancelDestruction {
        /// Name of the key
        #[arg(value_parser = argument::target)]
        name: String,
    },
}

/// Arguments of `workspace-key create`.
#[derive(Debug, clap::Args)]
pub(crate) struct Create {
    /// Name of the key
    #[arg(value_parser = argument::target)]
    name: String,
    /// Workspace that gets the key (default: the one with the key's name)
    #[arg(long, value_name = "WORKSPACE")]
    for_workspace: Option<String>,
    /// Rotate the wrapping key automatically after this many days
    #[arg(long, value_name = "DAYS")]
    rotation_days: Option<u16>,
    /// URL of your own OpenBao or Vault server
    #[arg(long, value_name = "URL", requires_all = ["role_id", "secret_id_file"])]
    address: Option<String>,
    /// Role ID of its AppRole
    #[arg(long, value_name = "ID", requires = "address")]
    role_id: Option<String>,
    /// File with the secret ID of that AppRole; - for standard input
    #[arg(long, value_name = "FILE", requires = "address")]
    secret_id_file: Option<PathBuf>,
    /// File with the certificate of the server's authority, if that is a private one
    #[arg(long, value_name = "FILE", requires = "address")]
    service_ca_file: Option<PathBuf>,
    /// Path of the transit engine (default: transit)
    #[arg(long, value_name = "PATH", requires = "address")]
    mount: Option<String>,
    /// Path of the AppRole method (default: approle)
    #[arg(long, value_name = "PATH", requires = "address")]
    auth_mount: Option<String>,
    /// Namespace of both
    #[arg(long, requires = "address")]
    namespace: Option<String>,
}

pub(crate) async fn run(session: &Session<'_>, command: &Command) -> Result<()> {
    let key = |name: &str| session.urn(Kind::WorkspaceKey, name);
    match command {
        Command::Create(options) => create(session, &key(&options.name)?, options).await,
        Command::Rotate { name } => {
            workflow::execute(session, &key(name)?, &Workflow::RotateKey(RotateKey::default())).await?;
            follow(session, &key(name)?, |status| !status.rotating).await.map(drop)
        }
        Command::Destroy { name, consent, dry_run } => {
            destroy(session, &key(name)?, *consent, dry_run.dry_run).await
        }
        Command::CancelDestruction { name } => {
            let request = Workflow::CancelDestruction(CancelDestruction::default());
            workflow::execute(session, &key(name)?, &request).await?;
            follow(session, &key(name)?, |_| true).await.map(drop)
        }
    }
}

async fn create(session: &Session<'_>, urn: &Urn, options: &Create) -> Result<()> {
    let workspace = options.for_workspace.as_deref().unwrap_or(urn.name());
    let mut spec = json!({ "workspaceRef": format!("workspaces/{workspace}") });
    if let Some(path) = &options.secret_id_file {
        spec["secretId"] = input::text(path, MAX_SECRET_BYTES).await?.trim().into();
    }
    if let Some(path) = &options.service_ca_file {
        spec["caCertificate"] = input::pem(path).await?.into();
    }
    merge_fields(
        &mut spec,
        &[
            ("rotationDays", json!(options.rotation_days)),
            ("address", json!(options.address)),
            ("roleId", json!(options.role_id)),
            ("mount", json!(options.mount)),
            ("authMount", json!(options.auth_mount)),
            ("namespace", json!(options.namespace)),
        ],
    );
    session.create(urn, &json!({ "spec": spec })).await?;
    session.screen.note(&format!("Created {}. New volumes of workspace {workspace} get it.", full_name(urn)));
    if follow(session, urn, |status| status.usable).await?.other_volumes > 0 {
        session.screen.note(
            "Existing volumes do not have it. To move one, copy a snapshot of it: rempart snapshot copy",
        );
    }
    Ok(())
}

async fn destroy(session: &Session<'_>, urn: &Urn, consent: Consent, dry_run: bool) -> Result<()> {
    let request = Workflow::DestroyKey(DestroyKey::default());
    let pending = workflow::PendingWorkflow::plan(session, urn, request).await?;
    if dry_run {
        return workflow::print_plan(session, &pending.plan);
    }
    for change in pending.plan.changes.iter().filter(|change| change.urn != *urn) {
        session.screen.note(&format!("{} will be erased.", full_name(&change.urn)));
    }
    let question = format!("Lock the data of {} now, and erase it after the delay?", full_name(urn));
    terminal::confirm(session.screen, consent.yes, &question).await?;
    pending.execute(session, consent).await?;
    // A key that was never created is gone at once.
    if session.find(urn).await?.is_some() {
        follow(session, urn, |status| status.destroy_at.is_some()).await?;
        session
            .screen
            .note(&format!("To keep the key: rempart workspace-key cancel-destruction {}", urn.name()));
    }
    Ok(())
}

/// Waits until the key `is_done`, and prints it. Fails if its key service does.
async fn follow(
    session: &Session<'_>,
    urn: &Urn,
    is_done: impl Fn(&WorkspaceKeyStatus) -> bool,
) -> Result<WorkspaceKeyStatus> {
    let check = async || {
        let view = session.get(urn).await?;
        let status: WorkspaceKeyStatus =
            view.status_as().map_err(|error| wait::unreadable_status(&view, &error))?;
        let newest = status.status.conditions.first();
        let message = sanitise(newest.and_then(|condition| condition.message()).unwrap_or_default());
        if is_done(&status) {
            return Ok(ControlFlow::Break((view, status)));
        }
        if matches!(newest.and_then(|condition| condition.reason()), Some("KeyServiceFailing" | "KeyRevoked"))
        {
            let next = format!(
                "The request is retried automatically. To change the settings: rempart edit workspace-key {0}. To give it up: \
                 rempart delete workspace-key {0}",
                urn.name()
            );
            return Err(Failure::failed(message).next(next));
        }
        Ok(ControlFlow::Continue(message))
    };
    let (view, status) = wait::poll(session, &full_name(urn), Some(WAIT_SECONDS), check).await?;
    output::one(session.screen, Kind::WorkspaceKey, &view)?;
    Ok(status)
}
