use super::*;
use crate::auth::{Proof, TokenAudience};
use rempart_api::Kind;

fn authority() -> TokenAuthority {
    TokenAuthority::from_pkcs8(&TokenAuthority::generate().unwrap()).unwrap()
}

#[test]
fn console_token_binds_subject_target_and_audience() {
    let authority = authority();
    let urn = Urn::in_workspace(Kind::Instance, "acme", "w", "web-1");
    let uid = Uuid::from_u128(5);
    let alice = Caller {
        subject: "alice".to_owned(),
        proof: Proof::Own { issued_unix_s: 7 },
        operates: true,
        address: None,
    };
    let issue = |lifetime| token::issue(&authority, &alice, &urn, uid, ConsoleKind::Vnc, lifetime).unwrap();
    let (token, expires_at) = issue(TOKEN_LIFETIME);
    let verified = token::verify(&authority, &token).unwrap();
    let caller = verified.caller();
    assert_eq!((caller.subject.as_str(), caller.proof), ("alice", Proof::Own { issued_unix_s: 7 }));
    assert_eq!((verified.claims.urn(), verified.claims.uid), (urn.clone(), uid));
    assert_eq!((verified.claims.kind, verified.expires_at), (ConsoleKind::Vnc, expires_at));
    assert_ne!(
        verified.to_use().id,
        token::verify(&authority, &issue(TOKEN_LIFETIME).0).unwrap().to_use().id
    );
    // Neither passes for the other.
    for audience in [TokenAudience::Api, TokenAudience::Join] {
        assert!(authority.verify(audience, &token).unwrap_err().contains("another audience"));
        let other = authority.issue(audience, "alice", TOKEN_LIFETIME).unwrap();
        assert!(token::verify(&authority, &other).is_err());
    }
    let without_claims = authority.issue(TokenAudience::Console, "alice", TOKEN_LIFETIME).unwrap();
    assert!(token::verify(&authority, &without_claims).is_err(), "the token names no instance");
    assert!(
        token::verify(&authority, &issue(Duration::ZERO).0).unwrap_err().contains("expired"),
        "no leeway"
    );
}
