//! Forwards Postgres's stderr to our log, and keeps the last lines for error messages.
//!
//! Uses a pipe instead of a file, so nothing grows or needs rotating, and all messages are in one log. If the controller dies,
//! Postgres ignores the broken pipe.

use std::collections::VecDeque;
use std::io::{BufRead, BufReader, Read};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use parking_lot::Mutex;

const TAIL_LINES: usize = 30;
/// Maximum line length; longer lines are split.
const LINE_BYTES: u64 = 4096;

/// The log of one run of Postgres.
pub(super) struct Log {
    tail: Arc<Mutex<VecDeque<String>>>,
    end: mpsc::Receiver<()>,
}

impl Log {
    /// Reads `stderr` on a thread of its own until the last process that holds it has ended.
    pub(super) fn read(stderr: impl Read + Send + 'static) -> std::io::Result<Log> {
        let tail = Arc::new(Mutex::new(VecDeque::new()));
        let (ended, end) = mpsc::channel();
        let lines = Arc::clone(&tail);
        std::thread::Builder::new().name("postgres-log".to_owned()).spawn(move || {
            forward(BufReader::new(stderr), &lines);
            // The receiver may be gone.
            let _ = ended.send(());
        })?;
        Ok(Log { tail, end })
    }

    /// Returns the last lines, after waiting briefly for those still in the pipe.
    pub(super) fn tail(&self) -> String {
        let _ = self.end.recv_timeout(Duration::from_millis(500));
        let lines = self.tail.lock();
        if lines.is_empty() { "(no output)".to_owned() } else { Vec::from_iter(lines.clone()).join("\n") }
    }
}

fn forward(mut stderr: impl BufRead, tail: &Mutex<VecDeque<String>>) {
    let mut line = Vec::new();
    loop {
        line.clear();
        match (&mut stderr).take(LINE_BYTES).read_until(b'\n', &mut line) {
            Ok(0) | Err(_) => return,
            Ok(_) => {}
        }
        let text = String::from_utf8_lossy(&line).trim_end().to_owned();
        forward_line(&text);
        let mut tail = tail.lock();
        if tail.len() == TAIL_LINES {
            tail.pop_front();
        }
        tail.push_back(text);
    }
}

/// Logs a line at a lower level than Postgres assigned: "LOG" lines only interest a database administrator, and most errors are
/// responses to a statement, which its sender reports.
fn forward_line(line: &str) {
    match line.split_once(": ").map(|(severity, _)| severity) {
        Some("PANIC" | "FATAL") => tracing::warn!(target: "postgres", "{line}"),
        Some("ERROR" | "WARNING") => tracing::info!(target: "postgres", "{line}"),
        _ => tracing::debug!(target: "postgres", "{line}"),
    }
}

#[cfg(test)]
mod tests;
