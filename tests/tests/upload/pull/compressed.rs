//! Downloads of compressed files, which the real compression tools have written.

use super::*;

fn compress(fixture: &Fixture, command: &str, content: &[u8]) -> Vec<u8> {
    let (file, mut words) = (fixture.dir.path().join("content"), command.split(' '));
    std::fs::write(&file, content).expect("written");
    let output = Command::new(words.next().expect("a program"))
        .args(words)
        .stdin(std::fs::File::open(file).expect("it exists"))
        .output();
    output.expect("it runs").stdout
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn files_are_decompressed_in_a_confined_process_up_to_the_limit() {
    let mirror = Mirror::start().await;
    let fixture = Fixture::open(
        1,
        &[("REMPART_TENANT_DOWNLOAD_NETWORKS", NETWORK), ("REMPART_DECOMPRESS_MAX_BYTES", "2097152")],
    )
    .await;
    fixture.cluster.wait_for_version(ClusterVersion::NEWEST.0).await;
    let pull = |name: &str, file: &[u8]| {
        mirror.put(name, file);
        format!("image pull {}/{name} --name {name} --checksum {}", mirror.url, sha256_of(file))
    };
    let backed = qemu_img(
        fixture.dir.path(),
        "backed",
        &["create", "-f", "qcow2", "-u", "-b", "base", "-F", "raw", "FILE", "1M"],
    );
    let whole = compress(&fixture, "gzip", &noise(MIB, 1));
    for (name, file, expected) in [
        (
            "large.raw.zst",
            &compress(&fixture, "zstd", &vec![0; 2 * MIB + 512])[..],
            "decompressed file is larger",
        ),
        ("backed.xz", &compress(&fixture, "xz", &backed), "backing file"),
        ("twice.raw.gz", &compress(&fixture, "gzip", &whole), "a gzip file"),
        ("short.raw.gz", &whole[..whole.len() - 4], "is damaged"),
    ] {
        fails(&fixture, &pull(name, file), expected);
    }

    mirror.stalls.store(true, Ordering::SeqCst);
    stdout_of(&mut rempart(&fixture, &format!("{} --no-wait", pull("stalled.raw.gz", &whole))));
    let read =
        |pid: u32, file: &str| std::fs::read_to_string(format!("/proc/{pid}/{file}")).unwrap_or_default();
    let child = || {
        rempart_tests::process_tree(fixture.cluster.running(1).pid())
            .into_iter()
            .find(|pid| read(*pid, "cmdline").contains("--decompress"))
    };
    let is_confined = |pid| {
        ["Uid:\t65534", "Seccomp:\t2", "NoNewPrivs:\t1"].iter().all(|line| read(pid, "status").contains(line))
    };
    until("a confined process", TIMEOUT, || child().is_some_and(is_confined)).await;
    assert!(!read(child().expect("it runs"), "environ").contains("REMPART"));
    stdout_of(&mut rempart(&fixture, "delete image stalled.raw.gz --yes"));
    until("the process to end", TIMEOUT, || child().is_none()).await;
    fixture.wait_for_no_blobs(&[1]).await;
    mirror.stalls.store(false, Ordering::SeqCst);

    for (name, command, content) in [
        ("a.qcow2.xz", "xz -9", disk(&fixture, "1G")),
        ("b.raw.gz", "gzip", noise(MIB, 2)),
        ("c.raw.zst", "zstd --long", vec![0; 2 * MIB]),
    ] {
        json_of(&fixture, &pull(name, &compress(&fixture, command, &content)));
        let format = name.split('.').nth(1).expect("a format");
        fixture.wait_for_blob(1, &format!("{}.{format}", sha256_of(&content)), &content).await;
    }
}
