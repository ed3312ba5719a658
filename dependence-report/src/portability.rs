//! Limits "runs unchanged" to the spending that is known to be for plain instances, their volumes and their networks.
//!
//! The service of a row does not show that. Tax, reservation fees and discounts carry the name of a service without saying which
//! of its instances they are for, and the fee of a savings plan names no service at all. Such fees and discounts are divided among
//! the classes of the usage that they apply to.

use std::collections::BTreeMap;

use crate::Method;
use crate::amount::Amount;
use crate::breakdown::{is_committed, seller};
use crate::charge::Charge;
use crate::facts::{Class, Service};
use crate::hardware::{self, MissingFeature};
use crate::matching::Matcher;
use crate::read::columns::{Field, is_among, letters};
use crate::read::{Format, localised};

/// The usage that a fee or a discount applies to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Scope<'a> {
    /// The usage that savings plans of one kind cover.
    Plan(PlanKind),
    /// The usage of a service that savings plans cover.
    Covered(&'a str),
    /// The usage of a service that reservations cover.
    Reserved(&'a str),
    /// All usage of a service.
    Service(&'a str),
    /// All usage of the provider.
    Provider,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum PlanKind {
    Compute,
    MachineLearning,
    Database,
}

impl PlanKind {
    /// Returns the kind of plan that the name of a plan, or of a covered service, refers to.
    fn of(service: &str) -> PlanKind {
        if localised::mentions(service, "sagemaker machinelearning") {
            PlanKind::MachineLearning
        } else if localised::mentions(
            service,
            "database rds aurora db elasticache neptune keyspaces timestream sql",
        ) {
            PlanKind::Database
        } else {
            PlanKind::Compute
        }
    }
}

/// The usage of one scope by class: its cost, and one of its services.
type Usage<'a> = BTreeMap<(Class, Option<MissingFeature>), (Amount, Option<&'a Service>)>;

/// Corrects the classes of the charges. Their sum does not change.
pub(crate) fn refine<'a>(
    mut charges: Vec<Charge<'a>>,
    matcher: &Matcher<'a>,
    method: Method,
) -> Vec<Charge<'a>> {
    let key = |charge: &Charge<'a>, scope: Scope<'a>| (seller(charge), charge.currency.clone(), scope);
    let mut usage: BTreeMap<_, Usage<'a>> = BTreeMap::new();
    for charge in &mut charges {
        restrict(charge, matcher, method);
        for scope in usage_scopes(charge) {
            let classes = usage.entry(key(charge, scope)).or_default();
            // In FOCUS, committed usage has an effective cost but no billed one.
            let cost = charge.amount.max(charge.other_amount).max(Amount::default());
            classes
                .entry((charge.class(), charge.missing))
                .or_insert((Amount::default(), charge.service))
                .0 += cost;
        }
    }
    let mut refined = Vec::with_capacity(charges.len());
    for charge in charges {
        match applies_to(&charge) {
            Some(scope) => refined.extend(divide(&charge, usage.get(&key(&charge, scope)))),
            None => refined.push(charge),
        }
    }
    refined
}

/// Withdraws the class of a charge that its own rows do not support.
fn restrict<'a>(charge: &mut Charge<'a>, matcher: &Matcher<'a>, method: Method) {
    let name = charge.group.get(Field::Service);
    if charge.is_billed_usage() && [charge.group.get(Field::Charge), name].into_iter().any(localised::is_tax)
    {
        (charge.is_tax, charge.service, charge.missing) = (true, None, None);
    }
    if is_plan(charge, Field::Service) && !charge.is_tax {
        // A plan for one instance family names it.
        charge.missing = MissingFeature::of_code(charge.detail());
    }
    let Some(service) = charge.service.filter(|_| charge.class() == Class::RunsHere) else { return };
    let is_unknown = if charge.is_billed_usage() {
        // A provider's summary by service includes GPUs and gateways. FOCUS requires descriptions, so a FOCUS table without them
        // was written by the user, and is taken at its word like a list.
        charge.lacks_types =
            charge.detail() == hardware::UNSTATED && charge.format != Some(Format::Focus) && is_usage(charge);
        charge.lacks_types || charge.detail() == hardware::SOFTWARE
    } else {
        let description = format!("{name} {}", charge.detail());
        charge.missing =
            service.names.first().and_then(|name| MissingFeature::find(name, &description, method));
        matcher.is_mixed(service, &description)
    };
    if is_unknown {
        charge.service = None;
    }
}

fn is_usage(charge: &Charge<'_>) -> bool {
    let category = letters(charge.group.get(Field::Charge));
    !localised::mentions(&category, "fee purchase credit refund adjustment negation unused")
        && !category.ends_with("discount")
}

fn is_plan(charge: &Charge<'_>, field: Field) -> bool {
    localised::mentions(charge.group.get(field), "savingsplan")
}

/// Returns the scopes that a charge for usage belongs to.
fn usage_scopes<'a>(charge: &Charge<'a>) -> Vec<Scope<'a>> {
    if !charge.is_billed_usage() || charge.is_tax || !is_usage(charge) || is_plan(charge, Field::Service) {
        return Vec::new();
    }
    let service = charge.group.get(Field::Service);
    let mut scopes = vec![Scope::Provider, Scope::Service(service)];
    if is_plan(charge, Field::Commitment) {
        scopes.extend([Scope::Plan(PlanKind::of(service)), Scope::Covered(service)]);
    } else if is_committed(charge) {
        scopes.push(Scope::Reserved(service));
    }
    scopes
}

/// Returns the usage that a fee or a discount applies to, unless the charge has a class of its own.
fn applies_to<'a>(charge: &Charge<'a>) -> Option<Scope<'a>> {
    if !charge.is_billed_usage() || charge.is_tax || is_usage(charge) || charge.missing.is_some() {
        return None;
    }
    let (service, category) = (charge.group.get(Field::Service), letters(charge.group.get(Field::Charge)));
    let is_fee =
        category.ends_with("fee") || is_among(&category, "purchase unusedsavingsplan unusedreservation");
    if is_plan(charge, Field::Service) || (is_fee && is_plan(charge, Field::Commitment)) {
        Some(Scope::Plan(PlanKind::of(service)))
    } else if service.is_empty() && !is_fee {
        Some(Scope::Provider)
    } else if charge.class() != Class::RunsHere || charge.detail() == hardware::PLAIN {
        // Only a portable service mixes classes, and a row that names its instance type needs no guess.
        None
    } else if is_fee {
        Some(Scope::Reserved(service))
    } else {
        Some(if is_plan(charge, Field::Commitment) {
            Scope::Covered(service)
        } else {
            Scope::Service(service)
        })
    }
}

/// Divides a charge among the classes of `usage`, in proportion to their costs. Without such a basis, its class is unknown.
fn divide<'a>(charge: &Charge<'a>, usage: Option<&Usage<'a>>) -> Vec<Charge<'a>> {
    let mut parts: Vec<_> = usage.into_iter().flatten().collect();
    // Some bills show covered usage at no cost, which is a basis only if all of it has one class.
    let is_uniform = parts.len() == 1;
    parts.retain(|(_, (cost, _))| is_uniform || cost.is_positive());
    parts.sort_by_key(|(_, (cost, _))| *cost);
    let total: Amount = parts.iter().map(|(_, (cost, _))| *cost).sum();
    // The largest part takes the rows and the remainder, so that the sums stay exact.
    let (missing, service) =
        parts.pop().map_or((None, None), |((_, missing), (_, service))| (*missing, *service));
    let mut pieces = vec![Charge { service, missing, ..charge.clone() }];
    for (&(_, missing), &(cost, service)) in parts {
        let [amount, other_amount] =
            [charge.amount, charge.other_amount].map(|own| own.prorated(cost, total));
        pieces[0].amount = pieces[0].amount - amount;
        pieces[0].other_amount = pieces[0].other_amount - other_amount;
        pieces.push(Charge { service, missing, amount, other_amount, rows: 0, ..charge.clone() });
    }
    pieces
}
