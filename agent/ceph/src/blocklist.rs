//! Ceph's blocklist, which fences a host off its RBD images.
//!
//! An entry with port and nonce 0 covers every client at that IP address, also those that start later. Monitors and OSDs are not
//! clients, so those on the same server keep working.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use crate::{CephError, CephPool};

/// The monitor capability for removing entries. `profile rbd` only permits adding them.
pub(crate) const GRANT: &str = r#"allow command "osd blocklist" with blocklistop=rm"#;
/// Ten years. A stale QEMU writes again as soon as its entry expires, by default after an hour.
const LIFETIME_SECONDS: &str = "315360000";
const TIMEOUT: Duration = Duration::from_secs(20);
/// Number of entries that are changed at a time. The monitors commit about once a second, however many changes are waiting.
const PARALLEL_CHANGES: usize = 16;

impl CephPool {
    /// Blocks every client at these addresses. Returns once the monitors have committed the entries.
    pub fn blocklist(&self, addresses: &[IpAddr]) -> Result<(), CephError> {
        for_each_entry(addresses, |entry| self.blocklist_command(&["add", entry, LIFETIME_SECONDS]))
    }

    /// Removes these addresses from the blocklist. Needs no permission if an administrator has done so already.
    pub fn unblock(&self, addresses: &BTreeSet<IpAddr>) -> Result<(), CephError> {
        let listed = addresses_in(&self.blocklist_command(&["ls", "--format=json"])?);
        let listed: Vec<IpAddr> = listed.intersection(addresses).copied().collect();
        for_each_entry(&listed, |entry| self.blocklist_command(&["rm", entry]))
    }

    fn blocklist_command(&self, arguments: &[&str]) -> Result<String, CephError> {
        self.access().call("ceph", &["osd", "blocklist"]).arguments(arguments).timeout(TIMEOUT).run()
    }
}

/// Returns the blocklist entry for all clients at `address`.
pub fn entry(address: IpAddr) -> String {
    format!("{}/0", SocketAddr::new(address, 0))
}

fn for_each_entry(
    addresses: &[IpAddr],
    change: impl Fn(&str) -> Result<String, CephError> + Sync,
) -> Result<(), CephError> {
    addresses.chunks(PARALLEL_CHANGES).try_for_each(|chunk| {
        std::thread::scope(|scope| {
            let threads: Vec<_> =
                chunk.iter().map(|address| scope.spawn(|| change(&entry(*address)))).collect();
            threads.into_iter().try_for_each(|thread| {
                thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)).map(drop)
            })
        })
    })
}

/// Returns the wholly blocked addresses in the output of `osd blocklist ls`, which is not one JSON document in every release.
pub(crate) fn addresses_in(listing: &str) -> BTreeSet<IpAddr> {
    let entries = listing.split('"').filter_map(|text| text.strip_suffix("/0")?.parse::<SocketAddr>().ok());
    entries.filter(|entry| entry.port() == 0).map(|entry| entry.ip()).collect()
}

#[test]
fn only_the_entry_of_a_whole_address_matches() {
    let listing = r#"[{"addr":"110.0.0.1:0/0"},{"addr":"10.0.0.2:0/771"},{"addr":"[fd00::3]:0/0"}][]"#;
    let is = |address: &str| addresses_in(listing).contains(&address.parse::<IpAddr>().unwrap());
    assert_eq!(["110.0.0.1", "10.0.0.1", "10.0.0.2", "fd00::3"].map(is), [true, false, false, true]);
}
