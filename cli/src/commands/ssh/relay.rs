//! A connection to a guest's SSH server through the controllers, for guests without a public address.
//!
//! `ssh` runs this program as its `ProxyCommand`, and reaches the guest through its standard input and output. The controllers relay
//! bytes that only `ssh` and the guest can decrypt.

use std::time::{Duration, Instant};

use rempart_api::Urn;
use rempart_api::console::{CloseCode, ConsoleEnd, ConsoleKind};

use crate::commands::console::{InputEvent, spawn_stdin_reader, write_stdout};
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::kinds::full_name;
use crate::plumbing::session::Session;

/// Timeout for the SSH server of a running guest to respond.
const BOOT_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the `ProxyCommand` option that routes `ssh` through this relay.
pub(super) fn proxy_command(session: &Session<'_>, instance: &Urn) -> Result<String> {
    let program = std::env::current_exe()
        .map_err(|error| Failure::failed(format!("cannot find the path of this executable: {error}")))?;
    // The command runs in a shell, and ssh expands % tokens. Names need no quoting.
    let program = program.display().to_string().replace('\'', "'\\''").replace('%', "%%");
    let context = session.settings.context.as_ref().map(|name| format!(" --context {name}"));
    Ok(format!("ProxyCommand='{program}'{} ssh --proxy {instance}", context.unwrap_or_default()))
}

/// Relays bytes until either side closes.
pub(super) async fn run(session: &Session<'_>, instance: &Urn) -> Result<()> {
    let boots_until = Instant::now() + BOOT_TIMEOUT;
    let work = session.screen.progress(&full_name(instance));
    let opened = loop {
        let opened = async {
            let access = session.client.console(instance, ConsoleKind::Ssh).await?;
            session.client.open_console(&access).await
        };
        match opened.await {
            // The host returns 503 for a guest that does not respond.
            Err(error) if error.status() == Some(503) && Instant::now() < boots_until => {
                work.set_status("waiting for its SSH server");
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
            opened => break opened,
        }
    };
    drop(work);
    let (mut reader, mut writer) =
        opened.map_err(|error| session.failure("connect to the SSH server of", instance, &error))?;
    let mut input = spawn_stdin_reader(false);
    loop {
        tokio::select! {
            received = reader.next() => match received {
                Ok(bytes) => write_stdout(&bytes)?,
                Err(ConsoleEnd::Closed { code, .. }) if code == CloseCode::Normal.number() => return Ok(()),
                Err(end) => return Err(Failure::failed(format!("the connection was closed: {end}"))),
            },
            sent = input.recv() => match sent {
                // The reader reports the cause of a send failure.
                Some(InputEvent::Bytes(bytes)) => { let _ = writer.send(bytes).await; }
                Some(InputEvent::Escape) | None => {
                    writer.close().await;
                    return Ok(());
                }
            },
        }
    }
}
