//! Compares the monthly rates before and after a request, to show its price and to enforce budgets.
//!
//! Invariants: only a request that raises a rate is refused, so a tenant above its budget can still change and delete resources; the
//! control plane's own entries are never refused. `exemptions.rs` has the requests that may pass a budget.

use std::collections::{BTreeMap, BTreeSet};

use rempart_api::action::InstanceAction;
use rempart_api::billing::{Amount, CostChange, Item};
use rempart_api::snapshot::EXPORT_OF;
use rempart_api::{ErrorCode, Kind, Timestamp, Urn};
use uuid::Uuid;

use super::budgets::Budget;
use super::exemptions;
use super::monthly_rate::{MonthlyRate, Pricing};
use crate::core::command::{BatchOrigin, Command};
use crate::core::message::Message;
use crate::core::object::{Detail, Object};
use crate::core::refusal::Refusal;
use crate::core::state::State;
use crate::core::state::usage::owners;
use crate::core::version::ClusterVersion;

impl Command {
    /// Returns whether a budget may refuse the command.
    pub(crate) fn is_spending(&self, version: ClusterVersion) -> bool {
        match self {
            Command::Put(put) | Command::Create(put) => match put.urn.kind() {
                Kind::Snapshot if version < ClusterVersion::WITH_STRICT_BILLING => {
                    !put.annotations.contains_key(EXPORT_OF)
                }
                kind => Item::of(kind).is_some(),
            },
            Command::Instance(command) => matches!(command.action, InstanceAction::Resize(_)),
            Command::Batch(batch) => batch.origin.is_spending(version),
            _ => false,
        }
    }
}

impl BatchOrigin {
    /// Returns whether a budget may refuse a batch of this origin.
    pub(crate) fn is_spending(&self, version: ClusterVersion) -> bool {
        match self {
            BatchOrigin::Client => true,
            BatchOrigin::Workflow { name, .. } => {
                name != "restore" || version >= ClusterVersion::WITH_STRICT_BILLING
            }
            // The parts of a composite resource have been counted with its own request.
            BatchOrigin::Composite(_) => false,
        }
    }
}

/// The effect of a request on monthly rates.
pub struct Spending<'a> {
    before: &'a State,
    after: &'a State,
    pricing: Pricing,
    /// The tenants and workspaces of the written resources.
    owners: BTreeSet<Urn>,
    /// The volumes that the request replaces. They still exist, but are deleted without another request.
    replaced: Vec<&'a Object>,
    /// The resources that the request creates.
    created: Vec<&'a Object>,
}

/// The rate of a budget before and after a request that raises it.
struct Rise<'a> {
    budget: Budget<'a>,
    from: Amount,
    to: Amount,
}

/// Returns the uids of the volumes that an instance is about to delete, because it gets new ones.
fn outgoing_volumes(state: &State, urn: &Urn) -> BTreeSet<Uuid> {
    let Some(object) = state.get(urn) else { return BTreeSet::new() };
    let Detail::Instance(instance) = &object.detail else { return BTreeSet::new() };
    let mut outgoing = BTreeSet::from_iter(instance.replaced.iter().copied());
    if let Some(new) = instance.pending.as_ref().and_then(|change| change.boot_volume.as_ref())
        && new.delete_old
    {
        outgoing.extend(state.linked(object, Kind::BlockStorage).next().map(|boot| boot.uid));
        outgoing.extend(new.data_volumes.iter().filter_map(|data| data.replaces));
    }
    outgoing
}

impl<'a> Spending<'a> {
    /// Compares two states that differ by writes to the resources `written`, at the prices of `now`.
    pub fn new<'b>(
        before: &'a State,
        after: &'a State,
        written: impl IntoIterator<Item = &'b Urn>,
        now: Timestamp,
    ) -> Spending<'a> {
        let (mut scopes, mut replaced, mut created) = (BTreeSet::new(), Vec::new(), Vec::new());
        for urn in BTreeSet::from_iter(written) {
            scopes.extend(owners(urn));
            let outgoing = &outgoing_volumes(after, urn) - &outgoing_volumes(before, urn);
            replaced.extend(outgoing.into_iter().filter_map(|uid| after.by_uid(uid)).map(|volume| &**volume));
            created.extend(
                after.get(urn).filter(|object| before.by_uid(object.uid).is_none()).map(|object| &**object),
            );
        }
        Spending { before, after, pricing: Pricing::new(after, now), owners: scopes, replaced, created }
    }

    /// Returns the change of the monthly cost in each currency.
    pub fn cost(&self) -> Vec<CostChange> {
        let currencies = self.pricing.tariff.currencies();
        let mut changes = Vec::new();
        for tenant in self.tenants().filter(|_| !currencies.is_empty()) {
            let [from, to] = self.rates(tenant, &[]);
            let change = |currency: &&str| {
                CostChange::between(currency, from.in_currency(currency), to.in_currency(currency))
            };
            changes.extend(currencies.iter().filter_map(change));
        }
        CostChange::total(&changes)
    }

    /// Returns a warning for each budget whose rate rises, and is then above its warning level.
    pub fn warnings(&self) -> Vec<Message> {
        let rises = self.rises(&[]).into_iter().filter(|rise| rise.to > rise.budget.warning_level());
        let warning = |Rise { budget, to, .. }: Rise<'_>| {
            let (name, total, limit) = (budget.urn.name(), budget.money(to), budget.money(budget.limit()));
            match to > budget.limit() {
                true => message!(
                    "budget.will-exceed",
                    "this raises the monthly rate to {total}, which is above the {limit} of budget {name}"
                ),
                false => message!(
                    "budget.will-near",
                    "this raises the monthly rate to {total}, of the {limit} of budget {name}"
                ),
            }
        };
        rises.map(warning).collect()
    }

    /// Refuses a request that raises a rate, and leaves it above an enforced budget.
    pub(crate) fn check_budgets(&self, may_put: &dyn Fn(&Urn) -> bool) -> Result<(), Refusal> {
        let exempt = exemptions::among(self.before, self.after, &self.created, may_put);
        let is_refused = |rise: &Rise<'_>| rise.budget.is_enforced() && rise.to > rise.budget.limit();
        let Some(Rise { budget, from, to }) = self.rises(&exempt).into_iter().find(is_refused) else {
            return Ok(());
        };
        let [added, total, limit] =
            [to.saturating_sub(from), to, budget.limit()].map(|amount| budget.money(amount));
        let why = message!(
            "budget.exceeded",
            "budget exceeded: this request adds {added} a month, for a total of {total}, but budget {} allows {limit}; delete or \
             shrink other resources, or ask an administrator of the tenant to raise the budget",
            budget.urn.name()
        );
        Err(Refusal::conflict(why).with_code(ErrorCode::BudgetExceeded, []))
    }

    fn tenants(&self) -> impl Iterator<Item = &Urn> {
        self.owners.iter().filter(|owner| owner.kind() == Kind::Tenant)
    }

    /// Returns the rates of a tenant or workspace before and after the request. The resources in `free` do not count.
    fn rates(&self, owner: &Urn, free: &[&Object]) -> [MonthlyRate; 2] {
        let excluded = self.replaced.iter().copied().chain(free.iter().copied());
        [self.pricing.rate(self.before, owner, []), self.pricing.rate(self.after, owner, excluded)]
    }

    fn rises(&self, free: &[&Object]) -> Vec<Rise<'_>> {
        let mut rates: BTreeMap<Urn, [MonthlyRate; 2]> = BTreeMap::new();
        let rise = |budget| {
            let owner = Some(Budget::owner(budget)).filter(|owner| self.owners.contains(owner))?;
            let rates = rates.entry(owner).or_insert_with_key(|owner| self.rates(owner, free));
            let [from, to] = rates.each_ref().map(|rate| rate.in_currency(&budget.spec.currency));
            (to > from).then_some(Rise { budget, from, to })
        };
        self.tenants().flat_map(|tenant| self.after.budgets(tenant.name())).filter_map(rise).collect()
    }
}
