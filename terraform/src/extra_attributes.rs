//! Provider-only attributes that the API's specs lack: an instance's power state, write-only secrets, and an image's source file.
//!
//! ```text
//!   user_data = ...                              in the state, and compared with the server's value
//!   user_data_wo = ..., user_data_wo_version     in no plan and no state; sent on create, and when the version changes
//!   neither, after an import                     in the state, as imported; left unchanged
//! ```

use rempart_api::fields::{self, Secrecy};
use rempart_api::tpm::{NEW, TPM_STATE};
use rempart_api::{Kind, ResourceView};

use crate::diagnostics::{at, error};
use crate::kinds::Resource;
use crate::protocol::Diagnostic;
use crate::schema::{Attribute, Presence, Type};
use crate::value::{Object, Value};
use crate::{first_boot, protection, rescue, resize, ssh_keys};

/// Private state that marks an imported resource.
pub const IMPORTED: &[u8] = b"imported";

/// Private state that marks a resource whose secret is configured as write-only.
pub const WRITE_ONLY: &[u8] = b"untraced";

/// Adds the provider-only attributes to the spec of a kind.
pub fn add_to(kind: Kind, spec: &mut Vec<Attribute>) {
    let own = Attribute::provider_only;
    spec.retain(|one| kind != Kind::Host || !crate::hosts::is_bmc_field(&one.member));
    let secrets: Vec<String> =
        spec.iter().filter(|one| one.sensitive).map(|secret| secret.name.clone()).collect();
    for name in secrets {
        let description = format!(
            "Write-only variant of `{name}` that is never stored in a plan or state; requires Terraform 1.11. Sent when the \
             resource is created and when `{name}_wo_version` changes."
        );
        let untraced = own(&write_only_name(&name), Type::Text, Presence::Optional, &description);
        spec.push(Attribute { sensitive: true, write_only: true, ..untraced });
        let description = format!("Any number. Change it to send `{name}_wo` again.");
        spec.push(own(&version_name(&name), Type::Number, Presence::Optional, &description));
    }
    for secret in spec.iter_mut().filter(|one| one.sensitive && !one.write_only) {
        // Lets an imported secret keep its value.
        secret.presence = Presence::Defaulted;
    }
    match kind {
        Kind::Instance => {
            spec.push(own(
                "power_state",
                Type::Text,
                Presence::Defaulted,
                "`on` or `off`. Defaults to `on`.",
            ));
            spec.extend([first_boot::attribute(), rescue::attribute()]);
            spec.extend(ssh_keys::attributes());
            resize::make_sku_mutable(spec);
        }
        Kind::Host => {
            for zone in spec.iter_mut().filter(|one| one.name == "zone") {
                zone.presence = Presence::Defaulted;
                zone.description = "Zone of the host; optional once the host has joined.".to_owned();
            }
        }
        Kind::Image => {
            for volume in spec.iter_mut().filter(|one| one.name == "block_storage_ref") {
                volume.presence = Presence::Defaulted;
                volume.description = "Source volume, as an alternative to a file.".to_owned();
            }
            let description =
                "A qcow2, raw or ISO file to upload. `rempart image upload` supports other formats.";
            spec.push(own("source_file", Type::Text, Presence::Optional, description));
            let description = "SHA-256 of the source file.";
            spec.push(own("source_sha256", Type::Text, Presence::Computed, description).immutable());
            let description = "Workspace of the temporary volume `NAME-upload` during the upload. Defaults to the provider's \
                workspace.";
            spec.push(own("upload_workspace", Type::Text, Presence::Optional, description));
        }
        _ => {}
    }
    spec.extend(protection::attribute(kind));
}

/// Returns the value of an attribute that the configuration omits, given its prior value `before`.
pub fn omitted_value(attribute: &Attribute, before: &Value, config: &Object, is_new: bool) -> Value {
    match attribute.name.as_str() {
        "power_state" => Value::from("on"),
        "zone" if is_new => Value::Unknown,
        // A retention changes only if the configuration states it.
        "zone" | "keep" if !is_new => before.clone(),
        protection::ATTRIBUTE => protection::omitted_value(before, config, is_new),
        _ => attribute.default.clone(),
    }
}

/// Returns whether the attribute exists only in the configuration and cannot be read back.
pub fn is_config_only(attribute: &Attribute) -> bool {
    let name = attribute.name.as_str();
    attribute.write_only
        || name.ends_with("_wo_version")
        || [
            "source_file",
            "upload_workspace",
            "user_data_on_change",
            ssh_keys::NAMES,
            ssh_keys::COPIED,
            rescue::IMAGE,
        ]
        .contains(&name)
}

fn write_only_name(secret: &str) -> String {
    format!("{secret}_wo")
}

fn version_name(secret: &str) -> String {
    format!("{secret}_wo_version")
}

fn is_set(object: &Object, name: &str) -> bool {
    object.get(name).is_some_and(|value| *value != Value::Null)
}

/// Returns the secret attributes of a kind, without their write-only variants.
pub fn secrets(resource: &Resource) -> impl Iterator<Item = &Attribute> {
    resource.spec.iter().filter(|one| one.sensitive && !one.write_only)
}

/// Returns whether `view` may lack a secret that its resource has.
pub fn is_hidden(kind: Kind, secret: &Attribute, view: &ResourceView) -> bool {
    view.withholds(&secret.member)
        || fields::secrets(kind).any(|field| field == (&secret.member, Secrecy::WriteOnly))
}

/// Returns errors for conflicting attributes, and for features that this Terraform version lacks.
pub fn validate(resource: &Resource, config: &Object, can_leave_no_trace: bool) -> Vec<Diagnostic> {
    let mut faults = Vec::new();
    for name in secrets(resource).map(|one| &one.name) {
        let other = write_only_name(name);
        if is_set(config, &other) && is_set(config, name) {
            let detail = "Remove one of them.";
            faults.push(at(&other, error(format!("{name} and {other} are mutually exclusive"), detail)));
        }
        if is_set(config, &other) && !can_leave_no_trace {
            let detail = format!(
                "Write-only arguments require Terraform 1.11. With an older version, use {name}, which is stored in the \
                    state."
            );
            faults.push(at(
                &other,
                error("This Terraform version does not support write-only arguments", detail),
            ));
        }
    }
    // A generated configuration has the placeholder of a downloaded image beside its source.
    let is_placeholder = |name: &str| {
        config.get(name).and_then(Value::text) == Some(rempart_api::image::no_volume().resource.as_str())
    };
    let sources = ["source", "source_file", "block_storage_ref"]
        .into_iter()
        .filter(|name| is_set(config, name) && !is_placeholder(name));
    if resource.kind == Kind::Image && sources.count() != 1 {
        let detail = "Set one of source, source_file and block_storage_ref.";
        faults.push(at(
            "source_file",
            error("An image requires exactly one source: a file or a volume, or a URL", detail),
        ));
    }
    if let Some(Value::Object(extensions)) = config.get("extensions")
        && extensions.get(TPM_STATE).and_then(Value::text).is_some_and(|value| value != NEW)
    {
        let detail = "A TPM state is secret, and plans would show it. Import the volume with rempart import, and then into Terraform.";
        faults
            .push(at("extensions", error(format!("{TPM_STATE} can only be \"{NEW}\" in Terraform"), detail)));
    }
    if let (Kind::RoleAssignment, Some(Value::List(scopes))) = (resource.kind, config.get("scopes")) {
        let no_workspaces = Value::List(Vec::new());
        if scopes.iter().any(
            |scope| matches!(scope, Value::Object(scope) if scope.get("workspaces") == Some(&no_workspaces)),
        ) {
            let detail = "List at least one workspace. To grant the whole tenant, write the scope as {}.";
            faults.push(at(
                "scopes",
                error("An empty list of workspaces would grant the whole tenant", detail),
            ));
        }
    }
    faults.extend(first_boot::validate(config));
    faults.extend(protection::validate(config));
    faults
}

/// Preserves an imported secret that the configuration omits, and returns the new private state.
pub fn keep_imported(
    resource: &Resource,
    prior: Option<&Object>,
    private: &[u8],
    config: &mut Object,
) -> Vec<u8> {
    for name in secrets(resource).map(|one| &one.name) {
        if is_set(config, &write_only_name(name)) {
            return WRITE_ONLY.to_vec();
        }
        let before = prior.and_then(|prior| prior.get(name));
        if let (true, false, Some(before)) = (private == IMPORTED, is_set(config, name), before) {
            config.insert(name.clone(), before.clone());
            return IMPORTED.to_vec();
        }
    }
    Vec::new()
}

/// Adds write-only secrets to `spec`: the configured values, or the `stored` ones if the version is unchanged since `prior`.
pub fn add_untraced(
    resource: &Resource,
    config: &Object,
    prior: Option<&Object>,
    stored: &serde_json::Value,
    spec: &mut serde_json::Value,
) {
    for secret in secrets(resource) {
        let Some(Value::Text(text)) = config.get(&write_only_name(&secret.name)) else { continue };
        let version = version_name(&secret.name);
        let is_known =
            |prior: &Object| !is_set(prior, &secret.name) && prior.get(&version) == config.get(&version);
        let is_unchanged = prior.is_some_and(is_known);
        // The server never returns these secret keys, and always keeps an omitted one.
        if is_unchanged && matches!(resource.kind, Kind::BackupTarget | Kind::BackupBucket) {
            continue;
        }
        let stored = stored[&secret.member].as_str().filter(|_| is_unchanged);
        spec[&secret.member] = stored.unwrap_or(text).into();
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn object(json: serde_json::Value) -> Object {
        Value::from(json).object().unwrap()
    }

    #[test]
    fn write_only_secret_is_resent_when_its_version_changes() {
        let resource = Resource::by_type_name("rempart_instance").unwrap();
        let sent = |prior: serde_json::Value, config: serde_json::Value| {
            let (mut spec, prior) = (json!({}), object(prior));
            add_untraced(resource, &object(config), Some(&prior), &json!({ "userData": "old" }), &mut spec);
            spec["userData"].clone()
        };
        let config = json!({ "user_data_wo": "new", "user_data_wo_version": 1 });
        assert_eq!(sent(json!({ "user_data_wo_version": 1 }), config.clone()), "old");
        assert_eq!(sent(json!({ "user_data_wo_version": 2 }), config.clone()), "new");
        assert_eq!(sent(json!({ "user_data": "old", "user_data_wo_version": 1 }), config), "new");
        assert_eq!(sent(json!({ "user_data": "x" }), json!({ "user_data": "x" })), json!(null));
    }

    #[test]
    fn conflicting_attributes_are_reported_at_their_path() {
        let summaries = |type_name: &str, config: serde_json::Value, can: bool| {
            let faults = validate(Resource::by_type_name(type_name).unwrap(), &object(config), can);
            faults.into_iter().map(|fault| fault.summary).collect::<Vec<_>>().join("; ")
        };
        let both = json!({ "user_data": "a", "user_data_wo": "b" });
        assert!(summaries("rempart_instance", both, true).contains("mutually exclusive"));
        let only = json!({ "user_data_wo": "b" });
        assert_eq!(summaries("rempart_instance", only.clone(), true), "");
        assert!(
            summaries("rempart_instance", json!({ "user_data_on_change": "reboot" }), true)
                .contains("reboot")
        );
        assert!(summaries("rempart_instance", only, false).contains("does not support write-only"));
        assert!(summaries("rempart_image", json!({}), true).contains("a file or a volume"));
        assert_eq!(summaries("rempart_image", json!({ "source_file": "a" }), true), "");
    }

    #[test]
    fn imported_secret_is_kept_until_configured() {
        let resource = Resource::by_type_name("rempart_instance").unwrap();
        let prior = object(json!({ "user_data": "found" }));
        let kept = |private: &[u8], config: serde_json::Value| {
            let mut config = object(config);
            let private = keep_imported(resource, Some(&prior), private, &mut config);
            (private, config.remove("user_data").unwrap_or_default())
        };
        assert_eq!(kept(IMPORTED, json!({})), (IMPORTED.to_vec(), "found".into()));
        assert_eq!(kept(b"", json!({})), (Vec::new(), Value::Null));
        assert_eq!(kept(IMPORTED, json!({ "user_data": "said" })), (Vec::new(), "said".into()));
        assert_eq!(kept(IMPORTED, json!({ "user_data_wo": "x" })), (WRITE_ONLY.to_vec(), Value::Null));
    }
}
