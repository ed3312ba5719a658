//! Decides from a token's claims whether its identity provider has checked a second factor.

use serde_json::{Map, Value};

use crate::auth::Proof;

/// The methods of RFC 8176 by factor: something that the user knows, has, and is.
const METHODS_BY_FACTOR: [&[&str]; 3] =
    [&["pwd", "pin"], &["otp", "hwk", "swk", "sc", "sms", "tel"], &["fpt", "face", "iris", "retina", "vbm"]];

/// Returns the proof of a verified token. `strong_levels` are the values of `acr` that the operator has declared multi-factor.
pub(super) fn proof_of(claims: &Map<String, Value>, strong_levels: &[String]) -> Proof {
    let methods = claims.get("amr").and_then(Value::as_array).into_iter().flatten();
    let methods: Vec<&str> = methods.filter_map(Value::as_str).collect();
    let factors =
        METHODS_BY_FACTOR.iter().filter(|factor| factor.iter().any(|method| methods.contains(method)));
    let level = claims.get("acr").and_then(Value::as_str);
    let has_second_factor = methods.contains(&"mfa")
        || factors.count() > 1
        || strong_levels.iter().any(|strong| Some(strong.as_str()) == level);
    Proof::Provider { has_second_factor, signed_in_unix_s: None }
}

#[test]
fn second_factor_needs_an_attestation_or_two_kinds_of_method() {
    use serde_json::json;

    for (claims, has_second_factor) in [
        (json!({}), false),
        (json!({ "amr": ["pwd"], "acr": "1" }), false),
        (json!({ "amr": ["otp"] }), false),
        (json!({ "amr": ["otp", "sms", "user"] }), false),
        (json!({ "amr": ["pwd", "pwd", "pin"] }), false),
        (json!({ "amr": "no mfa", "acr": ["gold"] }), false),
        (json!({ "amr": ["pwd", "mfa"] }), true),
        (json!({ "amr": ["pwd", "otp"] }), true),
        (json!({ "amr": ["hwk", "fpt"] }), true),
        (json!({ "amr": [], "acr": "gold" }), true),
    ] {
        let proof = proof_of(claims.as_object().unwrap(), &["gold".to_owned()]);
        assert_eq!(proof, Proof::Provider { has_second_factor, signed_in_unix_s: None }, "{claims}");
    }
}
