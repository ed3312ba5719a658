//! `snapshot create`, `restore`, `copy` and `image`.

mod image;

use rempart_api::snapshot::COPIED_FROM;
use rempart_api::storage::DECRYPT;
use rempart_api::{Kind, Reference, Urn};
use serde_json::{Value, json};

use crate::commands::export::instance_volumes;
use crate::plumbing::catalogue::storage_sku;
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::kinds::full_name;
use crate::plumbing::session::{Session, referred};
use crate::plumbing::terminal::{Consent, confirm};
use crate::plumbing::wait::{self, Goal, WaitOptions};
use crate::plumbing::{argument, output};

/// Subcommands of `snapshot`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// Take a snapshot of a volume, or of all volumes of an instance, while the guest runs
    #[command(after_help = "\
Examples: rempart snapshot create before-upgrade --instance db-1
          rempart snapshot create monday --volume data

All volumes are captured at the same moment. Without --quiesce the snapshot is crash-consistent: data that was
only in the guest's memory is not included.")]
    Create(Create),
    /// Revert volumes to a snapshot; their instance must be off
    #[command(after_help = "Example: rempart snapshot restore before-upgrade --yes")]
    Restore(Restore),
    /// Create a volume from a snapshot while the guest runs
    #[command(after_help = "\
Examples: rempart snapshot copy monday data-of-monday
          rempart snapshot copy before-upgrade old-data --volume data --size 50")]
    Copy(NewVolume),
    /// Create an image from a snapshot while the guest runs
    #[command(
        after_help = "Example: rempart snapshot create ready --instance web-1; rempart snapshot image ready web-template"
    )]
    Image(image::NewImage),
}

/// Arguments of `snapshot create`.
#[derive(Debug, clap::Args)]
pub(crate) struct Create {
    /// Name of the snapshot
    #[arg(value_parser = argument::target)]
    name: String,
    /// Volume to snapshot
    #[arg(long, value_name = "NAME", value_parser = argument::target, required_unless_present = "instance", conflicts_with = "instance")]
    volume: Option<String>,
    /// Instance to snapshot
    #[arg(long, value_name = "NAME", value_parser = argument::target)]
    instance: Option<String>,
    /// Flush and freeze the guest's file systems for at most 5 s; requires qemu-guest-agent
    #[arg(long)]
    quiesce: bool,
    #[command(flatten)]
    wait_options: WaitOptions,
}

/// Arguments of `snapshot restore`.
#[derive(Debug, clap::Args)]
pub(crate) struct Restore {
    /// Name of the snapshot
    #[arg(value_parser = argument::target)]
    name: String,
    #[command(flatten)]
    consent: Consent,
    #[command(flatten)]
    wait_options: WaitOptions,
}

/// Arguments of `snapshot copy`.
#[derive(Debug, clap::Args)]
pub(crate) struct NewVolume {
    /// Name of the snapshot
    #[arg(value_parser = argument::name)]
    name: String,
    /// Name of the new volume
    #[arg(value_name = "VOLUME", value_parser = argument::target)]
    to: String,
    /// Volume to copy, if the snapshot has several
    #[arg(long, value_name = "NAME", value_parser = argument::name)]
    volume: Option<String>,
    /// Size of the new volume (default: the current size of the source volume)
    #[arg(long, value_name = "GB", value_parser = argument::gigabytes)]
    size: Option<u32>,
    /// Storage SKU of the new volume (default: that of the source volume); see rempart list storage-skus
    #[arg(long)]
    sku: Option<String>,
    /// Encrypt the copy only as its SKU says, even if the original's encryption is stronger
    #[arg(long)]
    decrypt: bool,
}

pub(crate) async fn run(session: &Session<'_>, command: &Command) -> Result<()> {
    match command {
        Command::Create(create) => self::create(session, create).await,
        Command::Restore(restore) => self::restore(session, restore).await,
        Command::Image(new) => image::run(session, new).await,
        Command::Copy(copy) => self::copy(session, copy).await,
    }
}

async fn create(session: &Session<'_>, create: &Create) -> Result<()> {
    let snapshot = session.urn(Kind::Snapshot, &create.name)?;
    let (field, source) = source(session, create.instance.as_deref(), create.volume.as_deref())?;
    let spec = json!({ field: Reference::to_urn(&source), "quiesce": create.quiesce });
    let view = session.create(&snapshot, &json!({ "spec": spec })).await?;
    if create.wait_options.no_wait {
        session.screen.note(&format!("Creating {}.", full_name(&snapshot)));
        return show(session, Kind::Snapshot, &view);
    }
    session.screen.if_interrupted("Interrupted; the snapshot continues in the background.");
    let view = wait::until(session, &snapshot, Goal::Active, create.wait_options).await?.unwrap_or(view);
    session.screen.note(&format!("{} is ready.", full_name(&snapshot)));
    show(session, Kind::Snapshot, &view)
}

/// Returns the spec field and the URN of the source of a snapshot or backup.
pub(crate) fn source(
    session: &Session<'_>,
    instance: Option<&str>,
    volume: Option<&str>,
) -> Result<(&'static str, Urn)> {
    match (instance, volume) {
        (Some(name), _) => Ok(("instanceRef", session.urn(Kind::Instance, name)?)),
        (None, Some(name)) => Ok(("blockStorageRef", session.urn(Kind::BlockStorage, name)?)),
        (None, None) => Err(Failure::usage("--volume or --instance is required")),
    }
}

async fn restore(session: &Session<'_>, restore: &Restore) -> Result<()> {
    let snapshot = session.urn(Kind::Snapshot, &restore.name)?;
    let view = session.get(&snapshot).await?;
    let volumes = volumes(&view.status, &snapshot);
    let mut names = Vec::new();
    for volume in &volumes {
        // This lookup is only informative, so a missing permission is ignored.
        let status = session.find(volume).await.ok().flatten().and_then(|view| view.status);
        let user = status.and_then(|status| referred(&status["attachedTo"], Kind::Instance, volume));
        let user = user.map(|user| format!(" (attached to {:?})", user.name())).unwrap_or_default();
        names.push(format!("{}{user}", full_name(volume)));
    }
    if let Some(instance) = referred(&view.spec["instanceRef"], Kind::Instance, &snapshot)
        && let Ok(Some(now)) = session.find(&instance).await
    {
        for volume in instance_volumes(&instance, &now).iter().filter(|volume| !volumes.contains(volume)) {
            session.screen.note(&format!("{} is not in the snapshot and keeps its data.", full_name(volume)));
        }
    }
    let question =
        format!("Replace all data of {} with the content of {}?", names.join(", "), full_name(&snapshot));
    confirm(session.screen, restore.consent.yes, &question).await?;
    let response = session.client.act(&snapshot, "restore").await;
    response.map_err(|error| session.failure("restore", &snapshot, &error))?;
    if restore.wait_options.no_wait {
        session.screen.note(&format!("{} is being restored.", full_name(&snapshot)));
        return show(session, Kind::Snapshot, &view);
    }
    session.screen.if_interrupted("Interrupted; the restore continues in the background.");
    let view = wait::until(session, &snapshot, Goal::Active, restore.wait_options).await?.unwrap_or(view);
    session.screen.note(&format!("{} is restored.", full_name(&snapshot)));
    show(session, Kind::Snapshot, &view)
}

async fn copy(session: &Session<'_>, copy: &NewVolume) -> Result<()> {
    let snapshot = session.urn(Kind::Snapshot, &copy.name)?;
    let to = session.urn(Kind::BlockStorage, &copy.to)?;
    let view = session.get(&snapshot).await?;
    let all = volumes(&view.status, &snapshot);
    let chosen = all.iter().filter(|urn| copy.volume.as_deref().is_none_or(|name| urn.name() == name));
    let [source] = &chosen.collect::<Vec<_>>()[..] else {
        let names: Vec<_> = all.iter().map(Urn::name).collect();
        let problem =
            copy.volume.as_ref().map_or("several volumes".to_owned(), |name| format!("no volume {name:?}"));
        return Err(Failure::usage(format!("{} has {problem}", full_name(&snapshot)))
            .next(format!("Choose one with --volume: {}", names.join(", "))));
    };
    let source_view = session.get(source).await?;
    let size = copy.size.map_or_else(|| source_view.spec["sizeGB"].clone(), Value::from);
    let sku = match &copy.sku {
        Some(sku) => json!({ "resource": format!("skus/{}", storage_sku(session, Some(sku)).await?) }),
        None => source_view.spec["skuRef"].clone(),
    };
    let mut body = json!({
        "spec": { "sizeGB": size, "skuRef": sku },
        "extensions": { COPIED_FROM: format!("{}/{}", snapshot.name(), source.name()) },
    });
    if copy.decrypt {
        body["extensions"][DECRYPT] = "on".into();
    }
    let view = session.create(&to, &body).await?;
    session.screen.note(&format!("Created {} from {}.", full_name(&to), full_name(&snapshot)));
    show(session, Kind::BlockStorage, &view)
}

/// Returns the volumes listed in a snapshot's status.
fn volumes(status: &Option<Value>, snapshot: &Urn) -> Vec<Urn> {
    let named = status.as_ref().and_then(|status| status["volumes"].as_array());
    named.into_iter().flatten().filter_map(|one| referred(one, Kind::BlockStorage, snapshot)).collect()
}

fn show(session: &Session<'_>, kind: Kind, view: &rempart_api::ResourceView) -> Result<()> {
    if session.screen.shows_tables() { Ok(()) } else { output::one(session.screen, kind, view) }
}
