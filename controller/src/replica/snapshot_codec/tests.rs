//! Round-trip tests of the snapshot encoding of a State.

use rempart_api::tenancy::TenantSpec;
use rempart_api::workspace::WorkspaceSpec;
use rempart_api::{Kind, Timestamp, Urn};
use rempart_model::{Command, Envelope, FoundCommand, PutCommand, Spec};

use super::*;
use crate::replica::digest::DigestCache;

/// Builds a founded cluster with a workspace, and a refusal among its answers.
fn some_state() -> State {
    let mut state = State::default();
    let put = |urn: Urn, spec: Spec| {
        Command::Put(Box::new(PutCommand {
            uid: Uuid::from_u128(urn.name().bytes().map(u128::from).sum()),
            urn,
            if_unmodified_since: None,
            labels: [("a".to_owned(), "line\nfeed \u{2028}".to_owned())].into(),
            annotations: [].into(),
            extensions: [].into(),
            spec,
            host: None,
        }))
    };
    let founding = FoundCommand {
        cluster_id: Uuid::from_u128(1),
        region: "local".to_owned(),
        zones: vec!["a".to_owned()],
        catalogue: Vec::new(),
        version: Some(rempart_model::ClusterVersion::NEWEST),
    };
    let tenant = Spec::from(TenantSpec {
        owners: vec!["alice".to_owned()],
        suspended: false,
        quota: [].into(),
        subjects: None,
    });
    let workspace =
        |name: &str| put(Urn::in_tenant(Kind::Workspace, "acme", name), Spec::from(WorkspaceSpec::default()));
    let commands = [
        Command::Found(founding),
        put(Urn::global(Kind::Tenant, "acme"), tenant),
        workspace("w"),
        workspace("No Name"),
    ];
    for (index, command) in commands.into_iter().enumerate() {
        let envelope = Envelope {
            format: rempart_model::ENVELOPE_FORMAT,
            // Request ids are not in log order: each controller generates its own.
            request_id: Uuid::from_u128(100 - index as u128),
            actor: "alice".to_owned(),
            trace: None,
            address: None,
            time: Timestamp::from_unix_ms(1_700_000_000_000),
            command,
        };
        state.apply(index as u64, &envelope);
    }
    state
}

fn digest(state: &State) -> Digest {
    let mut digest = Digest::default();
    state.objects().for_each(|object| digest.add(&to_text(&**object)));
    digest
}

fn written(state: &State) -> Vec<u8> {
    let mut out = Vec::new();
    let (_, flushed) = watch::channel(None);
    FrozenState { state: state.clone(), digest: digest(state), flushed }.write(&mut out).unwrap();
    out
}

#[test]
fn state_round_trips() {
    let state = some_state();
    let bytes = written(&state);
    let (decoded, found) = read(&mut bytes.as_slice()).unwrap();
    assert_eq!(found, digest(&state));
    assert_eq!(decoded.core(), state.core());
    assert_eq!(decoded.applied_index(), 3);
    assert!(decoded.objects().eq(state.objects()) && decoded.object_count() > 2);
    assert!(decoded.answers().eq(state.answers()) && decoded.answers().count() > 0);
    decoded.check();
    assert_eq!(written(&decoded), bytes);
    let rows: Vec<_> = StateRows(state.clone()).resources().map(|row| row.uid).collect();
    assert_eq!(rows.len(), state.object_count());
    let answered: Vec<_> = StateRows(state).answers().map(|(_, index, _)| index).collect();
    assert_eq!(answered, [1, 2, 3], "the founding has none that is kept");
}

#[test]
fn object_digest_is_the_same_cached_or_not() {
    let mut cache = DigestCache::default();
    for object in some_state().objects() {
        let text = to_text(&**object);
        let alone = Digest::of([text.as_str()]);
        assert_eq!(cache.of(object), alone);
        assert_eq!(cache.written(object, &text), alone);
        assert_eq!(cache.of(object), alone);
        // A later version of the object has a different digest.
        let later = Object { changed_index: object.changed_index + 1, ..Object::clone(object) };
        assert_ne!(cache.written(&later, "another state"), alone);
        assert_eq!(cache.of(object), alone);
    }
}

#[test]
fn state_with_a_wrong_digest_is_not_written() {
    let state = some_state();
    let mut digest = digest(&state);
    digest.add("a bit fell");
    let (_, flushed) = watch::channel(None);
    let error = FrozenState { state, digest, flushed }.write(&mut Vec::new()).unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::InvalidData);
    assert!(error.to_string().contains("check this server's memory"), "{error}");
}

#[test]
fn invalid_or_unknown_format_is_refused() {
    let bytes = written(&some_state());
    let text = String::from_utf8(bytes.clone()).unwrap();
    let newer = text.replacen("\"format\":1", "\"format\":2", 1);
    assert!(read(&mut newer.as_bytes()).unwrap_err().to_string().contains("format 2"));
    assert!(read(&mut text.replacen("{\"object\"", "{\"subject\"", 1).as_bytes()).is_err());
    assert!(read(&mut &bytes[..bytes.len() / 2]).is_err());
    assert!(read(&mut &b""[..]).is_err());
}
