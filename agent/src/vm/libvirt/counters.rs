//! Reads the CPU, memory and disk counters of guests.
//!
//! Some of these calls wait for QEMU. They use a connection of their own and never count as a failure of libvirtd, so a QEMU that hangs
//! costs only its own metrics.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, TryRecvError};
use std::time::{Duration, Instant, UNIX_EPOCH};

use uuid::Uuid;
use virt::connect::Connect;
use virt::error::Error;
use virt::sys;

use super::handle::DomainHandle;
use super::link::{KEEPALIVE_COUNT, KEEPALIVE_INTERVAL_SECONDS};

/// The time after which the next guest is read, although this one has not answered.
const GUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// The interval at which QEMU asks the guest's balloon driver for its memory use.
const BALLOON_PERIOD_SECONDS: i32 = 10;
/// The age from which the driver's last answer is ignored. QEMU repeats it for ever after the driver has stopped.
const BALLOON_MAX_AGE_SECONDS: u64 = 30;

/// The counters of a running guest at one moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GuestCounters {
    /// The time of the reading.
    pub at: Instant,
    /// libvirt's number for this start of the guest. The counters begin at zero with each one.
    pub run: u32,
    /// Number of vCPUs.
    pub vcpus: u32,
    /// CPU time of the whole QEMU process.
    pub cpu_time: Duration,
    /// Memory in use.
    pub memory_bytes: u64,
    /// Size of the guest's memory.
    pub memory_limit_bytes: u64,
    /// Bytes read from all disks.
    pub read_bytes: u64,
    /// Bytes written to all disks.
    pub written_bytes: u64,
}

struct Connection(Connect);

impl Drop for Connection {
    fn drop(&mut self) {
        let _ = self.0.close();
    }
}

/// Reads the counters of guests, one at a time.
pub struct CounterReader {
    uri: String,
    connection: Option<Arc<Connection>>,
    /// The readings that have timed out. Their guests are skipped until they end, so each guest blocks one thread at most.
    stalled: BTreeMap<Uuid, Receiver<Option<GuestCounters>>>,
}

impl CounterReader {
    /// Creates a reader that connects on first use.
    pub fn new(uri: &str) -> Self {
        Self { uri: uri.to_owned(), connection: None, stalled: BTreeMap::new() }
    }

    /// Returns the counters of a guest; `None` if it does not execute or answer. `known_run` is that of its previous reading.
    pub fn read(&mut self, uuid: Uuid, known_run: Option<u32>) -> Option<GuestCounters> {
        self.stalled.retain(|_, result| result.try_recv() == Err(TryRecvError::Empty));
        if self.stalled.contains_key(&uuid) {
            return None;
        }
        let connection = self
            .connect()
            .inspect_err(|error| tracing::debug!(%error, "cannot connect to read metrics"))
            .ok()?;
        let (sender, result) = mpsc::channel();
        let work = move || _ = sender.send(read(&connection.0, uuid, known_run).ok().flatten());
        std::thread::Builder::new().name("guest-counters".to_owned()).spawn(work).ok()?;
        match result.recv_timeout(GUEST_TIMEOUT) {
            Err(RecvTimeoutError::Timeout) => self.stalled.insert(uuid, result).and(None),
            outcome => outcome.ok().flatten(),
        }
    }

    fn connect(&mut self) -> Result<Arc<Connection>, Error> {
        if let Some(open) = self.connection.as_ref().filter(|open| open.0.is_alive().unwrap_or(false)) {
            return Ok(open.clone());
        }
        let connection = Connection(Connect::open(Some(&self.uri))?);
        connection.0.set_keep_alive(KEEPALIVE_INTERVAL_SECONDS, KEEPALIVE_COUNT)?;
        Ok(self.connection.insert(Arc::new(connection)).clone())
    }
}

fn read(connect: &Connect, uuid: Uuid, known_run: Option<u32>) -> Result<Option<GuestCounters>, Error> {
    let domain = DomainHandle::new(virt::domain::Domain::lookup_by_uuid(connect, uuid)?);
    let (info, at) = (domain.get_info()?, Instant::now());
    let Some(run) = domain.get_id().filter(|_| info.state == sys::VIR_DOMAIN_RUNNING) else {
        return Ok(None);
    };
    if known_run != Some(run) {
        // This changes only the running guest, so it also reaches guests that an earlier release has defined.
        domain.set_memory_stats_period(BALLOON_PERIOD_SECONDS, sys::VIR_DOMAIN_MEM_LIVE)?;
    }
    let memory = domain.memory_stats(0)?.iter().map(|stat| (stat.tag, stat.val)).collect();
    // An empty name selects the sum of all disks.
    let disks = domain.get_block_stats("")?;
    Ok(Some(GuestCounters {
        at,
        run,
        vcpus: info.nr_virt_cpu,
        cpu_time: Duration::from_nanos(info.cpu_time),
        memory_bytes: used_kib(&memory, UNIX_EPOCH.elapsed().unwrap_or_default().as_secs()).min(info.max_mem)
            << 10,
        memory_limit_bytes: info.max_mem << 10,
        read_bytes: u64::try_from(disks.rd_bytes).unwrap_or(0),
        written_bytes: u64::try_from(disks.wr_bytes).unwrap_or(0),
    }))
}

/// Returns the memory that the guest reports as used, or else the resident size of its QEMU. The guest's figures are not trusted.
fn used_kib(stats: &BTreeMap<u32, u64>, now_unix_s: u64) -> u64 {
    // QEMU dates the answer by the host's clock.
    let is_fresh = stats
        .get(&sys::VIR_DOMAIN_MEMORY_STAT_LAST_UPDATE)
        .is_some_and(|at| at.abs_diff(now_unix_s) < BALLOON_MAX_AGE_SECONDS);
    match (stats.get(&sys::VIR_DOMAIN_MEMORY_STAT_AVAILABLE), stats.get(&sys::VIR_DOMAIN_MEMORY_STAT_USABLE))
    {
        (Some(total), Some(usable)) if is_fresh => total.saturating_sub(*usable),
        _ => stats.get(&sys::VIR_DOMAIN_MEMORY_STAT_RSS).copied().unwrap_or(0),
    }
}

#[cfg(test)]
mod tests {
    use virt::sys::{
        VIR_DOMAIN_MEMORY_STAT_AVAILABLE as TOTAL, VIR_DOMAIN_MEMORY_STAT_LAST_UPDATE as UPDATED,
        VIR_DOMAIN_MEMORY_STAT_RSS as RSS, VIR_DOMAIN_MEMORY_STAT_USABLE as USABLE,
    };

    #[test]
    fn memory_comes_from_the_guest_or_else_from_the_host() {
        let reported = [(TOTAL, 900), (USABLE, 800), (RSS, 500), (UPDATED, 1000)].into();
        assert_eq!([1029, 1030].map(|now| super::used_kib(&reported, now)), [100, 500]);
        assert_eq!(super::used_kib(&[(TOTAL, 1), (USABLE, u64::MAX), (RSS, 500), (UPDATED, 0)].into(), 0), 0);
        assert_eq!(super::used_kib(&[(RSS, 500)].into(), 0), 500);
    }
}
