//! Adds models that llama.cpp has split, and compares the stored file with llama.cpp's own merge.

use std::path::Path;
use std::process::Command;

use rempart_tests::{require_program, sha256_of, stdout_of, test_model};

use super::hub::{Hub, TOKEN};
use super::{cluster, fails, succeeds};

fn gguf_split() -> Command {
    Command::new(
        Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("test-tools/llama-server/bin/llama-gguf-split"),
    )
}

/// Splits a test model into `folder`, and returns the names and contents of its parts.
pub(super) fn split(model: &str, flags: &str, folder: &Path) -> Vec<(String, Vec<u8>)> {
    std::fs::create_dir_all(folder).expect("a folder");
    stdout_of(gguf_split().args(flags.split(' ')).arg(test_model(model)).arg(folder.join("m")));
    let read = |file: std::fs::DirEntry| {
        (file.file_name().display().to_string(), std::fs::read(file.path()).expect("a part"))
    };
    let mut parts = Vec::from_iter(folder.read_dir().expect("a folder").flatten().map(read));
    parts.sort();
    parts
}

/// Returns the name and the content of the blob that the parts must become.
fn merged(first_part: &Path) -> (String, Vec<u8>) {
    let target = first_part.with_extension("merged");
    stdout_of(gguf_split().arg("--merge").args([first_part, &target]));
    let mut disk = std::fs::read(target).expect("the merged file");
    disk.resize(disk.len().next_multiple_of(512), 0);
    (format!("{}.raw", sha256_of(&disk)), disk)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_split_reranker_is_uploaded_by_its_folder_or_any_part() {
    if !require_program("llama-server") {
        return;
    }
    let fixture = cluster(1, "3600").await;
    let folder = fixture.dir.path().join("downloads/F16");
    let parts = split("reranker", "--split-max-size 30M --no-tensor-first-split", &folder);
    for path in ["downloads --file f16".to_owned(), format!("downloads/F16/{}", parts[1].0)] {
        assert!(succeeds(&fixture, &format!("upload m {path} --license mit")).contains(" rerank "));
    }
    let (name, disk) = merged(&folder.join(&parts[0].0));
    fixture.wait_for_blob(1, &name, &disk).await;

    std::fs::write(folder.join(&parts[1].0), &parts[1].1[..parts[1].1.len() - 100]).expect("written");
    fails(&fixture, "upload other downloads --license mit", "is incomplete");
    std::fs::rename(folder.join(&parts[0].0), folder.join("renamed")).expect("renamed");
    fails(&fixture, "upload other downloads --license mit", "lacks part 1");
    fails(&fixture, "upload other downloads/F16/renamed --license mit", "lacks part 2");
    assert_eq!(fixture.files(1), [name]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_gated_split_model_is_pulled_with_a_token_that_only_its_hub_sees() {
    if !require_program("llama-server") {
        return;
    }
    let (hub, storage, fixture) = (Hub::start().await, Hub::start().await, cluster(1, "3600").await);
    let (dir, pull) = (fixture.dir.path(), format!("pull m lab/gated --hub {}", hub.url));
    let parts = split("toy", "--split-max-tensors 5", &dir.join("parts"));
    hub.redirect.lock().expect("no panic").clone_from(&storage.url);
    for server in [&hub, &storage] {
        server.gated_files.lock().expect("no panic").clone_from(&parts);
    }
    let flip_a_weight = || storage.gated_files.lock().expect("no panic")[1].1[5000] ^= 1;
    let with_token = |text: &str| {
        std::fs::write(dir.join("hub-token"), text).expect("written");
        format!("{pull} --hub-token-file hub-token")
    };
    fails(&fixture, &pull, "lab/gated is gated");
    fails(&fixture, &with_token("two\nlines"), "contains spaces");
    fails(
        &fixture,
        &format!("{} --sha256 {}", with_token(TOKEN), sha256_of(&parts[0].1)),
        "only that of the part",
    );
    succeeds(&fixture, &format!("{} --no-wait", with_token("wrong")));
    fails(&fixture, &pull, "does not accept the token");
    flip_a_weight();
    fails(&fixture, &with_token(&format!("\u{feff}{TOKEN}\r\n")), "does not match its checksum");
    assert!(!succeeds(&fixture, "show m -o json").contains("hubToken"));
    fixture.wait_for_no_blobs(&[1]).await;
    flip_a_weight();
    succeeds(&fixture, &pull);
    let (name, disk) = merged(&dir.join("parts").join(&parts[0].0));
    fixture.wait_for_blob(1, &name, &disk).await;
    // An upload of the same parts has the same checksum, and so can replace a lost file.
    succeeds(&fixture, "upload m parts --license mit");
    assert_eq!(
        stdout_of(Command::new("grep").args(["-rlFD", "skip", TOKEN]).current_dir(dir)).trim(),
        "hub-token"
    );
}
