//! Opens volumes, snapshots and their dirty bitmaps through qemu-nbd.

use super::bitmaps::GRANULARITY;
use super::tool_image::ToolImage;
use rempart_backup_repository::RestoreTarget;
use rempart_nbd::{MetaContext, NbdExport};
use std::io;
use std::ops::Range;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::Command;

fn start(
    flags: &[&str],
    image: &ToolImage,
    socket: &Path,
    context: MetaContext<'_>,
) -> io::Result<NbdExport> {
    let mut command = Command::new(rempart_nbd::PROGRAM);
    let _key_guard = image.add_to(command.args(flags)).map_err(io::Error::other)?;
    NbdExport::start(&mut command, socket, context)
}

/// Opens a disk for reading. Only one export at a time may use `socket`.
pub(crate) fn open(image: &ToolImage, socket: &Path) -> io::Result<NbdExport> {
    start(&["--read-only"], image, socket, MetaContext::Allocation)
}

/// Opens a disk that no other process has open, for writing.
pub(crate) fn open_writable(image: &ToolImage, socket: &Path) -> io::Result<NbdExport> {
    start(&[], image, socket, MetaContext::Allocation)
}

/// Returns the ranges that a bitmap in `image` has recorded.
pub(super) fn dirty_ranges(image: &ToolImage, bitmap: &str, socket: &Path) -> io::Result<Vec<Range<u64>>> {
    let context = MetaContext::Bitmap(bitmap, GRANULARITY);
    let mut export = start(&["--read-only", "--bitmap", bitmap], image, socket, context)?;
    export.ranges(0..export.size_bytes(), context)
}

/// Returns the ranges that a bitmap has recorded, from a new connection to a guest's QEMU, which exports a disk of `size_bytes`.
pub(crate) fn read_bitmap(stream: UnixStream, bitmap: &str, size_bytes: u64) -> io::Result<Vec<Range<u64>>> {
    rempart_nbd::read_bitmap(stream, MetaContext::Bitmap(bitmap, GRANULARITY), size_bytes)
}

/// A disk that is read from start to end.
pub(super) struct NbdReader {
    export: NbdExport,
    offset: u64,
}

impl NbdReader {
    pub(super) fn open(image: &ToolImage, socket: &Path) -> io::Result<Self> {
        Ok(Self { export: open(image, socket)?, offset: 0 })
    }
}

impl io::Read for NbdReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let left = self.export.size_bytes() - self.offset;
        let count = usize::try_from(left).map_or(buffer.len(), |left| left.min(buffer.len()));
        if count > 0 {
            self.export.read(self.offset, &mut buffer[..count])?;
        }
        self.offset += count as u64;
        Ok(count)
    }
}

/// A disk that reads as zeroes until it is written.
pub(crate) struct NbdWriter(NbdExport);

impl NbdWriter {
    /// Opens a disk that no other process has open.
    pub(crate) fn open(image: &ToolImage, socket: &Path) -> io::Result<Self> {
        open_writable(image, socket).map(Self)
    }

    /// Flushes all writes and closes the disk.
    pub(crate) fn finish(self) -> io::Result<()> {
        self.0.finish()
    }
}

impl RestoreTarget for NbdWriter {
    fn write(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.0.write(offset, bytes)
    }
}

#[test]
fn export_of_a_killed_agent_releases_its_disk() {
    let dir = tempfile::tempdir().expect("a directory");
    let (disk, socket) = (dir.path().join("disk"), dir.path().join("nbd"));
    std::fs::write(&disk, [0; 4096]).expect("written");
    let command = || {
        let mut command = Command::new(rempart_nbd::PROGRAM);
        command.args(["--format", "raw"]).arg(&disk);
        command
    };
    // With --fork, the command returns once the export waits for its client.
    let pid_file = dir.path().join("pid");
    let orphan =
        command().arg("--fork").arg("--pid-file").arg(&pid_file).arg("--socket").arg(&socket).status();
    assert!(orphan.expect("it runs").success());
    drop(NbdExport::start(&mut command(), &socket, MetaContext::Allocation));
    // qemu-nbd locks this file until it exits, and then removes it.
    let Ok(file) = std::fs::OpenOptions::new().write(true).open(&pid_file) else { return };
    let (sender, released) = std::sync::mpsc::channel();
    std::thread::spawn(move || {
        sender.send(rustix::fs::fcntl_lock(&file, rustix::fs::FlockOperation::LockExclusive))
    });
    released.recv_timeout(std::time::Duration::from_secs(30)).expect("it exits").expect("it is unlocked");
}
