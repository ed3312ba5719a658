//! `rempart run`: creates an instance with the server's `launch` workflow, and waits for it.
//!
//! The command is idempotent: matching resources are reused. An existing resource that differs is refused; only `--protect` changes one.

mod guest_files;
mod network;
mod ssh_keys;
mod user_data;

use std::path::PathBuf;

use rempart_api::cd::CD;
use rempart_api::compute::PowerState;
use rempart_api::hardware::HardwareProfile;
use rempart_api::workflow::{
    ChangeAction, DataVolume, DataVolumes, Delete, Launch, NETWORK_OWNER_ANNOTATION, Plan, Workflow,
};
use rempart_api::{Kind, Urn};
use serde_json::{Value, json};

use crate::plumbing::argument::{self, Parsed};
use crate::plumbing::catalogue::image_name;
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::missing::missing_workspace;
use crate::plumbing::session::{Session, referred};
use crate::plumbing::wait::{self, Goal, WaitOptions};
use crate::plumbing::workflow::{self, DryRunOption, name_beside};
use crate::plumbing::{addresses, output};
pub(crate) use guest_files::GuestFiles;
pub(crate) use network::NetworkOptions;

/// Arguments of `run`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples: rempart run web-1 --image debian --ssh-key ~/.ssh/id_ed25519.pub --public-ip
          rempart run db-1 --image debian --sku d2xs --network back --security-group db --data-volume db-1-data:20
          rempart run db-test --snapshot before-upgrade --ssh-key laptop --label env=test --dry-run

The boot volume is named NAME-boot; the NIC and public IP are named NAME. Without --network the instance joins
the workspace's network \"default\", which is created if needed. All resources are created or none, and it is
safe to repeat the command.")]
pub(crate) struct Run {
    /// Name of the instance
    #[arg(value_parser = argument::target)]
    name: String,
    #[command(flatten)]
    source: Box<BootSource>,
    /// Instance SKU, if not the default; see rempart list skus
    #[arg(long, value_parser = argument::target)]
    sku: Option<String>,
    /// Size of the boot volume, 1 to 1000000 (default: what the image proposes, or the size of the source)
    #[arg(long, value_name = "GB", value_parser = argument::gigabytes)]
    size_gb: Option<u32>,
    /// Storage SKU of the volumes, if not the default; see rempart list storage-skus
    #[arg(long, value_name = "SKU")]
    volume_sku: Option<String>,
    /// Zone (default: that of existing volumes, or the region's first)
    #[arg(long, value_parser = argument::zone)]
    zone: Option<String>,
    /// Virtual devices; compatible needs no virtio drivers (default: as the source proposes, or virtio)
    #[arg(long, value_name = "PROFILE", value_parser = argument::hardware_profile())]
    hardware_profile: Option<HardwareProfile>,
    /// Add a watchdog, which resets the guest when it hangs; the guest must arm it
    #[arg(long)]
    watchdog: bool,
    /// Give a copy of a snapshot or backup an empty TPM; BitLocker then asks for its recovery key
    #[arg(long, conflicts_with_all = ["image", "boot_volume"])]
    new_tpm: bool,
    /// SSH public key to authorise: a file, or the name of a stored key; may be repeated
    #[arg(long = "ssh-key", value_name = "KEY")]
    ssh_keys: Vec<PathBuf>,
    /// cloud-init user data, or an Ignition configuration; - reads standard input
    #[arg(long, value_name = "FILE")]
    user_data: Option<PathBuf>,
    /// Data volume to attach: a new one of GB (1 to 1000000), or an existing one if the size is omitted
    #[arg(long = "data-volume", value_name = "NAME[:GB]", value_parser = data_volume)]
    data_volumes: Vec<DataVolume>,
    /// Anti-affinity group; its instances are placed on different hosts
    #[arg(long, value_name = "GROUP")]
    anti_affinity_group: Option<String>,
    /// Label of the instance; may be repeated
    #[arg(long = "label", value_name = "KEY=VALUE", value_parser = label)]
    labels: Vec<(String, String)>,
    /// Protect the instance and its new volumes and public IP from deletion
    #[arg(long, conflicts_with = "rm_on_failure")]
    protect: bool,
    #[command(flatten)]
    network: NetworkOptions,
    /// Open TCP ports 80 and 443, with the security group "allow-web"
    #[arg(long, conflicts_with = "no_network")]
    allow_web: bool,
    /// Create the workspace if it does not exist
    #[arg(long)]
    create_workspace: bool,
    /// Do not start the instance
    #[arg(long)]
    no_start: bool,
    /// Delete the resources that this command created if the instance fails to start
    #[arg(long, conflicts_with = "no_wait")]
    rm_on_failure: bool,
    #[command(flatten)]
    dry_run: DryRunOption,
    #[command(flatten)]
    wait_options: WaitOptions,
}

/// The options of which exactly one provides the boot volume.
#[derive(Debug, clap::Args)]
#[group(multiple = false)]
struct BootSource {
    /// Image to boot, or ISO image to install from; the tenant's images take precedence over shared ones
    #[arg(long, value_parser = argument::target)]
    #[arg(required_unless_present_any = ["boot_volume", "snapshot", "backup"])]
    image: Option<String>,
    /// Boot from this existing volume instead of an image
    #[arg(long, value_name = "NAME", value_parser = argument::target, conflicts_with = "size_gb")]
    boot_volume: Option<String>,
    /// Copy the volumes of this snapshot instead of using an image
    #[arg(long, value_name = "NAME", value_parser = argument::target)]
    snapshot: Option<String>,
    /// Restore the volumes of this backup instead of using an image
    #[arg(long, value_name = "NAME", value_parser = argument::target)]
    backup: Option<String>,
}

/// Parses `NAME:GB` for a new volume, or `NAME` for an existing one.
fn data_volume(text: &str) -> Parsed<DataVolume> {
    let (name, size) = text.split_once(':').map_or((text, None), |(name, size)| (name, Some(size)));
    rempart_api::check_name(name).map_err(|error| format!("its name {error}"))?;
    let volume = DataVolume {
        name: name.to_owned(),
        size_gb: size.map(argument::gigabytes).transpose().map_err(|why| format!("its size {why}"))?,
    };
    Ok(volume)
}

fn label(text: &str) -> Parsed<(String, String)> {
    let (key, value) = text.split_once('=').filter(|(key, _)| !key.is_empty()).ok_or("must be KEY=VALUE")?;
    Ok((key.to_owned(), value.to_owned()))
}

pub(crate) async fn run(session: &Session<'_>, run: &Run, files: GuestFiles) -> Result<()> {
    let instance = session.urn(Kind::Instance, &run.name)?;
    let launch = Workflow::Launch(Box::new(request(session, run, &instance, files).await?));
    if run.dry_run.dry_run {
        return workflow::print_plan(session, &workflow::plan(session, &instance, &launch).await?);
    }
    session
        .screen
        .if_interrupted("Interrupted; the instance may have been created. It is safe to repeat the command.");
    let plan = workflow::execute(session, &instance, &launch).await?;
    let is_new = plan.resources(ChangeAction::Create).any(|urn| *urn == instance);
    if !run.wait_options.no_wait {
        workflow::note_if_interrupted(session, "launch", &instance);
        let goal = if run.no_start { Goal::Active } else { Goal::Power(PowerState::On) };
        match wait::until(session, &instance, goal, run.wait_options).await {
            Ok(_) => {}
            Err(failure) if !is_new => return Err(failure),
            Err(failure) if run.rm_on_failure => return Err(undo(session, &instance, &plan, failure).await),
            Err(failure) => {
                let next = "The instance is kept. To delete it with its volumes: rempart remove";
                return Err(failure.next(format!("{next} {}", run.name)));
            }
        }
    }
    let mut view = session.get(&instance).await?;
    if let Some(sku) = referred(&view.spec["skuRef"], Kind::InstanceSku, &instance)
        && is_new
        && run.sku.is_none()
    {
        session.screen.note(&format!("Using SKU {}, the default; override it with --sku.", sku.name()));
    }
    if !run.no_start && !run.wait_options.no_wait {
        let has_cd =
            view.extensions.as_ref().and_then(|all| all.get(CD)).is_some_and(|image| !image.is_empty());
        session.screen.note(&match has_cd {
            true => installation_hint(&run.name),
            false if view.extensions.as_ref().map(HardwareProfile::of) == Some(HardwareProfile::Ignition) => format!(
                "The instance is running. Log in with plain ssh as the user core. Its boot messages: rempart logs {}",
                run.name
            ),
            false if view.extensions.as_ref().is_some_and(|all| HardwareProfile::of(all).is_windows()) => format!(
                "The instance is running. Log in on the graphical console: rempart web. Its initial password: rempart password {}",
                run.name
            ),
            false => login_hint(&run.name, &view.spec, run.source.image.is_some()),
        });
    }
    addresses::add_for_table(session, Kind::Instance, std::slice::from_mut(&mut view)).await;
    output::one(session.screen, Kind::Instance, &view)
}

async fn request(session: &Session<'_>, run: &Run, instance: &Urn, files: GuestFiles) -> Result<Launch> {
    let name = |kind, argument: &Option<String>| {
        argument.as_deref().map(|argument| name_beside(session, instance, kind, argument)).transpose()
    };
    let launch = Launch {
        network: run.network.request(session, instance)?,
        image: image_name(session, instance, run.source.image.as_deref()).await?,
        boot_volume: name(Kind::BlockStorage, &run.source.boot_volume)?,
        snapshot: name(Kind::Snapshot, &run.source.snapshot)?,
        backup: name(Kind::Backup, &run.source.backup)?,
        sku: name(Kind::InstanceSku, &run.sku)?,
        volume_sku: name(Kind::StorageSku, &run.volume_sku)?,
        zone: run.zone.clone(),
        hardware_profile: run.hardware_profile,
        watchdog: run.watchdog,
        new_tpm: run.new_tpm,
        size_gb: run.size_gb,
        data_volumes: run.data_volumes.clone(),
        ssh_keys: files.ssh_keys,
        ssh_key_names: files.ssh_key_names,
        user_data: files.user_data,
        anti_affinity_group: run.anti_affinity_group.clone(),
        labels: run.labels.iter().cloned().collect(),
        deletion_protection: run.protect,
        allow_web: run.allow_web,
        create_workspace: run.create_workspace,
        stopped: run.no_start,
        reuse: true,
        ..Launch::default()
    };
    Ok(launch)
}

/// Checks that the workspace of `urn` exists, if the caller may read it. For commands with `--create-workspace`.
pub(crate) async fn check_workspace(session: &Session<'_>, urn: &Urn) -> Result<()> {
    let workspace = urn.sibling(Kind::Workspace, urn.workspace());
    match session.find(&workspace).await {
        Ok(None) => Err(missing_workspace(&workspace)),
        Err(failure) if !failure.forbidden => Err(failure),
        _ => Ok(()),
    }
}

/// Changes the owner in a part's annotation from workspace `from` to `to`.
pub(crate) fn move_mark(body: &mut Value, from: &str, to: &str) {
    let mark = body.get_mut("annotations").and_then(|all| all.get_mut(NETWORK_OWNER_ANNOTATION));
    if let Some(mark) = mark.filter(|mark| *mark == from) {
        *mark = json!(to);
    }
}

fn installation_hint(name: &str) -> String {
    format!(
        "The instance is running. Install its system on the graphical console: rempart web, or rempart console {name} \
         --vnc-socket PATH. Afterwards: rempart cd eject {name}"
    )
}

/// Returns advice on logging in. A disk that is not fresh from an image has its own credentials.
fn login_hint(name: &str, spec: &Value, is_from_image: bool) -> String {
    let is_set = |field: &str| !spec[field].is_null();
    match (is_set("primaryNicRef"), is_set("sshKeys") || is_set("userData") || !is_from_image) {
        (false, _) => format!("The instance is running. Open its console: rempart console {name}"),
        (true, true) => format!("The instance is running. Log in: rempart ssh {name}"),
        (true, false) => format!(
            "The instance is running without an SSH key: you can log in only if its image has your credentials. To reinstall it \
             with a key, which erases its boot volume: rempart rebuild {name} --ssh-key ~/.ssh/id_ed25519.pub"
        ),
    }
}

/// Deletes the instance and the other resources that `launched` created, and adds the outcome to `failure`.
async fn undo(session: &Session<'_>, instance: &Urn, launched: &Plan, failure: Failure) -> Failure {
    session.screen.if_interrupted("Interrupted while deleting the created resources");
    let is_created = |urn: &Urn| launched.resources(ChangeAction::Create).any(|created| created == urn);
    let workspace = instance.sibling(Kind::Workspace, instance.workspace());
    let deletion = async {
        for subject in [instance, &workspace].into_iter().filter(|urn| is_created(urn)) {
            let mut delete = Delete::default();
            if subject == instance {
                delete.data_volumes = DataVolumes::All;
                let all = workflow::plan(session, subject, &Workflow::Delete(delete.clone())).await?;
                delete.keep =
                    all.resources(ChangeAction::Delete).filter(|urn| !is_created(urn)).cloned().collect();
            }
            let plan = workflow::execute(session, subject, &Workflow::Delete(delete)).await?;
            for urn in plan.resources(ChangeAction::Delete) {
                wait::until(session, urn, Goal::Gone, WaitOptions { no_wait: false, timeout: Some(120) })
                    .await?;
            }
        }
        Ok::<(), Failure>(())
    };
    match deletion.await {
        Ok(()) => wait::cancelled(failure).next("The resources that this command created were deleted"),
        Err(why) => failure.next(format!("Some created resources could not be deleted: {}", why.text)),
    }
}

#[cfg(test)]
mod tests;
