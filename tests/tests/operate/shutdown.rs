//! Tests controller shutdown (during startup, when idle, and on a second signal) and systemd notifications.

use std::fs;
use std::os::unix::net::UnixDatagram;
use std::path::Path;
use std::process::ExitStatus;

use rempart_tests::{Cluster, Daemon, Layout, WAIT_TIMEOUT, until, until_some};
use rustix::process::Signal;

async fn wait_for_exit(daemon: &mut Daemon) -> ExitStatus {
    until_some("the controller to end", WAIT_TIMEOUT, || {
        let (status, log) = (daemon.exited(), daemon.log());
        async move { status.ok_or(log) }
    })
    .await
}

/// Whether a Postgres of this directory runs.
fn is_postgres_running(data: &Path) -> bool {
    let data = data.display().to_string();
    fs::read_dir("/proc").expect("/proc").flatten().any(|entry| {
        let command = fs::read(entry.path().join("cmdline")).unwrap_or_default();
        let command = String::from_utf8_lossy(&command).into_owned();
        command.contains("postgres") && command.contains(&data)
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sigterm_during_startup_exits_cleanly() {
    // Send the signal at each stage of startup, identified by a path that exists by then.
    for fact in ["", "postgres", "postgres/data/PG_VERSION", "postgres/data/postmaster.pid"] {
        let dir = tempfile::tempdir().expect("a temporary directory");
        fs::create_dir_all(dir.path()).expect("a directory");
        let layout = Layout::new(dir.path(), 1).expect("a port");
        layout.init().expect("a cluster");
        let log = layout.log(1);
        let command = layout.controller_command(1).expect("built");
        let mut daemon = Daemon::spawn("a controller", command, &log).expect("started");
        let data = layout.data_dir(1);
        until(&format!("{fact:?}"), WAIT_TIMEOUT, || data.join(fact).exists()).await;
        daemon.signal(Signal::TERM);
        let status = wait_for_exit(&mut daemon).await;
        assert_eq!(status.code(), Some(0), "{fact:?}: {}", daemon.log());
        until("its Postgres to be gone", WAIT_TIMEOUT, || !is_postgres_running(&data)).await;

        // The next start completes any partial initialisation.
        let mut cluster =
            Cluster { layout: layout.clone(), controllers: Vec::new(), environment: Vec::new() };
        cluster.start_controller(1).expect("started");
        cluster.ready(1).await.expect("it serves");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn systemd_is_notified_of_readiness_and_shutdown() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let layout = Layout::new(dir.path(), 1).expect("a port");
    layout.init().expect("a cluster");
    let path = dir.path().join("notify");
    let notify_socket = UnixDatagram::bind(&path).expect("a socket");
    notify_socket.set_read_timeout(Some(WAIT_TIMEOUT)).expect("set");
    let mut command = layout.controller_command(1).expect("built");
    command.env("NOTIFY_SOCKET", &path);
    let mut daemon = Daemon::spawn("a controller", command, &layout.log(1)).expect("started");
    let listen = || {
        let mut buffer = [0; 64];
        let length = notify_socket.recv(&mut buffer).expect("a word");
        String::from_utf8_lossy(&buffer[..length]).into_owned()
    };
    assert_eq!(listen(), "READY=1\n");
    daemon.signal(Signal::TERM);
    assert_eq!(listen(), "STOPPING=1\n");
    assert_eq!(wait_for_exit(&mut daemon).await.code(), Some(0), "{}", daemon.log());
    assert!(!is_postgres_running(&layout.data_dir(1)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn second_signal_exits_immediately_without_data_loss() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut cluster = Cluster::start(&dir.path().join("c"), 1).await.expect("a cluster");
    let mut daemon = cluster.take(1);
    // Pause Postgres, so that the shutdown blocks on it.
    let pid =
        fs::read_to_string(cluster.layout.data_dir(1).join("postgres/data/postmaster.pid")).expect("a pid");
    let pid = pid.lines().next().and_then(|line| line.parse().ok()).and_then(rustix::process::Pid::from_raw);
    let pid = pid.expect("a pid");
    rustix::process::kill_process(pid, Signal::STOP).expect("it exists");
    daemon.signal(Signal::TERM);
    until("it to be stopping", WAIT_TIMEOUT, || daemon.log().contains("stopping")).await;
    assert!(daemon.exited().is_none(), "{}", daemon.log());
    daemon.signal(Signal::TERM);
    assert_eq!(wait_for_exit(&mut daemon).await.code(), Some(3), "{}", daemon.log());
    rustix::process::kill_process(pid, Signal::CONT).expect("it exists");
    cluster.start_controller(1).expect("started");
    cluster.ready(1).await.expect("it serves");
}
