//! The log's single writer.

use std::{collections::BTreeMap, ops::Range, path::Path, sync::Arc};

use parking_lot::RwLock;

use crate::{
    Error, MAX_RECORD_BYTES, Options, WalReader,
    dir::LogDir,
    disk::planted,
    index::{Index, IndexEntry},
    manifest::{Manifest, ManifestData},
    recover::recover,
    segment::{ActiveSegment, Segment, capacity_for},
    slot::{SLOT_FILE_BYTES, Slot},
};

/// Prefix of a slot's file name.
const SLOT_PREFIX: &str = "slot-";
const MAX_SLOT_NAME: usize = 64;

/// An open log, which has exclusive use of its directory and is its only writer. See the [crate] docs for its guarantees.
///
/// After a failed write or fsync, every call that would write returns [`Error::Poisoned`]; reading still works. Dropping it does not
/// sync: records appended since the last [`Wal::sync`] may or may not survive.
#[derive(Debug)]
pub struct Wal {
    dir: LogDir,
    segment_bytes: u32,
    manifest: Manifest,
    slots: BTreeMap<String, Slot>,
    /// Shared with the readers. Updated only after the corresponding disk write.
    index: Arc<RwLock<Index>>,
    reader: WalReader,
    /// The newest segment; none before the first record, and after a purge beyond the last one.
    active: Option<ActiveSegment>,
    next_sequence: u64,
    /// The failure after which the disk is not trusted any more.
    poison: Option<String>,
}

impl Wal {
    /// Opens or creates the log in `dir`. All its records are then durable, including any that the previous owner had not synced.
    ///
    /// Recovers from a crash: discards a torn batch at the very end, with a warning, and silently cleans up interrupted truncations
    /// and purges.
    ///
    /// # Errors
    ///
    /// [`Error::Locked`] if the log is already open, [`Error::Corrupt`] if data that was once durable is damaged (nothing is changed
    /// then), [`Error::Version`] if a newer program wrote it, [`Error::SegmentBytes`], [`Error::Io`].
    pub fn open(dir: &Path, options: Options) -> Result<Self, Error> {
        let segment_bytes = options.checked_segment_bytes()?;
        let dir = LogDir::open(dir)?;
        let manifest = Manifest::open(&dir)?;
        let mut slots = BTreeMap::new();
        for file_name in dir.names()? {
            if let Some(name) = file_name.strip_prefix(SLOT_PREFIX)
                && is_slot_name(name)
            {
                slots.insert(name.to_owned(), Slot::open(&dir, &file_name)?);
            }
        }
        let recovered = recover(&dir, &manifest)?;
        let index = Arc::new(RwLock::new(recovered.index));
        let mut wal = Self {
            dir,
            segment_bytes,
            manifest,
            slots,
            reader: WalReader::new(Arc::clone(&index)),
            index,
            active: recovered.active,
            next_sequence: recovered.next_sequence,
            poison: None,
        };
        if recovered.torn
            && let Some(next) = wal.next_index()
        {
            // Start a new segment now: until then the torn bytes remain, and the next open would find them again.
            wal.start_segment(next, 0)?;
        }
        Ok(wal)
    }

    /// Returns the index of the first record, or `None` if the log is empty.
    pub fn first_index(&self) -> Option<u64> {
        self.reader.first_index()
    }

    /// Returns the index of the last record, durable or not, or `None` if the log is empty.
    pub fn last_index(&self) -> Option<u64> {
        self.reader.last_index()
    }

    /// Returns the required index of the next record. `None` if the log has never had a record, so that any index is allowed.
    pub fn next_index(&self) -> Option<u64> {
        self.index.read().next().map(|next| next.max(self.start()))
    }

    /// Returns the last purged index, whether or not a record with it ever existed; `None` if nothing was purged.
    ///
    /// A log whose very first record had the index n counts n - 1 as purged.
    pub fn purged_index(&self) -> Option<u64> {
        self.manifest.data().and_then(|facts| facts.start.checked_sub(1))
    }

    /// Returns the log's disk usage in bytes, including the space preallocated in the newest segment.
    pub fn disk_bytes(&self) -> u64 {
        let segments = self.reader.disk_bytes();
        let manifest = u64::from(self.manifest.data().is_some());
        segments + (self.slots.len() as u64 + manifest) * SLOT_FILE_BYTES
    }

    /// Returns a reader that can be cloned and sent to other threads.
    pub fn reader(&self) -> WalReader {
        self.reader.clone()
    }

    /// Reads records; see [`WalReader::read`].
    ///
    /// # Errors
    ///
    /// As [`WalReader::read`]; they do not poison the log.
    pub fn read(&self, range: Range<u64>, max_bytes: usize) -> Result<Vec<(u64, Vec<u8>)>, Error> {
        self.reader.read(range, max_bytes)
    }

    /// Appends one record. It is readable immediately, but NOT durable until [`Wal::sync`] has returned.
    ///
    /// `index` must be [`Wal::next_index`]: one after the last record, or one after the purged index if there is no record. A log
    /// that has never had a record accepts any index except `u64::MAX`, which has no successor.
    ///
    /// # Errors
    ///
    /// [`Error::OutOfOrder`] and [`Error::TooLarge`] (over [`MAX_RECORD_BYTES`]) leave the log unchanged; [`Error::Io`] poisons it;
    /// [`Error::Poisoned`] if it was already poisoned.
    pub fn append(&mut self, index: u64, payload: &[u8]) -> Result<(), Error> {
        self.append_all(index, &[payload])
    }

    /// Appends consecutive records starting at `index`, like repeated calls of [`Wal::append`], but in one write.
    ///
    /// # Errors
    ///
    /// As [`Wal::append`]: either all records are appended, or the log is unchanged, or it is poisoned.
    pub fn append_all(&mut self, index: u64, payloads: &[&[u8]]) -> Result<(), Error> {
        if let Some(large) = payloads.iter().find(|payload| payload.len() > MAX_RECORD_BYTES) {
            return Err(Error::TooLarge { what: "record", bytes: large.len(), limit: MAX_RECORD_BYTES });
        }
        let expected = self.next_index().unwrap_or(index);
        if index != expected || index.checked_add(payloads.len() as u64).is_none() {
            return Err(Error::OutOfOrder { expected, found: index });
        }
        if payloads.is_empty() {
            return Ok(());
        }
        self.write(|wal| {
            if wal.manifest.data().is_none() {
                wal.manifest.put(&wal.dir, ManifestData { start: index, newest: 0 })?;
                wal.index.write().start = Some(index);
            }
            let mut buffered = Vec::with_capacity(payloads.len());
            for (index, payload) in (index..).zip(payloads) {
                // Cannot overflow: no payload is larger than MAX_RECORD_BYTES.
                let length = u32::try_from(payload.len()).unwrap_or(u32::MAX);
                if !wal.active.as_ref().is_some_and(|active| active.fits(length)) {
                    wal.write_buffered(&mut buffered)?;
                    wal.start_segment(index, length)?;
                }
                buffered.extend(wal.active.as_mut().map(|active| active.buffer(index, payload, length)));
            }
            wal.write_buffered(&mut buffered)
        })
    }

    /// Writes the records buffered in the newest segment, and makes them readable.
    fn write_buffered(&mut self, buffered: &mut Vec<IndexEntry>) -> Result<(), Error> {
        if let Some(active) = self.active.as_mut().filter(|_| !buffered.is_empty()) {
            active.write()?;
            let mut index = self.index.write();
            buffered.drain(..).for_each(|entry| index.push(entry));
        }
        Ok(())
    }

    /// Makes all appended records durable (fdatasync). Returns immediately if they already are.
    ///
    /// # Errors
    ///
    /// [`Error::Io`] poisons the log: the state on disk is then unknown, and another sync would prove nothing. [`Error::Poisoned`]
    /// if it was already poisoned.
    pub fn sync(&mut self) -> Result<(), Error> {
        // Only the newest segment can have anything to sync: see start_segment.
        self.write(|wal| wal.active.as_mut().map_or(Ok(()), ActiveSegment::sync))
    }

    /// Durably removes all records after `index`, and syncs the remaining ones. The next index is then `index` + 1.
    ///
    /// Does nothing if there is no such record. An `index` below the purged one removes every record.
    ///
    /// # Errors
    ///
    /// [`Error::Io`] poisons the log; after reopening it is either unchanged or truncated. [`Error::Poisoned`] if it was already
    /// poisoned.
    pub fn truncate_after(&mut self, index: u64) -> Result<(), Error> {
        self.write(|wal| {
            let next = index.saturating_add(1).max(wal.start());
            if wal.active.is_none() || wal.next_index().is_none_or(|end| end <= next) {
                return Ok(());
            }
            wal.start_segment(next, 0)
        })
    }

    /// Durably purges all records up to and including `index`, and deletes the segments that hold no other records.
    ///
    /// `index` may be beyond the last record: the log is then empty and continues at `index` + 1. Does nothing if `index` is already
    /// purged.
    ///
    /// # Errors
    ///
    /// [`Error::Io`] poisons the log; after reopening it is either unchanged or purged. [`Error::Poisoned`] if it was already
    /// poisoned.
    pub fn purge_to(&mut self, index: u64) -> Result<(), Error> {
        self.write(|wal| {
            let more = if planted("purge-takes-one-more") { 2 } else { 1 };
            let start = index.saturating_add(more);
            if wal.manifest.data().is_some_and(|facts| start <= facts.start) {
                return Ok(());
            }
            let past_end = wal.index.read().next().is_none_or(|next| next < start);
            let newest = if past_end { 0 } else { wal.manifest.data().map_or(0, |facts| facts.newest) };
            wal.manifest.put(&wal.dir, ManifestData { start, newest })?;
            if past_end {
                wal.active = None;
            }
            let obsolete = wal.index.write().purge(start);
            wal.remove(&obsolete)
        })
    }

    /// Atomically replaces the value of the slot `name` (a-z, 0-9, '_') with `bytes`.
    ///
    /// If `durable`, the value survives any crash once this returns. Otherwise it costs no fsync and survives a process crash, but a
    /// power cut may restore the previous value. The first value of a slot is always durable.
    ///
    /// # Errors
    ///
    /// [`Error::SlotName`] and [`Error::TooLarge`] (over [`MAX_SLOT_BYTES`](crate::MAX_SLOT_BYTES)) leave the slot unchanged;
    /// [`Error::Io`] poisons the log; [`Error::Poisoned`] if it was already poisoned.
    pub fn put_slot(&mut self, name: &str, bytes: &[u8], durable: bool) -> Result<(), Error> {
        check_slot_name(name)?;
        self.write(|wal| {
            if let Some(slot) = wal.slots.get_mut(name) {
                return slot.put(bytes, durable);
            }
            let slot = Slot::create(&wal.dir, &format!("{SLOT_PREFIX}{name}"), bytes)?;
            wal.slots.insert(name.to_owned(), slot);
            Ok(())
        })
    }

    /// Returns the value of the slot `name`, or `None` if it was never set. Does no disk I/O.
    ///
    /// # Errors
    ///
    /// [`Error::SlotName`].
    pub fn slot(&self, name: &str) -> Result<Option<Vec<u8>>, Error> {
        check_slot_name(name)?;
        Ok(self.slots.get(name).map(|slot| slot.value().to_vec()))
    }

    /// Wraps every write: refuses it if the log is poisoned, and poisons the log if the disk fails.
    fn write<T>(&mut self, change: impl FnOnce(&mut Self) -> Result<T, Error>) -> Result<T, Error> {
        if let Some(cause) = &self.poison {
            return Err(Error::Poisoned { cause: cause.clone() });
        }
        change(self).inspect_err(|error| {
            if error.poisons() {
                self.poison = Some(error.to_string());
            }
        })
    }

    /// Starts a new segment at `first_index`, sized for a record of `length` bytes. It supersedes older segments from that index on,
    /// which implements segment rollover, truncation, and discarding a torn tail.
    fn start_segment(&mut self, first_index: u64, length: u32) -> Result<(), Error> {
        if let Some(active) = &mut self.active {
            // Sync first, so that only the newest segment can ever hold unsynced data.
            active.sync()?;
        }
        let (sequence, capacity) = (self.next_sequence, capacity_for(self.segment_bytes, length));
        self.next_sequence += 1;
        let segment = Arc::new(Segment::create(&self.dir, sequence, first_index, capacity)?);
        self.manifest.put(&self.dir, ManifestData { start: self.start(), newest: sequence })?;

        let older = self.active.replace(ActiveSegment::new(
            Arc::clone(&segment),
            crate::format::HEADER_BYTES,
            capacity,
        ));
        let obsolete = self.index.write().supersede(segment, capacity);
        if let Some(older) =
            older.filter(|older| !obsolete.iter().any(|removed| Arc::ptr_eq(removed, &older.segment)))
        {
            older.trim()?;
            self.index.write().trim(&older.segment, older.end);
        }
        self.remove(&obsolete)
    }

    fn remove(&self, obsolete: &[Arc<Segment>]) -> Result<(), Error> {
        for segment in obsolete {
            self.dir.remove(&segment.path)?;
        }
        if obsolete.is_empty() { Ok(()) } else { self.dir.sync() }
    }

    /// Returns the first index that has not been purged.
    fn start(&self) -> u64 {
        self.manifest.data().map_or(0, |facts| facts.start)
    }
}

fn is_slot_name(name: &str) -> bool {
    (1..=MAX_SLOT_NAME).contains(&name.len())
        && name.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_')
}

fn check_slot_name(name: &str) -> Result<(), Error> {
    if is_slot_name(name) { Ok(()) } else { Err(Error::SlotName { name: name.to_owned() }) }
}

#[cfg(test)]
mod tests;
