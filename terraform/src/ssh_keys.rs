//! Stored SSH keys that an instance selects by name. The API's instance has only public keys, so the provider copies them.
//!
//! ```text
//!   ssh_keys          ["ssh-ed25519 AAAA"]   ─┐
//!   ssh_key_names     ["bob"]                 ├─>  spec.sshKeys: ["ssh-ed25519 AAAA", "ssh-ed25519 BBBB"]
//!   copied_ssh_keys   ["ssh-ed25519 BBBB"]   ─┘
//! ```
//!
//! Invariant: names are resolved only when the instance is created or the names change. As after a launch, replacing or deleting a
//! stored key changes no instance.

use rempart_api::client::Client;
use rempart_api::ssh_key::SshKeySpec;
use rempart_api::{Kind, Urn};
use serde_json::Value as Json;

use crate::diagnostics::{at, error, full_name, warning};
use crate::plan::Plan;
use crate::protocol::Diagnostic;
use crate::replacement::Replacements;
use crate::schema::{Attribute, Presence, Type};
use crate::value::{Object, Value};

/// The attribute with the names.
pub const NAMES: &str = "ssh_key_names";

/// The attribute with the public keys of [`NAMES`], in the same order.
pub const COPIED: &str = "copied_ssh_keys";

/// Returns both attributes.
pub fn attributes() -> [Attribute; 2] {
    let texts = || Type::List(Box::new(Type::Text));
    let names = "Names of the tenant's stored SSH keys, in addition to `ssh_keys`. The keys are copied when the instance is \
        created and when this list changes.";
    [
        Attribute::provider_only(NAMES, texts(), Presence::Optional, names),
        Attribute::provider_only(COPIED, texts(), Presence::Computed, "The public keys of `ssh_key_names`."),
    ]
}

fn list<'a>(attributes: &'a Object, name: &str) -> &'a [Value] {
    match attributes.get(name) {
        Some(Value::List(items)) => items,
        _ => &[],
    }
}

/// Returns whether the planned names may differ from the prior ones.
pub fn names_change(prior: &Object, planned: &Object) -> bool {
    planned.get(NAMES) == Some(&Value::Unknown) || list(prior, NAMES) != list(planned, NAMES)
}

/// Plans the copied keys. New ones are unknown, because the same apply may create the stored keys.
pub fn plan(prior: Option<&Object>, planned: &mut Object) {
    let Some(names) = planned.get(NAMES) else { return };
    if prior.is_none_or(|prior| names_change(prior, planned)) {
        let copied = if names.is_empty() { Value::Null } else { Value::Unknown };
        planned.insert(COPIED.to_owned(), copied);
    }
}

/// Warns of names that the apply will resolve, and that neither exist nor are planned.
pub async fn warn_of_missing(client: &Client, replacements: &Replacements, plan: &Plan) -> Vec<Diagnostic> {
    let is_resolved = plan.state.get(COPIED) == Some(&Value::Unknown) || !plan.replacing.is_empty();
    let Some(tenant) = plan.state.get("tenant").and_then(Value::text).filter(|_| is_resolved) else {
        return Vec::new();
    };
    let mut warnings = Vec::new();
    for name in list(&plan.state, NAMES).iter().filter_map(Value::text) {
        let key = Urn::in_tenant(Kind::SshKey, tenant, name);
        if !replacements.is_planned(&key)
            && client.get(&key).await.is_err_and(|failure| failure.status() == Some(404))
        {
            let detail = "The apply will fail without it. If this configuration creates the key, refer to the name attribute of \
                its rempart_ssh_key.";
            warnings.push(at(NAMES, warning(format!("{} does not exist", full_name(&key)), detail)));
        }
    }
    warnings
}

/// Returns `planned` with the copied keys, fetching them if they are unknown.
///
/// # Errors
/// When a stored key cannot be read.
pub async fn resolve(client: &Client, instance: &Urn, planned: &Object) -> Result<Object, Vec<Diagnostic>> {
    let mut resolved = planned.clone();
    if planned.get(COPIED) == Some(&Value::Unknown) {
        let mut copied = Vec::new();
        for name in list(planned, NAMES) {
            let key = Urn::in_tenant(Kind::SshKey, instance.tenant(), name.text().unwrap_or_default());
            let unreadable = |why: String| {
                let detail = format!("{why}\n\nTo list the stored keys: rempart list ssh-keys");
                vec![at(NAMES, error(format!("Cannot read {}", full_name(&key)), detail))]
            };
            let view = client.get(&key).await.map_err(|failure| unreadable(failure.to_string()))?;
            let spec: SshKeySpec =
                serde_json::from_value(view.spec).map_err(|why| unreadable(why.to_string()))?;
            copied.push(Value::from(spec.line()));
        }
        resolved.insert(COPIED.to_owned(), Value::List(copied));
    }
    Ok(resolved)
}

/// Appends the copied keys to those in a PUT body.
pub fn add_to(planned: &Object, body: &mut Json) {
    if !list(planned, COPIED).is_empty() {
        let all = list(planned, "ssh_keys").iter().chain(list(planned, COPIED));
        body["spec"]["sshKeys"] = all.filter_map(Value::text).collect();
    }
}

/// Removes the copied keys of `known` from the `ssh_keys` that the server returned. If the instance has lost a key, its name is dropped
/// too, so that the next plan restores it.
pub fn separate(known: &Object, found: &mut Object) {
    if list(known, COPIED).is_empty() {
        return;
    }
    let mut keys = list(found, "ssh_keys").to_vec();
    let (mut names, mut copied) = (Vec::new(), Vec::new());
    for (name, key) in list(known, NAMES).iter().zip(list(known, COPIED)) {
        if let Some(index) = keys.iter().rposition(|one| one == key) {
            names.push(name.clone());
            copied.push(keys.remove(index));
        }
    }
    for (name, items) in [("ssh_keys", keys), (NAMES, names), (COPIED, copied)] {
        found.insert(name.to_owned(), Value::List(items));
    }
}

#[test]
fn copied_keys_are_separated_from_configured_ones() {
    use serde_json::json;

    let object = |json: Json| Value::from(json).object().expect("an object");
    let state = |keys: &[&str], names: &[&str], copied: &[&str]| {
        object(json!({ "ssh_keys": keys, NAMES: names, COPIED: copied }))
    };
    let known = state(&["b", "x"], &["alice", "bob"], &["a", "b"]);
    let read = |keys: Json| {
        let mut found = object(json!({ "ssh_keys": keys }));
        separate(&known, &mut found);
        found
    };
    let mut body = json!({ "spec": {} });
    add_to(&known, &mut body);
    assert_eq!(read(body["spec"]["sshKeys"].take()), known);
    assert_eq!(read(json!(["a", "other"])), state(&["other"], &["alice"], &["a"]));
    assert_eq!(read(Json::Null), state(&[], &[], &[]));
}
