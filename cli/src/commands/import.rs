//! `rempart import`: creates resources from an export, or from the guests of another hypervisor.
//!
//! Invariants: the plan is printed and checked before anything is created; existing resources are never changed; an interrupted
//! import resumes with the same command; everything that cannot be kept is listed.

mod cd;
mod dangling;
mod directory;
mod firewalls;
mod fitting;
mod foreign;
mod identity;
mod images;
mod preflight;
mod routes;
mod steps;
mod stream;
mod tenant;
mod tpm;
mod volume;

pub(crate) use foreign::appliance_notes;

use std::path::PathBuf;

use rempart_api::protection::DELETION_PROTECTION;
use rempart_api::{ResourceView, Urn};
use serde_json::{Value, json};

use crate::commands::change::modify;
use crate::commands::export::manifest;
use crate::commands::image;
use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::kinds::full_name;
use crate::plumbing::output;
use crate::plumbing::session::{Session, Settings};

/// `import`
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples: rempart import acme-2026
          rempart import shop -w shop-2
          virsh dumpxml web-1 > web-1.xml && rempart import web-1.xml -w demo
          rempart import appliance.ova -w demo --dry-run
          rempart import mail/mail.vmx --map-network Backend=office --omit scsi0:2
          rempart import vzdump-qemu-100.vma.zst --name db-1
          rempart import vsphere://root@esx-1.example
          rempart import vsphere://root@esx-1.example --all --map-network Backend=office

Existing resources are never changed. Imported instances are off: start them with rempart start NAME.
To resume an interrupted import, repeat the command.")]
pub(crate) struct Import {
    /// Directory written by rempart export, appliance (.ova, .ovf), VMware guest (.vmx), Proxmox guest (.conf, .vma), libvirt domain,
    /// or vsphere://USER@HOST, with the password in VSPHERE_PASSWORD or at a prompt
    #[arg(value_name = "DIRECTORY|FILE|SERVER")]
    from: PathBuf,
    /// Also create backup schedules; they start immediately, and delete backups beyond their retention
    #[arg(long)]
    schedules: bool,
    /// Accept the operator's key for volumes that had a workspace key or a customer key, and get none here
    #[arg(long)]
    accept_operator_key: bool,
    /// Only show what would be created
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    guests: foreign::GuestOptions,
}

/// Annotation on the resources that an import creates; identifies their source.
const SOURCE_ANNOTATION: &str = "rempart.import.of";
/// The annotation of a resource that an import has created but not completed.
const UNFINISHED: &str = "rempart.import.unfinished";

/// Runs the import; `workspace` is the one given on the command line.
pub(crate) async fn run(session: &Session<'_>, import: &Import, workspace: Option<&str>) -> Result<()> {
    session
        .screen
        .if_interrupted("Interrupted. Resources created so far are kept; repeat the command to resume.");
    let result = if import.from.is_dir() {
        Some(from_directory(session, import, workspace).await?)
    } else {
        foreign::run(session, import).await?
    };
    let Some(result) = result.filter(|_| !session.screen.shows_tables()) else { return Ok(()) };
    let all = result.iter().map(|(urn, is_new)| json!({ "ref": urn.to_string(), "new": is_new }));
    output::value(session.screen, &all.collect::<Vec<_>>())
}

/// Prints a line of human-readable output; structured output is printed at the end.
fn print_line(session: &Session<'_>, text: &str) -> Result<()> {
    if session.screen.shows_tables() {
        return session.screen.print(text);
    }
    session.screen.note(text);
    Ok(())
}

async fn from_directory(
    session: &Session<'_>,
    import: &Import,
    workspace: Option<&str>,
) -> Result<Vec<(Urn, bool)>> {
    let manifest_file = import.from.join(manifest::FILE);
    if import.guests != foreign::GuestOptions::default() && manifest_file.exists() {
        return Err(Failure::usage(
            "--name and the other options for guests apply only to the files of other hypervisors",
        )
        .next("Instances of an export keep their names and settings"));
    }
    let manifest = manifest::Manifest::read(&import.from)?.ok_or_else(|| {
        let message = format!("{} has no {}, so it is not an export", import.from.display(), manifest::FILE);
        Failure::usage(message).next(
            "Specify a directory written by rempart export, or the .ovf, .vmx, .conf or .xml file of a guest",
        )
    })?;
    if !import.from.join(manifest::CHECKSUMS_FILE).exists() {
        let message = format!(
            "{} has no {}, so the export was not finished",
            import.from.display(),
            manifest::CHECKSUMS_FILE
        );
        if manifest.workspaces.is_empty() {
            return Err(
                Failure::usage(message).next("Run the export again with the same arguments to finish it")
            );
        }
        session.screen.note(&format!("warning: {message}; only the workspaces in its manifest are imported"));
    }
    directory::run(session, import, &manifest, workspace).await
}

fn within<'a>(session: &Session<'a>, workspace: &str) -> Session<'a> {
    let settings = Settings { workspace: Some(workspace.to_owned()), ..session.settings.clone() };
    Session { client: session.client.clone(), settings, screen: session.screen }
}

/// Checks that a file of an export exists and has the expected digest.
async fn check_file(
    session: &Session<'_>,
    import: &Import,
    (file, size_bytes, sha256): (&str, u64, &str),
    if_changed: &str,
) -> Result<()> {
    let path = import.from.join(file);
    let digest = image::sha256(session.screen, &format!("checking {file}"), &path, size_bytes).await;
    let digest = digest
        .map_err(|failure| failure.next("The export is incomplete; copy it again, with all its files"))?;
    if digest == sha256 {
        return Ok(());
    }
    Err(Failure::usage(format!("{} has changed since the export: its digest does not match", path.display()))
        .next(if_changed))
}

/// Sets an annotation or an extension.
fn set_entry(body: &mut Value, map: &str, key: &str, value: &str) {
    if !body[map].is_object() {
        body[map] = json!({});
    }
    body[map][key] = json!(value);
}

fn mark_as_imported(body: &mut Value, mark: &str) {
    set_entry(body, "annotations", SOURCE_ANNOTATION, mark);
}

/// Returns a copy of `body` that a repeated import recognises as incomplete. It has no deletion protection, so that an abandoned
/// import can be cleaned up.
fn unfinished(body: &Value) -> Value {
    let mut body = body.clone();
    set_entry(&mut body, "annotations", UNFINISHED, "true");
    if let Some(extensions) = body.get_mut("extensions").and_then(Value::as_object_mut) {
        extensions.remove(DELETION_PROTECTION);
    }
    body
}

/// Undoes [`unfinished`], and gives the resource `spec` if there is one. Other changes since its creation stay.
async fn finish(session: &Session<'_>, urn: &Urn, body: &Value, spec: Option<&Value>) -> Result<()> {
    let complete = |stored: &mut Value| {
        if let Some(annotations) = stored.get_mut("annotations").and_then(Value::as_object_mut) {
            annotations.remove(UNFINISHED);
        }
        if let Some(protection) = body["extensions"][DELETION_PROTECTION].as_str() {
            set_entry(stored, "extensions", DELETION_PROTECTION, protection);
        }
        if let Some(spec) = spec {
            stored["spec"] = spec.clone();
        }
        Ok(())
    };
    modify(session, urn, complete).await.map(drop)
}

fn is_unfinished(view: &ResourceView) -> bool {
    view.annotations.as_ref().is_some_and(|all| all.contains_key(UNFINISHED))
}

/// Refuses a resource that this import did not create.
fn check_owned(urn: &Urn, existing: &ResourceView, mark: &str) -> Result<()> {
    let source = existing.annotations.as_ref().and_then(|all| all.get(SOURCE_ANNOTATION));
    if existing.metadata.deleted_at.is_none() && source.is_some_and(|source| source == mark) {
        return Ok(());
    }
    let problem = if existing.metadata.deleted_at.is_some() {
        "is being deleted"
    } else {
        "already exists and is left unchanged"
    };
    Err(Failure::new(Exit::Refused, format!("{} {problem}", full_name(urn)))
        .next("Import into another workspace with -w, or delete it first"))
}
