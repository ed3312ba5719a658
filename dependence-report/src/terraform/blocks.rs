//! CIDR blocks of networks. Other clouds let a subnet fill its network; Rempart requires it to be inside a larger block, which must
//! be private.

use std::collections::HashSet;
use std::net::Ipv4Addr;

use super::{Estate, index};

/// RFC 1918. No private block is larger.
const PRIVATE: [&str; 3] = ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16"];

/// Doubles each network block that a subnet fills, then drops blocks that are contained in another.
pub(super) fn widen(estate: &mut Estate) {
    let mut subnets = index(estate.subnets.iter_mut().map(|subnet| (subnet.network.clone(), subnet)));
    for network in &mut estate.networks {
        let mut positions = index(network.blocks.iter().cloned().enumerate().map(|(at, block)| (block, at)));
        for subnet in subnets.get_mut(&network.id).into_iter().flatten() {
            let filled = positions.get_mut(&subnet.block).filter(|found| !found.is_empty());
            let (Some(filled), Some((first, length @ 1..))) = (filled, parse(&subnet.block)) else {
                continue;
            };
            if PRIVATE.contains(&subnet.block.as_str()) {
                (subnet.block, subnet.is_halved) = (format!("{first}/{}", length + 1), true);
            } else {
                let (at, doubled) =
                    (filled.remove(0), format!("{}/{}", start(first, length - 1), length - 1));
                positions.entry(doubled.clone()).or_default().push(at);
                network.blocks[at] = doubled;
            }
        }
        let all: HashSet<(Ipv4Addr, u32)> = network.blocks.iter().filter_map(|block| parse(block)).collect();
        let mut seen = HashSet::new();
        network.blocks.retain(|block| {
            parse(block).is_none_or(|(first, length)| {
                seen.insert((first, length))
                    && !(0..length).any(|shorter| all.contains(&(start(first, shorter), shorter)))
            })
        });
    }
}

/// Parses an IPv4 CIDR block.
fn parse(block: &str) -> Option<(Ipv4Addr, u32)> {
    let (first, length) = block.split_once('/')?;
    Some((first.parse().ok()?, length.parse().ok().filter(|length| *length <= 32)?))
}

/// Returns the first address of the block with prefix `length` that contains `address`.
fn start(address: Ipv4Addr, length: u32) -> Ipv4Addr {
    (address.to_bits() & u32::MAX.checked_shl(32 - length).unwrap_or(0)).into()
}
