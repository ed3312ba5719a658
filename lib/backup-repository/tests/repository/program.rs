//! Tests `rempart-restore` as a user would run it, without a cluster.

use std::process::{Command, Output as Ended};

use super::*;

pub(super) fn run(arguments: &[&str]) -> Ended {
    Command::new(env!("CARGO_BIN_EXE_rempart-restore")).args(arguments).output().unwrap()
}

pub(super) fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_needs_only_the_key_and_the_directory() {
    let dir = tempfile::tempdir().unwrap();
    let location = dir.path().join("backups");
    std::fs::create_dir(&location).unwrap();
    let (store, owner) = (directory(&location), Identity::generate().unwrap());
    let repository = repository(&store, &owner).await;
    let (old, new) = (disk(1, 5, 0), disk(1, 5, 9));
    take_format_1(&repository, &old, 1_000).await;
    take(&repository, &new, 86_400_000, None).await;
    let path = |name: &str| dir.path().join(name).to_str().unwrap().to_owned();
    let (location, key, other) = (path("backups"), path("key"), path("other"));
    std::fs::write(&key, format!("# acme/demo\n{}\n", owner.to_text())).unwrap();
    std::fs::write(&other, Identity::generate().unwrap().to_text()).unwrap();

    let workspace = Uuid::from_u128(5).to_string();
    std::fs::rename(format!("{location}/{WORKSPACE}"), format!("{location}/{workspace}")).unwrap();
    for at in
        [format!("{location}/{workspace}"), format!("{location}/{workspace}/{VOLUME}/"), location.clone()]
    {
        let listed = text(&run(&["list", &at]).stdout);
        assert_eq!(listed.lines().filter(|line| line.ends_with(&workspace)).count(), 2, "{listed}");
    }
    let listed = text(&run(&["list", &location]).stdout);
    assert!(listed.contains("1970-01-01T00-00-01.000Z") && listed.contains("1970-01-02T"), "{listed}");
    assert!(run(&["verify", &location, "--key-file", &key]).status.success());

    let image = path("disk.raw");
    let restore =
        ["restore", &location, "--key-file", &key, "--volume", "data", "--format", "raw", "--output", &image];
    let ended = run(&restore);
    assert!(ended.status.success(), "{}", text(&ended.stderr));
    assert!(std::fs::read(&image).unwrap() == new);
    assert!(text(&run(&restore).stderr).contains("not overwritten"));
    let image = path("old.raw");
    run(&[
        "restore",
        &location,
        "--key-file",
        &key,
        "--time",
        "1970-01-01",
        "--format",
        "raw",
        "--output",
        &image,
    ]);
    assert!(std::fs::read(&image).unwrap() == old);

    // Damage in another repository is reported, but does not block the restore.
    let foreign = dir.path().join("backups/other/volume");
    std::fs::create_dir_all(foreign.join("backups")).unwrap();
    for file in ["vault.json", "backups/x"] {
        std::fs::write(foreign.join(file), "junk").unwrap();
    }
    let ended = run(&["restore", &location, "--key-file", &key, "--output", &path("beside.qcow2")]);
    assert!(ended.status.success() && text(&ended.stderr).contains("other/volume/backups/x"), "{ended:?}");
    assert!(!run(&["verify", &location, "--key-file", &key]).status.success());
    std::fs::remove_dir_all(foreign).unwrap();

    let refused = run(&["verify", &location, "--key-file", &other]);
    assert!(!refused.status.success() && text(&refused.stdout).contains("another key"), "{refused:?}");
    let chunk = &chunks(&dir.path().join("backups"))[0];
    let mut stored = std::fs::read(chunk).unwrap();
    stored[100] ^= 1;
    std::fs::write(chunk, stored).unwrap();
    let broken = run(&["verify", &location, "--key-file", &key]);
    assert!(!broken.status.success() && text(&broken.stdout).contains("BROKEN"), "{broken:?}");
    assert!(text(&run(&["list", "s3://backups"]).stderr).contains("aws_access_key_id is missing"));
}
