//! Command-line arguments of `rempart-restore`.

use std::fs;
use std::path::PathBuf;

use clap::{Args, Parser, Subcommand, ValueEnum};
use rempart_backup_repository::Format;
use rempart_backup_repository::index::IndexHeader;
use rempart_backup_repository::key::{self, Identity};
use rempart_backup_repository::location::{Credentials, Location};
use rempart_backup_repository::restore::ListedBackup;
use uuid::Uuid;

/// Restores volumes from backups using only the private key; no cluster is required.
#[derive(Debug, Parser)]
#[command(
    name = "rempart-restore",
    version,
    after_help = "\
Examples: rempart-restore list /mnt/backups
          rempart-restore list s3://backups/site-1 --endpoint https://s3.example.com --credentials-file s3.ini
          rempart-restore verify /mnt/backups --key-file key.txt
          rempart-restore restore /mnt/backups --key-file key.txt --volume 0193a1b2 --output disk.qcow2
          rempart-restore restore /mnt/backups --key-file key.txt --instance db-1 --output db-1"
)]
pub(crate) struct Arguments {
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// Location of the backups.
#[derive(Debug, Args)]
pub(crate) struct LocationArgs {
    /// Directory, or s3://BUCKET/PREFIX
    place: String,
    /// S3 endpoint URL; defaults to AWS
    #[arg(long)]
    endpoint: Option<String>,
    /// Region of the bucket
    #[arg(long)]
    region: Option<String>,
    /// File with a bucket's credentials: the lines aws_access_key_id = … and aws_secret_access_key = …
    #[arg(long)]
    credentials_file: Option<PathBuf>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// List the backups; requires no key
    List {
        #[command(flatten)]
        location: LocationArgs,
    },
    /// Decrypt and check every chunk of the backups, without writing anything
    Verify {
        #[command(flatten)]
        location: LocationArgs,
        #[command(flatten)]
        selector: BackupSelector,
    },
    /// Restore a volume or a whole instance from its latest backup
    Restore {
        #[command(flatten)]
        location: LocationArgs,
        #[command(flatten)]
        selector: BackupSelector,
        /// File to write, or directory for an instance; existing files are not overwritten
        #[arg(long)]
        output: PathBuf,
        /// Disk image format
        #[arg(long, value_enum, default_value = "qcow2")]
        format: FormatName,
        /// File to write a boot volume's UEFI variables to; an instance's are always written to its directory
        #[arg(long, value_name = "FILE", conflicts_with = "instance")]
        uefi_variables: Option<PathBuf>,
        /// File to write a boot volume's TPM state to; an instance's is always written to its directory
        #[arg(long, value_name = "FILE", conflicts_with = "instance")]
        tpm_state: Option<PathBuf>,
    },
}

/// Selection of backups.
#[derive(Debug, Args)]
pub(crate) struct BackupSelector {
    /// File with the private keys (AGE-SECRET-KEY-1…), one per line
    #[arg(long)]
    key_file: PathBuf,
    /// Select a volume by uid, uid prefix or name; defaults to all volumes
    #[arg(long)]
    volume: Option<String>,
    /// Select an instance by name, with all its volumes
    #[arg(long)]
    pub(crate) instance: Option<String>,
    /// Select a backup by its time as shown by `list`, or by a prefix of it
    #[arg(long)]
    time: Option<String>,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
pub(crate) enum FormatName {
    /// QEMU disk image
    Qcow2,
    /// Raw disk image
    Raw,
}

impl From<FormatName> for Format {
    fn from(name: FormatName) -> Self {
        match name {
            FormatName::Qcow2 => Format::Qcow2,
            FormatName::Raw => Format::Raw,
        }
    }
}

impl LocationArgs {
    /// Returns the workspace of a backup, even if the location is the directory of that workspace or of the volume.
    pub(crate) fn workspace_of(&self, backup: &ListedBackup) -> Option<Uuid> {
        let path = format!("{}/{}", self.place, backup.repository);
        path.rsplit('/').filter(|part| !part.is_empty()).nth(1)?.parse().ok()
    }

    pub(crate) fn parse(&self) -> Result<Location, String> {
        let credentials = match &self.credentials_file {
            Some(path) => Some(read(path)?).map(|text| Credentials::parse(&text)).transpose(),
            None => Ok(None),
        };
        // A relative path is relative to the working directory.
        let location = if self.place.contains("://") {
            self.place.clone()
        } else {
            let path =
                std::path::absolute(&self.place).map_err(|error| format!("{}: {error}", self.place))?;
            path.display().to_string()
        };
        credentials
            .and_then(|credentials| {
                Location::parse(&location, self.endpoint.as_deref(), self.region.as_deref(), credentials)
            })
            .map_err(|error| error.to_string())
    }
}

impl BackupSelector {
    pub(crate) fn matches(&self, head: &IndexHeader) -> bool {
        let uid = head.volume.hyphenated().to_string();
        let name = head.name.rsplit('/').next().unwrap_or_default();
        let matches_volume =
            |volume: &String| uid.starts_with(volume.as_str()) || head.name == *volume || name == volume;
        self.volume.as_ref().is_none_or(matches_volume)
            && self
                .instance
                .as_ref()
                .is_none_or(|name| head.machine.as_ref().is_some_and(|instance| instance.name == *name))
            && self.time.as_ref().is_none_or(|time| head.time().starts_with(time.as_str()))
    }

    pub(crate) fn keys(&self) -> Result<Vec<Identity>, String> {
        key::identities(read(&self.key_file)?.trim_start_matches('\u{feff}'))
            .map_err(|error| format!("{}: {error}", self.key_file.display()))
    }

    /// Returns the latest selected backup. Fails if the selection spans several volumes.
    pub(crate) fn newest<'a>(&self, all: &'a [ListedBackup]) -> Result<&'a ListedBackup, String> {
        // An instance is identified by its boot volume.
        let counts = |head: &IndexHeader| {
            self.instance.is_none()
                || head
                    .machine
                    .as_ref()
                    .is_some_and(|instance| instance.volumes.first() == Some(&head.volume))
        };
        let chosen: Vec<&ListedBackup> =
            all.iter().filter(|backup| self.matches(&backup.head) && counts(&backup.head)).collect();
        let newest = chosen
            .iter()
            .max_by_key(|backup| (backup.head.taken_unix_ms, &backup.id))
            .ok_or_else(|| self.not_found())?;
        if chosen.iter().any(|backup| backup.head.volume != newest.head.volume) {
            return Err("several volumes match; select one with --volume and its uid".to_owned());
        }
        Ok(newest)
    }

    pub(crate) fn not_found(&self) -> String {
        "backup not found; run `list` to see the available backups".to_owned()
    }
}

fn read(path: &PathBuf) -> Result<String, String> {
    fs::read_to_string(path).map_err(|error| format!("{}: {error}", path.display()))
}
