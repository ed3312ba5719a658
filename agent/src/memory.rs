//! The memory that a host offers to guests: what the system and the local Ceph daemons leave.

use std::path::{Path, PathBuf};

const SYSTEM_RESERVE_MIB: u64 = 2048;

/// The memory of a Ceph daemon by its type. An OSD aims at 4 GiB by default, and a monitor has a manager beside it.
const CEPH_DAEMONS_MIB: [(&str, u64); 3] = [("osd", 4096), ("mon", 2048), ("radosgw", 512)];

/// The inputs of a host's offer of memory.
#[derive(Debug, Clone)]
pub struct MemoryOffer {
    total_mib: u64,
    configured_mib: Option<u64>,
    ceph_dir: PathBuf,
}

impl MemoryOffer {
    /// Returns the offer of this host, given its setting `memory-mib`.
    ///
    /// # Errors
    /// If the size of its memory cannot be read.
    pub fn detect(configured_mib: Option<u64>) -> std::io::Result<MemoryOffer> {
        let total_mib = total_mib(&std::fs::read_to_string("/proc/meminfo")?)?;
        Ok(MemoryOffer { total_mib, configured_mib, ceph_dir: "/var/lib/ceph".into() })
    }

    /// Returns the present offer, which changes when a Ceph daemon is added or removed.
    pub fn mib(&self) -> u64 {
        let system_mib = (self.total_mib / 10).max(SYSTEM_RESERVE_MIB);
        // A small host splits its memory evenly.
        let default_mib = self.total_mib.saturating_sub(system_mib).max(self.total_mib / 2);
        match self.configured_mib {
            // Up to 0.5.0, `join` wrote the default into the settings. The total varies a little between kernels.
            Some(configured) if configured.abs_diff(default_mib) > default_mib / 200 => configured,
            configured => configured.unwrap_or(default_mib).saturating_sub(ceph_reserve_mib(&self.ceph_dir)),
        }
    }
}

/// Counts the daemons' data directories, which also exist while the daemons are stopped: `osd/ceph-3`, or `FSID/osd.3` for cephadm.
fn ceph_reserve_mib(ceph_dir: &Path) -> u64 {
    let names_in = |directory: &Path| {
        let entries = directory.read_dir().into_iter().flatten().flatten();
        entries.filter_map(|entry| entry.file_name().into_string().ok())
    };
    let mut reserve_mib = 0;
    for parent in names_in(ceph_dir) {
        for name in names_in(&ceph_dir.join(&parent)) {
            let kind = match name.split_once('.') {
                Some((kind, _)) if uuid::Uuid::try_parse(&parent).is_ok() => kind,
                _ if name.starts_with("ceph-") => &parent,
                _ => continue,
            };
            reserve_mib +=
                CEPH_DAEMONS_MIB.iter().find(|(known, _)| *known == kind).map_or(0, |(_, mib)| *mib);
        }
    }
    reserve_mib
}

/// Parses MemTotal from /proc/meminfo.
fn total_mib(meminfo: &str) -> std::io::Result<u64> {
    let total = meminfo.lines().find_map(|line| line.strip_prefix("MemTotal:"));
    let kib =
        total.and_then(|rest| rest.trim().strip_suffix("kB")).and_then(|kib| kib.trim().parse::<u64>().ok());
    Ok(kib.ok_or_else(|| std::io::Error::other("/proc/meminfo has no MemTotal"))? / 1024)
}

#[cfg(test)]
impl MemoryOffer {
    pub(crate) fn of(total_mib: u64, configured_mib: Option<u64>, ceph_dir: &Path) -> MemoryOffer {
        MemoryOffer { total_mib, configured_mib, ceph_dir: ceph_dir.to_owned() }
    }
}

#[test]
fn offer_leaves_a_reserve_for_the_system_and_for_ceph() {
    let ceph = tempfile::tempdir().expect("a directory");
    let offer = |total, configured| MemoryOffer::of(total, configured, ceph.path()).mib();
    assert_eq!([2000, 8192, 131_072].map(|total| offer(total, None)), [1000, 6144, 117_965]);

    let cephadm = "5b4f1c3e-0d0b-4a6e-9d57-3f6f3f0c2a11";
    for name in ["osd/ceph-0", "mon/ceph-a", "mon/.joining", "mgr/ceph-a", &format!("{cephadm}/osd.7")] {
        std::fs::create_dir_all(ceph.path().join(name)).expect("created");
    }
    assert_eq!(offer(131_072, None), 117_965 - 10_240);
    assert_eq!(offer(131_072, Some(117_970)), 117_970 - 10_240, "the value that join wrote");
    assert_eq!(offer(131_072, Some(100_000)), 100_000, "the operator's own value");
    assert_eq!(offer(8192, None), 0);
}

#[test]
fn memory_is_read_from_meminfo() {
    assert_eq!(total_mib("MemFree: 1 kB\nMemTotal:       24689764 kB\n").unwrap(), 24111);
    assert_eq!(total_mib("MemTotal:  2048 kB").unwrap(), 2);
    assert!(total_mib("MemFree: 1 kB").is_err());
}
