//! Classifies groups of rows by account, provider, service and month, matching the names in a bill against the facts.

use serde::{Deserialize, Serialize};

use crate::amount::Amount;
use crate::country;
use crate::facts::{Class, Provider, Service};
use crate::hardware::{self, MissingFeature};
use crate::ledger::Group;
use crate::matching::Matcher;
use crate::read::Format;
use crate::read::columns::Field;
use crate::read::suppliers::code;
use crate::{ReportRequest, SUPPLIERS};
use crate::{period, portability};

/// The cost column that the report uses.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Cost {
    /// The invoiced cost: `BilledCost`.
    #[default]
    Billed,
    /// The cost with prepayments amortised over their term: `EffectiveCost`.
    Effective,
}

/// An exchange rate.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Rate {
    /// The currency of the bill.
    pub from: String,
    /// The currency of the report.
    pub to: String,
    /// Units of `to` per unit of `from`.
    pub rate: f64,
}

/// A group of rows with the same key, classified by the facts.
#[derive(Debug, Clone)]
pub(crate) struct Charge<'a> {
    pub(crate) group: &'a Group,
    /// The source format; `None` under the first method.
    pub(crate) format: Option<Format>,
    /// Currency of the amounts.
    pub(crate) currency: String,
    /// The selected cost, billed or effective.
    pub(crate) amount: Amount,
    /// The effective cost if the billed cost counts, and the reverse.
    pub(crate) other_amount: Amount,
    pub(crate) rows: u64,
    /// The provider's name as it appears in the bill.
    pub(crate) billed_name: &'a str,
    pub(crate) provider: Option<&'a Provider>,
    pub(crate) service: Option<&'a Service>,
    /// Whether the supplier `who` resold a product of `provider`.
    pub(crate) resold: bool,
    /// The provider of the underlying cloud, if its owner is outside the European Union.
    pub(crate) foreign_host: Option<&'a Provider>,
    /// The reason why a service that would run on Rempart does not.
    pub(crate) missing: Option<MissingFeature>,
    /// Whether the rows are the tax in a cloud bill.
    pub(crate) is_tax: bool,
    /// Whether the rows are infrastructure that was not assessed, because the bill gives no types.
    pub(crate) lacks_types: bool,
    /// The account's name has been replaced by the value of a tag.
    pub(crate) tagged: bool,
    /// The billing month; empty if the bill has none.
    pub(crate) month: String,
}

impl Charge<'_> {
    /// Returns the country whose law applies to the provider's owner; empty if unknown.
    pub(crate) fn jurisdiction(&self) -> &str {
        let owner = self.provider.and_then(|provider| provider.owner.as_ref());
        owner.and_then(|owner| owner.country.as_deref()).unwrap_or_default()
    }

    pub(crate) fn class(&self) -> Class {
        match self.missing {
            _ if self.is_tax => Class::Tax,
            Some(_) => Class::NotOffered,
            None => self.service.map_or(Class::Unknown, |service| service.class),
        }
    }

    /// Returns whether the charge counts as ordinary servers although its rows give no type.
    pub(crate) fn is_assumed_plain(&self) -> bool {
        self.class() == Class::RunsHere && (!self.is_billed_usage() || self.detail() == hardware::UNSTATED)
    }

    /// Returns whether the amount was awarded in a contract, rather than spent.
    pub(crate) fn is_awarded(&self) -> bool {
        self.format == Some(Format::Decp)
    }

    /// Returns whether the rows come from a cloud bill, whose months are the months of usage.
    pub(crate) fn is_billed_usage(&self) -> bool {
        self.format.is_none_or(Format::is_bill)
    }

    pub(crate) fn detail(&self) -> &str {
        self.group.get(Field::Detail)
    }

    /// Returns whether the owner is known to be outside the European Union.
    pub(crate) fn is_foreign(&self) -> bool {
        is_outside_eu(self.jurisdiction())
    }

    /// Returns the name, or else the id, of the account, project or subscription.
    pub(crate) fn account(&self) -> &str {
        let name = self.group.get(Field::AccountName);
        if name.is_empty() && !self.tagged { self.group.get(Field::Account) } else { name }
    }
}

fn is_outside_eu(country: &str) -> bool {
    !country.is_empty() && !country::is_in_the_union(country)
}

/// Classifies all groups.
pub(crate) fn charges<'a>(groups: &'a [Group], question: &'a ReportRequest) -> Vec<Charge<'a>> {
    let mut matcher = Matcher::new(&question.facts, question.read_options.is_v1());
    let charges = groups.iter().map(|group| charge(group, question, &mut matcher)).collect();
    if question.read_options.since_v3() {
        portability::refine(charges, &matcher, question.read_options.method)
    } else {
        charges
    }
}

/// Fields that can name a row's provider, by precedence. The invoice issuer comes last, because its location is irrelevant.
const PROVIDER_FIELDS: [Field; 4] =
    [Field::ServiceProvider, Field::Publisher, Field::Provider, Field::Issuer];

fn charge<'a>(group: &'a Group, question: &'a ReportRequest, matcher: &mut Matcher<'a>) -> Charge<'a> {
    let format = Format::of_code(group.get(Field::Origin));
    let is_list = format.is_some_and(|format| !format.is_bill());
    let billed_name = PROVIDER_FIELDS
        .into_iter()
        .map(|field| group.get(field))
        .find(|name| !name.is_empty())
        .unwrap_or_default();
    let supplier = match is_list && question.read_options.since_v3() {
        true => matcher.identify(billed_name, group.get(Field::Identifier)),
        false => matcher.provider(billed_name),
    };
    let (name, detail) = (group.get(Field::Service), group.get(Field::Detail));
    let description = if is_list { format!("{name} {detail}") } else { name.to_owned() };
    let mut publisher = None;
    if is_list {
        let stated = matcher.provider(group.get(Field::Publisher));
        publisher = stated.or_else(|| matcher.publisher(billed_name, supplier, &description));
        publisher = publisher.filter(|publisher| supplier.is_none_or(|own| own.id != publisher.id));
    }
    let provider = publisher.or(supplier);
    let service = provider.and_then(|provider| matcher.service(provider, &description, is_list));
    let missing = match service {
        Some(service) if service.class != Class::RunsHere => None,
        Some(_) if is_list => MissingFeature::find(name, &description, question.read_options.method),
        Some(_) => MissingFeature::of_code(detail),
        None => None,
    };
    let foreign_host = [Field::Host, Field::Provider].into_iter().find_map(|field| {
        let host = matcher.provider(group.get(field))?;
        is_outside_eu(host.owner.as_ref()?.country.as_deref()?).then_some(host)
    });
    let month = period::month(group.get(Field::Period)).unwrap_or_default();
    let (amount, other_amount) = match question.cost {
        Cost::Billed => (group.sums.billed, group.sums.effective),
        Cost::Effective => (group.sums.effective, group.sums.billed),
    };
    let currency = match group.get(Field::Currency) {
        SUPPLIERS => SUPPLIERS.to_owned(),
        text => code(text),
    };
    let rate = question.rates.iter().find(|rate| rate.from == currency);
    Charge {
        group,
        format,
        other_amount: rate.map_or(other_amount, |rate| other_amount.times(rate.rate)),
        amount: rate.map_or(amount, |rate| amount.times(rate.rate)),
        currency: rate.map_or(currency, |rate| rate.to.clone()),
        rows: group.sums.rows,
        billed_name,
        provider,
        service,
        resold: publisher.is_some(),
        foreign_host,
        missing,
        is_tax: false,
        lacks_types: false,
        tagged: question.read_options.tag.is_some(),
        month,
    }
}
