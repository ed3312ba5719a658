//! Explains a guest that QEMU has paused because its storage refused I/O.

use super::{ReportSources, failure};
use crate::desired::{Disk, Presence};
use crate::ledger::power::PowerStep;
use crate::vm::definition::target_name;
use rempart_proto::agent::v1 as wire;
use uuid::Uuid;

/// Returns the failure of a guest that should be running, but is paused by a full disk or by Ceph. A guest that is being stopped
/// needs no I/O.
pub(super) fn by_storage(uid: Uuid, sources: ReportSources<'_>) -> Option<wire::Failure> {
    let domain = sources.world.domains.as_ref()?.get(&uid).filter(|domain| !domain.full_disks.is_empty())?;
    let instance = &sources.ledger.instances.get(&uid)?.instance;
    let stopping = sources.ledger.power.get(&uid).is_some_and(|power| power.step == PowerStep::Stopping);
    let is_to_run = instance.presence == Presence::Present && instance.power.on && !stopping;
    let is_failed = |disk: &&Disk| domain.full_disks.contains(&target_name(disk.slot));
    let mut failed = instance.hardware.iter().flat_map(|hardware| &hardware.disks).filter(is_failed);
    is_to_run.then(|| match failed.any(|disk| sources.world.in_ceph.contains_key(&disk.volume)) {
        true => failure::paused_by_ceph(&domain.full_disks),
        false => failure::paused_for_space(&domain.full_disks, sources.world.disk.as_ref()),
    })
}
