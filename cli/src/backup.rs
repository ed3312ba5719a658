//! `backup create` and `backup restore`. Listing and deleting them is what `list` and `delete` do.

use rempart_api::backup::{BackedUpInstance, BackedUpVolume, BackupStatus, RESTORED_FROM};
use rempart_api::{Kind, Reference, ResourceView, Urn};
use serde_json::{Value, json};

use crate::args::Patience;
use crate::argument;
use crate::change::modify;
use crate::failure::{Exit, Failure, Result};
use crate::import::is_same_sku;
use crate::launch::{NetworkOptions, make_instance};
use crate::output::{self, Format};
use crate::session::{Session, full_name, referred};
use crate::snapshot::source;
use crate::ssh::login;
use crate::wait::{self, Goal};

/// What to do with backups.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// Back up a volume, or an instance with all its volumes at one moment; the guest runs on
    #[command(after_help = "\
Examples: rempart backup create monday --instance db-1
          rempart backup create data-of-monday --volume db-1-data

Without --quiesce it shows what a power cut would leave. Unlike a snapshot, it outlives the volumes and the machine that has them.")]
    Create(Create),
    /// Make a new instance or volume from a backup
    #[command(after_help = "\
Examples: rempart backup restore monday db-2
          rempart backup restore monday old-data --volume db-1-data

A new instance is off, and, if it had a network, in the network and security group \"default\" unless you name others. A new volume gets its data with the first instance that uses it.")]
    Restore(Restore),
}

/// `backup create`
#[derive(Debug, clap::Args)]
pub(crate) struct Create {
    /// Name of the backup
    #[arg(value_parser = argument::target)]
    name: String,
    /// The volume
    #[arg(long, value_name = "NAME", value_parser = argument::target, required_unless_present = "instance", conflicts_with = "instance")]
    volume: Option<String>,
    /// The instance
    #[arg(long, value_name = "NAME", value_parser = argument::target)]
    instance: Option<String>,
    /// Have the guest write out and freeze its file systems, for 5 s at most; it needs qemu-guest-agent
    #[arg(long)]
    quiesce: bool,
    /// The operator's backup target; the first by name when not given
    #[arg(long, value_name = "NAME")]
    target: Option<String>,
    /// Your own bucket instead: rempart list backup-buckets
    #[arg(long, value_name = "NAME", value_parser = argument::target, conflicts_with = "target")]
    bucket: Option<String>,
    #[command(flatten)]
    patience: Patience,
}

/// `backup restore`
#[derive(Debug, clap::Args)]
pub(crate) struct Restore {
    /// Which backup
    #[arg(value_parser = argument::name)]
    name: String,
    /// Name of the new instance or volume
    #[arg(value_name = "NEW", value_parser = argument::target)]
    to: String,
    /// Of the backup of an instance: this volume alone
    #[arg(long, value_name = "NAME", value_parser = argument::name)]
    volume: Option<String>,
    /// Size of the new volume in GB; as it was then, when not given
    #[arg(long, value_name = "GB", value_parser = argument::gigabytes)]
    size: Option<u32>,
    /// Size of the new instance; as it was then, when not given
    #[arg(long, value_name = "SKU", conflicts_with = "volume")]
    sku: Option<String>,
    /// Storage class of the new volumes; as it was then, when not given
    #[arg(long, value_name = "SKU")]
    volume_sku: Option<String>,
    #[command(flatten)]
    network: NetworkOptions,
}

pub(crate) async fn run(session: &Session<'_>, format: Format, command: &Command) -> Result<()> {
    match command {
        Command::Create(create) => self::create(session, format, create).await,
        Command::Restore(restore) => self::restore(session, format, restore).await,
    }
}

async fn create(session: &Session<'_>, format: Format, create: &Create) -> Result<()> {
    let backup = session.urn(Kind::Backup, &create.name)?;
    let (field, source) = source(session, create.instance.as_deref(), create.volume.as_deref())?;
    let mut spec = json!({ field: Reference::to_urn(&source), "quiesce": create.quiesce });
    if let Some(bucket) = &create.bucket {
        spec["bucketRef"] = json!(Reference::to_urn(&session.urn(Kind::BackupBucket, bucket)?));
    }
    if let Some(target) = &create.target {
        spec["target"] = json!(target);
    }
    let is_of_it =
        |there: &ResourceView| referred(&there.spec[field], source.kind(), &backup).as_ref() == Some(&source);
    let view = make(session, &backup, &json!({ "spec": spec }), "is of something else", is_of_it).await?;
    if create.patience.no_wait {
        session.screen.note(&format!("{} is being made.", full_name(&backup)));
        return show(session, format, Kind::Backup, &view);
    }
    session.screen.if_interrupted("Interrupted; it is made without you.");
    let view = wait::until(session, &backup, Goal::Active, create.patience).await?.unwrap_or(view);
    session.screen.note(&format!("{} is there.", full_name(&backup)));
    show(session, format, Kind::Backup, &view)
}

async fn restore(session: &Session<'_>, format: Format, restore: &Restore) -> Result<()> {
    let backup = session.urn(Kind::Backup, &restore.name)?;
    let status =
        serde_json::from_value::<BackupStatus>(session.get(&backup).await?.status.unwrap_or_default());
    let Some(status) = status.ok().filter(|status| status.stored_mb.is_some()) else {
        return Err(Failure::usage(format!("{} is not there yet", full_name(&backup)))
            .next(format!("How it is: rempart explain backup {}", backup.name())));
    };
    let names: Vec<_> = status.volumes.iter().map(|volume| volume.name.as_str()).collect();
    let which =
        |why: String| Failure::usage(why).next(format!("Say which with --volume: {}", names.join(", ")));
    if let (Some(instance), None) = (&status.instance, &restore.volume) {
        if restore.size.is_some() {
            return Err(which("--size is that of one volume".to_owned()));
        }
        let to = session.urn(Kind::Instance, &restore.to)?;
        let view = restore_instance(session, &backup, instance, &status.volumes, &to, restore).await?;
        return show(session, format, Kind::Instance, &view);
    }
    if restore.sku.is_some() || restore.network.need_nic() {
        let why = "--sku, --public-ip and --security-group are for an instance, and this restores one volume";
        return Err(Failure::usage(why).next("Leave them out; --volume-sku chooses its storage class"));
    }
    let found =
        status.volumes.iter().find(|volume| restore.volume.as_ref().is_none_or(|name| volume.name == *name));
    let found = found.ok_or_else(|| which(format!("{} has no such volume", full_name(&backup))))?;
    let to = session.urn(Kind::BlockStorage, &restore.to)?;
    let view = restore_volume(session, &backup, found, &to, restore).await?;
    session.screen.note(&format!(
        "{} is there; its data comes from {} with the first instance that uses it.",
        full_name(&to),
        full_name(&backup)
    ));
    show(session, format, Kind::BlockStorage, &view)
}

/// Its volumes are called after it: `db-1-data` of `db-1` becomes `db-2-data` of `db-2`.
async fn restore_instance(
    session: &Session<'_>,
    backup: &Urn,
    was: &BackedUpInstance,
    volumes: &[BackedUpVolume],
    to: &Urn,
    restore: &Restore,
) -> Result<ResourceView> {
    if session.find(to).await?.is_some() {
        return Err(Failure::new(Exit::Refused, format!("{} exists, and stays as it is", full_name(to)))
            .next("Choose another name"));
    }
    let mut devices = Vec::new();
    for (position, volume) in volumes.iter().enumerate() {
        let short = volume
            .name
            .strip_prefix(&format!("{}-", was.name))
            .filter(|short| volumes.iter().all(|other| other.name != *short));
        let part = if position == 0 { "boot" } else { short.unwrap_or(&volume.name) };
        let urn = to.sibling(Kind::BlockStorage, &format!("{}-{part}", to.name()));
        restore_volume(session, backup, volume, &urn, restore).await?;
        devices.push(json!({ "deviceRef": { "resource": format!("block-storages/{}", urn.name()) } }));
    }
    let spec = json!({ "skuRef": sku(restore.sku.as_deref(), &was.sku_ref), "bootVolume": devices.first(), "dataVolumes": devices.get(1..), "sshKeys": was.ssh_keys });
    let is_connected = was.connected || restore.network.need_nic() || session.settings.network.is_some();
    make_instance(session, to, spec, is_connected.then_some(&restore.network)).await.inspect_err(|_| {
        session.screen.note(&format!(
            "The volumes of {} are made and stay; the next restore under this name uses them.",
            full_name(to)
        ));
    })?;
    session.screen.note(&format!(
        "{} is being restored. To start it: rempart start {}",
        full_name(to),
        to.name()
    ));
    let Some(user) = was.annotations.get(login::ANNOTATION) else { return session.get(to).await };
    modify(session, to, |body| {
        body["annotations"][login::ANNOTATION] = json!(user);
        Ok(())
    })
    .await
}

async fn restore_volume(
    session: &Session<'_>,
    backup: &Urn,
    was: &BackedUpVolume,
    to: &Urn,
    restore: &Restore,
) -> Result<ResourceView> {
    let from = format!("{}/{}", backup.name(), was.name);
    let (size_gb, class) =
        (restore.size.unwrap_or(was.size_gb), sku(restore.volume_sku.as_deref(), &was.sku_ref));
    let body =
        json!({ "spec": { "sizeGB": size_gb, "skuRef": class }, "extensions": { RESTORED_FROM: from } });
    let class_of =
        |reference: &Value| referred(reference, Kind::StorageSku, to).map(|sku| sku.name().to_owned());
    let is_of_it = |there: &ResourceView| {
        let classes = class_of(&there.spec["skuRef"]).zip(class_of(&body["spec"]["skuRef"]));
        there.extensions.as_ref().and_then(|all| all.get(RESTORED_FROM)) == Some(&from)
            && there.spec["sizeGB"] == size_gb
            && classes.is_some_and(|(has, wanted)| is_same_sku(&has, &wanted))
    };
    make(session, to, &body, "was not made from this backup with this size and storage class", is_of_it).await
}

fn sku(chosen: Option<&str>, was: &Reference) -> Reference {
    chosen.map_or_else(|| was.clone(), |name| Reference::new(format!("skus/{name}")))
}

/// Makes a resource. One that is there already counts if `is_it`: the same command continues.
async fn make(
    session: &Session<'_>,
    urn: &Urn,
    body: &Value,
    other: &str,
    is_it: impl Fn(&ResourceView) -> bool,
) -> Result<ResourceView> {
    match session.create_or_find(urn, body).await? {
        None => session.get(urn).await,
        Some(there) if is_it(&there) => Ok(there),
        Some(_) => Err(Failure::new(Exit::Refused, format!("{} exists, and it {other}", full_name(urn)))
            .next("Choose another name")),
    }
}

fn show(session: &Session<'_>, format: Format, kind: Kind, view: &ResourceView) -> Result<()> {
    if format == Format::Table { Ok(()) } else { output::one(session.screen, format, kind, view) }
}
