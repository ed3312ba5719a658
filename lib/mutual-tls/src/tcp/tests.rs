//! Simulates a vanished peer by taking down the loopback device in a private network namespace.

use super::*;
use std::process::Command;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

const NAME: &str = "tcp::tests::keepalive_detects_a_dead_peer";
/// Environment variable that is set inside the namespace.
const IN_NAMESPACE: &str = "REMPART_TEST_OWN_NETWORK";

#[test]
fn keepalive_detects_a_dead_peer() {
    if std::env::var_os(IN_NAMESPACE).is_some() {
        return tokio::runtime::Runtime::new().unwrap().block_on(run_in_namespace());
    }
    // The namespace must cover the whole process, so the test re-executes itself.
    let output = Command::new("unshare")
        .args(["--map-root-user", "--net"])
        .arg(std::env::current_exe().unwrap())
        .args(["--exact", NAME, "--nocapture"])
        .env(IN_NAMESPACE, "1")
        .output()
        .unwrap();
    let (printed, why) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success() && printed.contains("1 passed"), "{printed}{why}");
}

fn loopback(state: &str) {
    let status = Command::new("ip").args(["link", "set", "lo", state]).status().unwrap();
    assert!(status.success(), "ip link set lo {state}");
}

/// Returns both ends of a connection, configured by `configure_socket`.
async fn connection(listener: &TcpListener) -> (TcpStream, TcpStream) {
    let dialled = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    let (accepted, _) = listener.accept().await.unwrap();
    configure_socket(&dialled).unwrap();
    configure_socket(&accepted).unwrap();
    (dialled, accepted)
}

async fn expect_broken(mut end: TcpStream) {
    let error = end.read_u8().await.unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::TimedOut, "{error}");
}

async fn run_in_namespace() {
    loopback("up");
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (silent, active) = connection(&listener).await;
    let (mut talking, listening) = connection(&listener).await;
    let (never_tended, _other) = {
        let dialled = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        (dialled, listener.accept().await.unwrap())
    };
    loopback("down");
    talking.write_all(b"under way").await.unwrap();
    let all = async {
        tokio::join!(
            expect_broken(silent),
            expect_broken(active),
            expect_broken(talking),
            expect_broken(listening)
        )
    };
    // The Linux defaults are two hours (keepalive) and 15 minutes (retransmission).
    tokio::time::timeout(4 * DEAD_PEER_TIMEOUT, all).await.expect("all four ends break");
    let mut byte = [0];
    let still = never_tended.try_read(&mut byte).unwrap_err();
    assert_eq!(
        still.kind(),
        io::ErrorKind::WouldBlock,
        "it breaks without being tended: this test tests nothing"
    );
}
