//! Assigns the slots of a front's hash table to its members, by rendezvous hashing.
//!
//! A standby has no conntrack entries, so it must choose the same member as the holder did. Both compute the same table, and a member that
//! joins or leaves moves no slot between the others.

use std::net::IpAddr;

/// Returns the size of the table for a number of members, healthy or not. Each gets its share to within about a third, up to 64.
///
/// Loading slots is the main cost of a front, so few members get a small table. Resizing the table rehashes all connections,
/// which affects an established one only in a later takeover. There are therefore just three sizes.
pub(crate) const fn size(members: usize) -> u64 {
    match members {
        0..=4 => 256,
        5..=16 => 1024,
        _ => 4096,
    }
}

/// Returns the member of each slot, or nothing if there is no member.
pub(crate) fn assign(members: &[IpAddr], slots: u64) -> impl Iterator<Item = IpAddr> {
    let keyed: Vec<(u64, IpAddr)> = members.iter().map(|member| (key(*member), *member)).collect();
    (0..slots).filter_map(move |slot| {
        let slot = mix(slot);
        keyed.iter().max_by_key(|(key, _)| mix(key ^ slot)).map(|(_, member)| *member)
    })
}

fn key(member: IpAddr) -> u64 {
    let add = |hash: u64, byte: &u8| mix(hash ^ u64::from(*byte));
    match member {
        IpAddr::V4(member) => member.octets().iter().fold(0, add),
        IpAddr::V6(member) => member.octets().iter().fold(0, add),
    }
}

/// Scrambles a number as `SplitMix64` does. The standard library's hash may change between releases, and hosts must agree.
const fn mix(number: u64) -> u64 {
    let number = number.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let number = (number ^ (number >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let number = (number ^ (number >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    number ^ (number >> 31)
}

#[test]
fn members_get_even_shares_and_keep_their_slots_when_another_leaves() {
    let all: Vec<IpAddr> = (1..=64).map(|last| IpAddr::from([10, 0, 0, last])).collect();
    for (count, allowed) in [(4, 48..=80), (10, 77..=128), (16, 48..=80), (64, 43..=85)] {
        let table: Vec<IpAddr> = assign(&all[..count], size(count)).collect();
        for member in &all[..count] {
            let share = table.iter().filter(|owner| *owner == member).count();
            assert!(allowed.contains(&share), "{member}, one of {count}, has {share} slots");
        }
    }
    let members = &all[..10];
    let table: Vec<IpAddr> = assign(members, size(10)).collect();
    assert!(
        table.iter().zip(assign(&members[1..], size(9))).all(|(old, new)| *old == new || *old == members[0])
    );
    assert_eq!(assign(&[], size(0)).count(), 0);
}
