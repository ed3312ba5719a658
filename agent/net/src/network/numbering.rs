//! Numbers of 24 bits for hosts, fronts and routers. They need no allocation, and do not change when others come or go, except in a collision.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::IpNet;

use crate::network::Network;
use crate::network::mac::Mac;

/// Numbers the hosts of a network by their tunnel addresses. `own` is this host's.
pub(crate) fn hosts(network: &Network, own: IpAddr) -> BTreeMap<IpAddr, u32> {
    let wish = |host: IpAddr| {
        let Mac([.., a, b, c]) = Mac::of_host(host);
        (host, [a, b, c])
    };
    unique(network.hosts(own).into_iter().map(wish).collect())
}

/// Gives each key the number in its three bytes, or the next free one. All hosts resolve a collision alike, because the keys are sorted.
pub(crate) fn unique<K: Ord>(wishes: BTreeMap<K, [u8; 3]>) -> BTreeMap<K, u32> {
    let mut taken = BTreeSet::new();
    let assign = |(key, [a, b, c]): (K, [u8; 3])| {
        let mut number = u32::from_be_bytes([0, a, b, c]);
        while !taken.insert(number) {
            number = (number + 1) % (1 << 24);
        }
        (key, number)
    };
    wishes.into_iter().map(assign).collect()
}

/// Returns the address that has this number in each of the blocks.
pub(crate) fn addresses(blocks: [IpNet; 2], number: u32) -> [IpAddr; 2] {
    blocks.map(|block| match block.addr() {
        IpAddr::V4(first) => Ipv4Addr::from_bits(first.to_bits() + number).into(),
        IpAddr::V6(first) => Ipv6Addr::from_bits(first.to_bits() + u128::from(number)).into(),
    })
}

#[test]
fn colliding_keys_get_different_numbers() {
    let numbers = unique(BTreeMap::from([('a', [255; 3]), ('b', [255; 3]), ('c', [0, 0, 7])]));
    assert_eq!(Vec::from_iter(numbers.into_values()), [0xff_ffff, 0, 7]);
}
