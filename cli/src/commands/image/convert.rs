//! Converts other disk formats to qcow2 with `qemu-img`, if it is installed.
//!
//! An untrusted file may refer to other files, whose content would leak into the image. Only the given file is ever opened.

use std::fs::File;
use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};

use serde_json::{Value, json};
use tokio::process::Command;

use super::content::ForeignFormat;
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::quantity::bytes;
use crate::plumbing::screen::Screen;

const PROGRAM: &str = "qemu-img";

/// A disk inside a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ArchiveMember {
    pub(super) name: String,
    pub(super) offset: u64,
    pub(super) size_bytes: u64,
}

/// Returns whether `qemu-img` is on the `PATH`.
pub(super) fn is_installed() -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).any(|directory| directory.join(PROGRAM).is_file())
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

/// Writes the disk at `path`, or the one inside of it, to `target` as qcow2.
pub(super) async fn convert(
    screen: &Screen,
    path: &Path,
    (foreign, member): (ForeignFormat, Option<&ArchiveMember>),
    target: &Path,
) -> Result<()> {
    let _work = screen.progress(&format!("converting {}", path.display()));
    let source = source(path, foreign, member)?;
    let run = async |arguments: &[&std::ffi::OsStr]| -> Result<Output> {
        let mut command = Command::new(PROGRAM);
        command.args(arguments).stdin(Stdio::null()).kill_on_drop(true);
        let output = command.output().await;
        let output = output.map_err(|error| Failure::failed(format!("cannot start {PROGRAM}: {error}")))?;
        if output.status.success() {
            return Ok(output);
        }
        let stderr = String::from_utf8_lossy(&output.stderr);
        let last = stderr.lines().last().unwrap_or_default().chars().take(300).collect::<String>();
        Err(Failure::usage(format!("{PROGRAM} cannot convert {}: {last}", path.display())).next(
            "Check that the file is complete and that there is enough free space; TMPDIR sets the directory for the converted disk",
        ))
    };
    let info = run(&["info".as_ref(), "--output=json".as_ref(), source.as_ref()]).await?;
    let info: Value = serde_json::from_slice(&info.stdout).unwrap_or_default();
    if let Some(backing) = info["backing-filename"].as_str().filter(|name| !name.is_empty()) {
        return Err(Failure::usage(format!(
            "{} is an overlay that depends on the backing file {backing:?}",
            path.display()
        ))
        .next("Flatten it next to its backing file: qemu-img convert -O qcow2 FILE whole.qcow2"));
    }
    let map = run(&["map".as_ref(), "--output=json".as_ref(), source.as_ref()]).await?;
    check_complete(path, member, &map.stdout)?;
    let arguments =
        ["convert".as_ref(), "-O".as_ref(), "qcow2".as_ref(), source.as_ref(), target.as_os_str()];
    run(&arguments).await.map(|_| ())
}

/// An extent in the output of `qemu-img map`.
#[derive(serde::Deserialize)]
struct Extent {
    length: u64,
    data: bool,
    /// Offset in the file. Absent for compressed extents, whose truncation causes a read error instead.
    offset: Option<u64>,
}

/// Rejects a truncated file, for which `qemu-img` would silently read zeros.
fn check_complete(path: &Path, member: Option<&ArchiveMember>, map: &[u8]) -> Result<()> {
    let extents: Vec<Extent> = serde_json::from_slice(map).map_err(|error| {
        Failure::failed(format!("cannot parse the output of {PROGRAM} for {}: {error}", path.display()))
    })?;
    let end = |extent: &Extent| Some(extent.offset?.saturating_add(extent.length));
    let needed = extents.iter().filter(|extent| extent.data).filter_map(end).max().unwrap_or(0);
    let file_bytes = std::fs::metadata(path).map_err(|error| Failure::file("read", path, &error))?.len();
    let available =
        member.map_or(file_bytes, |member| member.size_bytes.min(file_bytes.saturating_sub(member.offset)));
    if needed <= available {
        return Ok(());
    }
    let missing = bytes(needed - available);
    Err(Failure::usage(format!(
        "{} is truncated: at least {missing} of its disk are missing",
        path.display()
    ))
    .next("Copy or download it again"))
}

/// Returns QEMU's `json:` source for the file, with an explicit format (no probing) and no backing file.
fn source(path: &Path, foreign: ForeignFormat, member: Option<&ArchiveMember>) -> Result<String> {
    let absolute_path = std::path::absolute(path).map_err(|error| Failure::file("find", path, &error))?;
    let Some(name) = absolute_path.to_str() else {
        return Err(Failure::usage(format!(
            "{PROGRAM} does not support a path that is not UTF-8: {}",
            path.display()
        ))
        .next("Rename the file"));
    };
    let mut file = json!({ "driver": "file", "filename": name });
    if foreign.driver == "vmdk" {
        check_vmdk(path, member.map_or(0, |member| member.offset))?;
    }
    if let Some(member) = member {
        file = json!({ "driver": "raw", "offset": member.offset, "size": member.size_bytes, "file": file });
    }
    Ok(format!("json:{}", json!({ "driver": foreign.driver, "file": file, "backing": null })))
}

/// Rejects a VMDK with zero capacity, whose data is in other files that it names.
fn check_vmdk(path: &Path, offset: u64) -> Result<()> {
    let mut capacity = [0; 8];
    let read = File::open(path).and_then(|mut file| {
        file.seek(SeekFrom::Start(offset + 12))?;
        file.read_exact(&mut capacity)
    });
    read.map_err(|error| Failure::file("read", path, &error))?;
    if u64::from_le_bytes(capacity) != 0 {
        return Ok(());
    }
    Err(Failure::usage(format!("{} is a VMDK whose data is in other files", path.display())).next(
        "Convert it in the directory of those files: qemu-img convert -f vmdk -O qcow2 FILE disk.qcow2",
    ))
}

/// Returns the disks in an appliance (OVA), which is a tar archive.
pub(super) fn appliance_disks(path: &Path) -> std::io::Result<Vec<ArchiveMember>> {
    members(path, "vmdk")
}

/// Returns the OVF descriptor in an appliance, cut to `max_bytes`; none if the file is not an archive that has one.
pub(crate) fn appliance_descriptor(path: &Path, max_bytes: u64) -> std::io::Result<Option<Vec<u8>>> {
    let Some(member) = members(path, "ovf")?.into_iter().next() else { return Ok(None) };
    let (mut file, mut bytes) = (File::open(path)?, Vec::new());
    file.seek(SeekFrom::Start(member.offset))?;
    file.take(member.size_bytes.min(max_bytes)).read_to_end(&mut bytes)?;
    Ok(Some(bytes))
}

/// Returns the members of a tar archive that have this extension.
fn members(path: &Path, wanted: &str) -> std::io::Result<Vec<ArchiveMember>> {
    const BLOCK: u64 = 512;
    let mut file = File::open(path)?;
    let (mut offset, mut found) = (0, Vec::new());
    let mut header = [0; 512];
    // Each member's header follows the previous member's data; the final header is empty or missing.
    while file.seek(SeekFrom::Start(offset)).and_then(|_| file.read_exact(&mut header)).is_ok()
        && header[0] != 0
    {
        let text = |range: std::ops::Range<usize>| {
            String::from_utf8_lossy(&header[range]).trim_matches(['\0', ' ']).to_owned()
        };
        let Some(size_bytes) = size(&header[124..136]) else { break };
        let name = text(0..100);
        offset += BLOCK;
        if PathBuf::from(&name).extension().is_some_and(|extension| extension.eq_ignore_ascii_case(wanted)) {
            found.push(ArchiveMember { name, offset, size_bytes });
        }
        offset = match offset.checked_add(size_bytes.div_ceil(BLOCK) * BLOCK) {
            Some(next) => next,
            None => break,
        };
    }
    Ok(found)
}

/// Parses a tar size field: octal, or binary above 8 GiB, as the first bit indicates.
fn size(field: &[u8]) -> Option<u64> {
    if field[0] & 0x80 != 0 {
        return Some(field[4..].iter().fold(0, |size, byte| (size << 8) | u64::from(*byte)));
    }
    let text = std::str::from_utf8(field).ok()?;
    u64::from_str_radix(text.trim_matches(['\0', ' ']), 8).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disks_are_found_in_an_ova() {
        let dir = tempfile::tempdir().unwrap();
        for (name, length) in [("vm.ovf", 33), ("disk.VMDK", 1000), ("vm.mf", 7)] {
            std::fs::write(dir.path().join(name), vec![b'x'; length]).unwrap();
        }
        let ova = dir.path().join("a.ova");
        let mut tar = std::process::Command::new("tar");
        tar.args(["--format=ustar", "-cf"]).arg(&ova).arg("-C").arg(dir.path()).args([
            "vm.ovf",
            "disk.VMDK",
            "vm.mf",
        ]);
        assert!(tar.status().unwrap().success());
        let found = appliance_disks(&ova).unwrap();
        assert_eq!(found, [ArchiveMember { name: "disk.VMDK".to_owned(), offset: 1536, size_bytes: 1000 }]);
        assert_eq!(std::fs::read(&ova).unwrap()[1536], b'x');
        std::fs::write(&ova, "no archive").unwrap();
        assert_eq!(appliance_disks(&ova).unwrap(), []);
    }
}
