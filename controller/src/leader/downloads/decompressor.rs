//! The child process that decompresses an untrusted download, from its standard input to its standard output.
//!
//! Invariant: before it reads a byte, it has lost every means to reach the cluster's keys. It is a fresh program without the controller's
//! environment or open files, and seccomp lets it do nothing but read, write and allocate. It needs no privilege for that, so it works
//! in the packaged service and in a container. Its output is as untrusted as its input.

use std::io::{self, Read as _, Write as _};
use std::process::{ExitCode, Stdio};

use rempart_decompress::{CompressionFormat, SIGNATURE_BYTES};
use rustix::process::{Gid, Resource, Rlimit, Uid, geteuid, setrlimit};
use rustix::thread::{set_thread_groups, set_thread_res_gid, set_thread_res_uid};
use seccompiler::{BpfProgram, SeccompAction, SeccompFilter};
use tokio::process::{Child, Command};

/// The argument that makes the controller's program run [`main`].
pub const COMMAND: &str = "--decompress-standard-input";
/// The exit code of a process that could not confine itself, and so has read nothing.
pub(crate) const NOT_CONFINED: u8 = 3;

/// Enough for the highest standard levels of xz and zstd.
const MAX_MEMORY_BYTES: u64 = 768 << 20;
const MAX_CPU_SECONDS: u64 = 3600;
const NOBODY: u32 = 65_534;

/// Starts the process. It is killed when the handle is dropped.
pub(crate) fn spawn() -> io::Result<Child> {
    // This path stays valid when an upgrade replaces the program's file.
    let mut command = Command::new("/proc/self/exe");
    // The allocator would otherwise reserve more than the limit before that is set.
    command.arg(COMMAND).env_clear().env("MIMALLOC_ARENA_RESERVE", "0").current_dir("/");
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).kill_on_drop(true).spawn()
}

/// Runs as the child process, which must have only one thread.
pub fn main() -> ExitCode {
    if drop_privileges().is_err() || restrict_system_calls().is_err() {
        return NOT_CONFINED.into();
    }
    if decompress().is_ok() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn drop_privileges() -> io::Result<()> {
    for (resource, limit) in
        [(Resource::Data, MAX_MEMORY_BYTES), (Resource::Cpu, MAX_CPU_SECONDS), (Resource::Core, 0)]
    {
        setrlimit(resource, Rlimit { current: Some(limit), maximum: Some(limit) })?;
    }
    // Raft must not wait for the processor.
    rustix::process::nice(10)?;
    if geteuid().is_root() {
        let (uid, gid) = (Uid::from_raw(NOBODY), Gid::from_raw(NOBODY));
        set_thread_groups(&[])?;
        set_thread_res_gid(gid, gid, gid)?;
        set_thread_res_uid(uid, uid, uid)?;
    }
    Ok(())
}

fn restrict_system_calls() -> Result<(), seccompiler::Error> {
    let memory = [
        libc::SYS_brk,
        libc::SYS_madvise,
        libc::SYS_mmap,
        libc::SYS_mprotect,
        libc::SYS_mremap,
        libc::SYS_munmap,
    ];
    // Without signal handling, a process that has run out of memory could not end itself.
    let ending = [libc::SYS_exit, libc::SYS_exit_group, libc::SYS_rt_sigaction, libc::SYS_rt_sigreturn];
    let allowed = [libc::SYS_read, libc::SYS_write].into_iter().chain(ending).chain(memory);
    let rules = allowed.map(|call| (call, Vec::new())).collect();
    let refusal = SeccompAction::Errno(libc::EPERM.unsigned_abs());
    let filter =
        SeccompFilter::new(rules, refusal, SeccompAction::Allow, std::env::consts::ARCH.try_into()?)?;
    seccompiler::apply_filter(&BpfProgram::try_from(filter)?)
}

fn decompress() -> io::Result<()> {
    let (mut input, mut output, mut signature) = (
        io::stdin().lock(),
        io::BufWriter::with_capacity(64 << 10, io::stdout().lock()),
        [0; SIGNATURE_BYTES],
    );
    input.read_exact(&mut signature)?;
    let format = CompressionFormat::detect(&signature).ok_or(io::ErrorKind::InvalidData)?;
    io::copy(&mut format.reader(signature.chain(input)), &mut output)?;
    output.flush()
}

#[test]
fn the_filter_refuses_files_sockets_and_signals() {
    // A filter applies only to the thread that installs it.
    let confined = std::thread::spawn(|| {
        let own = rustix::process::getpid();
        restrict_system_calls().unwrap();
        let signal = rustix::process::test_kill_process(own).map_err(io::Error::from);
        [
            std::fs::File::open("/dev/null").map(drop),
            std::os::unix::net::UnixDatagram::unbound().map(drop),
            signal,
        ]
        .map(|result| result.map_err(|error| error.kind()))
    });
    assert_eq!(confined.join().unwrap(), [Err(io::ErrorKind::PermissionDenied); 3]);
}
