//! The liveness of fencing: once the controllers are healthy, a dead host is fenced, or its status says why not.

use rempart_model::{Command, FenceObstacle, HostName};

use super::Outage;
use crate::simulation::world::World;

/// Time for each stage. It covers an election, and the delay before a new leader lifts a fence.
const STAGE_MS: u64 = 60_000;

impl World {
    /// Lets a host die after it has lost Ceph, alone or together with the other hosts, which then get it back.
    pub(super) fn check_dead_host_is_fenced(&mut self) {
        let with_guest = |world: &World| {
            world.hosts.iter().position(|host| host.guests.values().any(|guest| guest.running))
        };
        self.expect_soon("the earlier outages do not end", |world| {
            world.unlifted_fence().is_none()
                && with_guest(world).is_some()
                && world.invariants.newest.hosts().all(|(_, host)| host.reachable)
        });
        let Some(index) = with_guest(self) else { return };
        let name = self.hosts[index].name.clone();
        let is_total = self.rng.pick(&[false, true]) == Some(&true);
        let is_degraded = |host: &str| is_total || host == name;
        self.hosts.iter_mut().for_each(|host| host.set_ceph_lost(is_degraded(&host.name)));
        self.expect_soon("the hosts do not report the outage of Ceph", |world| {
            let degraded = world.invariants.newest.hosts().filter(|(host, _)| is_degraded(host));
            degraded.flat_map(|(_, host)| &host.report.pools).all(|pool| pool.id.is_none())
        });

        self.log_event(&format!("{name} dies without Ceph"));
        self.hosts[index].outage = Some(Outage::PowerCut);
        self.hosts[index].reboot(&self.ledger);
        // The simulated leader has no loop for this. The delay lets the host's last packets arrive first.
        self.run_until(5_000, |_| false);
        self.commands.push(Command::HostUnreachable(HostName { host: name.clone(), changed_index: None }));
        self.expect_soon("a dead host is not fenced, and no reason is given", |world| {
            if is_total {
                world.invariants.newest.fence_obstacle(&name) == Some(&FenceObstacle::NoPeer)
            } else {
                world.hosts[index].is_blocklisted
            }
        });

        self.hosts.iter_mut().for_each(|host| host.set_ceph_lost(false));
        self.expect_soon("a host that lost Ceph before it died is not fenced", |world| {
            world.hosts[index].is_blocklisted && world.invariants.newest.fence_obstacle(&name).is_none()
        });
        self.hosts[index].outage = None;
    }

    fn expect_soon(&mut self, violation: &str, is_reached: impl Fn(&World) -> bool) {
        if !self.run_until(STAGE_MS, is_reached) {
            self.ledger.violated(|| violation.to_owned());
        }
    }
}
