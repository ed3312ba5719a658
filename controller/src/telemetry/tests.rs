use rempart_api::Timestamp;
use rempart_api::failover::{FailoverItem, FailoverStatus, FenceHold, FenceState};
use rempart_api::migration::{
    DrainFallback, DrainItem, DrainItemState, DrainStatus, MigrationOutcome, MigrationPhase,
    MigrationProgress,
};

use super::*;

fn assert_series(metrics: &ScrapeMetrics, expected: &[&str]) {
    // Only the debug form shows the text, with escaped quotes and line breaks.
    let text = format!("{metrics:?}").replace("\\\"", "").replace("\\n", "\n");
    for line in expected {
        assert!(text.lines().any(|found| found == *line), "{line} is not in\n{text}");
    }
}

#[test]
fn host_is_counted_once_by_its_most_severe_state() {
    assert_eq!(PHASES.len(), 6);
    // Every phase must be listed: a new one would be counted as "other", which is not monitored.
    for (phase_of, name) in PHASES {
        assert_eq!(phase(phase_of), name);
    }
    assert_eq!(Census::of(&State::default()), Census::default());
}

#[test]
fn migrations_are_counted_by_phase_and_for_an_hour_by_outcome() {
    let minute = |minute: i64| Timestamp::from_unix_ms(minute * 60_000);
    let migration = |phase, outcome, since| MigrationProgress {
        phase,
        outcome,
        since: minute(since),
        ..MigrationProgress::default()
    };
    let failed = Some(MigrationOutcome::Failed);
    let stored = [
        migration(MigrationPhase::Transferring, None, 0),
        migration(MigrationPhase::CleaningUp, failed, 99),
        migration(MigrationPhase::Finished, failed, 41),
        migration(MigrationPhase::Finished, failed, 40),
    ];
    let mut metrics = ScrapeMetrics::default();
    migrations::add_series(&mut metrics, &stored.each_ref(), minute(100));
    assert_series(
        &metrics,
        &[
            "rempart_migrations{phase=queued} 0",
            "rempart_migrations{phase=transferring} 1",
            "rempart_migrations{phase=cleaning-up} 1",
            "rempart_migrations_finished_last_hour{outcome=succeeded} 0",
            "rempart_migrations_finished_last_hour{outcome=failed} 1",
        ],
    );
}

#[test]
fn drain_is_exported_with_its_remaining_resources() {
    let item = DrainItem {
        message_id: None,
        resource: "vm".to_owned(),
        state: DrainItemState::Blocked,
        message: String::new(),
    };
    let drain = DrainStatus {
        since: Timestamp::from_unix_ms(0),
        fallback: DrainFallback::None,
        settled: true,
        running: 1,
        remaining: vec![item; 2],
    };
    let mut metrics = ScrapeMetrics::default();
    hosts::drains(&[("h1", "a", &drain)], &mut metrics);
    assert_series(
        &metrics,
        &[
            "rempart_host_drain_guests{host=h1,zone=a} 1",
            "rempart_host_drain_resources{host=h1,zone=a,state=blocked} 2",
            "rempart_host_drain_resources{host=h1,zone=a,state=migrating} 0",
        ],
    );
}

#[test]
fn failover_is_exported_with_its_hold_and_remaining_resources() {
    let item = |automatic, blocked| FailoverItem {
        blocked_id: None,
        resource: "vm".to_owned(),
        automatic,
        blocked,
        local_volumes: Vec::new(),
    };
    let status = FailoverStatus {
        state: FenceState::Unfenced,
        since: None,
        hold: Some(FenceHold::ManyHostsSilent),
        blocklisted: Vec::new(),
        powering_off: false,
        confirmed_by: None,
        recovering: false,
        evicted: 0,
        remaining: vec![item(true, Some(String::new())), item(false, None), item(false, None)],
    };
    let mut metrics = ScrapeMetrics::default();
    let fenced = FailoverStatus { state: FenceState::Fenced, hold: None, ..status.clone() };
    failover::add_series(&mut metrics, &[("h1", "a", &status), ("h2", "a", &fenced)]);
    assert_series(
        &metrics,
        &[
            "rempart_host_fence{host=h1,zone=a,state=unfenced} 1",
            "rempart_host_failover_held{host=h1,zone=a,reason=many-hosts-silent} 1",
            "rempart_host_failover_resources{host=h1,zone=a,state=automatic} 1",
            "rempart_host_failover_resources{host=h1,zone=a,state=blocked} 0",
            "rempart_host_failover_resources{host=h2,zone=a,state=blocked} 1",
            "rempart_host_failover_resources{host=h1,zone=a,state=manual} 2",
        ],
    );
}
