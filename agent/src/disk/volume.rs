//! Volume files: always qcow2, always with an explicit format, changed by qemu-img under resource limits.
//!
//! A guest never writes qcow2 metadata (QEMU does, on its behalf), so a volume file's header is trusted whatever the guest writes to
//! its disk. qemu-img sees only paths made of UUIDs and digests.
//!
//! Invariants: an existing volume file is never overwritten; an incomplete file never has a volume's name; a file that a guest may
//! be writing is never resized (`plan` ensures this; QEMU's image lock is the last line of defence); other users of the host cannot
//! read a volume file (its path is visible to all in QEMU's arguments).

use super::tool_image::ToolImage;
use super::volume_path::VolumePath;
use super::{DiskError, luks, snapshots};
use crate::desired::ImageFormat;
use crate::durable;
use rempart_image_format::{HEADER_WINDOW_BYTES, Header};
use rustix::fs::{CWD, MemfdFlags, RenameFlags, memfd_create, renameat_with};
use rustix::process::{Pid, Resource, Rlimit, prlimit};
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::{File, OpenOptions};
use std::io::{self, Read, Seek as _};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStderr, Command, ExitStatus, Stdio};
use std::thread;
use std::time::{Duration, Instant};
use uuid::Uuid;

#[cfg(test)]
mod tests;

const TOOL_ADDRESS_SPACE_BYTES: u64 = 2 << 30;
const TOOL_OUTPUT_BYTES: u64 = 4096;
const POLL_FIRST: Duration = Duration::from_millis(2);
const POLL_SLOWEST: Duration = Duration::from_millis(50);

/// Resource limits for one run of qemu-img.
#[derive(Debug, Clone, Copy)]
pub(super) struct ToolLimits {
    /// Wall-clock time.
    pub(super) time: Duration,
    /// CPU time, in seconds.
    pub(super) cpu_s: u64,
}

impl ToolLimits {
    /// For work on metadata alone.
    pub(super) const SHORT: ToolLimits = ToolLimits { time: Duration::from_secs(60), cpu_s: 30 };
    /// For work on all of a disk's tables, but none of its data.
    pub(super) const TABLES: ToolLimits = ToolLimits { time: Duration::from_secs(300), cpu_s: 120 };
    /// For work that may copy all of a volume's data.
    pub(super) const COPY: ToolLimits = ToolLimits { time: Duration::from_secs(6 * 3600), cpu_s: 3600 };
}

/// The metadata of a volume's file or RBD image.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VolumeMetadata {
    /// Size of the disk a guest sees.
    pub virtual_size_bytes: u64,
    /// The backing file and its format.
    pub base: Option<(PathBuf, String)>,
    /// Whether the guest's data is encrypted.
    pub encrypted: bool,
    /// Whether librbd encrypts it, instead of QEMU.
    pub is_encrypted_by_librbd: bool,
    /// The snapshots, with their times in Unix milliseconds.
    pub snapshots: BTreeMap<Uuid, i64>,
}

/// Reads a volume file's metadata. Returns `None` if the file does not exist.
pub fn read(path: &Path) -> Result<Option<VolumeMetadata>, DiskError> {
    let at = DiskError::at(path);
    let file = match File::open(path) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(at(error)),
    };
    let mut window = vec![0; HEADER_WINDOW_BYTES];
    let filled = super::read_at(&file, 0, &mut window).map_err(&at)?;
    let header = Header::parse(&window[..filled]).map_err(|error| at(io::Error::other(error)))?;
    let format = header.backing_format.unwrap_or_default();
    let snapshots = if header.snapshots > 0 { snapshots::read(&file).map_err(&at)? } else { BTreeMap::new() };
    Ok(Some(VolumeMetadata {
        virtual_size_bytes: header.virtual_size_bytes,
        encrypted: header.encrypted,
        is_encrypted_by_librbd: false,
        base: header.backing_file.map(|file| (PathBuf::from(file), format)),
        snapshots,
    }))
}

/// Creates a volume file of `size_bytes`, blank or backed by a verified base image.
pub fn create<'a>(
    target: impl Into<VolumePath<'a>>,
    size_bytes: u64,
    base: Option<(&Path, ImageFormat)>,
) -> Result<(), DiskError> {
    let target = target.into();
    write_new(target.path, |unfinished| format(VolumePath { path: unfinished, ..target }, size_bytes, base))
}

/// Makes an empty file a qcow2 disk without data of its own. It does not open `backing`, which a guest may have open.
pub(super) fn format(
    file: VolumePath<'_>,
    size_bytes: u64,
    backing: Option<(&Path, ImageFormat)>,
) -> Result<(), DiskError> {
    let mut command = qemu_img("create");
    if let Some((path, format)) = backing {
        std::fs::metadata(path).map_err(DiskError::at(path))?;
        command.args(["-u", "-F", format.name(), "-b"]).arg(path);
    }
    match file.key {
        Some(key) => {
            let write = || {
                luks::write_qcow2(&OpenOptions::new().write(true).open(file.path)?, key, size_bytes, backing)
            };
            write().map_err(DiskError::at(file.path))
        }
        None => {
            command.args(["-f", "qcow2"]).arg(file.path).arg(size_bytes.to_string());
            run("create", &mut command, ToolLimits::TABLES)
        }
    }
}

/// Copies `source` to the start of the existing disk `target`, with further `options` of `qemu-img convert`.
pub(super) fn convert(source: &ToolImage, target: &ToolImage, options: &[&OsStr]) -> Result<(), DiskError> {
    let mut command = qemu_img("convert");
    let _key_guards = (source.add_to(command.args(options))?, target.add_as_target(&mut command)?);
    run("convert", &mut command, ToolLimits::COPY)
}

/// Lets `write` fill a temporary file, which then becomes the file at `path`. A failure leaves neither file behind.
pub(super) fn write_new(
    path: &Path,
    write: impl FnOnce(&Path) -> Result<(), DiskError>,
) -> Result<(), DiskError> {
    let (at, unfinished) = (DiskError::at(path), durable::unfinished(path));
    durable::remove(&unfinished).map_err(&at)?;
    // qemu-img would create the file world-readable, but keeps the mode of an existing file, which it truncates. libvirt chowns the
    // file to QEMU's user when the guest starts.
    OpenOptions::new().write(true).create_new(true).mode(0o600).open(&unfinished).map_err(&at)?;
    write(&unfinished)
        .and_then(|()| finish(&unfinished, path))
        .inspect_err(|_| _ = durable::remove(&unfinished))
}

/// Syncs a complete file and renames it to `path`, unless `path` exists.
pub(crate) fn finish(unfinished: &Path, path: &Path) -> Result<(), DiskError> {
    let at = DiskError::at(path);
    sync(unfinished).map_err(&at)?;
    let named = match renameat_with(CWD, unfinished, CWD, path, RenameFlags::NOREPLACE) {
        // NFS does not support `RENAME_NOREPLACE`. A hard link never overwrites either.
        Err(rustix::io::Errno::INVAL) => {
            rustix::fs::link(unfinished, path).and_then(|()| rustix::fs::unlink(unfinished))
        }
        renamed => renamed,
    };
    match named {
        Ok(()) => path.parent().map_or(Ok(()), durable::sync_directory).map_err(at),
        Err(rustix::io::Errno::EXIST) => Err(DiskError::VolumeExists(path.display().to_string())),
        Err(errno) => Err(at(errno.into())),
    }
}

/// Grows a volume that no guest has open.
pub fn grow<'a>(target: impl Into<VolumePath<'a>>, size_bytes: u64) -> Result<(), DiskError> {
    let (target, mut command) = (target.into(), qemu_img("resize"));
    let _key_guard = target.open(&mut command, "")?;
    run("resize", command.arg(size_bytes.to_string()), ToolLimits::SHORT)?;
    sync(target.path).map_err(DiskError::at(target.path))
}

/// Deletes a volume file, if it exists.
pub fn delete(path: &Path) -> Result<(), DiskError> {
    durable::remove(path).map_err(DiskError::at(path))
}

pub(super) fn sync(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

/// Returns qemu-img's description of a file that no guest has open. This needs no key.
pub(super) fn info(path: &Path) -> io::Result<serde_json::Value> {
    // Unlike a pipe, a file cannot fill up while the caller waits for the tool.
    let mut output = File::from(memfd_create("qemu-img", MemfdFlags::CLOEXEC)?);
    let mut command = bare_qemu_img("info");
    command.args(["-f", "qcow2", "--output=json"]).arg(path).stdout(output.try_clone()?);
    run("info", &mut command, ToolLimits::SHORT).map_err(io::Error::other)?;
    output.rewind()?;
    Ok(serde_json::from_reader(io::BufReader::new(output))?)
}

pub(super) fn qemu_img(verb: &str) -> Command {
    let mut command = bare_qemu_img(verb);
    command.arg("-q");
    command
}

/// Returns the command for a verb that has no option `-q`. Its output is discarded.
pub(super) fn bare_qemu_img(verb: &str) -> Command {
    let mut command = Command::new("qemu-img");
    command.arg(verb).stdout(Stdio::null());
    command
}

/// Runs qemu-img with limits on time, CPU and memory. Its error output is meant for operators.
pub(super) fn run(verb: &'static str, command: &mut Command, bounds: ToolLimits) -> Result<(), DiskError> {
    let failed = |cause: String| DiskError::Tool { verb, cause };
    let mut child = command
        .current_dir("/")
        .env("LC_ALL", "C")
        // Each of librbd's threads would reserve an arena, and together they would exceed the limit on address space.
        .env("MALLOC_ARENA_MAX", "2")
        .stdin(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .map_err(|error| failed(error.to_string()))?;
    let output = child.stderr.take().and_then(|stderr| {
        // If the thread cannot start, the output is lost and the tool sees a closed pipe.
        thread::Builder::new().name("tool-words".to_owned()).spawn(move || captured_output(stderr)).ok()
    });
    let outcome = limit(&child, bounds.cpu_s).and_then(|()| wait(&mut child, bounds.time));
    let status = match outcome {
        Ok(Some(status)) => status,
        Ok(None) => return Err(failed(format!("timed out after {} s", bounds.time.as_secs()))),
        Err(error) => {
            // The child must not run without limits or in an unknown state. It may have exited already.
            let _ = child.kill().and_then(|()| child.wait());
            return Err(failed(error.to_string()));
        }
    };
    if status.success() {
        return Ok(());
    }
    let output = output.and_then(|output| output.join().ok()).unwrap_or_default();
    Err(failed(format!("{status}: {}", output.trim())))
}

/// Returns the beginning of a tool's stderr. Drains the rest, because a tool blocks forever on a full pipe.
fn captured_output(mut stderr: ChildStderr) -> String {
    let mut output = Vec::new();
    // Read errors are harmless here.
    let _ = stderr.by_ref().take(TOOL_OUTPUT_BYTES).read_to_end(&mut output);
    let _ = io::copy(&mut stderr, &mut io::sink());
    String::from_utf8_lossy(&output).into_owned()
}

fn limit(child: &Child, cpu_s: u64) -> io::Result<()> {
    let Some(pid) = i32::try_from(child.id()).ok().and_then(Pid::from_raw) else { return Ok(()) };
    let both = |value| Rlimit { current: Some(value), maximum: Some(value) };
    let limits = [(Resource::Cpu, cpu_s), (Resource::As, TOOL_ADDRESS_SPACE_BYTES)];
    for (resource, value) in limits {
        match prlimit(Some(pid), resource, both(value)) {
            // The child has already exited.
            Err(rustix::io::Errno::SRCH) => return Ok(()),
            other => other?,
        };
    }
    Ok(())
}

/// Waits for the child to exit; kills and reaps it on timeout.
pub(super) fn wait(child: &mut Child, timeout: Duration) -> io::Result<Option<ExitStatus>> {
    let deadline = Instant::now() + timeout;
    let mut pause = POLL_FIRST;
    loop {
        if let Some(status) = child.try_wait()? {
            return Ok(Some(status));
        }
        if Instant::now() >= deadline {
            child.kill()?;
            child.wait()?;
            return Ok(None);
        }
        thread::sleep(pause);
        pause = (pause * 2).min(POLL_SLOWEST);
    }
}
