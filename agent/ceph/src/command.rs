//! The subcommands of `rempart-agent ceph`.

use std::path::Path;

use crate::{CephError, ConnectArguments, GatewayArguments, SetupArguments, connect, setup};

/// A subcommand of `rempart-agent ceph`.
#[derive(Debug, clap::Subcommand)]
pub enum CephCommand {
    /// Connect this host to a pool of an existing Ceph cluster. Run it on every host, with the same NAME.
    Connect(ConnectArguments),
    /// Create a three-way replicated Ceph cluster on this server, or join one, and connect its pool. Repeat it to add disks.
    Setup(SetupArguments),
    /// Print the token with which other servers join this Ceph cluster. It contains the administrator's key.
    Token,
    /// Add an S3 gateway with TLS to this server of the Ceph cluster, and print its definition for `rempart apply -f -`.
    Gateway(GatewayArguments),
}

/// Runs a command for the host `host_name`, and returns the text for standard output.
pub fn run(command: CephCommand, data_dir: &Path, host_name: &str) -> Result<String, CephError> {
    match command {
        CephCommand::Connect(arguments) => {
            let pool = connect(&arguments, data_dir, host_name)?;
            Ok(format!(
                "Storage pool {} is connected to Ceph pool {} as client.{}. The agent needs no restart.",
                arguments.name, pool.pool, pool.user
            ))
        }
        CephCommand::Setup(arguments) => setup::run(&arguments, data_dir, host_name),
        CephCommand::Token => setup::join_token(),
        CephCommand::Gateway(arguments) => setup::gateway::run(&arguments, host_name),
    }
}
