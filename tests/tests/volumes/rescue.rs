//! Repairs a real guest from the rescue image, which must not write to its volumes by itself.

use rempart_tests::{built_iso, tenant_command, tiny_image};

use super::export::succeeds;
use super::*;
use crate::migration::scenario::{host, rempart, with_pool};
use crate::restore::Operator;
use crate::traffic::fixture::Fixture;

/// Moves the partition table to the end of the boot volume, or back.
const BREAK: &str =
    "dd if=/dev/vda of=/dev/vda count=1 seek=2000000; dd if=/dev/zero of=/dev/vda count=1; sync";
const REPAIR: &str = "dd if=/dev/vda of=/dev/vda count=1 skip=2000000 conv=fsync";

/// Leaves on the data volume what a live system would activate: a RAID array, an LVM volume, swap space, and a file system whose
/// journal a power cut leaves dirty.
const FILL: &str = "printf ',64M\n,64M\n,64M,S\n,64M\n' | sfdisk -q -X gpt /dev/vdb; udevadm settle
    mdadm --create /dev/md0 --run --force --level 1 --raid-devices 1 /dev/vdb1
    vgcreate data /dev/vdb2; lvcreate -n one -L 8M data; mkswap /dev/vdb3
    mkfs.ext4 -q -L cidata /dev/vdb4; mount /dev/vdb4 /mnt; echo kept >/mnt/file; sync";

/// Prints the number of sectors written to each volume, the assembled devices, and the user data.
const TRACES: &str = "udevadm settle; echo $(awk '{ print $7 }' /sys/block/vd[ab]/stat; ls /sys/block | grep -E 'md|dm'; cat /run/seed/user-data)";

/// Runs `script` in the guest as soon as it accepts `key`.
pub(super) async fn ssh(fixture: &Fixture, key: &str, script: &str) -> String {
    let command =
        || tenant_command(&fixture.cluster, fixture.dir.path(), &format!("ssh web -w w -i {key} --"));
    until_some("a login", 3 * WAIT_TIMEOUT, || async {
        let output = command().arg("true").output().expect("it runs");
        let error = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(!error.contains("Host key verification failed"), "{error}");
        if output.status.success() { Ok(()) } else { Err(error) }
    })
    .await;
    stdout_of(command().arg(format!("set -e; {script}"))).trim().to_owned()
}

pub(super) async fn wait_for_field(fixture: &Fixture, urn: &Urn, field: &str) -> Value {
    until_some(field, 2 * WAIT_TIMEOUT, || async {
        let status =
            fixture.operator.get(urn).await.map_err(|error| error.to_string())?.status.unwrap_or_default();
        status.get(field).cloned().ok_or(status.to_string())
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unbootable_guest_is_repaired_across_a_migration_and_a_failover() {
    let (iso, tiny) = (built_iso("rescue").expect("the rescue image"), tiny_image().expect("tiny").file);
    let mut fixture = Fixture::open_with(1, with_pool).await;
    create_sku(&fixture.operator, "shared", &[("pool", "nas"), ("encryption", "luks")]).await;
    for key in ["own", "new"] {
        stdout_of(
            std::process::Command::new("ssh-keygen")
                .args(["-q", "-t", "ed25519", "-N", "", "-f", key])
                .current_dir(&fixture.dir),
        );
    }
    std::fs::write(fixture.dir.path().join("user-data"), "#!/bin/sh\nmkfs /dev/vdb\n").expect("a file");
    for line in [
        &format!("image upload {} --name rescue", iso.display()),
        &format!("image upload {} --name uefi", tiny.display()),
        "run web --image uefi --volume-sku shared --ssh-key own.pub --user-data user-data --timeout 120",
        "volume create data --size-gb 1 --sku shared",
        "volume attach web data --timeout 120",
    ] {
        rempart(&fixture, line);
    }
    ssh(&fixture, "own", BREAK).await;
    rempart(&fixture, "restart web --timeout 120");

    rempart(&fixture, "rescue web --ssh-key new.pub --timeout 300");
    let (uid, first) = fixture.domain("web").expect("its domain");
    let store = fixture.hosts[first].agent.data_dir.join("guests").join(&uid).join("nvram.fd");
    let variables = std::fs::read(&store).expect("the guest's own UEFI variables");
    assert_eq!(ssh(&fixture, "new", "hostname").await, "rescue-web");
    fixture.log_progress("the rescue system runs");
    rempart(&fixture, "delete image rescue --yes");
    ssh(&fixture, "new", FILL).await;

    let migration = Urn::global(Kind::Migration, "m");
    fixture.operator.put(&migration, &json!({ "spec": { "resource": uid } })).await.expect("accepted");
    assert_eq!(wait_for_field(&fixture, &migration, "outcome").await, "succeeded");
    assert_eq!(ssh(&fixture, "new", "echo 3 >/proc/sys/vm/drop_caches; cat /mnt/file").await, "kept");
    fixture.wait_for_status(&instance("web"), "to be active", |status| status["state"] == "active").await;

    let second = &mut fixture.hosts[1 - first];
    second.daemon.take().expect("it runs").kill();
    second.hypervisor.cut_power().expect("they end");
    wait_for_field(&fixture, &host(1 - first), "failover").await;
    for action in ["fence", "recover"] {
        fixture.operator.act(&host(1 - first), action).await.expect("accepted");
    }
    assert_eq!(ssh(&fixture, "new", TRACES).await, "0 0");
    assert!(
        std::fs::read(&store).expect("the store has followed") == variables,
        "the UEFI variables have changed"
    );
    fixture.log_progress("it has failed over");

    ssh(&fixture, "new", REPAIR).await;
    rempart(&fixture, "unrescue web --timeout 120");
    assert_eq!(ssh(&fixture, "own", "hostname").await, "web");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_leader_continues_a_rescue_and_a_restored_control_plane_does_not_interrupt_it() {
    let iso = built_iso("installer").expect("the installer");
    let (mut lab, home) = (Lab::open(3).await, tempfile::tempdir().expect("a home"));
    let run = |lab: &Lab, line: &str| succeeds(lab, home.path(), &format!("{line} -w w"));
    let uid = start_guest(&lab, "web").await;
    run(&lab, &format!("image upload {} --name rescue", iso.display()));

    // Without its agent, the rescue is still waiting when the leader dies.
    lab.kill_agent();
    run(&lab, "rescue web --no-wait");
    let operators = [1, 2, 3].map(|id| lab.cluster.client(id, "operator").expect("a client"));
    let leader = lab.cluster.leader(&operators).await;
    lab.cluster.kill(leader);
    let successor = lab.cluster.leader(&operators).await;
    lab.start_agent();
    lab.wait_for_console(&uid, "installer: waiting").await;

    let qemu = lab.hypervisor.qemu(&uid).pid();
    let keys = Operator::with_backup(&lab.cluster.layout, successor);
    (lab.operator, lab.alice) = keys.replace_controllers(&mut lab.cluster).await;
    lab.wait_for_status(&instance("web"), "to need a restart", |status| {
        reason(status) == "TakesEffectAtNextStart"
    })
    .await;
    assert_eq!(lab.hypervisor.qemu(&uid).pid(), qemu);
    lab.alice.act(&instance("web"), "restart").await.expect("accepted");
    lab.wait_for_console(&uid, "tiny: boot 2 of this disk").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unbootable_image_does_not_start_the_own_system_and_is_not_exported() {
    let (lab, home) = (Lab::open(1).await, tempfile::tempdir().expect("a home"));
    let run = |line: &str| succeeds(&lab, home.path(), &format!("{line} -w w"));
    super::cd::upload_cd(&lab, home.path(), "rescue");
    run(&format!("image upload {} --name uefi", tiny_image().expect("tiny").file.display()));
    for image in ["tiny", "uefi"] {
        run(&format!("run {image} --image {image} --no-network --no-start --timeout 120"));
        run(&format!("rescue {image} --timeout 120"));
    }
    // Firmware ignores the power button, so it has the whole grace period to find another disk.
    run("stop tiny uefi --timeout 120");
    for name in ["tiny", "uefi"] {
        assert_eq!(lab.boot_count(&booted(&lab, name, 0).await), 0, "{name}");
    }
    run("export copy");
    let definitions = std::fs::read_to_string(home.path().join("copy/w/definitions.yaml")).expect("exported");
    assert!(!definitions.contains("rescue"), "{definitions}");
}
