//! Flags of the backup commands: `backup-key`, `backup`, `recover`, `restore`, `volume-key`.

use std::path::PathBuf;

use clap::Args;
use uuid::Uuid;

use super::ServerOptions;

/// See [`Command::BackupKey`](super::Command::BackupKey).
#[derive(Debug, Args)]
pub struct BackupKey {
    /// File to write the private key to; must not exist. Store it away from the controllers.
    #[arg(long)]
    pub to: PathBuf,
}

/// See [`Command::VolumeKey`](super::Command::VolumeKey).
#[derive(Debug, Args)]
pub struct VolumeKey {
    /// File that contains the cluster's root key: root.key, or the output of `root-key export`.
    #[arg(long)]
    pub root_key: PathBuf,
    /// Uid of the workspace, under which its backups are stored.
    #[arg(long, value_name = "UID")]
    pub workspace: Uuid,
}

/// See [`Command::BackupArgs`](super::Command::Backup).
#[derive(Debug, Args)]
pub struct BackupArgs {
    /// Directory that holds the controller's identity.
    #[arg(long, env = "REMPART_CLUSTER_DIR")]
    pub cluster_dir: PathBuf,
    /// Directory of the controller's Raft log and, without --database-url, its database.
    #[arg(long, env = "REMPART_DATA_DIR")]
    pub data_dir: PathBuf,
    /// The controller's external Postgres database, if it uses one: postgres://USER:PASSWORD@HOST:PORT/DATABASE.
    #[arg(long, env = "REMPART_DATABASE_URL", hide_env_values = true)]
    pub database_url: Option<String>,
    /// Unprivileged user that runs the private Postgres when this command runs as root.
    #[arg(long, env = "REMPART_POSTGRES_USER", default_value = "postgres")]
    pub postgres_user: String,
    /// Back up the database only, because the Raft log is corrupt. The most recent changes are lost.
    #[arg(long)]
    pub without_log: bool,
    /// Public key (age1...) to encrypt the backup to. Can be repeated; any of the matching private keys decrypts it.
    #[arg(long, required = true)]
    pub recipient: Vec<String>,
    /// File to write the backup to; must not exist.
    #[arg(long)]
    pub to: PathBuf,
}

/// See [`Command::Recover`](super::Command::Recover).
#[derive(Debug, Args)]
pub struct RecoverArgs {
    /// The recovery kit, from `setup` or `rempart cluster recovery-kit`.
    #[arg(long, value_name = "FILE")]
    pub kit: PathBuf,
    /// Time of the backup to use, or the start of that time, such as 2027-01-31. Defaults to the newest backup.
    #[arg(long)]
    pub time: Option<String>,
    /// New incarnation of the cluster. Required only if hosts have connected to an earlier recovery that did not resume.
    #[arg(long)]
    pub incarnation: Option<u64>,
    /// Options of this server.
    #[command(flatten)]
    pub server: ServerOptions,
}

/// See [`Command::RestoreArgs`](super::Command::Restore).
#[derive(Debug, Args)]
pub struct RestoreArgs {
    /// The recovery kit. The backup, the keys and the image files are then read from its backup targets.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["backup", "identity", "root_key"])]
    pub kit: Option<PathBuf>,
    /// With --kit: time of the backup to use, or the start of that time, such as 2027-01-31. Defaults to the newest backup.
    #[arg(long, conflicts_with = "backup")]
    pub time: Option<String>,
    /// Backup file written by `rempart cluster backup`.
    #[arg(long, required_unless_present = "kit")]
    pub backup: Option<PathBuf>,
    /// File that contains the private key (AGE-SECRET-KEY-1...) that decrypts the backup.
    #[arg(long, required_unless_present = "kit")]
    pub identity: Option<PathBuf>,
    /// File that contains the cluster's root key: root.key, or the output of `root-key export`.
    #[arg(long, required_unless_present = "kit")]
    pub root_key: Option<PathBuf>,
    /// Directory to write this controller's identity to; created if missing.
    #[arg(long, env = "REMPART_CLUSTER_DIR")]
    pub cluster_dir: PathBuf,
    /// Directory for the controller's Raft log and, without --database-url, its database.
    #[arg(long, env = "REMPART_DATA_DIR")]
    pub data_dir: PathBuf,
    /// ID of the controller on this server; must be higher than any ID that the cluster ever used. Defaults to the highest in the
    /// backup plus 100.
    #[arg(long, env = "REMPART_REPLICA_ID")]
    pub replica_id: Option<u64>,
    /// Address on which the controller will listen for its peers: HOST:PORT.
    #[arg(long)]
    pub address: String,
    /// New incarnation of the cluster; must be higher than any it ever had. Defaults to the backup's incarnation plus one. Required
    /// when a backup is restored more than once.
    #[arg(long)]
    pub incarnation: Option<u64>,
    /// Empty external Postgres database to use instead of the private one: postgres://USER:PASSWORD@HOST:PORT/DATABASE.
    #[arg(long, env = "REMPART_DATABASE_URL", hide_env_values = true)]
    pub database_url: Option<String>,
    /// Unprivileged user that runs the private Postgres when this command runs as root.
    #[arg(long, env = "REMPART_POSTGRES_USER", default_value = "postgres")]
    pub postgres_user: String,
    /// Only verify that the backup can be restored; write nothing.
    #[arg(long)]
    pub check: bool,
}
