//! Caveats of a report: each names a reason why a figure may mislead, and the way to settle it.

mod rows;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::amount::Amount;
use crate::charge::Charge;
use crate::facts::Text;
use crate::matching::siren;
use crate::migration::WithheldReason;
use crate::read::{Content, Format, SkipReason};
use crate::terraform::{self, Resource};
use crate::{Breakdown, Cost, Language, ReadOptions, SUPPLIERS, labels};
pub(crate) use rows::RowIssue;

/// The difference between billed and effective cost, in percentage points of the foreign share, that causes a warning.
const SHARE_GAP: f64 = 5.0;
/// The same for the totals, in percent.
const TOTAL_GAP: f64 = 10.0;
/// The resold part of the foreign amount, in percent, that causes a warning.
const RESOLD_SHARE: f64 = 10.0;

/// A caveat.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Warning {
    /// A stable name for programs.
    pub kind: String,
    /// The caveat, in plain words.
    pub text: Text,
    /// The next step, for the person who runs the command.
    pub next: Text,
}

impl Warning {
    fn new(kind: &str, text: (impl Into<String>, impl Into<String>), next: (&str, &str)) -> Warning {
        Warning {
            kind: kind.to_owned(),
            text: Text { en: text.0.into(), fr: text.1.into() },
            next: Text { en: next.0.to_owned(), fr: next.1.to_owned() },
        }
    }

    /// Returns the caveat and its next step as one line that is safe to print.
    pub fn line(&self, language: Language) -> String {
        let label = language.choose("warning:", "attention :");
        crate::terminal::harmless(&format!("{label} {} {}", language.of(&self.text), language.of(&self.next)))
    }

    pub(crate) fn overlap(one: &str, other: &str) -> Warning {
        Warning::new(
            "overlap",
            (
                format!("{one} and {other} appear to overlap, so some amounts may count twice."),
                format!(
                    "{one} et {other} semblent se recouper : des montants sont peut-être comptés deux fois."
                ),
            ),
            (
                "Remove the older file, or confirm with --allow-overlap.",
                "Retirez le fichier le plus ancien, ou confirmez avec --allow-overlap.",
            ),
        )
    }

    pub(crate) fn unit_in_title(name: &str, title: &str, unit: u64) -> Warning {
        let (english, french) = (Language::English.number(unit), Language::French.number(unit));
        Warning::new(
            "unit",
            (
                format!(
                    "The amounts of {name} were multiplied by {english}, because its title reads “{title}”."
                ),
                format!(
                    "Les montants de {name} ont été multipliés par {french}, d'après son titre « {title} »."
                ),
            ),
            ("Delete the title if that is wrong.", "Supprimez ce titre si c'est une erreur."),
        )
    }

    pub(crate) fn committed(name: &str) -> Warning {
        Warning::new(
            "committed",
            (
                format!("The amounts of {name} are orders, which may differ from payments."),
                format!("Les montants de {name} sont engagés, et peuvent différer des paiements."),
            ),
            ("Prefer an export of payments.", "Préférez un export des montants mandatés."),
        )
    }

    pub(crate) fn includes_tax(name: &str) -> Warning {
        Warning::new(
            "includes-tax",
            (format!("The amounts of {name} include VAT."), format!("Les montants de {name} sont TTC.")),
            ("Prefer an export with amounts before tax.", "Préférez un export avec les montants HT."),
        )
    }

    pub(crate) fn nested_credits(name: &str) -> Warning {
        Warning::new(
            "discount",
            (
                format!("The credits in {name} were not deducted, because they are nested lists."),
                format!("Les crédits de {name} n'ont pas été déduits, car ce sont des listes imbriquées."),
            ),
            ("Export the bill as FOCUS or as CSV.", "Exportez la facture en FOCUS ou en CSV."),
        )
    }

    pub(crate) fn several_buyers(name: &str, buyers: usize) -> Warning {
        Warning::new(
            "several-buyers",
            (
                format!("{name} has the contracts of {buyers} buyers, and all were counted."),
                format!("{name} contient les marchés de {buyers} acheteurs, et tous ont été comptés."),
            ),
            ("Filter it by buyer first.", "Filtrez-le d'abord par acheteur."),
        )
    }
}

/// Returns the warnings about the files.
pub(crate) fn of_files(content: &mut Content, cost: Cost) -> Vec<Warning> {
    let mut all = std::mem::take(&mut content.warnings);
    let skipped = |superseded: bool| -> Vec<String> {
        let own = content.skipped.iter().filter(|file| (file.why == SkipReason::Superseded) == superseded);
        own.map(|file| file.name.clone()).collect()
    };
    let mut add = |kind: &str, names: &[String], text: (&str, &str), next: (&str, &str)| {
        if !names.is_empty() {
            let names = labels::short(names);
            all.push(Warning::new(
                kind,
                (format!("{}: {names}.", text.0), format!("{} : {names}.", text.1)),
                next,
            ));
        }
    };
    add(
        "skipped",
        &skipped(false),
        ("Some files or sheets were skipped", "Des fichiers ou des feuilles ont été ignorés"),
        (
            "If one holds spending, name it on the command line, or with --sheet.",
            "Si l'un d'eux contient des dépenses, indiquez-le sur la ligne de commande, ou avec --sheet.",
        ),
    );
    add(
        "superseded",
        &skipped(true),
        (
            "Exports that overlap with a more complete one were not counted",
            "Des exports repris dans un export plus complet n'ont pas été comptés",
        ),
        ("To add them up anyway: --allow-overlap.", "Pour les additionner malgré tout : --allow-overlap."),
    );
    let unsupported = content.resources.iter().filter(|own| terraform::missing_hardware(own).is_some());
    add(
        "not-offered",
        &unsupported.map(Resource::title).collect::<Vec<_>>(),
        (
            "Some servers need graphics processors, Arm processors or dedicated hardware, which Rempart does not offer",
            "Des serveurs exigent des processeurs graphiques, des processeurs Arm ou du matériel dédié, que Rempart ne propose pas",
        ),
        (
            "Check that their software runs on ordinary x86-64 instances.",
            "Vérifiez que leurs logiciels fonctionnent sur des instances x86-64 ordinaires.",
        ),
    );
    if cost == Cost::Effective {
        add(
            "no-effective-cost",
            &content.without_effective,
            (
                "Files without effective costs count with their own amounts",
                "Les fichiers sans coûts effectifs comptent pour leurs propres montants",
            ),
            ("FOCUS exports have both costs.", "Les exports FOCUS contiennent les deux coûts."),
        );
    }
    all
}

/// Returns the warnings about the figures of one picture.
pub(crate) fn of_breakdown(
    breakdown: &Breakdown,
    charges: &[Charge<'_>],
    cost: Cost,
    reading: &ReadOptions,
) -> Vec<Warning> {
    let charges: Vec<&Charge<'_>> = charges
        .iter()
        .filter(|charge| charge.currency == breakdown.currency && charge.is_awarded() == breakdown.awarded)
        .collect();
    let mut all = Vec::from_iter(other_cost(breakdown, &charges, cost));
    if reading.since_v3()
        && charges.iter().any(|charge| charge.provider.is_none() && siren(charge.billed_name).is_some())
    {
        all.push(Warning::new(
            "identifiers-only",
            (
                "The files give only the SIREN or SIRET number of some suppliers, and these numbers are not known.",
                "Les fichiers ne donnent que le numéro SIREN ou SIRET de certains fournisseurs, et ces numéros ne sont pas connus.",
            ),
            (
                "Use an export with names, or classify the numbers with --unclassified and --suppliers.",
                "Utilisez un export avec les noms, ou classez ces numéros avec --unclassified et --suppliers.",
            ),
        ));
    }
    if breakdown.currency == SUPPLIERS {
        return all;
    }
    all.extend(negative_share(breakdown));
    all.extend(resold_share(breakdown, &charges));
    if !reading.allow_overlap {
        all.extend(counted_twice(&charges));
    }
    if breakdown.currency.is_empty() {
        all.push(Warning::new(
            "no-currency",
            ("Some amounts have no currency.", "Des montants n'ont pas de devise."),
            match reading.currency {
                None => (
                    "State it with --currency EUR, or with another code.",
                    "Indiquez-la avec --currency EUR, ou avec un autre code.",
                ),
                Some(_) => (
                    "A $ sign fits several currencies: replace it with a code, such as USD.",
                    "Le signe $ désigne plusieurs devises : remplacez-le par un code, par exemple USD.",
                ),
            },
        ));
    }
    if breakdown
        .leaving
        .iter()
        .flat_map(|leaving| &leaving.steps)
        .any(|step| step.withheld == Some(WithheldReason::UnknownPeriod))
    {
        all.push(Warning::new(
            "unknown-period",
            (
                "The files do not show which period the amounts cover, so yearly savings are not estimated for them.",
                "Les fichiers n'indiquent pas la période couverte par les montants : leur économie annuelle n'est pas estimée.",
            ),
            (
                "State the period, such as --months 12 for a year.",
                "Indiquez la période, par exemple --months 12 pour un an.",
            ),
        ));
    }
    all.extend(unassessed(breakdown, &charges));
    if charges.iter().any(|charge| charge.is_foreign() && charge.is_assumed_plain()) {
        all.push(Warning::new(
            "unknown-instance-types",
            (
                "The files do not give the type of some servers. The share that can move assumes ordinary ones, without graphics or Arm processors.",
                "Les fichiers ne précisent pas le type de certains serveurs. La part transférable suppose des serveurs ordinaires, sans processeur graphique ni Arm.",
            ),
            ("A detailed bill has the instance types.", "Une facture détaillée indique les types d'instance."),
        ));
    }
    all
}

/// Warns of the tax in the total, and of infrastructure whose types are not given.
fn unassessed(breakdown: &Breakdown, charges: &[&Charge<'_>]) -> impl Iterator<Item = Warning> {
    let money = |test: fn(&Charge<'_>) -> bool| {
        let sum: Amount = charges.iter().filter(|charge| test(charge)).map(|charge| charge.amount).sum();
        (!sum.is_zero())
            .then(|| [Language::English, Language::French].map(|own| labels::money(sum, breakdown, own)))
    };
    let tax = money(|charge| charge.is_tax).map(|[english, french]| {
        Warning::new(
            "includes-tax",
            (
                format!("The total includes {english} of tax from cloud bills."),
                format!("Le total comprend {french} de taxes figurant sur les factures cloud."),
            ),
            (
                "Subtract it before you compare with amounts before tax.",
                "Déduisez-les avant de comparer avec des montants HT.",
            ),
        )
    });
    let untyped = money(|charge| charge.lacks_types).map(|[english, french]| {
        Warning::new(
            "unknown-instance-types",
            (
                format!("Servers and networks worth {english} were not assessed, because the files do not give their types. Some may be able to move unchanged."),
                format!("Des serveurs et des réseaux d'un montant de {french} n'ont pas été évalués, car les fichiers n'en précisent pas le type. Une partie est peut-être transférable telle quelle."),
            ),
            ("Use a detailed bill, or group the export by instance type or SKU.", "Utilisez une facture détaillée, ou regroupez l'export par type d'instance ou par SKU."),
        )
    });
    tax.into_iter().chain(untyped)
}

/// Warns if credits exceed spending, which puts shares outside 0 to 100 %.
fn negative_share(breakdown: &Breakdown) -> Option<Warning> {
    let amounts = || breakdown.jurisdictions.lines.iter().map(|line| line.figure.amount);
    let is_cancelled_out = breakdown.total.amount.is_zero() && breakdown.total.rows > 1;
    (is_cancelled_out || amounts().any(|amount| amount < Amount::default())).then(|| {
        Warning::new(
            "negative-share",
            (
                "Credits cancel out or exceed the spending with some suppliers, so the percentages are not meaningful.",
                "Des avoirs annulent ou dépassent les dépenses auprès de certains fournisseurs : les pourcentages ne sont pas significatifs.",
            ),
            (
                "Check the signs, and remove accounting adjustments and credits for other periods.",
                "Vérifiez les signes, et retirez les régularisations et les avoirs d'autres périodes.",
            ),
        )
    })
}

/// Warns if a notable part of the foreign share is inferred from resellers' rows.
fn resold_share(breakdown: &Breakdown, charges: &[&Charge<'_>]) -> Option<Warning> {
    let resold: Amount = charges
        .iter()
        .filter(|charge| charge.resold && charge.is_foreign())
        .map(|charge| charge.amount)
        .sum();
    let share = resold.percent_of(breakdown.foreign.amount).filter(|share| *share >= RESOLD_SHARE)?;
    let (english, french) = (Language::English.percent(Some(share)), Language::French.percent(Some(share)));
    Some(Warning::new(
        "resold",
        (
            format!(
                "Of the amount that goes outside the European Union, {english} was paid to other suppliers, and is attributed by the product named in the files."
            ),
            format!(
                "Sur le montant qui sort de l'Union européenne, {french} ont été payés à d'autres fournisseurs et sont attribués d'après le produit cité dans les fichiers."
            ),
        ),
        ("Check the list of resellers.", "Vérifiez la liste des revendeurs."),
    ))
}

/// Warns if the other cost gives a clearly different total or foreign share, as prepaid commitments make it.
fn other_cost(breakdown: &Breakdown, charges: &[&Charge<'_>], cost: Cost) -> Option<Warning> {
    let total: Amount = charges.iter().map(|charge| charge.other_amount).sum();
    let foreign: Amount =
        charges.iter().filter(|charge| charge.is_foreign()).map(|charge| charge.other_amount).sum();
    let share = foreign.percent_of(total)?;
    let shares_differ = breakdown.foreign.share.is_none_or(|own| (own - share).abs() >= SHARE_GAP);
    let totals_differ =
        breakdown.total.amount.percent_of(total).is_some_and(|ratio| (ratio - 100.0).abs() >= TOTAL_GAP);
    if !shares_differ && !totals_differ {
        return None;
    }
    let figures = |language: Language| {
        let shares = (language.percent(Some(share)), language.percent(breakdown.foreign.share));
        (labels::money(total, breakdown, language), shares.0, shares.1)
    };
    let ((total, share, own), (total_fr, share_fr, own_fr)) =
        (figures(Language::English), figures(Language::French));
    let (basis, next) = match cost {
        Cost::Billed => (
            ("With prepayments spread over their term", "En étalant les prépaiements sur leur durée"),
            ("Compare with --cost effective.", "Comparez avec --cost effective."),
        ),
        Cost::Effective => (
            ("As invoiced", "Selon les montants facturés"),
            ("Compare with --cost billed.", "Comparez avec --cost billed."),
        ),
    };
    let text = (
        format!("{}, the total is {total}, and {share} goes outside the EU (here: {own}).", basis.0),
        format!("{}, le total est de {total_fr}, dont {share_fr} hors de l'UE (ici : {own_fr}).", basis.1),
    );
    Some(Warning::new("other-cost", text, next))
}

/// Warns of providers that occur in two formats, such as a cloud bill and the ledger that paid it.
fn counted_twice(charges: &[&Charge<'_>]) -> Option<Warning> {
    let mut providers: BTreeMap<&str, BTreeMap<Format, BTreeSet<&str>>> = BTreeMap::new();
    for charge in charges {
        if let (Some(provider), Some(format)) = (charge.provider, charge.format) {
            providers.entry(&provider.name).or_default().entry(format).or_default().insert(&charge.month);
        }
    }
    let is_twice = |formats: &BTreeMap<Format, BTreeSet<&str>>| {
        formats.iter().any(|(format, months)| {
            // A payment follows its bill, so only two bills can be told apart by month.
            let overlaps = |other: &Format, theirs: &BTreeSet<&str>| {
                !format.is_bill() || !other.is_bill() || months.contains("") || !months.is_disjoint(theirs)
            };
            formats.iter().any(|(other, theirs)| other != format && overlaps(other, theirs))
        })
    };
    let names: Vec<String> =
        providers.iter().filter(|(_, own)| is_twice(own)).map(|(name, _)| (*name).to_owned()).collect();
    let list = labels::short(&names);
    (!names.is_empty()).then(|| {
        Warning::new(
            "counted-twice",
            (
                format!("Some suppliers occur in files of different kinds, and may count twice: {list}."),
                format!("Des fournisseurs figurent dans des fichiers de natures différentes et sont peut-être comptés deux fois : {list}."),
            ),
            (
                "Remove them from one file, or confirm with --allow-overlap.",
                "Retirez-les de l'un des fichiers, ou confirmez avec --allow-overlap.",
            ),
        )
    })
}
