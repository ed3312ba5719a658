//! Lifecycle tests with a real Postgres.

mod crashes;

use std::fs;
use std::io::Write as _;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use sqlx::{ConnectOptions, Connection};

use super::super::testing::directory;
use super::{EmbeddedError, EmbeddedPostgres, Settings, Status};

async fn start(data_dir: &Path) -> Result<EmbeddedPostgres, EmbeddedError> {
    EmbeddedPostgres::start(Settings::new(data_dir)).await
}

async fn refused(settings: Settings) -> EmbeddedError {
    match EmbeddedPostgres::start(settings).await {
        Ok(_) => panic!("it started"),
        Err(error) => error,
    }
}

async fn query(server: &EmbeddedPostgres, sql: &'static str) -> String {
    let mut connection = server.connect_options().connect().await.unwrap();
    let answer = sqlx::query_scalar(sql).fetch_one(&mut connection).await.unwrap();
    connection.close().await.unwrap();
    answer
}

async fn execute(server: &EmbeddedPostgres, sql: &'static str) {
    let mut connection = server.connect_options().connect().await.unwrap();
    sqlx::raw_sql(sql).execute(&mut connection).await.unwrap();
    connection.close().await.unwrap();
}

#[tokio::test]
async fn only_data_survives_a_stop() {
    let directory = directory();
    let data = directory.path().join("postgres/data");
    let server = start(directory.path()).await.unwrap();
    assert!(matches!(*server.status().borrow(), Status::Running { starts: 1, .. }));
    execute(&server, "CREATE TABLE t AS SELECT 'kept'::text AS word").await;
    server.stop().await;
    assert_eq!(*server.status().borrow(), Status::Stopped);
    assert_eq!(super::stale_processes::count(&data), 0);
    server.stop().await;

    let server = start(directory.path()).await.unwrap();
    assert_eq!(query(&server, "SELECT word FROM t").await, "kept");
    drop(server);
    assert_eq!(super::stale_processes::count(&data), 0);
}

#[tokio::test]
async fn server_is_durable_and_private() {
    let directory = directory();
    let server = start(directory.path()).await.unwrap();
    for (setting, value) in [
        ("SHOW fsync", "on"),
        ("SHOW full_page_writes", "on"),
        ("SHOW synchronous_commit", "on"),
        ("SHOW data_checksums", "on"),
        ("SHOW listen_addresses", ""),
        ("SHOW server_encoding", "UTF8"),
        ("SHOW lc_collate", "C"),
    ] {
        assert_eq!(query(&server, setting).await, value, "{setting}");
    }
    let root = directory.path().join("postgres");
    for (name, mode) in [("data", 0o700), ("socket", 0o700), ("lock", 0o600)] {
        assert_eq!(fs::metadata(root.join(name)).unwrap().mode() & 0o777, mode, "{name}");
    }
    // If the Postgres account could rename entries here, it could misdirect a root controller.
    assert_eq!(fs::metadata(&root).unwrap().uid(), rustix::process::geteuid().as_raw());
    assert_ne!(fs::metadata(root.join("data")).unwrap().uid(), 0);
}

#[tokio::test]
async fn config_file_cannot_disable_durability() {
    let directory = directory();
    let server = start(directory.path()).await.unwrap();
    execute(&server, "ALTER SYSTEM SET fsync = off").await;
    execute(&server, "ALTER SYSTEM SET listen_addresses = '*'").await;
    server.stop().await;
    let server = start(directory.path()).await.unwrap();
    assert_eq!(query(&server, "SHOW fsync").await, "on");
    assert_eq!(query(&server, "SHOW listen_addresses").await, "");
}

#[tokio::test]
async fn two_controllers_cannot_share_a_directory() {
    let directory = directory();
    let server = start(directory.path()).await.unwrap();
    let error = refused(Settings::new(directory.path())).await;
    assert!(matches!(error, EmbeddedError::InUse { .. }), "{error}");
    // The first server is unaffected.
    assert_eq!(query(&server, "SELECT 'alive'").await, "alive");
}

#[tokio::test]
async fn an_interrupted_initdb_starts_over() {
    let directory = directory();
    let unfinished = directory.path().join("postgres/initdb-1");
    fs::create_dir_all(unfinished.join("base")).unwrap();
    fs::write(unfinished.join("PG_VERSION"), "15\n").unwrap();
    let server = start(directory.path()).await.unwrap();
    assert_eq!(query(&server, "SELECT 'alive'").await, "alive");
    assert!(!unfinished.exists());
}

/// Returns a directory with binaries that are newer than those that create new data: the one in `REMPART_NEWER_POSTGRES`, or else that
/// of the `pg_upgrade` in `PATH`, where Debian puts none.
fn newer_postgres() -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let tool = std::env::split_paths(&path).find_map(|dir| dir.join("pg_upgrade").canonicalize().ok());
    let found = std::env::var_os("REMPART_NEWER_POSTGRES").map(PathBuf::from);
    let found = found.or_else(|| Some(tool?.parent()?.to_owned()));
    if found.is_none() {
        // Not eprintln!, whose output is hidden for a passing test.
        let message = "SKIPPED: pg_upgrade is not installed; see scripts/test-tools";
        writeln!(std::io::stderr(), "\n{message}").unwrap();
    }
    found
}

#[tokio::test]
async fn data_is_upgraded_to_a_newer_major_version() {
    let Some(newer) = newer_postgres() else { return };
    let directory = directory();
    let data = directory.path().join("postgres/data");
    let server = start(directory.path()).await.unwrap();
    let before = query(&server, "SHOW server_version").await;
    execute(&server, "CREATE TABLE t AS SELECT 'kept'::text AS word").await;
    server.stop().await;
    // Simulate an interrupted earlier upgrade, and a power cut before that.
    let unfinished = directory.path().join("postgres/upgrade-1");
    fs::create_dir_all(unfinished.join("data")).unwrap();
    fs::write(data.join("postmaster.pid"), "1\n").unwrap();

    let settings = || Settings { bin_dir: Some(newer.clone()), ..Settings::new(directory.path()) };
    let server = EmbeddedPostgres::start(settings()).await.unwrap();
    assert_ne!(query(&server, "SHOW server_version").await, before);
    assert_eq!(query(&server, "SELECT word FROM t").await, "kept");
    assert_eq!(query(&server, "SHOW data_checksums").await, "on");
    server.stop().await;
    let mut left: Vec<_> = fs::read_dir(directory.path().join("postgres"))
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect();
    left.sort();
    assert_eq!(left, ["data", "lock", "socket"]);
    // From now on the old version is not needed.
    let server = EmbeddedPostgres::start(settings()).await.unwrap();
    assert_eq!(query(&server, "SELECT word FROM t").await, "kept");
}

#[tokio::test]
async fn stop_during_startup_leaves_nothing() {
    let directory = directory();
    // Cancel at any point: during initdb, during startup, or afterwards.
    for timeout_ms in [1, 200, 800, 1600] {
        let _ = tokio::time::timeout(Duration::from_millis(timeout_ms), start(directory.path())).await;
        assert_eq!(super::stale_processes::count(&directory.path().join("postgres/data")), 0);
    }
    start(directory.path()).await.unwrap();
}

#[tokio::test]
async fn unusable_setup_is_reported_clearly() {
    let directory = directory();
    let deep = directory.path().join("x".repeat(100));
    let error = refused(Settings::new(&deep)).await.to_string();
    assert!(error.contains("the limit for a Unix socket is 107: choose a data directory"), "{error}");

    let mut settings = Settings::new(directory.path());
    settings.bin_dir = Some("/nonexistent".into());
    let error = refused(settings).await.to_string();
    assert!(
        error.contains("14 or later was found in /nonexistent: install the package `postgresql`"),
        "{error}"
    );

    let data = directory.path().join("postgres/data");
    fs::create_dir(&data).unwrap();
    fs::write(data.join("PG_VERSION"), "9\n").unwrap();
    let error = refused(Settings::new(directory.path())).await.to_string();
    assert!(error.contains("was created by Postgres 9, but only"), "{error}");
    // An unknown data directory is left as it was.
    assert_eq!(fs::read_dir(&data).unwrap().count(), 1);
}

#[tokio::test]
async fn root_only_errors_are_reported_clearly() {
    if !rustix::process::geteuid().is_root() {
        return eprintln!("SKIPPED: needs root");
    }
    let directory = directory();
    let mut settings = Settings::new(directory.path());
    settings.os_user = "nobody-of-that-name".to_owned();
    let error = refused(settings).await.to_string();
    assert!(error.contains("its account nobody-of-that-name does not exist"), "{error}");

    fs::set_permissions(directory.path(), fs::Permissions::from_mode(0o700)).unwrap();
    let error = refused(Settings::new(directory.path())).await.to_string();
    let expected = format!("cannot traverse {}: run `chmod o+x` on it", directory.path().display());
    assert!(error.contains(&expected), "{error}");
}

#[tokio::test]
async fn failed_start_shows_the_log() {
    let directory = directory();
    start(directory.path()).await.unwrap().stop().await;
    fs::remove_file(directory.path().join("postgres/data/global/pg_control")).unwrap();
    let error = refused(Settings::new(directory.path())).await;
    assert!(matches!(error, EmbeddedError::Exited { .. }), "{error}");
    assert!(error.to_string().contains("could not find the database system"), "{error}");
}
