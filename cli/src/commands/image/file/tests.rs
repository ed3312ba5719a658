use super::*;

async fn prepare_disk(name: &str, content: &[u8], stated: Option<FileFormat>) -> Result<DiskFile> {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join(name);
    std::fs::write(&path, content).unwrap();
    let screen = Screen::new();
    SourceFile::open(&screen, &path, stated)?.prepare(&screen).await
}

fn qcow2() -> Vec<u8> {
    let mut header = vec![0; 104];
    header[..8].copy_from_slice(b"QFI\xfb\0\0\0\x03");
    header[24..32].copy_from_slice(&(3_u64 << 30).to_be_bytes());
    header
}

#[tokio::test]
async fn format_comes_from_option_then_extension_then_header() {
    let qcow2 = qcow2();
    let mut bootable = vec![0; 1024];
    bootable[510..512].copy_from_slice(b"\x55\xaa");
    for (name, content, stated, expected) in [
        ("a.qcow2", &qcow2, None, (FileFormat::Qcow2, 104, 3 << 30)),
        ("a.QCOW2", &qcow2, None, (FileFormat::Qcow2, 104, 3 << 30)),
        ("a.img", &qcow2, None, (FileFormat::Qcow2, 104, 3 << 30)),
        ("a", &qcow2, Some(FileFormat::Qcow2), (FileFormat::Qcow2, 104, 3 << 30)),
        ("a.raw", &b"x".to_vec(), None, (FileFormat::Raw, 1, 1)),
        ("a.img", &b"x".to_vec(), Some(FileFormat::Raw), (FileFormat::Raw, 1, 1)),
        ("a.img", &bootable, None, (FileFormat::Raw, 1024, 1024)),
    ] {
        let disk = prepare_disk(name, content, stated).await.unwrap();
        assert_eq!((disk.format, disk.size_bytes, disk.virtual_size_bytes), expected, "{name}");
    }
    for (name, content, stated, expected_text) in [
        ("a.img", b"x".to_vec(), None, "--format raw or --format qcow2"),
        ("a.raw", qcow2.clone(), None, "--format qcow2"),
        ("a.img", qcow2.clone(), Some(FileFormat::Raw), "--format qcow2"),
        ("a.qcow2", b"x".to_vec(), None, "--format raw"),
        ("a.img", qcow2[..20].to_vec(), Some(FileFormat::Qcow2), "the file is complete"),
        ("a.raw", Vec::new(), None, "not empty"),
        ("a.qcow2", [&qcow2[..24], &[0; 80]].concat(), None, "a.qcow2 has a size of 0 bytes"),
        ("a.zip", b"PK\x03\x04".to_vec(), None, "Extract it"),
        ("a.qcow2", b"<!DOCTYPE html>".to_vec(), None, "web page"),
        ("a.vmdk", b"# Disk DescriptorFile".to_vec(), None, "qemu-img convert"),
    ] {
        let why = prepare_disk(name, &content, stated).await.unwrap_err();
        assert!(
            why.text.contains(expected_text) && why.exit == crate::plumbing::failure::Exit::Usage,
            "{name}: {}",
            why.text
        );
    }
}

#[tokio::test]
async fn foreign_formats_are_converted() {
    let dir = tempfile::tempdir().unwrap();
    let raw = dir.path().join("disk.raw");
    std::fs::write(&raw, [&b"hello"[..], &[0; (2 << 20) - 5]].concat()).unwrap();
    let run = |program: &str, arguments: &[&str]| {
        let output =
            std::process::Command::new(program).args(arguments).current_dir(dir.path()).output().unwrap();
        assert!(output.status.success(), "{program} {arguments:?}: {output:?}");
        output.stdout
    };
    for (driver, options) in [
        ("vmdk", "subformat=streamOptimized"),
        ("vdi", ""),
        ("vhdx", ""),
        ("vpc", "subformat=fixed"),
        ("qcow", ""),
    ] {
        let name = format!("disk.{driver}");
        let mut arguments = vec!["convert", "-f", "raw", "-O", driver, "disk.raw", &name];
        if !options.is_empty() {
            arguments.extend(["-o", options]);
        }
        run("qemu-img", &arguments);
        let mut files = vec![name.clone()];
        if driver == "vmdk" {
            run("tar", &["--format=ustar", "-cf", "a.ova", &name]);
            run("gzip", &["-k", &name]);
            files.extend(["a.ova".to_owned(), format!("{name}.gz")]);
        }
        for file in files {
            let screen = Screen::new();
            let disk = SourceFile::open(&screen, &dir.path().join(&file), None)
                .unwrap()
                .prepare(&screen)
                .await
                .unwrap();
            assert_eq!(disk.format, FileFormat::Qcow2, "{file}");
            let converted = run(
                "qemu-img",
                &[
                    "dd",
                    "-f",
                    "qcow2",
                    "-O",
                    "raw",
                    "bs=5",
                    "count=1",
                    &format!("if={}", disk.path.display()),
                    "of=back",
                ],
            );
            assert!(
                converted.is_empty() && std::fs::read(dir.path().join("back")).unwrap().starts_with(b"hello"),
                "{file}"
            );
            std::fs::remove_file(dir.path().join("back")).unwrap();
        }
    }
    // A differencing disk is refused without opening its backing file.
    run("qemu-img", &["create", "-q", "-f", "vmdk", "-b", "disk.vmdk", "-F", "vmdk", "part.vmdk"]);
    let screen = Screen::new();
    let part = SourceFile::open(&screen, &dir.path().join("part.vmdk"), None).unwrap().prepare(&screen).await;
    assert!(part.unwrap_err().text.contains("depends on the backing file"));
}

#[tokio::test]
async fn digest_is_the_sha256_of_the_file() {
    let disk = prepare_disk("a.raw", b"abc", None).await.unwrap();
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a.raw");
    std::fs::write(&path, b"abc").unwrap();
    let digest = DiskFile { path, ..disk }.digest(&Screen::new()).await.unwrap();
    assert_eq!(digest, "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad");
}

#[tokio::test]
async fn vmdk_that_names_another_file_or_repeats_its_data_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let script = r#"printf '# Disk DescriptorFile\ncreateType="vmfs"\nRW 1 FLAT "%s/secret" 0\n' "$PWD" >a.vmdk
        truncate -s 4k a.vmdk secret; tar -cf a.ova a.vmdk; qemu-img create -f vmdk b.vmdk 32M; qemu-io -c 'write 0 64k' b.vmdk
        table=$(od -An -tu4 -N4 -j $(($(od -An -tu8 -N8 -j56 b.vmdk) * 512)) b.vmdk)
        for entry in 1 2; do dd if=b.vmdk of=b.vmdk bs=4 count=1 skip=$((table * 128)) seek=$((table * 128 + entry)) conv=notrunc; done"#;
    let output = std::process::Command::new("sh").args(["-ec", script]).current_dir(&dir).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    for (name, word) in [("a.ova", "contains its data"), ("b.vmdk", "more than once")] {
        let screen = Screen::new();
        let why = SourceFile::open(&screen, &dir.path().join(name), None)
            .unwrap()
            .prepare(&screen)
            .await
            .unwrap_err()
            .text;
        assert!(why.contains(word), "{name}: {why}");
    }
}
