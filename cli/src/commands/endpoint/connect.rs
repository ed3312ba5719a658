//! `rempart endpoint connect`: offers an endpoint on a local port, relayed by the controllers.

use std::net::Ipv4Addr;

use rempart_api::client::Client;
use rempart_api::{Kind, Urn};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use crate::plumbing::argument;
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::kinds::full_name;
use crate::plumbing::session::{Session, referred};
use crate::plumbing::untrusted::sanitise;

/// Arguments of `endpoint connect`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Example: rempart endpoint connect chat --port 8000

Requests still need an API key. They pass through the controllers, which store nothing of them. At most four
connections can be open at once, so this suits one user; give an application a network or a public address.")]
pub(crate) struct Connect {
    /// Name of the endpoint
    #[arg(value_parser = argument::target)]
    name: String,
    /// Local port; 0 chooses a free one
    #[arg(long, default_value_t = 8000)]
    port: u16,
}

pub(super) async fn run(session: &Session<'_>, connect: &Connect) -> Result<()> {
    let urn = session.urn(Kind::ModelEndpoint, &connect.name)?;
    let status = session.get(&urn).await?.status.unwrap_or_default();
    let instance = referred(&status["instanceRef"], Kind::Instance, &urn).ok_or_else(|| {
        Failure::failed(format!("{} has no instance yet", full_name(&urn)))
            .next(format!("To see why: rempart endpoint explain {}", urn.name()))
    })?;
    // This reports a missing permission now, and not to the first client.
    session
        .client
        .gateway_console(&instance)
        .await
        .map_err(|error| session.failure("connect to", &urn, &error))?;
    let unusable = |error| {
        Failure::failed(format!("cannot listen on port {}: {error}", connect.port))
            .next("Choose another one with --port")
    };
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, connect.port)).await.map_err(unusable)?;
    session.screen.print(&format!("http://{}/v1\n", listener.local_addr().map_err(unusable)?))?;
    session
        .screen
        .note(&format!("Use this base URL, and the model name {}. Press Ctrl-C to stop.", urn.name()));
    let mut relays = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => {
                relays.spawn(relay(session.client.clone(), instance.clone(), accepted.map_err(unusable)?.0));
            }
            Some(ended) = relays.join_next() => {
                if let Ok(Err(why)) = ended {
                    session.screen.note(&sanitise(&why));
                }
            }
            _ = tokio::signal::ctrl_c() => return Ok(()),
        }
    }
}

/// Relays one connection until either side closes it.
async fn relay(client: Client, instance: Urn, local: TcpStream) -> std::result::Result<(), String> {
    let opened = async { client.open_console(&client.gateway_console(&instance).await?).await };
    let (mut from_gateway, mut to_gateway) =
        opened.await.map_err(|error| format!("A connection was refused: {error}"))?;
    let (mut from_client, mut to_client) = local.into_split();
    let download = async {
        while let Ok(bytes) = from_gateway.next().await
            && to_client.write_all(&bytes).await.is_ok()
        {}
    };
    let upload = async {
        let mut buffer = vec![0; 16 << 10];
        while let Ok(length @ 1..) = from_client.read(&mut buffer).await
            && to_gateway.send(buffer[..length].to_vec()).await.is_ok()
        {}
        to_gateway.close().await;
    };
    tokio::select! {
        () = download => Ok(()),
        () = upload => Ok(()),
    }
}
