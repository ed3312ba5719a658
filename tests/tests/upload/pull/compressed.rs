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

fn proc_file(pid: u32, name: &str) -> String {
    std::fs::read_to_string(format!("/proc/{pid}/{name}")).unwrap_or_default()
}

fn is_decompressor(pid: u32) -> bool {
    proc_file(pid, "cmdline").contains("--decompress")
}

fn decompressor_of(fixture: &Fixture, controller: usize) -> Option<u32> {
    let processes = rempart_tests::process_tree(fixture.cluster.running(controller).pid());
    processes.into_iter().find(|pid| is_decompressor(*pid))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn files_are_decompressed_in_a_confined_process_up_to_the_limit() {
    let mirror = Mirror::start().await;
    let fixture = Fixture::open(
        1,
        &[("REMPART_TENANT_DOWNLOAD_NETWORKS", NETWORK), ("REMPART_DECOMPRESS_MAX_BYTES", "2097152")],
    )
    .await;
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
    let child = || decompressor_of(&fixture, 1);
    let is_confined = |pid| {
        ["Uid:\t65534", "Seccomp:\t2", "NoNewPrivs:\t1"]
            .iter()
            .all(|line| proc_file(pid, "status").contains(line))
    };
    until("a confined process", TIMEOUT, || child().is_some_and(is_confined)).await;
    assert!(!proc_file(child().expect("it runs"), "environ").contains("REMPART"));
    stdout_of(&mut rempart(&fixture, "delete image stalled.raw.gz --yes"));
    until("the process to end", TIMEOUT, || child().is_none()).await;
    fixture.wait_for_no_blobs(&[1]).await;
    mirror.stalls.store(false, Ordering::SeqCst);

    for (name, command, content) in [
        ("a.qcow2.xz", "xz -9", disk(&fixture, "1G")),
        ("b.raw.gz", "gzip", noise(MIB, 2)),
        ("c.raw.zst", "zstd --long", vec![0; 2 * MIB]),
    ] {
        // The padding is larger than a pipe's buffer, so the process ends before the download does.
        let padding = vec![0; if command == "gzip" { MIB / 2 } else { 0 }];
        json_of(&fixture, &pull(name, &[compress(&fixture, command, &content), padding].concat()));
        let format = name.split('.').nth(1).expect("a format");
        fixture.wait_for_blob(1, &format!("{}.{format}", sha256_of(&content)), &content).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_leader_repeats_an_interrupted_decompression() {
    let (mirror, mut fixture) = start(3, "REMPART_TENANT_DOWNLOAD_NETWORKS").await;
    let content = noise(MIB, 1);
    let file = compress(&fixture, "gzip", &content);
    mirror.put("a.raw.gz", &file);
    mirror.stalls.store(true, Ordering::SeqCst);
    let pull =
        format!("image pull {}/a.raw.gz --name a --checksum {} --no-wait", mirror.url, sha256_of(&file));
    stdout_of(&mut rempart(&fixture, &pull));
    let running = || (1..=3).find_map(|id| Some((id, decompressor_of(&fixture, id)?)));
    until("the decompression to begin", TIMEOUT, || running().is_some()).await;
    let (leader, process) = running().expect("it has stalled");

    // Only later requests are answered in full.
    mirror.stalls.store(false, Ordering::SeqCst);
    fixture.cluster.kill(leader);
    until("the process to end", TIMEOUT, || !is_decompressor(process)).await;
    let (survivor, image) = (leader % 3 + 1, Urn::in_tenant(Kind::Image, "acme", "a"));
    let client = fixture.cluster.client(survivor, "alice").expect("a client");
    client.wait_until(&image, Goal::Active, Some(TIMEOUT), |_| ()).await.expect("it is downloaded");
    fixture.wait_for_blob(survivor, &format!("{}.raw", sha256_of(&content)), &content).await;
}
