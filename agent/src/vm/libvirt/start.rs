//! Starts guests: paused, and without their encrypted disks, which they get just before they execute ([`definition::split`]).

use super::failure::CallFailure;
use super::handle::DomainHandle;
use super::link::LibvirtLink;
use super::listing;
use crate::vm::definition::{self, AttachedDevices, SplitDomain};
use uuid::Uuid;
use virt::domain::Domain;
use virt::error::ErrorNumber;
use virt::sys;

/// Launches a defined guest's QEMU, paused. Does nothing if it is already running.
pub(super) fn paused(link: &LibvirtLink, uuid: Uuid) -> Result<(), CallFailure> {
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
    // Another caller may have started the guest first.
    started.or_else(|error| if domain.is_active().unwrap_or(false) { Ok(()) } else { Err(error.into()) })
}

/// Hot-plugs the encrypted disks into a guest that has not executed yet.
pub(super) fn complete(domain: &Domain) -> Result<(), CallFailure> {
    let SplitDomain { encrypted, .. } = parted(domain)?;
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

fn parted(domain: &Domain) -> Result<SplitDomain, CallFailure> {
    Ok(definition::split(&domain.get_xml_desc(sys::VIR_DOMAIN_XML_INACTIVE)?))
}
