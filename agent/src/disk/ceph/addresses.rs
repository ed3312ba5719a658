//! Every address from which this host has reached a Ceph cluster.
//!
//! A Ceph client identifies itself by the address of its first connection for as long as it runs, and the OSDs check that address
//! against the blocklist. A fence must therefore cover all addresses that the host has used since it booted.

use crate::durable;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::{Path, PathBuf};

/// The history's file in the directory of a connection. Earlier releases ignore it.
const FILE: &str = "client-addresses.json";

/// The addresses of one connection, which outlive a restart of the agent.
#[derive(Debug)]
pub(super) struct AddressHistory {
    path: PathBuf,
    boot_id: String,
    uses: BTreeMap<IpAddr, AddressUse>,
    is_saved: bool,
}

/// The last use of an address, a persistent format.
#[derive(Debug, Serialize, Deserialize)]
struct AddressUse {
    boot_id: String,
    /// Whether the controllers have acknowledged a report of the address in that boot.
    is_reported: bool,
}

impl AddressHistory {
    /// Reads the history of the connection in `directory`.
    pub(super) fn load(directory: &Path, boot_id: &str) -> Self {
        let path = directory.join(FILE);
        let uses = std::fs::read(&path).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok());
        Self { path, boot_id: boot_id.to_owned(), uses: uses.unwrap_or_default(), is_saved: true }
    }

    /// Returns the addresses that a running client may have.
    pub(super) fn since_boot(&self) -> BTreeSet<IpAddr> {
        self.uses
            .iter()
            .filter(|(_, last)| last.boot_id == self.boot_id)
            .map(|(address, _)| *address)
            .collect()
    }

    /// Returns whether this server has used an address in any boot.
    pub(super) fn contains(&self, address: IpAddr) -> bool {
        self.uses.contains_key(&address)
    }

    /// Returns an address of this boot that the controllers may not know yet.
    pub(super) fn unreported(&self) -> Option<IpAddr> {
        self.since_boot().into_iter().find(|address| !self.uses[address].is_reported)
    }

    /// Adds the addresses that are in use now. Returns whether one of them is new in this boot.
    pub(super) fn add(&mut self, addresses: &BTreeSet<IpAddr>) -> bool {
        let new = addresses - &self.since_boot();
        for address in &new {
            self.uses.insert(*address, AddressUse { boot_id: self.boot_id.clone(), is_reported: false });
            self.is_saved = false;
        }
        self.save();
        !new.is_empty()
    }

    /// Notes that the controllers know these addresses.
    pub(super) fn set_reported(&mut self, addresses: impl Iterator<Item = IpAddr>) {
        for address in addresses {
            if let Some(last) = self.uses.get_mut(&address).filter(|last| !last.is_reported) {
                (last.is_reported, self.is_saved) = (true, false);
            }
        }
        self.save();
    }

    /// Writes unsaved changes. After a failure, such as on a full disk, the next check of the storage pool tries again.
    fn save(&mut self) {
        if self.is_saved {
            return;
        }
        let bytes = serde_json::to_vec(&self.uses).map_err(std::io::Error::other);
        match bytes.and_then(|bytes| durable::replace(&self.path, &bytes)) {
            Ok(()) => self.is_saved = true,
            Err(error) => {
                tracing::warn!(file = %self.path.display(), %error, "cannot save this host's addresses")
            }
        }
    }
}

#[test]
fn addresses_outlive_the_agent_and_count_until_the_next_boot() {
    let directory = tempfile::tempdir().unwrap();
    let load = |boot_id| AddressHistory::load(directory.path(), boot_id);
    let [old, new] = [1, 2].map(|last| IpAddr::from([192, 0, 2, last]));
    assert!(load("first").add(&[old].into()));
    load("first").set_reported([old].into_iter());
    assert!(!load("first").add(&[old].into()));
    assert_eq!(load("first").unreported(), None);
    assert!(load("first").add(&[new].into()));
    assert_eq!((load("first").since_boot(), load("first").unreported()), ([old, new].into(), Some(new)));

    assert!(load("second").add(&[old].into()));
    assert_eq!((load("second").since_boot(), load("second").unreported()), ([old].into(), Some(old)));
    assert!(load("second").contains(new));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_history_of_each_release_is_read() {
        for release in ["cbd8cd2c", "de0ae4b2"] {
            let directory = format!("{}/../tests/released/{release}/files", env!("CARGO_MANIFEST_DIR"));
            let history = AddressHistory::load(Path::new(&directory), "a later boot");
            assert!(history.since_boot().is_empty());
            assert!(
                !history.uses.is_empty() && history.uses.values().all(|last| last.is_reported),
                "{history:?}"
            );
        }
    }
}
