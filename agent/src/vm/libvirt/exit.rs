//! Tells the failures of calls from the exit of their guest.

use super::failure::CallFailure;
use std::time::{Duration, Instant};
use virt::error::{Error, ErrorNumber};

/// Time for libvirt to notice that a QEMU process has exited, and the interval at which that is checked.
const EXIT_WAIT: Duration = Duration::from_secs(2);
const EXIT_POLL: Duration = Duration::from_millis(50);

/// Ignores `error` if the guest is off: it may stop by itself between our check and our call.
pub(super) fn off_after_all(domain: &virt::domain::Domain, error: Error) -> Result<(), CallFailure> {
    match domain.is_active() {
        Ok(false) => Ok(()),
        Err(gone) if gone.code() == ErrorNumber::NoDomain => Ok(()),
        _ => Err(error.into()),
    }
}

/// Ignores `error` if the guest is off or about to be: libvirt fails calls on an exiting QEMU before it marks the domain inactive.
/// The next plan repeats the work on the stopped guest.
pub(super) fn unless_exiting(domain: &virt::domain::Domain, error: Error) -> Result<(), CallFailure> {
    has_exited(domain);
    off_after_all(domain, error)
}

/// Waits a moment for an exiting QEMU, and returns whether the domain is inactive.
pub(super) fn has_exited(domain: &virt::domain::Domain) -> bool {
    let deadline = Instant::now() + EXIT_WAIT;
    while domain.is_active().unwrap_or(false) && Instant::now() < deadline {
        std::thread::sleep(EXIT_POLL);
    }
    domain.is_active().is_ok_and(|active| !active)
}
