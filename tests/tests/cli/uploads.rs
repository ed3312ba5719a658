//! Tests uploads of common disk formats: an unusable file is reported with a remedy, and a refused upload leaves nothing behind.

use std::process::Command;

use super::{CliUser, Fixture, NOT_FOUND, REFUSED, USAGE, check_failure};

fn run_shell(user: &CliUser, line: &str) {
    let output =
        Command::new("bash").args(["-ec", line]).current_dir(&user.home).output().expect("bash is there");
    assert!(output.status.success(), "{line}: {output:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn upload_accepts_common_disk_formats() {
    let fixture = Fixture::open().await;
    let alice = fixture.user("alice");
    run_shell(&alice, "head -c 1M /dev/urandom > disk.raw; head -c 1M /dev/zero >> disk.raw");
    run_shell(
        &alice,
        "qemu-img convert -f raw -O vmdk disk.raw disk.vmdk; qemu-img convert -f raw -O qcow2 disk.raw cloud.img",
    );
    run_shell(&alice, "xz -k disk.raw; gzip -k disk.vmdk; qemu-img create -q -f qcow2 large.img 3584M");
    run_shell(
        &alice,
        "qemu-img convert -f raw -O qcow2 disk.raw old.qcow2; qemu-img snapshot -c s old.qcow2",
    );
    let tools = [("PATH", "/usr/bin:/bin")];
    let upload =
        |file: &str, name: &str| format!("image upload {file} --name {name} --boot bios --initializer none");

    // Reported before anything is created or sent; there is not even a workspace yet.
    let result = alice.run_with_env(&[("PATH", "/nowhere")], "", &upload("disk.vmdk", "x"));
    check_failure(
        &result,
        USAGE,
        "without qemu-img",
        &["VMDK", "qemu-img convert -f vmdk -O qcow2 disk.vmdk"],
    );
    let result = alice.run_with_env(&tools, "", &format!("{} --format raw", upload("large.img", "x")));
    check_failure(&result, USAGE, "qcow2 as raw", &["--format qcow2"]);

    // qemu-img reads missing data as zeros, unless the file is compressed.
    for format in ["vmdk", "vdi", "parallels", "vmdk -o subformat=streamOptimized"] {
        run_shell(
            &alice,
            &format!("qemu-img convert -f raw -O {format} disk.raw whole; head -c -300K whole > cut"),
        );
        let result = alice.run_with_env(&tools, "", &upload("cut --create-workspace", "x"));
        check_failure(&result, USAGE, format, &[]);
        // Either the CLI's size check or qemu-img detects the truncation.
        assert!(
            result.stderr.contains("is truncated")
                || result.stderr.contains("Check that the file is complete"),
            "{result:?}"
        );
    }
    run_shell(&alice, "mv whole stream.vmdk; tar -cf stream.ova stream.vmdk; tar -cf disk.ova disk.vmdk");
    run_shell(&alice, "head -c -300K disk.vmdk > cut.vmdk; tar -cf cut.ova cut.vmdk disk.raw");
    check_failure(
        &alice.run_with_env(&tools, "", &upload("cut.ova", "x")),
        USAGE,
        "cut.ova",
        &["is truncated"],
    );
    let result = alice.run_with_env(&tools, "", &upload("disk.raw", "x"));
    check_failure(&result, NOT_FOUND, "no workspace", &["--create-workspace"]);

    for (file, name) in [
        ("disk.raw.xz --create-workspace", "packed"),
        ("disk.vmdk", "foreign"),
        ("disk.vmdk.gz", "both"),
        ("stream.ova", "stream"),
        ("disk.ova", "appliance"),
        ("cloud.img", "unnamed"),
        ("old.qcow2", "with-snapshots"),
    ] {
        let result = alice.run_with_env(&tools, "", &upload(file, name));
        assert_eq!(result.code, Some(0), "{file}: {result:?}");
    }
    assert_eq!(alice.succeeds("list images").lines().count(), 8);
    assert_eq!(alice.succeeds("list volumes"), "", "the temporary volumes must be deleted");

    // Errors that only the server can detect leave nothing behind either.
    run_shell(&alice, "head -c 100000 cloud.img > short.qcow2; head -c 1000 disk.raw > odd.raw");
    alice.fails(REFUSED, &upload("short.qcow2", "x"), &["is the file complete?"]);
    alice.fails(REFUSED, &upload("odd.raw", "x"), &["truncate -s %512"]);
    assert_eq!(alice.succeeds("list volumes"), "");
    // A volume that merely has the name of the staging volume is neither filled nor deleted.
    alice.succeeds("create volume large-upload --size-gb 1");
    alice.fails(REFUSED, &upload("large.img", "large"), &["was not created by an upload"]);
    // One that an earlier attempt left is grown to fit.
    let left = "{metadata: {kind: volume, name: large-upload}, annotations: {rempart.image.staging: temporary}, spec: {sizeGB: 1, skuRef: le500}}";
    assert_eq!(alice.pipes(left, "apply -f -").code, Some(0));
    alice.succeeds(&upload("large.img", "large"));
    alice.succeeds("create volume large-upload --size-gb 1");
    alice.succeeds(&upload("large.img", "large"));
    alice.succeeds("delete volume large-upload --yes");
    assert_eq!(alice.succeeds("list volumes"), "");
}
