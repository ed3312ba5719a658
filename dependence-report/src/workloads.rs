//! Migration candidates: accounts, ranked by the spending that could run unchanged on a SECA cloud.

use serde::{Deserialize, Serialize};

use crate::amount::Amount;
use crate::breakdown::{Figure, Sum};
use crate::charge::Charge;
use crate::facts::Class;

/// An account, project or subscription, depending on the provider.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Workload {
    /// Name, or else id; empty for charges without an account.
    pub account: String,
    /// The part that runs unchanged on a SECA cloud.
    pub runs_here: Amount,
    /// The part that open-source software can replace.
    pub open_source: Amount,
    /// The part that requires changes to applications, or a conversion of virtual machines.
    pub proprietary: Amount,
    /// The part that needs features that Rempart does not offer.
    #[serde(default)]
    pub not_offered: Amount,
    /// The part that the facts do not cover, and tax.
    pub unknown: Amount,
    /// The account's total spending with owners outside the European Union.
    #[serde(flatten)]
    pub figure: Figure,
}

/// Returns the workloads, ordered by the spending that can migrate unchanged, largest first.
pub(crate) fn workloads(charges: &[&Charge<'_>], all: Sum) -> Vec<Workload> {
    let foreign: Vec<&Charge<'_>> = charges.iter().filter(|charge| charge.is_foreign()).copied().collect();
    let accounts = crate::breakdown::sorted(&foreign, |charge| charge.account().to_owned());
    let workload = |(account, charges): (String, Vec<&Charge<'_>>)| {
        let sum_of =
            |class: Class| Sum::of(charges.iter().filter(|charge| charge.class() == class).copied()).amount;
        Workload {
            account,
            runs_here: sum_of(Class::RunsHere),
            open_source: sum_of(Class::OpenSource),
            proprietary: sum_of(Class::Proprietary) + sum_of(Class::Convertible),
            not_offered: sum_of(Class::NotOffered),
            unknown: sum_of(Class::Unknown) + sum_of(Class::Tax),
            figure: Sum::of(charges.iter().copied()).figure(all),
        }
    };
    let mut workloads: Vec<Workload> = accounts.into_iter().map(workload).collect();
    workloads.sort_by_key(|workload| std::cmp::Reverse(workload.runs_here));
    workloads
}
