//! A Linux guest seals secrets to its TPM, and unseals them after each operation that moves or copies its boot volume.

use std::path::{Path, PathBuf};

use base64::Engine as _;
use rempart_tests::{SeededRng, until};

use super::backups::{backup, verified};
use super::ceph::CephStorage;
use super::export::{fails, succeeds};
use super::random_operations::migration::{MigrationKind, OtherHost};
use super::windows::launch;
use super::*;
use crate::restore::Operator;

/// Runs a line in the guest of an instance once that has booted `boots` times.
async fn in_guest(lab: &Lab, instance: &Urn, boots: usize, line: &str, expected: &str) {
    let uid = lab.operator.explain(instance).await.expect("it exists").uid.expect("its uid");
    until("the guest to be up", 2 * WAIT_TIMEOUT, || {
        console(&lab.agent, &uid).matches("-----END SSH HOST KEY KEYS-----").count() >= boots
    })
    .await;
    let boot = lab.view(instance).await.expect("it exists").spec["bootVolume"]["deviceRef"].take();
    let name = boot["resource"].as_str().or(boot.as_str()).and_then(|path| path.rsplit('/').next());
    let boot = instance.sibling(Kind::BlockStorage, name.expect("a name"));
    let volume = lab.operator.explain(&boot).await.expect("it exists").uid.expect("its uid");
    Shell::open(lab, &uid).run(&volume, line, expected).await;
}

async fn assert_unseals(lab: &Lab, instance: &Urn, boots: usize, secret: &str) {
    in_guest(lab, instance, boots, "tiny-tpm unseal", &format!("unsealed {secret}.")).await;
}

async fn seal(lab: &Lab, boots: usize, secret: &str) {
    let line = format!("tiny-tpm seal {secret}; sync");
    in_guest(lab, &instance("web"), boots, &line, &format!("unsealed {secret}.")).await;
}

fn working_copy(lab: &Lab, uid: &str) -> PathBuf {
    lab.hypervisor.config_dir().with_file_name("lib").join(format!("swtpm/{uid}/tpm2/tpm2-00.permall"))
}

fn is_encrypted(lab: &Lab, uid: &str) -> bool {
    std::fs::read(working_copy(lab, uid)).expect("a state")[5] & 1 == 1
}

/// Waits until the agent has saved the working copy as it is now. The lease has the digest of the last saved state.
async fn wait_until_saved(lab: &Lab, uid: &str) {
    let run_dir = lab.agent.data_dir.join("guests").join(uid);
    until("the TPM to be saved", WAIT_TIMEOUT, || {
        if is_encrypted(lab, uid) {
            let written = |file: PathBuf| file.metadata().and_then(|file| file.modified()).expect("a time");
            return written(run_dir.join("tpm-lease.json")) > written(working_copy(lab, uid));
        }
        let state =
            base64::prelude::BASE64_STANDARD.encode(std::fs::read(working_copy(lab, uid)).expect("a state"));
        let variables = rempart_agent::disk::uefi_variables::read(&run_dir).expect("readable");
        let lease: Value =
            serde_json::from_slice(&std::fs::read(run_dir.join("tpm-lease.json")).expect("a lease"))
                .expect("JSON");
        let digest =
            base64::prelude::BASE64_STANDARD.decode(lease["saved"].as_str().expect("text")).expect("base64");
        digest.iter().map(|byte| format!("{byte:02x}")).collect::<String>()
            == sha256_of((state + &variables).as_bytes())
    })
    .await;
}

/// Returns the files below `directory` that contain `text`.
fn files_with(directory: &Path, text: &str) -> String {
    let search = std::process::Command::new("grep").args(["-rlF", "--", text]).arg(directory).output();
    String::from_utf8(search.expect("grep runs").stdout).expect("paths")
}

#[derive(Debug, Clone, Copy)]
enum Step {
    Restart,
    /// Cuts the host's power, which also truncates swtpm's file.
    PowerCut,
    Migrate(MigrationKind),
    /// Takes a snapshot, seals another secret, migrates, and rolls back.
    RollBack,
    /// The same with a backup that is restored in place.
    Restore,
    /// Launches a copy of a snapshot beside the original.
    Clone,
}

/// Seals a new secret before each step of a random order, and ends with a failover.
async fn secrets_survive_each_operation(in_ceph: bool, encrypts: bool) {
    use Step::*;
    let (mut lab, home) = (Lab::open(1).await, tempfile::tempdir().expect("a home"));
    let run = |lab: &Lab, line: &str| succeeds(lab, home.path(), &format!("{line} --timeout 120 -w w"));
    let (web, mut rng) = (instance("web"), SeededRng::new(rempart_tests::test_seed()));
    let ceph = if in_ceph { Some(CephStorage::start(&lab).await) } else { None };
    let target = create_backup_target(&lab.operator, "main").await;
    if encrypts {
        create_sku(&lab.operator, "safe", &[("encryption", "luks")]).await;
    }
    let uid = launch(&lab, home.path(), "bios", if encrypts { "--volume-sku safe" } else { "" }).await;
    let limit = "TPM2TOOLS_TCTI=device:/dev/tpmrm0 tpm2 getcap properties-variable | grep MAX_AUTH";
    in_guest(&lab, &web, 1, limit, "0x20").await;
    let mut other = OtherHost::start(&lab, &[]);
    if let Some(ceph) = &ceph {
        ceph.connect(&lab, &other.agent).await;
    }
    let mut deck = vec![Restart, PowerCut, RollBack, Restore, Clone];
    deck.extend([MigrationKind::Live, MigrationKind::Cold, MigrationKind::Cancelled].map(Migrate));
    let mut boots = 1;
    while !deck.is_empty() {
        let (step, secret) = (deck.swap_remove(rng.below(deck.len())), format!("secret-{}", deck.len()));
        eprintln!("{step:?}");
        seal(&lab, boots, &secret).await;
        let lease = std::fs::read_to_string(lab.agent.data_dir.join(format!("guests/{uid}/tpm-lease.json")));
        let has_no_key = lease.expect("a lease").contains("\"key\":\"\"");
        assert_eq!((is_encrypted(&lab, &uid), has_no_key), (encrypts, encrypts));
        match step {
            Restart => _ = run(&lab, "restart web"),
            PowerCut => {
                wait_until_saved(&lab, &uid).await;
                lab.cut_host_power();
                std::fs::write(working_copy(&lab, &uid), "").expect("truncated");
                lab.boot_host();
            }
            Migrate(kind) => boots += other.migrate(&mut lab, kind, &mut rng).await,
            RollBack => {
                run(&lab, "snapshot create s --instance web");
                seal(&lab, boots, "later").await;
                other.migrate(&mut lab, MigrationKind::Live, &mut rng).await;
                for line in ["stop web", "snapshot restore s --yes", "start web"] {
                    run(&lab, line);
                }
                delete(&lab, &snapshot("s")).await;
            }
            Restore => {
                run(&lab, "backup create b --instance web");
                seal(&lab, boots, "later").await;
                run(&lab, "backup restore b web --in-place --yes");
            }
            Clone => {
                run(&lab, "snapshot create c --instance web");
                run(&lab, "run twin --snapshot c --no-network");
                other.follow(&mut lab, "twin").await;
                assert_unseals(&lab, &instance("twin"), 1, &secret).await;
                run(&lab, "remove twin --yes");
                delete(&lab, &snapshot("c")).await;
                other.follow(&mut lab, "web").await;
            }
        }
        boots += usize::from(matches!(step, Restart | PowerCut | RollBack | Restore));
        assert_unseals(&lab, &web, boots, &secret).await;
    }

    seal(&lab, boots, "last-of-all").await;
    assert_eq!(
        files_with(working_copy(&lab, &uid).parent().expect("a directory"), "last-of-all").lines().count(),
        usize::from(!encrypts)
    );
    if in_ceph {
        wait_until_saved(&lab, &uid).await;
    } else {
        run(&lab, "backup create all --instance web");
        verified(&lab, "all").await;
    }
    for directory in [target.path(), &lab.agent.data_dir, &other.agent.data_dir] {
        // The guest itself has printed the secret on its console.
        let files = files_with(directory, "last-of-all");
        assert!(files.lines().all(|file| file.ends_with("/serial.log")), "{files}");
    }
    other.fail_over(&mut lab).await;
    assert_unseals(&lab, &web, 1, "last-of-all").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn secrets_survive_each_operation_on_local_disks() {
    secrets_survive_each_operation(false, false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn secrets_survive_each_operation_on_encrypted_volumes() {
    secrets_survive_each_operation(false, true).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn secrets_survive_each_operation_in_ceph() {
    secrets_survive_each_operation(true, false).await;
}

/// Writes the exported guest as Proxmox would back it up, with its TPM and its variables on padded volumes.
fn write_proxmox_backup(home: &Path, state: &[u8]) {
    foreign::shell(home, "qemu-img convert -O raw out/w/disks/web-boot.qcow2 boot; truncate -s 64M boot");
    let read = |name: &str| std::fs::read(home.join(name)).expect(name);
    let length = u32::try_from(state.len()).expect("a small state").to_le_bytes();
    let tpm = [b"nilmptws\x01\0\xc0\0\xc0\0\0\0", &length[..], &[0; 172], state, &[0; 4096]].concat();
    let variables = [read("out/w/disks/web-boot.nvram"), vec![0; 1 << 20]].concat();
    let config = "name: web\nostype: win11\nbios: ovmf\nsata0: a:b\nefidisk0: a:c,efitype=4m\ntpmstate0: a:d,version=v2.0";
    let disks = [
        ("drive-efidisk0", &variables[..]),
        ("drive-sata0", &read("boot")),
        ("drive-tpmstate0-backup", &tpm),
    ];
    std::fs::write(home.join("vzdump.vma"), foreign::vma::backup(config, &disks)).expect("written");
    foreign::shell(home, "zstd -q vzdump.vma");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn secret_that_is_sealed_to_secure_boot_leaves_the_cloud_and_returns() {
    let (lab, dir) = (Lab::open(1).await, tempfile::tempdir().expect("a home"));
    let home = dir.path();
    let run = |line: &str| succeeds(&lab, home, line);
    let target = create_backup_target(&lab.operator, "main").await;
    launch(&lab, home, "uefi", "").await;
    seal(&lab, 1, "bitlocker").await;
    for line in ["export out", "backup create b --instance web --timeout 120", "stop web --timeout 120"] {
        run(&format!("{line} -w w"));
    }
    let state = std::fs::read(home.join("out/w/disks/web-boot.tpm")).expect("exported");
    let path = |name: &str| home.join(name).display().to_string();
    std::fs::write(path("key"), workspace_key(&lab, target.path())).expect("a file");
    let from = target.path().display().to_string();
    let arguments =
        ["restore", &from, "--key-file", &path("key"), "--instance", "web", "--output", &path("restored")];
    super::run("rempart-restore", &arguments);

    run("import out -w exported");
    run("create workspace restored");
    let plan = run("import restored/domain.xml -w restored");
    assert!(plan.contains("profile windows,") && !plan.contains("without its TPM"), "{plan}");
    write_proxmox_backup(home, &state);
    run("create workspace proxmox");
    run("import vzdump.vma.zst -w proxmox");
    let encoded = base64::prelude::BASE64_STANDARD.encode(state);
    let root = lab.agent.data_dir.parent().expect("the lab");
    let copies = files_with(root, &encoded[..2000]);
    assert!(copies.lines().all(|file| Path::new(file).starts_with(&lab.agent.data_dir)), "{copies}");
    for workspace in ["exported", "restored", "proxmox"] {
        run(&format!("start web --timeout 120 -w {workspace}"));
        assert_unseals(&lab, &Urn::in_workspace(Kind::Instance, "acme", workspace, "web"), 1, "bitlocker")
            .await;
    }

    let truncated = json!({ "rempart.storage/tpm-state": encoded[..2000] });
    let body = json!({ "spec": { "sizeGB": 1, "skuRef": "skus/le500" }, "extensions": truncated });
    let refused = lab.alice.put(&volume("torn"), &body).await.expect_err("the state is incomplete");
    assert!(refused.to_string().contains("must be complete"), "{refused}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_state_refuses_the_start_even_after_a_restore_of_the_control_plane() {
    let (mut lab, home) = (Lab::open(1).await, tempfile::tempdir().expect("a home"));
    let run = |lab: &Lab, line: &str| succeeds(lab, home.path(), &format!("{line} --timeout 120 -w w"));
    let (web, uid) = (instance("web"), launch(&lab, home.path(), "bios", "").await);
    seal(&lab, 1, "kept").await;
    let keys = Operator::with_backup(&lab.cluster.layout, 1);
    (lab.operator, lab.alice) = keys.replace_controllers(&mut lab.cluster).await;
    for line in ["snapshot create good --instance web", "stop web"] {
        run(&lab, line);
    }
    let saved = lab.agent.data_dir.join(format!("volumes/{}.nvram/tpm", volume_uid(&lab, "web-boot").await));
    lab.kill_agent();
    [saved, working_copy(&lab, &uid)].iter().for_each(|file| std::fs::remove_file(file).expect("it exists"));
    lab.start_agent();
    fails(&lab, home.path(), "start web --timeout 120 -w w", "TPM's state is missing");
    assert!(lab.hypervisor.qemu(&uid).pid().is_none());

    // No export, backup or copy hides the loss.
    for line in ["export out -w w", "export out -w w", "import out -w other --dry-run"] {
        let printed = succeeds(&lab, home.path(), line);
        assert!(printed.contains("TPM"), "{line}: {printed}");
    }
    let _target = create_backup_target(&lab.operator, "main").await;
    run(&lab, "backup create b --instance web");
    lab.wait_for_status(&backup("b"), "to warn", |status| reason(status) == "TpmStateLost").await;
    run(&lab, "snapshot create bad --instance web");
    fails(
        &lab,
        home.path(),
        "run copy --snapshot bad --no-network --timeout 120 -w w",
        "TPM's state is missing",
    );
    run(&lab, "run fresh --snapshot bad --no-network --new-tpm");
    assert_unseals(&lab, &instance("fresh"), 1, "nothing").await;

    for line in ["stop web", "snapshot restore good --yes", "start web"] {
        run(&lab, line);
    }
    assert_unseals(&lab, &web, 2, "kept").await;
    run(&lab, "rebuild web --yes");
    assert_unseals(&lab, &web, 3, "nothing").await;
}
