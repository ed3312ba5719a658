//! Tests backups, exports, a rebuild and a clone of an instance that has moved.

use std::path::Path;
use std::process::Command;

use rempart_api::{Kind, Urn};
use rempart_tests::{Agent, WAIT_TIMEOUT, create_backup_target, instance, stdout_of, tenant_command, until};
use serde_json::json;

use super::connection::{checksum_command, checksum_of_records};
use super::scenario::{NAME, Scenario, host, rempart};
use crate::traffic::fixture::{Fixture, Guest};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backup_follows_its_guest_instead_of_holding_the_migration_up() {
    // A slow backup is still running when the transfer begins.
    let slow = |agent: &mut Agent, _: &Path| {
        agent.environment.push(("REMPART_AGENT_BACKUP_MIB_PER_SECOND", "1".to_owned()))
    };
    let mut scenario = Scenario::open(Fixture::open_with(1, slow).await, "le500", Some("safe")).await;
    let target = create_backup_target(&scenario.fixture.operator, "main").await;
    scenario.start_writing();
    scenario.assert_undisturbed().await;
    let (records, away) = (scenario.records, scenario.fixture.dir.path().join("away"));
    std::fs::rename(target.path(), &away).expect("the target is gone");
    rempart(&scenario.fixture, &format!("backup create late --instance {NAME} --no-wait"));
    let backup = scenario.fixture.in_workspace(Kind::Backup, "late");
    // The guest writes further records during the migration, which must come after the snapshot.
    scenario.fixture.wait_for_status(&backup, "to be taken", |status| status["takenAt"].is_string()).await;
    scenario.migrate(json!({})).await;
    scenario.fixture.log_progress("the guest has moved although its backup fails");

    // The backup counts as failing until a retry has succeeded, so the next migration interrupts that retry.
    std::fs::rename(&away, target.path()).expect("the target is back");
    until("the retry to store data", 2 * WAIT_TIMEOUT, || {
        !stdout_of(Command::new("find").arg(target.path()).args(["-type", "f", "-size", "+20k"])).is_empty()
    })
    .await;
    let source = scenario.guest.host;
    scenario.migrate(json!({})).await;
    let fixture = &scenario.fixture;
    let log = fixture.hosts[source].daemon.as_ref().expect("it runs").log();
    assert!(log.contains("a backup starts again"));
    fixture.wait_for_status(&backup, "to be stored", |status| status["state"] == "active").await;
    rempart(fixture, "backup restore late late --no-network --timeout 120");
    check_copy(&scenario, &instance("late"), records).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clone_gathers_its_volumes_from_two_hosts() {
    let mut scenario = Scenario::open(Fixture::open().await, "le500", Some("safe")).await;
    scenario.start_writing();
    scenario.assert_undisturbed().await;
    for line in [format!("snapshot create both --instance {NAME}"), format!("volume detach {NAME} data")] {
        rempart(&scenario.fixture, &format!("{line} --timeout 120"));
    }
    let migration = scenario.request(json!({})).await;
    assert_eq!(scenario.finished(&migration).await["outcome"], "succeeded");

    // The two volumes are on different hosts now, and so are the parts of the snapshot.
    let fixture = &scenario.fixture;
    rempart(fixture, "run clone --snapshot both --no-start --no-network --timeout 120");
    check_copy(&scenario, &instance("clone"), scenario.records).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn migrated_instance_is_restored_exported_and_rebuilt() {
    let mut scenario = Scenario::open(Fixture::open().await, "le500", Some("safe")).await;
    let _backup_dir = create_backup_target(&scenario.fixture.operator, "main").await;
    scenario.start_writing();
    scenario.assert_undisturbed().await;
    let (records_before, full_mb) = (scenario.records, back_up(&scenario.fixture, "before").await);
    scenario.migrate(json!({})).await;
    let added_mb = back_up(&scenario.fixture, "after").await;
    assert!(2 * added_mb < full_mb, "the backup is not incremental: {added_mb} MB after {full_mb} MB");
    scenario.fixture.log_progress(&format!("backups of {full_mb} and {added_mb} MB surround a migration"));

    let fixture = &scenario.fixture;
    for (name, records) in [("before", records_before), ("after", scenario.records)] {
        rempart(fixture, &format!("backup restore {name} {name} --no-network --timeout 120"));
        check_copy(&scenario, &instance(name), records).await;
        fixture.log_progress(&format!("the backup from {name} the migration is restored"));
    }

    rempart(fixture, &format!("export out -w w --instance {NAME}"));
    stdout_of(&mut tenant_command(&fixture.cluster, fixture.dir.path(), "import out -w back"));
    check_copy(&scenario, &Urn::in_workspace(Kind::Instance, "acme", "back", NAME), scenario.records).await;
    fixture.log_progress("its export is imported");

    // Only the data volume keeps the records.
    rempart(fixture, &format!("rebuild {NAME} --yes --timeout 120"));
    let records = std::mem::take(&mut scenario.records);
    scenario.reconnect().await;
    assert_eq!(scenario.guest.console().matches("tiny: boot 1 of this disk").count(), 2);
    let sums = scenario.connection().run(&checksum_command(records));
    assert!(sums.contains(&checksum_of_records(records)) && sums.matches(" -").count() == 2, "{sums}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn running_guest_is_restored_in_place_on_another_host() {
    let mut scenario = Scenario::open(Fixture::open().await, "le500", Some("safe")).await;
    let _backup_dir = create_backup_target(&scenario.fixture.operator, "main").await;
    scenario.start_writing();
    scenario.assert_undisturbed().await;
    let records = scenario.records;
    back_up(&scenario.fixture, "before").await;
    scenario.migrate(json!({})).await;
    rempart(&scenario.fixture, "volume grow data 2 --timeout 120");

    rempart(&scenario.fixture, &format!("backup restore before {NAME} --in-place --yes --timeout 120"));
    scenario.records = records;
    scenario.reconnect().await;
    let further = scenario.connection().run(&checksum_command(records + 1));
    assert!(!further.contains(&checksum_of_records(records + 1)), "the guest has later records");
    assert!(
        scenario.connection().run("echo $(cat /sys/block/vd*/size)").contains("4194304"),
        "the volume has shrunk"
    );
    until("the old volumes to be gone", WAIT_TIMEOUT, || {
        !rempart(&scenario.fixture, "list volumes").contains("deleting")
    })
    .await;
    back_up(&scenario.fixture, "after").await;
    scenario.migrate(json!({})).await;
}

/// Backs the instance up, and returns the MB that this added to the repository.
async fn back_up(fixture: &Fixture, name: &str) -> u64 {
    rempart(fixture, &format!("backup create {name} --instance {NAME} --timeout 120"));
    let backup = fixture.in_workspace(Kind::Backup, name);
    let status =
        fixture.wait_for_status(&backup, "to be verified", |status| status["verifiedAt"].is_string());
    status.await["storedMB"].as_u64().expect("a size")
}

/// Boots a copy of the instance, asserts that both of its volumes have exactly `records` records, and deletes it.
async fn check_copy(scenario: &Scenario, urn: &Urn, records: usize) {
    let fixture = &scenario.fixture;
    fixture.wait_for_status(urn, "to be active", |status| status["state"] == "active").await;
    fixture.alice.act(urn, "start").await.expect("accepted");
    let copy = guest_of(scenario, urn).await;
    until("the copy to boot", WAIT_TIMEOUT, || copy.boots() > 0).await;
    copy.command("echo disks-$(cat /sys/block/vd*/ro | grep -c 0)", "disks-2").await;
    // A copy generates a host key in the background, and prints it on the same console.
    let output = copy.command(&checksum_command(records), "").await;
    let sums: Vec<&str> = output.lines().map(str::trim).filter(|line| line.ends_with(" -")).collect();
    assert_eq!(sums, [format!("{} -", checksum_of_records(records))], "{output}");
    let further = copy.command(&checksum_command(records + 1), "").await;
    assert!(!further.contains(&checksum_of_records(records + 1)), "{urn} has later records");
    // The next copy is in the same anti-affinity group, and needs this host.
    fixture.alice.delete(urn).await.expect("accepted");
}

async fn guest_of(scenario: &Scenario, urn: &Urn) -> Guest {
    let explanation = scenario.fixture.operator.explain(urn).await.expect("it exists");
    let position = usize::from(explanation.host.as_deref() == Some(host(1).name()));
    let mut guest = scenario.fixture.moved(&scenario.guest, position);
    (guest.name, guest.uid) = (urn.to_string(), explanation.uid.expect("its uid"));
    guest
}
