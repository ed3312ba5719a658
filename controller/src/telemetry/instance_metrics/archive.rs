//! The history of one instance, in a file of fixed size: a round-robin archive with one ring of averages for each period.
//!
//! ```text
//!   layout number │ the open slot of each ring │ hour ring │ day ring │ week ring │ month ring
//! ```
//!
//! A sample changes only the open slots, and a slot moves into its ring when its interval ends. So most samples dirty one page. Each slot
//! holds the number of its interval, which makes stale slots recognisable. Files are never synced: a crash may lose the last samples.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;

use rempart_api::metrics::Period;

/// CPU, memory, disk reads and writes, and traffic received and sent.
pub(super) type Values = [f32; 6];

const SLOT_BYTES: usize = 32;
/// The first bytes of a file. A file that begins differently is started again. Layout 1 is released, so a new one must convert it.
const LAYOUT: &[u8; SLOT_BYTES] = b"rempart instance metrics 1\0\0\0\0\0\0";
const HEADER_BYTES: usize = SLOT_BYTES * (1 + RINGS.len());

#[derive(Clone, Copy)]
pub(super) struct Ring {
    /// The position among the rings.
    index: usize,
    pub(super) step_seconds: u32,
    slots: u32,
}

const RINGS: [Ring; 4] = [
    Ring { index: 0, step_seconds: 60, slots: 60 },
    Ring { index: 1, step_seconds: 600, slots: 144 },
    Ring { index: 2, step_seconds: 3600, slots: 168 },
    Ring { index: 3, step_seconds: 4 * 3600, slots: 186 },
];

impl Ring {
    pub(super) fn of(period: Period) -> Ring {
        RINGS[period as usize]
    }

    /// Returns the number of the interval that contains a Unix time.
    fn interval_at(self, seconds: u64) -> u32 {
        u32::try_from(seconds / u64::from(self.step_seconds)).unwrap_or(u32::MAX)
    }

    /// Returns the numbers of the intervals that the ring covers at a Unix time.
    pub(super) fn intervals(self, now_seconds: u64) -> std::ops::RangeInclusive<u32> {
        let last = self.interval_at(now_seconds);
        last.saturating_sub(self.slots - 1)..=last
    }

    fn open_offset(self) -> usize {
        SLOT_BYTES * (1 + self.index)
    }

    fn offset(self, interval: u32) -> usize {
        let earlier: u32 = RINGS[..self.index].iter().map(|ring| ring.slots).sum();
        HEADER_BYTES + SLOT_BYTES * (earlier + interval % self.slots) as usize
    }
}

/// The averages of one interval.
#[derive(Clone, Copy, Default)]
struct Slot {
    interval: u32,
    /// The time that the samples cover, which weights the averages. Zero in an empty slot.
    seconds: u32,
    values: Values,
}

impl Slot {
    /// Reads the slot at `offset`. The file ends after the last slot that was written.
    fn read(file: &[u8], offset: usize) -> Slot {
        let Some(bytes) = file.get(offset..offset + SLOT_BYTES) else { return Slot::default() };
        let word = |index: usize| u32::from_le_bytes(std::array::from_fn(|byte| bytes[4 * index + byte]));
        Slot {
            interval: word(0),
            seconds: word(1),
            values: std::array::from_fn(|index| f32::from_bits(word(2 + index))),
        }
    }

    fn to_bytes(self) -> Vec<u8> {
        [self.interval, self.seconds]
            .into_iter()
            .chain(self.values.map(f32::to_bits))
            .flat_map(u32::to_le_bytes)
            .collect()
    }

    fn add(&mut self, seconds: u16, values: Values) {
        self.seconds = self.seconds.saturating_add(seconds.into());
        let share = f32::from(seconds) / f32::from(u16::try_from(self.seconds).unwrap_or(u16::MAX));
        for (average, value) in self.values.iter_mut().zip(values) {
            *average += (value - *average) * share;
        }
    }
}

/// Adds a sample that covers `seconds`, at least one, and ends at the Unix time `at_seconds`.
pub(super) fn add(file: &File, at_seconds: u64, seconds: u16, values: Values) -> io::Result<()> {
    let mut header = [0; HEADER_BYTES];
    if file.read_at(&mut header, 0)? < HEADER_BYTES || !header.starts_with(LAYOUT) {
        file.set_len(0)?;
        header.fill(0);
        header[..SLOT_BYTES].copy_from_slice(LAYOUT);
    }
    for ring in RINGS {
        let (mut open, interval) = (Slot::read(&header, ring.open_offset()), ring.interval_at(at_seconds));
        // A slightly late sample joins the open slot. A much earlier one means that the clock has been set back.
        if interval != open.interval && interval.saturating_add(1) != open.interval {
            if open.seconds > 0 {
                file.write_all_at(&open.to_bytes(), ring.offset(open.interval) as u64)?;
            }
            open = Slot { interval, ..Slot::default() };
        }
        open.add(seconds, values);
        header[ring.open_offset()..][..SLOT_BYTES].copy_from_slice(&open.to_bytes());
    }
    file.write_all_at(&header, 0)
}

/// Returns the averages by interval from the files of several controllers. For each interval, the most complete slot wins.
pub(super) fn merge(files: &[Vec<u8>], ring: Ring, now_seconds: u64) -> BTreeMap<u32, Values> {
    let best = |interval: u32| {
        let files = files.iter().filter(|file| file.starts_with(LAYOUT));
        let slots = files.flat_map(|file| {
            [ring.offset(interval), ring.open_offset()].map(|offset| Slot::read(file, offset))
        });
        let slot = slots
            .filter(|slot| slot.interval == interval && slot.seconds > 0)
            .max_by_key(|slot| slot.seconds)?;
        Some((interval, slot.values))
    };
    ring.intervals(now_seconds).filter_map(best).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: u64 = 1_800_000_000;
    const DAY: u64 = 86_400;

    fn written(samples: impl IntoIterator<Item = (u64, u16, f32)>) -> Vec<u8> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, [7; 1000]).unwrap();
        for (at, seconds, value) in samples {
            add(file.as_file(), START + at, seconds, [value; 6]).unwrap();
        }
        std::fs::read(&file).unwrap()
    }

    fn values(files: &[Vec<u8>], period: Period, at: u64) -> Vec<f32> {
        merge(files, Ring::of(period), START + at).into_values().map(|values| values[5]).collect()
    }

    #[test]
    fn a_file_stays_small_and_covers_each_period() {
        let end = 40 * DAY - 60;
        let file = [written((0..=end).step_by(60).map(|at| (at, 60, if at < 5 * DAY { 9.0 } else { 2.0 })))];
        assert!(file[0].len() < 18 << 10);
        for (period, points) in
            [(Period::Hour, 60), (Period::Day, 144), (Period::Week, 168), (Period::Month, 186)]
        {
            assert_eq!(values(&file, period, end), vec![2.0; points]);
        }
        assert_eq!(values(&file, Period::Day, end + DAY), [0.0; 0], "old slots are not shown again");
    }

    #[test]
    fn samples_are_weighted_and_a_stopped_guest_leaves_a_gap() {
        let file = [written([(10, 10, 100.0), (40, 30, 20.0), (300, 40, 10.0)])];
        assert_eq!(
            (values(&file, Period::Hour, 310), values(&file, Period::Day, 310)),
            (vec![40.0, 10.0], vec![25.0])
        );
    }

    #[test]
    fn a_clock_that_was_wrong_does_not_block_later_samples() {
        let file = [written([(0, 20, 1.0), (900 * DAY + 1800, 20, 2.0), (60, 20, 3.0)])];
        assert_eq!(values(&file, Period::Hour, 60), [1.0, 3.0]);
    }

    #[test]
    fn other_controllers_fill_gaps() {
        let files = [
            written([(0, 20, 1.0), (120, 5, 9.0)]),
            written([(60, 20, 2.0), (120, 20, 3.0)]),
            vec![1; 200],
            Vec::new(),
        ];
        assert_eq!(values(&files, Period::Hour, 120), [1.0, 2.0, 3.0]);
    }
}
