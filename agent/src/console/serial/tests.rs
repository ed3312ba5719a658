use super::*;
use std::os::unix::fs::FileTypeExt as _;
use std::time::Duration;
use tokio::net::UnixListener;

const GUEST: Uuid = Uuid::from_u128(7);

/// A guest's directory with QEMU's end of its serial port.
fn guest() -> (tempfile::TempDir, SerialPorts, UnixListener) {
    let dir = tempfile::Builder::new().prefix("rs").tempdir_in("/tmp").unwrap();
    let data = DataDir::new(dir.path());
    std::fs::create_dir_all(data.run_dir(GUEST)).unwrap();
    std::fs::write(data.run_dir(GUEST).join("serial.log"), "said before\n").unwrap();
    let listener = UnixListener::bind(data.run_dir(GUEST).join("serial.sock")).unwrap();
    (dir, SerialPorts::new(data), listener)
}

async fn expect_output(viewer: &mut SerialViewer, expected: &str) {
    let mut received = Vec::new();
    let all = async {
        while !String::from_utf8_lossy(&received).ends_with(expected) {
            received.extend(viewer.next().await.expect("more"));
        }
    };
    assert!(
        tokio::time::timeout(Duration::from_secs(20), all).await.is_ok(),
        "{}",
        String::from_utf8_lossy(&received)
    );
}

#[tokio::test]
async fn all_viewers_share_output_and_input() {
    let (_dir, serials, listener) = guest();
    let mut first = serials.watch(GUEST).await.unwrap();
    let (mut qemu, _) = listener.accept().await.unwrap();
    expect_output(&mut first, "said before\n").await;
    qemu.write_all(b"one\n").await.unwrap();
    expect_output(&mut first, "one\n").await;
    let mut second = serials.watch(GUEST).await.unwrap();
    expect_output(&mut second, "said before\none\n").await;
    qemu.write_all(b"two\n").await.unwrap();
    expect_output(&mut first, "two\n").await;
    expect_output(&mut second, "two\n").await;
    assert!(first.input().send(b"a".to_vec()).await && second.input().send(b"b".to_vec()).await);
    let mut typed = [0; 2];
    qemu.read_exact(&mut typed).await.unwrap();
    assert_eq!(&typed, b"ab");
    // The last viewer to leave closes the port; the next one reopens it.
    drop((first, second));
    assert_eq!(qemu.read(&mut typed).await.unwrap(), 0);
    let third = serials.watch(GUEST).await.unwrap();
    let (qemu, _) = listener.accept().await.unwrap();
    // The guest goes off.
    drop((qemu, listener));
    let mut third = third;
    expect_output(&mut third, "said before\n").await;
    assert_eq!(third.next().await, None);
    assert!(serials.watch(GUEST).await.is_err(), "the socket has no listener");
}

#[tokio::test]
async fn slow_viewer_blocks_neither_guest_nor_other_viewers() {
    let (_dir, serials, listener) = guest();
    let mut asleep = serials.watch(GUEST).await.unwrap();
    let (mut qemu, _) = listener.accept().await.unwrap();
    let mut awake = serials.watch(GUEST).await.unwrap();
    let flood = 8 * RING_BYTES;
    tokio::time::timeout(Duration::from_secs(60), qemu.write_all(&vec![b'x'; flood])).await.unwrap().unwrap();
    qemu.write_all(b"the end").await.unwrap();
    expect_output(&mut awake, "the end").await;
    let ring = asleep.port.output.ring.lock().read(0, usize::MAX);
    assert_eq!(ring.bytes.len(), RING_BYTES, "no more is kept");
    let first = String::from_utf8(asleep.next().await.unwrap()).unwrap();
    assert_eq!(first, format!("\r\n[{} bytes of output skipped]\r\n", ring.missed));
    expect_output(&mut asleep, "the end").await;
}

#[tokio::test]
async fn input_is_queued_until_the_guest_reads_it() {
    let (dir, serials, listener) = guest();
    let socket = dir.path().join(format!("guests/{GUEST}/serial.sock"));
    assert!(std::fs::metadata(socket).unwrap().file_type().is_socket());
    let viewer = serials.watch(GUEST).await.unwrap();
    let (mut qemu, _) = listener.accept().await.unwrap();
    let input = viewer.input();
    let typing = tokio::spawn(async move {
        for _ in 0..200 {
            assert!(input.send(vec![b't'; CHUNK_BYTES]).await);
        }
    });
    // Once the guest reads, all input arrives.
    let mut taken = 0;
    let mut chunk = vec![0; CHUNK_BYTES];
    while taken < 200 * CHUNK_BYTES {
        taken += qemu.read(&mut chunk).await.unwrap();
    }
    typing.await.unwrap();
}
