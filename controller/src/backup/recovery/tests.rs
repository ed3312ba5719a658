use std::collections::BTreeMap;
use std::fs;
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use aws_lc_rs::digest;
use rempart_backup_repository::location::Location;
use rempart_backup_repository::{CONTROL_PLANE, Store};
use tokio::runtime::Runtime;
use tokio::time::Instant;
use uuid::Uuid;

use super::layout::{ClusterBackups, FORMAT, Manifest, PART_BYTES, state_name};
use super::retention::{self, StateDirectory};
use super::writer::{self, ImageFile};
use super::*;
use crate::backup::restore::BackupSource as _;
use crate::pki::RootKey;

const CLUSTER: Uuid = Uuid::from_u128(7);
const ROOT_KEY: &str = "AQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQE=";
const OTHER_ROOT_KEY: &str = "AgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgI=";

/// A directory as a backup target.
struct Target {
    dir: tempfile::TempDir,
    runtime: Runtime,
    root: RootKey,
    backups: ClusterBackups,
}

fn manifest(time: &str, incarnation: u64, index: u64) -> Manifest {
    let header = serde_json::json!({
        "rempartBackup": 2, "backupId": Uuid::nil(), "clusterId": CLUSTER, "region": "local", "zones": ["a"],
        "takenAt": time, "appliedIndex": index, "incarnation": incarnation, "version": "0", "controllers": [1],
    });
    Manifest {
        format: FORMAT,
        root_key: ROOT_KEY.to_owned(),
        header: serde_json::from_value(header).unwrap(),
        state_bytes: 0,
        files: BTreeMap::new(),
        controllers: Vec::new(),
        settings: SavedSettings::default(),
    }
}

fn files_below(path: &Path) -> Vec<PathBuf> {
    if path.is_file() {
        return vec![path.to_owned()];
    }
    let mut files: Vec<_> =
        fs::read_dir(path).unwrap().flat_map(|entry| files_below(&entry.unwrap().path())).collect();
    files.sort();
    files
}

fn read_kit(bytes: &[u8]) -> Result<RecoveryKit, KitError> {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, bytes).unwrap();
    RecoveryKit::read(file.path())
}

fn kit_text(root: &RootKey, place: &Path) -> String {
    let kit = RecoveryKit::new(CLUSTER, "local", &root.sealer()).to_file();
    format!("{}\n[[target]]\nplace = {place:?}\n", kit.text)
}

impl Target {
    fn new() -> Target {
        let dir = tempfile::tempdir().unwrap();
        let root = RootKey::parse(ROOT_KEY.as_bytes()).unwrap();
        let store = Store::open(&Location::Directory(dir.path().to_owned())).unwrap().subtree(CONTROL_PLANE);
        let backups = ClusterBackups::new(Arc::new(store), CLUSTER, Arc::new(root.sealer().recovery_key()));
        Target { dir, runtime: Runtime::new().unwrap(), root, backups }
    }

    fn store(&self, mut manifest: Manifest, state: Vec<u8>) {
        let directory = self.backups.state_directory(&state_name(&manifest.header));
        self.runtime.block_on(async {
            let stored =
                writer::store_stream(&self.backups, directory, move |parts, _| parts.write_all(&state));
            manifest.state_bytes = stored.await.unwrap();
            self.backups.put_manifest(&manifest).await.unwrap();
        });
    }

    /// Stores an image file, and returns its name and whether it is complete.
    fn store_file(&self, content: &[u8], verify: bool, time: Duration) -> (String, bool) {
        let name = format!("{}.raw", hex::encode(digest::digest(&digest::SHA256, content)));
        let source = tempfile::NamedTempFile::new().unwrap();
        fs::write(&source, content).unwrap();
        let directory = self.backups.file_directory(&self.root.sealer(), &name);
        let image =
            ImageFile { file: source.into_file(), size_bytes: content.len() as u64, directory, verify };
        (
            name,
            self.runtime.block_on(writer::store_file(&self.backups, image, Instant::now() + time)).unwrap(),
        )
    }

    fn search(&self) -> Search {
        search(&read_kit(kit_text(&self.root, self.dir.path()).as_bytes()).unwrap(), self.runtime.handle())
            .unwrap()
    }

    fn stored_files(&self, part: &str) -> Vec<PathBuf> {
        let mut files = files_below(self.dir.path());
        files.retain(|path| path.iter().any(|name| name == part));
        files
    }
}

const HOUR: Duration = Duration::from_secs(3600);

#[test]
fn state_of_any_size_is_read_back_and_stored_only_as_ciphertext() {
    for size in [1, PART_BYTES, PART_BYTES + 1] {
        let target = Target::new();
        let state: Vec<u8> = b"tenant acme ".iter().copied().cycle().take(size).collect();
        target.store(manifest("2027-01-05T01:00:00Z", 1, 9), state.clone());
        let mut read = Vec::new();
        target.search().backups[0].open().unwrap().read_to_end(&mut read).unwrap();
        assert!(read == state, "{size}");
        for path in files_below(target.dir.path()) {
            let stored = String::from_utf8_lossy(&fs::read(&path).unwrap()).into_owned();
            assert!(stored.starts_with("age-encryption.org/v1\n"), "{path:?}");
            assert!(!stored.contains("acme") && !stored.contains(ROOT_KEY), "{path:?}");
        }
    }
}

#[test]
fn image_file_is_continued_repaired_and_never_restored_damaged() {
    let target = Target::new();
    target.store(manifest("2027-01-05T01:00:00Z", 1, 9), vec![0]);
    let content = [vec![1; PART_BYTES], vec![2; PART_BYTES], vec![3]].concat();
    let (name, is_complete) = target.store_file(&content, false, Duration::ZERO);
    assert!(!is_complete && target.store_file(&content, false, HOUR).1);
    let blobs = tempfile::tempdir().unwrap();
    let fetch = || target.search().backups[0].fetch_file(&name, content.len() as u64, Some(blobs.path()));
    let parts = target.stored_files("files");
    assert!(!parts[0].to_string_lossy().contains(&name[..16]), "the target does not learn the digest");

    let first = fs::read(&parts[0]).unwrap();
    fs::remove_file(&parts[2]).unwrap();
    fs::write(&parts[1], "rot").unwrap();
    assert!(fetch().unwrap_err().to_string().contains("is damaged"));
    target.store_file(&content, true, HOUR);
    assert_eq!(fs::read(&parts[0]).unwrap(), first, "an intact part is not written again");
    let second = fs::read(&parts[1]).unwrap();
    fs::write(&parts[1], first).unwrap();
    assert!(fetch().unwrap_err().to_string().contains("does not match its digest"));
    assert_eq!(files_below(blobs.path()), Vec::<PathBuf>::new());

    fs::write(&parts[1], second).unwrap();
    fetch().unwrap();
    assert!(fs::read(blobs.path().join(&name)).unwrap() == content);
}

#[test]
fn forged_and_renamed_backups_are_not_offered() {
    let target = Target::new();
    // The forger knows the public key, but not the root key.
    target.store(
        Manifest { root_key: OTHER_ROOT_KEY.to_owned(), ..manifest("2027-01-07T01:00:00Z", 1, 99) },
        vec![0],
    );
    target.store(manifest("2027-01-05T01:00:00Z", 1, 9), vec![0]);
    let old = target.stored_files("manifest")[0].parent().unwrap().to_owned();
    fs::rename(&old, old.with_file_name("2027-01-08T01-00-00Z_1")).unwrap();
    let found = target.search();
    assert!(found.backups.is_empty() && found.problems.len() == 2, "{:?}", found.problems);
}

#[test]
fn newest_backup_is_chosen_despite_a_wrong_clock_and_a_trial_restore() {
    let target = Target::new();
    for (time, incarnation, index) in [
        ("2031-01-01T00:00:00Z", 1, 10),
        ("2027-01-06T00:00:00Z", 1, 20),
        ("2027-01-07T00:00:00Z", 2, 900),
        ("2027-01-08T00:00:00Z", 1, 30),
    ] {
        target.store(manifest(time, incarnation, index), vec![0]);
    }
    let indexes: Vec<_> =
        target.search().backups.iter().map(|backup| backup.header().applied_index).collect();
    assert_eq!(indexes, [30, 20, 10, 900]);
}

#[test]
fn retention_keeps_days_whatever_the_number_of_backups() {
    let stored = |day: u64, hour: u64, incarnation: u64| StateDirectory {
        name: format!("2027-01-{day:02}T{hour:02}-00-00Z_{incarnation}"),
        index: Some(100 * day + hour),
    };
    let kept = |all: &[StateDirectory], incarnation| {
        let expired = retention::expired(all, incarnation);
        Vec::from_iter(
            all.iter().filter(|one| !expired.contains(&*one.name)).map(|one| one.name[8..13].to_owned()),
        )
    };
    let mut all: Vec<_> =
        (1..=20).map(|day| stored(day, 3, 1)).chain((4..=20).map(|hour| stored(20, hour, 1))).collect();
    all.push(StateDirectory { index: None, ..stored(20, 21, 1) });
    let expected =
        (7..=19).map(|day| format!("{day:02}T03")).chain((16..=20).map(|hour| format!("20T{hour}")));
    assert_eq!(kept(&all, 1), Vec::from_iter(expected));

    // A restored cluster leaves the earlier backups until it has all its days. It never deletes newer ones.
    let mut all = vec![stored(1, 0, 1), stored(30, 0, 1)];
    all.extend((2..=14).map(|day| stored(day, 0, 11)));
    assert_eq!(kept(&all, 11).len(), all.len());
    all.push(stored(15, 0, 11));
    assert_eq!(retention::expired(&all, 11), ["2027-01-01T00-00-00Z_1"].into());
}

#[test]
fn image_file_stays_while_any_backup_names_it() {
    let target = Target::new();
    let (name, _) = target.store_file(b"image", false, HOUR);
    for day in 1..=15 {
        let mut manifest = manifest(&format!("2027-01-{day:02}T01:00:00Z"), 1, day);
        if day == 1 {
            manifest.files.insert(name.clone(), 5);
        }
        target.store(manifest, vec![0]);
        target.runtime.block_on(retention::prune(&target.backups, &target.root.sealer(), 1)).unwrap();
        assert_eq!(target.stored_files("files").len(), usize::from(day < 15), "day {day}");
    }
    assert_eq!(target.search().backups.len(), 14);
}

#[test]
fn kit_is_read_as_editors_save_it_and_errors_quote_no_secret() {
    let root = RootKey::parse(ROOT_KEY.as_bytes()).unwrap();
    let text = kit_text(&root, Path::new("/mnt/backups"));
    let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    assert_eq!(read_kit(windows.as_bytes()).unwrap().targets.len(), 1);
    let utf_16: Vec<u8> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for (bytes, expected) in [
        (utf_16, "as UTF-8 text"),
        (text.replace("format = 1", "format = 2").into_bytes(), "install a newer release"),
        (
            text.replace("recoveryKey = \"", "recoveryKey = ").into_bytes(),
            "is not a valid recovery kit: line",
        ),
        (format!("{text}secret_key = 'hush'").into_bytes(), "unknown field `secret_key`"),
    ] {
        let error = read_kit(&bytes).err().expect(expected).to_string();
        assert!(error.contains(expected) && !error.contains("AGE-") && !error.contains("hush"), "{error}");
    }
}

#[test]
fn settings_are_restored_with_the_files_that_they_name() {
    let (old, new) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (issuers, secret) = (old.path().join("issuers.toml"), old.path().join("secret"));
    fs::write(&secret, "hush").unwrap();
    fs::write(&issuers, format!("[[issuer]]\nweb-secret-file = {secret:?}")).unwrap();
    let settings =
        format!("oidc-issuers = {issuers:?}\noperators = ['sso:ops']\ndatabase-url = 'postgres://old'");
    let saved = serde_json::to_string(&SavedSettings::collect(settings.parse().unwrap())).unwrap();
    drop(old);

    let restored = serde_json::from_str::<SavedSettings>(&saved).unwrap().restore(new.path()).unwrap();
    assert_eq!(Vec::from_iter(restored.keys()), ["oidc-issuers", "operators"]);
    let issuers: toml::Table =
        fs::read_to_string(restored["oidc-issuers"].as_str().unwrap()).unwrap().parse().unwrap();
    assert_eq!(
        fs::read_to_string(issuers["issuer"][0]["web-secret-file"].as_str().unwrap()).unwrap(),
        "hush"
    );
}

/// `testdata/format-1` must stay readable by every release, and is never written again.
#[test]
fn kit_and_backup_of_format_1_are_read() {
    let stored = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/backup/recovery/testdata/format-1");
    let kit = fs::read_to_string(stored.join("kit.toml"))
        .unwrap()
        .replace("/mnt/backups", &stored.to_string_lossy());
    let runtime = Runtime::new().unwrap();
    let found = search(&read_kit(kit.as_bytes()).unwrap(), runtime.handle()).unwrap();
    let backup = &found.backups[0];
    let mut state = String::new();
    backup.open().unwrap().read_to_string(&mut state).unwrap();
    assert_eq!((state.as_str(), backup.root_key().unwrap().to_text().as_str()), ("state", ROOT_KEY));
    let name = format!("{}.raw", hex::encode(digest::digest(&digest::SHA256, b"image")));
    backup.fetch_file(&name, 5, None).unwrap();
}
