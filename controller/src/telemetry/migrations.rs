//! Numbers of migrations, by phase and by outcome.
//!
//! Outcomes are counted from the stored migrations, over a fixed period. A counter would restart with each controller and grow
//! while it replays its log, whereas these gauges are the same on all controllers.

use rempart_api::Timestamp;
use rempart_api::migration::{MigrationOutcome, MigrationPhase, MigrationProgress};
use rempart_daemon::metrics::ScrapeMetrics;

const UNFINISHED_PHASES: [MigrationPhase; 6] = [
    MigrationPhase::Preparing,
    MigrationPhase::Queued,
    MigrationPhase::Stopping,
    MigrationPhase::Transferring,
    MigrationPhase::Confirming,
    MigrationPhase::CleaningUp,
];

const OUTCOMES: [MigrationOutcome; 4] = [
    MigrationOutcome::Succeeded,
    MigrationOutcome::Failed,
    MigrationOutcome::Cancelled,
    MigrationOutcome::Superseded,
];

const HOUR_MS: i64 = 60 * 60 * 1000;

/// Adds the series of the stored migrations.
pub(super) fn add_series(metrics: &mut ScrapeMetrics, migrations: &[&MigrationProgress], now: Timestamp) {
    let count = |matches: &dyn Fn(&MigrationProgress) -> bool| {
        migrations.iter().filter(|migration| matches(migration)).count() as u64
    };
    metrics.gauge(
        "rempart_migrations",
        UNFINISHED_PHASES.map(|phase| ([("phase", phase.name())], count(&|one| one.phase == phase))),
    );
    let is_recent = |one: &MigrationProgress| {
        one.phase == MigrationPhase::Finished && now.unix_ms() - one.since.unix_ms() < HOUR_MS
    };
    metrics.gauge(
        "rempart_migrations_finished_last_hour",
        OUTCOMES.map(|outcome| {
            ([("outcome", outcome.name())], count(&|one| one.outcome == Some(outcome) && is_recent(one)))
        }),
    );
}
