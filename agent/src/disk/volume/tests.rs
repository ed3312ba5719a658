use super::*;

const MIB: u64 = 1 << 20;

#[test]
fn blank_volume_is_created_once_and_grows() {
    let temp = tempfile::tempdir().unwrap();
    let path = temp.path().join("v.qcow2");
    assert_eq!(read(&path).unwrap(), None);
    create(&path, 8 * MIB, None).unwrap();
    assert_eq!(
        read(&path).unwrap(),
        Some(VolumeMetadata {
            virtual_size_bytes: 8 * MIB,
            base: None,
            encrypted: false,
            is_encrypted_by_librbd: false,
            snapshots: Default::default()
        })
    );
    assert!(matches!(create(&path, 16 * MIB, None), Err(DiskError::VolumeExists(_))));
    grow(&path, 16 * MIB).unwrap();
    assert_eq!(read(&path).unwrap().unwrap().virtual_size_bytes, 16 * MIB);
    delete(&path).unwrap();
    delete(&path).unwrap();
    assert_eq!(read(&path).unwrap(), None);
}

#[test]
fn volume_records_its_backing_file_and_format() {
    let temp = tempfile::tempdir().unwrap();
    let base = temp.path().join("base.raw");
    std::fs::write(&base, vec![1; 1 << 20]).unwrap();
    let path = temp.path().join("v.qcow2");
    create(&path, 8 * MIB, Some((&base, ImageFormat::Raw))).unwrap();
    let file = read(&path).unwrap().unwrap();
    assert_eq!(
        file,
        VolumeMetadata {
            virtual_size_bytes: 8 * MIB,
            base: Some((base, "raw".into())),
            encrypted: false,
            is_encrypted_by_librbd: false,
            snapshots: Default::default()
        }
    );
}

#[test]
fn volume_file_is_always_owner_only() {
    use std::os::unix::fs::PermissionsExt;
    let temp = tempfile::tempdir().unwrap();
    let path = temp.path().join("v.qcow2");
    let base = temp.path().join("base.raw");
    std::fs::write(&base, vec![1; 1 << 20]).unwrap();
    std::fs::write(durable::unfinished(&path), b"for all to read").unwrap();
    let mode = || std::fs::metadata(&path).unwrap().permissions().mode() & 0o777;
    create(&path, 8 * MIB, Some((&base, ImageFormat::Raw))).unwrap();
    assert_eq!(mode(), 0o600);
    grow(&path, 16 * MIB).unwrap();
    assert_eq!(mode(), 0o600);
}

#[test]
fn crash_leftovers_are_harmless() {
    let temp = tempfile::tempdir().unwrap();
    let path = temp.path().join("v.qcow2");
    std::fs::write(durable::unfinished(&path), b"half").unwrap();
    create(&path, MIB, None).unwrap();
    assert_eq!(std::fs::read_dir(temp.path()).unwrap().count(), 1);
}

#[test]
fn non_qcow2_file_is_an_error_not_a_missing_volume() {
    let temp = tempfile::tempdir().unwrap();
    let path = temp.path().join("v.qcow2");
    std::fs::write(&path, b"garbage").unwrap();
    assert!(read(&path).is_err());
}

#[test]
fn qemu_img_is_limited_and_its_output_captured() {
    let temp = tempfile::tempdir().unwrap();
    let error = grow(&temp.path().join("missing"), MIB).unwrap_err();
    assert!(error.to_string().contains("qemu-img resize failed"), "{error}");
    let slow = run(
        "create",
        Command::new("sleep").arg("60"),
        ToolLimits { time: Duration::from_millis(50), cpu_s: 1 },
    );
    assert!(slow.unwrap_err().to_string().contains("timed out"));
    // More output than a pipe holds: the tool never exits unless its stderr is drained.
    let mut talker = Command::new("sh");
    talker.args(["-c", "echo why >&2; head -c 1000000 /dev/zero >&2; exit 3"]);
    let message = run("create", &mut talker, ToolLimits { time: Duration::from_secs(60), cpu_s: 10 })
        .unwrap_err()
        .to_string();
    assert!(
        message.contains("why") && message.contains('3') && message.len() < 10_000,
        "{} bytes",
        message.len()
    );
    let spinning = Instant::now();
    assert!(run("create", Command::new("false").arg("x"), ToolLimits::SHORT).is_err());
    assert!(spinning.elapsed() < Duration::from_secs(30), "it ended at once, and was not waited for");
}

#[test]
fn guest_data_is_never_parsed_as_a_header() {
    // CVE-2026-24708: a guest writes a qcow2 header that names a file of the host onto its disk; then the disk grows.
    let temp = tempfile::tempdir().unwrap();
    let secret = temp.path().join("secret");
    std::fs::write(&secret, vec![b'S'; 64 << 10]).unwrap();
    let header = temp.path().join("header");
    let mut made = Command::new("qemu-img");
    made.args(["create", "-q", "-u", "-f", "qcow2", "-F", "raw", "-b"]);
    assert!(made.arg(&secret).arg(&header).arg("64M").status().unwrap().success());
    let base = temp.path().join("base.raw");
    std::fs::write(&base, vec![0; 1 << 20]).unwrap();
    for (name, on) in [("blank", None), ("on-raw", Some((base.as_path(), ImageFormat::Raw)))] {
        let path = temp.path().join(name);
        create(&path, 8 * MIB, on).unwrap();
        // As QEMU does for a guest: bytes on the disk, not in the file.
        let io = |command: &str| {
            let output =
                Command::new("qemu-io").args(["-f", "qcow2", "-c", command]).arg(&path).output().unwrap();
            let stdout_text = String::from_utf8_lossy(&output.stdout).into_owned();
            assert!(output.status.success() && !stdout_text.contains("failed"), "{command}: {stdout_text}");
            stdout_text
        };
        io(&format!("write -s {} 0 64k", header.display()));
        let before = read(&path).unwrap().unwrap();
        grow(&path, 16 * MIB).unwrap();
        let after = read(&path).unwrap().unwrap();
        assert_eq!(
            after,
            VolumeMetadata {
                virtual_size_bytes: 16 * MIB,
                base: before.base,
                encrypted: false,
                is_encrypted_by_librbd: false,
                snapshots: Default::default()
            }
        );
        assert!(after.base.is_none_or(|(file, format)| file == base && format == "raw"));
        // The guest finds its own bytes and none of the host's; the host's file is as it was.
        assert!(io("read -v 0 16").contains("51 46 49 fb"), "its own header");
        io("read -P 0 1M 7M");
        assert_eq!(std::fs::read(&secret).unwrap(), vec![b'S'; 64 << 10]);
    }
}

#[test]
fn failed_creation_leaves_no_file() {
    let dir = tempfile::tempdir().unwrap();
    let missing_image = dir.path().join("missing.qcow2");
    create(&dir.path().join("volume.qcow2"), 1 << 20, Some((&missing_image, ImageFormat::Qcow2)))
        .unwrap_err();
    assert_eq!(dir.path().read_dir().unwrap().count(), 0);
}
