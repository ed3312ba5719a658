//! The socket `root.sock`, through which a controller with a wrapped root key and the commands on its server pass that key.
//!
//! Each side sends the key if it has it, and then closes its half. Only root and the service's account can enter the cluster
//! directory, and both could have the key unwrapped themselves.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{UnixListener, UnixStream};
use tokio::time::timeout;

use super::RootKey;
use crate::pki::ClusterDir;

const SOCKET: &str = "root.sock";
const TIMEOUT: Duration = Duration::from_secs(5);
const MAX_MESSAGE_BYTES: u64 = 100;

/// Offers `own` to this server's controller, and returns the key that the controller has afterwards.
pub(super) async fn exchange(dir: &ClusterDir, own: Option<&RootKey>) -> io::Result<Option<RootKey>> {
    let exchange = async {
        let mut stream = UnixStream::connect(dir.file(SOCKET)).await?;
        send(&mut stream, own).await?;
        receive(&mut stream).await
    };
    timeout(TIMEOUT, exchange).await?
}

/// Answers one command after the other, and calls `on_key` after each that finds or leaves the key in `dir`. Returns only on failure.
pub(super) async fn serve(dir: &ClusterDir, on_key: impl Fn()) -> io::Result<()> {
    let path = dir.file(SOCKET);
    // A controller that is started twice by mistake must not take the socket of the first.
    if UnixStream::connect(&path).await.is_err() {
        _ = fs::remove_file(&path);
    }
    let listener = UnixListener::bind(&path)?;
    fs::set_permissions(&path, Permissions::from_mode(0o600))?;
    let owner = rustix::process::geteuid().as_raw();
    loop {
        let (mut stream, _) = listener.accept().await?;
        if !stream.peer_cred().is_ok_and(|peer| [0, owner].contains(&peer.uid())) {
            continue;
        }
        let answer = async {
            if let Some(root) = receive(&mut stream).await? {
                _ = dir.keep_root_key(root);
            }
            send(&mut stream, dir.root.get()).await
        };
        // The command reports a failed exchange.
        _ = timeout(TIMEOUT, answer).await;
        if dir.root.get().is_some() {
            on_key();
        }
    }
}

async fn send(stream: &mut UnixStream, root: Option<&RootKey>) -> io::Result<()> {
    stream.write_all(root.map(RootKey::to_text).unwrap_or_default().as_bytes()).await?;
    stream.shutdown().await
}

async fn receive(stream: &mut UnixStream) -> io::Result<Option<RootKey>> {
    let mut text = Vec::new();
    stream.take(MAX_MESSAGE_BYTES).read_to_end(&mut text).await?;
    Ok(RootKey::parse(&text).ok())
}
