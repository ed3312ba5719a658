//! Creates, enters and deletes named network namespaces.
//!
//! A namespace is pinned by a mount below `/run/netns`, in the mount namespace of the process `Host::mounts_of`. A mount in the
//! agent's own mount namespace would disappear when the agent exits, and the guests' taps with it.

use std::fs::{self, File};
use std::os::fd::AsFd as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{io, thread};

use rustix::fs::statfs;
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use crate::error::{Error, ErrorContext as _};

/// The kernel's file system of namespaces (`NSFS_MAGIC`).
const NAMESPACES: rustix::fs::FsWord = 0x6e73_6673;

/// A network namespace with a name.
#[derive(Debug, Clone)]
pub(crate) struct Namespace {
    name: String,
    mounts_of: u32,
}

impl Namespace {
    pub(crate) fn named(name: String, mounts_of: u32) -> Namespace {
        Namespace { name, mounts_of }
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    pub(crate) fn path(&self) -> PathBuf {
        PathBuf::from(format!("/proc/{}/root/run/netns/{}", self.mounts_of, self.name))
    }

    /// Returns whether the namespace exists and is pinned.
    pub(crate) fn exists(&self) -> bool {
        statfs(self.path()).is_ok_and(|system| system.f_type == NAMESPACES)
    }

    pub(crate) fn create(&self) -> Result<(), Error> {
        // A stale file remains if `ip` is killed between creating the file and mounting on it.
        if self.path().exists() {
            self.ip_netns("delete")?;
        }
        self.ip_netns("add")
    }

    pub(crate) fn delete(&self) -> Result<(), Error> {
        self.ip_netns("delete")
    }

    fn ip_netns(&self, verb: &str) -> Result<(), Error> {
        let mut command = Command::new("nsenter");
        command
            .arg(format!("--mount=/proc/{}/ns/mnt", self.mounts_of))
            .args(["ip", "netns", verb, &self.name]);
        run(&mut command, "").map(drop).with_action(|| format!("ip netns {verb} {}", self.name))
    }
}

/// Runs `work` in a network namespace, on a temporary thread. Child processes inherit the namespace.
pub(crate) fn in_namespace<T: Send>(
    path: &Path,
    work: impl FnOnce() -> Result<T, Error> + Send,
) -> Result<T, Error> {
    let enter = || -> io::Result<()> {
        let namespace = File::open(path)?;
        Ok(move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network))?)
    };
    let work = || {
        enter()
            .with_action(|| format!("enter the network namespace {}", path.display()))
            .and_then(|()| work())
    };
    thread::scope(|scope| match scope.spawn(work).join() {
        Ok(result) => result,
        Err(panic) => std::panic::resume_unwind(panic),
    })
}

/// Runs `ip` with `input` on stdin and returns its stdout.
pub(crate) fn ip(arguments: &[&str], input: &str) -> io::Result<String> {
    Ok(String::from_utf8_lossy(&run(Command::new("ip").args(arguments), input)?).into_owned())
}

/// Runs a program with `input` on stdin and returns its stdout. On failure, the error contains its stderr.
pub(crate) fn run(command: &mut Command, input: &str) -> io::Result<Vec<u8>> {
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
    if let Some(mut stdin) = child.stdin.take() {
        // If the program exits early, its stderr explains why.
        let _ = io::Write::write_all(&mut stdin, input.as_bytes());
    }
    let output = child.wait_with_output()?;
    if output.status.success() {
        return Ok(output.stdout);
    }
    Err(io::Error::other(format!("{}: {}", output.status, String::from_utf8_lossy(&output.stderr).trim())))
}

/// Sets a sysctl of the calling thread's network namespace. Writes only if the value differs, because writing some sysctls resets
/// others.
pub(crate) fn sysctl(name: &str, value: &str) -> Result<(), Error> {
    let path = format!("/proc/sys/net/{name}");
    let set = || if fs::read_to_string(&path)?.trim() == value { Ok(()) } else { fs::write(&path, value) };
    set().with_action(|| format!("write {value} to {path}"))
}
