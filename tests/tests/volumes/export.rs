//! Tests the export of a running instance: it boots on plain libvirt, comes back by `import`, and has its data both times.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use rempart_tests::{Hypervisor, tenant_command};

use super::*;

fn rempart(lab: &Lab, home: &Path, line: &str) -> Output {
    tenant_command(&lab.cluster, home, line).output().expect("it runs")
}

pub(super) fn succeeds(lab: &Lab, home: &Path, line: &str) -> String {
    stdout_of(&mut tenant_command(&lab.cluster, home, line))
}

pub(super) fn fails(lab: &Lab, home: &Path, line: &str, word: &str) {
    let output = rempart(lab, home, line);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && stderr.contains(word), "{line}: {stderr}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn instance_survives_export_and_import() {
    let mut lab = Lab::open(1).await;
    let home = tempfile::tempdir().expect("a home");
    let home = home.path();
    let uid = start_uefi_instance(&lab, home).await;
    create_sku(&lab.operator, "zz-safe", &[("encryption", "luks")]).await;
    let safe = json!({ "spec": { "sizeGB": 1, "skuRef": "skus/zz-safe" } });
    lab.alice.put(&volume("data"), &safe).await.expect("an encrypted volume");
    attach(&lab, "web", &["data"]).await;
    lab.wait_until_active(&instance("web")).await;
    let data = volume_uid(&lab, "data").await;
    succeeds(&lab, home, "create security-group front -w w --allow tcp:443");
    let spare = json!({ "spec": { "sizeGB": 1, "skuRef": "skus/le500" } });
    lab.alice.put(&volume("spare"), &spare).await.expect("a volume that nothing uses");
    Shell::open(&lab, &uid).write(&data, "stale").await;

    check_interrupted_export_leaves_no_snapshot(&mut lab, home).await;
    check_ranged_downloads(&lab).await;
    let printed = succeeds(&lab, home, "export out");
    assert!(printed.contains("1 instance, 2 disks"), "{printed}");
    // An existing directory may be readable by others.
    let mut readable = std::process::Command::new("find");
    readable.arg(home.join("out")).args(["-type", "f", "-perm", "/077"]);
    assert_eq!(rempart_tests::stdout_of(&mut readable), "");
    assert!(printed.contains("volume \"spare\" in acme/w: it has never been used"), "{printed}");
    until_some("what it was read from to be gone", WAIT_TIMEOUT, || async {
        let left = succeeds(&lab, home, "list snapshots -w w");
        if left.is_empty() { Ok(()) } else { Err(left) }
    })
    .await;
    let sums = Command::new("sha256sum")
        .args(["-c", "--quiet", "SHA256SUMS"])
        .current_dir(home.join("out"))
        .status();
    assert!(sums.expect("it runs").success());
    // A repeated export has the current data, and keeps the resources that were deleted since.
    succeeds(&lab, home, "delete security-group front -w w --yes");
    Shell::open(&lab, &uid).write(&data, "kept").await;
    succeeds(&lab, home, "export out");
    Shell::open(&lab, &uid).write(&data, "later").await;
    check_unfinished_export_is_resumed(&lab, home);

    fails(&lab, home, "import out", "already exists and is left unchanged");
    let planned = succeeds(&lab, home, "import out -w back --dry-run");
    assert!(planned.contains("instance \"web\" in acme/back will be created"), "{planned}");
    let before = lab.domains();
    succeeds(&lab, home, "import out -w back");
    succeeds(&lab, home, "import out -w back");
    let in_workspace = |kind, name| Urn::in_workspace(kind, "acme", "back", name);
    assert_eq!(
        lab.view(&in_workspace(Kind::SecurityGroup, "front")).await.expect("it exists").metadata.name,
        "front"
    );
    let restored = lab.new_domain(&before).await;
    lab.wait_until_active(&in_workspace(Kind::Instance, "web")).await;
    let variables = |uid: &str| {
        std::fs::read(lab.agent.data_dir.join("guests").join(uid).join("nvram.fd")).expect("UEFI variables")
    };
    assert!(variables(&restored) == variables(&uid), "the UEFI variables are those of the original");
    assert_eq!(plaintext_files(&lab, "kept\nkept\n"), Vec::<PathBuf>::new());
    succeeds(&lab, home, "start web -w back");
    lab.wait_for_console(&restored, "tiny: boot 2 of this disk").await;
    lab.wait_for_console(&restored, "tiny: ready").await;
    lab.wait_for_console(&restored, &format!("tiny: instance-id {uid}")).await;
    // The guest finds the disk by the serial of the original.
    Shell::open(&lab, &restored).check(&data, "kept").await;

    check_boot_on_plain_libvirt(&lab, &home.join("out/w/machines/web.xml"), &data).await;
    // The exported disk has been modified by that boot.
    fails(&lab, home, "import out -w third", "its digest does not match");
    let printed = succeeds(&lab, home, "import out/w/machines/web.xml -w back --name again");
    assert!(printed.contains("volume \"again-data-1\" in acme/back from"), "{printed}");
    lab.wait_until_active(&in_workspace(Kind::Instance, "again")).await;

    // A snapshot keeps its volume, so the machine stays as well.
    succeeds(&lab, home, "snapshot create kept --instance again -w back");
    fails(&lab, home, "remove again -w back --yes", "has snapshots (kept)");
    assert!(
        lab.view(&in_workspace(Kind::Instance, "again"))
            .await
            .expect("it exists")
            .metadata
            .deleted_at
            .is_none()
    );
}

/// Starts the instance `web` from a UEFI image that is then deleted, so that only the instance has its firmware. Returns its uid.
async fn start_uefi_instance(lab: &Lab, home: &Path) -> String {
    let from =
        |image: &str| json!({ "spec": { "sizeGB": 1, "skuRef": "skus/le500", "sourceImageRef": image } });
    lab.alice.put(&volume("source"), &from("tenants/public/images/tiny")).await.expect("a volume");
    let image = json!({ "blockStorageRef": "workspaces/w/block-storages/source", "cpuArchitecture": "amd64", "boot": "UEFI" });
    lab.alice
        .put(&Urn::in_tenant(Kind::Image, "acme", "uefi"), &json!({ "spec": image }))
        .await
        .expect("an image");
    lab.alice.put(&volume("web"), &from("images/uefi")).await.expect("a volume");
    succeeds(lab, home, "delete image uefi --yes");
    succeeds(lab, home, "delete volume source -w w --yes");
    lab.alice.put(&instance("web"), &lab.instance_body("web", json!({}))).await.expect("an instance");
    succeeds(lab, home, "start web -w w");
    booted(lab, "web", 1).await
}

/// Returns the disks and images of the controllers and of the host that contain `text`.
pub(super) fn plaintext_files(lab: &Lab, text: &str) -> Vec<PathBuf> {
    let found = Command::new("find")
        .arg(lab.cluster.layout.cluster_dir().parent().expect("the directory of the cluster"))
        .arg(&lab.agent.data_dir)
        .args(["-type", "f", "(", "-name", "*.qcow2", "-o", "-name", "*.raw", ")"])
        .output();
    let found = String::from_utf8(found.expect("it runs").stdout).expect("paths");
    assert!(
        found.lines().any(|file| !Path::new(file).starts_with(&lab.agent.data_dir)),
        "the controllers' files are searched: {found}"
    );
    let pattern = text.replace('\n', "\\n");
    let contains = |file: &&str| {
        Command::new("grep")
            .args(["-qazP", &pattern, file])
            .env("LC_ALL", "C")
            .status()
            .expect("it runs")
            .success()
    };
    found.lines().filter(contains).map(PathBuf::from).collect()
}

async fn check_interrupted_export_leaves_no_snapshot(lab: &mut Lab, home: &Path) {
    // Without an agent, the export blocks on its snapshot.
    lab.kill_agent();
    let mut export = tenant_command(&lab.cluster, home, "export out").spawn().expect("it starts");
    let collection = snapshot("x").with_name("");
    let taken = until_some("its snapshot", WAIT_TIMEOUT, || async {
        let all = lab.alice.list_all(&collection, None).await.map_err(|error| error.to_string())?;
        all.first().map(|view| view.metadata.name.clone()).ok_or_else(|| "none".to_owned())
    })
    .await;
    let id = i32::try_from(export.id()).ok().and_then(rustix::process::Pid::from_raw).expect("its id");
    rustix::process::kill_process(id, rustix::process::Signal::INT).expect("the signal is sent");
    assert_eq!(export.wait().expect("it ends").code(), Some(130));
    let left = lab.alice.get(&snapshot(&taken)).await;
    assert!(left.is_err() || left.is_ok_and(|view| view.metadata.deleted_at.is_some()), "it is to go");
    lab.start_agent();
}

fn check_unfinished_export_is_resumed(lab: &Lab, home: &Path) {
    succeeds(lab, home, "export resumed");
    // The next run fails at its last step, after it has downloaded the disks.
    let readme = home.join("resumed/README.md");
    std::fs::remove_file(&readme).and_then(|()| std::fs::create_dir(&readme)).expect("an obstacle");
    fails(lab, home, "export resumed", "README.md");
    std::fs::remove_dir(&readme).expect("it is empty");
    let again = rempart(lab, home, "export resumed");
    let notes = String::from_utf8_lossy(&again.stderr);
    assert!(again.status.success() && notes.contains("w/disks/data.qcow2: already exported"), "{again:?}");
}

/// A download in parts equals a whole one, and a snapshot that is being deleted cannot be downloaded.
async fn check_ranged_downloads(lab: &Lab) {
    let spec = json!({ "spec": { "instanceRef": "instances/web" } });
    until_some("a snapshot", WAIT_TIMEOUT, || async {
        lab.alice.put(&snapshot("s"), &spec).await.map(drop).map_err(|error| error.to_string())
    })
    .await;
    lab.wait_until_active(&snapshot("s")).await;
    let mut files = Vec::new();
    for part in [u64::from(u32::MAX), 5_000_001] {
        let (mut file, mut tags) = (Vec::new(), std::collections::BTreeSet::new());
        loop {
            let range = (file.len() as u64, part);
            let coming = lab.alice.download(&snapshot("s"), "content", &[("volume", "web")], range).await;
            let mut coming = coming.expect("a part");
            while let Some(bytes) = coming.next().await.expect("bytes") {
                file.extend_from_slice(bytes.as_ref());
            }
            tags.insert(coming.tag);
            if file.len() as u64 >= coming.size_bytes {
                break;
            }
        }
        assert_eq!(tags.len(), 1, "it is one file");
        files.push((file, tags));
    }
    assert!(files[0] == files[1] && files[0].0.starts_with(b"QFI\xfb"));
    let download = async |volume: &str| {
        lab.alice.download(&snapshot("s"), "content", &[("volume", volume)], (0, 1)).await.err()?.status()
    };
    assert_eq!(download("other").await, Some(404));
    delete(lab, &snapshot("s")).await;
    assert_eq!(download("web").await, Some(404));
}

/// Boots the export on a libvirt without Rempart.
async fn check_boot_on_plain_libvirt(lab: &Lab, domain: &Path, data: &str) {
    let dir = tempfile::tempdir().expect("a directory");
    let plain = Hypervisor::start(&dir.path().join("plain")).expect("it starts");
    let console = lab.agent.data_dir.join("guests/plain");
    std::fs::create_dir(&console).expect("a directory");
    let console = console.display();
    // Switch to emulation as the README describes, and put the serial port where `Shell` expects it.
    let serial = format!(
        "<serial type=\"unix\"><source mode=\"bind\" path=\"{console}/serial.sock\"/><log file=\"{console}/serial.log\"/></serial>"
    );
    let text = std::fs::read_to_string(domain).expect("a domain");
    let text = text.replace("type=\"kvm\"", "type=\"qemu\"").replace("<cpu mode=\"host-model\"/>", "");
    let emulated = dir.path().join("web.xml");
    std::fs::write(&emulated, text.replace("<serial type=\"pty\"/>", &serial)).expect("written");
    // libvirt refuses a KVM domain on a host without KVM.
    if plain.virsh(&["domcapabilities", "--virttype", "kvm"]).is_ok() {
        plain.virsh(&["define", domain.to_str().expect("a path")]).expect("the unchanged domain is valid");
    }
    plain
        .virsh(&["define", "--validate", emulated.to_str().expect("a path")])
        .expect("the emulated domain is valid");
    plain.virsh(&["start", "web"]).expect("it starts");
    lab.wait_for_console("plain", "tiny: boot 2 of this disk").await;
    lab.wait_for_console("plain", "tiny: ready").await;
    Shell::open(lab, "plain").check(data, "kept").await;
    plain.virsh(&["destroy", "web"]).expect("it ends");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn images_and_empty_workspaces_import_into_another_tenant() {
    let lab = Lab::open(1).await;
    let home = tempfile::tempdir().expect("a home");
    let home = home.path();
    let disk: Vec<u8> = (0..=250).cycle().take(1 << 20).collect();
    std::fs::write(home.join("gold.raw"), &disk).expect("written");
    succeeds(&lab, home, "image upload gold.raw --name gold --boot bios -w w");
    succeeds(&lab, home, "label image gold os=ours");
    succeeds(&lab, home, "create workspace empty");
    let key = json!({ "publicKey": "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIFUYsjtp/vux/gUEXjD7xRZgXnpaoGj4bQKWZmUvs7B1" });
    lab.alice
        .put(&Urn::in_tenant(Kind::SshKey, "acme", "ada"), &json!({ "spec": key }))
        .await
        .expect("a key");
    let spare = json!({
        "extensions": { rempart_api::protection::DELETION_PROTECTION: "on" },
        "spec": { "sizeGB": 1, "skuRef": "skus/le5k", "sourceImageRef": "images/gold" },
    });
    lab.alice.put(&volume("spare"), &spare).await.expect("a volume that nothing uses");
    assert!(succeeds(&lab, home, "export out").contains("1 image ("));
    assert!(succeeds(&lab, home, "export one -w w").contains("1 disk, 0 images"));
    assert!(std::fs::read(home.join("one/w/disks/spare.raw")).expect("its file") == disk);
    let shared = Urn::in_tenant(Kind::Image, "public", "tiny");
    let refused = lab.alice.download(&shared, "content", &[], (0, 4)).await.expect_err("the operator's");
    assert_eq!(refused.status(), Some(403));

    let owned = json!({ "spec": { "owners": ["alice"] } });
    lab.operator.put(&Urn::global(Kind::Tenant, "next"), &owned).await.expect("a tenant");
    std::fs::write(home.join("out/images/gold.raw"), vec![1; disk.len()]).expect("damaged");
    fails(&lab, home, "import out -t next", "its digest does not match");
    succeeds(&lab, home, "export out");
    succeeds(&lab, home, "import out -t next");
    succeeds(&lab, home, "import out -t next");
    let image = lab.alice.get(&Urn::in_tenant(Kind::Image, "next", "gold")).await.expect("it exists");
    assert_eq!((&image.spec["boot"], json!(image.labels)), (&json!("BIOS"), json!({ "os": "ours" })));
    assert!(succeeds(&lab, home, "get volume spare -t next -w w -o json").contains("le5k"));
    let alice = lab.alice.clone();
    let protected = alice.delete(&volume("spare").with_tenant("next")).await.expect_err("it is protected");
    assert_eq!(protected.code(), Some(rempart_api::ErrorCode::Protected));
    assert!(
        succeeds(&lab, home, "list ssh-keys -t next")
            .contains("SHA256:EQZHwumbN9A9O/qY94XlWB3BZwowkR0oK7bIga2BYew")
    );
    succeeds(&lab, home, "delete ssh-key ada -t next --yes");
    assert_eq!(succeeds(&lab, home, "list ssh-keys -t next"), "");
    assert_eq!(succeeds(&lab, home, "list volumes -t next -w empty"), "", "nothing is left on the way");
    assert!(succeeds(&lab, home, "export again -t next").contains("1 image ("));
    assert!(std::fs::read(home.join("again/images/gold.raw")).expect("its file") == disk);
    // The image from which the volume was created is gone.
    assert!(std::fs::read(home.join("again/w/disks/spare.raw")).expect("its file") == disk);

    // If its SKU does not exist, a volume gets the closest one, but never loses its encryption.
    let edit = |file: &str, old: &str, new: &str| {
        let text = std::fs::read_to_string(home.join(file)).expect("text");
        std::fs::write(home.join(file), text.replace(old, new)).expect("written");
    };
    edit("one/w/definitions.yaml", "le5k", "fast");
    edit("one/manifest.json", "seca.le5k", "fast");
    assert!(succeeds(&lab, home, "import one -w other --dry-run").contains("5k\""));
    edit("one/manifest.json", "\"encrypted\": false", "\"encrypted\": true");
    fails(&lab, home, "import one -w other", "no storage SKU here supports encryption");
}
