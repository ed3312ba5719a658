//! A cluster's CA in this process, for tests that talk over connections.

use std::sync::LazyLock;
use std::time::Duration;

use rempart_mutual_tls::{Ca, Credentials, Identity, Key};

use super::Controllers;
use super::host_identity::{EstablishError, JoinTokenSource, establish};

static CA: LazyLock<Ca> = LazyLock::new(|| Ca::create("test").unwrap());

pub(crate) fn credentials(identity: &Identity) -> Credentials {
    let key = Key::generate().unwrap();
    let certificate = CA.sign_own(identity, &key, Duration::from_secs(3600)).unwrap();
    Credentials::new(CA.certificate().clone(), certificate, &key).unwrap()
}

/// Controllers as host `host-1` sees them.
pub(crate) fn controllers(addresses: Vec<String>) -> Controllers {
    Controllers::new(addresses, credentials(&Identity::Host("host-1".to_owned())))
}

#[tokio::test]
async fn missing_identity_and_token_yield_instructions() {
    let dir = tempfile::tempdir().unwrap();
    let refused = establish(dir.path(), "h1", None).await.err().unwrap();
    assert!(refused.to_string().contains("token join --host h1"), "{refused}");
    let missing = JoinTokenSource::File(dir.path().join("gone"));
    let refused = establish(dir.path(), "h1", Some(&missing)).await.err().unwrap();
    assert!(matches!(refused, EstablishError::File(_)), "{refused}");
    let nonsense = JoinTokenSource::Text("nonsense".to_owned());
    let refused = establish(dir.path(), "h1", Some(&nonsense)).await.err().unwrap();
    assert!(refused.to_string().contains("invalid join token"), "{refused}");
}

#[tokio::test]
async fn damaged_identity_is_reported_without_its_content() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("identity.json");
    rempart_mutual_tls::file::write_secret(&path, br#"{"key":"SECRET"}"#).unwrap();
    let refused = establish(dir.path(), "h1", None).await.err().unwrap().to_string();
    assert!(refused.contains("identity.json") && !refused.contains("SECRET"), "{refused}");
}

#[tokio::test]
async fn learnt_controllers_survive_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let notes = dir.path().join("controllers.json");
    let start = || {
        let own = credentials(&Identity::Host("host-1".to_owned()));
        Controllers::persisted(vec!["a:1".to_owned()], own, Some(notes.clone()))
    };
    let first = start();
    assert_eq!(first.addresses(), ["a:1"]);
    first.learn(vec!["a:1".to_owned(), "b:1".to_owned()]);
    assert_eq!(start().addresses(), ["a:1", "b:1"]);
    // The configured controller has left the cluster, but is still tried.
    first.learn(vec!["b:1".to_owned(), "c:1".to_owned()]);
    assert_eq!(start().addresses(), ["a:1", "b:1", "c:1"]);
    std::fs::write(&notes, "half").unwrap();
    assert_eq!(start().addresses(), ["a:1"]);
}
