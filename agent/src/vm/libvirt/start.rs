//! Starts guests: paused, and without their encrypted disks, which they get just before they execute ([`definition::split`]).

use super::failure::CallFailure;
use super::handle::DomainHandle;
use super::link::LibvirtLink;
use super::listing;
use crate::vm::definition::{self, AttachedDevices, SplitDomain};
use crate::vm::guest_log;
use std::path::Path;
use uuid::Uuid;
use virt::domain::Domain;
use virt::error::ErrorNumber;
use virt::sys;

/// Launches a defined guest's QEMU, paused. Does nothing if it is already running.
pub(super) fn paused(link: &LibvirtLink, uuid: Uuid, log_dir: Option<&Path>) -> Result<(), CallFailure> {
    let domain = match Domain::lookup_by_uuid(link.connect(), uuid) {
        Ok(domain) => DomainHandle::new(domain),
        Err(error) if error.code() == ErrorNumber::NoDomain => {
            return Err(CallFailure::refused("the domain is not defined"));
        }
        Err(error) => return Err(error.into()),
    };
    if domain.is_active()? {
        return Ok(());
    }
    let SplitDomain { document, encrypted } = parted(&domain)?;
    let started = if encrypted.is_empty() {
        domain.create_with_flags(sys::VIR_DOMAIN_START_PAUSED).map(drop)
    } else {
        // The persistent definition is unchanged, and applies again once the guest is off.
        Domain::create_xml(link.connect(), &document, sys::VIR_DOMAIN_START_PAUSED)
            .map(|domain| drop(DomainHandle::new(domain)))
    };
    let removed = remove_logged_keys(&document, uuid, log_dir);
    // Another caller may have started the guest first.
    started
        .or_else(|error| if domain.is_active().unwrap_or(false) { Ok(()) } else { Err(error.into()) })
        .and(removed)
}

/// Hot-plugs the encrypted disks into a guest that has not executed yet.
pub(super) fn complete(domain: &Domain, uuid: Uuid, log_dir: Option<&Path>) -> Result<(), CallFailure> {
    let SplitDomain { document, encrypted } = parted(domain)?;
    // The agent may have died during the launch.
    remove_logged_keys(&document, uuid, log_dir)?;
    if encrypted.is_empty() {
        return Ok(());
    }
    let attached = listing::attached(domain)?.disks;
    for disk in encrypted {
        let parsed =
            AttachedDevices::read(&format!("<domain><devices>{disk}</devices></domain>")).unwrap_or_default();
        if !parsed.disks.keys().all(|volume| attached.contains_key(volume)) {
            domain.attach_device_flags(&disk, sys::VIR_DOMAIN_AFFECT_LIVE)?;
        }
    }
    // Reset, so that the firmware finds the disks as if they had been there from the start.
    domain.reset()?;
    Ok(())
}

/// Cleans the log of a guest that was launched from `document`, if that has an encrypted disk.
fn remove_logged_keys(document: &str, uuid: Uuid, log_dir: Option<&Path>) -> Result<(), CallFailure> {
    let Some(log_dir) = log_dir.filter(|_| document.contains("<encryption ")) else { return Ok(()) };
    guest_log::remove_keys(log_dir, uuid).map_err(|error| {
        CallFailure::refused(format!(
            "cannot remove the volume key from the log in {}: {error}",
            log_dir.display()
        ))
    })
}

fn parted(domain: &Domain) -> Result<SplitDomain, CallFailure> {
    Ok(definition::split(&domain.get_xml_desc(sys::VIR_DOMAIN_XML_INACTIVE)?))
}
