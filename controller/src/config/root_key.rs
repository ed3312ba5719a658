//! Flags of `root-key`, and those with which other commands choose the root key's protection.

use std::path::PathBuf;

use clap::{Args, Subcommand};

/// The protection of the root key on this server.
#[derive(Debug, Clone, Args)]
pub struct ProtectionOptions {
    /// TOML file that describes a key service to wrap the root key with: OpenBao, Vault or a PKCS#11 token. See
    /// operating/root-key.md.
    #[arg(long, value_name = "FILE")]
    pub key_service: Option<PathBuf>,
    /// Do not use this server's TPM.
    #[arg(long)]
    pub no_tpm: bool,
}

/// See [`Command::RootKey`](super::Command::RootKey).
#[derive(Debug, Args)]
pub struct RootKeyArgs {
    /// The action.
    #[command(subcommand)]
    pub action: RootKeyAction,
    /// Directory that holds this controller's identity; defaults to the one set in /etc/rempart/controller.toml.
    #[arg(long, env = "REMPART_CLUSTER_DIR", global = true)]
    pub cluster_dir: Option<PathBuf>,
}

/// The subcommands of `root-key`.
#[derive(Debug, Subcommand)]
pub enum RootKeyAction {
    /// Show how the root key is protected, and test that this controller could start now.
    Status,
    /// Wrap or rewrap the root key with this server's TPM and the key service. The controller can keep running.
    Wrap {
        /// The recovery kit. Required while the key is in clear text, or cannot be unwrapped.
        #[arg(long, value_name = "FILE")]
        kit: Option<PathBuf>,
        /// The new protection. The present key service stays unless another is named.
        #[command(flatten)]
        protection: ProtectionOptions,
        /// Stop using the key service.
        #[arg(long, conflicts_with = "key_service")]
        no_key_service: bool,
    },
    /// Start a controller that is waiting for its TPM or key service, with the recovery kit. Nothing is written.
    Unlock {
        /// The recovery kit; /dev/stdin keeps it off this server's disk.
        #[arg(long, value_name = "FILE")]
        kit: PathBuf,
    },
    /// Print the root key in clear text, for `restore --root-key` and `volume-key`.
    Export {
        /// The recovery kit, if the key cannot be unwrapped.
        #[arg(long, value_name = "FILE")]
        kit: Option<PathBuf>,
    },
}
