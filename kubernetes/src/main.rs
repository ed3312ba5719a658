//! `rempart-kubernetes`: runs one of the drivers.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Parser, Subcommand};
use rempart_daemon::log::LogSettings;
use rempart_kubernetes::{cloud, csi, workspace};

/// Drivers for a Kubernetes cluster that runs on Rempart.
#[derive(Debug, Parser)]
#[command(version)]
struct Arguments {
    #[command(subcommand)]
    driver: Driver,
    #[command(flatten)]
    log: LogSettings,
}

#[derive(Debug, Subcommand)]
enum Driver {
    /// Initialise and remove nodes, and give services their load balancers.
    CloudController {
        #[command(flatten)]
        workspace: workspace::WorkspaceSettings,
    },
    /// Serve the CSI controller service, which creates, attaches, grows and snapshots volumes.
    CsiController {
        /// Unix socket to listen on.
        #[arg(long)]
        socket: PathBuf,
        #[command(flatten)]
        workspace: workspace::WorkspaceSettings,
    },
    /// Serve the CSI node service, which formats and mounts volumes. It needs no Rempart credentials.
    CsiNode {
        /// Unix socket to listen on.
        #[arg(long)]
        socket: PathBuf,
        #[command(flatten)]
        node: csi::NodeSettings,
    },
}

async fn run(driver: Driver) -> anyhow::Result<()> {
    match driver {
        Driver::CloudController { workspace } => cloud::run(workspace.connect()?).await,
        Driver::CsiController { socket, workspace } => {
            csi::serve_controller(&socket, workspace.connect()?).await
        }
        Driver::CsiNode { socket, node } => csi::serve_node(&socket, node).await,
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let Arguments { driver, log } = Arguments::parse();
    rempart_daemon::log::init(&log, "info");
    match run(driver).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            tracing::error!("{error:#}");
            ExitCode::FAILURE
        }
    }
}
