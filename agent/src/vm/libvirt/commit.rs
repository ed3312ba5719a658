//! Commits the overlays of a running guest's disks into their volumes' files. `virt` does not wrap block jobs.
//!
//! All overlays of a guest are committed together, because of AppArmor. Whenever a disk stops using a file, libvirt regenerates the
//! guest's profile, and denies writes to every volume that is still a backing file. No later rule can override that, so all
//! volumes must be complete before the first disk switches to its volume.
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
/// Time for the jobs to copy the last writes of the paused guest. They are few, and another attempt would pause it again.
const PAUSED_WAIT: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(20);

/// Continues the commits. Returns true once the guest writes directly to `requested` and its other volumes. The guest may be left
/// paused, also after an error.
pub(super) fn advance(domain: &Domain, requested: Uuid) -> Result<bool, CallFailure> {
    let disks = overlaid_disks(domain, requested)?;
    if disks.is_empty() {
        return Ok(true);
    }
    for (_, name) in &disks {
        if is_ready(domain, name)?.is_none() {
            let flags = sys::VIR_DOMAIN_BLOCK_COMMIT_ACTIVE | sys::VIR_DOMAIN_BLOCK_COMMIT_SHALLOW;
            let default = std::ptr::null();
            // SAFETY: `domain` is one of libvirt's, and `name` ends with a NUL. Null selects the default base and top.
            check(unsafe {
                sys::virDomainBlockCommit(domain.as_ptr(), name.as_ptr(), default, default, 0, flags)
            })
            .map_err(explain_refused_commit)?;
        }
    }
    if !wait_until_ready(domain, &disks, WAIT)? {
        return Ok(false);
    }
    // The jobs copy the guest's last writes while it is paused, and QEMU then writes the metadata that it has cached.
    domain.suspend()?;
    if !wait_until_ready(domain, &disks, PAUSED_WAIT)? {
        return Ok(false);
    }
    monitor::flush_disks_of_paused_guest(domain)?;
    for (volume, name) in &disks {
        // SAFETY: as above.
        let pivoted = check(unsafe {
            sys::virDomainBlockJobAbort(domain.as_ptr(), name.as_ptr(), sys::VIR_DOMAIN_BLOCK_JOB_ABORT_PIVOT)
        });
        if monitor::uses_overlay(domain, *volume)? {
            pivoted?;
            return Err(CallFailure::refused("the commit failed at its end; is the disk full?"));
        }
    }
    Ok(true)
}

/// Returns the volumes that the guest uses through an overlay, each with the name of its disk. Fails if libvirt is wrong about one of
/// them, or about `requested`.
fn overlaid_disks(domain: &Domain, requested: Uuid) -> Result<Vec<(Uuid, CString)>, CallFailure> {
    let attached = listing::attached(domain)?;
    for volume in attached.overlaid.union(&[requested].into()) {
        // libvirtd may have died while it switched files, so only QEMU knows which one is in use.
        if monitor::uses_overlay(domain, *volume)? != attached.overlaid.contains(volume) {
            // A commit would take the volume for the overlay, and write into its base image.
            return Err(CallFailure::refused(
                "libvirt has lost track of the disk's overlay; stop and start the instance",
            ));
        }
    }
    let disks = attached.disks.into_iter().filter(|(volume, _)| attached.overlaid.contains(volume));
    Ok(disks.map(|(volume, slot)| (volume, CString::new(target_name(slot)).unwrap_or_default())).collect())
}

/// Adds the remedy if AppArmor denies a commit, as it does after one that failed or was interrupted between two disks.
fn explain_refused_commit(error: Error) -> CallFailure {
    if !error.message().contains("Permission denied") {
        return error.into();
    }
    CallFailure::refused(format!(
        "{}; the data is safe in the overlay: stop and start the instance to merge it",
        error.message()
    ))
}

/// Waits until each job has caught up with the guest once. Returns false if that takes longer than `limit`.
fn wait_until_ready(
    domain: &Domain,
    disks: &[(Uuid, CString)],
    limit: Duration,
) -> Result<bool, CallFailure> {
    let deadline = Instant::now() + limit;
    for (_, name) in disks {
        while !is_ready(domain, name)?
            .ok_or_else(|| CallFailure::refused("the commit failed; is the disk full?"))?
        {
            if Instant::now() > deadline {
                return Ok(false);
            }
            std::thread::sleep(POLL);
        }
    }
    Ok(true)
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
