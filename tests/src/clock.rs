//! A calendar that a test can advance, for the programs that it starts. It uses libfaketime, and leaves timeouts alone.

use std::time::{SystemTime, UNIX_EPOCH};

use rempart_api::Timestamp;

const LIBRARY: &str = "/usr/lib/x86_64-linux-gnu/faketime/libfaketimeMT.so.1";

/// A clock that runs at the normal speed, with an offset.
pub struct ShiftedClock {
    dir: tempfile::TempDir,
}

impl ShiftedClock {
    /// Creates a clock that shows `time` now.
    ///
    /// # Panics
    /// If libfaketime is not installed.
    pub fn at(time: Timestamp) -> ShiftedClock {
        assert!(std::path::Path::new(LIBRARY).exists(), "libfaketime is not installed; run scripts/setup");
        let clock = ShiftedClock { dir: tempfile::tempdir().expect("a directory") };
        clock.set(time);
        clock
    }

    /// Returns the real time.
    ///
    /// # Panics
    /// If this server's clock is far off.
    pub fn real_time() -> Timestamp {
        let elapsed = SystemTime::now().duration_since(UNIX_EPOCH).expect("it is after 1970");
        Timestamp::from_unix_ms(elapsed.as_millis().try_into().expect("it fits"))
    }

    /// Makes the clock show `time` now. Running programs follow within a second.
    ///
    /// # Panics
    /// If its file cannot be written.
    pub fn set(&self, time: Timestamp) {
        let seconds = (time.unix_ms() - ShiftedClock::real_time().unix_ms()) / 1000;
        let draft = self.dir.path().join("draft");
        std::fs::write(&draft, format!("{seconds:+}\n")).expect("written");
        std::fs::rename(draft, self.dir.path().join("offset")).expect("renamed");
    }

    /// Returns the variables that put a program on this clock.
    pub fn environment(&self) -> [(&'static str, String); 4] {
        [
            ("LD_PRELOAD", LIBRARY.to_owned()),
            ("FAKETIME_TIMESTAMP_FILE", self.dir.path().join("offset").display().to_string()),
            ("FAKETIME_CACHE_DURATION", "1".to_owned()),
            ("FAKETIME_DONT_FAKE_MONOTONIC", "1".to_owned()),
        ]
    }
}
