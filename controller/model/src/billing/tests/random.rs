//! Compares the statement of a month of random activity with an independent calculation.
//!
//! The test knows what it has asked for. It adds up the monthly rate of that over time, and never looks at an interval.

use rempart_api::action::InstanceAction;

use super::*;
use crate::core::command::ResumeCommand;

/// What the tenant has asked for.
#[derive(Clone, Copy)]
struct Holdings {
    is_big: bool,
    is_on: bool,
    size_gb: u32,
    has_address: bool,
    /// Whether the volume is in Ceph, so that its instance can fail over.
    is_in_ceph: bool,
    failovers: u32,
    /// The factor of all prices.
    factor: u128,
}

impl Holdings {
    /// Returns the monthly rate in millionths.
    fn rate(self) -> u128 {
        let instance = match (self.is_on, self.is_big) {
            (false, _) => 1_000_000,
            (true, false) => 5_000_000,
            (true, true) => 9_000_000,
        };
        self.factor
            * (instance + 1_000_000 * u128::from(self.size_gb) + 2_000_000 * u128::from(self.has_address))
    }

    fn price_list(self) -> Value {
        let times = |price: u128| (price * self.factor).to_string();
        let listed = json!([
            {"item": "instance", "monthly": times(5)}, {"item": "instance", "variant": "big", "monthly": times(9)},
            {"item": "stopped-instance", "monthly": times(1)}, {"item": "volume", "monthly": times(1)},
            {"item": "public-ip", "variant": "ipv4", "monthly": times(2)},
        ]);
        prices("2027-01-01", listed)
    }
}

/// Makes one change. The clock stands still meanwhile, so that the change has an exact time.
fn change(world: &mut World, held: &mut Holdings, choice: u64) {
    let (vm, address) = (instance("vm"), in_workspace(Kind::PublicIp, "ip"));
    match choice % 7 {
        0 => {
            held.is_on = !held.is_on;
            world
                .instance_action(&vm, if held.is_on { InstanceAction::Start } else { InstanceAction::Stop })
                .unwrap();
        }
        1 => {
            held.is_big = !held.is_big;
            world.workflow(&vm, "resize", json!({"sku": if held.is_big { "big" } else { "dxs" }})).unwrap();
        }
        2 => {
            held.size_gb += 1;
            match held.is_in_ceph {
                true => world.updated(&volume("vm"), json!({"sizeGB": held.size_gb, "skuRef": "skus/ceph"})),
                false => world.updated(&volume("boot"), volume_spec(held.size_gb)),
            }
        }
        3 => {
            held.has_address = !held.has_address;
            match held.has_address {
                true => world.created(&address, json!({"version": "IPv4"})),
                false => world.deleted(&address),
            }
        }
        4 => {
            held.factor = u128::from(choice % 5 + 1);
            world.updated(&price_list("first"), held.price_list());
        }
        5 if held.is_in_ceph && held.is_on => {
            world.fail_over();
            held.failovers += 1;
        }
        _ => {
            _ = world.migrate(&format!("m{choice}"), &vm, json!({"cold": choice.is_multiple_of(2)})).unwrap()
        }
    }
    world.settle();
}

/// Passes the lead to a controller that has loaded its state from stored rows, and whose clock is a minute behind.
fn change_leader(world: &mut World) {
    world.done(Command::Billing(BillingCommand::Tick));
    let state = &world.state;
    let (core, objects) =
        serde_json::from_value::<(_, Vec<_>)>(json!([state.core(), Vec::from_iter(state.objects())]))
            .unwrap();
    world.state = crate::State::load(core, state.applied_index(), objects, []);
    world.stop_clock_at(world.clock - 60_000);
}

#[test]
fn month_of_random_activity_matches_an_independent_calculation() {
    let (start, end) = (february().start().unix_ms(), february().end().unix_ms());
    let mut failovers = 0;
    for seed in 0..4_u8 {
        let is_in_ceph = seed.is_multiple_of(2);
        let mut world = if is_in_ceph { World::for_failover(2) } else { World::for_migrations() };
        let mut held = Holdings {
            is_big: false,
            is_on: true,
            size_gb: 1,
            has_address: false,
            is_in_ceph,
            failovers: 0,
            factor: 1,
        };
        world.created(&price_list("first"), held.price_list());
        let budget = Urn::in_tenant(Kind::Budget, "t1", "b");
        world.created(
            &budget,
            json!({"amount": 1_000_000, "currency": "EUR", "forWorkspace": "w1", "enforced": true}),
        );
        let (mut moment, mut expected) = (start, 0);
        wait_until(&mut world, moment);
        for step in 0_u8.. {
            let choice = xxhash_rust::xxh3::xxh3_64(&[seed, step]);
            world.stop_clock_at(moment);
            if step % 4 == 3 {
                change_leader(&mut world);
            }
            change(&mut world, &mut held, choice);
            let rate = rempart_api::billing::Amount(Holdings { is_on: true, ..held }.rate());
            assert_eq!(world.status(&budget)["monthlyRate"], json!(rate), "seed {seed}, step {step}");
            let next =
                (moment + if step == 10 { 2 * DAY_MS } else { (choice >> 40).cast_signed() * 5 }).min(end);
            expected += held.rate() * u128::try_from(next - moment).unwrap();
            if step == 20 {
                let backup = world.state.clone();
                world.stop_clock_at(next - 10_000);
                world.restore(&backup);
                world
                    .apply(Command::Resume(ResumeCommand { without: vec!["h1".into(), "h2".into()] }))
                    .unwrap();
                for host in ["h1", "h2"] {
                    if is_in_ceph { world.come_back(host) } else { world.join(host, "a", migrating_host()) }
                }
                world.settle();
            }
            moment = next;
            if moment == end {
                break;
            }
        }
        world.stop_clock_at(end + HOUR_MS);
        world.done(Command::Billing(BillingCommand::Tick));
        assert_eq!(world.state.held_month(), Some(february()), "seed {seed}");
        close(&mut world, february(), Some(Treatment::Charge)).unwrap();
        let (total, line_count) = (statement(&world, "item").totals[0].amount.0, lines(&world).len() as u128);
        let exact = expected / u128::try_from(end - start).unwrap();
        assert!(total.abs_diff(exact) <= line_count / 2 + 1, "seed {seed}: {total} instead of {exact}");
        failovers += held.failovers;
    }
    assert!(failovers > 0);
}
