//! Tests recovery from the permanent loss of a majority: a new cluster is restored from the surviving controller's data.

use std::fs;
use std::process::{Command, Output};

use rempart_api::{Kind, Urn};
use rempart_tests::database::{postmaster, query, wipe};
use rempart_tests::{Cluster, Layout, WAIT_TIMEOUT, binary, process_tree, until_some};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;

use super::{Operator, client, restoration, text};

/// `rempart-controller backup` of controller `id`.
fn back_up(keys: &Operator, layout: &Layout, id: usize, to: &str, more: &[&str]) -> Output {
    let mut command = Command::new(binary("rempart-controller").expect("it is built"));
    command.args(["backup", "--recipient", &keys.public_key, "--to"]).arg(keys.file(to));
    command.arg("--cluster-dir").arg(layout.identity_dir(id)).arg("--data-dir").arg(layout.data_dir(id));
    tokio::task::block_in_place(|| command.args(more).output()).expect("it runs")
}

/// Refuses a backup that could not be restored, or that would silently lack acknowledged writes.
fn check_unusable_backups_are_refused(keys: &Operator, layout: &Layout) {
    let refused = |more: &[&str], why: &str| {
        let result = back_up(keys, layout, 1, "none.age", more);
        let stderr = text(&result.stderr);
        assert!(
            !result.status.success() && stderr.contains(why) && !keys.file("none.age").exists(),
            "{stderr}"
        );
    };
    let (root, moved) = (layout.identity_dir(1).join("root.key"), keys.file("kept"));
    fs::rename(&root, &moved).expect("renamed");
    refused(&[], "restore it from a copy");
    fs::copy(&moved, &root).expect("copied");
    fs::write(&root, format!("{}=\n", "A".repeat(43))).expect("written");
    refused(&[], "with this root key; check that root.key belongs to this cluster");
    fs::rename(&moved, &root).expect("renamed");

    let (log, moved) = (layout.data_dir(1).join("log"), layout.data_dir(1).join("kept"));
    fs::rename(&log, &moved).expect("renamed");
    refused(&[], "no controller data found");
    let database = back_up(keys, layout, 1, "database.age", &["--without-log"]);
    assert!(database.status.success(), "{}", text(&database.stderr));
    fs::create_dir(&log).expect("made");
    refused(&[], "the log has lost entries");
    fs::remove_dir_all(&log).expect("removed");
    fs::rename(&moved, &log).expect("renamed");
}

fn workspace(number: usize) -> Urn {
    Urn::in_tenant(Kind::Workspace, "acme", &format!("w{number}"))
}

/// All acknowledged writes are restored, including those that had not reached the survivor's database.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_is_restored_from_one_surviving_controller() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut layout = Layout::with_spares(&dir.path().join("c"), 3, 1).expect("ports");
    layout.ports[3] = layout.ports[0];
    let mut cluster = Cluster::start_layout(layout.clone(), &[]).await.expect("a cluster");
    let keys = Operator::new();
    let operator = cluster.client(1, "operator").expect("a client");
    let tenant = json!({ "spec": { "owners": ["alice"] } });
    operator.put(&Urn::global(Kind::Tenant, "acme"), &tenant).await.expect("accepted");

    // Postgres follows the log with a delay, and a database that has no cluster yet cannot be backed up.
    until_some("the tenant to reach the survivor's database", WAIT_TIMEOUT, || async {
        let rows =
            query(&layout, 1, "SELECT count(*) FROM audit WHERE action = 'put' AND actor = 'operator'")?;
        if rows.trim() == "1" { Ok(()) } else { Err(rows) }
    })
    .await;

    cluster.settled_version().await;
    let address =
        super::usage::create_address(&operator, &cluster.client(2, "alice").expect("a client")).await;

    // Pause the survivor's database.
    let postgres = postmaster(&layout, 1).expect("it runs").as_raw_nonzero().get().unsigned_abs();
    let signal = |signal| {
        for pid in process_tree(postgres).into_iter().filter_map(|pid| Pid::from_raw(pid.cast_signed())) {
            let _ = kill_process(pid, signal);
        }
    };
    signal(Signal::STOP);
    let alice = cluster.client(2, "alice").expect("a client");
    super::usage::delete_address(&alice, &address).await;
    for number in 0..20 {
        alice.put(&workspace(number), &json!({})).await.expect("accepted");
    }
    // A read at the survivor waits until it has applied all writes.
    let here = cluster.client(1, "alice").expect("a client");
    here.get(&workspace(19)).await.expect("it has the last");

    let running = back_up(&keys, &layout, 1, "backup.age", &[]);
    let said = text(&running.stderr);
    assert!(!running.status.success() && said.contains("stop that process first"), "{said}");

    (2..=3).for_each(|id| cluster.kill(id));
    for id in 2..=3 {
        wipe(&layout.data_dir(id)).await;
    }
    cluster.kill(1);
    signal(Signal::CONT);

    // Skip the log, as if it were damaged. The database alone has fewer writes.
    let less = back_up(&keys, &layout, 1, "less.age", &["--without-log"]);
    assert!(less.status.success(), "{}", text(&less.stderr));
    let backup = back_up(&keys, &layout, 1, "backup.age", &[]);
    let said = text(&backup.stdout);
    assert!(backup.status.success(), "{said}{}", text(&backup.stderr));
    assert!(said.contains("resources") && !said.contains("not included"), "{said}");
    let last = |said: &str| {
        let rest = said.split("entries up to ").nth(1).and_then(|rest| rest.split(' ').next());
        rest.and_then(|number| number.parse::<u64>().ok()).expect("its last entry")
    };
    assert!(last(&text(&less.stdout)) + 20 <= last(&said), "{said}");
    let again = back_up(&keys, &layout, 1, "backup.age", &[]);
    assert!(text(&again.stderr).contains("will not be overwritten"), "{}", text(&again.stderr));
    check_unusable_backups_are_refused(&keys, &layout);

    fs::copy(layout.cluster_dir().join("root.key"), keys.file("root.key")).expect("kept elsewhere");
    let restored = tokio::task::block_in_place(|| keys.restore(&layout, 4, &[]));
    assert!(restored.status.success(), "{}", text(&restored.stderr));
    cluster.layout.bootstrap_with(4);
    cluster.start_controller(4).expect("it starts");
    cluster.ready(4).await.expect("it serves");
    let operator = client(&cluster, 4, "operator").await;
    until_some("it to take changes", WAIT_TIMEOUT, || async {
        let status = restoration(&operator).await?;
        if status.opened_at.is_some() { Ok(()) } else { Err(format!("{status:?}")) }
    })
    .await;
    let alice = client(&cluster, 4, "alice").await;
    for number in 0..20 {
        alice.get(&workspace(number)).await.expect("it was acknowledged");
    }
    let trail = "SELECT count(*) FROM audit WHERE action = 'put' AND actor = 'alice' AND subject NOT LIKE '%metered%'";
    until_some("the audit trail to record the actor", WAIT_TIMEOUT, || async {
        let rows = super::query(&layout.data_dir(4), trail);
        if rows == "20" { Ok(()) } else { Err(rows) }
    })
    .await;
    let metered = "SELECT body->>'urn' FROM usage_record";
    assert_eq!(super::query(&layout.data_dir(4), metered), address.to_string());
    alice.put(&workspace(20), &json!({})).await.expect("it goes on");
}
