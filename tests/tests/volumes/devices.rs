//! Proves the default devices of a new instance, its watchdog and the seed for Ignition inside a guest.

use rempart_api::hardware::{PROFILE, WATCHDOG};
use rempart_tests::built_image;

use super::rescue::{ssh, wait_for_field};
use super::*;
use crate::migration::scenario::rempart;
use crate::traffic::fixture::Fixture;

/// Prints the numbers of queues of the boot disk and of all NICs, and whether the balloon reports free pages (feature bit 5).
pub(crate) const DEVICES: &str = "echo $(ls /sys/block/vda/mq | wc -l) $(ls -d /sys/class/net/eth*/queues/rx-* | wc -l) \
                                  $(cut -c6 /sys/bus/virtio/drivers/virtio_balloon/virtio*/features)";

/// Returns the resident memory of a guest's QEMU in MiB.
fn resident_mib(uid: &str) -> u64 {
    let processes = stdout_of(std::process::Command::new("ps").args([
        "-ww",
        "-C",
        "qemu-system-x86",
        "-o",
        "rss=,args=",
    ]));
    let line = processes.lines().find(|line| line.contains(uid)).expect("its QEMU");
    assert!(line.matches(r#""iothread":"iothread1""#).count() >= 2, "{line}");
    line.split_whitespace().next().and_then(|kib| kib.parse::<u64>().ok()).expect("a size") >> 10
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn guest_reads_its_ignition_config_and_keeps_its_queues_and_watchdog_through_a_migration() {
    let image = built_image("ignition").expect("the image");
    let fixture = Fixture::open().await;
    let mut keygen = std::process::Command::new("ssh-keygen");
    stdout_of(keygen.args(["-q", "-t", "ed25519", "-N", "", "-f", "key"]).current_dir(&fixture.dir));
    let config = r#"{"ignition": {"version": "3.3.0"}, "storage": {"files": [{"path": "/etc/greeting"}]}}"#;
    std::fs::write(fixture.dir.path().join("web.ign"), format!("\u{feff}{config}\r\n")).expect("written");
    let sku = json!({ "spec": { "vCPU": 2, "ram": 1 } });
    fixture.operator.put(&Urn::in_tenant(Kind::InstanceSku, "public", "dual"), &sku).await.expect("a SKU");
    for line in [
        &format!("image upload {} --name coreos --boot bios --login-name root", image.display()),
        "run web --image coreos --sku dual --user-data web.ign --ssh-key key.pub --watchdog --timeout 300",
        "volume create data --size-gb 1",
        "volume attach web data --timeout 120",
        "nic attach web --timeout 120",
    ] {
        rempart(&fixture, line);
    }
    let in_guest = |script: &'static str| ssh(&fixture, "key", script);
    assert_eq!(in_guest("tiny-ignition .storage.files[0].path").await, "/etc/greeting");
    in_guest(
        "timeout 90 sh -c 'until [ $(ip -4 -o address show scope global | wc -l) = 2 ]; do sleep 1; done'",
    )
    .await;
    assert_eq!(in_guest(DEVICES).await, "2 4 1");

    // The watchdog is armed on one host, and fires on the other.
    in_guest(
        "setsid watchdog -F -t 2 -T 600 /dev/watchdog >/dev/null 2>&1 </dev/null & echo $! >/run/watchdog",
    )
    .await;
    let (migration, (uid, _)) =
        (Urn::global(Kind::Migration, "m"), fixture.domain("web").expect("its domain"));
    fixture.operator.put(&migration, &json!({ "spec": { "resource": uid } })).await.expect("accepted");
    assert_eq!(wait_for_field(&fixture, &migration, "outcome").await, "succeeded");
    assert_eq!(in_guest("cat /sys/class/watchdog/watchdog0/state").await, "active");
    // Each vCPU sends through its own queue.
    let sent = in_guest("for mask in 1 2; do taskset $mask head -c 500000 /dev/zero; done").await;
    assert_eq!(sent.len(), 1_000_000);

    in_guest("dd if=/dev/zero of=/ballast bs=1M count=300 2>/dev/null").await;
    let used = resident_mib(&uid);
    in_guest("rm /ballast").await;
    rempart_tests::until("the host to get the free pages", WAIT_TIMEOUT, || resident_mib(&uid) + 150 < used)
        .await;

    in_guest("kill $(cat /run/watchdog); while [ -d /proc/$(cat /run/watchdog) ]; do sleep 1; done").await;
    in_guest("setsid watchdog -F -t 600 -T 10 /dev/watchdog >/dev/null 2>&1 </dev/null &").await;
    let boots = |count: usize| {
        let fixture = &fixture;
        rempart_tests::until("the guest to boot", 3 * WAIT_TIMEOUT, move || {
            rempart(fixture, "logs web").contains(&format!("boot {count} of this disk"))
        })
    };
    boots(2).await;
    assert_eq!(in_guest("cat /sys/class/watchdog/watchdog0/bootstatus").await, "32");

    rempart(&fixture, "export copy");
    let domain =
        std::fs::read_to_string(fixture.dir.path().join("copy/w/machines/web.xml")).expect("exported");
    assert!(domain.contains("i6300esb"), "{domain}");
    rempart(&fixture, "import copy -w other");
    let imported = fixture.alice.get(&Urn::in_workspace(Kind::Instance, "acme", "other", "web")).await;
    let extensions = imported.expect("imported").extensions.unwrap_or_default();
    assert_eq!([&extensions[PROFILE], &extensions[WATCHDOG]], ["ignition", "on"]);

    rempart(&fixture, "set-hardware web --watchdog off --timeout 120");
    assert!(rempart(&fixture, "get instance web -o json").contains("TakesEffectAtNextStart"));
    rempart(&fixture, "restart web --timeout 120");
    boots(3).await;
    in_guest("[ ! -e /dev/watchdog ]").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ignition_accepts_the_configuration_that_stands_in_for_missing_user_data() {
    let (lab, home) = (Lab::open(1).await, tempfile::tempdir().expect("a home"));
    let mut keygen = std::process::Command::new("ssh-keygen");
    stdout_of(keygen.args(["-q", "-t", "ed25519", "-N", "", "-C", "a\"b", "-f", "key"]).current_dir(&home));
    let image = built_image("ignition").expect("the image");
    for line in [
        &format!("image upload {} --name coreos --boot uefi --hardware-profile ignition", image.display()),
        "run web --image coreos --no-network --ssh-key key.pub --timeout 120",
    ] {
        export::succeeds(&lab, home.path(), &format!("{line} -w w"));
    }
    let read = "echo $(tiny-ignition '.passwd.users[] | .name, .sshAuthorizedKeys[][-3:]')";
    cd::in_guest(&lab, read, "core a\"b").await;
}
