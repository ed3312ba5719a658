//! The cluster version.

use crate::core::answer::Answer;
use crate::core::command::*;
use crate::core::refusal::RefusalClass;
use crate::core::version::ClusterVersion;
use crate::fixture::*;

fn upgrade(version: u32) -> Command {
    Command::Upgrade(UpgradeCommand { version: ClusterVersion(version) })
}

#[test]
fn cluster_version_only_increments_by_one() {
    let mut world = World::at(1).with_host();
    assert_eq!(world.state.core().version, ClusterVersion::FIRST);
    refused(world.apply(upgrade(3)), RefusalClass::Conflict, "its next version is 2, not 3");
    assert_eq!(world.apply(upgrade(2)), Ok(Answer::Done));
    // Two leaders proposed the same upgrade.
    assert_eq!(world.apply(upgrade(2)), Ok(Answer::Done));
    assert_eq!(world.apply(upgrade(1)), Ok(Answer::Done));
    assert_eq!(world.state.core().version, ClusterVersion(2));
}

#[test]
fn new_commands_require_their_cluster_version() {
    let mut world = World::at(1).with_host();
    let compare = Command::Digest(DigestCommand { agreed: None });
    refused(world.apply(compare.clone()), RefusalClass::Conflict, "needs cluster version 2");
    assert_eq!(world.apply(upgrade(2)), Ok(Answer::Done));
    assert_eq!(world.apply(compare), Ok(Answer::Done));
}

#[test]
fn unsupported_cluster_version_is_explained() {
    let newer = ClusterVersion::NEWEST.next().check_known().unwrap_err();
    assert!(newer.contains("Install the release that the other controllers run"), "{newer}");
    // Stored data of every release opens.
    for version in 1..=ClusterVersion::NEWEST.0 {
        assert_eq!(ClusterVersion(version).check_known(), Ok(()));
    }
    let none = ClusterVersion(0).check_known().unwrap_err();
    assert!(none.contains("the lowest version that any release writes"), "{none}");
}

#[test]
fn founding_at_the_newest_version_runs_the_migrations() {
    let founded = World::hostless();
    let mut upgraded = World::at(1).hostless();
    upgraded.upgrade(ClusterVersion::NEWEST.0);
    let [founded, upgraded] = [&founded, &upgraded].map(|world| world.state.core());
    assert_eq!(founded.version, upgraded.version);
    assert!(founded.metered.is_some() && upgraded.metered.is_some());
}
