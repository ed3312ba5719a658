//! Tests customer-held keys: the instance waits for the key, the key is never on the operator's disks, and only it opens the
//! tenant's backups.

use std::process::Command;

use super::export::{fails, succeeds};
use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn instance_waits_for_its_customer_held_key() {
    let mut lab = Lab::open(1).await;
    let home = tempfile::tempdir().expect("a home");
    let home = home.path();
    let text = |name: &str| home.join(name).display().to_string();
    // Create age keys unrelated to the cluster. One is saved as Notepad would save it.
    std::fs::write(text("seed"), format!("{}=", "A".repeat(43))).expect("a file");
    let [key, other] = [1, 2].map(|number| {
        let uid = uuid::Uuid::from_u128(number).to_string();
        run("rempart-controller", &["volume-key", "--root-key", &text("seed"), "--workspace", &uid])
    });
    std::fs::write(text("key"), format!("\u{feff}{}", key.replace('\n', "\r\n"))).expect("a file");
    std::fs::write(text("other"), other).expect("a file");
    create_sku(&lab.operator, "own", &[("encryption", "customer-key")]).await;
    let backup_dir = create_backup_target(&lab.operator, "main").await;

    succeeds(
        &lab,
        home,
        "run vm -w w --image tiny --volume-sku own --data-volume data:1 --no-network --no-wait",
    );
    let wants_key =
        |status: &Value| status["conditions"][0]["message"].to_string().contains("rempart volume unlock");
    lab.wait_for_status(&instance("vm"), "to ask for the key", wants_key).await;
    succeeds(&lab, home, "volume unlock vm-boot -w w --key-file key");
    let wants_data_key =
        |status: &Value| status["conditions"][0]["message"].to_string().contains("unlock data");
    lab.wait_for_status(&instance("vm"), "to ask for the other one", wants_data_key).await;
    succeeds(&lab, home, "volume unlock data -w w --key-file key");
    // Start the instance while its volumes are still being created.
    succeeds(&lab, home, "start vm -w w --timeout 120");
    let (uid, data) = (booted(&lab, "vm", 1).await, volume_uid(&lab, "data").await);
    Shell::open(&lab, &uid).write(&data, "mine-alone").await;
    succeeds(&lab, home, "backup create b -w w --volume data --timeout 120");

    lab.cut_host_power();
    lab.boot_host();
    lab.wait_for_status(&instance("vm"), "to ask again", wants_key).await;
    fails(&lab, home, "volume unlock data -w w --key-file other", "first unlocked with");
    assert!(!lab.is_qemu_running(&uid));
    succeeds(&lab, home, "volume unlock vm-boot data -w w --key-file key");
    booted(&lab, "vm", 2).await;

    fails(&lab, home, "backup restore b back -w w --public-ip", "restores a single volume");
    succeeds(&lab, home, "backup restore b back -w w");
    succeeds(&lab, home, "backup restore b back -w w");
    fails(&lab, home, "backup restore b back -w w --volume-sku le500", "storage SKU");
    succeeds(&lab, home, "volume attach vm back -w w --no-wait");
    lab.wait_for_status(&volume("back"), "to ask, too", wants_key).await;
    fails(&lab, home, "volume unlock back -w w --key-file other", "key of the backup");
    succeeds(&lab, home, "volume unlock back -w w --key-file key");
    let restored = volume_uid(&lab, "back").await;
    lab.wait_until_active(&instance("vm")).await;
    for volume in [&data, &restored] {
        Shell::open(&lab, &uid).check(volume, "mine-alone").await;
    }

    // The guest keeps running after the agent loses its keys, but a snapshot waits for them.
    lab.kill_agent();
    lab.start_agent();
    lab.alice
        .put(&snapshot("s"), &json!({ "spec": { "blockStorageRef": "block-storages/data" } }))
        .await
        .expect("accepted");
    lab.wait_for_status(&snapshot("s"), "to ask for the key", wants_key).await;
    succeeds(&lab, home, "volume unlock data -w w --key-file key");
    lab.wait_until_active(&snapshot("s")).await;

    // Stopping needs no key, whether the guest is running or waiting to start.
    succeeds(&lab, home, "stop vm -w w --timeout 120");
    succeeds(&lab, home, "start vm -w w --no-wait");
    lab.wait_for_status(&instance("vm"), "to ask for the key of its boot volume", wants_key).await;
    succeeds(&lab, home, "stop vm -w w --timeout 120");
    assert!(!lab.is_qemu_running(&uid));

    std::fs::write(text("operators"), workspace_key(&lab, backup_dir.path())).expect("a file");
    let opens = |key: &str| {
        let mut verify = Command::new(rempart_tests::binary("rempart-restore").expect("it is built"));
        verify
            .arg("verify")
            .arg(backup_dir.path())
            .args(["--key-file", &text(key)])
            .output()
            .expect("it runs")
            .status
            .success()
    };
    assert!(opens("key") && !opens("operators"));
    let secret = key.lines().find(|line| line.starts_with("AGE-")).expect("a key");
    let mut search = Command::new("grep");
    search.args(["-rlaF", "-e", secret, "-e", "mine-alone"]);
    let found =
        search.arg(lab.agent.data_dir.parent().expect("the lab's directory")).output().expect("it runs");
    assert_eq!(String::from_utf8_lossy(&found.stdout), "");
}
