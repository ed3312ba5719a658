//! Run times and retention around clock changes and period boundaries.

use super::*;
use crate::storage::backups::schedule::retention;

/// Returns the times of the first backups of a schedule that is created at `start`, if each is made on time.
fn runs(spec: &ScheduleSpec, start: &str, count: usize) -> Vec<Timestamp> {
    let zone = LocalZone::of(spec);
    let cadence = Cadence::new(spec, &zone, utc(start));
    let first = cadence.due_at(utc(start), None);
    std::iter::successors(Some(first), |last| Some(cadence.due_at(utc(start), Some(*last))))
        .take(count)
        .collect()
}

#[test]
fn each_local_time_runs_once_when_clocks_change() {
    const PARIS: &str = "Europe/Paris";
    const LORD_HOWE: &str = "Australia/Lord_Howe";
    // Zone, time of day, interval, and in UTC the schedule's creation followed by its first runs.
    let cases = [
        // 02:00 becomes 03:00 at 01:00 UTC on 28 March.
        (PARIS, "02:30", 24, ["03-27 00:00", "03-27 01:30", "03-28 01:30", "03-29 00:30"]),
        (PARIS, "02:00", 24, ["03-27 00:00", "03-27 01:00", "03-28 01:00", "03-29 00:00"]),
        (PARIS, "03:00", 24, ["03-27 00:00", "03-27 02:00", "03-28 01:00", "03-29 01:00"]),
        (PARIS, "02:30", 24, ["03-28 01:10", "03-28 01:30", "03-29 00:30", "03-30 00:30"]),
        (PARIS, "02:30", 1, ["03-28 00:00", "03-28 00:30", "03-28 01:30", "03-28 02:30"]),
        (PARIS, "02:30", 168, ["03-20 12:00", "03-21 01:30", "03-28 01:30", "04-04 00:30"]),
        (PARIS, "02:30", 48, ["03-27 12:00", "03-28 01:30", "03-30 00:30", "04-01 00:30"]),
        // 03:00 becomes 02:00 at 01:00 UTC on 31 October.
        (PARIS, "02:30", 24, ["10-30 00:00", "10-30 00:30", "10-31 00:30", "11-01 01:30"]),
        (PARIS, "02:30", 24, ["10-31 01:10", "11-01 01:30", "11-02 01:30", "11-03 01:30"]),
        (PARIS, "02:30", 1, ["10-30 23:00", "10-30 23:30", "10-31 00:30", "10-31 02:30"]),
        (PARIS, "22:00", 6, ["10-30 15:00", "10-30 20:00", "10-31 03:00", "10-31 09:00"]),
        // 02:00 becomes 01:30 at 15:00 UTC on 3 April.
        (LORD_HOWE, "01:45", 24, ["04-02 00:00", "04-02 14:45", "04-03 14:45", "04-04 15:15"]),
        // 02:00 becomes 02:30 at 15:30 UTC on 2 October.
        (LORD_HOWE, "02:15", 24, ["10-01 00:00", "10-01 15:45", "10-02 15:45", "10-03 15:15"]),
        (LORD_HOWE, "02:15", 1, ["10-02 14:00", "10-02 14:45", "10-02 15:45", "10-02 16:15"]),
        ("UTC", "00:00", 24, ["01-01 00:00", "01-02 00:00", "01-03 00:00", "01-04 00:00"]),
    ];
    for (zone, at, hours, [start, expected @ ..]) in cases {
        let spec = spec(json!({ "timeZone": zone, "at": at, "everyHours": hours }));
        assert_eq!(
            runs(&spec, start, 3),
            expected.map(utc),
            "{zone} at {at} every {hours} hours from {start}"
        );
    }
}

#[test]
fn late_backup_and_new_source_join_the_weekly_grid() {
    let spec = spec(json!({ "at": "02:00", "everyHours": 168 }));
    let (zone, start) = (LocalZone::of(&spec), utc("01-02 12:00"));
    let cadence = Cadence::new(&spec, &zone, start);
    assert_eq!(cadence.due_at(start, None), utc("01-03 02:00"));
    assert_eq!(cadence.due_at(start, Some(utc("01-20 15:00"))), utc("01-24 02:00"));
    assert_eq!(cadence.due_at(utc("01-05 09:00"), None), utc("01-06 02:00"));
    assert_eq!(cadence.due_at(utc("01-05 09:00"), Some(utc("01-06 02:00"))), utc("01-10 02:00"));
}

#[test]
fn repeated_hour_does_not_make_an_hourly_schedule_overdue() {
    let spec = spec(json!({ "at": "02:30", "everyHours": 1, "timeZone": "Europe/Paris" }));
    let zone = LocalZone::of(&spec);
    let cadence = Cadence::new(&spec, &zone, utc("01-01 00:00"));
    assert!(!cadence.is_overdue(utc("10-31 00:30"), utc("10-31 03:00")));
    assert!(cadence.is_overdue(utc("10-31 00:30"), utc("10-31 03:31")));
}

#[test]
fn retention_keeps_the_union_of_its_rules() {
    // Newest first, in UTC. `-` marks a backup that expires, and `?` one that is not verified.
    let cases: [(Value, &[&str]); 7] = [
        (
            json!({ "keep": 2 }),
            &["01-09 02:00 ?", "01-08 02:00", "01-07 02:00 ?", "01-06 02:00", "01-05 02:00 ?-"],
        ),
        // Days without a backup do not count.
        (json!({ "keepDaily": 2 }), &["06-09 14:00", "06-09 02:00 -", "01-02 02:00", "01-01 02:00 -"]),
        // 23:30 UTC is the next day in Paris.
        (
            json!({ "keepDaily": 9, "timeZone": "Europe/Paris" }),
            &["01-09 12:00", "01-08 23:30 -", "01-08 22:30", "01-08 12:00 -"],
        ),
        // 4 January is a Monday.
        (json!({ "keepWeekly": 9 }), &["01-10 23:59", "01-04 00:00 -", "01-03 23:59", "01-01 00:00 -"]),
        // One backup can satisfy several rules.
        (
            json!({ "keepDaily": 2, "keepWeekly": 2, "keepMonthly": 2 }),
            &["03-10 02:00", "03-09 02:00", "03-08 02:00 -", "03-07 02:00", "02-28 02:00", "01-31 02:00 -"],
        ),
        // After a restore of the control plane, the newest backup can be verified before the others.
        (json!({ "keepMonthly": 3 }), &["03-10 02:00", "03-09 02:00 ?-", "02-28 02:00 ?", "01-31 02:00 ?"]),
        (json!({ "keepMonthly": 2 }), &["03-10 02:00", "02-28 02:00 ?", "02-27 02:00", "01-31 02:00 ?-"]),
    ];
    for (policy, history) in cases {
        let keep = serde_json::from_value(policy["keep"].clone()).unwrap_or(1);
        let mut spec = spec(policy);
        spec.keep = keep;
        let backups = history.iter().map(|backup| (utc(&backup[..11]), !backup.contains('?')));
        let expected: Vec<_> =
            (0..history.len()).filter(|position| history[*position].ends_with('-')).collect();
        assert_eq!(retention::expired(&spec, &LocalZone::of(&spec), backups), expected, "{history:?}");
    }
}

#[test]
fn extreme_clocks_do_not_overflow() {
    for zone in ["Pacific/Kiritimati", "Pacific/Pago_Pago"] {
        let spec = spec(json!({ "at": "23:59", "everyHours": 8760, "timeZone": zone }));
        let zone = LocalZone::of(&spec);
        for time in [Timestamp::from_unix_ms(0), Timestamp::MAX] {
            assert!(Cadence::new(&spec, &zone, time).due_at(time, Some(time)) >= time);
            assert!(retention::expired(&spec, &zone, [(time, true)].into_iter()).is_empty());
        }
    }
}
