//! Tests tokens in the formats of Keycloak, Zitadel and Entra ID, with the settings from docs/operating/oidc.md.

use rempart_api::{Kind, Urn};
use serde_json::json;

use crate::oidc::issuer::{Issuer, IssuerBehaviour, SigningKey};
use crate::oidc::{fixture, issuer_entry};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn common_token_formats_are_accepted_and_errors_name_the_setting() {
    let key = SigningKey::rsa("k");
    let start = || Issuer::start(IssuerBehaviour::Keys(vec![key.public_jwk()]));
    let (keycloak, entra, mail) = (start().await, start().await, start().await);
    let of_realm = issuer_entry(&keycloak, "corp", "client-id = \"rempart-cli\"")
        .replace("\"rempart\"\n", "\"account\"\n");
    let lab = fixture(&[
        of_realm,
        issuer_entry(&entra, "entra", "subject-claim = \"oid\""),
        issuer_entry(&mail, "mail", "subject-claim = \"email\""),
    ])
    .await;
    // Subjects of "entra" have no permissions in the tenant, so 403 means that the token was accepted.
    lab.until_status(&key.sign(&entra.claims("x", json!({ "oid": "o1" }))), 403, "the keys").await;

    let of_client =
        |client: &str| key.sign(&keycloak.claims("alice", json!({ "aud": "account", "azp": client })));
    lab.until_status(&of_client("rempart-cli"), 200, "the keys").await;
    lab.assert_refused(&of_client("shop"), "client-id", "a token of another client of the realm").await;
    let other = key.sign(&keycloak.claims("alice", json!({ "aud": ["master-realm"], "azp": "rempart-cli" })));
    lab.assert_refused(
        &other,
        "its aud is [\"master-realm\"], but the issuer's audience setting",
        "another audience",
    )
    .await;

    lab.assert_refused("VfS1lPyzI2dBvLcVGM_xWfrFEbWb0Cl", "token type to JWT", "an opaque token").await;
    let without_oid = key.sign(&entra.claims("x", json!({})));
    lab.assert_refused(&without_oid, "\"oid\" (subject-claim) is missing", "no such claim").await;
    let unverified = key.sign(&mail.claims("x", json!({ "email": "alice@example.org" })));
    lab.assert_refused(&unverified, "set subject-claim", "an address that nobody verified").await;

    // The maximum subject length in OpenID Connect.
    let long = "s".repeat(255);
    let operator = lab.cluster.client(1, "operator").expect("a client");
    let tenant = json!({ "spec": { "owners": [format!("corp:{long}")] } });
    operator.put(&Urn::global(Kind::Tenant, "acme"), &tenant).await.expect("a tenant");
    let token = key.sign(&keycloak.claims(&long, json!({ "aud": "account", "azp": "rempart-cli" })));
    lab.assert_accepted(&token, "a subject of 255 characters").await;
}
