//! Looks up images and SKUs by name.

use rempart_api::{Kind, ResourceView, Urn, sku};

use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::kinds::{SHARED_TENANT, noun};
use crate::plumbing::missing::not_in_catalogue;
use crate::plumbing::session::Session;
use crate::plumbing::workflow::name_beside;

/// Returns the name that a workflow on `instance` uses for an image argument, which may be a path.
pub(crate) async fn image_name(
    session: &Session<'_>,
    instance: &Urn,
    argument: Option<&str>,
) -> Result<Option<String>> {
    let Some(path) = argument.filter(|argument| argument.contains('/')) else {
        return Ok(argument.map(str::to_owned));
    };
    // A bare name would fall back to a shared image, so check that this one exists.
    let (image, view) = find_image(session, path).await?;
    if view.metadata.tenant.as_deref().unwrap_or(image.tenant()) == SHARED_TENANT {
        return Ok(Some(format!("{SHARED_TENANT}/{}", image.name())));
    }
    name_beside(session, instance, Kind::Image, path).map(Some)
}

/// Finds an image by name or path, preferring the tenant's own to a shared one.
pub(crate) async fn find_image(session: &Session<'_>, name: &str) -> Result<(Urn, ResourceView)> {
    let own = session.urn(Kind::Image, name)?;
    let shared = (!name.contains('/')).then(|| own.with_tenant(SHARED_TENANT));
    for urn in [own.clone()].into_iter().chain(shared) {
        if let Some(view) = session.find(&urn).await? {
            return Ok((urn, view));
        }
    }
    Err(not_in_catalogue(session, &own).await)
}

/// Returns the SKU of that kind and name, or the default one.
pub(crate) async fn find_sku(session: &Session<'_>, kind: Kind, name: Option<&str>) -> Result<String> {
    let skus = session.list(kind, None).await?;
    let Some(name) = name else {
        return sku::default_of(kind, &skus).map(|sku| sku.metadata.name.clone()).ok_or_else(|| {
            Failure::failed(format!("this installation offers no {}", noun(kind)))
                .next("An operator must define one")
        });
    };
    // The list does not contain aliases.
    let urn = session.urn(kind, name)?;
    if skus.iter().any(|sku| sku.metadata.name == name) || session.find(&urn).await?.is_some() {
        return Ok(name.to_owned());
    }
    Err(not_in_catalogue(session, &urn).await)
}

/// Returns the storage SKU of that name, or the default one.
pub(crate) async fn storage_sku(session: &Session<'_>, name: Option<&str>) -> Result<String> {
    find_sku(session, Kind::StorageSku, name).await
}

/// Compares SKU names as the server does, ignoring case and the prefix `seca.`.
pub(crate) fn is_same_sku(one: &str, other: &str) -> bool {
    let [one, other] = [one, other].map(str::to_lowercase);
    one.trim_start_matches("seca.") == other.trim_start_matches("seca.")
}
