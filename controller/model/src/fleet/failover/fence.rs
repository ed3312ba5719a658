//! Applies the steps of a host's fence. `fleet::failover` describes them.

use std::collections::BTreeMap;

use rempart_api::{Kind, Urn};

use crate::core::answer::{Answer, Outcome};
use crate::core::command::{FailoverCommand, FailoverStep, HostName, InstanceReport};
use crate::core::object::{Detail, Fence, FenceObstacle, HostDetail};
use crate::core::refusal::Refusal;
use crate::core::tx::Tx;

impl Tx {
    pub(crate) fn failover(&mut self, FailoverCommand { host, step }: &FailoverCommand) -> Outcome {
        match step {
            FailoverStep::Fence(changed_index) => self.begin_fence(host, *changed_index)?,
            FailoverStep::Blocklisted { fence: id, pool } => self.change_host(host, |detail| {
                // A late confirmation for an earlier fence proves nothing, because its entries may have been removed since.
                let fence = detail.fence.as_mut().filter(|fence| fence.id == *id);
                if let Some(entry) = fence.and_then(|fence| fence.blocklists.get_mut(pool)) {
                    (entry.confirmed, detail.fence_obstacle) = (true, None);
                }
            }),
            FailoverStep::Obstructed(since, obstacle) => self.change_host(host, |detail| {
                // Retries must not fill the log, so Ceph's first error stays until the blocklist has accepted an entry.
                let is_kept = matches!(detail.fence_obstacle, Some(FenceObstacle::BlocklistFailed(_)));
                if !detail.reachable && detail.since == Some(*since) && !is_kept {
                    detail.fence_obstacle = Some(obstacle.clone());
                }
            }),
            FailoverStep::CephRevoked { revocation, pool, trouble } => {
                self.record_ceph_revocation(host, *revocation, *pool, trouble.as_deref())
            }
            FailoverStep::PoweredOff(since) => self.powered_off(host, *since)?,
            FailoverStep::BmcChecked { version, trouble } => {
                self.bmc_checked(host, *version, trouble.as_deref())?
            }
            FailoverStep::Evacuate { urn, target, recovery } => {
                self.evacuate(host, urn, target.as_deref(), *recovery)?
            }
            // From here on, the blocklist no longer counts as a proof, so its entries can be removed safely.
            FailoverStep::Lift if self.state.may_lift_fence(host) => {
                self.change_fence(host, |fence| fence.lifting = true)
            }
            FailoverStep::Lift => return Err(stale_step()),
            FailoverStep::Lifted(id) => self.change_host(host, |detail| {
                let Some(fence) = detail.fence.as_mut().filter(|fence| fence.lifting && fence.id == *id)
                else {
                    return;
                };
                fence.blocklists.clear();
                // The fence stays if an operator has confirmed a new failure meanwhile, or the host has further guests to remove.
                detail.fence.take_if(|fence| fence.confirmed_by.is_none() && fence.evicted.is_empty());
            }),
        }
        Ok(Answer::Done)
    }

    fn begin_fence(&mut self, host: &str, changed_index: u64) -> Result<(), Refusal> {
        // Any change to the host, such as a new session, makes the leader's finding stale.
        let is_unchanged = self.expect(&Urn::global(Kind::Host, host))?.changed_index == changed_index;
        if !is_unchanged || self.state.fence_of(host).is_some() {
            return Err(stale_step());
        }
        self.host_unreachable(&HostName { host: host.to_owned(), changed_index: None })?;
        let fence = self.new_fence(host);
        self.change_host(host, |detail| (detail.fence, detail.fence_obstacle) = (Some(fence), None));
        Ok(())
    }

    fn new_fence(&self, host: &str) -> Box<Fence> {
        Box::new(Fence {
            id: self.index,
            since: self.now,
            blocklists: self.state.blocklist_entries(host),
            power_off: false,
            confirmed_by: None,
            recovering: false,
            lifting: false,
            evicted: BTreeMap::new(),
        })
    }

    /// Adds a fenced host's new addresses to its fence, in case the host fails again before that is lifted.
    pub(crate) fn extend_fence(&mut self, host: &str) {
        if self.state.fence_of(host).is_none_or(|fence| fence.lifting) {
            return;
        }
        let (needed, index) = (self.state.blocklist_entries(host), self.index);
        self.change_fence(host, |fence| {
            for (pool, needed) in needed {
                let entry = fence.blocklists.entry(pool).or_default();
                for address in needed.addresses {
                    if !entry.addresses.contains(&address) {
                        entry.addresses.push(address);
                        // The new id keeps a late confirmation of the former addresses from counting for this one.
                        (entry.confirmed, fence.id) = (false, index);
                    }
                }
            }
        });
    }

    /// Records an operator's confirmation that a host is off.
    pub(crate) fn confirm_off(&self, host: &str, detail: &mut HostDetail) -> Result<(), Refusal> {
        self.operator_fence(host, detail)?.confirmed_by.get_or_insert_with(|| self.actor.clone());
        Ok(())
    }

    /// Returns the fence of a failed host, which it begins if necessary. The host is blocklisted too, in case it is not off.
    pub(super) fn operator_fence<'a>(
        &self,
        host: &str,
        detail: &'a mut HostDetail,
    ) -> Result<&'a mut Fence, Refusal> {
        if detail.reachable || !detail.was_seen() {
            return Err(Refusal::conflict(message!(
                "failover.not-failed",
                "host {host} has not failed, so it cannot be fenced; to empty it, drain it"
            )));
        }
        Ok(detail.fence.get_or_insert_with(|| self.new_fence(host)))
    }

    /// Notes that a host has removed its stale copy of an instance.
    pub(crate) fn eviction_report(&mut self, host: &str, report: &InstanceReport) {
        let is_evicted = self
            .state
            .fence_of(host)
            .is_some_and(|fence| fence.evicted.get(&report.uid) == Some(&report.epoch));
        if is_evicted && !report.present && report.failure.is_none() {
            self.change_fence(host, |fence| _ = fence.evicted.remove(&report.uid));
        }
    }

    pub(crate) fn change_fence(&mut self, host: &str, change: impl FnOnce(&mut Fence)) {
        self.change_host(host, |detail| _ = detail.fence.as_deref_mut().map(change));
    }

    pub(super) fn change_host(&mut self, host: &str, change: impl FnOnce(&mut HostDetail)) {
        let Some(before) = self.state.get(&Urn::global(Kind::Host, host)).cloned() else { return };
        let mut object = (*before).clone();
        if let Detail::Host(detail) = &mut object.detail {
            change(detail);
        }
        if object != *before {
            self.write(object);
        }
    }
}

pub(crate) fn request_recovery(host: &str, detail: &mut HostDetail) -> Result<(), Refusal> {
    let Some(fence) = detail.fence.as_mut().filter(|fence| fence.confirmed_by.is_some()) else {
        return Err(Refusal::conflict(message!(
            "failover.unconfirmed",
            "host {host} may still run its guests; turn it off, and confirm that with: rempart host fence {host}"
        )));
    };
    fence.recovering = true;
    Ok(())
}

pub(super) fn stale_step() -> Refusal {
    Refusal::conflict("the host or the resource has changed meanwhile")
}
