//! `rempart console`: the serial console in this terminal, its log, or the graphical console on a private Unix socket.
//!
//! Every key goes to the guest, including Ctrl-C; Ctrl-] disconnects. The terminal mode is restored on every exit path. If the
//! controller fails, the console reconnects. Guest output reaches the terminal unfiltered.

use std::io::{IsTerminal as _, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rempart_api::client::Client;
use rempart_api::console::{CloseCode, ConsoleEnd, ConsoleKind, ConsoleReader, ConsoleWriter, MAX_LOG_BYTES};
use rempart_api::{Kind, Urn};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::mpsc;

use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::kinds::full_name;
use crate::plumbing::screen::{Format, Screen};
use crate::plumbing::session::Session;
use crate::plumbing::terminal::TerminalModeGuard;
use crate::plumbing::untrusted::sanitise;
use crate::plumbing::{argument, output};

/// Arguments of `console`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples: rempart console web-1                      # Ctrl-] disconnects
          rempart console web-1 --log | tail
          rempart console web-1 --vnc-socket ./vnc   # then connect a VNC viewer to the socket")]
pub(crate) struct Console {
    /// Name of the instance
    #[arg(value_parser = argument::target)]
    name: String,
    /// Print the end of the serial log and exit
    #[arg(long)]
    log: bool,
    /// Maximum number of bytes to print, with --log
    #[arg(long, value_name = "BYTES", requires = "log", default_value_t = MAX_LOG_BYTES, value_parser = argument::log_bytes)]
    tail_bytes: u32,
    /// Serve the graphical console (VNC) on a Unix socket at this path, until Ctrl-C
    #[arg(long, value_name = "PATH", conflicts_with = "log")]
    vnc_socket: Option<PathBuf>,
}

/// Arguments of `logs`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples: rempart logs web-1 | tail\n          rempart logs web-1 --follow")]
pub(crate) struct Logs {
    /// Name of the instance
    #[arg(value_parser = argument::target)]
    name: String,
    /// Maximum number of bytes to print from the end of the log
    #[arg(long, value_name = "BYTES", default_value_t = MAX_LOG_BYTES, value_parser = argument::log_bytes)]
    tail_bytes: u32,
    /// Keep printing new output, until Ctrl-C
    #[arg(short, long)]
    follow: bool,
}

/// Interval between polls of a followed log.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Ctrl-].
const ESCAPE: u8 = 0x1d;

/// Time limit for reconnecting a broken console.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(30);

impl Console {
    /// Checks that the output format is supported.
    pub(crate) fn check(&self, format: Format) -> Result<()> {
        if self.log || format == Format::Table {
            return Ok(());
        }
        Err(Failure::usage("an interactive console does not support JSON or YAML output")
            .next("Omit -o, or print the log: rempart console NAME --log -o json"))
    }
}

/// Returns the end of an instance's serial log.
pub(crate) async fn log(session: &Session<'_>, urn: &Urn, tail_bytes: u32) -> Result<String> {
    let log = session.client.serial_log(urn, tail_bytes).await;
    log.map_err(|error| session.failure("read the serial log of", urn, &error))
}

pub(crate) async fn logs(session: &Session<'_>, logs: &Logs) -> Result<()> {
    let urn = session.urn(Kind::Instance, &logs.name)?;
    if logs.follow && !session.screen.shows_tables() {
        return Err(
            Failure::usage("--follow does not support JSON or YAML output").next("Omit -o or --follow")
        );
    }
    let mut printed = log(session, &urn, logs.tail_bytes).await?;
    if !session.screen.shows_tables() {
        return output::value(session.screen, &serde_json::json!({ "log": printed }));
    }
    if !logs.follow {
        return session.screen.print(&printed);
    }
    session.screen.if_interrupted("The instance keeps running");
    write_stdout(printed.as_bytes())?;
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let now = log(session, &urn, logs.tail_bytes).await?;
        write_stdout(new_output(&printed, &now).as_bytes())?;
        printed = now;
    }
}

/// Returns the part of `now` that has not been printed yet. Both arguments are bounded tails of the same log.
fn new_output<'a>(printed: &str, now: &'a str) -> &'a str {
    const MARK: usize = 256;
    if let Some(rest) = now.strip_prefix(printed) {
        return rest;
    }
    let start = (printed.len().saturating_sub(MARK)..=printed.len()).find(|at| printed.is_char_boundary(*at));
    let mark = &printed[start.unwrap_or_default()..];
    now.rfind(mark).map_or(now, |at| &now[at + mark.len()..])
}

pub(crate) async fn run(session: &Session<'_>, console: &Console) -> Result<()> {
    let urn = session.urn(Kind::Instance, &console.name)?;
    if console.log {
        let log = log(session, &urn, console.tail_bytes).await?;
        return match session.screen.format {
            Format::Table => session.screen.print(&log),
            _ => output::value(session.screen, &serde_json::json!({ "log": log })),
        };
    }
    match &console.vnc_socket {
        Some(path) => vnc(session, &urn, path).await,
        None => serial(session, &urn).await,
    }
}

async fn serial(session: &Session<'_>, urn: &Urn) -> Result<()> {
    let (reader, writer) = open(session, urn, ConsoleKind::Serial).await?;
    let terminal = std::io::stdin().is_terminal();
    if terminal {
        session.screen.note(&format!(
            "Connected to the serial console of {}. Press Ctrl-] to disconnect.",
            full_name(urn)
        ));
    }
    let mode = match terminal {
        true => Some(
            TerminalModeGuard::raw()
                .map_err(|error| Failure::failed(format!("cannot set the terminal mode: {error}")))?,
        ),
        false => None,
    };
    let ended = relay(session, urn, (reader, writer), spawn_stdin_reader(terminal)).await;
    // Restore line mode before printing anything else.
    drop(mode);
    match ended? {
        SessionEnd::Disconnected => session.screen.note("\nDisconnected; the guest keeps running."),
        SessionEnd::Closed(message) => {
            session.screen.note(&format!("\nThe console was closed: {}.", sanitise(&message)))
        }
    }
    Ok(())
}

/// The reason why a console session ended.
enum SessionEnd {
    /// The user disconnected.
    Disconnected,
    /// The server closed the connection.
    Closed(String),
}

async fn relay(
    session: &Session<'_>,
    urn: &Urn,
    (mut reader, mut writer): (ConsoleReader, ConsoleWriter),
    mut typed: mpsc::Receiver<InputEvent>,
) -> Result<SessionEnd> {
    let mut types = true;
    loop {
        tokio::select! {
            output = reader.next() => match output {
                Ok(bytes) => write_stdout(&bytes)?,
                Err(end) if should_reconnect(&end) => {
                    (reader, writer) = reconnect(session, urn, &end).await?;
                }
                Err(ConsoleEnd::Closed { reason, .. }) => return Ok(SessionEnd::Closed(reason)),
                Err(end @ ConsoleEnd::Broken(_)) => return Err(Failure::failed(end.to_string())),
            },
            typed = typed.recv(), if types => match typed {
                // The reader reports the cause of a failed send.
                Some(InputEvent::Bytes(bytes)) => { let _ = writer.send(bytes).await; }
                Some(InputEvent::Escape) => {
                    writer.close().await;
                    return Ok(SessionEnd::Disconnected);
                }
                None => types = false,
            },
        }
    }
}

fn should_reconnect(end: &ConsoleEnd) -> bool {
    match end {
        ConsoleEnd::Closed { code, .. } => CloseCode::is_retryable(*code),
        ConsoleEnd::Broken(_) => true,
    }
}

/// Reconnects a broken console.
async fn reconnect(
    session: &Session<'_>,
    urn: &Urn,
    end: &ConsoleEnd,
) -> Result<(ConsoleReader, ConsoleWriter)> {
    // A raw terminal needs explicit carriage returns.
    session.screen.note(&format!("\r\n[{}; reconnecting]\r", sanitise(&end.to_string())));
    let start = Instant::now();
    loop {
        match open(session, urn, ConsoleKind::Serial).await {
            Ok(opened) => return Ok(opened),
            Err(failure) if failure.is_transient() && start.elapsed() < RECONNECT_TIMEOUT => {
                tokio::time::sleep(Duration::from_millis(500)).await;
            }
            Err(failure) => return Err(failure),
        }
    }
}

async fn open(session: &Session<'_>, urn: &Urn, kind: ConsoleKind) -> Result<(ConsoleReader, ConsoleWriter)> {
    let opened = async {
        let access = session.client.console(urn, kind).await?;
        session.client.open_console(&access).await
    };
    opened.await.map_err(|error| session.failure("open the console of", urn, &error))
}

pub(crate) fn write_stdout(bytes: &[u8]) -> Result<()> {
    let mut out = std::io::stdout().lock();
    out.write_all(bytes).and_then(|()| out.flush()).map_err(|error| match error.kind() {
        // Exit silently on a broken pipe.
        std::io::ErrorKind::BrokenPipe => Failure::new(Exit::Failed, ""),
        _ => Failure::failed(format!("cannot write the console output: {error}")),
    })
}

/// An event from standard input.
pub(crate) enum InputEvent {
    Bytes(Vec<u8>),
    Escape,
}

/// Reads standard input on a dedicated thread, because the read cannot be cancelled. The thread ends with the process.
pub(crate) fn spawn_stdin_reader(escape: bool) -> mpsc::Receiver<InputEvent> {
    let (sender, receiver) = mpsc::channel(16);
    std::thread::spawn(move || {
        let mut buffer = [0; 4096];
        while let Ok(length @ 1..) = std::io::stdin().lock().read(&mut buffer) {
            let mut bytes = buffer[..length].to_vec();
            let left = if escape { bytes.iter().position(|byte| *byte == ESCAPE) } else { None };
            bytes.truncate(left.unwrap_or(length));
            if !bytes.is_empty() && sender.blocking_send(InputEvent::Bytes(bytes)).is_err() {
                return;
            }
            if left.is_some() {
                let _ = sender.blocking_send(InputEvent::Escape);
                return;
            }
        }
    });
    receiver
}

/// A socket file that is removed on drop.
struct SocketFile<'a>(&'a Path);

impl Drop for SocketFile<'_> {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(self.0);
    }
}

async fn vnc(session: &Session<'_>, urn: &Urn, path: &Path) -> Result<()> {
    // Request a console before listening, so that a missing permission or a stopped instance is reported immediately.
    let response = session.client.console(urn, ConsoleKind::Vnc).await;
    response.map_err(|error| session.failure("open the graphical console of", urn, &error))?;
    // Create the socket with owner-only permissions from the start.
    let before = rustix::process::umask(rustix::fs::Mode::from_raw_mode(0o177));
    let bound = UnixListener::bind(path);
    rustix::process::umask(before);
    let listener = bound.map_err(|error| Failure::file("listen on", path, &error))?;
    let _file = SocketFile(path);
    session.screen.note(&format!(
        "The graphical console of {} is available to local VNC viewers at {}. Press Ctrl-C to stop.",
        full_name(urn),
        path.display()
    ));
    session.screen.if_interrupted("The graphical console is closed; the guest keeps running.");
    let mut viewers = tokio::task::JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => {
                let (stream, _) = accepted
                    .map_err(|error| Failure::failed(format!("cannot accept a viewer: {error}")))?;
                viewers.spawn(serve_viewer(session.client.clone(), urn.clone(), stream));
            }
            Some(ended) = viewers.join_next() => report_viewer_end(session.screen, ended),
        }
    }
}

fn report_viewer_end(screen: &Screen, ended: std::result::Result<Option<String>, tokio::task::JoinError>) {
    match ended {
        Ok(Some(why)) => screen.note(&format!("A viewer's connection was closed: {}", sanitise(&why))),
        Ok(None) => screen.note("A viewer disconnected."),
        Err(error) => screen.note(&format!("A viewer's connection failed: {error}")),
    }
}

/// Relays one viewer. Returns why the connection ended, unless the viewer disconnected.
async fn serve_viewer(client: Client, urn: Urn, stream: UnixStream) -> Option<String> {
    let opened = async { client.open_console(&client.console(&urn, ConsoleKind::Vnc).await?).await };
    let (mut reader, mut writer) = match opened.await {
        Ok(opened) => opened,
        Err(error) => return Some(error.to_string()),
    };
    let (mut from_viewer, mut to_viewer) = stream.into_split();
    let mut buffer = vec![0; 16 * 1024];
    loop {
        tokio::select! {
            output = reader.next() => match output {
                Ok(bytes) => {
                    if to_viewer.write_all(&bytes).await.is_err() {
                        writer.close().await;
                        return None;
                    }
                }
                Err(end) => return Some(end.to_string()),
            },
            typed = from_viewer.read(&mut buffer) => match typed {
                Ok(0) | Err(_) => {
                    writer.close().await;
                    return None;
                }
                Ok(length) => {
                    let _ = writer.send(buffer[..length].to_vec()).await;
                }
            },
        }
    }
}
