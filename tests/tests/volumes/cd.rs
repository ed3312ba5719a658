//! Installs real guests from an ISO image, and checks their CDs from the inside.

use std::path::Path;

use rempart_api::console::ConsoleKind;
use rempart_tests::{SeededRng, built_iso, tenant_command};

use super::backups::verified;
use super::export::succeeds;
use super::random_operations::migration::{MigrationKind, OtherHost};
use super::*;

/// With these, a host evicts an image at once if it fails to count a CD as its user.
const NO_GRACE: [(&str, &str); 2] =
    [("REMPART_AGENT_IMAGE_GRACE_SECONDS", "1"), ("REMPART_AGENT_LOOK_EVERY_SECONDS", "1")];

fn rempart(lab: &Lab, home: &Path, line: &str) -> String {
    succeeds(lab, home, &format!("{line} -w w"))
}

/// Uploads a CD whose only file contains `label-NAME`.
pub(super) fn upload_cd(lab: &Lab, home: &Path, name: &str) {
    std::fs::write(home.join("label"), format!("label-{name}")).expect("a file");
    stdout_of(std::process::Command::new("xorrisofs").args(["-o", "cd.iso", "label"]).current_dir(home));
    rempart(lab, home, &format!("image upload cd.iso --name {name}"));
}

/// Makes every later volume and image of the tenant encrypted.
async fn require_encryption(lab: &Lab) {
    let extensions = json!({ rempart_api::storage::REQUIRE_ENCRYPTION: "on" });
    let body = json!({ "extensions": extensions, "spec": { "owners": ["alice"] } });
    lab.operator.put(&Urn::global(Kind::Tenant, "acme"), &body).await.expect("accepted");
}

/// Launches `web` from the installer, confirms its question on the graphical console, and waits for the installed system.
pub(super) async fn install(lab: &Lab, home: &Path, firmware: &str, options: &str) {
    let iso = built_iso("installer").expect("the installer");
    rempart(lab, home, &format!("image upload {} --name installer --boot {firmware}", iso.display()));
    rempart(
        lab,
        home,
        &format!("run web --image installer --size-gb 1 --no-network {options} --timeout 120"),
    );
    let uid = booted(lab, "web", 0).await;
    lab.wait_for_console(&uid, "installer: waiting").await;
    let access = lab.alice.console(&instance("web"), ConsoleKind::Vnc).await.expect("a console");
    let (mut reader, mut writer) = lab.alice.open_console(&access).await.expect("it opens");
    // RFB: the version, no authentication, a shared session, and the press and release of the Enter key.
    let enter = [4, 1, 0, 0, 0, 0, 0xff, 0x0d, 4, 0, 0, 0, 0, 0, 0xff, 0x0d];
    for answer in [&b"RFB 003.008\n"[..], &[1], &[1], &enter] {
        reader.next().await.expect("the server's turn");
        writer.send(answer.to_vec()).await.expect("sent");
    }
    lab.wait_for_console(&uid, "installer: done").await;
    lab.wait_for_console(&uid, &format!("started by {}", firmware.to_uppercase())).await;
    in_guest(lab, "until grep Tablet /proc/bus/input/devices; do sleep 1; done", "QEMU USB Tablet").await;
}

pub(super) async fn in_guest(lab: &Lab, line: &str, expected: &str) {
    Shell::open(lab, &booted(lab, "web", 1).await)
        .run(&volume_uid(lab, "web-boot").await, line, expected)
        .await;
}

/// Prints the file of the CD, and leaves it mounted, which locks the tray. QEMU announces a new CD by failing the first access,
/// which udev would make in a complete system.
pub(crate) const READ_CD: &str =
    "mkdir -p /cd; umount /cd; head -c1 /dev/sr0 >/dev/null; mount -t iso9660 -r /dev/sr0 /cd; cat /cd/label";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn installed_guest_keeps_its_cd_through_migrations_and_a_recovery() {
    let mut lab = Lab::open_with(1, &NO_GRACE).await;
    let (dir, mut rng) = (tempfile::tempdir().expect("a home"), SeededRng::new(rempart_tests::test_seed()));
    let home = dir.path();
    let _target = create_backup_target(&lab.operator, "main").await;
    install(&lab, home, "bios", "").await;
    let mut other = OtherHost::start(&lab, &NO_GRACE);
    for name in ["first", "second"] {
        upload_cd(&lab, home, name);
        rempart(&lab, home, &format!("cd attach web {name} --timeout 120"));
        in_guest(&lab, READ_CD, &format!("label-{name}")).await;
        // Only the first CD is plain.
        require_encryption(&lab).await;
    }
    for directory in [&lab.agent.data_dir, &lab.cluster.layout.dir] {
        let arguments = ["-rlaF", "--exclude=serial.log", "label-second"];
        let found = std::process::Command::new("grep").args(arguments).arg(directory).output();
        assert_eq!(String::from_utf8_lossy(&found.expect("it runs").stdout), "");
    }

    for line in ["snapshot create installed --instance web", "snapshot image installed copy"] {
        rempart(&lab, home, line);
    }
    let copy = lab.view(&Urn::in_tenant(Kind::Image, "acme", "copy")).await.expect("an image");
    assert_eq!([&copy.spec["initializer"], &copy.spec["boot"]], ["none", "BIOS"]);

    delete(&lab, &Urn::in_tenant(Kind::Image, "acme", "second")).await;
    other.migrate(&mut lab, MigrationKind::Live, &mut rng).await;
    in_guest(&lab, READ_CD, "label-second").await;
    other.migrate(&mut lab, MigrationKind::Cold, &mut rng).await;
    in_guest(&lab, READ_CD, "label-second").await;
    rempart(&lab, home, "cd eject web --timeout 120");
    other.migrate(&mut lab, MigrationKind::Live, &mut rng).await;
    in_guest(&lab, READ_CD, "No medium found").await;

    // Installers open the tray before they reboot.
    rempart(&lab, home, "cd attach web installer --timeout 120");
    in_guest(&lab, "eject /dev/sr0 && echo open-$((1+1))", "open-2").await;
    other.migrate(&mut lab, MigrationKind::Live, &mut rng).await;

    // The other host has never had this CD, so it fetches the file of a deleted image.
    upload_cd(&lab, home, "third");
    rempart(&lab, home, "cd attach web third --timeout 120");
    in_guest(&lab, READ_CD, "label-third").await;
    delete(&lab, &Urn::in_tenant(Kind::Image, "acme", "third")).await;
    rempart(&lab, home, "backup create all --instance web --timeout 120");
    verified(&lab, "all").await;
    other.fail_over(&mut lab).await;
    in_guest(&lab, READ_CD, "label-third").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn uefi_guest_is_installed_on_an_encrypted_volume() {
    let (lab, home) = (Lab::open(1).await, tempfile::tempdir().expect("a home"));
    require_encryption(&lab).await;
    install(&lab, home.path(), "uefi", "").await;
    for urn in [volume("web-boot"), Urn::in_tenant(Kind::Image, "acme", "installer")] {
        assert_eq!(lab.view(&urn).await.expect("it exists").status.expect("a status")["encrypted"], true);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn import_attaches_a_cd_if_its_image_is_exported() {
    let (lab, dir) = (Lab::open(1).await, tempfile::tempdir().expect("a home"));
    let home = dir.path();
    upload_cd(&lab, home, "tools");
    rempart(&lab, home, "run web --image tools --size-gb 1 --no-network --no-start --timeout 120");
    succeeds(&lab, home, "export tenant");
    rempart(&lab, home, "export workspace");
    delete(&lab, &Urn::in_tenant(Kind::Image, "acme", "tools")).await;
    rempart(&lab, home, "image upload cd.iso --name tools --format raw");
    let again = tenant_command(&lab.cluster, home, "image upload cd.iso --name tools -w w")
        .output()
        .expect("it runs");
    assert!(String::from_utf8_lossy(&again.stderr).contains("already exists as a disk image"), "{again:?}");
    let plan = succeeds(&lab, home, "import workspace -w other --dry-run");
    assert!(plan.contains("is a disk image"), "{plan}");
    delete(&lab, &Urn::in_tenant(Kind::Image, "acme", "tools")).await;
    for (export, expected) in [("workspace", ""), ("tenant", "tools")] {
        succeeds(&lab, home, &format!("import {export} -w of-{export}"));
        let imported = Urn::in_workspace(Kind::Instance, "acme", &format!("of-{export}"), "web");
        lab.wait_until_active(&imported).await;
        let extensions = lab.view(&imported).await.expect("it exists").extensions.unwrap_or_default();
        assert_eq!(extensions[rempart_api::cd::CD], expected);
    }
}
