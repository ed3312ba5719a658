//! `rempart-restore`: lists, verifies and restores backups of volumes with only the private key, without a cluster.

mod arguments;
mod domain;

use std::io::Write as _;
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::Path;
use std::process::ExitCode;

use clap::Parser as _;
use rempart_backup_repository::index::Index;
use rempart_backup_repository::key::Identity;
use rempart_backup_repository::restore::{ListedBackup, Listing, backups};
use rempart_backup_repository::{Archive, DiskImageWriter, Format, RepositoryError, Store};

use arguments::{Arguments, Command, LocationArgs};

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let outcome =
        runtime.map_err(|error| error.to_string()).and_then(|runtime| runtime.block_on(run(&arguments)));
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // Print a one-line message for the user.
            let _ = writeln!(std::io::stderr(), "rempart-restore: {error}");
            ExitCode::FAILURE
        }
    }
}

async fn run(arguments: &Arguments) -> Result<(), String> {
    let to_message = |error: RepositoryError| error.to_string();
    let (Command::List { location: at }
    | Command::Verify { location: at, .. }
    | Command::Restore { location: at, .. }) = &arguments.command;
    let store = Store::open(&at.parse()?).map_err(|error| error.to_string())?;
    let Listing { backups: all, damaged } = backups(&store).await.map_err(to_message)?;
    for error in &damaged {
        let _ = writeln!(std::io::stderr(), "rempart-restore: warning: {error}; skipping that backup");
    }
    match &arguments.command {
        Command::List { location: at } => list(&all, at),
        Command::Verify { selector, .. } => {
            let chosen: Vec<_> = all.iter().filter(|backup| selector.matches(&backup.head)).collect();
            if chosen.is_empty() {
                return Err(selector.not_found());
            }
            let keys = selector.keys()?;
            let (mut broken, mut of_others) = (damaged.len(), 0);
            for backup in &chosen {
                let outcome = async {
                    let (archive, index) = open(&store, backup, &keys).await?;
                    archive.verify(&index).await
                };
                let outcome = match outcome.await {
                    Ok(()) => "good".to_owned(),
                    Err(RepositoryError::OtherKey(_)) => {
                        of_others += 1;
                        "not verified: it belongs to another key".to_owned()
                    }
                    Err(error) => {
                        broken += 1;
                        format!("BROKEN: {error}")
                    }
                };
                print_line(&format!("{}  {}  {outcome}", backup.head.volume, backup.head.time()))?;
            }
            match broken {
                0 if of_others == chosen.len() => Err("none of the backups belongs to this key".to_owned()),
                0 => Ok(()),
                _ => Err(format!("{broken} backups cannot be restored")),
            }
        }
        Command::Restore { selector, output, format, uefi_variables, tpm_state, .. } => {
            let newest = selector.newest(&all)?;
            let (keys, format) = (selector.keys()?, (*format).into());
            let (archive, index) = open(&store, newest, &keys).await.map_err(to_message)?;
            let Some(instance) = index.head.machine.as_ref().filter(|_| selector.instance.is_some()) else {
                if let Some(file) = uefi_variables {
                    write_variables(&archive, &index, file).await?;
                }
                if let Some(file) = tpm_state {
                    write_tpm_state(&archive, &index, file)?;
                }
                return write(&archive, &index, output, format).await;
            };
            // Open all backups before writing anything.
            let mut disks = Vec::new();
            for volume in &instance.volumes {
                let found = all.iter().find(|found| found.head.volume == *volume && found.id == newest.id);
                let found = found.ok_or_else(|| {
                    format!(
                        "the backup of {} does not include volume {volume}; choose an earlier one with --time",
                        index.head.time()
                    )
                })?;
                disks.push(open(&store, found, &keys).await.map_err(to_message)?);
            }
            let at = |error: std::io::Error| format!("{}: {error}", output.display());
            std::fs::DirBuilder::new().mode(0o700).create(output).map_err(at)?;
            for (archive, index) in &disks {
                write(archive, index, &output.join(domain::disk_file(index.head.volume, format)), format)
                    .await?;
            }
            if index.head.tpm_state.is_some() {
                write_tpm_state(&archive, &index, &output.join(domain::TPM_FILE))?;
            }
            if index.head.has_uefi_variables {
                write_variables(&archive, &index, &output.join(domain::VARIABLES_FILE)).await?;
            }
            let definition = output.join("domain.xml");
            std::fs::write(
                &definition,
                domain::document(instance, &std::path::absolute(output).map_err(at)?, format, &index.head)
                    .map_err(at)?,
            )
            .map_err(at)?;
            print_line(&format!("To run it on Rempart: rempart import {}", definition.display()))
        }
    }
}

fn list(all: &[ListedBackup], at: &LocationArgs) -> Result<(), String> {
    // Anyone with access to the store can write a name, so it is escaped for the terminal.
    let name = |ListedBackup { head, .. }: &ListedBackup| {
        let instance =
            head.machine.as_ref().map(|machine| format!(" (instance {})", machine.name.escape_debug()));
        format!("{}{}", head.name.escape_debug(), instance.unwrap_or_default())
    };
    let width = all.iter().map(|backup| name(backup).chars().count().min(200)).max().unwrap_or(0);
    print_line(&format!("{:<36}  {:<24}  {:<8}  {:<width$}  WORKSPACE", "VOLUME", "TAKEN", "SIZE", "NAME"))?;
    for backup in all {
        let size = format!("{} MiB", backup.head.size_bytes >> 20);
        let workspace = at.workspace_of(backup).map_or_else(|| "-".to_owned(), |uid| uid.to_string());
        let (volume, time) = (backup.head.volume, backup.head.time());
        print_line(&format!("{volume}  {time}  {size:<8}  {:<width$}  {workspace}", name(backup)))?;
    }
    Ok(())
}

/// Opens a backup with the one of `keys` that it belongs to.
async fn open(
    store: &Store,
    backup: &ListedBackup,
    keys: &[Identity],
) -> Result<(Archive, Index), RepositoryError> {
    let mut opened = Err(RepositoryError::Failed("no key specified"));
    for key in keys {
        let attempt = async {
            let archive = Archive::open(store.subtree(&backup.repository), backup.head.volume, key).await?;
            let index = archive.repository().index(&backup.id).await?;
            Ok((archive, index.ok_or(RepositoryError::Failed("the backup no longer exists"))?))
        };
        opened = attempt.await;
        if !matches!(opened, Err(RepositoryError::OtherKey(_))) {
            break;
        }
    }
    opened
}

async fn write(archive: &Archive, index: &Index, output: &Path, format: Format) -> Result<(), String> {
    let mut image =
        DiskImageWriter::create(output, format, index.head.size_bytes).map_err(|error| error.to_string())?;
    archive.restore(index, &mut image).await.map_err(|error| error.to_string())?;
    image.finish().map_err(|error| format!("{}: {error}", output.display()))?;
    print_line(&format!("{}: volume {} as of {}", output.display(), index.head.volume, index.head.time()))
}

/// Writes the UEFI variable store of a backup to a new file.
async fn write_variables(archive: &Archive, index: &Index, output: &Path) -> Result<(), String> {
    let (volume, time) = (index.head.volume, index.head.time());
    let store = archive.uefi_variables(index).await.map_err(|error| error.to_string())?;
    let store = store.ok_or_else(|| {
        format!("the backup of volume {volume} as of {time} has no UEFI variables; omit --uefi-variables")
    })?;
    write_private(output, &store)?;
    print_line(&format!("{}: UEFI variables as of {time}", output.display()))
}

/// Writes the TPM state of a backup to a new file, in swtpm's format.
fn write_tpm_state(archive: &Archive, index: &Index, output: &Path) -> Result<(), String> {
    let (volume, time) = (index.head.volume, index.head.time());
    let state = archive.tpm_state(index).map_err(|error| error.to_string())?;
    let state = state.ok_or_else(|| {
        format!("the backup of volume {volume} as of {time} has no TPM state; omit --tpm-state")
    })?;
    write_private(output, &state)?;
    print_line(&format!("{}: TPM state as of {time}", output.display()))
}

fn write_private(output: &Path, content: &[u8]) -> Result<(), String> {
    let file = std::fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(output);
    file.and_then(|mut file| file.write_all(content).and_then(|()| file.sync_all()))
        .map_err(|error| format!("{}: {error}", output.display()))
}

fn print_line(line: &str) -> Result<(), String> {
    writeln!(std::io::stdout(), "{line}").map_err(|error| format!("writing to standard output: {error}"))
}
