//! Tests of the verdict when replicas' digests differ.

use super::*;

fn members(voters: &[&[u64]]) -> Members {
    let voters: Vec<BTreeSet<u64>> = voters.iter().map(|set| set.iter().copied().collect()).collect();
    let addresses = voters.iter().flatten().map(|id| (*id, String::new())).collect();
    Members { voters, addresses, ..Members::default() }
}

fn check(voters: &[&[u64]], reported: &[(u64, &str)], expected: DigestComparison) {
    let reported = reported.iter().map(|(id, digest)| (*id, (*digest).to_owned())).collect();
    assert_eq!(compare_digests(&members(voters), &reported), expected, "{voters:?} {reported:?}");
}

fn differ(agreed: &str, wrong: &[u64]) -> DigestComparison {
    DigestComparison::Differ { agreed: agreed.to_owned(), wrong: wrong.iter().copied().collect() }
}

#[test]
fn majority_of_all_voters_decides() {
    let three: &[&[u64]] = &[&[1, 2, 3]];
    check(three, &[(1, "a"), (2, "a"), (3, "a")], DigestComparison::Same);
    check(three, &[(1, "a"), (2, "a")], DigestComparison::Same);
    check(three, &[(1, "a")], DigestComparison::Unknown);
    check(three, &[], DigestComparison::Unknown);
    check(three, &[(1, "a"), (2, "b"), (3, "a")], differ("a", &[2]));
    check(three, &[(1, "a"), (2, "b")], DigestComparison::NoMajority);
    check(three, &[(1, "a"), (2, "b"), (3, "c")], DigestComparison::NoMajority);
    // A learner is checked, but does not count towards the majority.
    check(three, &[(1, "a"), (2, "a"), (4, "b")], differ("a", &[4]));
    check(&[&[1, 2]], &[(1, "a"), (2, "b"), (3, "b")], DigestComparison::NoMajority);
    check(&[&[1, 2, 3, 4]], &[(1, "a"), (2, "a"), (3, "b"), (4, "b")], DigestComparison::NoMajority);
}

#[test]
fn joint_consensus_needs_both_sets_to_agree() {
    let changing: &[&[u64]] = &[&[1, 2, 3], &[2, 3, 4]];
    check(changing, &[(1, "a"), (2, "a"), (3, "b"), (4, "b")], DigestComparison::NoMajority);
    check(changing, &[(1, "b"), (2, "a"), (3, "a"), (4, "a")], differ("a", &[1]));
}
