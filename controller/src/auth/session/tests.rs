use std::sync::Arc;

use super::super::{Issuers, TokenAuthority};
use super::*;

const HOUR: Duration = Duration::from_secs(3600);

fn authenticator() -> Authenticator {
    let own = TokenAuthority::from_pkcs8(&TokenAuthority::generate().unwrap()).unwrap();
    Authenticator::new(Arc::new(own), Issuers::default()).unwrap()
}

fn alice(proof: Proof, left: u64) -> Principal {
    Principal { subject: "alice".into(), proof, expires_unix_s: unix_s() + left }
}

#[test]
fn session_inherits_the_proof_and_expiry_of_its_token() {
    let authenticator = authenticator();
    let proof = Proof::Own { issued_unix_s: 7 };
    let principal = alice(proof.clone(), 600);
    let (link, expires) = authenticator.issue_link(&principal).unwrap();
    assert!(expires <= unix_s() + LINK_LIFETIME_S);
    let linked = authenticator.verify_link(&link).unwrap();
    assert_eq!(linked.principal, principal);
    let (session, expires) = authenticator.issue_session(&linked.principal.for_session(HOUR)).unwrap();
    assert!(expires <= principal.expires_unix_s, "it would outlive its token");
    assert_eq!(authenticator.authenticate_session(&session).unwrap().proof, proof);
    // A session from an external provider can be revoked like a built-in token.
    let (session, expires) =
        authenticator.issue_session(&alice(Proof::Foreign, 7200).for_session(HOUR)).unwrap();
    assert!(expires <= unix_s() + 3600);
    assert!(matches!(authenticator.authenticate_session(&session).unwrap().proof, Proof::Own { .. }));
}

#[tokio::test]
async fn token_kinds_are_not_interchangeable() {
    let authenticator = authenticator();
    let principal = alice(Proof::Foreign, 600);
    let (link, _) = authenticator.issue_link(&principal).unwrap();
    let (session, _) = authenticator.issue_session(&principal.for_session(HOUR)).unwrap();
    let api = authenticator.authority.issue(TokenAudience::Api, "alice", HOUR).unwrap();
    for other in [&link, &api] {
        assert!(authenticator.authenticate_session(other).is_err());
    }
    for other in [&session, &api] {
        assert!(authenticator.verify_link(other).is_err());
    }
    for other in [&session, &link] {
        assert!(authenticator.authenticate(Some(&format!("Bearer {other}"))).await.is_err());
    }
    assert!(authenticator.authenticate_session("").is_err() && authenticator.verify_link("x").is_err());
}
