//! Updates that keep the Rempart settings which they omit.
//!
//! A plain PUT replaces all but the [safeguards](crate::safeguards). With [`KEEP_OMITTED`] in its body, each *setting* that it omits
//! keeps its value, and `null` clears one. A setting is anything that SECA does not define:
//!
//! - an extension or annotation whose key begins with `rempart.`;
//! - an optional top-level field in the spec of one of Rempart's own kinds.
//!
//! Every safeguard counts as a setting too, even in one of SECA's kinds.
//!
//! The rule lists no settings, so it covers later ones. The server applies it; clients use it for previews.

use serde_json::{Map, Value};

use crate::{Kind, backup, fields, portability, safeguards, snapshot};

/// Member of a PUT's body: `true` keeps the omitted settings.
pub const KEEP_OMITTED: &str = "keepOmitted";

/// Response header of requests for resources, with the cluster version.
pub const CLUSTER_VERSION_HEADER: &str = "rempart-cluster-version";

/// The members of a body that hold settings.
pub const SECTIONS: [&str; 3] = ["annotations", "extensions", "spec"];

/// Fields of a backup schedule that express one choice. Giving one of them a value replaces them all.
const ALTERNATIVES: [&[&str]; 2] =
    [&["allInstances", "allVolumes", "instanceRefs", "blockStorageRefs"], &["target", "bucketRef"]];

/// Returns whether an extension gives the source or identity with which a resource was created. Backups and exports record those in
/// their own way, and copy every other extension, including later ones.
pub fn is_creation_only(extension: &str) -> bool {
    [snapshot::COPIED_FROM, backup::RESTORED_FROM, crate::tpm::TPM_STATE, crate::storage::DECRYPT]
        .contains(&extension)
        || portability::EXTENSIONS.contains(&extension)
}

fn is_setting(kind: Kind, section: &str, key: &str) -> bool {
    if section != "spec" {
        return key.starts_with("rempart.");
    }
    if safeguards::is_field(kind, key) {
        return true;
    }
    let required = fields::inlined_schema(kind).and_then(|schema| schema["required"].as_array());
    // Omitting the keys of a service account or an endpoint revokes them, and a revocation must never be ignored.
    // Endpoints and certificates have their own rules for keeping a private key.
    kind.info().provider.name().starts_with("rempart.")
        && !matches!(
            (kind, key),
            (Kind::ServiceAccount, "keys")
                | (Kind::ModelEndpoint, "apiKeys" | "privateKey")
                | (Kind::Certificate, "privateKey")
        )
        && !required.is_some_and(|required| required.iter().any(|field| field == key))
}

/// Returns the settings in a body or resource, each with its section and key.
fn settings(kind: Kind, resource: &Value) -> impl Iterator<Item = (&'static str, &str, &Value)> {
    let entries = SECTIONS.into_iter().flat_map(|section| {
        resource[section]
            .as_object()
            .into_iter()
            .flatten()
            .map(move |(key, value)| (section, key.as_str(), value))
    });
    entries.filter(move |(section, key, _)| is_setting(kind, section, key))
}

fn alternatives(kind: Kind, key: &str) -> &'static [&'static str] {
    ALTERNATIVES
        .into_iter()
        .find(|group| kind == Kind::BackupSchedule && group.contains(&key))
        .unwrap_or_default()
}

/// Adds a member that `body` lacks. A malformed section is left for the server to refuse.
pub(crate) fn add(body: &mut Value, section: &str, key: &str, value: &Value) {
    let Some(members) = body.as_object_mut().map(|body| body.entry(section).or_insert(Value::Null)) else {
        return;
    };
    if members.is_null() {
        *members = Map::new().into();
    }
    if let Some(members) = members.as_object_mut() {
        members.entry(key).or_insert_with(|| value.clone());
    }
}

/// Returns the body of a PUT that keeps the settings which `update` omits, and clears those that are null.
pub fn keeping_omitted(update: &Value) -> Value {
    let mut body = update.clone();
    if let Some(members) = body.as_object_mut() {
        members.insert(KEEP_OMITTED.to_owned(), true.into());
    }
    body
}

/// Returns the body of the plain PUT that has the effect of `update` on the resource `existing`, which is null if there is none.
pub fn merge(kind: Kind, existing: &Value, update: &Value) -> Value {
    let mut body = update.clone();
    let removes_bmc = kind == Kind::Host && update["spec"].get("bmcUrl").is_some_and(Value::is_null);
    for (section, key, value) in settings(kind, existing) {
        if !(is_superseded(kind, key, &update["spec"]) || removes_bmc && key.starts_with("bmc")) {
            add(&mut body, section, key, value);
        }
    }
    for (section, key, _) in settings(kind, update).filter(|(.., value)| value.is_null()) {
        body[section].as_object_mut().and_then(|members| members.remove(key));
    }
    body
}

/// Returns the spec fields and extensions that `update` omits and keeps, as `spec.suspended`. Annotations are left out, because
/// they are notes of Rempart's own programs, and so are the extensions that record a resource's origin.
pub fn kept(kind: Kind, existing: &Value, update: &Value) -> Vec<String> {
    let merged = merge(kind, existing, update);
    let omitted = settings(kind, &merged).filter(|(section, key, _)| update[*section].get(*key).is_none());
    let shown = omitted.filter(|(section, key, _)| *section != "annotations" && !is_creation_only(key));
    shown.map(|(section, key, _)| format!("{section}.{key}")).collect()
}

/// Returns whether `spec` chooses an alternative to the field `key`.
pub(crate) fn is_superseded(kind: Kind, key: &str, spec: &Value) -> bool {
    alternatives(kind, key).iter().any(|other| is_chosen(&spec[*other]))
}

/// Returns whether a field selects something. `false` and an empty list only clear that field.
fn is_chosen(value: &Value) -> bool {
    !(value.is_null() || *value == false || value.as_array().is_some_and(Vec::is_empty))
}

/// Makes `update` clear the settings that it lacks and that `before` has, for a caller who derived it from `before`.
pub fn clear_removed(kind: Kind, before: &Value, update: &mut Value) {
    settings(kind, before).for_each(|(section, key, _)| add(update, section, key, &Value::Null));
}

/// Omits the settings that have not changed since `before`, so that `update` undoes no change that was made in the meantime.
pub fn omit_unchanged(kind: Kind, before: &Value, update: &mut Value) {
    let wanted = update.clone();
    for (section, key, _) in settings(kind, before) {
        if alternatives(kind, key)
            .iter()
            .chain([&key])
            .all(|key| wanted[section][*key] == before[section][*key])
        {
            update[section].as_object_mut().and_then(|members| members.remove(key));
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_rempart_settings_are_kept() {
        let notes = json!({"rempart.later": "x", "rempart.cleared": "x", "own": "x"});
        let existing =
            json!({"labels": notes, "annotations": notes, "extensions": notes, "spec": {"sshKeys": ["k"]}});
        let update = json!({"extensions": {"rempart.cleared": null}, "annotations": {"rempart.cleared": "y"}, "spec": {}});
        let expected = json!({"extensions": {"rempart.later": "x"}, "annotations": {"rempart.cleared": "y", "rempart.later": "x"}, "spec": {}});
        assert_eq!(merge(Kind::Instance, &existing, &update), expected);
    }

    #[test]
    fn sources_are_omitted_only_if_none_has_changed() {
        let before =
            json!({"spec": {"instanceRefs": ["a"], "blockStorageRefs": ["b"], "target": "main", "keep": 2}});
        let mut update = before.clone();
        update["spec"]["instanceRefs"] = json!(["c"]);
        omit_unchanged(Kind::BackupSchedule, &before, &mut update);
        assert_eq!(update, json!({"spec": {"instanceRefs": ["c"], "blockStorageRefs": ["b"]}}));
    }

    #[test]
    fn related_fields_change_together() {
        let schedule = json!({"instanceRefs": ["a"], "keep": 9});
        let host = json!({"zone": "a", "cordoned": true, "bmcUrl": "u", "bmcUsername": "n"});
        for (kind, existing, update, expected) in [
            (
                Kind::BackupSchedule,
                &schedule,
                json!({"allInstances": true}),
                json!({"allInstances": true, "keep": 9}),
            ),
            (
                Kind::BackupSchedule,
                &schedule,
                json!({"allInstances": false, "keep": null}),
                json!({"allInstances": false, "instanceRefs": ["a"]}),
            ),
            (Kind::Host, &host, json!({"zone": "a"}), host.clone()),
            (Kind::Host, &host, json!({"bmcUrl": null}), json!({"cordoned": true})),
            (Kind::Host, &host, json!("malformed"), json!("malformed")),
            (Kind::ServiceAccount, &json!({"keys": ["k"]}), json!({}), json!({})),
        ] {
            assert_eq!(
                merge(kind, &json!({"spec": existing}), &json!({"spec": update}))["spec"],
                expected,
                "{update}"
            );
        }
    }
}
