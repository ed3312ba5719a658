//! Labels for the parts of a report, in both languages, for the terminal and the page.

use crate::facts::{Class, Fact, Name};
use crate::language::Language;
use crate::lock_in::LockIn;
use crate::{
    Amount, Breakdown, Cost, CostRange, DateOrder, ExclusionReason, InputFile, LineCounts, MigrationEstimate,
    ProviderLine, Report, SkipReason, Skipped, WithheldReason, country,
};

pub(crate) fn class(class: Class, language: Language) -> &'static str {
    match class {
        Class::RunsHere => language.choose("runs on Rempart as it is", "fonctionne tel quel sur Rempart"),
        Class::Convertible => {
            language.choose("runs on Rempart after conversion", "fonctionne sur Rempart après conversion")
        }
        Class::Tax => language.choose("tax", "taxes"),
        Class::OpenSource => language.choose("portable to open source", "remplaçable par du logiciel libre"),
        Class::Proprietary => language.choose("proprietary", "propriétaire"),
        Class::NotOffered => language
            .choose("not offered by this version of Rempart", "non proposé par cette version de Rempart"),
        Class::Unknown => language.choose("not classified", "non classé"),
    }
}

pub(crate) fn lock(lock: LockIn, language: Language) -> &'static str {
    match lock {
        LockIn::Identity => language.choose("identity: user accounts and keys", "identité : comptes et clés"),
        LockIn::Commitments => language.choose("term commitments", "engagements de durée"),
        LockIn::ManagedServices => language.choose("managed services", "services gérés"),
        LockIn::Interfaces => language.choose(
            "proprietary interfaces, which Rempart cannot replace",
            "interfaces propriétaires, que Rempart ne remplace pas",
        ),
        LockIn::Beneath => language.choose(
            "sold by third parties, hosted on a foreign cloud",
            "vendu par des tiers, hébergé sur un cloud étranger",
        ),
    }
}

pub(crate) fn cost(report: &Report, language: Language) -> &'static str {
    let mut tables = report.files.iter().flat_map(|file| &file.tables).peekable();
    if tables.peek().is_some() && tables.all(|table| table.format != crate::Format::Focus) {
        return language.choose("amounts as in the files", "montants des fichiers");
    }
    match report.cost {
        Cost::Billed => language.choose("amounts as invoiced (BilledCost)", "montants facturés (BilledCost)"),
        Cost::Effective => language.choose(
            "prepayments amortised over their term (EffectiveCost)",
            "prépaiements étalés sur leur durée (EffectiveCost)",
        ),
    }
}

pub(crate) fn exclusion_reason(why: ExclusionReason, language: Language) -> &'static str {
    match why {
        ExclusionReason::NoAmount => language.choose("without an amount", "sans montant"),
        ExclusionReason::NoSupplier => language.choose("without a supplier", "sans fournisseur"),
        ExclusionReason::Sum => language.choose("totals of other rows", "totaux d'autres lignes"),
        ExclusionReason::Headings => language.choose("repeated headings", "en-têtes répétés"),
        ExclusionReason::OtherAccount => language.choose(
            "outside the purchase accounts 60, 61, 62, 651 and 658",
            "hors des comptes d'achats 60, 61, 62, 651 et 658",
        ),
        ExclusionReason::YearEnd => language
            .choose("accruals, deferrals or closing entries", "écritures de régularisation ou de clôture"),
        ExclusionReason::Cancelled => language.choose("cancelled or rejected", "annulation ou rejet"),
        ExclusionReason::Receipt => language.choose("income", "recettes"),
        ExclusionReason::Tax => language.choose("tax", "taxes"),
        ExclusionReason::Settlement => {
            language.choose("payments or opening balances", "règlements ou à-nouveaux")
        }
        ExclusionReason::Framework => language.choose("framework agreements", "accords-cadres"),
        ExclusionReason::Concession => language.choose("concessions", "contrats de concession"),
        ExclusionReason::SameContract => language.choose(
            "co-contractors or earlier versions of a contract",
            "cotraitants ou versions antérieures d'un marché",
        ),
    }
}

/// Describes how a file was read: its format, the columns used, and the rows that were not counted.
pub(crate) fn file(file: &InputFile, language: Language) -> Vec<String> {
    let (name, colon) = (&file.name, language.choose(":", " :"));
    let mut lines = Vec::new();
    for table in &file.tables {
        let mut parts = vec![table.format.name(language).to_owned()];
        for same in table.columns.chunk_by(|one, other| one.0 == other.0) {
            let headings: Vec<&String> = same.iter().map(|(_, heading)| heading).collect();
            parts.push(format!(
                "{} = {}",
                language.choose(same[0].0.option(), same[0].0.french()),
                list(&headings)
            ));
        }
        parts.extend(table.date_order.map(|order| match order {
            DateOrder::Day => language.choose("dates read day first", "dates lues jour d'abord").to_owned(),
            DateOrder::Month => {
                language.choose("dates read month first", "dates lues mois d'abord").to_owned()
            }
        }));
        let sheet = table.sheet.as_ref().map(|sheet| format!(" [{sheet}]")).unwrap_or_default();
        lines.push(format!("{name}{sheet}{colon} {}", parts.join(language.choose("; ", " ; "))));
    }
    lines.extend(file.lines.map(|counts| format!("{name}{colon} {}", reconciliation(counts, language))));
    for passed in &file.passed_over {
        let (rows, why) = (language.number(passed.rows), exclusion_reason(passed.why, language));
        let more = if passed.rows > passed.lines.len() as u64 { ", …" } else { "" };
        let at = format!("({} {}{more})", language.choose("line", "ligne"), list(&passed.lines));
        lines.push(format!(
            "{name}{colon} {rows} {}, {why} {at}",
            if passed.rows == 1 {
                language.choose("row not counted", "ligne non comptée")
            } else {
                language.choose("rows not counted", "lignes non comptées")
            }
        ));
    }
    lines
}

/// Returns a sum such as "12 lines = 9 counted + 2 not counted + 1 header".
fn reconciliation(lines: LineCounts, language: Language) -> String {
    let term = |count: u64, english: [&str; 2], french: [&str; 2]| {
        let noun = language.choose(english[usize::from(count != 1)], french[usize::from(count > 1)]);
        format!("{} {noun}", language.number(count))
    };
    let mut terms = vec![term(lines.counted, ["counted"; 2], ["comptée", "comptées"])];
    for (count, english, french) in [
        (lines.skipped, ["not counted"; 2], ["non comptée", "non comptées"]),
        (lines.header, ["header", "of titles and header"], ["d'en-tête", "de titre et d'en-tête"]),
        (lines.empty, ["empty"; 2], ["vide", "vides"]),
        (lines.continued, ["continuing a cell"; 2], ["prolongeant une cellule"; 2]),
    ] {
        terms.extend((count > 0).then(|| term(count, english, french)));
    }
    format!("{} = {}", term(lines.total, ["line", "lines"], ["ligne", "lignes"]), terms.join(" + "))
}

pub(crate) fn skipped(skipped: &Skipped, language: Language) -> String {
    let why = match skipped.why {
        SkipReason::FileType => language
            .choose(": skipped, unsupported file type", " : ignoré, type de fichier non pris en charge"),
        SkipReason::NoTable => {
            language.choose(": skipped, no known headings", " : ignoré, aucun en-tête reconnu")
        }
        SkipReason::Sheet => language.choose(
            ": skipped, a sheet that is hidden, not chosen or without known headings",
            " : feuille ignorée, car masquée, non choisie ou sans en-tête reconnu",
        ),
        SkipReason::Superseded => language.choose(
            ": skipped, contained in a more complete export",
            " : ignoré, repris dans un export plus complet",
        ),
    };
    format!("{}{why}", skipped.name)
}

pub(crate) fn withheld(withheld: WithheldReason, language: Language) -> &'static str {
    match withheld {
        WithheldReason::UnknownPeriod => {
            language.choose("not estimated: period unknown", "non estimé : période inconnue")
        }
        WithheldReason::TooSmall => {
            language.choose("not estimated: amount too small", "non estimé : montant trop faible")
        }
    }
}

/// Returns the unit of a picture's amounts, as a heading.
pub(crate) fn unit(breakdown: &Breakdown, language: Language) -> String {
    let awarded = if breakdown.awarded {
        language.choose(" awarded, not spent", " attribués, non dépensés")
    } else {
        ""
    };
    if breakdown.currency == crate::SUPPLIERS && breakdown.total.rows == 1 {
        return language.choose("supplier", "fournisseur").to_owned();
    }
    format!("{}{awarded}", language.currency(&breakdown.currency))
}

/// Returns an amount with its currency, if it has one.
pub(crate) fn money(amount: Amount, breakdown: &Breakdown, language: Language) -> String {
    match breakdown.currency.as_str() {
        "" => language.amount(amount),
        currency => format!("{}\u{a0}{}", language.amount(amount), language.currency(currency)),
    }
}

pub(crate) fn list(items: &[impl ToString]) -> String {
    items.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

/// Lists the first three names.
pub(crate) fn short(names: &[String]) -> String {
    let more = if names.len() > 3 { ", …" } else { "" };
    format!("{}{more}", names[..names.len().min(3)].join(", "))
}

/// Returns "a, b and c".
pub(crate) fn joined(names: &[String], language: Language) -> String {
    match names {
        [others @ .., last] if !others.is_empty() => {
            format!("{} {} {last}", others.join(", "), language.choose("and", "et"))
        }
        _ => names.concat(),
    }
}

/// Returns a country's label, or "not classified".
pub(crate) fn jurisdiction(key: &str, language: Language) -> String {
    match key {
        "" => language.choose("not classified", "non classé").to_owned(),
        key if country::is_in_the_union(key) => {
            format!("{} ({})", country::name(key, language), language.choose("EU", "UE"))
        }
        key => country::name(key, language).to_owned(),
    }
}

/// Describes a provider's owner, and details that the owner's country alone would hide: a registered office elsewhere, or another
/// vendor's technology.
pub(crate) fn owner(line: &ProviderLine, language: Language) -> String {
    let Some(owner) = &line.owner else {
        return language.choose("owner unknown", "propriétaire inconnu").to_owned();
    };
    let mut text = of_fact(owner, language);
    let office = line.seat.as_ref().and_then(|office| office.country.as_deref());
    if let Some(office) = office.filter(|office| Some(*office) != owner.country.as_deref()) {
        text.push_str(&format!(
            "; {} {}",
            language.choose("seat:", "siège :"),
            country::name(office, language)
        ));
    }
    if let Some(technology) = &line.technology {
        text.push_str(&format!(
            "; {} {}",
            language.choose("technology:", "technologie :"),
            of_fact(technology, language)
        ));
    }
    text
}

/// Formats a fact's name and country.
pub(crate) fn of_fact(fact: &Fact, language: Language) -> String {
    let country_name = fact.country.as_deref().map(|code| country::name(code, language));
    let name = fact.name.as_ref().map(|name| match name {
        Name::Same(name) => name.as_str(),
        Name::Translated(text) => language.of(text),
    });
    match (name, country_name) {
        (Some(name), Some(country_name)) => format!("{name}, {country_name}"),
        (one, other) => one.or(other).unwrap_or(language.choose("unknown", "inconnu")).to_owned(),
    }
}

/// Formats a range: "1,000 to 2,000 EUR".
pub(crate) fn range(range: CostRange, breakdown: &Breakdown, language: Language) -> String {
    let unit = language.currency(&breakdown.currency);
    let (low, high) = (language.approximate(range.low.abs()), language.approximate(range.high.abs()));
    // Only savings can be negative.
    match (range.low < Amount::default(), range.high.is_positive()) {
        (false, _) => format!("{low} {} {high} {unit}", language.choose("to", "à")),
        (true, true) => language.pick(
            format!("from an extra cost of {low} {unit} to a saving of {high} {unit}"),
            format!("d'un surcoût de {low} {unit} à une économie de {high} {unit}"),
        ),
        (true, false) => language.pick(
            format!("an extra cost of {high} to {low} {unit}"),
            format!("un surcoût de {high} à {low} {unit}"),
        ),
    }
}

/// Summarises the migration's cost and savings in a sentence; returns `None` if nothing could be estimated.
pub(crate) fn migration_summary(
    leaving: &MigrationEstimate,
    breakdown: &Breakdown,
    language: Language,
) -> Option<String> {
    let any = leaving.steps.iter().any(|step| step.once.is_some() && step.saved.is_some());
    let (once, saved) = (range(leaving.once, breakdown, language), range(leaving.saved, breakdown, language));
    let tr = |english: &'static str, french: &'static str| language.choose(english, french);
    any.then(|| {
        let cost = tr("Migrating costs", "La migration coûte de");
        if leaving.saved.low < Amount::default() {
            return format!(
                "{cost} {once} {} {saved}",
                tr("once; then, each year:", "une fois ; ensuite, chaque année :")
            );
        }
        format!(
            "{cost} {once} {} {saved} {}",
            tr("once, and then saves", "une fois, puis économise de"),
            tr("a year", "par an")
        )
    })
}

/// Returns a sentence with the spending that the estimate covers.
pub(crate) fn coverage(leaving: &MigrationEstimate, breakdown: &Breakdown, language: Language) -> String {
    let estimated = leaving.steps.iter().filter(|step| step.once.is_some() && step.saved.is_some());
    let covered: Amount = estimated.map(|step| step.figure.amount).sum();
    let share = language.percent(covered.percent_of(breakdown.total.amount));
    let [covered, foreign] = [covered, breakdown.foreign.amount].map(|own| money(own, breakdown, language));
    language.pick(
        format!("This estimate covers {covered} of the {foreign} that go outside the European Union, or {share} of all spending."),
        format!("Cette estimation porte sur {covered} des {foreign} qui sortent de l'Union européenne, soit {share} de l'ensemble des dépenses."),
    )
}

/// Formats a month key, or a bare year.
pub(crate) fn month(key: &str, language: Language) -> String {
    const MONTHS: [(&str, &str); 12] = [
        ("January", "janvier"),
        ("February", "février"),
        ("March", "mars"),
        ("April", "avril"),
        ("May", "mai"),
        ("June", "juin"),
        ("July", "juillet"),
        ("August", "août"),
        ("September", "septembre"),
        ("October", "octobre"),
        ("November", "novembre"),
        ("December", "décembre"),
    ];
    let named = key.split_once('-').and_then(|(year, month)| {
        let (english, french) = MONTHS.get(month.parse::<usize>().ok()?.checked_sub(1)?)?;
        Some(format!("{} {year}", language.choose(english, french)))
    });
    match named {
        Some(named) => named,
        None if key.is_empty() => language.choose("(no date)", "(sans date)").to_owned(),
        None => key.to_owned(),
    }
}
