//! Totals of the charges in one currency, by the owner's jurisdiction, provider, service and month.
//!
//! Amounts are net: credits count where the bill puts them, and shares are of the net total.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::amount::Amount;
use crate::charge::Charge;
use crate::facts::{Class, Fact, Text};
use crate::hardware::MissingFeature;
use crate::lock_in::{LockInLine, locks};
use crate::migration::{MigrationEstimate, estimate};
use crate::read::columns::Field;
use crate::workloads::{Workload, workloads};
use crate::{ReportRequest, SUPPLIERS};

/// An amount, with its share and row count.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub struct Figure {
    /// The amount, in the picture's currency.
    pub amount: Amount,
    /// Percentage of the total; `None` if the total is not positive.
    pub share: Option<f64>,
    /// Number of input rows behind the amount.
    pub rows: u64,
}

/// Figures that answer one question, and the rule by which rows were grouped.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Section<L> {
    /// Name of the rule, as listed in the manual.
    pub rule: String,
    /// The figures, largest first.
    pub lines: Vec<L>,
}

/// A figure with its key.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Line {
    /// A country, month or name; empty if unknown.
    pub key: String,
    /// The total for this key.
    #[serde(flatten)]
    pub figure: Figure,
}

/// The spending of one month.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct MonthLine {
    /// The month as `2026-09`; a year if the files give only that, and empty if they have no date.
    pub key: String,
    /// The part paid to owners outside the European Union.
    pub foreign: Amount,
    /// The part that could not be classified.
    pub unclassified: Amount,
    /// The month's total.
    #[serde(flatten)]
    pub figure: Figure,
}

/// A name in the files, and the figure of its rows.
pub type NamedFigure = Line;

/// A provider, with its facts and its total.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ProviderLine {
    /// Id in the facts; empty for an unknown provider.
    pub id: String,
    /// Display name; for an unknown provider, the name in the bill.
    pub name: String,
    /// The provider's names in the files.
    pub named: Vec<String>,
    /// The ultimate owner.
    pub owner: Option<Fact>,
    /// The registered office.
    pub seat: Option<Fact>,
    /// The vendor of the underlying technology.
    pub technology: Option<Fact>,
    /// The total paid to the provider.
    #[serde(flatten)]
    pub figure: Figure,
}

/// A service, with its portability and its total.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ServiceLine {
    /// The seller, as in [`ProviderLine::name`].
    pub provider: String,
    /// Name in the bill; empty for credits and purchases that have none.
    pub name: String,
    /// Portability class.
    pub class: Class,
    /// An equivalent replacement.
    pub to: Option<Text>,
    /// The work that a migration requires.
    pub takes: Option<Text>,
    /// Source of the class and the texts.
    pub source: Option<String>,
    /// The total cost of the service.
    #[serde(flatten)]
    pub figure: Figure,
}

/// The breakdown of all spending in one currency.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Breakdown {
    /// Currency code; `suppliers` if names were counted instead of money.
    pub currency: String,
    /// The grand total.
    pub total: Figure,
    /// Spending with providers whose owner is unknown.
    pub unclassified: Figure,
    /// The unclassified spending, by name in the files.
    pub unclassified_names: Section<NamedFigure>,
    /// By the country of the provider's owner.
    pub jurisdictions: Section<Line>,
    /// By provider.
    pub providers: Section<ProviderLine>,
    /// By service.
    pub services: Section<ServiceLine>,
    /// Spending with owners outside the European Union, by portability class.
    pub classes: Section<Line>,
    /// By month.
    pub months: Section<MonthLine>,
    /// Total spending with owners outside the European Union.
    pub foreign: Figure,
    /// Spending by form of lock-in.
    pub locks: Section<LockInLine>,
    /// Accounts, ordered by the spending that can migrate unchanged, largest first.
    pub workloads: Section<Workload>,
    /// The migration estimate; `None` for awarded contracts, or if names were counted instead of money.
    pub leaving: Option<MigrationEstimate>,
    /// The amounts were awarded in contracts, not spent.
    #[serde(default)]
    pub awarded: bool,
    /// Spending on other suppliers' services that run on a foreign cloud, by that cloud.
    #[serde(default)]
    pub hosts: Vec<Line>,
    /// Spending that is attributed to the publisher of a resold product.
    #[serde(default)]
    pub resold: Vec<ResoldLine>,
    /// Whether the spending that runs unchanged includes servers of an unstated type.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub assumes_plain_instances: bool,
}

/// Purchases of one publisher's products from one reseller.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ResoldLine {
    /// The supplier in the files.
    pub reseller: String,
    /// The publisher, as in [`ProviderLine::name`].
    pub provider: String,
    /// The amount, including the reseller's margin.
    #[serde(flatten)]
    pub figure: Figure,
}

/// Returns one picture for each currency, the one with the most rows first. Awarded contracts have their own, at the end.
pub(crate) fn breakdowns(charges: &[Charge<'_>], question: &ReportRequest) -> Vec<Breakdown> {
    let mut currencies: BTreeMap<(&str, bool), Vec<&Charge<'_>>> = BTreeMap::new();
    for charge in charges {
        currencies.entry((&charge.currency, charge.is_awarded())).or_default().push(charge);
    }
    let mut pictures: Vec<Breakdown> = currencies
        .into_iter()
        .map(|((currency, awarded), charges)| breakdown(currency, awarded, &charges, question))
        .collect();
    pictures.sort_by_key(|picture| (picture.awarded, std::cmp::Reverse(picture.total.rows)));
    pictures
}

fn breakdown(currency: &str, awarded: bool, charges: &[&Charge<'_>], question: &ReportRequest) -> Breakdown {
    let all = Sum::of(charges.iter().copied());
    let is_unknown = |charge: &&&Charge<'_>| charge.jurisdiction().is_empty();
    let unclassified = Sum::of(charges.iter().filter(is_unknown).copied());
    let foreign: Vec<&Charge<'_>> = charges.iter().filter(|charge| charge.is_foreign()).copied().collect();
    let unknown: Vec<&Charge<'_>> = charges.iter().filter(is_unknown).copied().collect();
    let lines = |rule: &str, charges: &[&Charge<'_>], key: &dyn Fn(&Charge<'_>) -> String| Section {
        rule: rule.to_owned(),
        lines: sorted(charges, |charge| key(charge))
            .into_iter()
            .map(|(key, charges)| Line { key, figure: Sum::of(charges).figure(all) })
            .collect(),
    };
    let mut classes = lines("class", &foreign, &|charge| class(charge.class()).to_owned());
    classes.lines.sort_by_key(|line| ORDER.iter().position(|class| *class == line.key));
    let hosted: Vec<&Charge<'_>> = charges
        .iter()
        .filter(|charge| !charge.is_foreign() && charge.foreign_host.is_some())
        .copied()
        .collect();
    Breakdown {
        currency: currency.to_owned(),
        total: all.figure(all),
        unclassified: unclassified.figure(all),
        unclassified_names: lines("provider", &unknown, &|charge| charge.billed_name.to_owned()),
        jurisdictions: lines("jurisdiction", charges, &|charge| charge.jurisdiction().to_owned()),
        providers: Section { rule: "provider".to_owned(), lines: providers(charges, all) },
        services: Section { rule: "service".to_owned(), lines: services(charges, all) },
        classes,
        months: Section { rule: "month".to_owned(), lines: months(charges, all) },
        foreign: Sum::of(foreign.iter().copied()).figure(all),
        locks: Section { rule: "lock".to_owned(), lines: locks(charges, all) },
        workloads: Section { rule: "account".to_owned(), lines: workloads(charges, all) },
        leaving: (currency != SUPPLIERS && !awarded).then(|| estimate(currency, charges, all, question)),
        awarded,
        assumes_plain_instances: question.read_options.since_v3()
            && foreign.iter().any(|charge| charge.is_assumed_plain()),
        hosts: lines("lock", &hosted, &|charge| {
            charge.foreign_host.map(|host| host.name.clone()).unwrap_or_default()
        })
        .lines,
        resold: resold(charges, all),
    }
}

/// Returns whether the charge is covered by a usage commitment.
pub(crate) fn is_committed(charge: &Charge<'_>) -> bool {
    !charge.group.get(Field::Commitment).is_empty()
}

/// Names of the classes in reports, in display order.
const ORDER: [&str; 7] =
    ["unknown", "runs-here", "convertible", "open-source", "proprietary", "not-offered", "tax"];

pub(crate) fn class(class: Class) -> &'static str {
    match class {
        Class::Unknown => ORDER[0],
        Class::RunsHere => ORDER[1],
        Class::Convertible => ORDER[2],
        Class::OpenSource => ORDER[3],
        Class::Proprietary => ORDER[4],
        Class::NotOffered => ORDER[5],
        Class::Tax => ORDER[6],
    }
}

fn resold(charges: &[&Charge<'_>], all: Sum) -> Vec<ResoldLine> {
    let resold: Vec<&Charge<'_>> =
        charges.iter().filter(|charge| charge.resold && !charge.billed_name.is_empty()).copied().collect();
    let lines =
        sorted(&resold, |charge| (charge.billed_name.to_owned(), seller(charge).to_owned())).into_iter();
    lines
        .map(|((reseller, provider), own)| ResoldLine {
            reseller,
            provider,
            figure: Sum::of(own).figure(all),
        })
        .collect()
}

fn months(charges: &[&Charge<'_>], all: Sum) -> Vec<MonthLine> {
    let mut months = sorted(charges, |charge| charge.month.clone());
    months.sort_by(|(one, _), (other, _)| one.cmp(other));
    let line = |(key, charges): (String, Vec<&Charge<'_>>)| {
        let sum_where = |wanted: &dyn Fn(&Charge<'_>) -> bool| {
            Sum::of(charges.iter().filter(|charge| wanted(charge)).copied()).amount
        };
        MonthLine {
            key,
            foreign: sum_where(&|charge| charge.is_foreign()),
            unclassified: sum_where(&|charge| charge.jurisdiction().is_empty()),
            figure: Sum::of(charges.iter().copied()).figure(all),
        }
    };
    months.into_iter().map(line).collect()
}

fn providers(charges: &[&Charge<'_>], all: Sum) -> Vec<ProviderLine> {
    let key = |charge: &Charge<'_>| {
        (charge.provider.map(|provider| provider.id.clone()), seller(charge).to_owned())
    };
    let line = |((_, name), charges): (_, Vec<&Charge<'_>>)| {
        let mut bill_names: Vec<String> =
            charges.iter().map(|charge| charge.billed_name.to_owned()).collect();
        bill_names.sort();
        bill_names.dedup();
        let known = charges[0].provider;
        ProviderLine {
            id: known.map(|provider| provider.id.clone()).unwrap_or_default(),
            name,
            named: bill_names,
            owner: known.and_then(|provider| provider.owner.clone()),
            seat: known.and_then(|provider| provider.seat.clone()),
            technology: known.and_then(|provider| provider.technology.clone()),
            figure: Sum::of(charges).figure(all),
        }
    };
    sorted(charges, key).into_iter().map(line).collect()
}

fn services(charges: &[&Charge<'_>], all: Sum) -> Vec<ServiceLine> {
    let key = |charge: &Charge<'_>| {
        // Under the first method, two providers of the same name share a line.
        let class = charge.format.map(|_| charge.class());
        (seller(charge).to_owned(), charge.group.get(Field::Service).to_owned(), class, charge.missing)
    };
    let line = |((provider, name, ..), charges): ((_, _, _, _), Vec<&Charge<'_>>)| {
        let (known, missing) = (charges[0].service, charges[0].missing);
        ServiceLine {
            provider,
            name,
            class: charges[0].class(),
            to: known.filter(|_| missing.is_none()).and_then(|service| service.to.clone()),
            takes: missing.map(MissingFeature::text).or_else(|| known?.takes.clone()),
            source: known.map(|service| format!("{}, {}", service.source, service.date)),
            figure: Sum::of(charges).figure(all),
        }
    };
    sorted(charges, key).into_iter().map(line).collect()
}

/// Returns the display name of a charge's provider.
pub(crate) fn seller<'a>(charge: &Charge<'a>) -> &'a str {
    charge.provider.map_or(charge.billed_name, |provider| &provider.name)
}

/// Groups charges by key, the largest sum first.
pub(crate) fn sorted<'a, 'b, K: Ord>(
    charges: &[&'a Charge<'b>],
    key: impl Fn(&Charge<'b>) -> K,
) -> Vec<(K, Vec<&'a Charge<'b>>)> {
    let mut parts: BTreeMap<K, Vec<&Charge<'b>>> = BTreeMap::new();
    for charge in charges {
        parts.entry(key(charge)).or_default().push(charge);
    }
    let mut parts: Vec<_> = parts.into_iter().collect();
    parts.sort_by_cached_key(|(_, charges)| std::cmp::Reverse(Sum::of(charges.iter().copied()).amount));
    parts
}

/// An amount and its row count.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Sum {
    pub(crate) amount: Amount,
    pub(crate) rows: u64,
}

impl Sum {
    pub(crate) fn of<'a, 'b: 'a>(charges: impl IntoIterator<Item = &'a Charge<'b>>) -> Sum {
        let one = |charge: &Charge<'_>| Sum { amount: charge.amount, rows: charge.rows };
        charges.into_iter().map(one).fold(Sum::default(), Sum::and)
    }

    pub(crate) fn and(self, other: Sum) -> Sum {
        Sum { amount: self.amount + other.amount, rows: self.rows + other.rows }
    }

    pub(crate) fn figure(self, all: Sum) -> Figure {
        Figure { amount: self.amount, share: self.amount.percent_of(all.amount), rows: self.rows }
    }
}
