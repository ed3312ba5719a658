//! Orphans: files in this agent's directories, and domains that it defined, which have no desired state. They are reported, and left
//! alone until an operator orders an action.
//!
//! ```text
//!   orphan ── Quarantine ──> quarantine/<uid>/ volume.qcow2, volume.nvram/, seed.img, guest/, capture.<image>.qcow2; the domain undefined
//!          ── Remove ──────> deleted; applies only to quarantined files
//! ```
//!
//! Invariants: nothing is touched that is in the ledger, is not ours, or is open in any running domain; only quarantined files are
//! deleted; nothing is concluded while the hypervisor is unavailable.

use crate::desired::wire::OrphanOrder;
use crate::desired::{Object, last_desired};
use crate::disk::{capture, pool};
use crate::durable;
use crate::layout;
use crate::ledger::LedgerSnapshot;
use crate::vm::{Domain, Hypervisor, RunningDomain};
use crate::world::{HostContext, ObservedHost};
use rempart_proto::agent::v1 as wire;
use rustix::fs::{CWD, RenameFlags, renameat_with};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use uuid::Uuid;
use wire::OrphanPart as Part;

#[cfg(test)]
mod tests;

/// Maximum number of orphans reported.
pub(crate) const MAX_ORPHANS: usize = 100;
/// Name of a volume's file in quarantine.
pub const QUARANTINED_VOLUME: &str = "volume.qcow2";
/// The operator's explanation of an orphan that must not be adopted.
const PARTLY_MIRRORED: &str = "it is the incomplete copy of an interrupted live migration and cannot be adopted; use the copy on that migration's source";
/// Unit of `st_blocks`, in bytes.
const BLOCK_BYTES: u64 = 512;

/// The result and schedule of orphan scans.
#[derive(Debug)]
pub struct Orphans {
    /// The orphans to report; `None` before the first scan.
    pub found: Option<Vec<wire::Orphan>>,
    interval: Duration,
    next: Option<Instant>,
    /// The orders at the last scan.
    orders: BTreeMap<Uuid, OrphanOrder>,
    /// Number of unlisted instance records at the last scan.
    unlisted: usize,
}

impl Orphans {
    /// Creates a schedule with the scan interval `every`.
    pub fn new(every: Duration) -> Self {
        Self { found: None, interval: every, next: None, orders: BTreeMap::new(), unlisted: 0 }
    }

    /// Returns whether a scan is due, and if so restarts the interval. A scan is also due when the orders changed, the controllers
    /// dropped a guest, or an orphaned guest started or stopped.
    pub fn is_due(
        &mut self,
        ledger: &LedgerSnapshot,
        domains: &BTreeMap<Uuid, Domain>,
        now: Instant,
    ) -> bool {
        let was_switched = |left: &wire::Orphan| {
            let domain = Uuid::parse_str(&left.uid).ok().and_then(|uid| domains.get(&uid));
            domain.is_some_and(|domain| domain.definition.is_some() && domain.running != left.running)
        };
        let unlisted = ledger.instances.values().filter(|record| !record.listed).count();
        let due = self.next.is_none_or(|next| next <= now)
            || self.orders != ledger.orders
            || self.unlisted != unlisted
            || self.found.iter().flatten().any(was_switched);
        if due {
            self.next = Some(now + self.interval);
            self.orders.clone_from(&ledger.orders);
            self.unlisted = unlisted;
        }
        due
    }
}

/// Carries out the operators' orders and returns the remaining orphans. Skips objects with steps in progress (`at_work`). Blocks.
pub fn scan_and_execute(
    host: &HostContext,
    ledger: &LedgerSnapshot,
    world: &ObservedHost,
    hypervisor: &dyn Hypervisor,
    at_work: &BTreeSet<Uuid>,
) -> io::Result<Vec<wire::Orphan>> {
    let Some(domains) = &world.domains else { return Ok(Vec::new()) };
    let known = |uid: &Uuid| at_work.contains(uid) || is_known(ledger, uid);
    let before = scan(host, domains, known)?;
    let mut errors = BTreeMap::new();
    for (uid, order) in &ledger.orders {
        let Some(parts) = before.get(uid) else { continue };
        match execute_order(host, hypervisor, *uid, *order, parts, domains.get(uid)) {
            Ok(()) => tracing::info!(%uid, ?order, "executed the order for an orphan"),
            Err(error) => {
                tracing::warn!(%uid, ?order, %error, "failed to execute the order for an orphan");
                errors.insert(*uid, error.to_string());
            }
        }
    }
    let mut now = if ledger.orders.is_empty() {
        before
    } else {
        let domains = hypervisor.domains().map_err(io::Error::other)?;
        scan(host, &domains.into_iter().map(|domain| (domain.uuid, domain)).collect(), known)?
    };
    if !now.is_empty() {
        record_users(&mut now, &hypervisor.running().map_err(io::Error::other)?);
    }
    let describe = |(uid, found): (Uuid, OrphanScan)| {
        // The controllers adopt only an orphan whose last desired state they get.
        let is_usable = !ledger.is_partly_mirrored(uid);
        // An adopted volume would pass for complete.
        let volume = ledger.volumes.get(&uid).filter(|record| is_usable && !record.volume.is_incomplete());
        let instance = ledger.instances.get(&uid).filter(|_| is_usable);
        let warning = (!is_usable).then(|| PARTLY_MIRRORED.to_owned());
        wire::Orphan {
            volume: volume.map(|record| last_desired::volume(&record.volume)),
            instance: instance.map(|record| last_desired::instance(&record.instance)),
            uid: uid.to_string(),
            parts: found.parts.into_iter().map(i32::from).collect(),
            bytes: found.bytes,
            running: found.running,
            trouble: errors.remove(&uid).or(warning).or(found.user).unwrap_or_default(),
        }
    };
    Ok(now.into_iter().map(describe).collect())
}

/// Returns whether the uid has, or may have, a desired state on this host.
fn is_known(ledger: &LedgerSnapshot, uid: &Uuid) -> bool {
    let objects = [Object::Volume(*uid), Object::Instance(*uid)];
    let listed = ledger.migrations.values().filter(|record| record.migration.order.is_some());
    let mut members = listed.flat_map(|record| &record.migration.members);
    ledger.lists(uid)
        || members.any(|member| objects.contains(&member.object))
        || objects.iter().any(|object| ledger.damaged.contains(object) || ledger.invalid.contains_key(object))
}

#[derive(Debug, Default, PartialEq, Eq)]
struct OrphanScan {
    parts: Vec<Part>,
    bytes: u64,
    /// Whether a running domain has the orphan open: its own, or the `user`.
    running: bool,
    /// A message for operators, if another domain has the orphan open.
    user: Option<String>,
    /// Whether this is the quarantined copy of an object that is back on this host. Its guest uses the new files.
    is_superseded: bool,
}

/// Finds everything on this host that is not `known`. Considers only names that this agent generates.
fn scan(
    host: &HostContext,
    domains: &BTreeMap<Uuid, Domain>,
    known: impl Fn(&Uuid) -> bool,
) -> io::Result<BTreeMap<Uuid, OrphanScan>> {
    let data = &host.data;
    let mut all: BTreeMap<Uuid, OrphanScan> = BTreeMap::new();
    for domain in domains.values().filter(|domain| domain.definition.is_some() && !known(&domain.uuid)) {
        let found = all.entry(domain.uuid).or_default();
        found.parts.push(Part::Domain);
        found.running = domain.running;
    }
    let mut add = |uid: Uuid, part: Part, path: &Path| -> io::Result<()> {
        let found = all.entry(uid).or_default();
        if !found.parts.contains(&part) {
            found.parts.push(part);
        }
        found.bytes += bytes(path)?;
        Ok(())
    };
    for (directory, suffix, part) in [
        (data.volumes_dir(), ".qcow2", Part::Volume),
        (data.volumes_dir(), ".rbd", Part::Volume),
        (data.seeds_dir(), ".img", Part::Seed),
        (data.guests_dir(), "", Part::GuestDirectory),
    ] {
        for (uid, path) in uuid_entries(&directory, suffix)? {
            if !known(&uid) {
                add(uid, part, &path)?;
            }
        }
    }
    for (volume, images) in capture::list(&data.captures_dir())? {
        for image in images.iter().filter(|_| !known(&volume)) {
            add(volume, Part::Capture, &data.capture_file(volume, *image))?;
        }
    }
    for (uid, path) in uuid_entries(&data.quarantine_dir(), "")? {
        add(uid, Part::Quarantined, &path)?;
    }
    for (uid, found) in &mut all {
        found.is_superseded = known(uid) && (data.volume_file(*uid).exists() || data.run_dir(*uid).exists());
    }
    Ok(all)
}

/// Marks the orphans that `running` domains have open: a guest's disk is a separate orphan, without a domain of its own.
fn record_users(all: &mut BTreeMap<Uuid, OrphanScan>, running: &[RunningDomain]) {
    for (uid, found) in all.iter_mut().filter(|(_, found)| !found.is_superseded) {
        let name = uid.hyphenated().to_string();
        let Some(user) = running.iter().find(|domain| domain.uses(&name)) else { continue };
        found.running = true;
        found.user = (user.uuid != *uid).then(|| has_open(user));
    }
}

fn has_open(user: &RunningDomain) -> String {
    format!("running domain {} has it open", user.name)
}

/// Lists the entries of `directory` that are named by a UUID and `suffix`.
fn uuid_entries(directory: &Path, suffix: &str) -> io::Result<Vec<(Uuid, PathBuf)>> {
    let mut all = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let name = entry.file_name();
        let stem = name.to_str().and_then(|name| name.strip_suffix(suffix));
        let uid = stem.and_then(|stem| Some((stem, Uuid::try_parse(stem).ok()?)));
        // The agent generates only the hyphenated form.
        if let Some((_, uid)) = uid.filter(|(stem, uid)| *stem == uid.hyphenated().to_string()) {
            all.push((uid, entry.path()));
        }
    }
    Ok(all)
}

/// Returns the allocated size of a file, or of a directory and its direct entries. Files deleted meanwhile count as 0.
fn bytes(path: &Path) -> io::Result<u64> {
    let blocks = |path: &Path| match fs::symlink_metadata(path) {
        Ok(metadata) => Ok((metadata.blocks() * BLOCK_BYTES, metadata.is_dir())),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok((0, false)),
        Err(error) => Err(error),
    };
    let (mut sum, is_directory) = blocks(path)?;
    if is_directory {
        for entry in fs::read_dir(path)? {
            sum += blocks(&entry?.path())?.0;
        }
    }
    Ok(sum)
}

fn execute_order(
    host: &HostContext,
    hypervisor: &dyn Hypervisor,
    uid: Uuid,
    order: OrphanOrder,
    found: &OrphanScan,
    domain: Option<&Domain>,
) -> io::Result<()> {
    let quarantine_dir = host.data.quarantine_of(uid);
    // Query now instead of using the last observation. A file quarantined under a running guest is still its disk.
    if let Some(user) = hypervisor.user_of(uid).map_err(io::Error::other)?.filter(|_| !found.is_superseded) {
        let why = has_open(&user);
        return Err(io::Error::other(format!("{why}; adopt that guest, or shut it down first")));
    }
    match order {
        OrphanOrder::LetGo if found.is_superseded => Ok(()),
        OrphanOrder::LetGo => pool::unlink_volume(&host.data, uid),
        OrphanOrder::Remove => {
            durable::or_missing(fs::remove_dir_all(&quarantine_dir))?;
            durable::sync_directory(&host.data.quarantine_dir())
        }
        OrphanOrder::Quarantine if domain.is_some_and(|domain| domain.definition.is_none()) => {
            Err(io::Error::other("a domain with this UUID exists that Rempart does not manage"))
        }
        OrphanOrder::Quarantine if found.parts == [Part::Quarantined] => Ok(()),
        OrphanOrder::Quarantine => {
            layout::create_directory(&quarantine_dir, 0o700).map_err(io::Error::other)?;
            durable::sync_directory(&host.data.quarantine_dir())?;
            let data = &host.data;
            let (volume, quarantined) = (data.volume_file(uid), quarantine_dir.join(QUARANTINED_VOLUME));
            durable::remove(&layout::change_journal_file(&volume))?;
            quarantine(&layout::saved_variables_dir(&volume), &layout::saved_variables_dir(&quarantined))?;
            quarantine(&layout::overlay_file(&volume), &layout::overlay_file(&quarantined))?;
            quarantine(&volume, &quarantined)?;
            quarantine(&data.rbd_link(uid), &quarantined.with_extension("rbd"))?;
            quarantine(&data.seed_file(uid), &quarantine_dir.join("seed.img"))?;
            crate::disk::tpm::working_copy::move_to_run_dir(data, uid)?;
            // Move the directory first: undefining the domain would delete its firmware variables.
            quarantine(&data.run_dir(uid), &quarantine_dir.join("guest"))?;
            let captures = capture::list(&data.captures_dir())?;
            for image in captures.get(&uid).into_iter().flatten() {
                let name = format!("capture.{}.qcow2", image.hyphenated());
                quarantine(&data.capture_file(uid, *image), &quarantine_dir.join(name))?;
            }
            if domain.is_some() {
                hypervisor.undefine(uid).map_err(io::Error::other)?;
            }
            Ok(())
        }
    }
}

/// Returns whether a file in an orphan's quarantine directory is its volume, or a later copy of that volume.
pub(crate) fn is_quarantined_volume(path: &Path) -> bool {
    let suffix = path.file_name().and_then(|name| name.to_str()?.strip_prefix(QUARANTINED_VOLUME));
    suffix.is_some_and(|suffix| suffix.trim_start_matches('.').bytes().all(|byte| byte.is_ascii_digit()))
}

/// Moves `from` to `to`, if it exists. Never overwrites: a second copy gets the suffix `.2`, and so on.
fn quarantine(from: &Path, to: &Path) -> io::Result<()> {
    let (mut free, mut number) = (to.to_owned(), 1);
    while free.symlink_metadata().is_ok() {
        number += 1;
        free = format!("{}.{number}", to.display()).into();
    }
    match renameat_with(CWD, from, CWD, &free, RenameFlags::NOREPLACE) {
        Ok(()) => {}
        Err(rustix::io::Errno::NOENT) => return Ok(()),
        Err(errno) => return Err(io::Error::other(format!("moving {} aside: {errno}", from.display()))),
    }
    for directory in [to.parent(), from.parent()].into_iter().flatten() {
        durable::sync_directory(directory)?;
    }
    Ok(())
}
