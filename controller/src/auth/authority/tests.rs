use super::*;

fn authority() -> TokenAuthority {
    TokenAuthority::from_pkcs8(&TokenAuthority::generate().unwrap()).unwrap()
}

#[test]
fn token_is_valid_only_for_its_audience_key_and_lifetime() {
    let (authority, other) = (authority(), authority());
    let hour = Duration::from_secs(3600);
    let token = authority.issue(TokenAudience::Api, "alice", hour).unwrap();
    assert_eq!(authority.verify(TokenAudience::Api, &token).as_deref(), Ok("alice"));
    assert!(authority.verify(TokenAudience::Join, &token).unwrap_err().contains("another audience"));
    assert!(other.verify(TokenAudience::Api, &token).unwrap_err().contains("signature"));
    let mut parts: Vec<&str> = token.split('.').collect();
    // {"typ":"JWT","alg":"none"}
    parts[0] = "eyJ0eXAiOiJKV1QiLCJhbGciOiJub25lIn0";
    for forged in [parts.join("."), format!("{}.{}.", parts[0], parts[1]), String::new(), "a.b.c".to_owned()]
    {
        assert!(authority.verify(TokenAudience::Api, &forged).is_err(), "{forged}");
    }
}

#[test]
fn expired_tokens_are_refused() {
    let authority = authority();
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
    let claims = TokenClaims {
        iss: ISSUER.to_owned(),
        sub: "alice".to_owned(),
        aud: TokenAudience::Api.name().to_owned(),
        iat: now - 100,
        exp: now - 50,
        jti: None,
        zone: None,
        sid: None,
        emergency: false,
    };
    let token =
        jsonwebtoken::encode(&Header::new(Algorithm::EdDSA), &claims, &authority.encoding_key).unwrap();
    assert!(authority.verify(TokenAudience::Api, &token).unwrap_err().contains("expired"));
}

#[test]
fn one_time_token_has_unique_id_and_issue_time() {
    let authority = authority();
    let hour = Duration::from_secs(3600);
    let before = i64::try_from(SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis()).unwrap();
    let token = authority.issue_once(TokenAudience::Join, "host:h1", Some("a"), hour).unwrap();
    let known = authority.verify_once(TokenAudience::Join, &token).unwrap();
    assert_eq!((known.subject.as_str(), known.zone.as_deref()), ("host:h1", Some("a")));
    assert!((before..before + 60_000).contains(&known.issued_at_ms), "{known:?}");
    assert!((known.expires_at_ms - known.issued_at_ms - 3_600_000).abs() <= 1000, "{known:?}");
    let other = authority.issue_once(TokenAudience::Join, "host:h1", None, hour).unwrap();
    assert_ne!(authority.verify_once(TokenAudience::Join, &other).unwrap().id, known.id);
    let many = authority.issue(TokenAudience::Join, "host:h1", hour).unwrap();
    assert!(authority.verify_once(TokenAudience::Join, &many).is_err());
    assert!(authority.verify_once(TokenAudience::Api, &token).unwrap_err().contains("audience"));
}
