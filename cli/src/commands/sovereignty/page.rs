//! Renders the report as a printable page, with blanks for the answers that only people can attest.

use rempart_dependence_report::Language;
use rempart_dependence_report::page::html::{Html, document};

use super::{Objective, Report};

pub(super) fn render(report: &Report, language: Language) -> String {
    let json = serde_json::to_string(report).unwrap_or_default();
    document(title, language, &json, |page, own| content(page, report, own))
}

fn title(language: Language) -> &'static str {
    language.choose("Cloud sovereignty report", "Rapport de souveraineté du cloud")
}

fn content(page: &mut Html, report: &Report, language: Language) {
    let tr = |english: &'static str, french: &'static str| language.choose(english, french);
    let day = report.made.to_string();
    let day = day.get(..10).unwrap_or(&day);
    page.raw("<p class=\"quiet\">")
        .text(&format!("{} {}, {day}. {}", tr("Region", "Région"), report.region, report.framework))
        .raw("</p>\n<p>")
        .text(&report.summary(language))
        .raw("</p>\n");
    for objective in &report.objectives {
        add(page, objective, language);
    }
    if report.parts.is_empty() {
        return;
    }
    page.raw("<h2>")
        .text(tr("Rempart's software components", "Composants logiciels de Rempart"))
        .raw("</h2>\n<table><thead><tr>");
    for heading in [
        tr("part", "composant"),
        tr("version", "version"),
        tr("registry", "registre"),
        tr("licence", "licence"),
    ] {
        page.raw("<th>").text(heading).raw("</th>");
    }
    page.raw("</tr></thead><tbody>\n");
    for part in &report.parts {
        page.raw("<tr>");
        for cell in [&part.name, &part.version, &part.origin, &part.licence] {
            page.raw("<td>").text(if cell.is_empty() { "?" } else { cell }).raw("</td>");
        }
        page.raw("</tr>\n");
    }
    page.raw("</tbody></table>\n");
}

fn add(page: &mut Html, objective: &Objective, language: Language) {
    let tr = |english: &'static str, french: &'static str| language.choose(english, french);
    page.raw("<h2>")
        .text(&format!("{} {}", objective.id, language.of(&objective.name)))
        .raw("</h2>\n<table><thead><tr><th>");
    page.text(tr("question", "question")).raw("</th><th>").text(tr("answer", "réponse")).raw("</th><th>");
    page.text(tr("source", "source")).raw("</th></tr></thead><tbody>\n");
    for answer in &objective.answers {
        page.raw("<tr><td>").text(language.of(&answer.question)).raw("</td><td>");
        if !answer.known {
            page.raw("<strong>").text(tr("Unknown.", "Inconnu.")).raw("</strong> ");
        }
        page.text(language.of(&answer.answer)).raw("</td><td class=\"quiet\">");
        page.text(&answer.source).raw("</td></tr>\n");
    }
    for question in &objective.people {
        page.raw("<tr><td>").text(language.of(question)).raw("</td><td class=\"quiet\" colspan=\"2\">");
        page.text(tr("Name, date, evidence:", "Nom, date, preuve :")).raw("</td></tr>\n");
    }
    page.raw("</tbody></table>\n");
}
