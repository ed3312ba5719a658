//! Erases every server of an installation, and recovers the cluster and a tenant's volume with the recovery kit alone.

use std::path::Path;
use std::process::{Command, Output};

use rempart_tests::{Agent, binary, database, tenant_command};

use super::backups::{backup, verified};
use super::instances::s3;
use super::*;
use crate::restore::client;

/// The id of the recovered controller.
const RECOVERED: usize = 4;

fn operator_command(lab: &Lab, home: &Path, line: &str) -> Command {
    let mut command = tenant_command(&lab.cluster, home, line);
    command.env("REMPART_TOKEN", lab.cluster.layout.token("operator").expect("a token"));
    command
}

async fn wait_for_symptoms(lab: &Lab, expected: &[&str]) {
    until_some("the findings on recovery", WAIT_TIMEOUT, || async {
        let status = lab.operator.installation().await.map_err(|error| error.to_string())?;
        let symptoms = status.findings.iter().map(|finding| finding.symptom.as_str());
        let symptoms: Vec<_> =
            symptoms.filter(|symptom| ["control-plane-backup", "recovery-kit"].contains(symptom)).collect();
        assert!(symptoms.is_empty() || !status.well);
        if symptoms == expected { Ok(()) } else { Err(format!("{:?}", status.findings)) }
    })
    .await;
}

fn restore(lab: &Lab, kit: &Path, more: &[&str]) -> Output {
    let layout = &lab.cluster.layout;
    let mut command = Command::new(binary("rempart-controller").expect("it is built"));
    command.arg("restore").arg("--kit").arg(kit);
    command
        .arg("--cluster-dir")
        .arg(layout.identity_dir(RECOVERED))
        .arg("--data-dir")
        .arg(layout.data_dir(RECOVERED));
    command.args(["--replica-id", "4", "--address", &layout.internal_address(RECOVERED)]).args(more);
    tokio::task::block_in_place(|| command.output().expect("it runs"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_and_encrypted_volume_are_recovered_with_the_kit_alone() {
    let mut lab = Lab::open_with_spares(3, 1).await;
    let home = tempfile::tempdir().expect("a home");
    let home = home.path();
    wait_for_symptoms(&lab, &["control-plane-backup", "recovery-kit"]).await;

    // A directory on the controllers' server gets backups, but does not make the installation safe.
    let local = create_backup_target(&lab.operator, "on-site").await;
    stdout_of(&mut operator_command(&lab, home, "cluster recovery-kit --to early.toml"));
    let stored = stdout_of(&mut operator_command(&lab, home, "cluster backup"));
    assert!(stored.contains("on the installation's own servers"), "{stored}");
    wait_for_symptoms(&lab, &["control-plane-backup"]).await;

    // A bucket gets its first backup unasked, and outdates the kit.
    std::fs::create_dir(home.join("vault")).expect("a bucket");
    let bucket = json!({ "spec": {
        "place": "s3://vault/site", "endpoint": s3(home).await, "accessKeyId": "alice", "secretAccessKey": "hush",
    } });
    lab.operator.put(&Urn::global(Kind::BackupTarget, "off-site"), &bucket).await.expect("a target");
    wait_for_symptoms(&lab, &["recovery-kit"]).await;
    assert_eq!(lab.alice.recovery_kit().await.expect_err("it is for operators").status(), Some(403));
    stdout_of(&mut operator_command(&lab, home, "cluster recovery-kit --to kit.toml"));
    wait_for_symptoms(&lab, &[]).await;
    let trail = stdout_of(&mut operator_command(&lab, home, "audit --all-tenants -n 20"));
    assert!(trail.contains("fetch-recovery-kit"), "{trail}");

    // A new leader continues. The volume's backup is newer than the control plane's.
    let guest = start_guest(&lab, "web").await;
    create_sku(&lab.operator, "safe", &[("encryption", "luks")]).await;
    let spec = json!({ "sizeGB": 1, "skuRef": "skus/safe" });
    lab.alice.put(&volume("data"), &json!({ "spec": spec })).await.expect("a volume");
    attach(&lab, "web", &["data"]).await;
    lab.wait_until_active(&instance("web")).await;
    Shell::open(&lab, &guest).write(&volume_uid(&lab, "data").await, "precious").await;
    stdout_of(&mut operator_command(&lab, home, "cluster lead 2"));
    stdout_of(&mut operator_command(&lab, home, "cluster backup"));
    let of_data = json!({ "spec": { "blockStorageRef": "block-storages/data", "target": "off-site" } });
    lab.alice.put(&backup("last"), &of_data).await.expect("accepted");
    verified(&lab, "last").await;

    // The site is lost, with every key, image and volume, and with the directory.
    lab.cut_host_power();
    for id in 1..=3 {
        lab.cluster.kill(id);
        database::wipe(&lab.cluster.layout.data_dir(id)).await;
        database::wipe(&lab.cluster.layout.identity_dir(id)).await;
    }
    std::fs::remove_dir_all(&lab.agent.data_dir).expect("the host is erased");
    drop(local);

    let outdated = restore(&lab, &home.join("early.toml"), &[]);
    assert!(String::from_utf8_lossy(&outdated.stderr).contains("no backup was found"), "{outdated:?}");
    let kit = home.join("kit.toml");
    let checked = restore(&lab, &kit, &["--check"]);
    assert!(checked.status.success() && !lab.cluster.layout.data_dir(RECOVERED).exists(), "{checked:?}");
    let restored = restore(&lab, &kit, &[]);
    assert!(restored.status.success(), "{restored:?}");
    lab.cluster.layout.bootstrap_with(RECOVERED);
    lab.cluster.start_controller(RECOVERED).expect("it starts");
    lab.cluster.ready(RECOVERED).await.expect("it serves");
    lab.operator = client(&lab.cluster, RECOVERED, "operator").await;
    lab.alice = client(&lab.cluster, RECOVERED, "alice").await;
    lab.operator.resume_cluster(&["h1".to_owned()]).await.expect("it resumes");

    // A new host boots a guest from the recovered image, which reads the recovered volume.
    let servers = lab.agent.data_dir.parent().expect("a directory").to_owned();
    let environment = std::mem::take(&mut lab.agent.environment);
    lab.agent = Agent::new(&servers, "h2", &lab.cluster.layout, &lab.hypervisor.uri()).expect("an agent");
    lab.agent.environment = environment;
    lab.boot_host();
    let heir = start_guest(&lab, "heir").await;
    verified(&lab, "last").await;
    let from_backup = json!({ "spec": spec, "extensions": { "rempart.storage/backup": "last" } });
    lab.alice.put(&volume("back"), &from_backup).await.expect("a volume");
    lab.wait_until_active(&volume("back")).await;
    attach(&lab, "heir", &["back"]).await;
    lab.wait_until_active(&instance("heir")).await;
    Shell::open(&lab, &heir).check(&volume_uid(&lab, "back").await, "precious").await;

    // The recovered cluster protects itself again, and reports the target that is gone.
    until_some("a backup of the new incarnation", WAIT_TIMEOUT, || async {
        let recovery = lab.operator.installation().await.expect("a status").recovery.expect("it is recorded");
        let is_settled = recovery.has_recent_backup && recovery.targets[1].failure.is_some();
        if is_settled { Ok(()) } else { Err(format!("{recovery:?}")) }
    })
    .await;
}
