//! Finds the disks of a paused guest that ran out of space, or whose I/O to Ceph failed. `virt` does not wrap that call.
//!
//! QEMU pauses a guest whose write hits a full disk, or that gets any error from RBD, and keeps the write pending. QEMU and libvirtd both remember the cause across
//! restarts of other processes, without storing it on a disk that could be full.
#![allow(unsafe_code)]

use std::ffi::{CStr, c_int, c_uint, c_void};
use virt::domain::Domain;
use virt::error::Error;
use virt::sys;

/// Maximum number of disks reported.
const MAX_DISK_ERRORS: usize = 64;

unsafe extern "C" {
    /// libc's `free`: libvirt allocates its results with `malloc`.
    fn free(pointer: *mut c_void);
}

/// Returns the failed disks of a guest that is paused by an I/O error, given the domain's `state` and `reason`.
pub(super) fn full_disks(
    domain: &Domain,
    (state, reason): (sys::virDomainState, c_int),
) -> Result<Vec<String>, Error> {
    let io_error = c_int::try_from(sys::VIR_DOMAIN_PAUSED_IOERROR).unwrap_or(-1);
    if state != sys::VIR_DOMAIN_PAUSED || reason != io_error {
        return Ok(Vec::new());
    }
    let none = sys::virDomainDiskError { disk: std::ptr::null_mut(), error: 0 };
    let mut errors = [none; MAX_DISK_ERRORS];
    let most = c_uint::try_from(MAX_DISK_ERRORS).unwrap_or(0);
    // SAFETY: `domain` is one of libvirt's, and `errors` has room for `most`.
    let count = unsafe { sys::virDomainGetDiskErrors(domain.as_ptr(), errors.as_mut_ptr(), most, 0) };
    let count = usize::try_from(count).map_err(|_| Error::last_error())?;
    let mut full = Vec::new();
    for error in errors.iter().take(count).filter(|error| !error.disk.is_null()) {
        // SAFETY: libvirt has put a C string there.
        full.push(unsafe { CStr::from_ptr(error.disk) }.to_string_lossy().into_owned());
        // SAFETY: the string is ours, made by `malloc`, and is not used again.
        unsafe { free(error.disk.cast()) };
    }
    Ok(full)
}
