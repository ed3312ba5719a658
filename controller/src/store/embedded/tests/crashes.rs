//! Crash tests: of the postmaster, of the controller, and of both.

use std::fs;
use std::io::Read;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use super::super::super::testing::{IDENTITY, directory};
use super::super::super::{Source, open};
use super::super::account::Account;
use super::super::binaries::Binaries;
use super::super::home::PostgresHome;
use super::super::{EmbeddedPostgres, Settings, Status, server, stale_processes};
use super::{execute, query, start};

const DATA_DIR: &str = "REMPART_TEST_DATA_DIR";
/// Timeout for any awaited condition, generous enough for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(120);

fn kill(pid: u32, signal: Signal) {
    kill_process(Pid::from_raw(pid.cast_signed()).unwrap(), signal).unwrap();
}

fn eventually(description: &str, mut holds: impl FnMut() -> bool) {
    let started_at = Instant::now();
    while !holds() {
        assert!(started_at.elapsed() < TIMEOUT, "timed out waiting {TIMEOUT:?} for: {description}");
        std::thread::sleep(Duration::from_millis(10));
    }
}

#[tokio::test]
async fn killed_postmaster_is_restarted() {
    let directory = directory();
    let server = start(directory.path()).await.unwrap();
    execute(&server, "CREATE TABLE t AS SELECT 'kept'::text AS word").await;
    let mut status = server.status();
    for expected in 2..=3 {
        let Status::Running { pid, .. } = *status.borrow() else { panic!("not running") };
        kill(pid, Signal::KILL);
        status
            .wait_for(|status| matches!(status, Status::Running { starts, .. } if *starts == expected))
            .await
            .unwrap();
        assert_eq!(query(&server, "SELECT word FROM t").await, "kept");
    }
}

#[tokio::test]
async fn server_that_cannot_restart_can_still_be_stopped() {
    let directory = directory();
    let server = start(directory.path()).await.unwrap();
    let mut status = server.status();
    let Status::Running { pid, .. } = *status.borrow() else { panic!("not running") };
    fs::remove_file(directory.path().join("postgres/data/global/pg_control")).unwrap();
    kill(pid, Signal::KILL);
    // The status first reports the kill, then the failure to start.
    let down =
        status.wait_for(|status| matches!(status, Status::Down { why } if why.contains("could not find")));
    down.await.unwrap();
    let started_at = Instant::now();
    server.stop().await;
    let timeout = Settings::new(directory.path()).stop_timeout;
    assert!(
        started_at.elapsed() < timeout,
        "waited for a process that is not running: {:?}",
        started_at.elapsed()
    );
}

/// Not a test: the controller that the tests below kill.
#[tokio::test]
#[ignore = "only as a child process of other tests"]
async fn controller() {
    let Some(data_dir) = std::env::var_os(DATA_DIR) else { return };
    let _server = EmbeddedPostgres::start(Settings::new(data_dir)).await.unwrap();
    println!("postgres runs");
    std::future::pending().await
}

fn controller_process(data_dir: &Path) -> Child {
    Command::new(std::env::current_exe().unwrap())
        .args(["--exact", "store::embedded::tests::crashes::controller", "--ignored", "--nocapture"])
        .env(DATA_DIR, data_dir)
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap()
}

fn await_running(controller: &mut Child) {
    let mut output = Vec::new();
    let mut stdout = controller.stdout.take().unwrap();
    let mut byte = [0];
    while !output.ends_with(b"postgres runs") {
        assert_eq!(stdout.read(&mut byte).unwrap(), 1, "it ended: {}", String::from_utf8_lossy(&output));
        output.push(byte[0]);
    }
}

#[tokio::test]
async fn postgres_dies_with_its_controller() {
    let directory = directory();
    let data = directory.path().join("postgres/data");
    let mut controller = controller_process(directory.path());
    await_running(&mut controller);
    assert!(stale_processes::count(&data) > 1);
    controller.kill().unwrap();
    assert_eq!(controller.wait().unwrap().signal(), Some(9));
    eventually("no Postgres process is left", || stale_processes::count(&data) == 0);
}

#[tokio::test]
async fn controller_restarted_immediately_finds_its_data() {
    let directory = directory();
    for _ in 0..3 {
        let mut controller = controller_process(directory.path());
        await_running(&mut controller);
        controller.kill().unwrap();
        controller.wait().unwrap();
        // The old Postgres may still be stopping.
        let server = start(directory.path()).await.unwrap();
        assert_eq!(query(&server, "SELECT 'alive'").await, "alive");
    }
}

#[tokio::test]
async fn a_controller_killed_during_initdb_starts_over() {
    let directory = directory();
    for after_ms in [50, 150, 300, 500] {
        let mut controller = controller_process(directory.path());
        std::thread::sleep(Duration::from_millis(after_ms));
        controller.kill().unwrap();
        controller.wait().unwrap();
    }
    let server = start(directory.path()).await.unwrap();
    assert_eq!(query(&server, "SELECT 'alive'").await, "alive");
}

/// Starts an unsupervised Postgres in the controller's data directory.
fn stray(data_dir: &Path) -> Child {
    let home = PostgresHome::acquire(data_dir, Account::choose("postgres").unwrap()).unwrap();
    let binaries = Binaries::find(None, &home.data()).unwrap().server;
    let child = server::launch(&home, &binaries).unwrap();
    eventually("the stray server is ready", || server::is_ready(&home.data(), child.id()));
    child
}

/// Simulates an external Postgres that was tuned for speed at the cost of durability.
#[tokio::test]
async fn server_without_fsync_is_refused() {
    let directory = directory();
    start(directory.path()).await.unwrap().stop().await;
    for setting in ["fsync", "full_page_writes"] {
        let home = PostgresHome::acquire(directory.path(), Account::choose("postgres").unwrap()).unwrap();
        let binaries = Binaries::find(None, &home.data()).unwrap().server;
        let mut command = home.command(binaries.postgres());
        command.arg("-D").arg(home.data()).arg("-k").arg(home.socket_dir()).args(["-c", "listen_addresses="]);
        command.arg("-c").arg(format!("{setting}=off")).stderr(Stdio::null());
        server::die_with_this_thread(&mut command, Signal::INT);
        let mut careless = command.spawn().unwrap();
        eventually("the careless server is ready", || server::is_ready(&home.data(), careless.id()));
        let socket = home.socket_dir();
        let database_url = format!("postgres://rempart@localhost/postgres?host={}", socket.display());
        let source = Source::External { database_url };
        let Err(refused) = open(&source, IDENTITY).await else { panic!("{setting} = off was let in") };
        assert!(!refused.is_transient());
        assert!(
            refused.to_string().contains(&format!("runs with {setting} = off, but Rempart requires on")),
            "{refused}"
        );
        kill(careless.id(), Signal::INT);
        careless.wait().unwrap();
    }
}

#[tokio::test]
async fn postgres_left_by_an_earlier_controller_is_stopped() {
    let directory = directory();
    start(directory.path()).await.unwrap().stop().await;
    let mut stray = stray(directory.path());
    let reaped = std::thread::spawn(move || stray.wait().unwrap());
    let server = start(directory.path()).await.unwrap();
    assert_eq!(query(&server, "SELECT 'alive'").await, "alive");
    assert!(reaped.join().unwrap().success(), "it was stopped in good order");
}

#[tokio::test]
async fn orphans_of_a_killed_postmaster_are_awaited() {
    let directory = directory();
    start(directory.path()).await.unwrap().stop().await;
    let mut stray = stray(directory.path());
    stray.kill().unwrap();
    stray.wait().unwrap();
    let server = start(directory.path()).await.unwrap();
    assert_eq!(query(&server, "SELECT 'alive'").await, "alive");
}

#[tokio::test]
async fn unrelated_process_with_the_recorded_pid_is_left_alone() {
    let directory = directory();
    start(directory.path()).await.unwrap().stop().await;
    let mut unrelated = Command::new("sleep").arg("600").spawn().unwrap();
    let pid_file = directory.path().join("postgres/data/postmaster.pid");
    fs::write(&pid_file, format!("{}\n", unrelated.id())).unwrap();
    let server = start(directory.path()).await.unwrap();
    assert_eq!(query(&server, "SELECT 'alive'").await, "alive");
    assert!(unrelated.try_wait().unwrap().is_none(), "it was killed");
    unrelated.kill().unwrap();
    unrelated.wait().unwrap();
}
