use std::convert::Infallible;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::Full;
use hyper::service::service_fn;
use hyper::{Request, Response};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, watch};
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::*;

/// Timeout for events that should be immediate, generous enough for a loaded test host.
const SHORT_TIMEOUT: Duration = Duration::from_secs(60);
/// A timeout that no test reaches.
const NEVER: Duration = Duration::from_secs(3600);

struct Server {
    address: SocketAddr,
    /// Notified when a request for /wait arrives.
    arrived: Arc<Notify>,
    /// Releases the response to that request.
    go_on: Arc<Notify>,
    stop: watch::Sender<bool>,
    task: JoinHandle<io::Result<()>>,
}

/// Starts a server that responds with "hello".
async fn server(limits: ListenerLimits) -> Server {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let (arrived, go_on) = (Arc::new(Notify::new()), Arc::new(Notify::new()));
    let bells = (arrived.clone(), go_on.clone());
    let service = service_fn(move |request: Request<Incoming>| {
        let (arrived, go_on) = bells.clone();
        async move {
            if request.uri().path() == "/wait" {
                arrived.notify_one();
                go_on.notified().await;
            }
            Ok::<_, Infallible>(Response::new(Full::new(Bytes::from_static(b"hello"))))
        }
    });
    let (stop, stopping) = watch::channel(false);
    let task = tokio::spawn(serve(listener, limits, service, stopping));
    Server { address, arrived, go_on, stop, task }
}

async fn send_request(stream: &mut TcpStream, head: &str) -> String {
    stream.write_all(head.as_bytes()).await.unwrap();
    let mut answer = Vec::new();
    let mut buffer = [0; 4096];
    while !answer.ends_with(b"hello") {
        match stream.read(&mut buffer).await {
            Ok(0) | Err(_) => break,
            Ok(length) => answer.extend_from_slice(&buffer[..length]),
        }
    }
    String::from_utf8(answer).unwrap()
}

#[tokio::test]
async fn slow_handshake_times_out_without_blocking_others() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let (_stop, stopping) = watch::channel(false);
    let service = service_fn(|_: Request<Incoming>| async {
        Ok::<_, Infallible>(Response::new(Full::new(Bytes::from_static(b"hello"))))
    });
    let limits = ListenerLimits { header_timeout: Duration::from_millis(500), ..ListenerLimits::new("test") };
    // The test handshake is a single byte.
    let handshake = |mut stream: TcpStream| async {
        let byte = stream.read_u8().await?;
        if byte == b'!' { Ok(stream) } else { Err(io::ErrorKind::InvalidData.into()) }
    };
    tokio::spawn(serve_over(listener, limits, service, stopping, handshake));
    let mut silent = TcpStream::connect(address).await.unwrap();
    let mut wrong = TcpStream::connect(address).await.unwrap();
    wrong.write_all(b"?").await.unwrap();
    let mut right = TcpStream::connect(address).await.unwrap();
    assert!(send_request(&mut right, "!GET / HTTP/1.1\r\nhost: x\r\n\r\n").await.ends_with("hello"));
    closed(&mut wrong).await;
    closed(&mut silent).await;
}

/// Waits until the other side hangs up.
async fn closed(stream: &mut TcpStream) {
    let mut rest = Vec::new();
    let _ = timeout(SHORT_TIMEOUT, stream.read_to_end(&mut rest)).await.expect("it hangs up");
}

#[tokio::test]
async fn request_headers_are_limited() {
    let timeout = Duration::from_millis(500);
    let server = server(ListenerLimits {
        header_timeout: timeout,
        fields: 4,
        head_bytes: 8192,
        ..ListenerLimits::new("test")
    })
    .await;
    let connect = || TcpStream::connect(server.address);

    // A head that never ends.
    let start = Instant::now();
    let mut slow = connect().await.unwrap();
    slow.write_all(b"GET / HTTP/1.1\r\nhost: x\r\n").await.unwrap();
    closed(&mut slow).await;
    assert!(start.elapsed() >= timeout);

    // No request after a response.
    let start = Instant::now();
    let mut idle = connect().await.unwrap();
    assert!(send_request(&mut idle, "GET / HTTP/1.1\r\nhost: x\r\n\r\n").await.starts_with("HTTP/1.1 200"));
    closed(&mut idle).await;
    assert!(start.elapsed() >= timeout);

    // Too many header fields, then an oversized head.
    let fields: String = (0..5).map(|number| format!("a{number}: b\r\n")).collect();
    let many = send_request(&mut connect().await.unwrap(), &format!("GET / HTTP/1.1\r\n{fields}\r\n")).await;
    assert!(many.starts_with("HTTP/1.1 431"), "{many}");
    let long = format!("GET / HTTP/1.1\r\na: {}\r\n\r\n", "b".repeat(20_000));
    let long = send_request(&mut connect().await.unwrap(), &long).await;
    assert!(!long.starts_with("HTTP/1.1 200"), "{long}");
}

#[tokio::test]
async fn idle_connections_are_evicted_at_the_limit() {
    let server =
        server(ListenerLimits { connections: 2001, header_timeout: NEVER, ..ListenerLimits::new("test") })
            .await;
    let mut idle = Vec::new();
    for _ in 0..2000 {
        idle.push(TcpStream::connect(server.address).await.unwrap());
    }
    let mut one = TcpStream::connect(server.address).await.unwrap();
    let answer = timeout(SHORT_TIMEOUT, send_request(&mut one, "GET / HTTP/1.1\r\nhost: x\r\n\r\n")).await;
    assert!(answer.expect("the response is not delayed").ends_with("hello"));
    // When idle connections fill the listener, even ones with a partial head, new clients evict them.
    for stream in &mut idle {
        stream.write_all(b"GET / HTTP/1.1\r\n").await.unwrap();
    }
    for _ in 0..20 {
        let mut another = TcpStream::connect(server.address).await.unwrap();
        assert!(send_request(&mut another, "GET / HTTP/1.1\r\nhost: x\r\n\r\n").await.ends_with("hello"));
        idle.push(another);
    }
    // The oldest connection was evicted first, and the recently used one is still open.
    closed(&mut idle[0]).await;
    assert!(send_request(&mut one, "GET / HTTP/1.1\r\nhost: x\r\n\r\n").await.ends_with("hello"));
}

#[tokio::test]
async fn busy_connections_are_not_evicted() {
    let server = server(ListenerLimits { connections: 1, ..ListenerLimits::new("test") }).await;
    let mut busy = TcpStream::connect(server.address).await.unwrap();
    busy.write_all(b"GET /wait HTTP/1.1\r\nhost: x\r\n\r\n").await.unwrap();
    server.arrived.notified().await;
    // A connection beyond the limit is closed at once, and the busy one is not disturbed.
    let mut excess = TcpStream::connect(server.address).await.unwrap();
    closed(&mut excess).await;
    server.go_on.notify_one();
    let answer = send_request(&mut busy, "").await;
    assert!(answer.ends_with("hello"), "{answer}");
    // Once idle, the first connection is evicted.
    let mut next = TcpStream::connect(server.address).await.unwrap();
    assert!(send_request(&mut next, "GET / HTTP/1.1\r\nhost: x\r\n\r\n").await.ends_with("hello"));
    closed(&mut busy).await;
}

#[tokio::test]
async fn shutdown_completes_requests_in_flight() {
    let server = server(ListenerLimits { grace: NEVER, ..ListenerLimits::new("test") }).await;
    let mut idle = TcpStream::connect(server.address).await.unwrap();
    send_request(&mut idle, "GET / HTTP/1.1\r\nhost: x\r\n\r\n").await;
    let mut busy = TcpStream::connect(server.address).await.unwrap();
    busy.write_all(b"GET /wait HTTP/1.1\r\nhost: x\r\n\r\n").await.unwrap();
    server.arrived.notified().await;
    server.stop.send_replace(true);
    closed(&mut idle).await;
    server.go_on.notify_one();
    let answer = send_request(&mut busy, "").await;
    assert!(answer.ends_with("hello"), "{answer}");
    timeout(SHORT_TIMEOUT, server.task).await.expect("it ends").unwrap().unwrap();
}

#[tokio::test]
async fn a_client_that_stops_reading_loses_its_connection() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let service = service_fn(|request: Request<Incoming>| async move {
        let body = if request.uri().path() == "/large" { vec![0; 64 << 20] } else { b"hello".to_vec() };
        Ok::<_, Infallible>(Response::new(Full::new(Bytes::from(body))))
    });
    let limits = ListenerLimits {
        connections: 1,
        header_timeout: NEVER,
        send_timeout_ms: 200,
        ..ListenerLimits::new("test")
    };
    let (_stop, stopping) = watch::channel(false);
    tokio::spawn(serve(listener, limits, service, stopping));
    let mut stalled = TcpStream::connect(address).await.unwrap();
    stalled.write_all(b"GET /large HTTP/1.1\r\nhost: x\r\n\r\n").await.unwrap();
    stalled.readable().await.unwrap();
    // The listener closes the connection silently, and answers further data with a reset.
    let deadline = Instant::now() + SHORT_TIMEOUT;
    while stalled.write_all(b"\r\n").await.is_ok() {
        assert!(Instant::now() < deadline);
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}
