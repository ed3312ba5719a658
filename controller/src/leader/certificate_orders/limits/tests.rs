use super::*;

fn certificate(tenant: u32) -> Urn {
    Urn::in_workspace(rempart_api::Kind::Certificate, &format!("t{tenant}"), "w", "c")
}

#[test]
fn tenants_and_the_cloud_have_a_burst_of_orders_and_then_a_steady_rate() {
    let (mut limits, start) = (OrderLimits::default(), Instant::now());
    let mut admitted = |(tenant, minutes): (u32, u32)| {
        (0..99)
            .filter(|_| limits.admit(&certificate(tenant), &BTreeSet::new(), start + MINUTE * minutes))
            .count()
    };
    assert_eq!([(0, 0), (1, 1), (0, 2), (0, 60)].map(&mut admitted), [50, 50, 0, 20]);
    assert_eq!((0..9).map(|tenant| admitted((tenant, 999))).sum::<usize>(), 250);
    limits.pause_until(start + MINUTE * 2000);
    assert_eq!(
        [1999, 2000].map(|minutes| limits.admit(&certificate(0), &BTreeSet::new(), start + MINUTE * minutes)),
        [false, true]
    );
}

#[test]
fn a_name_that_is_retried_all_year_is_never_paused() {
    let (mut limits, start, names) = (OrderLimits::default(), Instant::now(), ["a.example".to_owned()]);
    let attempts = Vec::from_iter((0..365 * 24 * 60).step_by(10).filter(|minutes| {
        let now = start + MINUTE * *minutes;
        let is_admitted = limits.admit(&certificate(0), &names.clone().into(), now);
        is_admitted.then(|| limits.count_failures(&certificate(0), &names, now)).is_some()
    }));
    assert_eq!(attempts.len(), 100 + 364);
}

#[test]
fn one_tenant_cannot_use_up_the_registrations() {
    let (mut limits, now) = (OrderLimits::default(), Instant::now());
    let mut admit =
        |(tenant, account)| limits.admit_account(&certificate(tenant), Uuid::from_u128(account), now);
    assert_eq!((0..20).filter(|account| admit((0, *account))).count(), 4);
    assert_eq!([(0, 3), (1, 99)].map(admit), [true, true]);
}
