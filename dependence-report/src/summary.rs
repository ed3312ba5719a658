//! The conclusion of a report in three sentences, and the next three steps, for a reader who is not a technician.

use crate::amount::Amount;
use crate::breakdown::class;
use crate::facts::Class;
use crate::{Breakdown, Language, Report, SUPPLIERS, country, labels};

/// The unclassified share, in percent, above which classifying is the first step.
const MUCH_UNCLASSIFIED: f64 = 5.0;

/// Returns three sentences: the foreign share, the rest, and the share that could move.
pub(crate) fn conclusion(breakdown: &Breakdown, language: Language) -> [String; 3] {
    [foreign(breakdown, language), rest(breakdown, language), movable(breakdown, language)]
}

fn foreign(breakdown: &Breakdown, language: Language) -> String {
    let total = labels::money(breakdown.total.amount, breakdown, language);
    let total_text = if breakdown.currency == SUPPLIERS && breakdown.total.rows == 1 {
        language.choose("Of the only supplier listed", "Pour le seul fournisseur de la liste").to_owned()
    } else if breakdown.currency == SUPPLIERS {
        language.pick(format!("Of the {total} listed"), format!("Sur les {total} de la liste"))
    } else if breakdown.awarded {
        language.pick(format!("Of {total} awarded in contracts"), format!("Sur {total} de marchés attribués"))
    } else {
        language.pick(format!("Of {total} spent"), format!("Sur {total} de dépenses"))
    };
    if let Some((share, hosts)) = hosted(breakdown, language).filter(|_| breakdown.foreign.rows == 0) {
        return language.pick(
            format!("{total_text}, {share} buys services that run on {hosts}, under control from outside the European Union."),
            format!("{total_text}, {share} paient des services hébergés chez {hosts}, sous contrôle extérieur à l'Union européenne."),
        );
    }
    if breakdown.foreign.rows == 0 {
        return language.pick(
            format!("{total_text}, nothing is known to go to a company controlled from outside the European Union."),
            format!("{total_text}, aucune part connue ne revient à une entreprise contrôlée hors de l'Union européenne."),
        );
    }
    let share = language.percent(breakdown.foreign.share);
    let names = labels::joined(&foreign_providers(breakdown), language);
    language.pick(
        format!("{total_text}, {share} goes to companies controlled from outside the European Union, led by {names}."),
        format!("{total_text}, {share} reviennent à des entreprises contrôlées hors de l'Union européenne, principalement {names}."),
    )
}

fn rest(breakdown: &Breakdown, language: Language) -> String {
    let union = breakdown.total.amount - breakdown.foreign.amount - breakdown.unclassified.amount;
    let union = language.percent(union.percent_of(breakdown.total.amount));
    let unknown = language.percent(breakdown.unclassified.share);
    let mut text = language.pick(
        format!("Companies controlled from within the Union receive {union}"),
        format!("Les entreprises contrôlées dans l'Union reçoivent {union} du total"),
    );
    if breakdown.unclassified.rows > 0 {
        text += &language.pick(
            format!(", and {unknown} goes to suppliers whose owner is not known"),
            format!(", et {unknown} vont à des fournisseurs dont le propriétaire n'est pas connu"),
        );
    }
    if let Some((share, hosts)) = hosted(breakdown, language).filter(|_| breakdown.foreign.rows > 0) {
        text += &language.pick(
            format!("; however, {share} of the total buys services that run on {hosts}"),
            format!(" ; toutefois, {share} du total paient des services hébergés chez {hosts}"),
        );
    }
    text + "."
}

/// Returns the share that runs on foreign clouds although others sell it, and the names of those clouds.
fn hosted(breakdown: &Breakdown, language: Language) -> Option<(String, String)> {
    let amount = breakdown.hosts.iter().map(|line| line.figure.amount).sum();
    let hosts = first(breakdown.hosts.iter().map(|line| &line.key));
    (!hosts.is_empty()).then(|| (share(amount, breakdown, language), labels::joined(&hosts, language)))
}

fn movable(breakdown: &Breakdown, language: Language) -> String {
    let fixed = |english: &str, french: &str| language.choose(english, french).to_owned();
    if breakdown.currency == SUPPLIERS {
        return fixed(
            "The list has no amounts, so every supplier has the same weight.",
            "La liste n'a pas de montants : chaque fournisseur a le même poids.",
        );
    }
    if breakdown.awarded {
        return fixed(
            "These amounts were awarded, not spent: they are often maximums, and cover several years.",
            "Ces montants sont attribués, et non dépensés : ce sont souvent des plafonds, sur plusieurs années.",
        );
    }
    if breakdown.foreign.rows == 0 && (breakdown.unclassified.rows > 0 || !breakdown.hosts.is_empty()) {
        return fixed(
            "The scope for a move cannot be assessed until the suppliers give more information.",
            "Les possibilités de transfert ne pourront être évaluées qu'avec des précisions des fournisseurs.",
        );
    }
    if breakdown.foreign.rows == 0 {
        return fixed(
            "The amounts that were counted show no contract to move to a European supplier.",
            "Les montants comptés ne font apparaître aucun contrat à transférer vers un fournisseur européen.",
        );
    }
    let portable = of_class(breakdown, Class::RunsHere);
    let mut text = if portable.is_positive() {
        let portable = share(portable, breakdown, language);
        language.pick(
            format!("Today, {portable} of the total could move unchanged to servers that run Rempart"),
            format!("Aujourd'hui, {portable} du total pourraient être transférés tels quels sur des serveurs équipés de Rempart"),
        )
    } else {
        fixed(
            "Nothing is known to be ready to move unchanged to servers that run Rempart",
            "Aucune dépense n'est identifiée comme transférable telle quelle sur des serveurs équipés de Rempart",
        )
    };
    if portable.is_positive() && breakdown.assumes_plain_instances {
        text += language
            .choose(", provided that it pays for ordinary servers", ", s'il s'agit de serveurs ordinaires");
    }
    let replaced = of_class(breakdown, Class::OpenSource) + of_class(breakdown, Class::Proprietary);
    let parts = [
        (
            of_class(breakdown, Class::Convertible),
            "is for virtual machines that could move after a conversion",
            "concernent des machines virtuelles transférables après conversion",
        ),
        (replaced, "would require a change of software", "imposeraient de changer de logiciel"),
        (
            of_class(breakdown, Class::NotOffered),
            "needs equipment or features that Rempart lacks",
            "exigent du matériel ou des fonctions que Rempart n'offre pas",
        ),
        (of_class(breakdown, Class::Unknown), "has not been assessed", "restent à évaluer"),
        (of_class(breakdown, Class::Tax), "is tax", "sont des taxes"),
    ];
    let parts = parts
        .into_iter()
        .filter(|(amount, ..)| amount.percent_of(breakdown.total.amount).is_some_and(|share| share > 0.0));
    let parts: Vec<String> = parts
        .map(|(amount, english, french)| {
            format!("{} {}", share(amount, breakdown, language), language.choose(english, french))
        })
        .collect();
    if !parts.is_empty() {
        text += &format!("{}{}", language.choose("; ", " ; "), labels::joined(&parts, language));
    }
    text + "."
}

/// Returns the three most useful next steps.
pub(crate) fn next_steps(report: &Report, language: Language) -> Vec<String> {
    let mut steps = Vec::new();
    let pictures = || report.pictures.iter();
    let unclear =
        pictures().filter(|own| own.unclassified.share.is_some_and(|share| share > MUCH_UNCLASSIFIED));
    let unknown = first(unclear.flat_map(|own| &own.unclassified_names.lines).map(|line| &line.key));
    if !unknown.is_empty() {
        let names = labels::joined(&unknown, language);
        steps.push(language.pick(
            format!("Ask {names} about ownership, resold products, and where your data is hosted."),
            format!("Interroger {names} sur l'actionnariat, les produits revendus et le lieu d'hébergement de vos données."),
        ));
    }
    if let Some(host) = pictures().find_map(|own| own.hosts.first()).map(|line| &line.key) {
        steps.push(language.pick(
            format!("Ask the suppliers whose services run on {host} for a European hosting option."),
            format!("Demander une offre d'hébergement européen aux fournisseurs dont les services tournent chez {host}."),
        ));
    }
    if let Some(name) = pictures().find_map(|own| foreign_providers(own).into_iter().next()) {
        steps.push(language.pick(
            format!("Check when the contracts for {name} end, and how you would get your data back."),
            format!(
                "Relever l'échéance des contrats {name} et les conditions de récupération de vos données."
            ),
        ));
    }
    if let Some(workload) =
        pictures().flat_map(|own| &own.workloads.lines).find(|line| line.runs_here.is_positive())
    {
        let start = match workload.account.as_str() {
            "" => String::new(),
            account => language
                .pick(format!(", starting with “{account}”"), format!(", en commençant par « {account} »")),
        };
        steps.push(language.pick(
            format!("Have your IT team move one server as a trial{start}."),
            format!("Faire transférer un serveur à titre d'essai par le service informatique{start}."),
        ));
    }
    let is_replaced = |class: Class| matches!(class, Class::OpenSource | Class::Proprietary);
    if let Some(line) = pictures().flat_map(|own| &own.services.lines).find(|line| is_replaced(line.class)) {
        let name = if line.name.is_empty() { &line.provider } else { &line.name };
        steps.push(language.pick(
            format!("Get a quote for replacing “{name}” with a European or open-source product."),
            format!("Faire chiffrer le remplacement de « {name} » par une solution européenne ou libre."),
        ));
    }
    let general = [
        language.choose(
            "Have the finance team confirm that these files cover all IT spending.",
            "Faire confirmer par le service des finances que ces fichiers couvrent toutes les dépenses informatiques.",
        ),
        language.choose(
            "In future contracts, require that your data be returned in an open format.",
            "Exiger dans les prochains marchés la restitution de vos données dans un format ouvert.",
        ),
        language.choose("Repeat this report before the next budget.", "Refaire ce rapport avant le prochain budget."),
    ];
    steps.into_iter().chain(general.map(str::to_owned)).take(3).collect()
}

fn foreign_providers(breakdown: &Breakdown) -> Vec<String> {
    let lines = breakdown.providers.lines.iter().filter(|line| {
        let country = line.owner.as_ref().and_then(|owner| owner.country.as_deref());
        country.is_some_and(|country| !country::is_in_the_union(country))
    });
    first(lines.map(|line| &line.name))
}

fn first<'a>(names: impl Iterator<Item = &'a String>) -> Vec<String> {
    names.filter(|name| !name.is_empty()).take(3).cloned().collect()
}

fn of_class(breakdown: &Breakdown, wanted: Class) -> Amount {
    breakdown
        .classes
        .lines
        .iter()
        .filter(|line| line.key == class(wanted))
        .map(|line| line.figure.amount)
        .sum()
}

fn share(amount: Amount, breakdown: &Breakdown, language: Language) -> String {
    language.percent(amount.percent_of(breakdown.total.amount))
}
