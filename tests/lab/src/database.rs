//! Prepares and queries the controllers' private databases directly.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use rustix::process::Pid;
use serde_json::Value;
use uuid::Uuid;

use crate::cluster::Layout;
use crate::daemon::run;
use crate::shared_fixture::shared_fixture;
use crate::wait::WAIT_TIMEOUT;
use crate::wait::until_some;

/// A table expression `t` with one row per object. It is identical in all databases of a cluster at a given log entry.
pub const RESOURCES: &str = "resource t";
/// Like [`RESOURCES`], with one row per remembered request. The rows are unnested because each controller batches them differently.
pub const ANSWERS: &str = "(SELECT one.* FROM replica, answers, \
     unnest(request_ids, log_indexes, answers) AS one (request_id, log_index, answer) \
     WHERE log_index > coalesce(forgotten_index, -1)) t";

/// Gives a controller without a database a copy of an empty one, which is much cheaper than its own `initdb`.
///
/// The tests of `controller/src/store/embedded` and the demo still run the controller's.
pub(crate) fn copy_template(data_dir: &Path) -> anyhow::Result<()> {
    let home = data_dir.join("postgres");
    if home.exists() || !rustix::process::geteuid().is_root() {
        return Ok(());
    }
    let Some(template) = shared_fixture("postgres", initdb)? else { return Ok(()) };
    fs::create_dir_all(&home)?;
    fs::set_permissions(&home, Permissions::from_mode(0o711))?;
    run(Command::new("cp").args(["--archive", "--sparse=always"]).arg(template).arg(home.join("data")))?;
    Ok(())
}

/// Runs `initdb` with the controller's options.
fn initdb(directory: &Path) -> anyhow::Result<()> {
    run(Command::new("install").args(["-d", "-o", "postgres", "-g", "postgres"]).arg(directory))?;
    let mut command = Command::new("runuser");
    command.args(["-u", "postgres", "--", "/usr/lib/postgresql/15/bin/initdb", "-D"]).arg(directory);
    command.args(["--username", "rempart", "--auth-local=trust", "--auth-host=reject", "--encoding=UTF8"]);
    run(command.args(["--locale=C", "--data-checksums", "--no-sync"]).env("TZ", "UTC").current_dir("/"))?;
    Ok(())
}

/// Runs `sql` in the private Postgres of replica `id` and returns one line per row.
///
/// # Errors
/// The error output of psql.
///
/// # Panics
/// If psql is not installed.
pub fn query(layout: &Layout, id: usize, sql: &str) -> Result<String, String> {
    let output = Command::new("psql")
        .args(["-XAtq", "-v", "ON_ERROR_STOP=1", "-U", "rempart", "-d", "postgres", "-c", sql, "-h"])
        .arg(layout.data_dir(id).join("postgres/socket"))
        .output()
        .expect("psql is installed");
    let printed =
        String::from_utf8_lossy(if output.status.success() { &output.stdout } else { &output.stderr })
            .into_owned();
    if output.status.success() { Ok(printed) } else { Err(printed) }
}

/// Returns the pid of a replica's postmaster, if it is running.
pub fn postmaster(layout: &Layout, id: usize) -> Option<Pid> {
    let data = layout.data_dir(id).join("postgres/data");
    let text = fs::read_to_string(data.join("postmaster.pid")).ok()?;
    let pid = Pid::from_raw(text.lines().next()?.trim().parse().ok()?)?;
    // The pid file may be stale, so check that the process runs in this data directory.
    let at = fs::read_link(format!("/proc/{}/cwd", pid.as_raw_nonzero())).ok()?;
    (at == data.canonicalize().ok()?).then_some(pid)
}

/// A row of the audit trail.
#[derive(Debug, Clone)]
pub struct AuditRow {
    /// The index of the log entry.
    pub log_index: u64,
    /// `x-request-id` of the call.
    pub request_id: Uuid,
    /// The caller.
    pub actor: String,
    /// The requested action.
    pub action: String,
    /// The target of the action.
    pub subject: String,
    /// Whether the request was accepted.
    pub accepted: bool,
}

/// Returns the audit trail in log order, once it contains request `last` and the databases of replicas 1 to 3 agree on it and on all
/// their other data. Waiting is necessary because the cluster also writes on its own and each database lags differently.
///
/// # Panics
/// If the databases never converge.
pub async fn audit_trail(layout: &Layout, last: Uuid) -> Vec<AuditRow> {
    let everything = "SELECT log_index, ordinal, at_ms, request_id, actor, action, subject, outcome FROM audit \
                      ORDER BY log_index, ordinal";
    let others = [RESOURCES, ANSWERS].map(|table| format!("SELECT t::text FROM {table} ORDER BY 1"));
    let rows = until_some("the three databases to converge", WAIT_TIMEOUT, || async {
        let rows = query(layout, 1, everything)?;
        if !rows.contains(&last.to_string()) {
            return Err("replica 1 lacks the last row".to_owned());
        }
        for sql in [everything].into_iter().chain(others.iter().map(String::as_str)) {
            let one = query(layout, 1, sql)?;
            for id in 2..=3 {
                let other = query(layout, id, sql)?;
                if one != other {
                    let first = one.lines().zip(other.lines()).find(|(one, other)| one != other);
                    return Err(format!("replicas 1 and {id} differ in {sql:?}, first in {first:?}"));
                }
            }
        }
        Ok(rows)
    })
    .await;
    rows.lines()
        .map(|line| {
            let fields: Vec<&str> = line.splitn(8, '|').collect();
            let outcome: Value = serde_json::from_str(fields[7]).expect("JSON");
            AuditRow {
                log_index: fields[0].parse().expect("a number"),
                request_id: fields[3].parse().expect("a uuid"),
                actor: fields[4].to_owned(),
                action: fields[5].to_owned(),
                subject: fields[6].to_owned(),
                accepted: outcome["accepted"].as_bool().expect("accepted or not"),
            }
        })
        .collect()
}

/// Removes a directory of a killed controller. Retries, because its Postgres writes until it notices that the controller is gone.
///
/// # Panics
/// If the directory cannot be removed in time.
pub async fn wipe(dir: &Path) {
    until_some(&format!("{} to be removed", dir.display()), WAIT_TIMEOUT, || async {
        fs::remove_dir_all(dir).map_err(|error| error.to_string())
    })
    .await;
}
