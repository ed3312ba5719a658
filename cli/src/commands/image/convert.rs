//! Converts other disk formats with `qemu-img`, if it is installed.
//!
//! An untrusted file may refer to other files, whose content would leak into the image. So QEMU never probes a format, and opens only
//! the files that the caller has chosen.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use rempart_foreign_vm::vmdk;
use rempart_nbd::{MetaContext, NbdExport};
use serde_json::{Value, json};
use tempfile::{TempDir, TempPath};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Command;

use super::content::ForeignFormat;
use super::file::{FileFormat, temporary_file};
use super::segment::Segment;
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::quantity::bytes;
use crate::plumbing::screen::Screen;
use crate::plumbing::untrusted::sanitise;

const PROGRAM: &str = "qemu-img";

/// Returns whether `qemu-img` is on the `PATH`.
pub(crate) fn is_installed() -> bool {
    is_on_path(PROGRAM)
}

/// Returns whether `qemu-nbd` is on the `PATH`. Some systems have only `qemu-img`.
pub(crate) fn has_qemu_nbd() -> bool {
    is_on_path(rempart_nbd::PROGRAM)
}

fn is_on_path(program: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).any(|directory| directory.join(program).is_file())
}

/// Returns instructions for converting the file manually.
pub(super) fn manual_instructions(foreign: ForeignFormat, path: &Path) -> String {
    let (path, new) = (path.display(), path.with_extension("converted.qcow2"));
    format!(
        "Convert it and pass the new file: qemu-img convert -f {} -O qcow2 {path} {} (this command converts automatically if \
         qemu-img is installed; on Debian it is in qemu-utils)",
        foreign.driver,
        new.display()
    )
}

/// A disk as QEMU opens it.
#[derive(Debug)]
pub(crate) struct QemuImage {
    /// The file name for messages.
    pub(crate) name: String,
    /// QEMU's options for the whole disk.
    pub(crate) options: Value,
    /// The files that may be truncated, each with the options that open it alone.
    pub(crate) parts: Vec<(Value, Segment)>,
    /// The temporary directory of the files that the options name, if any.
    pub(crate) scratch: Option<TempDir>,
}

/// An extent in the output of `qemu-img map`.
#[derive(serde::Deserialize)]
struct Extent {
    length: u64,
    data: bool,
    /// Offset in the file. Absent for compressed extents, whose truncation causes a read error instead.
    offset: Option<u64>,
}

/// Returns QEMU's options for a segment in the format `driver`, without a backing file.
pub(crate) fn qemu_options(driver: &str, segment: &Segment) -> Result<Value> {
    let Some(name) = segment.path.to_str() else {
        let why = format!("{PROGRAM} does not support a path that is not UTF-8: {}", segment.path.display());
        return Err(Failure::usage(why).next("Rename the file"));
    };
    let mut file =
        json!({ "driver": if segment.path.is_file() { "file" } else { "host_device" }, "filename": name });
    if segment.offset > 0 {
        file = json!({ "driver": "raw", "offset": segment.offset, "size": segment.size_bytes, "file": file });
    }
    Ok(json!({ "driver": driver, "file": file, "backing": null }))
}

/// Returns the failure for a file that lacks some of its bytes.
pub(crate) fn truncated(name: &str, missing_bytes: u64) -> Failure {
    let why = format!("{name} is truncated: at least {} of its disk are missing", bytes(missing_bytes));
    Failure::usage(why).next("Copy or download it again")
}

/// Refuses a segment that extends past the end of its file, as a member of a truncated archive does.
pub(crate) fn check_present(name: &str, segment: &Segment) -> Result<()> {
    match segment.missing_bytes().map_err(|error| Failure::file("read", &segment.path, &error))? {
        0 => Ok(()),
        missing => Err(truncated(name, missing)),
    }
}

impl QemuImage {
    /// Returns a disk that is in one segment.
    pub(crate) fn single(name: &str, driver: &str, segment: &Segment) -> Result<QemuImage> {
        let unreadable = |error| Failure::file("read", &segment.path, &error);
        check_present(name, segment)?;
        // Only a sparse VMDK with a capacity has its own data.
        if driver == "vmdk"
            && !matches!(vmdk::embedded_descriptor(&segment.read(0, 512).map_err(unreadable)?), Ok(Some(_)))
        {
            return Err(Failure::usage(format!("{name} is not a VMDK that contains its data"))
                .next("If you trust it, convert it in its directory: qemu-img convert -f vmdk -O qcow2 FILE disk.qcow2"));
        }
        let options = qemu_options(driver, segment)?;
        let parts = if driver == "raw" { Vec::new() } else { vec![(options.clone(), segment.clone())] };
        Ok(QemuImage { name: name.to_owned(), options, parts, scratch: None })
    }

    /// Runs a command of `qemu-img` on the disk that `options` describe, and passes each line of its output to `read`.
    async fn run(
        &self,
        command: &[&str],
        options: &Value,
        target: Option<&OsStr>,
        mut read: impl FnMut(&str) -> Result<()>,
    ) -> Result<()> {
        let mut program = Command::new(PROGRAM);
        program.args(command).arg(format!("json:{options}")).args(target).kill_on_drop(true);
        let failed = |error| {
            Failure::usage(format!("cannot run {PROGRAM} to convert {}: {error}", self.name))
                .next("Install it; on Debian it is in qemu-utils")
        };
        let mut child = program
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .map_err(failed)?;
        let mut lines = child.stdout.take().map(|stdout| BufReader::new(stdout).lines());
        let read_all = async {
            while let Some(lines) = &mut lines
                && let Some(line) = lines.next_line().await.map_err(failed)?
            {
                read(&line)?;
            }
            Ok(())
        };
        let ((), output) =
            tokio::try_join!(read_all, async { child.wait_with_output().await.map_err(failed) })?;
        if output.status.success() {
            return Ok(());
        }
        // QEMU repeats the options before the cause.
        let stderr = String::from_utf8_lossy(&output.stderr).replace(&format!("json:{options}"), "the disk");
        let first = stderr.lines().next().unwrap_or_default().trim_start_matches("qemu-img: ");
        let why = sanitise(&first.chars().take(300).collect::<String>());
        Err(Failure::usage(format!("{PROGRAM} cannot convert {}: {why}", self.name)).next(
            "Check that the file is complete and not in use, and that there is enough free space; TMPDIR sets the directory for the converted disk",
        ))
    }

    /// Returns the size of the disk. Refuses one that lacks data, for which `qemu-img` would silently read zeros.
    pub(crate) async fn inspect(&self) -> Result<u64> {
        // This command does not accept the options of backing files.
        let mut top = self.options.clone();
        let is_single = top["backing"].take().is_null();
        let mut info = String::new();
        let collect = |line: &str| {
            info.push_str(line);
            Ok(())
        };
        // A dry run may come before the guest is shut down, so only the conversion respects its lock.
        self.run(&["info", "--force-share", "--output=json"], &top, None, collect).await?;
        let info: Value = serde_json::from_str(&info).unwrap_or_default();
        let backing = info["backing-filename"].as_str().filter(|name| !name.is_empty());
        if let Some(backing) = backing.filter(|_| is_single) {
            return Err(Failure::usage(format!(
                "{} is an overlay that depends on the backing file {backing:?}",
                self.name
            ))
            .next("Flatten it next to its backing file: qemu-img convert -O qcow2 FILE whole.qcow2"));
        }
        let size_bytes = info["virtual-size"].as_u64().unwrap_or(0);
        if size_bytes > rempart_foreign_vm::MAX_DISK_BYTES {
            let most = bytes(rempart_foreign_vm::MAX_DISK_BYTES);
            return Err(Failure::usage(format!("the disk in {} is larger than {most}", self.name))
                .next("Check that this is the right file"));
        }
        for (options, segment) in &self.parts {
            self.check_extents(options, segment.size_bytes).await?;
        }
        Ok(size_bytes)
    }

    /// Refuses a file that is too short for the data that its tables point to. The map may be larger than memory.
    async fn check_extents(&self, options: &Value, file_bytes: u64) -> Result<()> {
        let (mut end, mut total) = (0, 0_u64);
        let add = |line: &str| {
            let extent: Extent = match line.trim_matches(['[', ']', ',']) {
                "" => return Ok(()),
                text => serde_json::from_str(text).map_err(|error| {
                    Failure::failed(format!(
                        "cannot parse the output of {PROGRAM} for {}: {error}",
                        self.name
                    ))
                })?,
            };
            if let Some(offset) = extent.offset.filter(|_| extent.data) {
                (end, total) =
                    (end.max(offset.saturating_add(extent.length)), total.saturating_add(extent.length));
            }
            // A small file whose tables all point to the same data could otherwise fill any disk.
            if total > end {
                return Err(Failure::usage(format!(
                    "{} is corrupt: it uses the same data more than once",
                    self.name
                )));
            }
            Ok(())
        };
        self.run(&["map", "--force-share", "--output=json"], options, None, add).await?;
        if end > file_bytes { Err(truncated(&self.name, end - file_bytes)) } else { Ok(()) }
    }

    /// Returns the files with data that the options name, directly or through a link in the temporary directory.
    pub(crate) fn data_files(&self) -> Vec<PathBuf> {
        let links =
            self.scratch.iter().flat_map(|scratch| scratch.path().read_dir().into_iter().flatten().flatten());
        let linked = links.filter_map(|link| link.path().read_link().ok());
        self.parts.iter().map(|(_, part)| part.path.clone()).chain(linked).collect()
    }

    /// Opens the disk for reading. Fails if a guest has it open.
    pub(crate) fn export(&self, socket: &Path) -> std::io::Result<NbdExport> {
        let (disk, mut command) =
            (format!("json:{}", self.options), std::process::Command::new(rempart_nbd::PROGRAM));
        NbdExport::start(command.arg("--read-only").arg(&disk), socket, MetaContext::Allocation)
            .map_err(|error| std::io::Error::other(error.to_string().replace(&disk, "the disk")))
    }

    /// Writes the disk to a temporary file.
    pub(crate) async fn convert(&self, screen: &Screen, format: FileFormat) -> Result<TempPath> {
        let _work = screen.progress(&format!("converting {}", self.name));
        self.inspect().await?;
        let target = temporary_file()?.into_temp_path();
        self.run(&["convert", "-O", format.name()], &self.options, Some(target.as_os_str()), |_| Ok(()))
            .await?;
        Ok(target)
    }
}
