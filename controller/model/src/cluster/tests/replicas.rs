//! Membership changes of controllers.

use crate::core::answer::Answer;
use crate::core::command::*;
use crate::core::refusal::RefusalClass;
use crate::fixture::*;

fn join(replica_id: u64, address: &str) -> Command {
    Command::Replica(ReplicaCommand {
        replica_id,
        intent: ReplicaIntent::Join { address: address.to_owned() },
    })
}

fn leave(replica_id: u64) -> Command {
    Command::Replica(ReplicaCommand { replica_id, intent: ReplicaIntent::Leave })
}

#[test]
fn replica_id_is_never_reused() {
    let mut world = World::new();
    assert_eq!(world.apply(join(4, "10.0.0.4:7080")), Ok(Answer::Accepted));
    // A retry after a lost answer.
    assert_eq!(world.apply(join(4, "10.0.0.4:7080")), Ok(Answer::Accepted));
    assert_eq!(world.apply(join(4, "10.0.0.5:7080")), Ok(Answer::Accepted), "the first address was wrong");
    assert_eq!(
        world.state.core().replicas.get(&4),
        Some(&ReplicaIntent::Join { address: "10.0.0.5:7080".to_owned() })
    );
    assert_eq!(world.apply(leave(4)), Ok(Answer::Accepted));
    assert_eq!(world.apply(leave(4)), Ok(Answer::Accepted));
    refused(world.apply(join(4, "10.0.0.4:7080")), RefusalClass::Conflict, "ids are never reused");
    // A founding member, which `State` did not list.
    assert_eq!(world.apply(leave(1)), Ok(Answer::Accepted));
    refused(world.apply(join(1, "10.0.0.1:7080")), RefusalClass::Conflict, "ids are never reused");
    let known: Vec<u64> = world.state.core().replicas.keys().copied().collect();
    assert_eq!(known, [1, 4]);
}

#[test]
fn replica_address_must_be_host_and_port() {
    let mut world = World::new();
    for address in
        ["", "host", "host:", ":7080", "host:0", "host:70800", "a b:1", "user@host:1", "http://host:1"]
    {
        refused(world.apply(join(4, address)), RefusalClass::Invalid, "HOST:PORT");
    }
    for (id, address) in [(4, "c4.example.org:7080"), (5, "[2001:db8::5]:7080"), (6, "192.0.2.6:1")] {
        assert_eq!(world.apply(join(id, address)), Ok(Answer::Accepted));
    }
}
