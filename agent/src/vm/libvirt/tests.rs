//! Without a libvirtd; `agent/tests/libvirt.rs` has one.

use super::*;
use std::os::unix::net::UnixListener;
use std::path::Path;
use std::time::{Duration, Instant};

/// Upper bound for immediate operations, even on a busy machine. A call that reaches libvirt may take longer.
const AT_ONCE: Duration = Duration::from_secs(30);

fn uri(socket: &Path) -> String {
    format!("qemu+unix:///system?socket={}", socket.display())
}

/// Checks that a call fails immediately as unavailable, and names the URI.
fn check_unavailable(libvirt: &Libvirt, reason: &str) {
    let begin = Instant::now();
    match libvirt.domains() {
        Err(HypervisorError::Unavailable(message)) => {
            assert!(message.starts_with("libvirtd at qemu+unix://"), "{message}");
            assert!(message.contains(reason), "{message}");
        }
        other => panic!("there is no libvirtd, and yet: {other:?}"),
    }
    assert!(begin.elapsed() < AT_ONCE);
}

#[test]
fn missing_socket_is_unavailable() {
    let directory = tempfile::tempdir().unwrap();
    let libvirt = Libvirt::connect(&uri(&directory.path().join("sock"))).unwrap();
    check_unavailable(&libvirt, "No such file or directory");
}

#[test]
fn unresponsive_then_closed_socket_is_unavailable() {
    let directory = tempfile::tempdir().unwrap();
    let socket = directory.path().join("sock");
    let listener = UnixListener::bind(&socket).unwrap();
    let begin = Instant::now();
    let libvirt = Libvirt::connect(&uri(&socket)).unwrap();
    assert!(begin.elapsed() < AT_ONCE);
    check_unavailable(&libvirt, "no response yet");
    drop(listener);
    let deadline = Instant::now() + AT_ONCE;
    loop {
        match libvirt.survey() {
            Err(HypervisorError::Unavailable(message)) if message.contains("no response yet") => {}
            Err(HypervisorError::Unavailable(_)) => break,
            other => panic!("{other:?}"),
        }
        assert!(Instant::now() < deadline, "timed out waiting for the call to fail");
        std::thread::sleep(Duration::from_millis(20));
    }
}

#[test]
fn invalid_uri_is_reported() {
    let libvirt = Libvirt::connect("nonsense://").unwrap();
    assert!(
        matches!(libvirt.domains(), Err(HypervisorError::Unavailable(message)) if message.contains("nonsense"))
    );
}
