//! The bugs that the simulator must find. Each is planted in production code, or in the simulated Postgres.
//! `docs/design/fault-testing.md` lists the location of each and the check that finds it.

/// Bugs that are found within seconds, which `make soak PART=simulation` verifies. The names are those passed to `planted`.
pub(super) const QUICK: [&str; 15] = [
    "fsync-skipped",
    "vote-not-durable",
    "apply-skips-one",
    "answers-before-the-state-is-published",
    "change-dropped",
    "deletion-not-written",
    "answer-not-written",
    "answers-not-loaded",
    "flushed-before-the-commit",
    "mark-in-a-second-transaction",
    "quota-unchecked",
    "address-given-twice",
    "epoch-runs-back",
    "usage-not-written",
    "interval-starts-at-creation",
];

/// Bugs of migrations, which only some seeds have. `make soak PART=simulation` verifies the first two.
pub(super) const OF_MIGRATIONS: [&str; 3] =
    ["target-runs-before-the-handover", "aborted-without-the-source", "copy-deleted-before-the-proof"];

/// Bugs of failovers, each with a seed that finds it. `make soak PART=simulation` verifies them.
pub(super) const OF_FAILOVERS: [(&str, u64); 2] =
    [("restart-before-the-proof", 5), ("lifted-under-a-stale-guest", 5)];

/// Bugs that take several seeds to find. Only `make soak PART=planted-bugs` verifies them.
pub(super) const SLOW: [&str; 18] = [
    "log-answers-before-the-fsync",
    "durable-when-written",
    "truncation-skipped",
    "read-index-without-a-quorum",
    "old-ballot",
    "purge-takes-one-more",
    "snapshot-before-postgres",
    "install-does-not-wait-for-postgres",
    "snapshot-without-answers",
    "repeated-request-done-again",
    "precondition-skipped",
    "clock-runs-back",
    "room-unchecked",
    "room-not-given-back",
    "disk-on-another-host",
    "generation-ignored",
    "gone-before-the-host-says-so",
    "never-told-to-go",
];
