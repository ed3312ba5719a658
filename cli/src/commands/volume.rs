//! `volume attach`, `volume detach`, `volume encrypt` and `volume unlock`.
//!
//! Attaching and detaching edit the instance's list of data volumes, and work while it runs.

use std::path::{Path, PathBuf};
use std::time::Duration;

use rempart_api::storage::{ENCRYPTION, Unlock};
use rempart_api::{Kind, ResourceView, Urn};
use serde_json::{Value, json};

use crate::commands::change::{modify, modify_if_different};
use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::kinds::full_name;
use crate::plumbing::session::{Session, referred};
use crate::plumbing::wait::{self, Goal, WaitOptions};
use crate::plumbing::{argument, input, output};

/// Subcommands of `volume`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// Attach volumes to a running or stopped instance
    #[command(after_help = "Example: rempart volume attach web-1 data\n\nIn the guest, a volume appears as \
            /dev/disk/by-id/virtio-SERIAL; rempart list volumes shows the serials.")]
    Attach {
        #[command(flatten)]
        change: AttachArgs,
        /// Also unlock the volumes with the age private key in this file; - reads standard input
        #[arg(long, value_name = "FILE")]
        key_file: Option<PathBuf>,
    },
    /// Detach volumes from a running or stopped instance; unmount them in the guest first
    #[command(after_help = "Example: rempart volume detach web-1 data")]
    Detach(AttachArgs),
    /// Encrypt a volume that has no snapshots, and that no running instance uses
    #[command(
        after_help = "Example: rempart stop db-1 && rempart volume encrypt db-1-boot && rempart start db-1"
    )]
    Encrypt {
        /// Name of the volume
        #[arg(value_parser = argument::target)]
        volume: String,
        /// Cancel an encryption that has not finished
        #[arg(long)]
        cancel: bool,
        #[command(flatten)]
        wait_options: WaitOptions,
    },
    /// Unlock volumes that are encrypted with your own key, and resume pending operations
    #[command(after_help = "\
Example: age-keygen -o key.txt; rempart volume unlock db-1-boot db-1-data --key-file key.txt

The first key supplied for a volume is its permanent key, and that of its backups. A lost key cannot be
recovered.")]
    Unlock {
        /// Names of the volumes
        #[arg(value_name = "VOLUME", required = true, value_parser = argument::target)]
        volumes: Vec<String>,
        /// File with an age private key; - reads standard input
        #[arg(long, value_name = "FILE")]
        key_file: PathBuf,
    },
}

/// Arguments of `volume attach` and `volume detach`.
#[derive(Debug, clap::Args)]
pub(crate) struct AttachArgs {
    /// Name of the instance
    #[arg(value_parser = argument::target)]
    instance: String,
    /// Names of the volumes
    #[arg(value_name = "VOLUME", required = true, value_parser = argument::target)]
    volumes: Vec<String>,
    #[command(flatten)]
    wait_options: WaitOptions,
}

pub(crate) async fn run(session: &Session<'_>, command: &Command) -> Result<()> {
    let (change, attach, key) = match command {
        Command::Attach { change, key_file: Some(file) } => (change, true, Some(read_key(file).await?)),
        Command::Attach { change, key_file: None } => (change, true, None),
        Command::Detach(change) => (change, false, None),
        Command::Encrypt { volume, cancel, wait_options } => {
            return encrypt(session, volume, *cancel, *wait_options).await;
        }
        Command::Unlock { volumes, key_file } => {
            return unlock(session, volumes, &read_key(key_file).await?).await;
        }
    };
    let instance = session.urn(Kind::Instance, &change.instance)?;
    let wanted = change.volumes.iter().map(|name| session.urn(Kind::BlockStorage, name));
    let wanted = wanted.collect::<Result<Vec<Urn>>>()?;
    let mut view =
        modify(session, &instance, |body| update_data_volumes(body, &instance, &wanted, attach)).await?;
    // Controllers never keep a key, so it can be sent only once the attachment has given the volume a host.
    if let Some(key) = &key {
        for (name, urn) in change.volumes.iter().zip(&wanted) {
            if session.get(urn).await?.status.is_some_and(|status| status["customerKey"] == true) {
                unlock(session, std::slice::from_ref(name), key).await?;
            } else {
                session.screen.note(&format!("{} does not use your key.", full_name(urn)));
            }
        }
    }
    let word = if attach { "attached to" } else { "detached from" };
    let names: Vec<String> = wanted.iter().map(full_name).collect();
    if change.wait_options.no_wait {
        session.screen.note(&format!("{}: being {word} {}.", names.join(", "), full_name(&instance)));
    } else {
        session.screen.if_interrupted("Interrupted; the change continues in the background.");
        let waited = wait::until(session, &instance, Goal::Active, change.wait_options).await;
        let tense = if waited.is_ok() { "" } else { "being " };
        view = match waited {
            Ok(active) => active.unwrap_or(view),
            // The key is the expected next step, not a failure.
            Err(failure) if attach => {
                let awaits_key = |now: &ResourceView| {
                    now.status
                        .as_ref()
                        .is_some_and(|status| wanted.iter().any(|volume| asks_for_key(status, volume)))
                };
                session.client.get(&instance).await.ok().filter(awaits_key).ok_or(failure)?
            }
            Err(failure) => return Err(failure),
        };
        session.screen.note(&format!("{}: {tense}{word} {}.", names.join(", "), full_name(&instance)));
        // A volume that cannot be hot-plugged is attached at the next start.
        if let Some(why) = output::status_message(&view) {
            session.screen.note(&why);
        }
    }
    if session.screen.shows_tables() { Ok(()) } else { output::one(session.screen, Kind::Instance, &view) }
}

async fn encrypt(session: &Session<'_>, name: &str, cancel: bool, wait_options: WaitOptions) -> Result<()> {
    let urn = session.urn(Kind::BlockStorage, name)?;
    let change = |body: &mut Value| {
        body["extensions"][ENCRYPTION] = json!(if cancel { "none" } else { "luks" });
        Ok(())
    };
    let ((), mut view) = modify_if_different(session, &urn, change).await?;
    if !wait_options.no_wait {
        session.screen.if_interrupted("Interrupted; the change continues in the background.");
        view = wait::until(session, &urn, Goal::Active, wait_options).await?.unwrap_or(view);
    }
    let status = view.status.clone().unwrap_or_default();
    let outcome = if status["encrypted"] == true {
        "is encrypted"
    } else if status["encrypting"] != true {
        "is not encrypted"
    } else if status["state"] == "active" {
        "will be encrypted when an instance first uses it"
    } else {
        "is being encrypted"
    };
    session.screen.note(&format!("{} {outcome}.", full_name(&urn)));
    output::for_scripts(session.screen, &view)
}

async fn read_key(key_file: &Path) -> Result<Unlock> {
    let key = Unlock { key: input::text(key_file, 64 << 10).await? };
    // Never send a different secret that was passed by mistake.
    if !key.key.to_uppercase().contains("AGE-SECRET-KEY-1") {
        return Err(Failure::usage(format!(
            "{} contains no age private key (AGE-SECRET-KEY-1...)",
            input::display_name(key_file)
        ))
        .next("To generate one: age-keygen -o key.txt"));
    }
    Ok(key)
}

async fn unlock(session: &Session<'_>, volumes: &[String], key: &Unlock) -> Result<()> {
    let urns =
        volumes.iter().map(|name| session.urn(Kind::BlockStorage, name)).collect::<Result<Vec<_>>>()?;
    crate::plumbing::preflight::check_exist(session, "unlock", &urns).await?;
    for urn in urns {
        session.client.unlock(&urn, key).await.map_err(|error| session.failure("unlock", &urn, &error))?;
        wait_for_unlock(session, &urn).await;
        session.screen.note(&format!("{} is unlocked; pending operations resume.", full_name(&urn)));
    }
    Ok(())
}

/// Waits until the host has confirmed the key. An earlier `start` would report the volume as still locked.
async fn wait_for_unlock(session: &Session<'_>, volume: &Urn) {
    let status =
        async |urn: &Urn| session.client.get(urn).await.ok().and_then(|view| view.status).unwrap_or_default();
    let user = referred(&status(volume).await["attachedTo"], Kind::Instance, volume);
    let confirmed = async {
        for urn in user.iter().chain([volume]) {
            while asks_for_key(&status(urn).await, volume) {
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
    };
    // The key is delivered even if the host does not confirm it in time.
    _ = tokio::time::timeout(Duration::from_secs(10), confirmed).await;
}

/// Returns whether a resource's status asks for the key of `volume`.
fn asks_for_key(status: &Value, volume: &Urn) -> bool {
    let (newest, request) = (&status["conditions"][0], format!("unlock {} ", volume.name()));
    newest["reason"] == "VolumeLocked"
        && newest["message"].as_str().is_some_and(|message| message.contains(&request))
}

/// Adds `wanted` to the data volumes of an instance, or removes them.
fn update_data_volumes(body: &mut Value, instance: &Urn, wanted: &[Urn], attach: bool) -> Result<()> {
    let mut volumes = body["spec"]["dataVolumes"].as_array().cloned().unwrap_or_default();
    let refers_to = |volume: &Value, urn: &Urn| {
        referred(&volume["deviceRef"], Kind::BlockStorage, instance).as_ref() == Some(urn)
    };
    for urn in wanted {
        let is_attached = volumes.iter().any(|volume| refers_to(volume, urn));
        if attach && !is_attached {
            volumes.push(json!({ "deviceRef": reference(urn, instance) }));
        } else if !attach && is_attached {
            volumes.retain(|volume| !refers_to(volume, urn));
        } else if !attach {
            let why = format!("{} is not a data volume of {}", full_name(urn), full_name(instance));
            return Err(Failure::new(Exit::NotFound, why)
                .next(format!("To see its volumes: rempart get instance {} -o yaml", instance.name())));
        }
    }
    body["spec"]["dataVolumes"] = volumes.into();
    Ok(())
}

/// Returns the shortest reference to `urn`, relative to `from`.
fn reference(urn: &Urn, from: &Urn) -> String {
    if *urn == from.sibling(urn.kind(), urn.name()) {
        format!("{}/{}", urn.kind().info().collection, urn.name())
    } else {
        urn.to_string()
    }
}
