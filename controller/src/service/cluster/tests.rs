//! The role that operators see.

use super::*;

#[test]
fn a_controller_is_joining_until_its_promotion_has_ended() {
    let role_of = |id, voters: &[&[u64]]| {
        let voters = voters.iter().map(|set| set.iter().copied().collect()).collect();
        role(id, Some(1), &Members { voters, ..Members::default() }, None)
    };
    assert_eq!(role_of(3, &[]), ReplicaRole::Joining);
    assert_eq!(role_of(3, &[&[1, 2]]), ReplicaRole::Joining);
    assert_eq!(role_of(3, &[&[1, 2], &[1, 2, 3]]), ReplicaRole::Joining, "a removal would be refused");
    assert_eq!(role_of(2, &[&[1, 2], &[1, 2, 3]]), ReplicaRole::Voter);
    assert_eq!(role_of(3, &[&[1, 2, 3]]), ReplicaRole::Voter);
}
