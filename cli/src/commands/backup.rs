//! `backup create` and `backup restore`.

use rempart_api::backup::{BackedUpVolume, BackupStatus, RESTORED_FROM};
use rempart_api::compute::PowerState;
use rempart_api::workflow::{self as api, ChangeAction, Workflow};
use rempart_api::{Kind, Reference, ResourceView, Urn};
use serde_json::{Value, json};

use crate::commands::launch::NetworkOptions;
use crate::commands::resize::{restarts, wait_for_change};
use crate::commands::snapshot::source;
use crate::plumbing::catalogue::is_same_sku;
use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::kinds::full_name;
use crate::plumbing::quantity::mebibytes;
use crate::plumbing::session::{Session, referred};
use crate::plumbing::terminal::{Consent, confirm};
use crate::plumbing::wait::{self, Goal, WaitOptions};
use crate::plumbing::workflow::{self, DryRunOption, PendingWorkflow, name_beside};
use crate::plumbing::{argument, output};

/// Subcommands of `backup`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// Back up a volume, or an instance with all its volumes, while the guest runs
    #[command(after_help = "\
Examples: rempart backup create monday --instance db-1
          rempart backup create data-of-monday --volume db-1-data

All volumes are captured at the same moment. Without --quiesce the backup is crash-consistent. Unlike a
snapshot, it survives the loss of the volumes and their host.")]
    Create(Create),
    /// Restore a backup to a new instance or volume, or roll its instance back
    #[command(after_help = "\
Examples: rempart backup restore monday db-2
          rempart backup restore monday db-1 --to-workspace drill --start
          rempart backup restore monday old-data --volume db-1-data
          rempart backup restore monday db-1 --in-place --dry-run

A restored instance has the original's settings and security groups, and its addresses if they are free. It is
powered off unless you pass --start, which waits until it is on. A restored volume is populated when an instance
first uses it.

With --in-place, the instance keeps its settings and addresses, and gets new volumes with the backup's data. A
running guest is shut down and started again. The old volumes are deleted once the new ones are ready.")]
    Restore(Restore),
}

/// Arguments of `backup create`.
#[derive(Debug, clap::Args)]
pub(crate) struct Create {
    /// Name of the backup
    #[arg(value_parser = argument::target)]
    name: String,
    /// Volume to back up
    #[arg(long, value_name = "NAME", value_parser = argument::target, required_unless_present = "instance", conflicts_with = "instance")]
    volume: Option<String>,
    /// Instance to back up
    #[arg(long, value_name = "NAME", value_parser = argument::target)]
    instance: Option<String>,
    /// Flush and freeze the guest's file systems for at most 5 s; requires qemu-guest-agent
    #[arg(long)]
    quiesce: bool,
    /// Backup target provided by the operator (default: the first by name)
    #[arg(long, value_name = "NAME")]
    target: Option<String>,
    /// Use your own bucket instead of a backup target; see rempart list backup-buckets
    #[arg(long, value_name = "NAME", value_parser = argument::target, conflicts_with = "target")]
    bucket: Option<String>,
    #[command(flatten)]
    wait_options: WaitOptions,
}

/// Arguments of `backup restore`.
#[derive(Debug, clap::Args)]
#[command(mut_arg("security_groups", |arg| {
    arg.help("Security group that replaces those of the primary NIC; may be repeated")
}))]
pub(crate) struct Restore {
    /// Name of the backup
    #[arg(value_parser = argument::name)]
    name: String,
    /// Name of the new instance or volume; with --in-place, of the existing instance
    #[arg(value_name = "NEW", value_parser = argument::target)]
    to: String,
    /// Restore only this volume from an instance backup
    #[arg(long, value_name = "NAME", value_parser = argument::name)]
    volume: Option<String>,
    /// Size of the new volume (default: its size at backup time)
    #[arg(long, value_name = "GB", value_parser = argument::gigabytes)]
    size: Option<u32>,
    /// SKU of the new instance (default: its SKU at backup time)
    #[arg(long, value_name = "SKU", conflicts_with = "volume")]
    sku: Option<String>,
    /// Storage SKU of the new volumes (default: their SKU at backup time)
    #[arg(long, value_name = "SKU")]
    volume_sku: Option<String>,
    /// Workspace of the new instance (default: that of the backup)
    #[arg(long, value_name = "NAME", value_parser = argument::name, conflicts_with = "volume")]
    to_workspace: Option<String>,
    /// Zone of the new instance (default: its zone at backup time)
    #[arg(long, value_parser = argument::zone, conflicts_with = "volume")]
    zone: Option<String>,
    /// Start the new instance
    #[arg(long, conflicts_with = "volume")]
    start: bool,
    /// Roll the existing instance back; its changes since the backup are lost
    #[arg(long, conflicts_with_all = ["volume", "size", "sku", "volume_sku", "zone"])]
    in_place: bool,
    /// With --in-place, keep the replaced volumes instead of deleting them
    #[arg(long, requires = "in_place")]
    keep_volumes: bool,
    #[command(flatten)]
    consent: Consent,
    #[command(flatten)]
    network: NetworkOptions,
    #[command(flatten)]
    dry_run: DryRunOption,
    #[command(flatten)]
    wait_options: WaitOptions,
}

pub(crate) async fn run(session: &Session<'_>, command: &Command) -> Result<()> {
    match command {
        Command::Create(create) => self::create(session, create).await,
        Command::Restore(restore) => self::restore(session, restore).await,
    }
}

async fn create(session: &Session<'_>, create: &Create) -> Result<()> {
    let backup = session.urn(Kind::Backup, &create.name)?;
    let (field, source) = source(session, create.instance.as_deref(), create.volume.as_deref())?;
    let mut spec = json!({ field: Reference::to_urn(&source), "quiesce": create.quiesce });
    if let Some(bucket) = &create.bucket {
        spec["bucketRef"] = json!(Reference::to_urn(&session.urn(Kind::BackupBucket, bucket)?));
    }
    if let Some(target) = &create.target {
        spec["target"] = json!(target);
    }
    let status = |view: &ResourceView| view.status_as::<BackupStatus>().ok();
    let is_of_it = |existing: &ResourceView| {
        let is_same = |field: &str, kind: Kind| {
            referred(&existing.spec[field], kind, &backup) == referred(&spec[field], kind, &backup)
        };
        is_same(field, source.kind())
            && (create.bucket.is_none() || is_same("bucketRef", Kind::BackupBucket))
            && (create.target.is_none() || status(existing).map(|status| status.target) == create.target)
            && (!create.quiesce || existing.spec["quiesce"] == true)
    };
    let (view, is_new) = create_or_reuse(
        session,
        &backup,
        &json!({ "spec": spec }),
        "has a different source or options",
        is_of_it,
    )
    .await?;
    if let Some(taken) = status(&view).and_then(|status| status.taken_at).filter(|_| !is_new) {
        let name = full_name(&backup);
        workflow::warn(
            session,
            &format!(
                "{name} already exists and was taken at {taken}; choose another name to back up the current data"
            ),
        );
    }
    if create.wait_options.no_wait {
        session.screen.note(&format!("Creating {}.", full_name(&backup)));
        return show(session, Kind::Backup, &view);
    }
    session.screen.if_interrupted("Interrupted; the backup continues in the background.");
    let view = wait::until(session, &backup, Goal::Active, create.wait_options).await?.unwrap_or(view);
    session.screen.note(&format!("{} is ready.", full_name(&backup)));
    if let Some((read, stored)) = status(&view).and_then(|status| status.read_mb.zip(status.stored_mb)) {
        session.screen.note(&format!("It read {} and stored {}.", mebibytes(read), mebibytes(stored)));
    }
    show(session, Kind::Backup, &view)
}

async fn restore(session: &Session<'_>, restore: &Restore) -> Result<()> {
    let backup = session.urn(Kind::Backup, &restore.name)?;
    let status = ready_status(session, &backup).await?;
    let names: Vec<_> = status.volumes.iter().map(|volume| volume.name.as_str()).collect();
    let usage_error =
        |why: String| Failure::usage(why).next(format!("Choose one with --volume: {}", names.join(", ")));
    if status.instance.is_some() && restore.volume.is_none() {
        if restore.size.is_some() {
            return Err(usage_error("--size applies to a single volume".to_owned()));
        }
        return restore_instance(session, &backup, restore).await;
    }
    let instance_options = [
        ("--sku", restore.sku.is_some()),
        ("--public-ip or --security-group", restore.network.need_nic()),
        ("--to-workspace", restore.to_workspace.is_some()),
        ("--zone", restore.zone.is_some()),
        ("--in-place", restore.in_place),
        ("--start", restore.start),
        ("--dry-run", restore.dry_run.dry_run),
    ];
    if let Some((option, _)) = instance_options.iter().find(|(_, is_set)| *is_set) {
        return Err(Failure::usage(format!(
            "{option} applies to an instance, but this restores a single volume"
        ))
        .next("Omit it; --volume-sku sets the storage SKU"));
    }
    let found =
        status.volumes.iter().find(|volume| restore.volume.as_ref().is_none_or(|name| volume.name == *name));
    let found = found.ok_or_else(|| usage_error(format!("{} has no such volume", full_name(&backup))))?;
    let condition =
        status.status.conditions.first().filter(|latest| latest.reason() == Some("UntrackedChanges"));
    if let Some(warning) = condition.and_then(|latest| latest.message()) {
        workflow::warn(session, warning);
    }
    let to = session.urn(Kind::BlockStorage, &restore.to)?;
    let view =
        restore_volume(session, &backup, found, &to, (restore.size, restore.volume_sku.as_deref())).await?;
    session.screen.note(&format!(
        "Created {}; its data is restored from {} when an instance first uses it.",
        full_name(&to),
        full_name(&backup)
    ));
    show(session, Kind::BlockStorage, &view)
}

/// Returns the status of a backup, provided that it is stored completely.
pub(crate) async fn ready_status(session: &Session<'_>, backup: &Urn) -> Result<BackupStatus> {
    let status = session.get(backup).await?.status_as::<BackupStatus>();
    status.ok().filter(|status| status.stored_mb.is_some()).ok_or_else(|| {
        Failure::usage(format!("{} is not ready yet", full_name(backup)))
            .next(format!("Check its progress: rempart explain backup {}", backup.name()))
    })
}

async fn restore_instance(session: &Session<'_>, backup: &Urn, restore: &Restore) -> Result<()> {
    let mut to = session.urn(Kind::Instance, &restore.to)?;
    if let Some(workspace) = &restore.to_workspace {
        to = Urn::in_workspace(Kind::Instance, to.tenant(), workspace, to.name());
    }
    if to.tenant() != backup.tenant() {
        return Err(Failure::usage(format!("{} cannot be restored into another tenant", full_name(backup)))
            .next("Use rempart export and rempart import instead"));
    }
    let sku_name = |kind, argument: &Option<String>| {
        argument.as_deref().map(|argument| name_beside(session, &to, kind, argument)).transpose()
    };
    let request = api::Restore {
        backup: backup.name().to_owned(),
        backup_workspace: (to.workspace() != backup.workspace()).then(|| backup.workspace().to_owned()),
        sku: sku_name(Kind::InstanceSku, &restore.sku)?,
        volume_sku: sku_name(Kind::StorageSku, &restore.volume_sku)?,
        zone: restore.zone.clone(),
        network: restore.network.request(session, &to)?,
        start: restore.start,
        in_place: restore.in_place,
        keep_volumes: restore.keep_volumes,
    };
    let request = Workflow::Restore(Box::new(request));
    if restore.dry_run.dry_run {
        return workflow::print_plan(session, &workflow::plan(session, &to, &request).await?);
    }
    if restore.in_place {
        roll_back(session, backup, PendingWorkflow::plan(session, &to, request).await?, restore).await?;
        return show(session, Kind::Instance, &session.get(&to).await?);
    }
    workflow::execute(session, &to, &request).await?;
    let name = full_name(&to);
    if !restore.start {
        let start = format!("rempart start {} -w {}", to.name(), to.workspace());
        session.screen.note(&format!("{name} is being restored. To start it: {start}"));
    } else if restore.wait_options.no_wait {
        session.screen.note(&format!("{name} is being restored, and starts when its volumes are ready."));
    } else {
        session.screen.if_interrupted("Interrupted; the restore continues in the background.");
        wait::until(session, &to, Goal::Power(PowerState::On), restore.wait_options).await?;
        session.screen.note(&format!("{name} is restored and running."));
    }
    show(session, Kind::Instance, &session.get(&to).await?)
}

/// Asks for confirmation of a restore in place, carries it out, and waits for it.
async fn roll_back(
    session: &Session<'_>,
    backup: &Urn,
    pending: PendingWorkflow,
    restore: &Restore,
) -> Result<()> {
    let (instance, WaitOptions { no_wait, timeout }) = (pending.urn(), restore.wait_options);
    pending.note_caveats(session);
    for old in pending.plan.resources(ChangeAction::Delete) {
        session
            .screen
            .note(&format!("{} will be deleted, with all changes since the backup.", full_name(old)));
    }
    let restart =
        if restarts(&pending.plan) { "The guest will be shut down and started again. " } else { "" };
    let question = format!("{restart}Roll {} back to backup {:?}?", full_name(instance), backup.name());
    confirm(session.screen, restore.consent.yes, &question).await?;
    let plan = pending.execute(session, restore.consent).await?;
    if !no_wait {
        let waited = wait_for_change(session, instance, "restore", &plan, timeout).await;
        waited
            .map_err(|failure| failure.next("The old volumes stay intact until the restore has succeeded"))?;
    }
    session.screen.note(&format!(
        "{} is {}restored.",
        full_name(instance),
        if no_wait { "being " } else { "" }
    ));
    Ok(())
}

/// Creates a volume from a backup, optionally with another size or storage SKU. Accepts a matching volume.
pub(crate) async fn restore_volume(
    session: &Session<'_>,
    backup: &Urn,
    original: &BackedUpVolume,
    to: &Urn,
    (size_gb, sku): (Option<u32>, Option<&str>),
) -> Result<ResourceView> {
    let from = format!("{}/{}", backup.name(), original.name);
    let size_gb = size_gb.unwrap_or(original.size_gb);
    let class = sku.map_or_else(|| original.sku_ref.clone(), |name| Reference::new(format!("skus/{name}")));
    let body =
        json!({ "spec": { "sizeGB": size_gb, "skuRef": class }, "extensions": { RESTORED_FROM: from } });
    let class_of =
        |reference: &Value| referred(reference, Kind::StorageSku, to).map(|sku| sku.name().to_owned());
    let is_of_it = |existing: &ResourceView| {
        let classes = class_of(&existing.spec["skuRef"]).zip(class_of(&body["spec"]["skuRef"]));
        existing.extensions.as_ref().and_then(|all| all.get(RESTORED_FROM)) == Some(&from)
            && existing.spec["sizeGB"] == size_gb
            && classes.is_some_and(|(actual, wanted)| is_same_sku(&actual, &wanted))
    };
    create_or_reuse(
        session,
        to,
        &body,
        "was not restored from this backup with this size and storage SKU",
        is_of_it,
    )
    .await
    .map(|(view, _)| view)
}

/// Creates a resource. An existing one is accepted if `is_it` matches, so that a repeated command resumes. Also returns
/// whether the resource is new.
async fn create_or_reuse(
    session: &Session<'_>,
    urn: &Urn,
    body: &Value,
    other: &str,
    is_it: impl Fn(&ResourceView) -> bool,
) -> Result<(ResourceView, bool)> {
    match session.create_or_find(urn, body).await? {
        None => Ok((session.get(urn).await?, true)),
        Some(existing) if is_it(&existing) => Ok((existing, false)),
        Some(_) => Err(Failure::new(Exit::Refused, format!("{} already exists and {other}", full_name(urn)))
            .next("Choose another name")),
    }
}

fn show(session: &Session<'_>, kind: Kind, view: &ResourceView) -> Result<()> {
    if session.screen.shows_tables() { Ok(()) } else { output::one(session.screen, kind, view) }
}
