//! The last defence against a second writer, for which files have QEMU's lock: Ceph lists the clients that have an image open.
//!
//! This is not fencing: a host that cannot reach Ceph is not listed, and may write again later. `fencing::watches` replaces
//! the watches that guests have lost.

use super::image::RbdImage;
use crate::disk::DiskError;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::{Duration, Instant};

/// Time for Ceph to notice that a client is gone, such as the QEMU that a live migration has killed.
pub(super) const WATCH_TIMEOUT: Duration = Duration::from_secs(45);
const POLL: Duration = Duration::from_secs(2);

/// Waits until only clients at this host's `own` addresses have the image open.
pub(in crate::disk::driver) fn wait_for_other_hosts(
    image: &RbdImage<'_>,
    own: &BTreeSet<IpAddr>,
    timeout: Duration,
) -> Result<(), DiskError> {
    let deadline = Instant::now() + timeout;
    while let Some(address) =
        image.pool.watchers(&image.name)?.into_iter().find(|address| !own.contains(address))
    {
        if Instant::now() >= deadline {
            return Err(DiskError::OpenElsewhere(address));
        }
        std::thread::sleep(POLL);
    }
    Ok(())
}
