use std::fs;
use std::io::{self, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::time::Duration;

use rempart_backup_repository::age::AgeEncryptor;
use rempart_backup_repository::key::Identity;
use rempart_model::{Command, ENVELOPE_FORMAT, Envelope, FoundCommand, State};
use uuid::Uuid;

use super::content::{self, BackupHeader, BackupWriter, FORMAT, HistoryRow};
use super::restore::{self, BackupFile, RestoreError, RestoreSettings, VerifiedBackup};
use crate::pki::{ClusterDir, ClusterIdentity, SealedKeys, Sealer};
use crate::replica::now;
use crate::store::AuditRow;
use crate::store::testing::usage;

/// A cluster whose keys are in a directory, and a key pair for its backups.
struct Fixture {
    dir: tempfile::TempDir,
    cluster: ClusterIdentity,
    identity: Identity,
}

fn fixture() -> Fixture {
    let dir = tempfile::tempdir().unwrap();
    let cluster = ClusterIdentity {
        cluster_id: Uuid::now_v7(),
        region: "local".into(),
        zones: vec!["a".into()],
        network_policy: None,
        encrypts_volumes: false,
    };
    let keys = ClusterDir::new(dir.path().join("old"));
    keys.init(&cluster, 1, Duration::from_secs(60)).unwrap();
    let identity = Identity::generate().unwrap();
    let fixture = Fixture { dir, cluster, identity };
    fixture.secret("identity", &fixture.identity.to_text());
    fixture
}

impl Fixture {
    fn secret(&self, name: &str, text: &str) {
        let path = self.dir.path().join(name);
        fs::write(&path, text).unwrap();
        fs::set_permissions(path, fs::Permissions::from_mode(0o600)).unwrap();
    }

    fn keys(&self) -> SealedKeys {
        ClusterDir::new(self.dir.path().join("old")).sealed().unwrap()
    }

    fn sealer(&self) -> std::sync::Arc<Sealer> {
        ClusterDir::new(self.dir.path().join("old")).open(Duration::from_secs(60)).unwrap().sealer
    }

    fn state(&self) -> State {
        let ClusterIdentity { cluster_id, region, zones, .. } = self.cluster.clone();
        let mut state = State::default();
        let envelope = Envelope {
            format: ENVELOPE_FORMAT,
            request_id: Uuid::now_v7(),
            actor: "system".into(),
            trace: None,
            address: None,
            time: now(),
            command: Command::Found(FoundCommand {
                cluster_id,
                region,
                zones,
                catalogue: Vec::new(),
                version: Some(rempart_model::ClusterVersion::NEWEST),
            }),
        };
        state.apply(3, &envelope).outcome.unwrap();
        state
    }

    fn head(&self) -> BackupHeader {
        BackupHeader {
            rempart_backup: FORMAT,
            backup_id: Uuid::now_v7(),
            cluster_id: self.cluster.cluster_id,
            region: self.cluster.region.clone(),
            zones: self.cluster.zones.clone(),
            taken_at: now(),
            applied_index: 3,
            incarnation: 1,
            version: "0".into(),
            controllers: vec![1, 2, 3],
            term: None,
        }
    }

    /// Returns an unencrypted backup.
    fn plaintext(&self, sealer: &Sealer) -> Vec<u8> {
        let mut writer = BackupWriter::begin(Vec::new(), &self.head(), &self.keys(), &self.state()).unwrap();
        writer.usage(usage(3, 0)).unwrap();
        writer.audit(row(2)).unwrap();
        writer.audit(row(3)).unwrap();
        writer.finish(sealer).unwrap()
    }

    /// Encrypts `clear` into the file that is restored.
    fn write_backup(&self, clear: &[u8]) {
        let mut encryptor = AgeEncryptor::begin(&[self.identity.recipient().unwrap()], Vec::new()).unwrap();
        encryptor.write_all(clear).unwrap();
        fs::write(self.dir.path().join("backup"), encryptor.finish().unwrap()).unwrap();
    }

    fn verify(
        &self,
        change: impl FnOnce(&mut BackupFile, &mut RestoreSettings),
    ) -> Result<VerifiedBackup, RestoreError> {
        let at = |name: &str| self.dir.path().join(name);
        let mut file =
            BackupFile { backup: at("backup"), identity: at("identity"), root_key: at("old/root.key") };
        let mut settings = RestoreSettings {
            cluster_dir: at("new"),
            protection: Default::default(),
            data_dir: at("data"),
            replica_id: Some(4),
            address: "localhost:7080".into(),
            incarnation: None,
            database_url: None,
            postgres_user: "postgres".into(),
        };
        change(&mut file, &mut settings);
        restore::verify(std::sync::Arc::new(file), settings)
    }

    /// Asserts that the restore is refused with `words`, and writes nothing.
    fn assert_refused(&self, change: impl FnOnce(&mut BackupFile, &mut RestoreSettings), expected: &str) {
        let before = listing(self.dir.path());
        let error = self.verify(change).err().expect(expected).to_string();
        assert!(error.contains(expected), "{error}");
        assert_eq!(listing(self.dir.path()), before, "something was written");
    }
}

fn listing(dir: &Path) -> Vec<String> {
    let mut names = Vec::new();
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            names.extend(listing(&path));
        }
        names.push(path.display().to_string());
    }
    names.sort();
    names
}

fn row(log_index: i64) -> AuditRow {
    AuditRow {
        log_index,
        ordinal: 0,
        at_ms: 1,
        request_id: Uuid::from_u128(9),
        actor: "alice".into(),
        action: "put".into(),
        subject: "tenants/acme".into(),
        outcome: "{ \"accepted\": true }".into(),
    }
}

#[test]
fn backup_round_trips() {
    let fixture = fixture();
    let clear = fixture.plaintext(&fixture.sealer());
    let mut rows = Vec::new();
    let contents = content::read(&mut &clear[..], |row| {
        rows.push(row);
        Ok(())
    });
    let contents = contents.unwrap();
    assert_eq!(rows, [HistoryRow::Usage(usage(3, 0)), HistoryRow::Audit(row(2)), HistoryRow::Audit(row(3))]);
    assert_eq!((contents.trailer.resources, contents.trailer.audit), (1, 2));
    assert_eq!(contents.keys, fixture.keys());
    assert!(contents.is_marked_by(&fixture.sealer()));
    assert!(!clear.windows(8).any(|window| window == b"root.key"));
}

#[test]
fn truncation_or_modification_is_detected() {
    let fixture = fixture();
    let clear = fixture.plaintext(&fixture.sealer());
    let read = |bytes: &[u8]| {
        content::read(&mut &*bytes, |_| Ok(())).map(|contents| contents.is_marked_by(&fixture.sealer()))
    };
    assert!(read(&clear).unwrap());
    for at in 0..clear.len() {
        assert!(read(&clear[..at]).is_err(), "cut at byte {at}");
        let mut changed = clear.clone();
        changed[at] ^= 1;
        // The MAC is the only part that the digest does not cover.
        assert!(!matches!(read(&changed), Ok(true)), "byte {at} was changed");
    }
    assert!(read(&[&clear[..], b"{}\n"].concat()).is_err());
}

#[test]
fn valid_backup_verifies_without_writing() {
    let fixture = fixture();
    fixture.write_backup(&fixture.plaintext(&fixture.sealer()));
    fs::create_dir_all(fixture.dir.path().join("data/blobs")).unwrap();
    let before = listing(fixture.dir.path());
    let verified = fixture.verify(|_, _| {}).unwrap();
    assert_eq!((verified.incarnation, verified.trailer.audit, verified.header.applied_index), (2, 2, 3));
    assert_eq!(listing(fixture.dir.path()), before);
}

#[test]
fn unusable_restore_is_refused_with_a_reason() {
    let fixture = fixture();
    fixture.write_backup(&fixture.plaintext(&fixture.sealer()));
    let at = |name: &str| fixture.dir.path().join(name);
    fixture.secret("other", &Identity::generate().unwrap().to_text());
    fixture.assert_refused(|file, _| file.identity = at("other"), "not encrypted to the specified identity");
    fixture.assert_refused(|file, _| file.identity = at("backup"), "readable by other users");
    fixture.secret("no-key", "AGE-SECRET-KEY-1");
    fixture.assert_refused(|file, _| file.identity = at("no-key"), "not an age private key");
    let other_dir = ClusterDir::new(at("elsewhere"));
    other_dir.init(&fixture.cluster, 1, Duration::from_secs(60)).unwrap();
    fixture.assert_refused(
        |file, _| file.root_key = at("elsewhere/root.key"),
        "check that root.key belongs to this cluster",
    );
    fixture.assert_refused(|_, settings| settings.cluster_dir = at("old"), "already belongs to a cluster");
    fixture.assert_refused(|_, settings| settings.data_dir = at("old"), "is not empty");
    fixture.assert_refused(|_, settings| settings.replica_id = Some(3), "higher than any it ever used");
    fixture.assert_refused(|_, settings| settings.incarnation = Some(1), "needs a higher one");
    fixture.assert_refused(|_, settings| settings.address = "here".into(), "HOST:PORT");
    fixture.assert_refused(|file, _| file.backup = at("none"), "No such file");
    fixture.assert_refused(|file, _| file.backup = at("identity"), "does not start with an age header");

    let original = fs::read(at("backup")).unwrap();
    fs::write(at("backup"), &original[..original.len() - 1]).unwrap();
    fixture.assert_refused(|_, _| {}, "it was truncated or modified");
    let mut flipped = original.clone();
    flipped[original.len() / 2] ^= 1;
    fs::write(at("backup"), flipped).unwrap();
    fixture.assert_refused(|_, _| {}, "corrupt");
}

/// Truncation can occur at any byte: a broken stream, a full disk, an unfinished copy.
#[test]
fn file_truncated_at_any_byte_is_refused() {
    let fixture = fixture();
    let sealer = fixture.sealer();
    let path = fixture.dir.path().join("backup");
    let cut_at = |bytes: &[u8], at: usize| {
        fs::write(&path, &bytes[..at]).unwrap();
        let error = fixture.verify(|_, _| {}).err().unwrap_or_else(|| panic!("cut at byte {at}"));
        let message = error.to_string();
        let clear = message.contains("truncated") || (at == 0 && message.contains("it is empty"));
        assert!(clear && message.contains("nothing was written"), "cut at byte {at}: {message}");
    };
    let before = {
        fixture.write_backup(&fixture.plaintext(&sealer));
        listing(fixture.dir.path())
    };
    let small = fs::read(&path).unwrap();
    (0..small.len()).for_each(|at| cut_at(&small, at));
    // Truncate a multi-chunk file around chunk boundaries, where only whole chunks remain.
    let mut writer =
        BackupWriter::begin(Vec::new(), &fixture.head(), &fixture.keys(), &fixture.state()).unwrap();
    for index in 0..2000 {
        writer.audit(row(index % 4)).unwrap();
    }
    fixture.write_backup(&writer.finish(&sealer).unwrap());
    let large = fs::read(&path).unwrap();
    let chunk = (64 << 10) + 16;
    assert!(large.len() > 3 * chunk, "{} bytes", large.len());
    // Chunks begin behind the header and a nonce.
    let header = large.windows(5).position(|window| window == b"\n--- ").unwrap();
    let payload = header + 5 + large[header + 5..].iter().position(|byte| *byte == b'\n').unwrap() + 1 + 16;
    let boundaries = (1..).map(|count| payload + count * chunk).take_while(|end| *end < large.len());
    let boundaries: Vec<usize> = boundaries.flat_map(|end| [end - 1, end, end + 1]).collect();
    assert!(boundaries.len() >= 9, "{boundaries:?}");
    boundaries.into_iter().chain([large.len() - 1]).for_each(|at| cut_at(&large, at));
    fs::write(&path, &large).unwrap();
    assert_eq!(fixture.verify(|_, _| {}).unwrap().trailer.audit, 2000, "it is sound as a whole");
    assert_eq!(listing(fixture.dir.path()), before, "something was written");
}

/// Anyone with the public key can encrypt arbitrary content.
#[test]
fn forged_backup_is_refused() {
    let fixture = fixture();
    let other_dir = ClusterDir::new(fixture.dir.path().join("elsewhere"));
    other_dir.init(&fixture.cluster, 1, Duration::from_secs(60)).unwrap();
    let foreign_sealer = other_dir.open(Duration::from_secs(60)).unwrap().sealer;
    fixture.write_backup(&fixture.plaintext(&foreign_sealer));
    fixture.assert_refused(|_, _| {}, "not written by a controller of the cluster");
    // A backup that was cut before it was encrypted.
    let clear = fixture.plaintext(&fixture.sealer());
    let lines: Vec<&[u8]> = clear.split_inclusive(|byte| *byte == b'\n').collect();
    fixture.write_backup(&lines[..lines.len() - 1].concat());
    fixture.assert_refused(|_, _| {}, "is corrupt: it is truncated");
}

/// The lines of format 1. They stay readable for ever.
#[test]
fn format_1_matches_golden_lines() {
    let text = include_str!("testdata/format1.jsonl");
    let mut rows = Vec::new();
    let contents = content::read(&mut text.as_bytes(), |row| {
        rows.push(row);
        io::Result::Ok(())
    });
    let contents = contents.unwrap();
    assert_eq!(rows, [row(2), row(3)].map(HistoryRow::Audit));
    assert_eq!(contents.header.controllers, [1, 2, 3]);
    assert_eq!((contents.state.object_count(), contents.trailer.audit), (1, 2));
    assert_eq!(contents.keys.ca_key, "c2VhbGVk");
}

#[test]
fn format_2_matches_golden_lines() {
    let mut rows = Vec::new();
    let contents = content::read(&mut &include_bytes!("testdata/format2.jsonl")[..], |row| {
        rows.push(row);
        io::Result::Ok(())
    });
    assert_eq!(contents.unwrap().header.rempart_backup, 2);
    assert_eq!(rows, [HistoryRow::Usage(usage(3, 0)), HistoryRow::Audit(row(2)), HistoryRow::Audit(row(3))]);
}
