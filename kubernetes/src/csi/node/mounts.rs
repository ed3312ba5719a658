//! Creates, inspects and removes mounts. It asks the kernel which device is behind a path, and never assumes that a mount is the
//! right one.

use std::ffi::OsStr;
use std::fmt::Display;
use std::fs;
use std::io::ErrorKind;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use rustix::fs::{AtFlags, CWD, FileType, Statx, StatxAttributes, StatxFlags, statx};
use rustix::io::Errno;
use tonic::Status;

use super::device::Device;
use crate::csi::request::{FileSystem, MountOptions};

pub(super) fn failed(action: &str, path: &Path, error: impl Display) -> Status {
    Status::internal(format!("Cannot {action} {}: {error}", path.display()))
}

/// Runs a program, and returns its output if it exits with one of the `accepted` codes.
pub(super) fn run(
    program: &str,
    options: &[&str],
    paths: &[&Path],
    accepted: &[i32],
) -> Result<Output, Status> {
    let mut command = Command::new(program);
    command.args(options).args(paths.iter().map(OsStr::new)).env("LC_ALL", "C").stdin(Stdio::null());
    let output = command.output().map_err(|error| failed("run", Path::new(program), error))?;
    if output.status.code().is_some_and(|code| accepted.contains(&code)) {
        return Ok(output);
    }
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).trim().to_owned();
    Err(Status::internal(format!("{program} failed ({}): {text}", output.status)))
}

/// Returns the attributes of `path` if it is a mount point.
fn mount_point(path: &Path) -> Result<Option<Statx>, Errno> {
    match statx(CWD, path, AtFlags::empty(), StatxFlags::TYPE) {
        Err(Errno::NOENT) => Ok(None),
        found => {
            found.map(|found| found.stx_attributes.contains(StatxAttributes::MOUNT_ROOT).then_some(found))
        }
    }
}

/// Returns the device whose file system or device file is mounted at a mount point.
fn device_of(mount: &Statx) -> Option<Device> {
    match FileType::from_raw_mode(mount.stx_mode.into()) {
        FileType::BlockDevice => Device::with_number(mount.stx_rdev_major, mount.stx_rdev_minor),
        _ => Device::with_number(mount.stx_dev_major, mount.stx_dev_minor),
    }
}

/// Returns the device that is mounted at `path`.
pub(super) fn existing(path: &Path) -> Result<Device, Status> {
    let mount = mount_point(path).map_err(|error| failed("inspect", path, error))?;
    mount
        .as_ref()
        .and_then(device_of)
        .ok_or_else(|| Status::not_found(format!("No volume is mounted at {}.", path.display())))
}

/// Returns whether `path` is a stale mount, whose disk was detached while it was in use.
pub(super) fn is_stale(path: &Path) -> bool {
    match mount_point(path) {
        Ok(mount) => mount.is_some_and(|mount| device_of(&mount).is_none()),
        // XFS shuts down when it loses its disk.
        Err(error) => error == Errno::IO,
    }
}

/// Returns whether `device` is mounted at `path`. Fails if anything else is.
pub(super) fn is_mounted(device: &Device, path: &Path) -> Result<bool, Status> {
    match mount_point(path).map_err(|error| failed("inspect", path, error))? {
        None => Ok(false),
        Some(mount) if device_of(&mount).as_ref() == Some(device) => Ok(true),
        Some(_) => Err(Status::already_exists(format!(
            "Another device is mounted at {}. Drain the node, so that it is unmounted.",
            path.display()
        ))),
    }
}

pub(super) fn mount(
    device: &Device,
    file_system: FileSystem,
    options: &MountOptions,
    path: &Path,
) -> Result<(), Status> {
    let mut flags = options.flags.clone();
    flags.push(if options.is_read_only { "ro" } else { "rw" }.to_owned());
    // A copy has the UUID of its original, which may be mounted on the same node.
    flags.extend((file_system == FileSystem::Xfs).then(|| "nouuid".to_owned()));
    fs::create_dir_all(path).map_err(|error| failed("create", path, error))?;
    run(
        "mount",
        &["--types", file_system.name(), "--options", &flags.join(","), "--"],
        &[&device.path(), path],
        &[0],
    )
    .map(drop)
}

/// Binds the directory or device file `source`, which belongs to `device`, to `target`.
pub(super) fn bind(device: &Device, source: &Path, target: &Path, is_read_only: bool) -> Result<(), Status> {
    if is_mounted(device, target)? {
        let flags = rustix::fs::statvfs(target).map_err(|error| failed("inspect", target, error))?.f_flag;
        if !is_read_only || flags.contains(rustix::fs::StatVfsMountFlags::RDONLY) {
            return Ok(());
        }
        // An interrupted attempt has left the mount writable. No pod has it yet, because that call did not succeed.
        unmount(target)?;
    }
    let created = if source.is_dir() {
        fs::create_dir_all(target)
    } else {
        fs::File::options().append(true).create(true).open(target).map(drop)
    };
    created.map_err(|error| failed("create", target, error))?;
    run("mount", &["--options", if is_read_only { "bind,ro" } else { "bind" }, "--"], &[source, target], &[0])
        .map(drop)
}

/// Removes all mounts at `path`.
pub(super) fn unmount(path: &Path) -> Result<(), Status> {
    // `statx` may fail on a stale mount, which must be removed too.
    while !matches!(mount_point(path), Ok(None)) {
        run("umount", &["--no-canonicalize", "--"], &[path], &[0])?;
    }
    Ok(())
}

/// Removes an unmounted file or empty directory. It never removes a directory's contents.
pub(super) fn remove_mount_point(path: &Path) -> Result<(), Status> {
    match if path.is_dir() { fs::remove_dir(path) } else { fs::remove_file(path) } {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(failed("remove", path, error)),
        _ => Ok(()),
    }
}
