use super::*;

fn wait(allowance: &Allowance, now: Instant) -> u64 {
    match allowance.check("", now) {
        Err(ApiError::RateLimited { seconds, .. }) => seconds,
        _ => 0,
    }
}

#[test]
fn an_idle_key_saves_up_exactly_one_minute() {
    for limit in [1, 7, 600] {
        let mut allowance =
            Allowance { per_minute: NonZeroU32::new(limit).unwrap(), full_at: Instant::now() };
        let now = allowance.full_at + 60 * MINUTE;
        for _ in 0..limit {
            assert_eq!(wait(&allowance, now), 0);
            allowance.spend(1, now);
        }
        assert_eq!(wait(&allowance, now), 60_u64.div_ceil(limit.into()));
    }
}

#[test]
fn a_debt_is_repaid_after_exactly_the_announced_time() {
    let now = Instant::now();
    let mut allowance = Allowance { per_minute: NonZeroU32::new(60).unwrap(), full_at: now };
    allowance.spend(200, now);
    assert_eq!(
        [0, 140, 141].map(|seconds| wait(&allowance, now + Duration::from_secs(seconds))),
        [141, 1, 0]
    );
}
