//! The CSI driver: its gRPC servers, and the service that describes it.
//!
//! The controller service has the credentials and calls Rempart. The node service runs on every node, and learns all that it needs
//! from the [`attachment::Disk`] that Kubernetes passes on. Neither keeps any state, so either may be killed at any point.

mod attachment;
mod controller;
mod node;
mod request;

/// The messages and services of the protocol.
#[allow(clippy::all, missing_docs)]
pub mod wire {
    tonic::include_proto!("csi.v1");
}

use std::path::Path;

use anyhow::Context as _;
use tokio::net::UnixListener;
use tokio_stream::wrappers::UnixListenerStream;
use tonic::transport::Server;
use tonic::transport::server::Router;
use tonic::{Request, Response, Status};

pub use self::node::NodeSettings;
use self::wire::identity_server::{Identity, IdentityServer};
use self::wire::{
    Capabilities, Code, Empty, PluginCapabilities, PluginInfo, capabilities, plugin_capabilities,
};
use crate::workspace::Workspace;

/// The driver's name. Every persistent volume stores it, so it never changes.
const DRIVER: &str = "block.csi.rempart";

/// The result of a gRPC method.
type Reply<T> = Result<Response<T>, Status>;

/// Serves the controller service until SIGTERM.
///
/// # Errors
/// If the socket cannot be bound.
pub async fn serve_controller(socket: &Path, workspace: Workspace) -> anyhow::Result<()> {
    let service =
        wire::controller_server::ControllerServer::new(controller::ControllerService::new(workspace));
    serve(socket, Server::builder().add_service(service)).await
}

/// Serves the node service until SIGTERM.
///
/// # Errors
/// If the socket cannot be bound.
pub async fn serve_node(socket: &Path, settings: NodeSettings) -> anyhow::Result<()> {
    let service = wire::node_server::NodeServer::new(node::NodeService::new(settings));
    serve(socket, Server::builder().add_service(service)).await
}

async fn serve(socket: &Path, router: Router) -> anyhow::Result<()> {
    let shutdown = rempart_daemon::signals::listen()?;
    // A killed driver leaves its socket behind. If it cannot be removed, binding reports that.
    let _ = std::fs::remove_file(socket);
    let listener =
        UnixListener::bind(socket).with_context(|| format!("cannot listen on {}", socket.display()))?;
    tracing::info!(socket = %socket.display(), version = env!("CARGO_PKG_VERSION"), "serving");
    let serving = router
        .add_service(IdentityServer::new(IdentityService))
        .serve_with_incoming(UnixListenerStream::new(listener));
    // The sidecars never close their connections, so do not wait for them. The runtime lets the node's operations finish.
    tokio::select! {
        ended = serving => Ok(ended?),
        () = shutdown.to_end() => Ok(()),
    }
}

/// Runs a call that changes something, and logs its result.
async fn logged<T>(call: &str, id: &str, work: impl Future<Output = Result<T, Status>>) -> Reply<T> {
    let result = work.await;
    match &result {
        Ok(_) => tracing::info!(call, id, "succeeded"),
        Err(status) => tracing::warn!(call, id, code = ?status.code(), "{}", status.message()),
    }
    result.map(Response::new)
}

fn capabilities(numbers: &[i32]) -> Reply<Capabilities> {
    let entries = numbers.iter().map(|&number| capabilities::Entry { call: Some(Code { number }) });
    Ok(Response::new(Capabilities { entries: entries.collect() }))
}

struct IdentityService;

#[tonic::async_trait]
impl Identity for IdentityService {
    async fn get_plugin_info(&self, _: Request<Empty>) -> Reply<PluginInfo> {
        Ok(Response::new(PluginInfo {
            name: DRIVER.to_owned(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
        }))
    }

    async fn get_plugin_capabilities(&self, _: Request<Empty>) -> Reply<PluginCapabilities> {
        const CONTROLLER_SERVICE: Code = Code { number: 1 };
        const TOPOLOGY: Code = Code { number: 2 };
        const ONLINE: Code = Code { number: 1 };
        let entry = |service, expansion| plugin_capabilities::Entry { service, expansion };
        let entries = vec![
            entry(Some(CONTROLLER_SERVICE), None),
            entry(Some(TOPOLOGY), None),
            entry(None, Some(ONLINE)),
        ];
        Ok(Response::new(PluginCapabilities { entries }))
    }

    /// Does not depend on Rempart's API, because restarting the driver would not end an outage.
    async fn probe(&self, _: Request<Empty>) -> Reply<Empty> {
        Ok(Response::new(Empty {}))
    }
}
