//! Blocks of networks. Elsewhere a subnet may fill its network; here it has to be inside of a larger block, which has to be private.

use std::net::Ipv4Addr;

use super::Estate;

/// RFC 1918. No private block is larger.
const PRIVATE: [&str; 3] = ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16"];

/// Doubles the blocks that a subnet fills, and leaves out those that are inside of another then.
pub(super) fn make_room(estate: &mut Estate) {
    for network in &mut estate.networks {
        for subnet in estate.subnets.iter_mut().filter(|subnet| subnet.network == network.id) {
            let filled = network.blocks.iter_mut().find(|block| **block == subnet.block);
            let (Some(filled), Some((first, length @ 1..))) = (filled, parse(&subnet.block)) else {
                continue;
            };
            if PRIVATE.contains(&filled.as_str()) {
                (subnet.block, subnet.is_halved) = (format!("{first}/{}", length + 1), true);
            } else {
                *filled = format!("{}/{}", start(first, length - 1), length - 1);
            }
        }
        let mut apart: Vec<String> = Vec::new();
        for block in std::mem::take(&mut network.blocks) {
            if !apart.iter().any(|other| contains(other, &block)) {
                apart.retain(|other| !contains(&block, other));
                apart.push(block);
            }
        }
        network.blocks = apart;
    }
}

/// Of an IPv4 block.
fn parse(block: &str) -> Option<(Ipv4Addr, u32)> {
    let (first, length) = block.split_once('/')?;
    Some((first.parse().ok()?, length.parse().ok().filter(|length| *length <= 32)?))
}

/// The first address of the block of this length that has `address`.
fn start(address: Ipv4Addr, length: u32) -> Ipv4Addr {
    (address.to_bits() & u32::MAX.checked_shl(32 - length).unwrap_or(0)).into()
}

fn contains(outer: &str, inner: &str) -> bool {
    let (Some((first, length)), Some((other, longer))) = (parse(outer), parse(inner)) else { return false };
    length <= longer && start(other, length) == first
}
