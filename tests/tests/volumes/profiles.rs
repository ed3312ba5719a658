//! Runs real guests with the hardware profile `compatible`, and switches them to virtio.

use rempart_api::hardware::{IMAGE_PROFILE, PROFILE};
use rempart_tests::{SeededRng, built_iso};

use super::backups::verified;
use super::cd::{in_guest, install};
use super::ceph::CephStorage;
use super::export::succeeds;
use super::random_operations::migration::{MigrationKind, OtherHost};
use super::rescue::{ssh, wait_for_field};
use super::tracking::{BackupSeries, NO_FULL_READS, Reads};
use super::*;
use crate::migration::scenario::rempart;
use crate::traffic::fixture::Fixture;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sata_boot_volume_is_backed_up_migrated_recovered_and_switched_to_virtio() {
    let (mut lab, home) = (Lab::open_with(1, &[NO_FULL_READS]).await, tempfile::tempdir().expect("a home"));
    let run = |lab: &Lab, line: &str| succeeds(lab, home.path(), &format!("{line} -w w"));
    let target = create_backup_target(&lab.operator, "main").await;
    install(&lab, home.path(), "bios", "--hardware-profile compatible").await;
    in_guest(&lab, "echo on-$d", "on-/dev/sda").await;
    let mut series = BackupSeries::new("web-boot", target.path());
    series.check(&lab, Reads::Everything).await;
    series.check(&lab, Reads::Changes).await;
    for line in [
        "volume create data --size-gb 1",
        "volume attach web data",
        "snapshot create s --instance web",
        "snapshot image s copy",
        "grow web-boot 2",
    ] {
        run(&lab, line);
    }
    let copy = lab.view(&Urn::in_tenant(Kind::Image, "acme", "copy")).await.expect("an image");
    assert_eq!(copy.annotations.unwrap_or_default()[IMAGE_PROFILE], "compatible");

    // The guest keeps its devices through a migration, although its next start changes them.
    let mut other = OtherHost::start(&lab, &[NO_FULL_READS]);
    run(&lab, "set-hardware web --profile virtio --timeout 120");
    lab.wait_for_status(&instance("web"), "to need a restart", |status| {
        reason(status) == "TakesEffectAtNextStart"
    })
    .await;
    other.migrate(&mut lab, MigrationKind::Live, &mut SeededRng::new(rempart_tests::test_seed())).await;
    series.check(&lab, Reads::Everything).await;
    run(&lab, "set-hardware web --profile compatible --timeout 120");
    run(&lab, "backup create all --instance web --timeout 120");
    verified(&lab, "all").await;
    other.fail_over(&mut lab).await;
    in_guest(&lab, "echo $d-$(cat /sys/block/sda/size)", "/dev/sda-4194304").await;

    run(&lab, "export copy");
    let domain = std::fs::read_to_string(home.path().join("copy/w/machines/web.xml")).expect("exported");
    assert!(domain.contains(r#"bus="sata""#), "{domain}");
    succeeds(&lab, home.path(), "import copy -w other");
    let imported =
        lab.view(&Urn::in_workspace(Kind::Instance, "acme", "other", "web")).await.expect("imported");
    assert_eq!(imported.extensions.unwrap_or_default()[PROFILE], "compatible");

    run(&lab, "set-hardware web --profile virtio --restart --timeout 120");
    booted(&lab, "web", 2).await;
    in_guest(&lab, "echo on-$d", "on-/dev/vda").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn uefi_guest_boots_from_an_encrypted_sata_disk_in_ceph_and_leaves_no_key_in_the_log() {
    let (lab, home) = (Lab::open(1).await, tempfile::tempdir().expect("a home"));
    let _ceph = CephStorage::start(&lab).await;
    install(&lab, home.path(), "uefi", "--hardware-profile compatible --volume-sku zz-safe").await;
    let uid = booted(&lab, "web", 1).await;
    let log = lab.hypervisor.log(&uid).expect("libvirt's log");
    let keys: Vec<_> = log.split(r#""data":""#).skip(1).collect();
    assert!(!keys.is_empty() && keys.iter().all(|key| key.starts_with("--------")), "{log}");
    succeeds(&lab, home.path(), "set-hardware web --profile virtio --restart --timeout 120 -w w");
    lab.wait_for_console(&uid, "tiny: boot 2 of this disk").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn e1000e_nics_get_addresses_are_hot_plugged_and_migrate() {
    let iso = built_iso("rescue").expect("the rescue image");
    let fixture = Fixture::open().await;
    stdout_of(
        std::process::Command::new("ssh-keygen")
            .args(["-q", "-t", "ed25519", "-N", "", "-f", "key"])
            .current_dir(&fixture.dir),
    );
    rempart(
        &fixture,
        &format!("image upload {} --name live --boot bios --hardware-profile compatible", iso.display()),
    );
    rempart(&fixture, "run web --image live --size-gb 1 --ssh-key key.pub --timeout 300");
    let count = "ls -d /sys/bus/pci/drivers/e1000e/0000:* | wc -l";
    assert_eq!(ssh(&fixture, "key", count).await, "1");
    ssh(&fixture, "key", "ls /dev/disk/by-id/ata-QEMU_HARDDISK_*").await;
    // Without virtio, only DHCP tells the guest the MTU of the overlay network.
    assert_eq!(
        ssh(&fixture, "key", "head -c 1000000 /dev/zero; [ $(cat /sys/class/net/e*/mtu) -lt 1500 ]")
            .await
            .len(),
        1_000_000
    );
    rempart(&fixture, "nic attach web --timeout 120");
    ssh(
        &fixture,
        "key",
        "timeout 90 sh -c 'until [ $(ip -4 -o address show scope global | wc -l) = 2 ]; do sleep 1; done'",
    )
    .await;
    let (migration, (uid, _)) =
        (Urn::global(Kind::Migration, "m"), fixture.domain("web").expect("its domain"));
    fixture.operator.put(&migration, &json!({ "spec": { "resource": uid } })).await.expect("accepted");
    assert_eq!(wait_for_field(&fixture, &migration, "outcome").await, "succeeded");
    assert_eq!(ssh(&fixture, "key", count).await, "2");
}
