//! Keys of volumes and of Ceph users, as libvirt's secrets.

use super::failure::CallFailure;
use super::link::LibvirtLink;
use std::mem::ManuallyDrop;
use uuid::Uuid;
use virt::error::ErrorNumber;
use virt::secret::Secret;

/// Sets the value of the secret that `document` defines, whatever it was before.
pub(super) fn set(link: &LibvirtLink, document: &str, value: &[u8]) -> Result<(), CallFailure> {
    with_secret(Secret::define_xml(link.connect(), document, 0)?, |secret| secret.set_value(value, 0))
}

/// Removes a secret, if it exists.
pub(super) fn forget(link: &LibvirtLink, secret: Uuid) -> Result<(), CallFailure> {
    match Secret::lookup_by_uuid(link.connect(), secret) {
        Ok(secret) => with_secret(secret, Secret::undefine),
        Err(error) if error.code() == ErrorNumber::NoSecret => Ok(()),
        Err(error) => Err(error.into()),
    }
}

/// Runs `act`, then frees the secret's handle. `virt`'s destructor would panic if libvirt returned an error.
fn with_secret(
    secret: Secret,
    act: impl FnOnce(&Secret) -> Result<(), virt::error::Error>,
) -> Result<(), CallFailure> {
    let mut secret = ManuallyDrop::new(secret);
    let outcome = act(&secret);
    if let Err(error) = secret.free() {
        tracing::warn!(error = error.message(), "failed to free a libvirt secret handle; leaking it");
    }
    Ok(outcome?)
}
