//! Human-readable sizes and ages.

use std::time::{SystemTime, UNIX_EPOCH};

use rempart_api::Timestamp;

/// Formats a number with a noun whose plural is regular.
pub(crate) fn count(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

/// Formats a byte count: 1536 MiB as `1.5 GiB`.
pub(crate) fn bytes(count: u64) -> String {
    const UNITS: [&str; 5] = ["B", "KiB", "MiB", "GiB", "TiB"];
    let unit = (0..UNITS.len() - 1).take_while(|unit| count >> (10 * (unit + 1)) > 0).count();
    let whole = count >> (10 * unit);
    // One decimal place, truncated, and shown only if it is significant.
    let tenths = if unit == 0 { 0 } else { ((count >> (10 * (unit - 1))) % 1024) * 10 / 1024 };
    if tenths == 0 || whole >= 100 {
        format!("{whole} {}", UNITS[unit])
    } else {
        format!("{whole}.{tenths} {}", UNITS[unit])
    }
}

/// Formats a number of MiB.
pub(crate) fn mebibytes(count: u64) -> String {
    bytes(count.saturating_mul(1 << 20))
}

/// Formats a time in UTC as `2027-01-09 17:40`.
pub(crate) fn to_minute(at: Timestamp) -> String {
    at.to_string().chars().take(16).collect::<String>().replace('T', " ")
}

/// Returns the current time in milliseconds since the epoch.
pub(crate) fn now_ms() -> i64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(now.as_millis()).unwrap_or(i64::MAX)
}

/// Formats the time from `then` to `now_ms`: `42s`, `7m`, `3h`, `12d`.
pub(crate) fn age(since: Timestamp, now_ms: i64) -> String {
    // With clock skew, a time in the future counts as age zero.
    let seconds = now_ms.saturating_sub(since.unix_ms()).max(0) / 1000;
    match seconds {
        0..=119 => format!("{seconds}s"),
        120..=7199 => format!("{}m", seconds / 60),
        7200..=172_799 => format!("{}h", seconds / 3600),
        _ => format!("{}d", seconds / 86_400),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_abbreviated() {
        for (count, text) in [
            (0, "0 B"),
            (1023, "1023 B"),
            (1024, "1 KiB"),
            (1536, "1.5 KiB"),
            (300 << 20, "300 MiB"),
            (1 << 30, "1 GiB"),
            (24_576 << 20, "24 GiB"),
            (u64::MAX, "16777215 TiB"),
        ] {
            assert_eq!(bytes(count), text);
        }
        assert_eq!(mebibytes(2560), "2.5 GiB");
    }

    #[test]
    fn ages_are_abbreviated_and_never_negative() {
        let at = |ms: i64| age(Timestamp::from_unix_ms(1_000_000_000), 1_000_000_000 + ms);
        assert_eq!(at(-5000), "0s");
        assert_eq!(at(119_000), "119s");
        assert_eq!(at(120_000), "2m");
        assert_eq!(at(7_200_000), "2h");
        assert_eq!(at(172_800_000), "2d");
    }
}
