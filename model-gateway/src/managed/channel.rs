//! The channel to the host, on standard input and output. It speaks the protocol of QEMU's guest agent, so libvirt can call it.
//!
//! Only two commands exist. In particular, the host cannot read files or run programs through it.

use std::collections::BTreeMap;
use std::io::{self, BufRead as _, Write as _};
use std::time::Duration;

use serde::Serialize;
use serde_json::{Value, json};
use tokio::sync::{mpsc, oneshot};

/// The pause after the end of input. A virtio port reports that while the host is disconnected, such as during a restart of libvirtd.
const RECONNECT_INTERVAL: Duration = Duration::from_millis(200);

/// The state of the gateway, as the host reports it.
#[derive(Serialize)]
pub(super) struct Status {
    state: &'static str,
    message: String,
    /// The prompt and completion tokens of each current key.
    pub(super) tokens: BTreeMap<String, [u64; 2]>,
}

impl Status {
    pub(super) fn ready() -> Self {
        Self { state: "ready", message: String::new(), tokens: BTreeMap::new() }
    }

    pub(super) fn starting(message: &str) -> Self {
        Self { state: "starting", message: message.to_owned(), ..Self::ready() }
    }

    pub(super) fn failed(message: String) -> Self {
        Self { state: "failed", message, ..Self::ready() }
    }
}

/// A configuration, and the sender of its answer.
type Request = (String, oneshot::Sender<Status>);

/// Starts the thread that serves the channel, and returns the configurations that it receives.
pub(super) fn open() -> io::Result<mpsc::Receiver<Request>> {
    let (requests, received) = mpsc::channel(1);
    let serve = move || {
        loop {
            let mut line = Vec::new();
            if io::stdin().lock().read_until(b'\n', &mut line).unwrap_or(0) == 0 {
                std::thread::sleep(RECONNECT_INTERVAL);
            }
            // A migration or a reconnection can cut a command off. The host repeats it, and also a command whose answer is lost.
            if let Some(response) =
                serde_json::from_slice(&line).ok().and_then(|command| answer(&command, &requests))
            {
                let _ = io::stdout().write_all(format!("{response}\n").as_bytes());
            }
        }
    };
    std::thread::Builder::new().name("channel".to_owned()).spawn(serve)?;
    Ok(received)
}

fn answer(command: &Value, requests: &mpsc::Sender<Request>) -> Option<Value> {
    let arguments = &command["arguments"];
    Some(match command["execute"].as_str()? {
        "guest-sync" => json!({ "return": arguments["id"] }),
        "rempart-configure" => {
            let (reply, status) = oneshot::channel();
            requests.blocking_send((arguments["document"].as_str()?.to_owned(), reply)).ok()?;
            json!({ "return": status.blocking_recv().ok()? })
        }
        _ => {
            json!({ "error": { "class": "CommandNotFound", "desc": "a model endpoint has no guest agent" } })
        }
    })
}
