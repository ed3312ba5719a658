//! The disaster recovery drill: back up a live cluster, lose all controllers, and restore a new cluster while the guests keep
//! running.

mod adoption;
mod attached;
mod fencing;
mod interrupted;
mod quorum_loss;
pub(crate) mod usage;
mod volume_backups;

use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rempart_api::client::Client;
use rempart_api::cluster::{ReplicaRole, Restoration};
use rempart_api::fleet::{BlobOrphanClass, OrphanClass};
use rempart_api::{Kind, Urn};
use rempart_tests::{Cluster, Lab, Layout, WAIT_TIMEOUT, binary, console, instance, lab_host, until_some};
use rustix::process::Signal;
use serde_json::{Value, json};

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// An operator's backup keys and commands.
pub(crate) struct Operator {
    dir: tempfile::TempDir,
    public_key: String,
}

impl Operator {
    pub(crate) fn new() -> Operator {
        let dir = tempfile::tempdir().expect("a directory");
        let mut command = Command::new(binary("rempart-controller").expect("it is built"));
        let output =
            command.arg("backup-key").arg("--to").arg(dir.path().join("key")).output().expect("it runs");
        assert!(output.status.success(), "{}", text(&output.stderr));
        Operator { public_key: text(&output.stdout).trim().to_owned(), dir }
    }

    /// Creates keys, and backs the cluster up through controller `id`.
    pub(crate) fn with_backup(layout: &Layout, id: usize) -> Operator {
        let keys = Operator::new();
        assert!(keys.back_up(layout, id, "backup.age").status.success());
        std::fs::copy(layout.cluster_dir().join("root.key"), keys.file("root.key")).expect("the root key");
        keys
    }

    /// Replaces all controllers with a restored one at the address of the first. Returns the clients of the operator and of alice, once
    /// it accepts writes.
    pub(crate) async fn replace_controllers(&self, cluster: &mut Cluster) -> (Client, Client) {
        while let Some(id) = cluster.controllers.first().map(|controller| controller.id) {
            cluster.kill(id);
        }
        cluster.layout.ports.push(cluster.layout.ports[0]);
        let id = cluster.layout.ports.len();
        let restored = self.restore(&cluster.layout, id, &[]);
        assert!(restored.status.success(), "{}", text(&restored.stderr));
        cluster.layout.bootstrap_with(id);
        cluster.start_controller(id).expect("it starts");
        cluster.ready(id).await.expect("it serves");
        let operator = client(cluster, id, "operator").await;
        until_some("the cluster to open", WAIT_TIMEOUT, || async {
            let restored = restoration(&operator).await?;
            restored.opened_at.ok_or(format!("{restored:?}"))
        })
        .await;
        (operator, client(cluster, id, "alice").await)
    }

    pub(crate) fn file(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn rempart(&self, url: &str, token: &str, arguments: &[&str]) -> Output {
        let mut command = Command::new(binary("rempart").expect("it is built"));
        command.args(arguments).env_clear().current_dir(self.dir.path());
        command.env("HOME", self.dir.path()).env("REMPART_SERVER", url).env("REMPART_TOKEN", token);
        command.output().expect("it runs")
    }

    pub(crate) fn back_up(&self, layout: &Layout, id: usize, to: &str) -> Output {
        let token = layout.token("operator").expect("a token");
        self.rempart(
            &layout.url(id),
            &token,
            &["cluster", "backup", "--recipient", &self.public_key, "--to", to],
        )
    }

    pub(crate) fn restore(&self, layout: &Layout, id: usize, more: &[&str]) -> Output {
        let mut command = Command::new(binary("rempart-controller").expect("it is built"));
        command.arg("restore").arg("--backup").arg(self.file("backup.age"));
        command.arg("--identity").arg(self.file("key")).arg("--root-key").arg(self.file("root.key"));
        command.arg("--cluster-dir").arg(layout.identity_dir(id)).arg("--data-dir").arg(layout.data_dir(id));
        command.arg("--replica-id").arg(id.to_string()).arg("--address").arg(layout.internal_address(id));
        command.args(more).output().expect("it runs")
    }
}

/// Runs `sql` in a controller's private Postgres and returns the output.
fn query(data_dir: &Path, sql: &str) -> String {
    let mut command = Command::new("psql");
    command.args(["-XAtq", "-v", "ON_ERROR_STOP=1", "-U", "rempart", "-d", "postgres", "-c", sql, "-h"]);
    let output = command.arg(data_dir.join("postgres/socket")).output().expect("psql is installed");
    assert!(output.status.success(), "{}", text(&output.stderr));
    text(&output.stdout).trim().to_owned()
}

fn history_up_to(layout: &Layout, id: usize, index: u64) -> String {
    let digest = |table: &str| {
        let sql = format!(
            "SELECT count(*) || ' ' || md5(string_agg(a::text, '' ORDER BY log_index, ordinal)) FROM {table} a WHERE log_index <= {index}"
        );
        query(&layout.data_dir(id), &sql)
    };
    ["audit", "usage_record"].map(digest).join("\n")
}

async fn restoration(operator: &Client) -> Result<Restoration, String> {
    let list = operator.replicas().await.map_err(|error| error.to_string())?;
    list.restored.ok_or_else(|| "nothing of a restore".to_owned())
}

/// Returns a client of the restored controller, retrying until its token is issued in a later second than the restore.
pub(crate) async fn client(cluster: &Cluster, id: usize, subject: &str) -> Client {
    until_some("a token that counts", WAIT_TIMEOUT, || async {
        let client = cluster.client(id, subject).map_err(|error| error.to_string())?;
        let probe = client.get(&Urn::global(Kind::Region, "local")).await;
        probe.map(|_| client).map_err(|error| error.to_string())
    })
    .await
}

/// A record of the agent's ledger.
fn ledger(lab: &Lab, uid: &str) -> Value {
    lab.agent.ledger("instance", uid).expect("a record")
}

async fn power(lab: &Lab, name: &str, wanted: &str) {
    lab.wait_for_status(&instance(name), wanted, |status| {
        status["powerState"] == wanted && status["state"] == "active"
    })
    .await;
}

/// Creates a guest, starts it if `on`, and returns its uid.
async fn guest(lab: &Lab, name: &str, on: bool) -> String {
    let before = lab.domains();
    let urn = lab.create(name, json!({})).await;
    lab.wait_until_active(&urn).await;
    let uid = lab.new_domain(&before).await;
    if on {
        lab.alice.act(&urn, "start").await.expect("accepted");
        power(lab, name, "on").await;
        lab.wait_for_console(&uid, "tiny: boot 1").await;
    }
    uid
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_is_restored_under_running_guests() {
    let mut lab = Lab::open_with_spares(3, 3).await;
    // The restored controllers reuse an old controller's ports.
    let ports = &mut lab.cluster.layout.ports;
    (ports[3], ports[5]) = (ports[0], ports[0]);
    let keys = Operator::new();
    let (keeps, late, halts) = (
        guest(&lab, "keeps", true).await,
        guest(&lab, "late", false).await,
        guest(&lab, "halts", true).await,
    );
    let goes = guest(&lab, "goes", false).await;
    let before = ledger(&lab, &keeps);
    attached::create_volume(&lab, "old").await;
    let target = volume_backups::before_the_backup(&lab).await;

    // Take a backup under write load.
    let (writing, alice) = (Arc::new(AtomicBool::new(true)), lab.alice.clone());
    let keep_writing = writing.clone();
    let writer = tokio::spawn(async move {
        let mut written = 0_u64;
        while keep_writing.load(Ordering::Relaxed) {
            let body = json!({ "labels": { "round": written.to_string() } });
            alice.put(&Urn::in_tenant(Kind::Workspace, "acme", "busy"), &body).await.expect("accepted");
            written += 1;
        }
        written
    });
    let layout = lab.cluster.layout.clone();
    let backup = tokio::task::block_in_place(|| keys.back_up(&layout, 2, "backup.age"));
    writing.store(false, Ordering::Relaxed);
    assert!(writer.await.expect("it wrote") > 0);
    assert!(backup.status.success(), "{}", text(&backup.stderr));
    let stdout = text(&backup.stdout);
    assert!(stdout.contains("not included: root.key"), "{stdout}");
    let mode = std::fs::metadata(keys.file("backup.age")).expect("a file").permissions().mode();
    assert_eq!(mode & 0o777, 0o600);

    // Make changes that the backup does not contain.
    lab.alice.act(&instance("late"), "start").await.expect("accepted");
    power(&lab, "late", "on").await;
    lab.wait_for_console(&late, "tiny: boot 1").await;
    lab.alice.act(&instance("halts"), "stop").await.expect("accepted");
    power(&lab, "halts", "off").await;
    lab.delete("goes").await;
    let new = guest(&lab, "new", true).await;
    let disks = attached::after_the_backup(&lab, &keeps).await;
    volume_backups::after_the_backup(&lab).await;

    // All controllers are lost, one with its disk. The other two will come back.
    let old_token = layout.token("operator").expect("a token");
    let old_alice = layout.token("alice").expect("a token");
    std::fs::copy(layout.cluster_dir().join("root.key"), keys.file("root.key")).expect("kept elsewhere");
    let check = tokio::task::block_in_place(|| keys.restore(&layout, 4, &["--check"]));
    assert!(check.status.success(), "{}", text(&check.stderr));
    assert!(!layout.identity_dir(4).exists() && !layout.data_dir(4).exists(), "it was to write nothing");
    let index: u64 = {
        let stdout = text(&check.stdout);
        let rest = stdout.split("entries up to ").nth(1).expect("its index");
        rest.split(',').next().and_then(|number| number.parse().ok()).expect("a number")
    };
    let history = history_up_to(&layout, 1, index);
    assert_eq!(history.lines().count(), 2, "starting the guests has closed intervals");
    let agent = lab.daemon.take().expect("it runs");
    agent.signal(Signal::STOP);
    (1..=3).for_each(|id| lab.cluster.kill(id));
    for dir in [layout.data_dir(1), layout.identity_dir(1)] {
        rempart_tests::database::wipe(&dir).await;
    }

    let restored = tokio::task::block_in_place(|| keys.restore(&layout, 4, &[]));
    assert!(restored.status.success(), "{}{}", text(&restored.stdout), text(&restored.stderr));
    assert!(layout.data_dir(4).join("blobs").is_dir(), "the image files are to be copied there");
    let again = tokio::task::block_in_place(|| keys.restore(&layout, 4, &[]));
    assert!(!again.status.success(), "a restore does not overwrite existing data");
    lab.cluster.layout.bootstrap_with(4);
    lab.cluster.start_controller(4).expect("it starts");
    lab.cluster.ready(4).await.expect("it serves");
    lab.operator = client(&lab.cluster, 4, "operator").await;
    lab.alice = client(&lab.cluster, 4, "alice").await;
    let stale = Client::new(&layout.url(4), &old_token).expect("a client").replicas().await;
    assert_eq!(stale.expect_err("from before").status(), Some(401));

    // The cluster is read-only, and reports the host that it is waiting for.
    let status = restoration(&lab.operator).await.expect("it was restored");
    assert_eq!((status.incarnation, &status.waits_for[..]), (2, &["h1".to_owned()][..]));
    assert!(lab.view(&instance("goes")).await.is_ok(), "what was read then is read again");
    for refused in [
        lab.alice.act(&instance("keeps"), "stop").await,
        lab.alice.delete(&instance("halts")).await,
        lab.alice
            .delete_bucket(&Urn::in_workspace(Kind::ObjectStorageAccount, "acme", "w1", "assets"), "photos")
            .await,
        lab.alice.put(&Urn::in_tenant(Kind::Workspace, "acme", "w9"), &json!({})).await.map(|_| ()),
    ] {
        let message = refused.expect_err("it is read-only").to_string();
        assert!(
            message.contains("read-only until its state has been compared") && !message.contains("h1"),
            "{message}"
        );
    }
    let refused = lab.operator.resume_cluster(&[]).await.expect_err("a host is waited for");
    assert!(refused.to_string().contains("h1"), "{refused}");

    // The agent resumes, finds the new controller on its own, and reports its inventory.
    agent.signal(Signal::CONT);
    lab.daemon = Some(agent);
    until_some("the cluster to open", WAIT_TIMEOUT, || async {
        let status = restoration(&lab.operator).await?;
        if status.opened_at.is_some() { Ok(()) } else { Err(format!("{status:?}")) }
    })
    .await;

    // No guest was stopped or started: the desired state adopts the observed one.
    power(&lab, "keeps", "on").await;
    power(&lab, "late", "on").await;
    power(&lab, "halts", "off").await;
    for (uid, boots) in [(&keeps, 1), (&late, 1), (&halts, 1), (&new, 1)] {
        assert_eq!(lab.boot_count(uid), boots, "{}", console(&lab.agent, uid));
    }
    assert!([&keeps, &late, &new].iter().all(|uid| lab.is_qemu_running(uid)) && !lab.is_qemu_running(&halts));
    until_some("the agent to have heard the new epochs", WAIT_TIMEOUT, || async {
        let now = ledger(&lab, &keeps);
        let grew = now["instance"]["epoch"].as_u64()
            > before["instance"]["epoch"].as_u64().map(|old| old + (1 << 40));
        if grew && now["stamp"]["incarnation"] == 2 { Ok(()) } else { Err(now.to_string()) }
    })
    .await;

    // Guests created after the backup are listed and left alone; those deleted after it are not recreated.
    let orphan = until_some("the new guest among the orphans", WAIT_TIMEOUT, || async {
        let orphans = lab.operator.orphans().await.map_err(|error| error.to_string())?;
        let lost = orphans.items.iter().any(|one| one.class == OrphanClass::Lost);
        // The image's blob was not copied to the new cluster.
        let [blob] = &orphans.blobs.items[..] else { return Err(format!("{orphans:?}")) };
        assert_eq!((blob.class, blob.controller), (BlobOrphanClass::Lost, None));
        assert!(blob.references[0].ends_with("images/tiny"), "{blob:?}");
        // The agent reports the guest as a leftover after its next directory scan.
        let found = orphans.items.iter().find(|one| one.id.ends_with(&new));
        let found = found.filter(|one| lost && one.running && one.class == OrphanClass::Leftover);
        found.cloned().ok_or_else(|| format!("{orphans:?}"))
    })
    .await;
    assert_eq!((orphan.host.as_str(), orphan.repair), ("h1", None), "it runs, so nothing is offered");
    adoption::check_adoption(&lab, &keys, 4, &new).await;
    attached::check_volumes_stay_attached(&lab, &keeps, &disks).await;
    volume_backups::check_backups_are_reconciled(&lab, target.path()).await;
    assert!(!lab.domains().contains(&goes) || !lab.is_qemu_running(&goes));
    let volumes = lab.volumes().len();
    lab.delete("goes").await;
    assert_eq!(lab.volumes().len(), volumes, "there was no disk of it");

    let guests = [("keeps", &keeps), ("late", &late)];
    let _former = fencing::check_old_controllers_are_fenced(&mut lab, &layout, &old_alice, guests).await;

    // The restored cluster works normally.
    power(&lab, "late", "on").await;
    lab.alice.act(&instance("keeps"), "stop").await.expect("accepted");
    power(&lab, "keeps", "off").await;
    lab.alice.act(&instance("keeps"), "start").await.expect("accepted");
    power(&lab, "keeps", "on").await;
    lab.wait_for_console(&keeps, "tiny: boot 2").await;
    assert_eq!(history_up_to(&layout, 4, index), history, "the audit trail up to the backup");
    lab.cluster.start_controller(5).expect("it joins and starts");
    lab.operator.join_replica(5, &layout.internal_address(5)).await.expect("accepted");
    until_some("controller 5 to vote", WAIT_TIMEOUT, || async {
        let list = lab.operator.replicas().await.map_err(|error| error.to_string())?;
        let votes = list.items.iter().any(|one| one.id == 5 && one.status.role == ReplicaRole::Voter);
        if votes { Ok(()) } else { Err(format!("{list:?}")) }
    })
    .await;
    let refused = lab.operator.join_replica(3, "127.0.0.1:1").await.expect_err("of before");
    assert!(refused.to_string().contains("an id of 4 or higher"), "{refused}");
    until_some("its audit trail", WAIT_TIMEOUT, || async {
        let actual = history_up_to(&layout, 5, index);
        if actual == history { Ok(()) } else { Err(actual) }
    })
    .await;
    assert!(lab.operator.get(&lab_host()).await.is_ok());
    check_second_restore_needs_a_new_incarnation(&mut lab, &keys).await;
}

async fn check_second_restore_needs_a_new_incarnation(lab: &mut Lab, keys: &Operator) {
    [4, 5].into_iter().for_each(|id| lab.cluster.kill(id));
    let layout = lab.cluster.layout.clone();
    let restored = tokio::task::block_in_place(|| keys.restore(&layout, 6, &[]));
    assert!(restored.status.success(), "{}", text(&restored.stderr));
    lab.cluster.layout.bootstrap_with(6);
    lab.cluster.start_controller(6).expect("it starts");
    lab.cluster.ready(6).await.expect("it serves");
    let operator = client(&lab.cluster, 6, "operator").await;
    until_some("the reason why it does not get its host", WAIT_TIMEOUT, || async {
        let status = restoration(&operator).await?;
        let reported =
            status.lost.iter().any(|lost| lost.host == "h1" && lost.message.contains("--incarnation 3"));
        if reported && status.opened_at.is_none() { Ok(()) } else { Err(format!("{status:?}")) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn empty_cluster_is_restored_and_writable_immediately() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut layout = Layout::with_spares(&dir.path().join("c"), 1, 1).expect("ports");
    layout.ports[1] = layout.ports[0];
    let mut cluster = Cluster::start_layout(layout.clone(), &[]).await.expect("a cluster");
    let keys = Operator::new();
    let (url, token) = (layout.url(1), layout.token("operator").expect("a token"));
    let fails = |token: &str, arguments: &[&str], expected: &str| {
        let output = tokio::task::block_in_place(|| keys.rempart(&url, token, arguments));
        let stderr = text(&output.stderr);
        assert!(!output.status.success() && stderr.contains(expected), "{arguments:?}: {stderr}");
        let names = std::fs::read_dir(keys.dir.path()).expect("a directory").flatten();
        let names: Vec<_> = names.map(|entry| entry.file_name()).filter(|name| name != "key").collect();
        assert!(names.is_empty(), "{names:?}");
    };
    let backup = ["cluster", "backup", "--to", "backup.age", "--recipient"];
    fails(&token, &backup[..4], "--recipient");
    fails(&token, &[&backup[..], &["age1none"]].concat(), "is not an age public key");
    let alice = layout.token("alice").expect("a token");
    fails(&alice, &[&backup[..], &[keys.public_key.as_str()]].concat(), "");

    tokio::task::block_in_place(|| interrupted::check_interrupted_backup_leaves_no_file(&keys, &layout));
    cluster.settled_version().await;
    let login = client(&cluster, 1, "alice").await.begin_login("laptop").await.expect("a login");

    let taken = tokio::task::block_in_place(|| keys.back_up(&layout, 1, "backup.age"));
    assert!(taken.status.success(), "{}", text(&taken.stderr));
    let bytes = std::fs::read(keys.file("backup.age")).expect("a file");
    assert!(
        bytes.starts_with(b"age-encryption.org/v1\n")
            && !bytes.windows(8).any(|window| window == b"operator")
    );
    let over = tokio::task::block_in_place(|| keys.back_up(&layout, 1, "backup.age"));
    assert!(
        !over.status.success() && text(&over.stderr).contains("will not be overwritten"),
        "{}",
        text(&over.stderr)
    );
    assert_eq!(std::fs::read(keys.file("backup.age")).expect("a file"), bytes);

    std::fs::copy(layout.cluster_dir().join("root.key"), keys.file("root.key")).expect("kept elsewhere");
    cluster.kill(1);
    tokio::task::block_in_place(|| interrupted::check_truncated_backup_is_refused(&keys, &layout, 2));
    let restored = tokio::task::block_in_place(|| keys.restore(&layout, 2, &["--incarnation", "5"]));
    assert!(restored.status.success(), "{}", text(&restored.stderr));
    cluster.layout.bootstrap_with(2);
    cluster.start_controller(2).expect("it starts");
    cluster.ready(2).await.expect("it serves");
    let operator = client(&cluster, 2, "operator").await.with_retries(Duration::from_secs(20));
    until_some("it to be open, without a host to wait for", WAIT_TIMEOUT, || async {
        let status = restoration(&operator).await?;
        if status.opened_at.is_some() && status.incarnation == 5 {
            Ok(())
        } else {
            Err(format!("{status:?}"))
        }
    })
    .await;
    operator
        .put(&Urn::global(Kind::Tenant, "acme"), &json!({ "spec": { "owners": ["alice"] } }))
        .await
        .expect("it takes changes");
    assert_eq!(operator.poll_login(&login).await.err().and_then(|error| error.status()), Some(403));
    // After a restart, a restored cluster behaves like a founded one.
    cluster.kill(2);
    cluster.start_controller(2).expect("it starts");
    cluster.ready(2).await.expect("it serves");
    let operator = client(&cluster, 2, "operator").await;
    assert!(operator.get(&Urn::global(Kind::Tenant, "acme")).await.is_ok());
}
