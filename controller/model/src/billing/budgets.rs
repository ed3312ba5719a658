//! Rules for budgets. `spending` enforces them.

use rempart_api::billing::{Amount, BudgetSpec, DEFAULT_WARNING_PERCENT, is_currency};
use rempart_api::{Kind, Urn, check_short_name};

use super::monthly_rate::{MonthlyRate, Pricing};
use crate::core::explanation::Explanation;
use crate::core::object::{EventType, Object};
use crate::core::refusal::{Faults as _, FieldError, Refusal};
use crate::core::spec::{Admission, Admitted, Spec, SpecRules, StatusFields, check_range, without};
use crate::core::state::State;
use crate::core::state::usage::owner;
use crate::core::tx::Tx;

/// The limit on a tenant's budgets, all of which `apply` reads for each new billable resource.
const MAX_BUDGETS: usize = 1000;

/// Rounds an amount for people. It rounds up, so that a rate above a budget never looks equal to it.
fn in_cents(amount: Amount) -> Amount {
    Amount(amount.0.next_multiple_of(10_000))
}

/// A budget with its name.
#[derive(Clone, Copy)]
pub(super) struct Budget<'a> {
    pub(super) urn: &'a Urn,
    pub(super) spec: &'a BudgetSpec,
}

impl Budget<'_> {
    /// Returns the tenant or workspace whose rate is limited.
    pub(super) fn owner(self) -> Urn {
        owner(self.urn.tenant(), self.spec.for_workspace.as_deref().unwrap_or_default())
    }

    pub(super) fn limit(self) -> Amount {
        Amount::whole(self.spec.amount)
    }

    /// Returns the rate above which the budget warns.
    pub(super) fn warning_level(self) -> Amount {
        self.limit().share(self.spec.warn_at_percent.unwrap_or(DEFAULT_WARNING_PERCENT).into(), 100)
    }

    pub(super) fn is_enforced(self) -> bool {
        self.spec.enforced == Some(true)
    }

    /// Formats an amount with the budget's currency.
    pub(super) fn money(self, amount: Amount) -> String {
        format!("{} {}", in_cents(amount), self.spec.currency)
    }

    fn rate(self, state: &State) -> MonthlyRate {
        Pricing::new(state, state.core.clock).rate(state, &self.owner(), [])
    }
}

impl State {
    pub(super) fn budgets<'a>(&'a self, tenant: &'a str) -> impl Iterator<Item = Budget<'a>> {
        self.of_tenant(Kind::Budget, tenant).filter_map(|object| match &object.spec {
            Spec::Budget(spec) => Some(Budget { urn: &object.urn, spec }),
            _ => None,
        })
    }

    /// Returns the alert of a budget above its warning level, with the rate and the amount.
    pub(crate) fn budget_alert(&self, object: &Object) -> Option<(EventType, String)> {
        let Spec::Budget(spec) = &object.spec else { return None };
        let budget = Budget { urn: &object.urn, spec };
        let rate = budget.rate(self).in_currency(&spec.currency);
        let event = if rate > budget.limit() { EventType::BudgetExceeded } else { EventType::BudgetWarning };
        (rate > budget.warning_level())
            .then(|| (event, format!("{} / {}", in_cents(rate), budget.money(budget.limit()))))
    }

    /// Returns whether `owner` is a tenant with a budget that can refuse requests.
    pub(crate) fn enforces_budget(&self, owner: &Urn) -> bool {
        owner.kind() == Kind::Tenant && self.budgets(owner.name()).any(Budget::is_enforced)
    }
}

impl SpecRules for BudgetSpec {
    without!(zone, usage, meters, dependents);

    fn check(&self, _state: &State, faults: &mut Vec<FieldError>) {
        check_range(faults, "/spec/amount", self.amount.into(), 0, 1_000_000_000);
        // Unlike a price list, a SKU's annotation can have any code.
        if !is_currency(&self.currency) {
            faults.add(
                "/spec/currency",
                message!("price.currency", "must be a code of three capital letters, such as EUR"),
            );
        }
        if let Some(Err(error)) = self.for_workspace.as_deref().map(check_short_name) {
            faults.add("/spec/forWorkspace", error.to_string());
        }
        if let Some(percent) = self.warn_at_percent {
            check_range(faults, "/spec/warnAtPercent", percent.into(), 1, 100);
        }
    }

    fn admit(&self, tx: &mut Tx, object: Object, put: Admission<'_, Self>) -> Admitted {
        if put.old.is_none() && tx.state.budgets(object.urn.tenant()).count() >= MAX_BUDGETS {
            return Err(Refusal::conflict(message!(
                "budget.too-many",
                "a tenant can have at most {MAX_BUDGETS} budgets; delete one first"
            )));
        }
        // A budget in a currency that no price has would silently allow everything.
        let pricing = Pricing::new(&tx.state, tx.now);
        let known = pricing.tariff.currencies();
        let is_unchanged = put.old.is_some_and(|old| old.currency == self.currency);
        if !is_unchanged && !known.is_empty() && !known.contains(self.currency.as_str()) {
            let known = Vec::from_iter(known).join(", ");
            let why = message!("budget.unknown-currency", "must be a currency that prices are in: {known}");
            return Err(Refusal::invalid_at("/spec/currency", why));
        }
        Ok(put.activate(tx, object))
    }

    fn status(&self, state: &State, object: &Object, fields: &mut StatusFields) {
        let rate = Budget { urn: &object.urn, spec: self }.rate(state);
        fields.set("monthlyRate", in_cents(rate.in_currency(&self.currency)));
    }

    fn explain(&self, state: &State, object: &Object) -> Option<Explanation> {
        let budget = Budget { urn: &object.urn, spec: self };
        let rates = budget.rate(state);
        let rate = rates.in_currency(&self.currency);
        let (spent, limit) = (budget.money(rate), budget.money(budget.limit()));
        let (reason, message) = if rate > budget.limit() && budget.is_enforced() {
            let why = message!(
                "budget.above-enforced",
                "The monthly rate of {spent} is above the budget of {limit}. Nothing is stopped, but new spending is refused; delete or shrink resources, or raise the budget."
            );
            ("BudgetExceeded", why)
        } else if rate > budget.limit() {
            let why = message!(
                "budget.above",
                "The monthly rate of {spent} is above the budget of {limit}. Nothing is stopped; delete or shrink resources, or raise the budget."
            );
            ("BudgetExceeded", why)
        } else if rate > budget.warning_level() {
            (
                "BudgetNearlyReached",
                message!("budget.near", "The monthly rate is {spent}, of a budget of {limit}."),
            )
        } else if let Some(other) = rates.currencies().find(|other| *other != self.currency) {
            let why = message!(
                "budget.other-currency",
                "Some resources have prices in {other}, which this budget does not count. Add a budget in that currency."
            );
            ("OtherCurrency", why)
        } else {
            let workspace = self.for_workspace.as_ref().filter(|_| state.get(&budget.owner()).is_none())?;
            let why = message!(
                "budget.no-workspace",
                "The workspace {workspace} does not exist, so this budget limits nothing yet."
            );
            ("WorkspaceMissing", why)
        };
        Some(Explanation::shared(reason, message))
    }
}
