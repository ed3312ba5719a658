//! Consoles of this host's guests. The leader requests one over the session (`OpenConsole`); the agent checks that it is available,
//! and dials a dedicated stream for it.
//!
//! ```text
//!   guest's serial.sock ── Port (ring) ──┬── Viewer ──┐
//!                                        └── Viewer ──┤── console::end ── Console.Serve ── leader ── ... ── user
//!   guest's screen (a descriptor from libvirt) ───────┤
//!   guest's SSH server (a connection in its network) ──┤
//!   serial.log ── its tail ────────────────────────────┤
//!   a disk in a snapshot ── as a qcow2 file ───────────┤
//!   an incomplete volume <── the blocks of its upload ─┘
//! ```
//!
//! Invariants: a guest is identified by its UUID; the only listeners are QEMU's sockets, in directories that other users cannot
//! enter; a console blocks neither its guest nor the session. Out of scope: authorisation, which the leader does, and any change to
//! a guest.

mod blocks;
mod disk;
mod guest_watch;
mod ring;
mod serial;

use crate::disk::uefi_variables;
use crate::disk::volumes::Volumes;
use crate::identity::Controllers;
use crate::layout::DataDir;
use crate::ledger::SharedLedger;
use crate::networks::{HTTP_PORT, NetworkError, Networks};
use crate::serial_log;
use crate::stop::StopSignal;
use crate::uploads::Uploads;
use crate::vm::Hypervisor;
use bytes::Bytes;
use disk::{DiskDownloads, DiskStream};
use guest_watch::GuestWatch;
use rempart_proto::agent::v1::{ConsoleKind, OpenConsole};
use rempart_proto::console::v1::console_client::ConsoleClient;
use rempart_proto::console::v1::frame::Frame as Kind;
use rempart_proto::console::v1::{Close, Frame, Reason, Serve};
use rempart_proto::console::{self, CHUNK_BYTES, MAX_QUEUED_FRAMES, close};
use serial::{SerialInput, SerialPorts, SerialViewer};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::unix::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpStream, UnixStream, tcp};
use tokio::sync::{Semaphore, mpsc};
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use uuid::Uuid;

/// Limit on concurrent consoles, so that memory is bounded whatever the controllers request.
const MAX_CONSOLES: usize = 256;
const SSH: u16 = 22;
/// Timeout for dialling the leader. By then the leader has timed out too.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for each step of closing a console.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// Interval between log size checks. A guest writes at most a few MiB in that time.
const LOG_INTERVAL: Duration = Duration::from_secs(5);

/// The console server. Cheap to clone.
#[derive(Clone)]
pub struct Consoles {
    data: DataDir,
    hypervisor: Arc<dyn Hypervisor>,
    controllers: Controllers,
    serials: SerialPorts,
    disks: DiskDownloads,
    volumes: Volumes,
    ledger: SharedLedger,
    uploads: Uploads,
    networks: Option<Arc<Networks>>,
    permits: Arc<Semaphore>,
}

/// Source of a console's output.
enum ConsoleOutput {
    Serial(SerialViewer),
    Screen(OwnedReadHalf),
    Tcp(tcp::OwnedReadHalf, GuestWatch),
    /// The bytes that remain to be sent.
    Log(Vec<u8>),
    Disk(DiskStream),
    /// The result of writing blocks.
    Blocks(JoinHandle<Close>),
}

/// Destination of a console's input.
enum ConsoleInput {
    Serial(SerialInput),
    Screen(OwnedWriteHalf),
    Tcp(tcp::OwnedWriteHalf),
    Blocks(mpsc::Sender<Bytes>),
    None,
}

impl Consoles {
    /// Creates the console server for the guests and `volumes` of this host.
    pub fn new(
        volumes: Volumes,
        ledger: SharedLedger,
        uploads: Uploads,
        hypervisor: Arc<dyn Hypervisor>,
        controllers: Controllers,
        networks: Option<Arc<Networks>>,
    ) -> Self {
        let data = volumes.data.clone();
        let (serials, disks) = (SerialPorts::new(data.clone()), DiskDownloads::new(volumes.clone()));
        let places = Arc::new(Semaphore::new(MAX_CONSOLES));
        Self {
            data,
            hypervisor,
            controllers,
            serials,
            disks,
            volumes,
            ledger,
            uploads,
            networks,
            permits: places,
        }
    }

    /// Opens the console that the leader requested, in the background.
    pub fn open(&self, request: OpenConsole) {
        let consoles = self.clone();
        tokio::spawn(async move {
            let instance = request.instance_uid.clone();
            let is_disk = matches!(request.kind(), ConsoleKind::Disk | ConsoleKind::Blocks);
            match consoles.serve(request).await {
                // A disk is transferred in many parts, so log quietly.
                Ok(why) if is_disk => tracing::debug!(why = why.detail, "disk range transferred"),
                Ok(why) => {
                    tracing::info!(instance, reason = ?why.reason(), why = why.detail, "console ended")
                }
                Err(error) => {
                    tracing::warn!(instance, %error, "the leader did not accept the console that it requested")
                }
            }
        });
    }

    /// Rotates logs that have grown beyond `max_bytes`, and saves the encrypted ones, until the agent stops.
    pub async fn maintain_logs(self, max_bytes: u64, stop: StopSignal) {
        let mut ticks = tokio::time::interval(LOG_INTERVAL);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                _ = ticks.tick() => {}
                () = stop.wait() => return,
            }
            let (data, ledger) = (self.data.clone(), self.ledger.clone());
            let round = tokio::task::spawn_blocking(move || {
                serial_log::rotate_all(&data, max_bytes);
                serial_log::encrypted::synchronise_all(&data, ledger.keys());
            });
            // The panic hook has reported any panic, and the next tick starts afresh.
            let _ = round.await;
        }
    }

    async fn serve(&self, request: OpenConsole) -> std::io::Result<Close> {
        let _permit = self.permits.clone().try_acquire_owned();
        let found = match &_permit {
            Ok(_) => self.find(&request).await,
            Err(_) => Err(close(Reason::Busy, "too many consoles are open on the instance's host")),
        };
        let (outgoing, frames) = mpsc::channel(MAX_QUEUED_FRAMES);
        let refused = found.as_ref().err().cloned();
        let first = Frame { frame: Some(Kind::Serve(Serve { id: request.id, refused })) };
        // The channel is empty.
        outgoing.send(first).await.map_err(std::io::Error::other)?;
        let dial = async {
            let connection = self.controllers.leader().await?;
            let answer = ConsoleClient::new(connection).serve(ReceiverStream::new(frames)).await;
            answer.map(tonic::Response::into_inner).map_err(std::io::Error::other)
        };
        let incoming = timeout(CONNECT_TIMEOUT, dial).await.map_err(std::io::Error::other)??;
        match found {
            Ok((output, input)) => Ok(relay(output, input, outgoing, incoming).await),
            Err(refused) => Ok(refused),
        }
    }

    async fn connect(&self, guest: Uuid, port: u16) -> std::io::Result<TcpStream> {
        let networks =
            self.networks.clone().ok_or_else(|| std::io::Error::other(NetworkError::NotCarried))?;
        let connected = tokio::task::spawn_blocking(move || networks.connect(guest, port)).await;
        let connected = connected.map_err(std::io::Error::other)?.map_err(std::io::Error::other)?;
        connected.set_nonblocking(true)?;
        TcpStream::from_std(connected)
    }

    async fn find(&self, request: &OpenConsole) -> Result<(ConsoleOutput, ConsoleInput), Close> {
        if matches!(request.kind(), ConsoleKind::Disk | ConsoleKind::TpmState) {
            let part = request.disk.as_ref();
            let part = part.ok_or_else(|| close(Reason::Failed, "the leader specified no disk"))?;
            let output = match request.kind() {
                ConsoleKind::Disk => ConsoleOutput::Disk(self.disks.open(part)?),
                _ => ConsoleOutput::Log(self.disks.tpm_state(part).await?),
            };
            return Ok((output, ConsoleInput::None));
        }
        if request.kind() == ConsoleKind::Blocks {
            let (frames, result) = blocks::open(
                self.ledger.clone(),
                self.uploads.clone(),
                self.volumes.clone(),
                request.blocks.as_ref(),
            )?;
            return Ok((ConsoleOutput::Blocks(result), ConsoleInput::Blocks(frames)));
        }
        let off = || close(Reason::GuestOff, "the instance is off; start it first");
        let guest = Uuid::parse_str(&request.instance_uid)
            .map_err(|_| close(Reason::Failed, "the instance ID is not a valid UUID"))?;
        match request.kind() {
            ConsoleKind::Serial => {
                let viewer = self.serials.watch(guest).await.map_err(|_| off())?;
                let input = viewer.input();
                Ok((ConsoleOutput::Serial(viewer), ConsoleInput::Serial(input)))
            }
            ConsoleKind::Vnc => {
                let hypervisor = self.hypervisor.clone();
                let screen = tokio::task::spawn_blocking(move || hypervisor.open_screen(guest)).await;
                let failed = |error: &dyn std::fmt::Display| {
                    tracing::warn!(instance = %guest, %error, "cannot open the graphical console");
                    close(Reason::Failed, "the instance's graphical console is currently unavailable")
                };
                let screen = screen.map_err(|error| failed(&error))?.map_err(|error| failed(&error))?;
                let screen = screen.ok_or_else(off)?;
                let screen = screen.set_nonblocking(true).and_then(|()| UnixStream::from_std(screen));
                let (from_guest, to_guest) = screen.map_err(|error| failed(&error))?.into_split();
                Ok((ConsoleOutput::Screen(from_guest), ConsoleInput::Screen(to_guest)))
            }
            kind @ (ConsoleKind::Ssh | ConsoleKind::Http) => {
                let (port, message) = match kind {
                    ConsoleKind::Http => {
                        (HTTP_PORT, "the endpoint does not respond: it may still be starting")
                    }
                    _ => (
                        SSH,
                        "the instance does not respond on port 22: it may still be booting, or have no SSH server or network",
                    ),
                };
                let connected = self.connect(guest, port).await.map_err(|error| {
                    tracing::warn!(instance = %guest, port, %error, "cannot connect to the guest");
                    close(Reason::Failed, message)
                })?;
                let (from_guest, to_guest) = connected.into_split();
                Ok((
                    ConsoleOutput::Tcp(from_guest, GuestWatch::new(self.hypervisor.clone(), guest)),
                    ConsoleInput::Tcp(to_guest),
                ))
            }
            ConsoleKind::SerialLog => {
                let directory = serial_log::directory(&self.data, guest);
                let bytes = usize::try_from(request.tail_bytes).unwrap_or(usize::MAX);
                let tail = tokio::task::spawn_blocking(move || serial_log::tail(&directory, bytes)).await;
                match tail.map_err(std::io::Error::other).and_then(|tail| tail) {
                    Ok(tail) => Ok((ConsoleOutput::Log(tail), ConsoleInput::None)),
                    Err(error) => {
                        tracing::warn!(instance = %guest, %error, "cannot read the serial log");
                        Err(close(Reason::Failed, "the serial log is currently unreadable"))
                    }
                }
            }
            ConsoleKind::UefiVariables => {
                let run_dir = self.data.run_dir(guest);
                let read = tokio::task::spawn_blocking(move || uefi_variables::read(&run_dir)).await;
                let encoded = read.map_err(std::io::Error::other).and_then(|read| read).map_err(|error| {
                    tracing::warn!(instance = %guest, %error, "cannot read the UEFI variables");
                    close(Reason::Failed, "cannot read the UEFI variables")
                })?;
                Ok((ConsoleOutput::Log(encoded.into_bytes()), ConsoleInput::None))
            }
            ConsoleKind::Disk | ConsoleKind::TpmState | ConsoleKind::Blocks | ConsoleKind::Unspecified => {
                Err(close(Reason::Failed, "the instance's host does not support this type of console"))
            }
        }
    }
}

/// Relays bytes until either side closes, and returns the reason. Both sides send a close frame; this side, which dialled,
/// disconnects last.
async fn relay(
    mut output: ConsoleOutput,
    mut input: ConsoleInput,
    outgoing: mpsc::Sender<Frame>,
    incoming: tonic::Streaming<Frame>,
) -> Close {
    let window_bytes = match &output {
        ConsoleOutput::Disk(_) | ConsoleOutput::Blocks(_) => console::DISK_WINDOW_BYTES,
        _ => console::WINDOW_BYTES,
    };
    let (sender, mut receiver, read_loop) = console::endpoint_with_window(window_bytes, outgoing, incoming);
    let mut typing = tokio::spawn(async move {
        while let Some(bytes) = receiver.next().await {
            if !input.take(bytes).await {
                return;
            }
        }
    });
    let showing = async {
        while let Some(bytes) = output.next().await {
            if !sender.send(bytes.into()).await {
                break;
            }
        }
        match output {
            ConsoleOutput::Log(_) => close(Reason::Done, "end of data"),
            ConsoleOutput::Tcp(_, guest) if !guest.has_ended() => {
                close(Reason::Done, "the guest closed the connection")
            }
            ConsoleOutput::Disk(reading) => reading.end(),
            ConsoleOutput::Blocks(result) => {
                result.await.unwrap_or_else(|_| close(Reason::Failed, "the host failed to write the blocks"))
            }
            _ => close(Reason::GuestOff, "the instance was stopped, restarted or moved to another host"),
        }
    };
    tokio::pin!(read_loop);
    let (why, rest) = tokio::select! {
        why = showing => (why, None),
        (why, rest) = &mut read_loop => match why {
            Some(why) => (why, Some(rest)),
            None => {
                typing.abort();
                return close(Reason::LeaderChanged, "the leader closed the connection");
            }
        },
    };
    if rest.is_some() {
        // Drain pending input: the last command typed may be the one that matters.
        let _ = timeout(CLOSE_TIMEOUT, &mut typing).await;
    }
    typing.abort();
    sender.close(why.clone()).await;
    drop(sender);
    let _ = timeout(CLOSE_TIMEOUT, async {
        let mut rest = match rest {
            Some(rest) => rest,
            None => read_loop.await.1,
        };
        while let Ok(Some(_)) = rest.message().await {}
    })
    .await;
    why
}

impl ConsoleOutput {
    async fn next(&mut self) -> Option<Vec<u8>> {
        match self {
            Self::Serial(viewer) => viewer.next().await,
            Self::Screen(from_guest) => chunk(from_guest).await,
            Self::Tcp(from_guest, guest) => tokio::select! {
                biased;
                bytes = chunk(from_guest) => bytes,
                () = guest.ended() => None,
            },
            Self::Disk(reading) => reading.next().await,
            Self::Blocks(_) => None,
            Self::Log(rest) if rest.is_empty() => None,
            Self::Log(rest) => Some(std::mem::take(rest)),
        }
    }
}

async fn chunk(from: &mut (impl AsyncRead + Unpin)) -> Option<Vec<u8>> {
    let mut chunk = vec![0; CHUNK_BYTES];
    match from.read(&mut chunk).await {
        Ok(count) if count > 0 => {
            chunk.truncate(count);
            Some(chunk)
        }
        _ => None,
    }
}

impl ConsoleInput {
    /// Writes input to the guest. Returns false if the guest accepts no more.
    async fn take(&mut self, bytes: Bytes) -> bool {
        match self {
            Self::Serial(input) => input.send(bytes.to_vec()).await,
            Self::Screen(to_guest) => to_guest.write_all(&bytes).await.is_ok(),
            Self::Tcp(to_guest) => to_guest.write_all(&bytes).await.is_ok(),
            Self::Blocks(frames) => frames.send(bytes).await.is_ok(),
            Self::None => true,
        }
    }
}
