//! A passkey in software. Unlike Chromium's virtual authenticators, it can change its flags, counter and client data.

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_ASN1_SIGNING, EcdsaKeyPair, KeyPair as _};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use rempart_tests::{Browser, BrowserResponse};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

pub(super) const PRESENT: u8 = 0b1;
pub(super) const VERIFIED: u8 = 0b101;
pub(super) const SYNCHRONISED: u8 = 0b1_1101;
const HAS_KEY: u8 = 0b100_0000;

pub(super) struct Authenticator {
    pub(super) flags: u8,
    pub(super) counter: u32,
    pub(super) client: Value,
    key: EcdsaKeyPair,
    id: uuid::Uuid,
    user: Value,
}

impl Authenticator {
    pub(super) fn new(origin: &str, flags: u8) -> Authenticator {
        let key = EcdsaKeyPair::generate(&ECDSA_P256_SHA256_ASN1_SIGNING).expect("a key");
        Authenticator {
            flags,
            counter: 7,
            client: json!({ "origin": origin }),
            key,
            id: uuid::Uuid::now_v7(),
            user: Value::Null,
        }
    }

    pub(super) fn id(&self) -> String {
        BASE64.encode(self.id)
    }

    fn data(&self, flags: u8) -> Vec<u8> {
        [&Sha256::digest("localhost")[..], &[flags], &self.counter.to_be_bytes()].concat()
    }

    fn client_data(&self, kind: &str, ceremony: &Value) -> String {
        assert!(ceremony["token"].is_string(), "{ceremony}");
        let mut client = self.client.clone();
        (client["type"], client["challenge"]) = (json!(kind), ceremony["options"]["challenge"].clone());
        client.to_string()
    }

    fn answer(&self, ceremony: &Value, response: &Value) -> Value {
        let credential = json!({ "id": self.id(), "rawId": self.id(), "type": "public-key", "response": response, "extensions": {} });
        json!({ "token": ceremony["token"], "credential": credential })
    }

    /// Finishes a registration.
    pub(super) async fn register(&mut self, browser: &mut Browser, ceremony: &Value) -> BrowserResponse {
        self.user = ceremony["options"]["user"]["id"].clone();
        let (x, y) = self.key.public_key().as_ref()[1..].split_at(32);
        // Both are CBOR maps: a COSE key for ES256, and an attestation of the format "none".
        let key = [b"\xa5\x01\x02\x03\x26\x20\x01\x21\x58\x20", x, b"\x22\x58\x20", y].concat();
        let data =
            [&self.data(self.flags | HAS_KEY)[..], &[0; 16], &[0, 16], self.id.as_bytes(), &key].concat();
        let length = [u8::try_from(data.len()).expect("it is short")];
        let attestation =
            [&b"\xa3\x63fmt\x64none\x67attStmt\xa0\x68authData\x58"[..], &length, &data].concat();
        let client = BASE64.encode(self.client_data("webauthn.create", ceremony));
        let response = json!({ "clientDataJSON": client, "attestationObject": BASE64.encode(attestation) });
        browser.post("/session/passkeys", &self.answer(ceremony, &response)).await
    }

    fn sign(&self, ceremony: &Value, user: &Value) -> Value {
        let (client, data) = (self.client_data("webauthn.get", ceremony), self.data(self.flags));
        let signature = self
            .key
            .sign(&SystemRandom::new(), &[&data, &Sha256::digest(&client)[..]].concat())
            .expect("a signature");
        let [client, data, signature] =
            [client.as_bytes(), &data, signature.as_ref()].map(|bytes| BASE64.encode(bytes));
        self.answer(ceremony, &json!({ "clientDataJSON": client, "authenticatorData": data, "signature": signature, "userHandle": user }))
    }

    pub(super) async fn sign_in(&self, browser: &mut Browser) -> BrowserResponse {
        let ceremony = browser.post("/session/ceremonies", &json!({ "purpose": "sign-in" })).await.body;
        browser.post("/session/passkeys", &self.sign(&ceremony, &self.user)).await
    }

    /// Adds a confirmation to a request. Like some security keys, it does not name the account there.
    pub(super) async fn confirm(&self, browser: &mut Browser, mut request: Value) -> Value {
        request["confirmation"] =
            self.sign(&browser.post("/session/confirmations", &json!({})).await.body, &Value::Null);
        request
    }
}
