//! Proves the devices of the Windows profiles with a signed Linux guest.

use std::path::Path;

use rempart_tests::{SeededRng, built_image, built_iso};

use super::cd::{in_guest, upload_cd};
use super::export::{fails, succeeds};
use super::random_operations::migration::{MigrationKind, OtherHost};
use super::*;

const SECURE_BOOT: [&str; 2] = ["dmesg | grep secureboot:", "Secure boot enabled"];

/// Launches `web` from the signed image, and waits for its guest.
pub(super) async fn launch(lab: &Lab, home: &Path, firmware: &str, options: &str) -> String {
    let image = built_image("signed").expect("the signed image");
    for line in [
        format!(
            "image upload {} --name signed --boot {firmware} --hardware-profile windows",
            image.display()
        ),
        format!("run web --image signed --no-network --timeout 120 {options}"),
    ] {
        succeeds(lab, home, &format!("{line} -w w"));
    }
    booted(lab, "web", 1).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn guest_boots_securely_with_its_password_and_drivers_and_switches_to_virtio() {
    let (mut lab, home) = (Lab::open(1).await, tempfile::tempdir().expect("a home"));
    let run = |lab: &Lab, line: &str| succeeds(lab, home.path(), &format!("{line} -w w"));
    upload_cd(&lab, home.path(), "virtio-drivers");
    let uid = launch(&lab, home.path(), "uefi", "").await;
    in_guest(&lab, SECURE_BOOT[0], SECURE_BOOT[1]).await;
    in_guest(&lab, "echo $(hostname)-$d", "web-/dev/sda").await;
    in_guest(&lab, "tiny-tpm seal key", "unsealed key.").await;
    let password = run(&lab, "password web").trim().to_owned();
    let search = std::process::Command::new("grep")
        .args(["-rlF", &password])
        .arg(lab.agent.data_dir.parent().expect("the lab"))
        .output();
    let files = String::from_utf8(search.expect("grep runs").stdout).expect("paths");
    assert!(
        !files.is_empty() && files.lines().all(|file| Path::new(file).starts_with(&lab.agent.data_dir)),
        "{files}"
    );

    let mut other = OtherHost::start(&lab, &[]);
    other.migrate(&mut lab, MigrationKind::Live, &mut SeededRng::new(rempart_tests::test_seed())).await;
    let read_password =
        "echo 3 >/proc/sys/vm/drop_caches; jq .admin_pass /config/openstack/latest/meta_data.json";
    in_guest(&lab, read_password, &password).await;
    let read_drivers = "echo $(cat /dev/sr? | strings | grep ^label-).";
    in_guest(&lab, read_drivers, "label-virtio-drivers.").await;

    // Secure Boot refuses the unsigned installer as a system, but not in rescue mode.
    run(
        &lab,
        &format!("image upload {} --name unsigned", built_iso("installer").expect("an image").display()),
    );
    run(
        &lab,
        "run refused --image unsigned --size-gb 1 --no-network --hardware-profile windows --timeout 120",
    );
    other.follow(&mut lab, "refused").await;
    lab.wait_for_console(&booted(&lab, "refused", 0).await, "Access Denied").await;
    run(&lab, "remove refused --yes");
    other.follow(&mut lab, "web").await;
    run(&lab, "rescue web --image unsigned --timeout 120");
    lab.wait_for_console(&uid, "installer: waiting").await;

    fails(
        &lab,
        home.path(),
        "set-hardware web --profile virtio -w w",
        "--profile: must be windows or windows-virtio",
    );
    for line in ["set-hardware web --profile windows-virtio", "cd eject web --drivers", "unrescue web"] {
        run(&lab, &format!("{line} --timeout 120"));
    }
    booted(&lab, "web", 2).await;
    for (line, expected) in [
        SECURE_BOOT.into(),
        ("tiny-tpm unseal", "unsealed key."),
        ("echo on-$d", "on-/dev/vd"),
        (read_password, &password),
        (read_drivers, "\n."),
    ] {
        in_guest(&lab, line, expected).await;
    }
}
