//! Multiplexes a guest's serial port among its viewers.
//!
//! QEMU exposes a Unix socket that accepts one client. The agent holds it while there is a viewer: guest output goes into a [`RingBuffer`]
//! that all viewers read, and input from any viewer goes to the guest. A new viewer gets a replay of recent output. Without a client
//! QEMU discards the socket's output; the log still has it.
//!
//! Invariants: guest output is read as fast as it arrives, however slow a viewer is (an unread serial port would stall the guest);
//! memory per watched guest is the ring and one chunk. Input waits until the guest accepts it. Out of scope: arbitrating input
//! between viewers.

use super::ring::RingBuffer;
use crate::layout::DataDir;
use crate::serial_log;
use parking_lot::Mutex;
use rempart_proto::console::CHUNK_BYTES;
use std::collections::HashMap;
use std::io;
use std::sync::{Arc, Weak};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;
use tokio::net::unix::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::{Mutex as AsyncMutex, mpsc, watch};
use tokio::task::JoinSet;
use uuid::Uuid;

#[cfg(test)]
mod tests;

/// Maximum lag of a viewer before it misses output, in bytes.
const RING_BYTES: usize = 256 * 1024;
/// Bytes of earlier output replayed to a new viewer.
const REPLAY_BYTES: usize = 16 * 1024;
/// Number of input chunks queued for the guest.
const INPUT_QUEUE: usize = 4;

/// The serial ports that have viewers. Cheap to clone.
#[derive(Debug, Clone)]
pub(super) struct SerialPorts {
    data: DataDir,
    open: Arc<AsyncMutex<HashMap<Uuid, Weak<SerialPort>>>>,
}

/// One guest's port. Closed when its last viewer goes.
#[derive(Debug)]
struct SerialPort {
    output: Arc<SerialOutput>,
    input: mpsc::Sender<Vec<u8>>,
    _tasks: JoinSet<()>,
}

#[derive(Debug)]
struct SerialOutput {
    ring: Mutex<RingBuffer>,
    /// Notifies viewers of new output; true once the output has ended.
    ended: watch::Sender<bool>,
}

/// A reader of a serial port.
#[derive(Debug)]
pub(super) struct SerialViewer {
    port: Arc<SerialPort>,
    position: u64,
    ended: watch::Receiver<bool>,
}

/// A viewer's input channel.
#[derive(Debug, Clone)]
pub(super) struct SerialInput(mpsc::Sender<Vec<u8>>);

impl SerialPorts {
    pub(super) fn new(data: DataDir) -> Self {
        Self { data, open: Arc::default() }
    }

    /// Attaches a new viewer to a guest's port. Fails if nothing listens on the socket, which means that the guest is off.
    pub(super) async fn watch(&self, guest: Uuid) -> io::Result<SerialViewer> {
        let mut open = self.open.lock().await;
        open.retain(|_, port| port.strong_count() > 0);
        let known = open.get(&guest).and_then(Weak::upgrade).filter(|port| !*port.output.ended.borrow());
        let port = match known {
            Some(port) => port,
            None => {
                let port = Arc::new(self.connect(guest).await?);
                open.insert(guest, Arc::downgrade(&port));
                port
            }
        };
        let (position, ended) =
            (port.output.ring.lock().before_end(REPLAY_BYTES), port.output.ended.subscribe());
        Ok(SerialViewer { port, position, ended })
    }

    async fn connect(&self, guest: Uuid) -> io::Result<SerialPort> {
        let directory = serial_log::directory(&self.data, guest);
        let socket = UnixStream::connect(self.data.run_dir(guest).join("serial.sock")).await?;
        // Read the log after connecting, so that output in between is duplicated rather than lost.
        let past = tokio::task::spawn_blocking(move || serial_log::tail(&directory, REPLAY_BYTES)).await;
        let past = past.map_err(io::Error::other)?.unwrap_or_default();
        let mut ring = RingBuffer::new(RING_BYTES);
        ring.push(&past);
        let output = Arc::new(SerialOutput { ring: Mutex::new(ring), ended: watch::Sender::new(false) });
        let (typed, typing) = mpsc::channel(INPUT_QUEUE);
        let (from_guest, to_guest) = socket.into_split();
        let mut tasks = JoinSet::new();
        tasks.spawn(forward_output(from_guest, output.clone()));
        tasks.spawn(forward_input(to_guest, typing));
        Ok(SerialPort { output, input: typed, _tasks: tasks })
    }
}

async fn forward_output(mut from_guest: OwnedReadHalf, output: Arc<SerialOutput>) {
    let mut chunk = vec![0; CHUNK_BYTES];
    loop {
        match from_guest.read(&mut chunk).await {
            Ok(count) if count > 0 => {
                output.ring.lock().push(&chunk[..count]);
                // The value is unchanged; sending it wakes the viewers.
                output.ended.send_replace(false);
            }
            _ => break,
        }
    }
    output.ended.send_replace(true);
}

async fn forward_input(mut to_guest: OwnedWriteHalf, mut typing: mpsc::Receiver<Vec<u8>>) {
    while let Some(bytes) = typing.recv().await {
        if to_guest.write_all(&bytes).await.is_err() {
            // The read half sees the disconnect too.
            return;
        }
    }
}

impl SerialViewer {
    /// Returns the port's input channel.
    pub(super) fn input(&self) -> SerialInput {
        SerialInput(self.port.input.clone())
    }

    /// Returns the guest's next output, or `None` once the guest is off.
    pub(super) async fn next(&mut self) -> Option<Vec<u8>> {
        loop {
            // Mark the notification as seen before reading, so that no wake-up is lost.
            let ended = *self.ended.borrow_and_update();
            let piece = self.port.output.ring.lock().read(self.position, CHUNK_BYTES);
            if piece.missed > 0 {
                self.position += piece.missed;
                let notice = format!("\r\n[{} bytes of output skipped]\r\n", piece.missed);
                return Some(notice.into_bytes());
            }
            self.position = piece.next;
            if !piece.bytes.is_empty() {
                return Some(piece.bytes);
            }
            if ended || self.ended.changed().await.is_err() {
                return None;
            }
        }
    }
}

impl SerialInput {
    /// Queues input, waiting if the guest is not accepting it yet. Returns false if the guest is off.
    pub(super) async fn send(&self, bytes: Vec<u8>) -> bool {
        self.0.send(bytes).await.is_ok()
    }
}
