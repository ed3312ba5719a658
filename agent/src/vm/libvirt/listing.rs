//! Lists domains and their states.

use super::disk_errors;
use super::failure::CallFailure;
use super::handle::DomainHandle;
use super::link::LibvirtLink;
use crate::vm::definition::{DefinedFrom, NAMESPACE};
use crate::vm::{AttachedDevices, Domain, OffCause, RunningDomain};
use std::collections::BTreeSet;
use uuid::Uuid;
use virt::error::{Error, ErrorNumber};
use virt::sys;

#[cfg(test)]
mod tests;

/// Returns every domain on the host.
pub(super) fn domains(link: &LibvirtLink) -> Result<Vec<Domain>, CallFailure> {
    // All into handles first: an error half-way must not leave the rest to virt's destructor.
    let handles: Vec<DomainHandle> =
        link.connect().list_all_domains(0)?.into_iter().map(DomainHandle::new).collect();
    describe_all(link, &handles)
}

/// Returns the active domains, with their live XML.
pub(super) fn running(link: &LibvirtLink) -> Result<Vec<RunningDomain>, CallFailure> {
    let listed = link.connect().list_all_domains(sys::VIR_CONNECT_LIST_DOMAINS_ACTIVE)?;
    let handles: Vec<DomainHandle> = listed.into_iter().map(DomainHandle::new).collect();
    let mut running = Vec::with_capacity(handles.len());
    for handle in &handles {
        // Flags 0: the live definition, including backing files, instead of the persistent one.
        match handle.get_xml_desc(0) {
            Ok(definition) => {
                running.push(RunningDomain {
                    uuid: handle.get_uuid()?,
                    name: handle.get_name()?,
                    definition,
                });
            }
            // It ended, and was undefined, since the list was made.
            Err(error) if error.code() == ErrorNumber::NoDomain => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(running)
}

/// Returns those of the given domains that exist.
pub(super) fn domains_among(link: &LibvirtLink, uuids: &BTreeSet<Uuid>) -> Result<Vec<Domain>, CallFailure> {
    let mut handles = Vec::with_capacity(uuids.len());
    for uuid in uuids {
        match virt::domain::Domain::lookup_by_uuid(link.connect(), *uuid) {
            Ok(domain) => handles.push(DomainHandle::new(domain)),
            Err(error) if error.code() == ErrorNumber::NoDomain => {}
            Err(error) => return Err(error.into()),
        }
    }
    describe_all(link, &handles)
}

fn describe_all(link: &LibvirtLink, handles: &[DomainHandle]) -> Result<Vec<Domain>, CallFailure> {
    let mut domains = Vec::with_capacity(handles.len());
    for handle in handles {
        match describe(link, handle) {
            Ok(domain) => domains.push(domain),
            // Undefined since the list was made.
            Err(DescribeError::Libvirt(error)) if error.code() == ErrorNumber::NoDomain => {}
            Err(DescribeError::Libvirt(error)) => return Err(error.into()),
            Err(DescribeError::Failure(failure)) => return Err(failure),
        }
    }
    Ok(domains)
}

enum DescribeError {
    Libvirt(Error),
    Failure(CallFailure),
}

impl From<Error> for DescribeError {
    fn from(error: Error) -> Self {
        Self::Libvirt(error)
    }
}

fn describe(link: &LibvirtLink, handle: &DomainHandle) -> Result<Domain, DescribeError> {
    let (state, reason) = handle.get_state()?;
    let full_disks = disk_errors::full_disks(handle, (state, reason))?;
    let kind = i32::try_from(sys::VIR_DOMAIN_METADATA_ELEMENT).unwrap_or(-1);
    // Flags 0: the live definition of a running guest, the persistent one of a stopped guest.
    let definition = match handle.get_metadata(kind, Some(NAMESPACE), 0) {
        Ok(element) => match DefinedFrom::read(&element) {
            Some(origin) => Some(origin.digest_for(&link.host().map_err(DescribeError::Failure)?.facts)),
            None => None,
        },
        Err(error) if error.code() == ErrorNumber::NoDomainMetadata => None,
        Err(error) => return Err(error.into()),
    };
    let attached = match &definition {
        Some(_) => read_attached(&handle.get_xml_desc(0)?).map_err(DescribeError::Failure)?,
        None => AttachedDevices::default(),
    };
    let (running, off_cause) = power(state, reason);
    // A persistent definition that still names an overlay matches no guest, so it is rewritten before the next start.
    let definition =
        definition.map(|digest| if running || attached.overlaid.is_empty() { digest } else { String::new() });
    let paused = state == sys::VIR_DOMAIN_PAUSED;
    let (uuid, name) = (handle.get_uuid()?, handle.get_name()?);
    Ok(Domain { uuid, name, running, paused, full_disks, off_cause, definition, attached })
}

/// Returns a domain's attached devices; the live ones if it is running.
pub(super) fn attached(domain: &virt::domain::Domain) -> Result<AttachedDevices, CallFailure> {
    read_attached(&domain.get_xml_desc(0)?)
}

/// Returns the slot of a volume in a domain.
pub(super) fn slot_of(domain: &virt::domain::Domain, volume: Uuid) -> Result<u32, CallFailure> {
    let slot = attached(domain)?.disks.remove(&volume);
    slot.ok_or_else(|| CallFailure::refused(format!("volume {volume} was not found in the guest")))
}

pub(super) fn read_attached(document: &str) -> Result<AttachedDevices, CallFailure> {
    AttachedDevices::read(document).ok_or_else(|| CallFailure::refused("cannot parse libvirt's domain XML"))
}

/// Maps libvirt's state and reason to whether the domain is running, and its off cause.
fn power(state: sys::virDomainState, reason: i32) -> (bool, Option<OffCause>) {
    match state {
        sys::VIR_DOMAIN_CRASHED => (false, Some(OffCause::Crashed)),
        sys::VIR_DOMAIN_SHUTOFF => (false, off_cause(reason)),
        // Running, blocked, paused, shutting down, suspended: there is a QEMU, and its disks are open.
        _ => (true, None),
    }
}

fn off_cause(reason: i32) -> Option<OffCause> {
    match sys::virDomainShutoffReason::try_from(reason).ok()? {
        sys::VIR_DOMAIN_SHUTOFF_SHUTDOWN => Some(OffCause::Shutdown),
        // SAVED: `libvirt-guests` can be configured to save guests instead of shutting them down.
        sys::VIR_DOMAIN_SHUTOFF_DESTROYED | sys::VIR_DOMAIN_SHUTOFF_SAVED => Some(OffCause::Destroyed),
        // DAEMON: libvirtd restarted and found QEMU gone. A QEMU whose guest shuts down waits for libvirtd instead.
        sys::VIR_DOMAIN_SHUTOFF_CRASHED | sys::VIR_DOMAIN_SHUTOFF_FAILED | sys::VIR_DOMAIN_SHUTOFF_DAEMON => {
            Some(OffCause::Crashed)
        }
        // Unknown, or it went on elsewhere (migrated, restored).
        _ => None,
    }
}
