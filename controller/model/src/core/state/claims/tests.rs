use std::collections::BTreeMap;

use proptest::prelude::*;
use rempart_api::Kind;

use super::*;

fn owner(number: u8) -> Urn {
    Urn::global(Kind::Nic, &format!("n{number}"))
}

fn claim(space: &ClaimSpace, first: u128, last: u128) -> Claim {
    Claim { space: space.clone(), first, last }
}

#[test]
fn extreme_numbers_can_be_claimed() {
    let mut claims = Claims::default();
    let space = ClaimSpace::Public(IpVersion::V6);
    claims.claim(claim(&space, u128::MAX, u128::MAX), &owner(1));
    claims.claim(claim(&space, 0, 0), &owner(2));
    assert_eq!(claims.next_free(&space, u128::MAX), None);
    assert_eq!(claims.next_free(&space, 0), Some(1));
    claims.release(claim(&space, u128::MAX, u128::MAX), &owner(1));
    claims.release(claim(&space, 0, 0), &owner(2));
    assert_eq!(claims, Claims::default());
}

#[test]
fn only_the_owner_releases_a_claim() {
    let mut claims = Claims::default();
    claims.claim(claim(&ClaimSpace::Mac, 4, 4), &owner(1));
    claims.claim(claim(&ClaimSpace::Mac, 4, 4), &owner(2));
    claims.release(claim(&ClaimSpace::Mac, 4, 4), &owner(2));
    claims.release(claim(&ClaimSpace::Mac, 4, 5), &owner(1));
    assert_eq!(claims.holder(&ClaimSpace::Mac, 4, 4), Some(&owner(1)));
}

proptest! {
    /// Compares the index with the simplest reference model: a map of single numbers.
    #[test]
    fn claims_match_a_reference_map(steps in prop::collection::vec((any::<bool>(), 0..2u8, 0..40u8, 1..6u8), 1..80)) {
        let spaces = [ClaimSpace::Public(IpVersion::V4), ClaimSpace::Mac];
        let mut claims = Claims::default();
        let mut model = BTreeMap::<(u8, u128), u8>::new();
        let mut held = Vec::<(u8, u128, u128, u8)>::new();
        for (number, (is_claim, space, first, length)) in (0u8..).zip(steps) {
            let (first, last) = (u128::from(first), u128::from(first + length - 1));
            let claim_space = &spaces[usize::from(space)];
            if is_claim {
                let free = (first..=last).all(|at| !model.contains_key(&(space, at)));
                prop_assert_eq!(claims.holder(claim_space, first, last).is_none(), free);
                claims.claim(claim(claim_space, first, last), &owner(number));
                if free {
                    model.extend((first..=last).map(|at| ((space, at), number)));
                    held.push((space, first, last, number));
                }
            } else if !held.is_empty() {
                let (space, first, last, number) = held.swap_remove(usize::from(length) % held.len());
                claims.release(claim(&spaces[usize::from(space)], first, last), &owner(number));
                model.retain(|_, holder| *holder != number);
            }
            for (space, claim_space) in (0..2u8).zip(&spaces) {
                for at in 0..48u128 {
                    let holder = model.get(&(space, at)).map(|number| owner(*number));
                    prop_assert_eq!(claims.holder(claim_space, at, at).cloned(), holder);
                    let free = (at..).find(|at| !model.contains_key(&(space, *at)));
                    prop_assert_eq!(claims.next_free(claim_space, at), free);
                }
                let listed: Vec<_> = claims.within(claim_space, 10, 20).map(|(start, end, _)| (start, end)).collect();
                let mut expected: Vec<_> = held.iter()
                    .filter(|(at, first, last, _)| *at == space && *first <= 20 && *last >= 10)
                    .map(|(_, first, last, _)| (*first, *last)).collect();
                expected.sort_unstable();
                prop_assert_eq!(listed, expected);
            }
        }
    }
}
