//! The end of a former host's access to Ceph.

use rempart_api::Kind;

use super::*;

fn pending(world: &World) -> Vec<(String, bool, Option<String>)> {
    let revocations = world.state.ceph_revocations();
    revocations
        .map(|(host, revocation)| (host.to_owned(), revocation.is_distrusted, revocation.trouble))
        .collect()
}

fn report(world: &mut World, host: &str, age: u64, trouble: Option<&str>) {
    let revocation = world.state.core.ceph_revocations[host].clone();
    let pool = *revocation.pools.keys().next().unwrap();
    let step = FailoverStep::CephRevoked {
        revocation: revocation.id - age,
        pool,
        trouble: trouble.map(str::to_owned),
    };
    world.done(Command::Failover(Box::new(FailoverCommand { host: host.to_owned(), step })));
}

#[test]
fn revocation_outlives_the_host_until_a_peer_has_completed_it() {
    let mut world = World::for_failover(3);
    world.upgrade(7);
    world.enrol("h2", 'a', None).unwrap();
    world.host_action("h2", HostAction::Revoke).unwrap();
    for host in ["h2", "h3"] {
        world.deleted(&Urn::global(Kind::Host, host));
    }
    report(&mut world, "h2", 0, Some("it is a monitor"));
    report(&mut world, "h3", 1, None);
    assert_eq!(
        pending(&world),
        [("h2".into(), true, Some("it is a monitor".into())), ("h3".into(), false, None)]
    );
    report(&mut world, "h2", 0, None);
    world.come_back("h3");
    assert!(world.state.core.ceph_revocations.is_empty());
}

#[test]
fn revocation_continues_if_a_server_without_ceph_takes_the_name() {
    let mut world = World::for_failover(3);
    world.upgrade(7);
    world.deleted(&Urn::global(Kind::Host, "h3"));
    world.join("h3", "a", host_report());
    world.enrol("h3", 'b', None).unwrap();
    let long_error = "no route\n".repeat(1000);
    report(&mut world, "h3", 0, Some(&long_error));
    assert_eq!(pending(&world).len(), 1);
    assert!(world.state.core.ceph_revocations["h3"].has_trouble(&long_error));
}
