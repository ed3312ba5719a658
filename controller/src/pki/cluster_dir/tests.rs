use std::os::unix::fs::PermissionsExt as _;

use super::*;
use crate::auth::TokenAudience;

const HOUR: Duration = Duration::from_secs(3600);

fn cluster() -> ClusterIdentity {
    ClusterIdentity {
        cluster_id: Uuid::from_u128(7),
        region: "local".into(),
        zones: vec!["a".into()],
        network_policy: None,
        encrypts_volumes: false,
    }
}

fn initialised_dir() -> (tempfile::TempDir, ClusterDir) {
    let dir = tempfile::tempdir().unwrap();
    let cluster_dir = ClusterDir::new(dir.path().join("cluster"));
    cluster_dir.init(&cluster(), 3, HOUR).unwrap();
    (dir, cluster_dir)
}

#[test]
fn init_creates_a_usable_directory_only_once() {
    let (_dir, cluster_dir) = initialised_dir();
    let keys = cluster_dir.open(HOUR).unwrap();
    assert_eq!((keys.replica_id, keys.cluster), (3, cluster()));
    let token = keys.issuer.issue(TokenAudience::Api, "alice", HOUR).unwrap();
    let reopened = cluster_dir.open(HOUR).unwrap();
    assert_eq!(reopened.issuer.verify(TokenAudience::Api, &token).as_deref(), Ok("alice"));
    assert_ne!(reopened.credentials.certificate().der, keys.credentials.certificate().der, "a fresh one");
    assert!(cluster_dir.init(&cluster(), 3, HOUR).unwrap_err().to_string().contains("belongs to a cluster"));
    fs::remove_file(cluster_dir.file(CLUSTER)).unwrap();
    assert!(cluster_dir.init(&cluster(), 3, HOUR).unwrap_err().to_string().contains("interrupted"));
}

#[test]
fn files_readable_by_others_are_refused() {
    let (_dir, cluster_dir) = initialised_dir();
    assert_eq!(fs::metadata(cluster_dir.path()).unwrap().permissions().mode() & 0o777, 0o700);
    for name in [ROOT_KEY, CA_KEY, ISSUER_KEY, KEY] {
        let path = cluster_dir.file(name);
        fs::set_permissions(&path, fs::Permissions::from_mode(0o640)).unwrap();
        let refused = cluster_dir.open(HOUR).err().unwrap().to_string();
        assert!(refused.contains(name) && refused.contains("0600"), "{refused}");
        fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).unwrap();
    }
    cluster_dir.open(HOUR).unwrap();
}

#[test]
fn only_root_and_own_keys_are_stored_unencrypted() {
    let (_dir, cluster_dir) = initialised_dir();
    let keys = cluster_dir.open(HOUR).unwrap();
    let ca_key = keys.ca.key().to_pkcs8();
    // The private scalar of a PKCS#8 P-256 key.
    let secret = &ca_key[36..68];
    for entry in fs::read_dir(cluster_dir.path()).unwrap() {
        let bytes = fs::read(entry.unwrap().path()).unwrap();
        assert!(!bytes.windows(secret.len()).any(|window| window == secret));
    }
}

#[test]
fn missing_or_foreign_files_are_reported() {
    let ((_dir, ours), (_other, theirs)) = (initialised_dir(), initialised_dir());
    let refused = ClusterDir::new(ours.path().join("nowhere")).open(HOUR).err().unwrap();
    assert!(refused.to_string().contains("rempart-controller init"), "{refused}");
    for (name, expected) in [(ROOT_KEY, "root key"), (CA_CERTIFICATE, "does not match its certificate")] {
        let original = fs::read(ours.file(name)).unwrap();
        fs::copy(theirs.file(name), ours.file(name)).unwrap();
        let refused = ours.open(HOUR).err().unwrap().to_string();
        assert!(refused.contains(expected), "{name}: {refused}");
        fs::write(ours.file(name), original).unwrap();
    }
    fs::remove_file(ours.file(ROOT_KEY)).unwrap();
    assert!(ours.open(HOUR).err().unwrap().to_string().contains("restore it from a copy"));
}
