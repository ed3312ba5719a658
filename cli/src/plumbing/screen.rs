//! Output for users and scripts. Results go to standard output, everything else to standard error.
//!
//! On a terminal, progress is a single updating line; elsewhere each update is a new line. Colours are used only on a terminal, and
//! not if `NO_COLOR` is set.

use std::io::{IsTerminal as _, Write as _};
use std::sync::OnceLock;
use std::time::Duration;

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use parking_lot::Mutex;

use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::scope_options::ScopeOptions;
use crate::plumbing::untrusted::sanitise;

/// An output format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, clap::ValueEnum)]
pub(crate) enum Format {
    /// Human-readable table
    #[default]
    Table,
    /// JSON, for scripts
    Json,
    /// YAML, for `rempart apply`
    Yaml,
}

/// The output streams, which may or may not be a terminal.
pub(crate) struct Screen {
    /// The format of results, from `--output`.
    pub(crate) format: Format,
    colours: bool,
    interactive: bool,
    /// Message to print on Ctrl-C: the current state, and how to continue.
    interrupted: Mutex<Option<String>>,
    /// The active progress line, if any.
    line: Mutex<Option<ProgressBar>>,
    /// Scope options to add to suggested commands.
    scope: OnceLock<ScopeOptions>,
}

/// Semantic colours.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Tone {
    Plain,
    Good,
    Busy,
    Bad,
}

impl Screen {
    pub(crate) fn new() -> Screen {
        let wanted = std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty())
            && std::env::var_os("TERM").is_none_or(|term| term != "dumb");
        Screen {
            format: Format::Table,
            colours: wanted && std::io::stdout().is_terminal(),
            interactive: wanted && std::io::stderr().is_terminal(),
            interrupted: Mutex::new(None),
            line: Mutex::new(None),
            scope: OnceLock::new(),
        }
    }

    /// Returns whether results are for people, not for scripts.
    pub(crate) fn shows_tables(&self) -> bool {
        self.format == Format::Table
    }

    /// Sets the scope options for all later suggested commands.
    pub(crate) fn set_scope(&self, scope: ScopeOptions) {
        // Set only once, from the command line.
        let _ = self.scope.set(scope);
    }

    /// Writes a result. A broken pipe ends the command silently.
    pub(crate) fn print(&self, text: &str) -> Result<()> {
        let mut out = std::io::stdout().lock();
        let written = out.write_all(text.as_bytes()).and_then(|()| match text.ends_with('\n') {
            true => Ok(()),
            false => out.write_all(b"\n"),
        });
        written.and_then(|()| out.flush()).map_err(|error| match error.kind() {
            std::io::ErrorKind::BrokenPipe => Failure::new(Exit::Failed, ""),
            _ => Failure::failed(format!("cannot write the result: {error}")),
        })
    }

    /// Writes a message to standard error.
    pub(crate) fn note(&self, text: &str) {
        let text = self.scope.get().map_or_else(|| text.to_owned(), |scope| scope.insert_into(text));
        let write_note = || {
            // Ignore a closed standard error.
            let _ = writeln!(std::io::stderr(), "{text}");
        };
        match &*self.line.lock() {
            Some(line) => line.suspend(write_note),
            None => write_note(),
        }
    }

    /// Returns `text` in the colour of `tone`, if colours are enabled.
    pub(crate) fn tint(&self, tone: Tone, text: &str) -> String {
        let code = match tone {
            Tone::Good => 32,
            Tone::Busy => 33,
            Tone::Bad => 31,
            Tone::Plain => return text.to_owned(),
        };
        if self.colours { format!("\u{1b}[{code}m{text}\u{1b}[0m") } else { text.to_owned() }
    }

    /// Sets the message to print on Ctrl-C.
    pub(crate) fn if_interrupted(&self, text: impl Into<String>) {
        *self.interrupted.lock() = Some(text.into());
    }

    /// Clears the progress line, and takes the Ctrl-C message.
    pub(crate) fn interrupted(&self) -> Option<String> {
        self.clear();
        self.interrupted.lock().take()
    }

    /// Starts a progress indicator labelled `what`.
    pub(crate) fn progress(&self, label: &str) -> Progress<'_> {
        if self.interactive {
            let bar = ProgressBar::with_draw_target(None, ProgressDrawTarget::stderr());
            if let Ok(style) = ProgressStyle::with_template("{spinner} {msg} ({elapsed})") {
                bar.set_style(style);
            }
            bar.enable_steady_tick(Duration::from_millis(120));
            bar.set_message(label.to_owned());
            *self.line.lock() = Some(bar);
        }
        Progress { screen: self, label: label.to_owned(), status: Mutex::new(String::new()) }
    }

    /// Starts a progress bar for a transfer of `total` bytes.
    pub(crate) fn bytes(&self, label: &str, total: u64) -> ProgressBar {
        if !self.interactive {
            self.note(&format!("{label} ({})", crate::plumbing::quantity::bytes(total)));
            return ProgressBar::hidden();
        }
        let bar = ProgressBar::with_draw_target(Some(total), ProgressDrawTarget::stderr());
        let template = "{msg} [{bar:28}] {bytes} of {total_bytes}, {bytes_per_sec}, {eta} left";
        if let Ok(style) = ProgressStyle::with_template(template) {
            bar.set_style(style.progress_chars("=> "));
        }
        bar.set_message(label.to_owned());
        *self.line.lock() = Some(bar.clone());
        bar
    }

    /// Removes the progress line.
    pub(crate) fn clear(&self) {
        if let Some(line) = self.line.lock().take() {
            line.finish_and_clear();
        }
    }
}

/// A task in progress. Dropping it clears the progress line.
pub(crate) struct Progress<'a> {
    screen: &'a Screen,
    label: String,
    status: Mutex<String>,
}

impl Progress<'_> {
    /// Shows the task's status, if it has changed.
    pub(crate) fn set_status(&self, status_text: &str) {
        let status_text = sanitise(status_text);
        let mut status = self.status.lock();
        if *status == status_text {
            return;
        }
        let text = format!("{}: {status_text}", self.label);
        match &*self.screen.line.lock() {
            Some(line) => line.set_message(text),
            None => {
                let _ = writeln!(std::io::stderr(), "{text}");
            }
        }
        *status = status_text;
    }
}

impl Drop for Progress<'_> {
    fn drop(&mut self) {
        self.screen.clear();
    }
}
