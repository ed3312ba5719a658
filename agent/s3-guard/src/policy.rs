//! Refuses a bucket policy that the gateway would accept, but evaluate differently from S3.
//!
//! To the gateway, a condition on a key that a request lacks is false, even a negated one. A statement that denies access to all but
//! one referrer would thus admit every request without a referrer, and one on an unknown key would deny nothing.

use serde_json::Value;

use crate::calls::{Names, is_listed};
use crate::error::{Result, S3Error};

/// The keys that the gateway sets. Unlike S3, it distinguishes their case.
const KEYS: Names = &[
    "aws:Referer",
    "aws:SecureTransport",
    "aws:SourceIp",
    "aws:UserAgent",
    "s3:ExistingObjectTag/*",
    "s3:delimiter",
    "s3:max-keys",
    "s3:prefix",
];

/// The members of a statement that the gateway evaluates correctly.
const MEMBERS: Names = &["Action", "Condition", "Effect", "Principal", "Resource", "Sid"];

pub(crate) fn check(policy: &[u8]) -> Result<()> {
    let malformed =
        |error| S3Error::invalid("MalformedPolicy", format!("The policy is not valid JSON: {error}."));
    let policy: Value = serde_json::from_slice(policy).map_err(malformed)?;
    if policy.to_string().contains("${") {
        return Err(S3Error::unsupported("variables in a policy"));
    }
    for statement in one_or_many(&policy["Statement"]) {
        let mut members = statement.as_object().into_iter().flat_map(|members| members.keys());
        if let Some(member) = members.find(|member| !is_listed(MEMBERS, member)) {
            return Err(S3Error::unsupported(&format!("{member} in a policy")));
        }
        // The gateway lets an upload set these without their permissions.
        let names = |action: &str| one_or_many(&statement["Action"]).iter().any(|one| one == action);
        if statement["Effect"] == "Deny"
            && !names("s3:PutObject")
            && (names("s3:PutObjectAcl") || names("s3:PutObjectTagging"))
        {
            return Err(S3Error::unsupported(
                "denying the ACLs or tags of objects without denying s3:PutObject",
            ));
        }
        for (operator, keys) in statement["Condition"].as_object().into_iter().flatten() {
            for (key, values) in keys.as_object().into_iter().flatten() {
                check_condition(operator, key, one_or_many(values))?;
            }
        }
    }
    Ok(())
}

fn check_condition(operator: &str, key: &str, values: &[Value]) -> Result<()> {
    let is_negated = operator.contains("Not") && !operator.starts_with("NotIpAddress");
    let problem = if !is_listed(KEYS, key) {
        format!("the condition key {key}")
    } else if operator == "Null" || operator.starts_with("For") {
        format!("the operator {operator}")
    } else if values.iter().any(|value| value == "::/0") {
        "the range ::/0, in which the gateway includes IPv4".to_owned()
    } else if is_negated && !operator.ends_with("IfExists") {
        format!("the operator {operator}; write {operator}IfExists, which means the same")
    } else if is_negated && values.len() > 1 {
        // The gateway finds such a condition true if any one of the values differs.
        format!("several values for {operator}")
    } else {
        return Ok(());
    };
    Err(S3Error::unsupported(&problem))
}

fn one_or_many(value: &Value) -> &[Value] {
    value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice)
}
