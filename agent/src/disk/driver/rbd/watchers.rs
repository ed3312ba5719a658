//! The last defence against a second writer, for which files have QEMU's lock: Ceph lists the clients that have an image open.
//!
//! This is not fencing: a host that cannot reach Ceph is not listed, and may write again later.

use super::image::RbdImage;
use crate::disk::DiskError;
use std::net::{IpAddr, UdpSocket};
use std::time::{Duration, Instant};

/// Time for Ceph to notice that a client is gone, such as the QEMU that a live migration has killed.
const WATCH_TIMEOUT: Duration = Duration::from_secs(45);
const POLL: Duration = Duration::from_secs(2);

/// Waits until no other host has the image open.
pub(super) fn wait_for_other_hosts(image: &RbdImage<'_>) -> Result<(), DiskError> {
    wait_until(image, is_own_address, WATCH_TIMEOUT)
}

pub(in crate::disk::driver) fn wait_until(
    image: &RbdImage<'_>,
    is_allowed: fn(IpAddr) -> bool,
    timeout: Duration,
) -> Result<(), DiskError> {
    let deadline = Instant::now() + timeout;
    while let Some(address) =
        image.pool.watchers(&image.name)?.into_iter().find(|address| !is_allowed(*address))
    {
        if Instant::now() >= deadline {
            return Err(DiskError::OpenElsewhere(address));
        }
        std::thread::sleep(POLL);
    }
    Ok(())
}

fn is_own_address(address: IpAddr) -> bool {
    UdpSocket::bind((address, 0)).is_ok()
}
