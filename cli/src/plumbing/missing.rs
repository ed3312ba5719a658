//! The failures for resources that a command names and that do not exist, each with its next step.

use rempart_api::{Kind, Urn};

use crate::plumbing::failure::{Exit, Failure};
use crate::plumbing::kinds::{SHARED_TENANT, full_name, noun, plural};
use crate::plumbing::session::Session;

/// Maximum number of image names in a message.
const MAX_LISTED_IMAGES: usize = 12;

/// Returns the failure for an image or SKU that does not exist, with the names of those that do.
pub(crate) async fn not_in_catalogue(session: &Session<'_>, missing: &Urn) -> Failure {
    let (kind, name) = (missing.kind(), missing.name());
    let list = async |collection: Urn| {
        let views = session.client.list_all(&collection, None).await.unwrap_or_default();
        views.into_iter().map(|view| view.metadata.name).collect::<Vec<_>>()
    };
    let joined = |names: &[String]| if names.is_empty() { "none".to_owned() } else { names.join(", ") };
    let mut names = list(missing.with_name("")).await;
    if kind != Kind::Image {
        return Failure::new(Exit::NotFound, format!("{} {name:?} not found", noun(kind))).next(format!(
            "SKUs: {}; for details: rempart list {}",
            joined(&names),
            plural(kind)
        ));
    }
    names.extend(list(Urn::in_tenant(Kind::Image, SHARED_TENANT, "")).await);
    names.sort();
    names.dedup();
    names.truncate(MAX_LISTED_IMAGES);
    let tenant = missing.tenant();
    if session.client.get(missing).await.is_err_and(|error| error.status() == Some(403)) {
        return Failure::new(
            Exit::NotFound,
            format!("image {name:?} not found among the images that you may use"),
        )
        .next(format!(
            "Images: {}. For the other images of tenant {tenant}, ask an owner for access",
            joined(&names)
        ));
    }
    Failure::new(
        Exit::NotFound,
        format!("image {name:?} not found in tenant {tenant} or among the shared images"),
    )
    .next(format!(
        "Images: {}. To add one: rempart image pull debian-13, or rempart image upload FILE --name NAME",
        joined(&names)
    ))
}

/// Returns the failure for an `--ssh-key` that is neither a file nor a stored key.
pub(crate) fn missing_ssh_key(name: &str) -> Failure {
    Failure::usage(format!("--ssh-key {name} not found: it is neither a file nor a stored SSH key"))
        .next("Check the path, or list the stored keys: rempart list ssh-keys")
}

/// Returns the failure for a workspace that `--create-workspace` would create.
pub(crate) fn missing_workspace(workspace: &Urn) -> Failure {
    Failure::new(Exit::NotFound, format!("{} not found", full_name(workspace)))
        .next("To create it, add --create-workspace. To list workspaces: rempart list workspaces")
}
