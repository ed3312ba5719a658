//! Tests workspace keys with real key services: the operator's in SoftHSM, and a tenant's Vault.

use rempart_tests::{binary, free_port, require_program, tenant_command};
use rustix::process::Signal;

use super::export::{fails, succeeds};
use super::*;
use crate::restore::Operator;
use crate::root_key::{SOFTHSM, Shell as Scripts, transit};

const SECRET: &str = "only-with-the-key";
const DELAY: (&str, &str) = ("REMPART_KEY_DESTRUCTION_SECONDS", "6");

fn key() -> Urn {
    Urn::in_tenant(Kind::WorkspaceKey, "acme", "w")
}

async fn restart_controller(lab: &mut Lab) {
    lab.cluster.kill(1);
    lab.cluster.start_controller(1).unwrap();
    lab.cluster.ready(1).await.unwrap();
}

async fn wait_for_reason(lab: &Lab, urn: &Urn, expected: &str) {
    lab.wait_for_status(urn, expected, |status| reason(status) == expected).await;
}

/// Runs a guest that writes the secret to its volume `data`. Returns the uids of both.
async fn write_secret(lab: &Lab, home: &std::path::Path) -> (String, String) {
    std::fs::write(home.join("user-data"), format!("#cloud-config\n# {SECRET}\n")).unwrap();
    succeeds(
        lab,
        home,
        "run vm -w w --image tiny --data-volume data:1 --user-data user-data --no-network --timeout 120",
    );
    let (guest, data) = (booted(lab, "vm", 1).await, volume_uid(lab, "data").await);
    Shell::open(lab, &guest).write(&data, SECRET).await;
    succeeds(lab, home, "backup create new -w w --volume data --timeout 120");
    (guest, data)
}

/// Returns whether `rempart-restore` can read a volume's backup with a key file.
fn opens(backups: &std::path::Path, key_file: &std::path::Path, volume: &str) -> bool {
    let mut command = std::process::Command::new(binary("rempart-restore").unwrap());
    let output = tempfile::tempdir().unwrap();
    command
        .arg("restore")
        .arg(backups)
        .arg("--key-file")
        .arg(key_file)
        .args(["--volume", volume, "--output"]);
    command.arg(output.path().join("disk.qcow2")).output().unwrap().status.success()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn destroyed_key_erases_its_data_even_for_an_older_control_plane() {
    let mut lab = Lab::open(1).await;
    let home = lab.cluster.layout.dir.clone();
    let softhsm = home.join("softhsm.conf").display().to_string();
    lab.cluster.environment.extend([("SOFTHSM2_CONF", softhsm), (DELAY.0, DELAY.1.to_owned())]);
    restart_controller(&mut lab).await;
    let backups = create_backup_target(&lab.operator, "main").await;
    let scripts = Scripts::of(&lab.cluster);

    // A volume from before the key, and a key that waits for the operator's service.
    let older = lab.create("older", json!({})).await;
    lab.wait_until_active(&older).await;
    succeeds(&lab, &home, "backup create old -w w --volume older --timeout 120");
    let older_volume = volume_uid(&lab, "older").await;
    std::fs::write(home.join("of-root"), workspace_key(&lab, backups.path())).unwrap();
    let operator = Operator::with_backup(&lab.cluster.layout, 1);
    fails(&lab, &home, "workspace-key create w", "Contact your operator");
    scripts.run(&format!("{SOFTHSM}\nrempart cluster recovery-kit --to kit; key 1 wrap --kit kit --key-service hsm.toml --no-tpm"));
    lab.wait_for_status(&key(), "to be usable", |status| status["usable"] == true).await;

    let (guest, data) = write_secret(&lab, &home).await;
    assert!(!opens(backups.path(), &home.join("of-root"), &data));
    std::fs::remove_file(operator.file("backup.age")).unwrap();
    assert!(operator.back_up(&lab.cluster.layout, 1, "backup.age").status.success());
    succeeds(&lab, &home, "workspace-key rotate w");

    // Nobody unlocks anything after a power cut.
    lab.cut_host_power();
    restart_controller(&mut lab).await;
    lab.boot_host();
    lab.wait_for_status(&instance("vm"), "to run", |_| lab.boot_count(&guest) > 1).await;
    succeeds(&lab, &home, "backup restore new back -w w");
    succeeds(&lab, &home, "volume attach vm back -w w --timeout 120");
    booted(&lab, "vm", 2).await;
    for volume in [&data, &volume_uid(&lab, "back").await] {
        Shell::open(&lab, &guest).check(volume, SECRET).await;
    }

    fails(&lab, &home, "delete workspace-key w --yes", "destroy the key");
    fails(&lab, &home, "workspace-key destroy w --yes", "stop it first");
    succeeds(&lab, &home, "stop vm -w w --timeout 120");
    scripts.run(&format!("cp -a {} stolen-backups", backups.path().display()));
    succeeds(&lab, &home, "workspace-key destroy w --yes");
    lab.alice.act(&instance("vm"), "start").await.unwrap();
    wait_for_reason(&lab, &instance("vm"), "KeyDestroyed").await;
    let trail = succeeds(&lab, &home, "audit -n 20");
    assert!(trail.contains("destroy") && trail.contains("key-destroyed"), "{trail}");
    scripts
        .wait_for(&format!("! find {}/*/{data} -path '*chunks*' -type f | grep .", backups.path().display()))
        .await;
    assert!(opens(backups.path(), &home.join("of-root"), &older_volume));

    // The older control plane has the root key, the wrapped key, the HSM, the disks and the backups.
    scripts.run(&format!("cp -a stolen-backups/. {}", backups.path().display()));
    (lab.operator, lab.alice) = operator.replace_controllers(&mut lab.cluster).await;
    scripts.run("key 2 wrap --kit kit --key-service hsm.toml --no-tpm");
    wait_for_reason(&lab, &key(), "KeyRevoked").await;
    assert!(lab.operator.explain(&key()).await.is_ok_and(|why| format!("{why:?}").contains("0 secret keys")));
    wait_for_reason(&lab, &instance("vm"), "KeyUnavailable").await;
    assert!(!lab.is_qemu_running(&guest));
    scripts.run(&format!("! grep -rlaF {SECRET} --exclude=user-data .. {}", backups.path().display()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Vault: make soak PART=root-key"]
async fn tenant_controls_its_key_through_its_own_transit_server() {
    if !require_program("vault") {
        return;
    }
    let mut lab = Lab::open(1).await;
    let home = lab.cluster.layout.dir.clone();
    let backups = create_backup_target(&lab.operator, "main").await;
    let mut scripts = Scripts::of(&lab.cluster);
    let port = free_port().unwrap();
    let vault = transit::start(&mut scripts, port).await;
    // The policy is the one in the manual.
    let manual = include_str!("../../../docs/using/workspace-keys.md");
    std::fs::write(home.join("policy"), manual.split("```hcl").nth(1).unwrap().split("```").next().unwrap())
        .unwrap();
    let role = scripts.run(
        "vault secrets enable transit >&2; vault policy write own policy >&2; vault auth enable approle >&2
         vault write auth/approle/role/own token_policies=own >&2; vault write -f -field secret_id auth/approle/role/own/secret-id >secret
         vault read -field role_id auth/approle/role/own/role-id",
    );

    // A tenant reaches no private address unless the operator allows it.
    let create = format!(
        "workspace-key create w --address https://127.0.0.1:{port} --role-id {role} --secret-id-file secret --service-ca-file server.pem"
    );
    fails(&lab, &home, &create, "public address");
    lab.cluster
        .environment
        .extend([("REMPART_KEY_SERVICE_NETWORKS", "127.0.0.1/32".to_owned()), (DELAY.0, "20".to_owned())]);
    restart_controller(&mut lab).await;
    let status = lab.wait_for_status(&key(), "to be usable", |status| status["usable"] == true).await;
    let name = status["wrappingKey"].as_str().unwrap();
    let (guest, data) = write_secret(&lab, &home).await;
    let check_now =
        |lab: &Lab, word: &str| succeeds(lab, &home, &format!("label workspace-key w checked={word}"));

    // Both sides rotate, and the earlier versions are retired.
    succeeds(&lab, &home, "workspace-key rotate w");
    scripts.run(&format!("vault write -f transit/keys/{name}/rotate"));
    check_now(&lab, "rotated");
    let is_third = |status: &Value| status["wrappedKey"].as_str().unwrap().starts_with("vault:v3:");
    let wrapped = lab.wait_for_status(&key(), "to be wrapped again", is_third).await["wrappedKey"].clone();
    scripts.run(&format!("vault write transit/keys/{name}/config min_decryption_version=3"));
    scripts.run(&format!(
        "vault write -field plaintext transit/decrypt/{name} ciphertext={wrapped} | base64 -d >key.txt"
    ));
    assert!(opens(backups.path(), &home.join("key.txt"), &data));

    // During an outage, a host that has lost its keys gets them again, and an image is made and downloaded.
    vault.signal(Signal::STOP);
    check_now(&lab, "hanging");
    wait_for_reason(&lab, &key(), "KeyServiceFailing").await;
    succeeds(&lab, &home, "stop vm -w w --timeout 120");
    lab.kill_agent();
    lab.start_agent();
    let image = Urn::in_tenant(Kind::Image, "acme", "golden");
    let spec = json!({ "blockStorageRef": "workspaces/w/block-storages/data", "cpuArchitecture": "amd64" });
    lab.alice.put(&image, &json!({ "spec": spec })).await.unwrap();
    lab.wait_until_active(&image).await;
    succeeds(&lab, &home, "create volume of-image -w w --size-gb 1 --image golden");
    succeeds(&lab, &home, "volume attach vm of-image -w w --timeout 120");
    succeeds(&lab, &home, "start vm -w w --timeout 120");
    booted(&lab, "vm", 2).await;
    Shell::open(&lab, &guest).check(&volume_uid(&lab, "of-image").await, SECRET).await;
    vault.signal(Signal::CONT);

    // A revocation leaves the guest running, but holds its next start until the access is back.
    scripts.run("vault policy delete own");
    check_now(&lab, "revoked");
    wait_for_reason(&lab, &instance("vm"), "KeyUnavailable").await;
    Shell::open(&lab, &guest).check(&data, SECRET).await;
    succeeds(&lab, &home, "stop vm -w w --timeout 120");
    let refused = tenant_command(&lab.cluster, &home, "start vm -w w --timeout 5").output().unwrap();
    assert!(
        String::from_utf8_lossy(&refused.stderr).contains("workspace key w") && !lab.is_qemu_running(&guest),
        "{refused:?}"
    );
    scripts.run("vault policy write own policy");
    check_now(&lab, "allowed");
    booted(&lab, "vm", 3).await;

    // A cancelled destruction unlocks the data. The next one leaves nothing.
    succeeds(&lab, &home, "stop vm -w w --timeout 120");
    succeeds(&lab, &home, "workspace-key destroy w --yes");
    succeeds(&lab, &home, "workspace-key cancel-destruction w");
    succeeds(&lab, &home, "start vm -w w --timeout 120");
    booted(&lab, "vm", 4).await;
    Shell::open(&lab, &guest).check(&data, SECRET).await;
    succeeds(&lab, &home, "snapshot create s -w w --instance vm --timeout 120");
    succeeds(&lab, &home, "stop vm -w w --timeout 120");
    succeeds(&lab, &home, "workspace-key destroy w --yes");
    scripts.wait_for(&format!("vault read transit/keys/{name} 2>&1 | grep 'No value found'")).await;
    wait_for_reason(&lab, &instance("vm"), "KeyDestroyed").await;
    assert!(lab.alice.get(&image).await.is_err());
    succeeds(&lab, &home, "remove vm --all-volumes -w w --yes --timeout 120");
    assert!(lab.alice.get(&snapshot("s")).await.is_err());
    assert!(lab.volumes().is_empty(), "{:?}", lab.volumes());
}
