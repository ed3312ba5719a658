//! Tests which OpenID Connect tokens a real controller accepts, and how it refuses the others.

pub(crate) mod issuer;
mod provider;
mod second_factor;
mod sign_in;
mod token_formats;

use jsonwebtoken::{Algorithm, EncodingKey, Header};
use rempart_api::client::Client;
use rempart_api::{Kind, Urn};
use rempart_tests::{Cluster, WAIT_TIMEOUT, until_some};
use serde_json::{Value, json};

use issuer::{Issuer, IssuerBehaviour, SigningKey, encoded, unix_s};

struct Fixture {
    _dir: tempfile::TempDir,
    cluster: Cluster,
    http: reqwest::Client,
    url: String,
}

/// Starts a controller that trusts these issuers. `corp:alice` and `alice` each own a tenant.
async fn fixture(issuers: &[String]) -> Fixture {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let file = dir.path().join("issuers.toml");
    std::fs::write(&file, issuers.join("\n")).expect("written");
    let settings = [("REMPART_OIDC_ISSUERS", file.to_str().expect("UTF-8"))];
    let cluster = Cluster::start_with(&dir.path().join("c"), 1, &settings).await.expect("a cluster");
    let operator = cluster.client(1, "operator").expect("a client");
    for (tenant, owner) in [("acme", "corp:alice"), ("own", "alice")] {
        let body = json!({ "spec": { "owners": [owner] } });
        operator.put(&Urn::global(Kind::Tenant, tenant), &body).await.expect("a tenant");
    }
    let http = reqwest::Client::builder().no_proxy().build().expect("a client");
    let url = cluster.layout.url(1);
    Fixture { _dir: dir, cluster, http, url }
}

pub(crate) fn issuer_entry(issuer: &Issuer, prefix: &str, more: &str) -> String {
    format!(
        "[[issuer]]\nurl = {:?}\naudience = \"rempart\"\nalgorithms = [\"ES256\", \"RS256\"]\nprefix = {prefix:?}\n{more}\n",
        issuer.url
    )
}

impl Fixture {
    /// Lists the workspaces of `acme`, and returns the status, challenge and detail.
    async fn list_workspaces(&self, token: &str) -> (u16, String, String) {
        let url = format!("{}/providers/seca.workspace/v1/tenants/acme/workspaces", self.url);
        let answer = self.http.get(url).bearer_auth(token).send().await.expect("an answer");
        let challenge = answer.headers().get("www-authenticate").and_then(|value| value.to_str().ok());
        let challenge = challenge.unwrap_or_default().to_owned();
        let status = answer.status().as_u16();
        let body: Value = answer.json().await.expect("JSON");
        (status, challenge, body["detail"].as_str().unwrap_or_default().to_owned())
    }

    async fn assert_accepted(&self, token: &str, why: &str) {
        let (status, _, detail) = self.list_workspaces(token).await;
        assert_eq!(status, 200, "{why}: {detail}");
    }

    /// Asserts a 401 with the RFC 6750 challenge and the given reason.
    async fn assert_refused(&self, token: &str, expected: &str, why: &str) {
        let (status, challenge, detail) = self.list_workspaces(token).await;
        assert_eq!(status, 401, "{why}: {detail}");
        assert_eq!(challenge, "Bearer realm=\"rempart\", error=\"invalid_token\"", "{why}");
        assert!(detail.contains(expected), "{why}: {expected:?} is not in {detail:?}");
    }

    fn log(&self) -> String {
        self.cluster.controllers[0].daemon.log()
    }

    async fn until_status(&self, token: &str, expected: u16, case: &str) {
        until_some(case, WAIT_TIMEOUT, || async {
            let (status, _, detail) = self.list_workspaces(token).await;
            if status == expected { Ok(()) } else { Err(format!("{status} {detail}")) }
        })
        .await;
    }

    async fn until_log(&self, expected: &str) {
        until_some(expected, WAIT_TIMEOUT, || async {
            if self.log().contains(expected) { Ok(()) } else { Err("it is not in the log".to_owned()) }
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_valid_tokens_of_trusted_issuers_are_accepted() {
    let (key, other_key, rsa) = (SigningKey::ec("k1"), SigningKey::ec("k2"), SigningKey::rsa("r1"));
    let issuer = Issuer::start(IssuerBehaviour::Keys(vec![key.public_jwk(), rsa.public_jwk()])).await;
    let other = Issuer::start(IssuerBehaviour::Keys(vec![other_key.public_jwk()])).await;
    let lab = fixture(&[
        issuer_entry(&issuer, "corp", "refresh-seconds = 3600"),
        issuer_entry(&other, "partner", "refresh-seconds = 3600")
            .replace("\"ES256\", \"RS256\"", "\"ES256\""),
    ])
    .await;
    let valid = issuer.claims("alice", json!({}));
    lab.assert_accepted(&key.sign(&valid), "by elliptic curve").await;
    lab.assert_accepted(&rsa.sign(&valid), "by RSA").await;
    lab.assert_accepted(&key.sign(&issuer.claims("alice", json!({ "aud": ["x", "rempart"] }))), "audiences")
        .await;
    let now = unix_s();
    let skewed = [json!({ "exp": now - 30 }), json!({ "nbf": now + 30, "iat": now + 30 })];
    for changes in skewed {
        lab.assert_accepted(&key.sign(&issuer.claims("alice", changes.clone())), &changes.to_string()).await;
    }

    check_subjects(&lab, &issuer, &key, &other, &other_key).await;
    check_forgeries(&lab, &issuer, &key, &rsa, &other, &other_key).await;
    // Regardless of the tokens sent, each issuer's keys were fetched only a few times.
    assert!(issuer.fetches() <= 4 && other.fetches() <= 4, "{} {}", issuer.fetches(), other.fetches());
    let log = lab.log();
    assert!(!log.contains(&key.sign(&valid)[..40]), "a token is in the log");
}

/// Checks that equal subjects from different issuers are distinct.
async fn check_subjects(
    lab: &Fixture,
    issuer: &Issuer,
    key: &SigningKey,
    other: &Issuer,
    other_key: &SigningKey,
) {
    let collection = |tenant: &str| Urn::in_tenant(Kind::Workspace, tenant, "");
    let status = async |token: &str, tenant: &str| {
        let client = Client::new(&lab.url, token).expect("a client");
        client.list(&collection(tenant)).await.map_or_else(|error| error.status(), |_| Some(200))
    };
    let corp = key.sign(&issuer.claims("alice", json!({})));
    let partner = other_key.sign(&other.claims("alice", json!({})));
    let own = lab.cluster.layout.token("alice").expect("a token");
    for (token, acme, of_own) in [(&corp, 200, 403), (&partner, 403, 403), (&own, 403, 200)] {
        assert_eq!(status(token, "acme").await, Some(acme));
        assert_eq!(status(token, "own").await, Some(of_own));
    }
    let borrowed = lab.cluster.layout.token("corp:alice").expect("a token");
    lab.assert_refused(&borrowed, "prefix of another issuer", "our own issuer speaks for a partner").await;
}

async fn check_forgeries(
    lab: &Fixture,
    issuer: &Issuer,
    key: &SigningKey,
    rsa: &SigningKey,
    other: &Issuer,
    other_key: &SigningKey,
) {
    let now = unix_s();
    let valid = issuer.claims("alice", json!({}));
    for (changes, expected) in [
        (json!({ "aud": "another" }), "another audience"),
        (json!({ "aud": ["another"] }), "another audience"),
        (json!({ "aud": null }), "\"aud\""),
        (json!({ "iss": "http://127.0.0.1:1" }), "issuer is not known"),
        (json!({ "iss": format!("{}/", issuer.url) }), "issuer is not known"),
        (json!({ "iss": [issuer.url] }), "not a valid JWT"),
        (json!({ "iss": null }), "not a valid JWT"),
        (json!({ "exp": now - 90 }), "expired"),
        (json!({ "exp": null }), "\"exp\""),
        (json!({ "exp": "tomorrow" }), "\"exp\""),
        (json!({ "nbf": now + 120 }), "not valid yet"),
        (json!({ "sub": null }), "\"sub\""),
        (json!({ "sub": "" }), "\"sub\""),
        (json!({ "sub": 5 }), "\"sub\""),
        (json!({ "sub": "a".repeat(300) }), "longer than 288"),
        (json!({ "sub": "a\nb" }), "contains control characters"),
    ] {
        lab.assert_refused(
            &key.sign(&issuer.claims("alice", changes.clone())),
            expected,
            &changes.to_string(),
        )
        .await;
    }
    let payload = encoded(&valid.to_string());
    for header in
        ["{\"alg\":\"none\"}", "{\"alg\":\"None\",\"typ\":\"JWT\"}", "{\"alg\":\"NONE\",\"kid\":\"k1\"}"]
    {
        for signature in ["", "AAAA"] {
            let token = format!("{}.{payload}.{signature}", encoded(header));
            lab.assert_refused(&token, "not a valid JWT", header).await;
        }
    }
    // Algorithm confusion: use the public key, in several encodings, as an HMAC secret.
    let public = rsa.public_jwk();
    let n = public["n"].as_str().expect("its modulus");
    for secret in [n.to_owned(), public.to_string()] {
        let header = Header { kid: Some("r1".to_owned()), ..Header::new(Algorithm::HS256) };
        let secret = EncodingKey::from_secret(secret.as_bytes()).expect("a key");
        let token = jsonwebtoken::encode(&header, &valid, &secret).expect("signed");
        lab.assert_refused(&token, "algorithm is not allowed", "HS256 with the public key").await;
    }
    let strange = SigningKey::ec("k1");
    lab.assert_refused(&strange.sign(&valid), "signature", "another key under the same name").await;
    let unknown = SigningKey::ec("k9");
    lab.assert_refused(&unknown.sign(&valid), "does not publish", "a key nobody published").await;
    let crossed = other_key.sign(&valid);
    lab.assert_refused(&crossed, "does not publish", "another issuer's key").await;
    let crossed = SigningKey { kid: "k1".to_owned(), ..other_key.clone() }.sign(&valid);
    lab.assert_refused(&crossed, "signature", "another issuer's key under this one's name").await;
    let narrow = rsa.sign(&other.claims("alice", json!({})));
    lab.assert_refused(&narrow, "algorithm is not allowed", "an algorithm that this issuer may not use")
        .await;
    let crossed = SigningKey { kid: "k1".to_owned(), ..rsa.clone() };
    lab.assert_refused(&crossed.sign(&valid), "does not publish", "a key of another type under this name")
        .await;

    let thief = Issuer::start(IssuerBehaviour::Keys(vec![strange.public_jwk()])).await;
    let jwk = serde_json::from_value(strange.public_jwk()).expect("a key");
    let carried = Header { jwk: Some(jwk), ..strange.header() };
    lab.assert_refused(&strange.sign_as(&carried, &valid), "signature", "a key inside the token").await;
    let pointed =
        Header { jku: Some(format!("{}/keys", thief.url)), x5u: Some(thief.url.clone()), ..strange.header() };
    lab.assert_refused(&strange.sign_as(&pointed, &valid), "signature", "keys elsewhere").await;
    assert_eq!(thief.requested_paths(), Vec::<String>::new(), "a token made the controller ask somewhere");
    let demanding = Header { crit: Some(vec!["b64".to_owned()]), ..key.header() };
    lab.assert_refused(&key.sign_as(&demanding, &valid), "crit", "a header that has to be understood").await;

    let token = key.sign(&valid);
    let (head, signature) = token.rsplit_once('.').expect("three parts");
    let (header, _) = head.split_once('.').expect("three parts");
    let operator = encoded(&issuer.claims("operator", json!({})).to_string());
    lab.assert_refused(&format!("{header}.{operator}.{signature}"), "signature", "another payload").await;
    lab.assert_refused(&format!("{head}.{}", signature.replace(|_| true, "A")), "signature", "zeros").await;
    lab.assert_refused(&format!("{token}.x"), "", "four parts").await;
    lab.assert_refused(&"a".repeat(17_000), "longer than", "long").await;
    let own_name = json!({ "iss": "rempart", "aud": "rempart-api" });
    let borrowed = key.sign(&issuer.claims("operator", own_name));
    lab.assert_refused(&borrowed, "", "an issuer that says it is ours").await;
    lab.assert_accepted(&token, "and still").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn key_rotation_and_issuer_outages_are_handled() {
    let (first, second, third) = (SigningKey::ec("a"), SigningKey::ec("b"), SigningKey::rsa("c"));
    let rotating = Issuer::start(IssuerBehaviour::Keys(vec![first.public_jwk()])).await;
    let offline = Issuer::start(IssuerBehaviour::Keys(vec![first.public_jwk()])).await;
    let long_offline = Issuer::start(IssuerBehaviour::Keys(vec![first.public_jwk()])).await;
    let lab = fixture(&[
        issuer_entry(&rotating, "corp", "refresh-seconds = 3600"),
        issuer_entry(&offline, "away", "refresh-seconds = 1\nkeys-max-age-seconds = 3600"),
        issuer_entry(&long_offline, "away-for-long", "refresh-seconds = 1\nkeys-max-age-seconds = 3"),
    ])
    .await;
    check_rotation(&lab, &rotating, &first, &second, &third).await;
    check_outage(&lab, &offline, &first, &second).await;
    check_long_outage(&lab, &long_offline, &first).await;
}

async fn check_rotation(
    lab: &Fixture,
    issuer: &Issuer,
    first: &SigningKey,
    second: &SigningKey,
    third: &SigningKey,
) {
    let claims = issuer.claims("alice", json!({}));
    let (old, new) = (first.sign(&claims), second.sign(&claims));
    lab.assert_accepted(&old, "the first key").await;
    lab.assert_refused(&new, "", "a key that is not published yet").await;
    issuer.set_behaviour(IssuerBehaviour::Keys(vec![first.public_jwk(), second.public_jwk()]));
    // No refresh is due for an hour, so the token itself must trigger one.
    lab.until_status(&new, 200, "the new key to be known").await;
    lab.assert_accepted(&old, "both hold while both are published").await;

    // After the first key is withdrawn, the next refresh evicts the cached tokens that it verified.
    issuer.set_behaviour(IssuerBehaviour::Keys(vec![second.public_jwk(), third.public_jwk()]));
    lab.until_status(&third.sign(&claims), 200, "the third key to be known").await;
    lab.assert_refused(&old, "does not publish", "remembered, but its key was withdrawn").await;
    lab.assert_accepted(&new, "the second key").await;

    let fetches = issuer.fetches();
    let start = std::time::Instant::now();
    let flood: Vec<_> = (0..200)
        .map(|number| SigningKey { kid: format!("x{number}"), ..first.clone() }.sign(&claims))
        .collect();
    for tokens in flood.chunks(50) {
        let requests =
            tokens.iter().map(|token| lab.assert_refused(token, "does not publish", "unknown key"));
        for request in requests {
            request.await;
        }
    }
    let most = 1 + usize::try_from(start.elapsed().as_secs() / 5).unwrap_or(usize::MAX);
    let more = issuer.fetches() - fetches;
    assert!(more <= most, "{more} fetches in {:?}", start.elapsed());
}

/// Known keys stay in use while the issuer is unreachable.
async fn check_outage(lab: &Fixture, issuer: &Issuer, known: &SigningKey, unknown: &SigningKey) {
    // This issuer's subjects have no permissions here, so 403 means that the token was accepted.
    let claims = issuer.claims("carol", json!({}));
    let remembered = known.sign(&claims);
    lab.until_status(&remembered, 403, "the issuer to be known").await;
    issuer.set_behaviour(IssuerBehaviour::Disconnect);
    lab.until_log("failed to fetch the issuer's keys; cached keys remain in use").await;
    assert_eq!(lab.list_workspaces(&remembered).await.0, 403, "remembered");
    let fresh = known.sign(&issuer.claims("dave", json!({})));
    assert_eq!(lab.list_workspaces(&fresh).await.0, 403, "never seen, but signed with a known key");
    lab.assert_refused(&unknown.sign(&claims), "does not publish", "an unknown key, and nobody to ask").await;
}

/// Keys that cannot be refreshed for too long expire, as do the tokens verified with them.
async fn check_long_outage(lab: &Fixture, issuer: &Issuer, known: &SigningKey) {
    let remembered = known.sign(&issuer.claims("carol", json!({})));
    lab.until_status(&remembered, 403, "the issuer to be known").await;
    issuer.set_behaviour(IssuerBehaviour::Disconnect);
    lab.until_status(&remembered, 401, "the keys to be too old").await;
    let fresh = known.sign(&issuer.claims("dave", json!({})));
    lab.assert_refused(&fresh, "currently unavailable", "keys too old").await;
    lab.until_log("no cached key is still valid").await;
    issuer.set_behaviour(IssuerBehaviour::Keys(vec![known.public_jwk()]));
    lab.until_status(&remembered, 403, "the issuer to be back").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn issuer_cannot_redirect_the_controller() {
    let key = SigningKey::ec("k");
    let key_server = Issuer::start(IssuerBehaviour::Keys(vec![key.public_jwk()])).await;
    let keys = format!("{}/keys", key_server.url);
    let redirecting = Issuer::start(IssuerBehaviour::Redirect(keys.clone())).await;
    let pointing = Issuer::start(IssuerBehaviour::KeysAt(keys.clone())).await;
    let impostor = Issuer::start(IssuerBehaviour::Impostor).await;
    let flooding = Issuer::start(IssuerBehaviour::Flood).await;
    let absent = Issuer::start(IssuerBehaviour::Disconnect).await;
    let named = Issuer::start(IssuerBehaviour::Disconnect).await;
    let lab = fixture(&[
        issuer_entry(&redirecting, "corp", ""),
        issuer_entry(&pointing, "pointing", ""),
        issuer_entry(&impostor, "impostor", ""),
        issuer_entry(&flooding, "flooding", ""),
        issuer_entry(&absent, "absent", ""),
    ])
    .await;
    for expected in
        ["redirects are not followed", "not on the issuer's host", "must match exactly", "larger than"]
    {
        lab.until_log(expected).await;
    }
    for issuer in [&redirecting, &pointing, &impostor, &flooding, &absent] {
        let token = key.sign(&issuer.claims("alice", json!({})));
        lab.assert_refused(&token, "currently unavailable", &issuer.url).await;
    }
    assert_eq!(key_server.requested_paths(), Vec::<String>::new());
    assert_eq!(impostor.fetches() + flooding.fetches() + pointing.fetches() + redirecting.fetches(), 0);
    let own = lab.cluster.layout.token("alice").expect("a token");
    assert_eq!(lab.list_workspaces(&own).await.0, 403, "our own issuer needs none of them");
    drop(lab);

    // A configured `jwks-url` is fetched without contacting the issuer.
    let lab = self::fixture(&[issuer_entry(&named, "corp", &format!("jwks-url = {keys:?}"))]).await;
    let token = key.sign(&named.claims("alice", json!({})));
    lab.until_status(&token, 200, "the keys").await;
    assert!(
        named.requested_paths().is_empty() && key_server.requested_paths().iter().all(|path| path == "/keys")
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn keys_are_fetched_only_with_a_certificate_from_the_trusted_ca() {
    let key = SigningKey::ec("k");
    let (trusted, authority) = Issuer::start_tls(IssuerBehaviour::Keys(vec![key.public_jwk()])).await;
    let (untrusted, _) = Issuer::start_tls(IssuerBehaviour::Keys(vec![key.public_jwk()])).await;
    let (unnamed, _) = Issuer::start_tls(IssuerBehaviour::Keys(vec![key.public_jwk()])).await;
    let dir = tempfile::tempdir().expect("a directory");
    let file = dir.path().join("ca.pem");
    std::fs::write(&file, authority).expect("written");
    let of_it = format!("ca-file = {:?}", file.to_str().expect("UTF-8"));
    let lab = fixture(&[
        issuer_entry(&trusted, "corp", &of_it),
        issuer_entry(&untrusted, "stranger", &of_it),
        // This issuer is checked against the system's CAs, none of which signed its certificate.
        issuer_entry(&unnamed, "unnamed", ""),
    ])
    .await;
    lab.until_status(&key.sign(&trusted.claims("alice", json!({}))), 200, "the keys").await;
    for issuer in [&untrusted, &unnamed] {
        let token = key.sign(&issuer.claims("alice", json!({})));
        lab.assert_refused(&token, "currently unavailable", &issuer.url).await;
        assert_eq!(issuer.requested_paths(), Vec::<String>::new());
    }
    lab.until_log("invalid peer certificate").await;
}
