//! The load of the host as a whole, from the kernel's counters. It includes the guests, and whatever else runs there, such as Ceph.
//!
//! Only disks and NICs with a device behind them count, because RAID, bonds, bridges and tunnels would count the same bytes again.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Instant;

use rempart_proto::metrics::v1::Sample;

/// The unit of a disk's counters, whatever its own sector size.
const SECTOR_BYTES: u64 = 512;

/// The bytes that each device has read or received, and written or sent.
type DeviceBytes = BTreeMap<PathBuf, [u64; 2]>;

/// The counters of the host at one moment.
pub(super) struct HostCounters {
    at: Instant,
    busy_ticks: u64,
    all_ticks: u64,
    memory_bytes: u64,
    disks: DeviceBytes,
    nics: DeviceBytes,
}

fn numbers(line: &str) -> Vec<u64> {
    line.split_whitespace().filter_map(|word| word.parse().ok()).collect()
}

fn number_in(file: &Path, position: usize) -> Option<u64> {
    numbers(&fs::read_to_string(file).ok()?).get(position).copied()
}

fn devices(dir: &Path, read: impl Fn(&Path) -> Option<[u64; 2]>) -> DeviceBytes {
    let all = fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    // Each path to an NVMe namespace is a hidden disk beside the visible one.
    let physical =
        all.filter(|path| path.join("device").exists() && number_in(&path.join("hidden"), 0) != Some(1));
    physical.filter_map(|path| read(&path).map(|bytes| (path, bytes))).collect()
}

impl HostCounters {
    /// Reads `proc` and `sys` under `root`. `provider` has the counters of the provider interface, which is in another namespace.
    pub(super) fn read(root: &Path, at: Instant, provider: Option<[u64; 2]>) -> Option<HostCounters> {
        // The later columns repeat the time of guests, which `user` and `nice` include.
        let ticks = numbers(fs::read_to_string(root.join("proc/stat")).ok()?.lines().next()?);
        let [user, nice, system, idle, iowait, irq, softirq, steal, ..] = ticks[..] else { return None };
        let busy_ticks = user + nice + system + irq + softirq + steal;
        let meminfo = fs::read_to_string(root.join("proc/meminfo")).ok()?;
        let kib = |name: &str| numbers(meminfo.lines().find_map(|line| line.strip_prefix(name))?).pop();
        let disks = devices(&root.join("sys/block"), |disk| {
            Some([
                number_in(&disk.join("stat"), 2)? * SECTOR_BYTES,
                number_in(&disk.join("stat"), 6)? * SECTOR_BYTES,
            ])
        });
        let mut nics = devices(&root.join("sys/class/net"), |nic| {
            Some([
                number_in(&nic.join("statistics/rx_bytes"), 0)?,
                number_in(&nic.join("statistics/tx_bytes"), 0)?,
            ])
        });
        nics.extend(provider.map(|bytes| ("provider".into(), bytes)));
        let memory_bytes = kib("MemTotal:")?.saturating_sub(kib("MemAvailable:")?) << 10;
        Some(HostCounters {
            at,
            busy_ticks,
            all_ticks: busy_ticks + idle + iowait,
            memory_bytes,
            disks,
            nics,
        })
    }

    /// Returns the averages since an earlier reading. A device counts only if both readings have it.
    #[allow(clippy::cast_precision_loss)] // Seven digits are enough for a graph.
    pub(super) fn since(&self, before: &HostCounters) -> Sample {
        let elapsed = self.at.duration_since(before.at);
        let rates = |old: &DeviceBytes, new: &DeviceBytes| {
            [0, 1].map(|direction| {
                let moved = new
                    .iter()
                    .filter_map(|(device, bytes)| bytes[direction].checked_sub(old.get(device)?[direction]));
                moved.sum::<u64>() as f32 / elapsed.as_secs_f32()
            })
        };
        let ([disk_read, disk_write], [network_receive, network_send]) =
            (rates(&before.disks, &self.disks), rates(&before.nics, &self.nics));
        let busy = self.busy_ticks.saturating_sub(before.busy_ticks);
        Sample {
            seconds: u32::try_from(elapsed.as_secs()).unwrap_or(u32::MAX).max(1),
            cpu_percent: 100.0 * busy as f32
                / self.all_ticks.saturating_sub(before.all_ticks).max(busy).max(1) as f32,
            memory_bytes: self.memory_bytes as f32,
            disk_read,
            disk_write,
            network_receive,
            network_send,
            ..Sample::default()
        }
    }
}

#[test]
fn guests_and_stacked_devices_are_counted_once() {
    let (root, start) = (tempfile::tempdir().unwrap(), Instant::now());
    let [before, after] = [10, 20].map(|count: u64| {
        let disk = format!("0 0 {count} 0 0 0 {}", 2 * count);
        for (path, text) in [
            ("proc/stat", format!("cpu  {count} 0 0 {} {count} 0 0 0 {count} 0\ncpu0 1", 2 * count)),
            ("proc/meminfo", "MemTotal: 9 kB\nMemFree: 1 kB\nMemAvailable: 7 kB".into()),
            ("sys/block/sda/device", String::new()),
            ("sys/block/sda/stat", disk.clone()),
            ("sys/block/md0/stat", disk),
        ] {
            fs::create_dir_all(root.path().join(path).parent().unwrap()).unwrap();
            fs::write(root.path().join(path), text).unwrap();
        }
        HostCounters::read(
            root.path(),
            start + std::time::Duration::from_secs(count),
            Some([count, 99 - count]),
        )
        .unwrap()
    });
    let expected = Sample {
        seconds: 10,
        cpu_percent: 25.0,
        memory_bytes: 2048.0,
        disk_read: 512.0,
        disk_write: 1024.0,
        network_receive: 1.0,
        ..Sample::default()
    };
    assert_eq!(after.since(&before), expected);
}
