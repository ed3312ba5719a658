//! Journal files, such as `refused.jsonl`, which is rotated to `refused.1.jsonl` when full.
//!
//! ```text
//! {"previous":"<SHA-256 of the line before>","atMs":..., ...}
//! ```
//!
//! Invariant: lines form a hash chain across restarts and both files, so a changed or removed line is evident from the next. Anyone
//! with write access can still rewrite or truncate the whole file; shipping lines elsewhere protects against that. A process crash
//! loses nothing; a power loss may lose the last seconds.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Read as _, Seek as _, SeekFrom, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use rempart_mutual_tls::certificate::sha256_hex;
use serde::Serialize;

/// Rotation size in bytes. At the maximum write rate a file takes an hour to fill.
const ROTATE_BYTES: u64 = 64 << 20;
/// A line is shorter than this, in bytes: a path and a subject of 256 characters each, escaped, and some words.
const MAX_LINE_BYTES: u64 = 8 << 10;

/// A journal, open for appending.
pub(super) struct AuditJournal {
    current: PathBuf,
    rotated: PathBuf,
    file: File,
    bytes: u64,
    max_bytes: u64,
    /// Digest of the last line.
    previous: String,
}

#[derive(Serialize)]
struct ChainedLine<'a, T> {
    previous: &'a str,
    #[serde(flatten)]
    line: T,
}

impl AuditJournal {
    /// Opens or creates the journal whose files are called `name`, and continues its chain.
    pub(super) fn open(dir: &Path, name: &str) -> io::Result<AuditJournal> {
        DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
        let (current, earlier) = (dir.join(format!("{name}.jsonl")), dir.join(format!("{name}.1.jsonl")));
        let mut file = open(&current)?;
        let mut bytes = file.metadata()?.len();
        // Rotated with nothing written since: the chain continues from the rotated file.
        let last = match bytes {
            0 => match File::open(&earlier) {
                Ok(mut earlier) => last_line(&mut earlier)?,
                Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
                Err(error) => return Err(error),
            },
            _ => last_line(&mut file)?,
        };
        if bytes > 0 && last.last() != Some(&b'\n') {
            // A line torn by a power loss is kept and terminated.
            file.write_all(b"\n")?;
            bytes += 1;
        }
        let previous = sha256_hex(last.strip_suffix(b"\n").unwrap_or(&last));
        Ok(AuditJournal { current, rotated: earlier, file, bytes, max_bytes: ROTATE_BYTES, previous })
    }

    /// Appends a line.
    pub(super) fn write(&mut self, line: impl Serialize) -> io::Result<()> {
        if self.bytes >= self.max_bytes {
            fs::rename(&self.current, &self.rotated)?;
            self.file = open(&self.current)?;
            self.bytes = 0;
        }
        let mut line = serde_json::to_vec(&ChainedLine { previous: &self.previous, line })?;
        let digest = sha256_hex(&line);
        line.push(b'\n');
        let written = self.file.write_all(&line);
        if written.is_err() {
            // A full disk may have taken part of the line: truncate to the last whole line.
            let _ = self.file.set_len(self.bytes);
        } else {
            self.bytes += line.len() as u64;
            self.previous = digest;
        }
        written
    }
}

fn open(path: &Path) -> io::Result<File> {
    OpenOptions::new().read(true).append(true).create(true).mode(0o600).open(path)
}

/// Reads the last line, including its line feed if it has one.
fn last_line(file: &mut File) -> io::Result<Vec<u8>> {
    let bytes = file.metadata()?.len();
    file.seek(SeekFrom::Start(bytes.saturating_sub(MAX_LINE_BYTES)))?;
    let mut end = Vec::new();
    file.read_to_end(&mut end)?;
    let trimmed = end.strip_suffix(b"\n").unwrap_or(&end);
    let from = trimmed.iter().rposition(|byte| *byte == b'\n').map_or(0, |at| at + 1);
    Ok(end.split_off(from))
}

#[cfg(test)]
mod tests {
    use super::*;

    const CURRENT: &str = "refused.jsonl";
    const EARLIER: &str = "refused.1.jsonl";

    /// Returns the numbers of the lines that break the hash chain.
    fn breaks(dir: &Path) -> Vec<usize> {
        let mut previous = sha256_hex(b"");
        let read = |name| fs::read_to_string(dir.join(name)).unwrap_or_default();
        let all = read(EARLIER) + &read(CURRENT);
        let broken_link = |(number, line): (usize, &str)| {
            let is_valid = line.contains(&format!("\"previous\":\"{previous}\""));
            previous = sha256_hex(line.as_bytes());
            (!is_valid).then_some(number)
        };
        all.lines().enumerate().filter_map(broken_link).collect()
    }

    fn filled() -> (tempfile::TempDir, PathBuf) {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("audit");
        for start in 0..3 {
            let mut journal = AuditJournal::open(&path, "refused").unwrap();
            for line in 0..4 {
                journal.write(serde_json::json!({ "line": start * 4 + line })).unwrap();
            }
        }
        (dir, path)
    }

    #[test]
    fn modified_or_removed_line_breaks_the_chain() {
        let (_dir, path) = filled();
        assert_eq!(breaks(&path), [0; 0]);
        let text = fs::read_to_string(path.join(CURRENT)).unwrap();
        assert_eq!(text.lines().count(), 12);
        fs::write(path.join(CURRENT), text.replace("\"line\":5", "\"line\":55")).unwrap();
        assert_eq!(breaks(&path), [6]);
        let remaining: Vec<&str> = text.lines().filter(|line| !line.contains("\"line\":7")).collect();
        fs::write(path.join(CURRENT), remaining.join("\n") + "\n").unwrap();
        assert_eq!(breaks(&path), [7]);
    }

    #[test]
    fn journal_is_bounded_and_chains_across_rotation() {
        let (_dir, path) = filled();
        let mut journal = AuditJournal::open(&path, "refused").unwrap();
        journal.max_bytes = 3000;
        for line in 0..30 {
            journal.write(serde_json::json!({ "line": 12 + line })).unwrap();
        }
        let bytes = |name| fs::metadata(path.join(name)).unwrap().len();
        assert!(bytes(EARLIER) < 3200 && bytes(CURRENT) < 3200);
        assert_eq!(breaks(&path), [0; 0]);
        for line in 0..200 {
            journal.write(serde_json::json!({ "line": line })).unwrap();
        }
        assert!(bytes(EARLIER) < 3200 && bytes(CURRENT) < 3200);
        assert_eq!(breaks(&path), [0], "only the first line's predecessor is missing");
        // A restart between rotation and the next line.
        fs::rename(path.join(CURRENT), path.join(EARLIER)).unwrap();
        AuditJournal::open(&path, "refused").unwrap().write(serde_json::json!({})).unwrap();
        assert_eq!(breaks(&path), [0]);
    }

    #[test]
    fn journal_continues_after_a_truncated_line() {
        let (_dir, path) = filled();
        let file = OpenOptions::new().write(true).open(path.join(CURRENT)).unwrap();
        file.set_len(file.metadata().unwrap().len() - 5).unwrap();
        AuditJournal::open(&path, "refused").unwrap().write(serde_json::json!({ "after": true })).unwrap();
        assert_eq!(breaks(&path), [0; 0]);
    }
}
