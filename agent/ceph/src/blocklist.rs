//! Ceph's blocklist, which fences a host off its RBD images.
//!
//! An entry with port and nonce 0 covers every client at that IP address, also those that start later. Monitors and OSDs are not
//! clients, so those on the same server keep working.

use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::time::Duration;

use crate::{CephError, CephPool};

/// The monitor capability for removing entries. `profile rbd` only permits adding them.
pub(crate) const GRANT: &str = r#"allow command "osd blocklist" with blocklistop=rm"#;
/// Ten years. A stale QEMU writes again as soon as its entry expires, by default after an hour.
const LIFETIME_SECONDS: &str = "315360000";
const TIMEOUT: Duration = Duration::from_secs(20);

impl CephPool {
    /// Returns the source addresses of this host's routes to the monitors. Sends no packet.
    pub fn client_addresses(&self) -> Vec<IpAddr> {
        let source = |monitor: &SocketAddr| {
            let socket = UdpSocket::bind(if monitor.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" }).ok()?;
            socket.connect(monitor).and_then(|()| socket.local_addr()).ok().map(|own| own.ip())
        };
        let mut addresses: Vec<IpAddr> = self.monitors.iter().filter_map(source).collect();
        addresses.sort_unstable();
        addresses.dedup();
        addresses
    }

    /// Blocks every client at `address`. Returns once the monitors have committed the entry.
    pub fn blocklist(&self, address: IpAddr) -> Result<(), CephError> {
        self.blocklist_command(&["add", &entry(address), LIFETIME_SECONDS]).map(drop)
    }

    /// Removes this host's addresses from the blocklist. Needs no permission if an administrator has done so already.
    pub fn leave_blocklist(&self) -> Result<(), CephError> {
        let listing = self.blocklist_command(&["ls", "--format=json"])?;
        let mut own = self.client_addresses().into_iter().filter(|address| is_listed(&listing, *address));
        own.try_for_each(|address| self.blocklist_command(&["rm", &entry(address)]).map(drop))
    }

    fn blocklist_command(&self, arguments: &[&str]) -> Result<String, CephError> {
        self.access().call("ceph", &["osd", "blocklist"]).arguments(arguments).timeout(TIMEOUT).run()
    }
}

/// Returns the blocklist entry for all clients at `address`.
pub fn entry(address: IpAddr) -> String {
    format!("{}/0", SocketAddr::new(address, 0))
}

/// Searches the output of `osd blocklist ls`, which is not one JSON document in every release.
pub(crate) fn is_listed(listing: &str, address: IpAddr) -> bool {
    listing.contains(&format!("\"{}\"", entry(address)))
}

#[test]
fn only_the_entry_of_a_whole_address_matches() {
    let listing = r#"[{"addr":"110.0.0.1:0/0"},{"addr":"10.0.0.2:0/771"},{"addr":"[fd00::3]:0/0"}][]"#;
    let is = |address: &str| is_listed(listing, address.parse().unwrap());
    assert_eq!(["110.0.0.1", "10.0.0.1", "10.0.0.2", "fd00::3"].map(is), [true, false, false, true]);
}
