//! Finds the resources whose kinds a newer server has and this program lacks, so that an export never omits them silently.

use rempart_api::{Kind, Urn};

use super::manifest::Manifest;
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::session::Session;

const ADVICE: &str = "this version of rempart does not know its kind; upgrade rempart, and repeat the export";

/// The collections of unknown kinds, as paths with the parameters of the OpenAPI document.
#[derive(Default)]
pub(super) struct UnknownKinds(Vec<String>);

impl UnknownKinds {
    /// Compares the server's kinds with this program's.
    pub(super) async fn fetch(session: &Session<'_>) -> Result<UnknownKinds> {
        let document = session.client.openapi().await;
        let document = document.map_err(|error| Failure::of_call("list the kinds of the server", &error))?;
        let items = document["paths"].as_object().into_iter().flatten();
        let writable = items.filter(|(_, item)| item.get("put").is_some());
        let collections = writable.filter_map(|(path, _)| path.strip_suffix("/{name}"));
        let unknown = collections.filter(|path| path.contains("{tenant}") && !is_known(path));
        Ok(UnknownKinds(unknown.map(str::to_owned).collect()))
    }

    /// Lists the resources directly within a tenant, workspace or network in the manifest as not exported.
    pub(super) async fn record(&self, session: &Session<'_>, parent: &Urn, manifest: &mut Manifest) {
        let (scope, within) = match parent.kind() {
            Kind::Network => ("tenants/{tenant}/workspaces/{workspace}/networks/{network}", parent.path()),
            Kind::Workspace => ("tenants/{tenant}/workspaces/{workspace}", parent.path()),
            _ => ("tenants/{tenant}", format!("tenants/{}", parent.name())),
        };
        let is_own = |path: &&String| path.rsplit_once('/').is_some_and(|(own, _)| own.ends_with(scope));
        for path in self.0.iter().filter(is_own).map(|path| path.replace(scope, &within)) {
            let collection = path.trim_start_matches("/providers/");
            match session.client.list_path(&path).await {
                Ok(views) => {
                    let present = views.iter().filter(|view| view.metadata.deleted_at.is_none());
                    present.for_each(|view| manifest.record_missing(&view.metadata.reference, ADVICE));
                }
                // Whether the caller may not list them or the server fails, there may be some.
                Err(_) => manifest.record_missing(format!("any resource in {collection}"), ADVICE),
            }
        }
    }
}

/// Fails if the manifest lists a resource of an unknown kind.
pub(super) fn check_none_missing(manifest: &Manifest) -> Result<()> {
    match manifest.missing.iter().find(|item| item.why == ADVICE) {
        None => Ok(()),
        Some(item) => Err(Failure::failed(format!("the export is incomplete: it lacks {}", item.what))
            .next("The server is newer than this program. Upgrade rempart, and repeat the command")),
    }
}

fn is_known(collection: &str) -> bool {
    Kind::table().iter().any(|info| {
        collection.starts_with(&format!("/providers/{}/", info.provider.id()))
            && collection.rsplit('/').next() == Some(info.collection)
    })
}
