//! Tests encrypted volumes: a guest's writes never reach the host's disk in plaintext during any volume operation, and stay readable
//! after crashes.

use super::*;
use rempart_api::ResourceView;

/// A marker that only guests write.
const SECRET: &str = "ein-geheimnis";

/// Returns the files below `directory` that contain the marker in plaintext.
fn plaintext_files(directory: &std::path::Path) -> Vec<String> {
    let found = std::process::Command::new("grep").args(["-rlaF", SECRET]).arg(directory).output();
    String::from_utf8_lossy(&found.expect("it runs").stdout).lines().map(str::to_owned).collect()
}

async fn encrypted(lab: &Lab, name: &str, more: Value) -> ResourceView {
    let mut body = json!({ "spec": { "sizeGB": 1, "skuRef": "skus/safe" } });
    for (field, value) in more["spec"].as_object().into_iter().flatten() {
        body["spec"][field] = value.clone();
    }
    body["extensions"] = json!(more["extensions"].as_object().cloned().unwrap_or_default());
    lab.alice.put(&volume(name), &body).await.expect("a volume").1
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn encrypted_volume_data_never_appears_in_plaintext() {
    let mut lab = Lab::open(1).await;
    create_sku(&lab.operator, "safe", &[("encryption", "luks")]).await;
    encrypted(&lab, "boot", json!({ "spec": { "sourceImageRef": "tenants/public/images/tiny" } })).await;
    encrypted(&lab, "data", json!({})).await;
    let spec = json!({ "sizeGB": 1, "skuRef": "skus/le500" });
    lab.alice.put(&volume("plain"), &json!({ "spec": spec })).await.expect("a volume");
    let disks = |names: &[&str]| {
        let data: Vec<_> =
            names.iter().map(|name| json!({ "deviceRef": format!("block-storages/{name}") })).collect();
        let user_data = format!("#cloud-config\n# {SECRET}\n");
        json!({ "bootVolume": { "deviceRef": "block-storages/boot" }, "dataVolumes": data, "userData": user_data })
    };
    lab.alice.put(&instance("vm"), &lab.instance_body("vm", disks(&[]))).await.expect("an instance");
    lab.wait_until_active(&instance("vm")).await;
    let uid = lab.domains().into_iter().next().expect("its domain");
    lab.alice.act(&instance("vm"), "start").await.expect("accepted");
    lab.wait_for_console(&uid, "tiny: ready").await;
    // Hot-plug the volumes.
    lab.alice
        .put(&instance("vm"), &lab.instance_body("vm", disks(&["data", "plain"])))
        .await
        .expect("accepted");
    lab.wait_until_active(&instance("vm")).await;
    assert_eq!(
        lab.view(&volume("data")).await.expect("it exists").status.expect("a status")["encrypted"],
        true
    );
    let [boot, data, plain] =
        [volume_uid(&lab, "boot").await, volume_uid(&lab, "data").await, volume_uid(&lab, "plain").await];
    let mut shell = Shell::open(&lab, &uid);
    for volume in [&boot, &data, &plain] {
        let line = format!(
            "sh -c 'yes {SECRET} | head -c 1048576' | dd of=$d bs=1M seek=200 conv=fsync 2>/dev/null"
        );
        shell.run(volume, &line, "").await;
    }
    shell.run(&boot, "grep -ac geheimnis $(grep -l rempart-seed /sys/block/*/serial | sed 's,/sys/block,/dev,; s,/serial,,') | sed s/^/seed-/", "seed-1").await;
    drop(shell);
    // Positive control: the marker is found on the unencrypted volume.
    let data_dir = lab.agent.data_dir.clone();
    let is_plaintext = |files: &[String]| files.len() == 1 && files[0].contains(&plain);
    let found = plaintext_files(&data_dir.join("volumes"));
    assert!(is_plaintext(&found), "{found:?}");

    // A copy of a snapshot, and a volume from a backup, stay encrypted whatever their SKU, with keys of their own.
    take_snapshot(&mut lab, "s", json!({ "blockStorageRef": "block-storages/data" }), None).await;
    let with_plain_sku = |extension: &str, source: &str| json!({ "spec": { "skuRef": "skus/le500" }, "extensions": { extension: source } });
    encrypted(&lab, "copy", with_plain_sku("rempart.storage/snapshot", "s")).await;
    let backup_dir = create_backup_target(&lab.operator, "nas").await;
    let backup = Urn::in_workspace(Kind::Backup, "acme", "w", "b");
    let of_data = json!({ "spec": { "blockStorageRef": "block-storages/data" } });
    lab.alice.put(&backup, &of_data).await.expect("accepted");
    lab.wait_until_active(&backup).await;
    encrypted(&lab, "back", with_plain_sku("rempart.storage/backup", "b")).await;
    let all = ["data", "plain", "copy", "back"];
    lab.alice.put(&instance("vm"), &lab.instance_body("vm", disks(&all))).await.expect("accepted");
    lab.wait_until_active(&instance("vm")).await;
    let larger = json!({ "spec": { "sizeGB": 2, "skuRef": "skus/safe" } });
    lab.alice.put(&volume("data"), &larger).await.expect("it may grow");
    lab.wait_for_status(&volume("data"), "to have grown", |status| status["sizeGB"] == 2).await;

    // The host forgets all keys, and gets them again: its guest comes back by itself.
    let boots = console(&lab.agent, &uid).matches("tiny: ready").count();
    let saved = data_dir.join(format!("guests/{uid}/serial.log.encrypted"));
    let is_saved =
        || std::fs::metadata(&saved).is_ok_and(|file| file.len() > console(&lab.agent, &uid).len() as u64);
    rempart_tests::until("the serial log to be saved", WAIT_TIMEOUT, is_saved).await;
    lab.cut_host_power();
    std::fs::remove_dir_all(data_dir.join("serial-logs").join(&uid)).expect("a log in memory");
    lab.boot_host();
    booted(&lab, "vm", boots + 1).await;
    let mut shell = Shell::open(&lab, &uid);
    let read = format!("dd if=$d bs=1M skip=200 count=1 2>/dev/null | grep -c {SECRET} | sed s/^/lines-/");
    let lines = format!("lines-{}", (1 << 20) / (SECRET.len() + 1));
    for name in all {
        let volume = volume_uid(&lab, name).await;
        shell.run(&volume, &read, &lines).await;
    }
    drop(shell);

    // With the guest off, restore the snapshot in place.
    lab.alice.act(&instance("vm"), "stop").await.expect("accepted");
    let off = |status: &Value| status["powerState"] == "off" && status["state"] == "active";
    lab.wait_for_status(&instance("vm"), "to be off", off).await;
    lab.alice.act(&snapshot("s"), "restore").await.expect("accepted");
    lab.wait_until_active(&snapshot("s")).await;
    let found = plaintext_files(&data_dir);
    assert!(is_plaintext(&found), "{found:?}");
    // libvirt logs QEMU's command line, which must not contain anything that could unlock a key.
    let log = lab.hypervisor.log(&uid).expect("its log");
    assert!(
        log.contains("-blockdev") && !log.split(r#""data":""#).skip(1).any(|key| !key.starts_with("----")),
        "{log}"
    );
    let chunks = plaintext_files(backup_dir.path());
    assert!(chunks.is_empty(), "{chunks:?}");

    // SECA's plain PUT makes an encrypted image, whose volumes are encrypted whatever their SKU.
    let image = Urn::in_tenant(Kind::Image, "acme", "golden");
    let spec = json!({ "blockStorageRef": "workspaces/w/block-storages/data", "cpuArchitecture": "amd64" });
    lab.alice.put(&image, &json!({ "spec": spec })).await.expect("accepted");
    lab.wait_until_active(&image).await;
    encrypted(
        &lab,
        "of-image",
        json!({ "spec": { "sizeGB": 2, "skuRef": "skus/le500", "sourceImageRef": "images/golden" } }),
    )
    .await;
    lab.alice
        .put(&instance("vm"), &lab.instance_body("vm", disks(&["of-image", "plain"])))
        .await
        .expect("accepted");
    lab.wait_until_active(&instance("vm")).await;
    // The guest is started before its plain volume has been encrypted.
    let home = tempfile::tempdir().expect("a home");
    super::export::succeeds(&lab, home.path(), "volume encrypt plain --no-wait -w w");
    let boots = console(&lab.agent, &uid).matches("tiny: ready").count();
    lab.alice.act(&instance("vm"), "start").await.expect("accepted");
    booted(&lab, "vm", boots + 1).await;
    let mut shell = Shell::open(&lab, &uid);
    for volume in [&volume_uid(&lab, "of-image").await, &plain] {
        shell.run(volume, &read, &lines).await;
    }
    let found = [plaintext_files(&data_dir), plaintext_files(&lab.cluster.layout.dir)].concat();
    assert!(found.is_empty(), "{found:?}");
}
