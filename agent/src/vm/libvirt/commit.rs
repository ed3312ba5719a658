//! Commits the overlay of a running guest's disk into the volume's file. `virt` does not wrap block jobs.
#![allow(unsafe_code)]

use super::failure::CallFailure;
use super::{listing, monitor};
use crate::vm::definition::target_name;
use std::ffi::CString;
use std::time::{Duration, Instant};
use uuid::Uuid;
use virt::domain::Domain;
use virt::error::Error;
use virt::sys;

/// Time for which one call waits for the job, which continues afterwards.
const WAIT: Duration = Duration::from_secs(5);
const POLL: Duration = Duration::from_millis(20);

/// Continues the commit. Returns true once the guest writes to the volume itself. The guest may be left paused, also after an error.
pub(super) fn advance(domain: &Domain, volume: Uuid) -> Result<bool, CallFailure> {
    let attached = listing::attached(domain)?;
    // libvirtd may have died while it switched files, so only QEMU knows which one is in use.
    let uses_overlay = monitor::uses_overlay(domain, volume)?;
    if uses_overlay != attached.overlaid.contains(&volume) {
        // A commit would take the volume for the overlay, and write into its base image.
        return Err(CallFailure::refused(
            "libvirt has lost track of the disk's overlay; stop and start the instance",
        ));
    }
    let Some(slot) = attached.disks.get(&volume).filter(|_| uses_overlay) else { return Ok(true) };
    let name = CString::new(target_name(*slot)).unwrap_or_default();
    if is_ready(domain, &name)?.is_none() {
        let flags = sys::VIR_DOMAIN_BLOCK_COMMIT_ACTIVE | sys::VIR_DOMAIN_BLOCK_COMMIT_SHALLOW;
        let default = std::ptr::null();
        // SAFETY: `domain` is one of libvirt's, and `name` ends with a NUL. Null selects the default base and top.
        check(unsafe {
            sys::virDomainBlockCommit(domain.as_ptr(), name.as_ptr(), default, default, 0, flags)
        })?;
    }
    let deadline = Instant::now() + WAIT;
    while !is_ready(domain, &name)?
        .ok_or_else(|| CallFailure::refused("the commit failed; is the disk full?"))?
    {
        if Instant::now() > deadline {
            return Ok(false);
        }
        std::thread::sleep(POLL);
    }
    domain.suspend()?;
    // SAFETY: as above.
    let pivoted = check(unsafe {
        sys::virDomainBlockJobAbort(domain.as_ptr(), name.as_ptr(), sys::VIR_DOMAIN_BLOCK_JOB_ABORT_PIVOT)
    });
    if !monitor::uses_overlay(domain, volume)? {
        return Ok(true);
    }
    pivoted?;
    Err(CallFailure::refused("the commit failed at its end; is the disk full?"))
}

/// Returns whether a disk's job has caught up with the guest; `None` if it has no job.
fn is_ready(domain: &Domain, name: &CString) -> Result<Option<bool>, Error> {
    let mut info = sys::virDomainBlockJobInfo { type_: 0, bandwidth: 0, cur: 0, end: 0 };
    // SAFETY: `domain` is one of libvirt's, `name` ends with a NUL, and `info` is writable.
    let found =
        check(unsafe { sys::virDomainGetBlockJobInfo(domain.as_ptr(), name.as_ptr(), &raw mut info, 0) })?;
    // libvirt reports equal, non-zero counts only for a job that is ready.
    Ok((found > 0).then_some(info.end > 0 && info.cur == info.end))
}

fn check(result: i32) -> Result<i32, Error> {
    if result < 0 { Err(Error::last_error()) } else { Ok(result) }
}
