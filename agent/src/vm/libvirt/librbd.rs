//! Works around the differences between releases of libvirt and Ceph, for volumes that librbd encrypts.

use super::failure::CallFailure;
use super::handle::DomainHandle;
use super::link::LibvirtLink;
use super::listing;
use crate::vm::definition;
use uuid::Uuid;
use virt::domain::Domain;
use virt::error::Error;
use virt::sys;

/// The version of libvirt in Debian 13. That in Debian 12 hot-plugs the image before its key, which always fails.
const HOT_PLUGS_SINCE: u32 = 11_003_000;

/// Returns whether a running guest opens a volume through librbd's encryption, or would after a hot-plug.
pub(super) fn is_used(link: &LibvirtLink, guest: Uuid, volume: Uuid) -> Result<bool, CallFailure> {
    let document = DomainHandle::new(Domain::lookup_by_uuid(link.connect(), guest)?).get_xml_desc(0)?;
    let slot = listing::read_attached(&document)?.disks.remove(&volume);
    match slot.and_then(|slot| definition::disk_element(&document, slot)) {
        Some(disk) => Ok(definition::uses_librbd(disk)),
        None => Ok(link.connect().get_lib_version()? >= HOT_PLUGS_SINCE),
    }
}

/// Grows `disk` to `size_bytes`, unless it has that size already.
///
/// Ceph 16 counts the LUKS header in the requested size, and Ceph 18 does not. On Ceph 16, a resize to the current size would
/// therefore truncate the disk.
pub(super) fn grow(domain: &Domain, disk: &str, size_bytes: u64) -> Result<(), Error> {
    let missing_bytes =
        || Ok::<_, Error>(size_bytes.saturating_sub(domain.get_block_info(disk, 0)?.capacity));
    let resize =
        |size_bytes| domain.block_resize(disk, size_bytes, sys::VIR_DOMAIN_BLOCK_RESIZE_BYTES).map(drop);
    if missing_bytes()? == 0 {
        return Ok(());
    }
    resize(size_bytes)?;
    match missing_bytes()? {
        0 => Ok(()),
        header_bytes => resize(size_bytes + header_bytes),
    }
}
