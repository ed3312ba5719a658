//! Resource usage and quotas of tenants and workspaces.
//!
//! ```text
//!   insert, remove ──> sums per tenant and per workspace (an index, like every other) ──> status.usage
//!                        └─ after a PUT: grew, and is above the quota ──> the PUT is refused, and nothing has changed
//! ```
//!
//! Invariants: sums are derived from the existing objects, so they cannot drift; no PUT raises a sum above its quota. Lowering a
//! quota below the current usage removes nothing.

use std::collections::BTreeMap;

use rempart_api::tenancy::{Countable, Quota, Usage};
use rempart_api::{ErrorCode, Kind, Urn};

use super::{SHARED_TENANT, State};
use crate::core::command::BatchStep;
use crate::core::message::Message;
use crate::core::object::Detail;
use crate::core::object::Object;
use crate::core::refusal::Refusal;
use crate::core::spec::Spec;
use crate::core::version::ClusterVersion;

/// The resource usage of a tenant or workspace.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct UsageSums {
    amounts: [u64; Countable::COUNT],
    /// Resources that are not being deleted.
    pub(crate) live: u64,
    /// Instances whose desired power is on.
    pub(crate) powered_on: u64,
}

impl UsageSums {
    fn of(state: &State, object: &Object) -> UsageSums {
        let mut sums = UsageSums { live: u64::from(!object.is_deleting()), ..UsageSums::default() };
        sums.add(Countable::Resources, 1);
        object.urn.kind().quota_item().into_iter().for_each(|item| sums.add(item, 1));
        object.spec.rules().usage(state, object, &mut sums);
        sums
    }

    pub(crate) fn add(&mut self, item: Countable, amount: u64) {
        self.amounts[item as usize] += amount;
    }

    fn each(&mut self, other: &UsageSums, combine: impl Fn(&mut u64, u64)) {
        for (amount, more) in self.amounts.iter_mut().zip(other.amounts) {
            combine(amount, more);
        }
        combine(&mut self.live, other.live);
        combine(&mut self.powered_on, other.powered_on);
    }

    fn amount(&self, countable: Countable) -> u64 {
        self.amounts[countable as usize]
    }
}

/// Returns the tenant and the workspace whose usage includes `urn`.
pub(crate) fn owners(urn: &Urn) -> impl Iterator<Item = Urn> {
    let (tenant, workspace) = (urn.tenant(), urn.workspace());
    let in_tenant = (!tenant.is_empty()).then(|| owner(tenant, ""));
    in_tenant.into_iter().chain((!workspace.is_empty()).then(|| owner(tenant, workspace)))
}

/// Returns the URN of the workspace, or of the tenant if `workspace` is empty.
pub(crate) fn owner(tenant: &str, workspace: &str) -> Urn {
    match workspace {
        "" => Urn::global(Kind::Tenant, tenant),
        workspace => Urn::in_tenant(Kind::Workspace, tenant, workspace),
    }
}

impl State {
    fn sums_of(&self, owner: &Urn) -> UsageSums {
        self.usage.get(owner).copied().unwrap_or_default()
    }

    pub(crate) fn sums(&self, tenant: &str, workspace: &str) -> UsageSums {
        self.sums_of(&owner(tenant, workspace))
    }

    /// Updates the usage sums when `new` replaces `old`.
    pub(crate) fn count(&mut self, old: Option<&Object>, new: Option<&Object>) {
        self.count_commitment(old, new);
        let sums =
            |object: Option<&Object>| object.map(|object| UsageSums::of(self, object)).unwrap_or_default();
        let (less, more) = (sums(old), sums(new));
        let Some(object) = new.or(old).filter(|_| less != more) else { return };
        for owner in owners(&object.urn) {
            let mut left = self.sums_of(&owner);
            left.each(&more, |sum, more| *sum += more);
            left.each(&less, |sum, less| *sum -= less);
            if left == UsageSums::default() {
                self.usage.remove(&owner);
            } else {
                self.usage.insert(owner, left);
            }
        }
    }

    /// Applies a change of an instance SKU and recounts the waiting instances, whose usage depends on it.
    pub(crate) fn recount_waiting(&mut self, change: impl FnOnce(&mut State)) {
        let waiting: Vec<_> = self.waiting().cloned().collect();
        for object in &waiting {
            self.count(Some(object), None);
        }
        change(self);
        for object in &waiting {
            self.count(None, Some(object));
        }
    }

    fn quota_of(&self, owner: &Urn) -> Option<Quota> {
        let found = match owner.kind() {
            Kind::Workspace => self.get(&owner.sibling(Kind::WorkspaceQuota, owner.name())),
            _ => self.get(owner),
        }?;
        let mut quota = match &found.detail {
            Detail::Tenant(tenant) => tenant.default_quota.clone(),
            _ => Quota::new(),
        };
        match &found.spec {
            Spec::Tenant(spec) => quota.extend(&spec.quota),
            Spec::WorkspaceQuota(spec) => quota.extend(&spec.quota),
            _ => return None,
        }
        Some(quota)
    }

    /// Returns the usage and quota of a workspace, or of the tenant if `workspace` is empty.
    pub(crate) fn usage(&self, tenant: &str, workspace: &str) -> BTreeMap<Countable, Usage> {
        let owner = owner(tenant, workspace);
        let (sums, quota) = (self.sums_of(&owner), self.quota_of(&owner));
        let quota = quota.as_ref();
        let usage = |countable| {
            let limit = quota.and_then(|quota| quota.get(&countable)).copied();
            (countable, Usage { used: sums.amount(countable), limit })
        };
        let is_shown = |(countable, usage): &(Countable, Usage)| {
            countable.since() == 1 || usage.used > 0 || usage.limit.is_some()
        };
        Countable::all().map(usage).filter(is_shown).collect()
    }

    /// Returns the size in bytes up to which a new file of this downloaded image fits its tenant's quota.
    pub fn download_allowance(&self, image: &Object) -> u64 {
        let tenant = owner(image.urn.tenant(), "");
        let limit = self.quota_of(&tenant).and_then(|mut quota| quota.remove(&Countable::StorageGb));
        let Some(limit) = limit.filter(|_| image.urn.tenant() != SHARED_TENANT) else { return u64::MAX };
        let free_gb = limit.saturating_sub(self.sums_of(&tenant).amount(Countable::StorageGb));
        free_gb
            .saturating_add(UsageSums::of(self, image).amount(Countable::StorageGb))
            .saturating_mul(1 << 30)
    }

    /// Returns the usage of the tenant and workspace that `urn` counts towards. The shared tenant has no quota and is skipped.
    pub(crate) fn sums_of_owners(&self, urn: &Urn) -> Vec<(Urn, UsageSums)> {
        let limited = owners(urn).filter(|_| urn.tenant() != SHARED_TENANT);
        limited.map(|owner| (owner.clone(), self.sums_of(&owner))).collect()
    }

    /// Like [`State::sums_of_owners`], for all steps of a batch.
    pub(crate) fn sums_of_steps(&self, steps: &[BatchStep]) -> Vec<(Urn, UsageSums)> {
        let sums: BTreeMap<_, _> = steps.iter().flat_map(|step| self.sums_of_owners(step.urn())).collect();
        // Tenants first, as for a single write.
        sums.into_iter().rev().collect()
    }

    /// Refuses a command that raised a usage above both its earlier value in `had` and its quota.
    pub(crate) fn check_quotas(&self, before: &[(Urn, UsageSums)]) -> Result<(), Refusal> {
        for (owner, before) in before {
            let Some(quota) = self.quota_of(owner) else { continue };
            let after = self.sums_of(owner);
            let describe_excess = |(countable, limit): (&Countable, &u64)| {
                let (before, after) = (before.amount(*countable), after.amount(*countable));
                // Refusals are stored, so they keep their wording until every controller has the new one.
                let is_singular = *limit == 1 && self.core.version >= ClusterVersion::WITH_SINGULAR_QUOTAS;
                let noun = if is_singular { countable.singular_noun() } else { countable.noun() };
                (after > before && after > *limit).then(|| {
                    message!("quota.usage", "{limit} {noun} ({before} in use, {after} with this request)")
                })
            };
            let exceeded: Vec<_> = quota.iter().filter_map(describe_excess).collect();
            if exceeded.is_empty() {
                continue;
            }
            let name = owner.name();
            let (subject, next) = if owner.kind() == Kind::Tenant {
                (
                    message!("quota.tenant", "tenant {name}"),
                    message!("quota.ask-operator", "ask the operator to raise the quota"),
                )
            } else {
                let subject = message!("quota.workspace", "workspace {name} of tenant {}", owner.tenant());
                (subject, message!("quota.raise-workspace", "raise the workspace quota if you need more"))
            };
            return Err(Refusal::conflict(message!(
                "quota.exceeded",
                "quota exceeded: {subject} is limited to {}. Resources count until their deletion has finished; {next}",
                Message::join(exceeded, ", ")
            )).with_code(ErrorCode::QuotaExceeded, []));
        }
        Ok(())
    }

    /// Returns the tenants whose suspension or deletion still has work left.
    pub fn winding_down(&self) -> impl Iterator<Item = &str> {
        self.in_flight_of(Kind::Tenant).filter_map(|tenant| {
            let Spec::Tenant(spec) = &tenant.spec else { return None };
            if !tenant.is_deleting() && !spec.suspended {
                return None;
            }
            let sums = self.sums(tenant.urn.name(), "");
            let left = if tenant.is_deleting() { sums.live } else { sums.powered_on };
            (left > 0).then_some(tenant.urn.name())
        })
    }

    /// Whether a tenant is suspended.
    pub fn is_suspended(&self, tenant: &str) -> bool {
        matches!(self.get(&Urn::global(Kind::Tenant, tenant)).map(|tenant| &tenant.spec),
            Some(Spec::Tenant(spec)) if spec.suspended)
    }
}

#[cfg(test)]
mod tests;
