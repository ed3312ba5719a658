//! Exports a workspace's resources in the format of `rempart apply`: without server-set fields, and with relative references that
//! work in any tenant and workspace.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use rempart_api::workflow::{NETWORK_OWNER_ANNOTATION, OWNER_ANNOTATION};
use rempart_api::{Kind, ResourceView, Scope, Urn, settings};
use serde_json::{Map, Value, json};

use super::manifest::Manifest;
use crate::commands::apply;
use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::kinds::{full_name, plural};
use crate::plumbing::output::yaml_text;
use crate::plumbing::session::Session;

/// Returns the resources of a workspace in creation order, except for the parts of managed services.
pub(super) async fn of_workspace(
    session: &Session<'_>,
    workspace: &Urn,
    manifest: &mut Manifest,
) -> Result<Vec<(Urn, ResourceView)>> {
    let (tenant, name) = (workspace.tenant(), workspace.name());
    let mut found: Vec<(Urn, ResourceView)> = Vec::new();
    for kind in Kind::exported().into_iter().filter(|kind| kind.info().scope >= Scope::Workspace) {
        let mut collections = vec![Urn::in_workspace(kind, tenant, name, "")];
        if kind.info().scope == Scope::Network {
            let networks = found.iter().filter(|(urn, _)| urn.kind() == Kind::Network);
            collections =
                networks.map(|(urn, _)| Urn::in_network(kind, tenant, name, urn.name(), "")).collect();
        }
        for collection in collections {
            let Some(views) = readable(session, &collection, manifest).await? else { break };
            let own = views
                .into_iter()
                .filter(|view| owner(view).is_none_or(|owner| owner.kind() != Kind::ModelEndpoint));
            found.extend(own.map(|view| (collection.with_name(&view.metadata.name), view)));
        }
    }
    Ok(found)
}

fn owner(view: &ResourceView) -> Option<Urn> {
    view.status.as_ref()?["owner"].as_str()?.parse().ok()
}

/// Returns a tenant's resources outside its workspaces.
pub(super) async fn of_tenant(
    session: &Session<'_>,
    tenant: &str,
    manifest: &mut Manifest,
) -> Result<Vec<(Urn, ResourceView)>> {
    let mut found = Vec::new();
    for kind in Kind::exported().into_iter().filter(|kind| kind.info().scope == Scope::Tenant) {
        let collection = Urn::in_tenant(kind, tenant, "");
        if let Some(views) = readable(session, &collection, manifest).await? {
            // System roles exist in every tenant and are read-only.
            let own = views
                .into_iter()
                .filter(|view| kind != Kind::Role || !view.metadata.name.starts_with("seca."));
            found.extend(own.map(|view| (collection.with_name(&view.metadata.name), view)));
        }
    }
    for (urn, view) in &found {
        for (field, _) in rempart_api::fields::secrets(urn.kind()).filter(|(field, _)| view.withholds(field))
        {
            let why = "reading it requires the permission to change the resource";
            manifest.record_missing(format!("{field} of {}", full_name(urn)), why);
        }
    }
    Ok(found)
}

/// Lists a collection without resources that are being deleted; returns `None` if the caller lacks permission.
pub(super) async fn readable(
    session: &Session<'_>,
    collection: &Urn,
    manifest: &mut Manifest,
) -> Result<Option<Vec<ResourceView>>> {
    match session.list_at(collection).await {
        Ok(views) => Ok(Some(views.into_iter().filter(|view| view.metadata.deleted_at.is_none()).collect())),
        Err(failure) if failure.exit == Exit::Refused => {
            manifest.record_missing(
                format!("{} of {}", plural(collection.kind()), scope_name(collection)),
                failure.text,
            );
            Ok(None)
        }
        Err(failure) => Err(failure),
    }
}

fn scope_name(collection: &Urn) -> String {
    match collection.workspace() {
        "" => format!("tenant {}", collection.tenant()),
        workspace => format!("workspace {workspace}"),
    }
}

/// Serialises as multi-document YAML.
pub(super) fn yaml(documents: &[Value]) -> Result<String> {
    let all = documents.iter().map(yaml_text).collect::<Result<Vec<_>>>()?;
    Ok(all.join("---\n"))
}

/// Adds the definitions that an earlier export wrote to `file` and that `documents` lacks, keeping creation order. Returns the added
/// ones.
pub(super) fn add_earlier(file: &Path, documents: &mut Vec<Value>) -> Result<Vec<Value>> {
    let text = match fs::read_to_string(file) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(Vec::new()),
        read => read.map_err(|error| Failure::file("read", file, &error))?,
    };
    let mut earlier = apply::documents(&file.display().to_string(), &text)?;
    let key = |one: &Value| ["kind", "network", "name"].map(|field| one["metadata"][field].to_string());
    let present: BTreeSet<_> = documents.iter().map(key).collect();
    earlier.retain(|one| !present.contains(&key(one)));
    documents.extend(earlier.iter().cloned());
    documents.sort_by_key(|one| Kind::from_word(one["metadata"]["kind"].as_str()?)?.export().order());
    Ok(earlier)
}

pub(crate) fn document(urn: &Urn, view: &ResourceView) -> Value {
    let mut metadata = json!({ "kind": urn.kind().info().name, "name": urn.name() });
    if !urn.network().is_empty() {
        metadata["network"] = json!(urn.network());
    }
    let mut document = json!({ "metadata": metadata, "spec": relative(&view.spec, urn) });
    let non_empty = |all: &Option<rempart_api::StringMap>| {
        // The export has a volume's data instead of its source, and the manifest has the present identity.
        let all = all.iter().flatten().filter(|(key, _)| !settings::is_creation_only(key));
        let all: Map<String, Value> = all.map(|(key, value)| (key.to_string(), json!(value))).collect();
        (!all.is_empty()).then_some(Value::Object(all))
    };
    for (name, all) in [
        ("labels", non_empty(&view.labels)),
        ("annotations", non_empty(&view.annotations)),
        ("extensions", non_empty(&Some(view.all_extensions()))),
    ] {
        if let Some(all) = all {
            document[name] = all;
        }
    }
    // The other owners are in an annotation already.
    match owner(view) {
        Some(network) if network.kind() == Kind::Network => {
            document["annotations"][OWNER_ANNOTATION] = json!(network.resource())
        }
        // The part of an earlier instance still names it, and an import would give it to the present one of that name.
        None if named_instance(urn, &document).is_some()
            || document["annotations"][OWNER_ANNOTATION].is_string() =>
        {
            document["annotations"][OWNER_ANNOTATION] = json!("")
        }
        _ => {}
    }
    if urn.kind() == Kind::BlockStorage
        && let Value::Object(spec) = &mut document["spec"]
    {
        spec.remove("sourceImageRef");
    }
    document
}

/// Returns the instance that the annotations of a volume, NIC or public IP name as its owner.
pub(crate) fn named_instance(urn: &Urn, document: &Value) -> Option<Urn> {
    let annotations = &document["annotations"];
    let name = annotations[OWNER_ANNOTATION].as_str().or(annotations[NETWORK_OWNER_ANNOTATION].as_str())?;
    let is_part = matches!(urn.kind(), Kind::BlockStorage | Kind::Nic | Kind::PublicIp);
    (is_part && rempart_api::check_name(name).is_ok()).then(|| urn.sibling(Kind::Instance, name))
}

/// Makes references into the tenant or workspace of `from` relative.
fn relative(value: &Value, from: &Urn) -> Value {
    match value {
        Value::Array(all) => all.iter().map(|one| relative(one, from)).collect(),
        Value::Object(all) => match all.get("resource").and_then(Value::as_str) {
            Some(resource) => reference(resource, all, from),
            None => all.iter().map(|(key, one)| (key.clone(), relative(one, from))).collect(),
        },
        other => other.clone(),
    }
}

fn reference(resource: &str, fields: &Map<String, Value>, from: &Urn) -> Value {
    let matches_scope =
        |field: &str, own: &str| fields.get(field).and_then(Value::as_str).is_none_or(|value| value == own);
    let path = match resource.split_once("/v1/") {
        Some((provider, path)) if !provider.contains('/') => path,
        _ => resource,
    };
    let strip_scope = |path: &str, segment: &str, name: &str| {
        Some(path.strip_prefix(segment)?.strip_prefix(name)?.strip_prefix('/')?.to_owned())
    };
    let path = strip_scope(path, "tenants/", from.tenant()).unwrap_or_else(|| path.to_owned());
    let path = match from.workspace() {
        "" => path,
        workspace => strip_scope(&path, "workspaces/", workspace).unwrap_or(path),
    };
    if matches_scope("tenant", from.tenant()) && matches_scope("workspace", from.workspace()) {
        return json!({ "resource": path });
    }
    Value::Object(fields.clone())
}

/// Lists snapshots, backups, model endpoints and S3 accounts in the manifest as not exported.
pub(super) async fn record_unexported(
    session: &Session<'_>,
    workspace: &Urn,
    manifest: &mut Manifest,
) -> Result<()> {
    for (kind, why) in [
        (
            Kind::Snapshot,
            "an export contains only the current state; to include this snapshot, copy it to a volume: rempart snapshot copy",
        ),
        (
            Kind::Backup,
            "it remains on its backup target, where rempart-restore can read it without a cluster (docs/using/backups.md)",
        ),
        (Kind::ModelEndpoint, "it stores none of your data; create it again with rempart model serve"),
        (
            Kind::ObjectStorageAccount,
            "an export contains no objects; to copy them, add the remote that rempart s3 settings NAME --for rclone prints to \
             rclone's configuration, and run: rclone copy NAME: DIRECTORY",
        ),
    ] {
        let collection = Urn::in_workspace(kind, workspace.tenant(), workspace.name(), "");
        for view in readable(session, &collection, manifest).await?.unwrap_or_default() {
            if !super::is_export_snapshot(&view) {
                manifest.record_missing(full_name(&collection.with_name(&view.metadata.name)), why);
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn earlier_definitions_are_kept() {
        let directory = tempfile::tempdir().expect("a directory");
        let file = directory.path().join("definitions.yaml");
        let one = |kind: Kind, name: &str, spec: Value| json!({ "metadata": { "kind": kind.info().name, "name": name }, "spec": spec });
        let old = [
            one(Kind::Network, "off", json!({})),
            one(Kind::Instance, "web-1", json!({ "userData": "a\n---\nb: \"007\"\n" })),
            one(Kind::Instance, "web-2", json!({ "userData": "---\n" })),
        ];
        let new = [
            one(Kind::BlockStorage, "web-1", json!({ "sizeGB": 2 })),
            one(Kind::Instance, "web-2", json!({})),
        ];
        let mut all = new.to_vec();
        assert_eq!(add_earlier(&file, &mut all).expect("none"), Vec::<Value>::new());
        fs::write(&file, yaml(&old).expect("YAML")).expect("written");
        assert_eq!(add_earlier(&file, &mut all).expect("some"), old[..2]);
        assert_eq!(all, [&old[0], &new[0], &new[1], &old[1]].map(Value::clone));
    }

    #[test]
    fn volume_of_an_earlier_namesake_is_exported_without_an_owner() {
        let urn = Urn::in_workspace(Kind::BlockStorage, "acme", "w", "data");
        for (owner, expected) in [(Some(urn.sibling(Kind::Instance, "web")), "web"), (None, "")] {
            let view = json!({
                "metadata": rempart_api::Metadata::default(), "annotations": { OWNER_ANNOTATION: "web" }, "spec": {}, "status": { "owner": owner },
            });
            let exported = document(&urn, &serde_json::from_value(view).expect("a view"));
            assert_eq!(exported["annotations"][OWNER_ANNOTATION], expected);
        }
    }

    #[test]
    fn public_ip_of_an_earlier_namesake_is_exported_without_an_owner() {
        let urn = Urn::in_workspace(Kind::PublicIp, "acme", "w", "kept");
        let web = urn.sibling(Kind::Instance, "web");
        for owner in [Some(web), None] {
            let view = json!({
                "metadata": rempart_api::Metadata::default(), "annotations": { NETWORK_OWNER_ANNOTATION: "web" }, "spec": {}, "status": { "owner": owner },
            });
            assert_eq!(
                named_instance(&urn, &document(&urn, &serde_json::from_value(view).expect("a view"))),
                owner
            );
        }
    }

    #[test]
    fn references_are_portable() {
        let from = Urn::in_workspace(Kind::Instance, "acme", "w", "web");
        let check = |input: Value, expected: &str| {
            let spec = relative(&json!({ "a": [{ "xRef": input }], "userData": "tenants/acme/x" }), &from);
            assert_eq!(spec["a"][0]["xRef"]["resource"], expected);
            assert_eq!(spec["userData"], "tenants/acme/x");
        };
        check(json!({ "resource": "block-storages/web" }), "block-storages/web");
        check(
            json!({ "resource": "seca.storage/v1/tenants/acme/workspaces/w/block-storages/web" }),
            "block-storages/web",
        );
        check(json!({ "resource": "workspaces/w/nics/n", "tenant": "acme" }), "nics/n");
        check(
            json!({ "resource": "tenants/acme/workspaces/w/networks/n/subnets/s" }),
            "networks/n/subnets/s",
        );
        // References to other tenants and workspaces keep their scope.
        check(json!({ "resource": "tenants/public/images/debian" }), "tenants/public/images/debian");
        check(json!({ "resource": "tenants/acme/workspaces/other/nics/n" }), "workspaces/other/nics/n");
        check(json!({ "resource": "nics/n", "workspace": "other" }), "nics/n");
    }
}
