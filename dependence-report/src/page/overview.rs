//! The first page, for an elected official: the conclusion, the next steps and the caveats, without technical terms.

use super::html::Html;
use crate::breakdown::class;
use crate::facts::Class;
use crate::{Breakdown, Language, Report, labels, summary};

pub(super) fn add(page: &mut Html, report: &Report, language: Language) {
    page.raw("<section class=\"overview\">\n");
    if let Some(organisation) = &report.organisation {
        page.raw("<p class=\"organisation\">").text(organisation).raw("</p>\n");
    }
    page.raw("<p class=\"quiet\">").text(&dateline(report, language)).raw("</p>\n");
    for breakdown in &report.pictures {
        page.raw("<h2>").text(language.choose("Conclusion", "En bref"));
        if report.pictures.len() > 1 {
            page.text(language.choose(": ", " : ")).text(&labels::unit(breakdown, language));
        }
        page.raw("</h2>\n<p class=\"conclusion\">")
            .text(&summary::conclusion(breakdown, language).join(" "))
            .raw("</p>\n");
        shares(page, breakdown, language);
    }
    page.raw("<h2>")
        .text(language.choose("The next three steps", "Les trois prochaines étapes"))
        .raw("</h2>\n<ol>\n");
    for step in summary::next_steps(report, language) {
        page.raw("<li>").text(&step).raw("</li>\n");
    }
    page.raw("</ol>\n");
    if !report.warnings.is_empty() {
        page.raw("<h2>").text(language.choose("Caveats", "Réserves")).raw("</h2>\n<ul class=\"caveats\">\n");
        for warning in &report.warnings {
            page.raw("<li>").text(language.of(&warning.text)).raw("</li>\n");
        }
        page.raw("</ul>\n");
    }
    page.raw("<p class=\"quiet\">").text(language.choose(
        "A cloud is a service that runs software and stores data on a supplier's computers. The country that counts is that of \
         the supplier's ultimate owner, whose law can apply wherever the data is stored. Rempart, which produced this report, \
         is open-source software (free to use, inspect and change) for running a cloud on servers of your choice. The evidence \
         follows.",
        "Un cloud est un service qui exécute des logiciels et conserve des données sur les ordinateurs d'un fournisseur. Le \
         pays retenu est celui du propriétaire final du fournisseur, dont le droit peut s'appliquer où que soient les données. \
         Rempart, qui a produit ce rapport, est un logiciel libre (que chacun peut utiliser, examiner et modifier) pour \
         exploiter un cloud sur les serveurs de votre choix. Les justificatifs suivent.",
    ));
    page.raw("</p>\n</section>\n");
}

fn dateline(report: &Report, language: Language) -> String {
    let months = || {
        report
            .pictures
            .iter()
            .flat_map(|breakdown| &breakdown.months.lines)
            .map(|line| &line.key)
            .filter(|key| !key.is_empty())
    };
    let made = labels::month(report.made.get(..7).unwrap_or_default(), language);
    let made = language.pick(format!("Report produced in {made}."), format!("Rapport établi en {made}."));
    let (Some(first), Some(last)) = (months().min(), months().max()) else { return made };
    let mut period = labels::month(first, language);
    if first != last {
        period += &format!(" {} {}", language.choose("to", "à"), labels::month(last, language));
    }
    language.pick(format!("Period: {period}. {made}"), format!("Période : {period}. {made}"))
}

fn shares(page: &mut Html, breakdown: &Breakdown, language: Language) {
    let union = breakdown.total.amount - breakdown.foreign.amount - breakdown.unclassified.amount;
    let mut tiles = vec![
        (
            "outside",
            breakdown.foreign.share,
            language.choose(
                "controlled from outside the European Union",
                "sous contrôle extérieur à l'Union européenne",
            ),
        ),
        (
            "inside",
            union.percent_of(breakdown.total.amount),
            language.choose(
                "controlled from within the European Union",
                "sous contrôle de sociétés de l'Union européenne",
            ),
        ),
        ("", breakdown.unclassified.share, language.choose("owner not known", "propriétaire inconnu")),
    ];
    if breakdown.leaving.is_some() {
        let portable = breakdown.classes.lines.iter().find(|line| line.key == class(Class::RunsHere));
        let share = portable.map_or(Some(0.0), |line| line.figure.share);
        tiles.push((
            "move",
            share,
            language.choose("could move unchanged today", "transférable tel quel aujourd'hui"),
        ));
    }
    page.raw("<ul class=\"answers\">\n");
    for (class, share, text) in tiles {
        page.raw("<li class=\"")
            .raw(class)
            .raw("\"><strong>")
            .text(&language.percent(share))
            .raw("</strong>");
        page.text(text).raw("</li>\n");
    }
    page.raw("</ul>\n");
}
