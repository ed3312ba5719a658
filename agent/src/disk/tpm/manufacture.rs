//! Manufactures a TPM 2.0 with swtpm's programs.
//!
//! libvirt could do that too, but then a missing state would look like a new TPM, and three power cuts would lock it.
//! The endorsement keys get no certificates: nobody would trust a certificate authority that exists only on one host.

use super::working_copy::{FILE_NAME, read_complete};
use crate::disk::scratch;
use std::io::{self, Read as _, Write as _};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

/// The number of failed authorisations that lock the TPM, as Windows sets it. Each power cut or forced stop counts as a failure, and
/// swtpm's own limit is three.
const MAX_FAILURES: u32 = 32;
/// The interval at which the TPM decrements its failure counter.
const RECOVERY_SECONDS: u32 = 600;

// The constants of the TPM 2.0 specification, part 2.
const ST_NO_SESSIONS: u16 = 0x8001;
const ST_SESSIONS: u16 = 0x8002;
const CC_DICTIONARY_ATTACK_PARAMETERS: u32 = 0x13a;
const CC_SHUTDOWN: u32 = 0x145;
const RH_LOCKOUT: u32 = 0x4000_000a;
const RS_PW: u32 = 0x4000_0009;
/// The size of the tag, the length and the code, with which every command and response starts.
const HEADER_BYTES: usize = 10;

const COMMAND_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the state file of a new TPM.
pub(super) fn new_tpm() -> io::Result<Vec<u8>> {
    let directory = scratch::directory_in_memory()?;
    let options = ["--tpm2", "--createek", "--pcr-banks", "sha256", "--config", "/dev/null", "--tpm-state"];
    scratch::run(Command::new("swtpm_setup").args(options).arg(directory.path()))?;
    raise_lockout_limit(directory.path())?;
    read_complete(&directory.path().join(FILE_NAME))?
        .ok_or_else(|| io::Error::other("swtpm left no complete state"))
}

fn raise_lockout_limit(directory: &Path) -> io::Result<()> {
    let (mut socket, theirs) = UnixStream::pair()?;
    socket.set_read_timeout(Some(COMMAND_TIMEOUT))?;
    let mut swtpm = Command::new("swtpm")
        .args([
            "socket",
            "--tpm2",
            "--server",
            "fd=0",
            "--terminate",
            "--flags",
            "not-need-init,startup-clear",
        ])
        .args(["--tpmstate", &format!("dir={}", directory.display())])
        .stdin(OwnedFd::from(theirs))
        .stderr(Stdio::null())
        .spawn()?;
    // The session has an empty password: its handle, no nonce, no attributes and no HMAC.
    let session = [&9_u32.to_be_bytes()[..], &RS_PW.to_be_bytes(), &[0; 5]].concat();
    let limits = [MAX_FAILURES, RECOVERY_SECONDS, RECOVERY_SECONDS].map(u32::to_be_bytes).concat();
    let parameters = [&RH_LOCKOUT.to_be_bytes()[..], &session, &limits].concat();
    let outcome = execute(&mut socket, ST_SESSIONS, CC_DICTIONARY_ATTACK_PARAMETERS, &parameters)
        .and_then(|()| execute(&mut socket, ST_NO_SESSIONS, CC_SHUTDOWN, &[0, 0]));
    // swtpm writes its file before it responds.
    swtpm.kill()?;
    swtpm.wait()?;
    outcome
}

fn execute(socket: &mut UnixStream, tag: u16, code: u32, parameters: &[u8]) -> io::Result<()> {
    let length = u32::try_from(HEADER_BYTES + parameters.len()).map_err(io::Error::other)?;
    socket.write_all(
        &[&tag.to_be_bytes()[..], &length.to_be_bytes(), &code.to_be_bytes(), parameters].concat(),
    )?;
    let mut header = [0; HEADER_BYTES];
    socket.read_exact(&mut header)?;
    let [_, _, length @ .., _, _, _, _] = header;
    let rest = u64::from(u32::from_be_bytes(length)).saturating_sub(HEADER_BYTES as u64);
    io::copy(&mut socket.take(rest), &mut io::sink())?;
    match header.last_chunk().map(|status| u32::from_be_bytes(*status)) {
        Some(status @ 1..) => {
            Err(io::Error::other(format!("swtpm answered command {code:#x} with {status:#x}")))
        }
        _ => Ok(()),
    }
}
