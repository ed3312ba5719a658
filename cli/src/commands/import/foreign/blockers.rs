//! The reasons that keep a guest from being imported.

use std::collections::BTreeSet;

use rempart_foreign_vm::Guest;

use super::options::GuestOptions;
use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::session::Session;
use crate::plumbing::untrusted::sanitise;

/// Fails with all the blockers of these guests, if they have any.
pub(super) fn check(guests: &[(String, Guest)], blockers: impl Fn(&Guest) -> Vec<String>) -> Result<()> {
    let line = |guest: &Guest, why| sanitise(&format!("{:?} cannot be imported: {why}", guest.name));
    let lines: Vec<_> = guests
        .iter()
        .flat_map(|(_, guest)| blockers(guest).into_iter().map(move |why| line(guest, why)))
        .collect();
    if lines.is_empty() { Ok(()) } else { Err(Failure::new(Exit::Refused, lines.join("\n"))) }
}

/// Names the port groups and bridges that have no network. A default would silently join the guests of separate networks.
pub(super) fn unmapped_networks(session: &Session<'_>, options: &GuestOptions, guest: &Guest) -> Vec<String> {
    let unmapped = guest
        .nics
        .iter()
        .filter(|nic| options.network_of(nic).or(session.settings.network.as_deref()).is_none());
    let networks: BTreeSet<&String> = unmapped.map(|nic| &nic.network).collect();
    networks
        .iter()
        .map(|network| format!("the network {network:?} needs --map-network or --network"))
        .collect()
}
