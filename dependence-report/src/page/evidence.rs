//! The second half of the page, for auditors: files, rules, terms, and the facts with their sources.

use super::html::Html;
use crate::facts::Fact;
use crate::{Facts, Language, Report, labels};

pub(super) fn add(page: &mut Html, report: &Report, language: Language) {
    let tr = |english: &'static str, french: &'static str| language.choose(english, french);
    page.raw("<h2>").text(tr("How to verify this report", "Comment vérifier")).raw("</h2>\n<p>").text(tr(
        "This command recomputes the report from the same files, and lists every difference:",
        "Cette commande recalcule le rapport à partir des mêmes fichiers et signale chaque différence :",
    ));
    page.raw("<br><code>rempart dependence verify REPORT.html FILE...</code></p>\n<p>").text(tr(
        "This one prints the rows behind a figure (by jurisdiction, provider, service, class, month or account):",
        "Celle-ci affiche les lignes qui composent un chiffre (par jurisdiction, provider, service, class, month ou account) :",
    ));
    page.raw("<br><code>rempart dependence rows --where jurisdiction=US FILE...</code></p>\n");

    page.raw("<h3>")
        .text(tr("Files", "Fichiers"))
        .raw("</h3>\n<table><thead><tr><th>")
        .text(tr("name", "nom"));
    page.raw("</th><th class=\"n\">")
        .text(tr("rows", "lignes"))
        .raw("</th><th>SHA-256</th></tr></thead><tbody>\n");
    for file in &report.files {
        page.raw("<tr><td>").text(&file.name);
        for line in labels::file(file, language) {
            let line = line.strip_prefix(&file.name).unwrap_or(&line).trim_start_matches([' ', ':']);
            page.raw("<br><span class=\"quiet\">").text(line).raw("</span>");
        }
        page.raw("</td><td class=\"n\">").text(&language.number(file.rows)).raw("</td><td><code>");
        page.text(&file.sha256).raw("</code></td></tr>\n");
    }
    page.raw("</tbody></table>\n");
    for copy in &report.copies {
        let why = tr(
            "is a copy of another file, and was not counted again",
            "est la copie d'un autre fichier et n'a pas été recompté",
        );
        page.raw("<p class=\"quiet\">").text(&format!("{copy} {why}.")).raw("</p>\n");
    }
    for skipped in &report.skipped {
        page.raw("<p class=\"quiet\">").text(&labels::skipped(skipped, language)).raw("</p>\n");
    }
    for warning in &report.warnings {
        page.raw("<p>").text(&warning.line(language)).raw("</p>\n");
    }
    for file in &report.facts.all.corrections {
        page.raw("<p>").text(tr("The organisation's own facts: ", "Faits fournis par l'organisation : "));
        page.text(&file.name).raw(", SHA-256 <code>").text(&file.sha256).raw("</code></p>\n");
    }
    for rate in &report.rates {
        page.raw("<p>").text(&format!("1 {} = {} {}", rate.from, rate.rate, rate.to)).raw("</p>\n");
    }

    resources(page, report, language);

    page.raw("<h3>").text(tr("Rules", "Règles")).raw("</h3>\n<table><tbody>\n");
    for (name, text) in &report.rules {
        page.raw("<tr><td><code>")
            .text(crate::rules::title(name, language))
            .raw("</code></td><td>")
            .text(language.of(text))
            .raw("</td></tr>\n");
    }
    page.raw("</tbody></table>\n");
    terms(page, report, language);
    facts(page, report, language);
}

fn resources(page: &mut Html, report: &Report, language: Language) {
    let tr = |english: &'static str, french: &'static str| language.choose(english, french);
    if report.resources.lines.is_empty() {
        return;
    }
    page.raw("<h3>").text(tr("Resources in Terraform", "Ressources dans Terraform")).raw("</h3>\n<p>").text(
        tr(
            "Types without an equivalent are listed first: they must be rebuilt.",
            "Les types sans équivalent viennent en tête : ils sont à reconstruire.",
        ),
    );
    page.raw("</p>\n<table><tbody>\n");
    for line in &report.resources.lines {
        page.raw("<tr><td><code>")
            .text(&line.name)
            .raw("</code></td><td class=\"n\">")
            .text(&language.number(line.count));
        let becomes = line.becomes.as_deref().unwrap_or(tr("no equivalent", "sans équivalent"));
        page.raw("</td><td>").text(becomes).raw("</td></tr>\n");
    }
    page.raw("</tbody></table>\n");
}

fn terms(page: &mut Html, report: &Report, language: Language) {
    let tr = |english: &'static str, french: &'static str| language.choose(english, french);
    let Some(leaving) = report.pictures.iter().find_map(|breakdown| breakdown.leaving.as_ref()) else {
        return;
    };
    page.raw("<h3>").text(tr("Terms of the estimate", "Termes de l'estimation")).raw("</h3>\n<p>").text(tr(
        "Override any of them with --term NAME=LOW..HIGH.",
        "Chaque terme est modifiable avec --term NOM=BAS..HAUT.",
    ));
    page.raw("</p>\n<table><tbody>\n");
    for (name, term) in &leaving.terms {
        let bounds = if term.low == term.high {
            term.low.to_string()
        } else {
            format!("{}–{}", term.low, term.high)
        };
        let bounds = bounds.replace('.', language.choose(".", ","));
        page.raw("<tr><td><code>")
            .text(name)
            .raw("</code></td><td class=\"n\">")
            .text(&bounds)
            .raw("</td><td>");
        page.text(language.of(&term.what))
            .raw("</td><td>")
            .text(&source(&term.source, language))
            .raw("</td></tr>\n");
    }
    page.raw("</tbody></table>\n");
}

fn source(source: &str, language: Language) -> String {
    match source {
        "assumption" => language.choose("assumption", "hypothèse").to_owned(),
        "given" => language.choose("specified by the user", "indiqué par l'utilisateur").to_owned(),
        other => other.to_owned(),
    }
}

fn facts(page: &mut Html, report: &Report, language: Language) {
    let tr = |english: &'static str, french: &'static str| language.choose(english, french);
    page.raw("<h3>").text(tr("Facts about providers", "Faits sur les fournisseurs")).raw("</h3>\n<p>");
    page.text(&format!("{} {}, SHA-256 ", tr("Version of", "Version du"), report.facts.all.version));
    page.raw("<code>").text(&report.facts.sha256).raw("</code>. ");
    if Facts::built_in().is_ok_and(|own| own.digest() != report.facts.sha256) {
        page.text(tr(
            "They differ from this program's built-in facts: they were corrected, or a term was changed. ",
            "Ils diffèrent des faits intégrés à ce programme : ils ont été corrigés, ou un terme a été modifié. ",
        ));
    }
    page.text(tr(
        "The portability of services is an assessment by the Rempart project, not a fact.",
        "La portabilité des services est une appréciation du projet Rempart, et non un fait.",
    ));
    page.raw("</p>\n<table><tbody>\n");
    let mut seen = Vec::new();
    for line in report.pictures.iter().flat_map(|breakdown| &breakdown.providers.lines) {
        if line.id.is_empty() || seen.contains(&&line.id) {
            continue;
        }
        seen.push(&line.id);
        page.raw("<tr><td>")
            .text(&line.name)
            .raw("<br><span class=\"quiet\">")
            .text(tr("in the files:", "dans les fichiers :"));
        page.text(" ").text(&line.named.join("; ")).raw("</span></td><td>");
        let kinds = [
            (tr("owner", "propriétaire"), &line.owner),
            (tr("registered office", "siège"), &line.seat),
            (tr("technology", "technologie"), &line.technology),
        ];
        for (kind, fact) in kinds {
            if let Some(fact) = fact {
                one(page, kind, fact, language);
            }
        }
        let known = report.facts.all.providers.iter().filter(|own| own.id == line.id);
        for siren in known.flat_map(|own| &own.sirens) {
            page.raw("<div>").text(&format!("SIREN {}, {}: ", siren.number, siren.date));
            page.raw("<code>").text(&siren.source).raw("</code></div>");
        }
        page.raw("</td></tr>\n");
    }
    page.raw("</tbody></table>\n<p class=\"quiet\">")
        .text(&format!("rempart {}, {}", report.program, report.made))
        .raw("</p>\n");
}

fn one(page: &mut Html, kind: &str, fact: &Fact, language: Language) {
    let second =
        if fact.second_hand { language.choose(" (secondary source)", " (source secondaire)") } else { "" };
    let text = format!("{kind}: {}, {}{second}: ", labels::of_fact(fact, language), fact.date);
    page.raw("<div>").text(&text).raw("<code>").text(&fact.source).raw("</code></div>");
}
