//! Terminal modes and prompts: hidden input, raw mode, and confirmations. The previous mode is always restored.

use std::io::{BufRead as _, IsTerminal as _, Write as _};

use parking_lot::Mutex;
use rustix::termios::{LocalModes, OptionalActions, Termios, tcgetattr, tcsetattr};

use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::screen::Screen;

/// The saved mode, while another is active. Global so that the panic hook can restore it.
static SAVED_MODE: Mutex<Option<Termios>> = Mutex::new(None);

/// A guard for a changed mode of the terminal on standard input. Dropping it restores the previous mode.
pub(crate) struct TerminalModeGuard(());

impl TerminalModeGuard {
    /// Disables echo.
    pub(crate) fn no_echo() -> std::io::Result<TerminalModeGuard> {
        TerminalModeGuard::enter(|mode| {
            mode.local_modes.remove(LocalModes::ECHO);
            mode.local_modes.insert(LocalModes::ECHONL);
        })
    }

    /// Enters raw mode, which passes on every byte as typed, including Ctrl-C.
    pub(crate) fn raw() -> std::io::Result<TerminalModeGuard> {
        TerminalModeGuard::enter(Termios::make_raw)
    }

    fn enter(change: impl FnOnce(&mut Termios)) -> std::io::Result<TerminalModeGuard> {
        static HOOK: std::sync::Once = std::sync::Once::new();
        HOOK.call_once(|| {
            let other = std::panic::take_hook();
            std::panic::set_hook(Box::new(move |panic| {
                restore();
                other(panic);
            }));
        });
        let mut mode = tcgetattr(std::io::stdin())?;
        *SAVED_MODE.lock() = Some(mode.clone());
        change(&mut mode);
        tcsetattr(std::io::stdin(), OptionalActions::Drain, &mode)?;
        Ok(TerminalModeGuard(()))
    }
}

impl Drop for TerminalModeGuard {
    fn drop(&mut self) {
        restore();
    }
}

fn restore() {
    let before = SAVED_MODE.lock().take();
    if let Some(before) = before {
        // Best effort.
        let _ = tcsetattr(std::io::stdin(), OptionalActions::Drain, &before);
    }
}

/// Prompts for a line without echo; returns `None` if there is no terminal.
pub(crate) async fn prompt_secret(screen: &Screen, question: &str) -> Result<Option<String>> {
    if !std::io::stdin().is_terminal() {
        return Ok(None);
    }
    // Hold the guard here, not in the reading thread: Ctrl-C drops this future but does not end that thread.
    let _unseen = TerminalModeGuard::no_echo()
        .map_err(|error| Failure::failed(format!("cannot disable terminal echo: {error}")))?;
    read_line(screen, question).await.map(Some)
}

/// Confirms an irreversible action: succeeds if `yes` is set, or the user answers `question` with yes.
pub(crate) async fn confirm(screen: &Screen, yes: bool, question: &str) -> Result<()> {
    if yes {
        return Ok(());
    }
    if !std::io::stdin().is_terminal() {
        return Err(Failure::usage(format!("confirmation required, but there is no terminal: {question}"))
            .next("Nothing was changed; pass --yes to confirm"));
    }
    let answer = read_line(screen, &format!("{question} [y/N] ")).await?;
    match answer.trim().to_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => Err(Failure::failed("nothing was changed")),
    }
}

async fn read_line(screen: &Screen, question: &str) -> Result<String> {
    screen.clear();
    let mut err = std::io::stderr();
    let _ = write!(err, "{question}").and_then(|()| err.flush());
    let read = tokio::task::spawn_blocking(|| {
        let mut line = String::new();
        std::io::stdin().lock().read_line(&mut line).map(|_| line)
    });
    match read.await {
        Ok(Ok(line)) => Ok(line),
        Ok(Err(error)) => Err(Failure::failed(format!("cannot read the answer: {error}"))),
        Err(error) => Err(Failure::failed(format!("cannot read the answer: {error}"))),
    }
}

/// The confirmation option of irreversible commands.
#[derive(Debug, Clone, Copy, clap::Args)]
pub(crate) struct Consent {
    /// Do not ask for confirmation
    #[arg(short, long)]
    pub(crate) yes: bool,
}
