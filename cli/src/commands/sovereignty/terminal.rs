//! The report for a terminal.

use rempart_dependence_report::Language;

use super::{Answer, Report};
use crate::plumbing::screen::{Screen, Tone};
use crate::plumbing::untrusted::sanitise;

pub(super) fn render(screen: &Screen, report: &Report, language: Language) -> String {
    let tr = |english: &'static str, french: &'static str| language.choose(english, french);
    let mut text = format!(
        "{} {}. {}\n{}\n",
        tr("Region", "Région"),
        sanitise(&report.region),
        report.framework,
        report.summary(language)
    );
    for objective in &report.objectives {
        text += &format!("\n{}  {}\n", objective.id, language.of(&objective.name));
        for Answer { question, known, answer, source } in &objective.answers {
            let (word, tone) = if *known {
                (tr("known", "connu"), Tone::Good)
            } else {
                (tr("unknown", "inconnu"), Tone::Busy)
            };
            text += &format!("  {} {}\n", screen.tint(tone, &format!("{word:<9}")), language.of(question));
            text += &format!("            {}\n", sanitise(language.of(answer)));
            if *known {
                text += &format!("            {} {source}\n", tr("source:", "source :"));
            }
        }
        for question in &objective.people {
            text += &format!("  {:<9} {}\n", tr("people", "humain"), language.of(question));
        }
    }
    text
}
