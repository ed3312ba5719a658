//! The tables behind the first page's conclusion.

use super::html::Html;
use crate::amount::Amount;
use crate::breakdown::{Figure, class as class_id};
use crate::facts::Class;
use crate::{Breakdown, Language, Report, SUPPLIERS, country, labels};

/// Maximum number of rows shown per table; the embedded JSON has all.
const MAX_ROWS: usize = 40;

pub(super) fn add(page: &mut Html, report: &Report, language: Language) {
    for breakdown in &report.pictures {
        page.raw("<h2>")
            .text(language.choose("The figures in detail: ", "Le détail des chiffres : "))
            .text(&labels::unit(breakdown, language))
            .raw("</h2>\n");
        introduce(page, report, breakdown, language);
        owners(page, breakdown, language);
        providers(page, breakdown, language);
        resellers(page, breakdown, language);
        if breakdown.leaving.is_some() {
            moves(page, breakdown, language);
            begin(page, breakdown, language);
            services(page, breakdown, language);
            months(page, breakdown, language);
        }
    }
}

fn introduce(page: &mut Html, report: &Report, breakdown: &Breakdown, language: Language) {
    let tr = |english: &'static str, french: &'static str| language.choose(english, french);
    let months: Vec<&str> =
        breakdown.months.lines.iter().map(|line| line.key.as_str()).filter(|key| !key.is_empty()).collect();
    let time = match months.as_slice() {
        [] => String::new(),
        [month] => format!(", {}", labels::month(month, language)),
        [first, .., last] => {
            format!(
                ", {} {} {}",
                labels::month(first, language),
                tr("to", "à"),
                labels::month(last, language)
            )
        }
    };
    let total = language.amount(breakdown.total.amount);
    page.raw("<p>").text(&format!("{total} {}{time}", language.currency(&breakdown.currency)));
    if breakdown.currency != SUPPLIERS {
        page.text(language.choose("; ", " ; ")).text(labels::cost(report, language));
    }
    page.raw(".</p>\n");
}

fn resellers(page: &mut Html, breakdown: &Breakdown, language: Language) {
    if breakdown.resold.is_empty() {
        return;
    }
    page.raw("<h3>")
        .text(language.choose("Bought through resellers", "Achats auprès de revendeurs"))
        .raw("</h3>\n");
    let others = [language.choose("attributed to", "attribué à")];
    head(page, "reseller", language.choose("reseller", "revendeur"), breakdown, &others, language);
    for line in breakdown.resold.iter().take(MAX_ROWS) {
        page.raw("<tr><td>").text(&line.reseller).raw("</td>");
        figures(page, &line.figure, language);
        page.raw("<td>").text(&line.provider).raw("</td></tr>\n");
    }
    foot(page, breakdown.resold.len(), language);
}

/// Renders a stacked bar of shares. Negative shares (credits) are omitted.
fn bar(page: &mut Html, parts: &[(&'static str, &Figure)]) {
    page.raw("<div class=\"parts\" aria-hidden=\"true\">");
    for (class, figure) in parts {
        let share = figure.share.unwrap_or_default().max(0.0);
        if share > 0.0 {
            page.raw("<i class=\"").raw(class).raw("\" style=\"flex:").number(share).raw("\"></i>");
        }
    }
    page.raw("</div>\n");
}

fn figures(page: &mut Html, figure: &Figure, language: Language) {
    for text in [language.percent(figure.share), language.amount(figure.amount), language.number(figure.rows)]
    {
        page.raw("<td class=\"n\">").text(&text).raw("</td>");
    }
}

/// Renders a table header: the label column, three figure columns, and `others`.
fn head(
    page: &mut Html,
    rule: &str,
    first: &str,
    breakdown: &Breakdown,
    others: &[&str],
    language: Language,
) {
    page.raw("<table>\n<caption>")
        .text(language.choose("rule:", "règle :"))
        .text(" ")
        .text(crate::rules::title(rule, language))
        .raw("</caption>\n<thead><tr><th>")
        .text(first)
        .raw("</th>");
    let unit = language.currency(&breakdown.currency);
    for name in [language.choose("share", "part"), unit, language.choose("rows", "lignes")] {
        page.raw("<th class=\"n\">").text(name).raw("</th>");
    }
    for name in others {
        page.raw("<th>").text(name).raw("</th>");
    }
    page.raw("</tr></thead>\n<tbody>\n");
}

/// Returns the items of the columns that are shown. A column is dropped if it is unknown in every row.
fn shown<T, const N: usize>(items: [T; N], is_known: [bool; N]) -> Vec<T> {
    items.into_iter().zip(is_known).filter_map(|(item, is_known)| is_known.then_some(item)).collect()
}

/// Renders parts of a figure as percentages of it.
fn parts<const N: usize>(page: &mut Html, figure: &Figure, parts: [Amount; N], language: Language) {
    for part in parts {
        page.raw("<td>").text(&language.percent(part.percent_of(figure.amount))).raw("</td>");
    }
}

fn foot(page: &mut Html, lines: usize, language: Language) {
    page.raw("</tbody>\n</table>\n");
    if lines > MAX_ROWS {
        let more = language.number((lines - MAX_ROWS) as u64);
        let text = language.choose(
            "more are in this page's embedded data",
            "autres figurent dans les données de cette page",
        );
        page.raw("<p class=\"quiet\">").text(&format!("{more} {text}")).raw("</p>\n");
    }
}

fn owners(page: &mut Html, breakdown: &Breakdown, language: Language) {
    page.raw("<h2>")
        .text(language.choose("Provider ownership", "Actionnariat des fournisseurs"))
        .raw("</h2>\n");
    let shades = ["outside-0", "outside-1", "outside-2"];
    let mut outside = 0;
    let mut lines: Vec<(&'static str, &crate::Line)> = Vec::new();
    for line in &breakdown.jurisdictions.lines {
        let class = match line.key.as_str() {
            "" => "unknown",
            key if country::is_in_the_union(key) => "inside-0",
            _ => {
                outside += 1;
                shades[(outside - 1).min(2)]
            }
        };
        lines.push((class, line));
    }
    // Unknown owners come first, and EU countries together at the end.
    lines.sort_by_key(|(_, line)| (!line.key.is_empty(), country::is_in_the_union(&line.key)));
    let parts: Vec<(&'static str, &Figure)> =
        lines.iter().map(|(class, line)| (*class, &line.figure)).collect();
    bar(page, &parts);
    head(
        page,
        &breakdown.jurisdictions.rule,
        language.choose("owner's country", "pays du propriétaire"),
        breakdown,
        &[],
        language,
    );
    for (class, line) in lines {
        page.raw("<tr><td><span class=\"key ").raw(class).raw("\"></span>");
        page.text(&labels::jurisdiction(&line.key, language)).raw("</td>");
        figures(page, &line.figure, language);
        page.raw("</tr>\n");
    }
    foot(page, 0, language);
}

fn providers(page: &mut Html, breakdown: &Breakdown, language: Language) {
    let tr = |english: &'static str, french: &'static str| language.choose(english, french);
    page.raw("<h2>").text(tr("Spending by provider", "Dépenses par fournisseur")).raw("</h2>\n");
    let others =
        [tr("owner", "propriétaire"), tr("registered office", "siège"), tr("technology", "technologie")];
    let lines = || breakdown.providers.lines.iter().take(MAX_ROWS);
    let known =
        [0, 1, 2].map(|at| lines().any(|line| [&line.owner, &line.seat, &line.technology][at].is_some()));
    head(
        page,
        &breakdown.providers.rule,
        tr("provider", "fournisseur"),
        breakdown,
        &shown(others, known),
        language,
    );
    for line in lines() {
        let name = if line.name.is_empty() { tr("(no name)", "(sans nom)") } else { &line.name };
        page.raw("<tr><td>").text(name).raw("</td>");
        figures(page, &line.figure, language);
        for fact in shown([&line.owner, &line.seat, &line.technology], known) {
            let text = fact
                .as_ref()
                .map_or(tr("unknown", "inconnu").to_owned(), |fact| labels::of_fact(fact, language));
            page.raw("<td>").text(&text).raw("</td>");
        }
        page.raw("</tr>\n");
    }
    foot(page, breakdown.providers.lines.len(), language);
}

fn moves(page: &mut Html, breakdown: &Breakdown, language: Language) {
    let tr = |english: &'static str, french: &'static str| language.choose(english, french);
    let Some(leaving) = &breakdown.leaving else { return };
    if leaving.steps.is_empty() {
        return;
    }
    page.raw("<h2>")
        .text(tr("Migration options and costs", "Possibilités et coûts de migration"))
        .raw("</h2>\n");
    page.raw("<p class=\"quiet\">").text(tr(
        "Rempart implements the Sovereign European Cloud API (SECA), an open interface that other clouds can offer too.",
        "Rempart met en œuvre la Sovereign European Cloud API (SECA), une interface ouverte que d'autres clouds peuvent proposer.",
    )).raw("</p>\n");
    if let Some(sentence) = labels::migration_summary(leaving, breakdown, language) {
        page.raw("<p><b>")
            .text(&sentence)
            .raw(".</b> ")
            .text(&labels::coverage(leaving, breakdown, language));
        page.raw("</p>\n");
    }
    let parts: Vec<(&'static str, &Figure)> =
        leaving.steps.iter().map(|step| (class_id(step.class), &step.figure)).collect();
    bar(page, &parts);
    let known = [
        leaving.steps.iter().any(|step| step.once.is_some()),
        leaving.steps.iter().any(|step| step.saved.is_some()),
    ];
    let others =
        shown([tr("one-off cost", "coût ponctuel"), tr("annual savings", "économie annuelle")], known);
    head(
        page,
        &leaving.rule,
        tr("services from outside the EU", "services hors UE"),
        breakdown,
        &others,
        language,
    );
    for step in &leaving.steps {
        page.raw("<tr><td><span class=\"key ").raw(class_id(step.class)).raw("\"></span>");
        page.text(labels::class(step.class, language));
        if let Some(why) = step.withheld.filter(|_| others.is_empty()) {
            page.raw("<br><span class=\"quiet\">").text(labels::withheld(why, language)).raw("</span>");
        }
        page.raw("</td>");
        figures(page, &step.figure, language);
        for range in shown([step.once, step.saved], known) {
            let none = step
                .withheld
                .map_or(tr("not estimated", "non estimé"), |why| labels::withheld(why, language));
            let text = range.map_or(none.to_owned(), |range| labels::range(range, breakdown, language));
            page.raw("<td>").text(&text).raw("</td>");
        }
        page.raw("</tr>\n");
    }
    foot(page, 0, language);
    if breakdown.locks.lines.is_empty() {
        return;
    }
    page.raw("<h3>").text(tr("Vendor lock-in", "Facteurs de dépendance")).raw("</h3>\n");
    head(page, &breakdown.locks.rule, tr("lock-in", "dépendance"), breakdown, &["services"], language);
    for line in &breakdown.locks.lines {
        let more = if line.services.len() > 8 { ", …" } else { "" };
        let services = line.services.iter().take(8).cloned().collect::<Vec<_>>().join(", ");
        page.raw("<tr><td>").text(labels::lock(line.lock, language)).raw("</td>");
        figures(page, &line.figure, language);
        page.raw("<td>").text(&services).raw(more).raw("</td></tr>\n");
    }
    foot(page, 0, language);
}

fn begin(page: &mut Html, breakdown: &Breakdown, language: Language) {
    let tr = |english: &'static str, french: &'static str| language.choose(english, french);
    let movable: Vec<_> =
        breakdown.workloads.lines.iter().filter(|line| line.runs_here.is_positive()).collect();
    if movable.iter().all(|line| line.account.is_empty()) {
        return;
    }
    page.raw("<h2>").text(tr("Where to begin", "Par où commencer")).raw("</h2>\n<p>").text(tr(
        "Accounts, starting with the one of which most can run unchanged on Rempart.",
        "Les comptes, en commençant par celui dont la plus grande part peut fonctionner telle quelle sur Rempart.",
    ));
    page.raw("</p>\n");
    let others = [
        tr("runs unchanged", "tel quel"),
        tr("open source", "logiciel libre"),
        tr("proprietary or to convert", "propriétaire ou à convertir"),
    ];
    head(page, &breakdown.workloads.rule, tr("account", "compte"), breakdown, &others, language);
    for line in movable.iter().take(15) {
        let name = if line.account.is_empty() { tr("(no account)", "(sans compte)") } else { &line.account };
        page.raw("<tr><td>").text(name).raw("</td>");
        figures(page, &line.figure, language);
        parts(page, &line.figure, [line.runs_here, line.open_source, line.proprietary], language);
        page.raw("</tr>\n");
    }
    foot(page, 0, language);
}

fn services(page: &mut Html, breakdown: &Breakdown, language: Language) {
    let tr = |english: &'static str, french: &'static str| language.choose(english, french);
    page.raw("<h2>").text(tr("Spending by service", "Dépenses par service")).raw("</h2>\n");
    let lines = || breakdown.services.lines.iter().take(MAX_ROWS);
    let known @ [has_class, has_path] =
        [lines().any(|line| line.class != Class::Unknown), lines().any(|line| line.takes.is_some())];
    let others = shown([tr("portability", "portabilité"), tr("work needed", "travail nécessaire")], known);
    head(page, &breakdown.services.rule, tr("service", "service"), breakdown, &others, language);
    for line in lines() {
        let name = if line.name.is_empty() { tr("(no service)", "(sans service)") } else { &line.name };
        page.raw("<tr><td>")
            .text(name)
            .raw("<br><span class=\"quiet\">")
            .text(&line.provider)
            .raw("</span></td>");
        figures(page, &line.figure, language);
        if has_class {
            page.raw("<td>").text(match line.class {
                Class::Unknown => tr("not assessed", "non évaluée"),
                class => labels::class(class, language),
            });
            if let Some(to) = &line.to {
                page.raw("<br><span class=\"quiet\">").text(language.of(to)).raw("</span>");
            }
            page.raw("</td>");
        }
        if has_path {
            page.raw("<td>").text(line.takes.as_ref().map_or("", |path| language.of(path))).raw("</td>");
        }
        page.raw("</tr>\n");
    }
    foot(page, breakdown.services.lines.len(), language);
}

fn months(page: &mut Html, breakdown: &Breakdown, language: Language) {
    if breakdown.months.lines.iter().all(|line| line.key.is_empty()) {
        return;
    }
    page.raw("<h2>").text(language.choose("Spending by month", "Dépenses par mois")).raw("</h2>\n");
    let others =
        [language.choose("outside the EU", "hors de l'UE"), language.choose("not classified", "non classé")];
    head(page, &breakdown.months.rule, language.choose("month", "mois"), breakdown, &others, language);
    for line in &breakdown.months.lines {
        page.raw("<tr><td>").text(&labels::month(&line.key, language)).raw("</td>");
        figures(page, &line.figure, language);
        parts(page, &line.figure, [line.foreign, line.unclassified], language);
        page.raw("</tr>\n");
    }
    foot(page, 0, language);
}
