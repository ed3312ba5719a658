//! Renders a report as text for a terminal: the main figures and their row counts. The page and the JSON have the full report.

use crate::breakdown::Figure;
use crate::facts::Class;
use crate::{Breakdown, Language, Report, SUPPLIERS, labels, summary};

/// Maximum number of rows shown per table.
const MAX_ROWS: usize = 12;

/// Renders the report, ending with a line break.
pub fn render(report: &Report, language: Language) -> String {
    let tr = |english: &'static str, french: &'static str| language.choose(english, french);
    let rows: u64 = report.files.iter().map(|file| file.rows).sum();
    let files = if report.files.len() == 1 { tr("file", "fichier") } else { tr("files", "fichiers") };
    let mut text = format!(
        "{} {files}, {} {}; {}; {} {}\n",
        language.number(report.files.len() as u64),
        language.number(rows),
        if rows == 1 { tr("row", "ligne") } else { tr("rows", "lignes") },
        labels::cost(report, language),
        tr("facts as of", "faits du"),
        report.facts.all.version,
    );
    let files = report.files.iter().flat_map(|file| labels::file(file, language));
    let cited = report.facts.all.corrections.iter().map(|file| {
        format!("{}{} (SHA-256 {})", file.name, tr(": your own facts", " : vos propres faits"), file.sha256)
    });
    for line in files.chain(report.skipped.iter().map(|file| labels::skipped(file, language))).chain(cited) {
        text.push_str(&format!("{}\n", harmless(&line)));
    }
    for copy in &report.copies {
        let why = tr("not counted again: a copy of another file", "non recompté : copie d'un autre fichier");
        text.push_str(&format!("{}: {why}\n", harmless(copy)));
    }
    for rate in &report.rates {
        text.push_str(&format!("1 {} = {} {}\n", rate.from, rate.rate, rate.to));
    }
    if report
        .pictures
        .iter()
        .filter(|breakdown| breakdown.currency != SUPPLIERS && !breakdown.awarded)
        .count()
        > 1
    {
        text.push_str(tr(
            "Several currencies, each with its own tables. To convert one: --rate USD:EUR=0.9\n",
            "Plusieurs devises, chacune avec ses tableaux. Pour en convertir une : --rate USD:EUR=0.9\n",
        ));
    }
    for warning in &report.warnings {
        text.push_str(&format!("{}\n", warning.line(language)));
    }
    if let Some(organisation) = &report.organisation {
        text.push_str(&format!("\n{}\n", harmless(organisation)));
    }
    for breakdown in &report.pictures {
        text.push('\n');
        text.push_str(
            &(summary::conclusion(breakdown, language).map(|line| harmless(&line)).join("\n") + "\n\n"),
        );
        text.push_str(&render_breakdown(breakdown, language));
    }
    if !report.pictures.is_empty() {
        text.push_str(tr("\nNext steps\n", "\nProchaines étapes\n"));
        for (number, step) in (1..).zip(summary::next_steps(report, language)) {
            text.push_str(&format!("  {number}. {}\n", harmless(&step)));
        }
    }
    if report.pictures.iter().any(|breakdown| breakdown.unclassified.rows > 0) {
        text.push_str(tr(
            "To classify the rest: write --unclassified suppliers.csv, fill it in, and pass it with --suppliers\n",
            "Pour classer le reste : créez --unclassified fournisseurs.csv, complétez-le et passez-le avec --suppliers\n",
        ));
    }
    let mut lines = report.resources.lines.iter().peekable();
    if lines.peek().is_some() {
        text.push_str(tr("\nResources in Terraform\n", "\nRessources dans Terraform\n"));
        for line in lines {
            let becomes = line
                .becomes
                .as_deref()
                .unwrap_or(tr("no equivalent: rebuild it", "sans équivalent : à reconstruire"));
            text.push_str(&format!("  {:>5} {}: {becomes}\n", line.count, harmless(&line.name)));
        }
    }
    text
}

fn render_breakdown(breakdown: &Breakdown, language: Language) -> String {
    let tr = |english: &'static str, french: &'static str| language.choose(english, french);
    let mut page = Page { text: String::new(), language };
    let unit = labels::unit(breakdown, language);

    page.table(&format!("{} {unit}", language.amount(breakdown.total.amount)), |table| {
        table.add(tr("not classified", "non classé"), &breakdown.unclassified, &names(breakdown, language));
        for line in breakdown.jurisdictions.lines.iter().filter(|line| !line.key.is_empty()) {
            table.add(&labels::jurisdiction(&line.key, language), &line.figure, "");
        }
    });
    page.table(tr("Spending by provider", "Dépenses par fournisseur"), |table| {
        for line in &breakdown.providers.lines {
            let name = if line.name.is_empty() { tr("(no name)", "(sans nom)") } else { &line.name };
            table.add(name, &line.figure, &labels::owner(line, language));
        }
    });
    page.table(tr("Bought through resellers", "Achats auprès de revendeurs"), |table| {
        for line in &breakdown.resold {
            table.add(&line.reseller, &line.figure, &line.provider);
        }
    });
    let Some(leaving) = &breakdown.leaving else { return page.text };

    page.table(
        tr(
            "Migration options for services from outside the EU",
            "Possibilités de migration des services hors UE",
        ),
        |table| {
            for step in &leaving.steps {
                let remark = step.withheld.map_or("", |withheld| labels::withheld(withheld, language));
                table.add(labels::class(step.class, language), &step.figure, remark);
            }
        },
    );
    page.table(tr("Vendor lock-in", "Facteurs de dépendance"), |table| {
        for line in &breakdown.locks.lines {
            table.add(labels::lock(line.lock, language), &line.figure, &labels::short(&line.services));
        }
    });
    page.table(tr("Where to begin", "Par où commencer"), |table| {
        let movable = breakdown.workloads.lines.iter().filter(|line| line.runs_here.is_positive());
        for line in movable {
            let name =
                if line.account.is_empty() { tr("(no account)", "(sans compte)") } else { &line.account };
            let share = language.percent(line.runs_here.percent_of(line.figure.amount));
            let remark =
                format!("{share} {}", tr("runs on Rempart as it is", "fonctionne tel quel sur Rempart"));
            table.add(name, &line.figure, &remark);
        }
    });
    page.table(tr("Spending by service", "Dépenses par service"), |table| {
        for line in &breakdown.services.lines {
            let name = if line.name.is_empty() { tr("(no service)", "(sans service)") } else { &line.name };
            let class = if line.class == Class::Unknown { "" } else { labels::class(line.class, language) };
            let reason = line.takes.as_ref().filter(|_| line.class == Class::NotOffered);
            let to = reason
                .or(line.to.as_ref())
                .map_or_else(String::new, |to| format!("{}{}", tr(": ", " : "), language.of(to)));
            table.add(name, &line.figure, &format!("{class}{to}"));
        }
    });
    page.table(tr("Spending by month", "Dépenses par mois"), |table| {
        for line in &breakdown.months.lines {
            table.add(&labels::month(&line.key, language), &line.figure, "");
        }
    });
    if let Some(sentence) = labels::migration_summary(leaving, breakdown, language) {
        let terms = tr(
            "The estimate is based on adjustable assumptions: --term day-rate=500..700; -o json lists them all",
            "Estimation fondée sur des hypothèses modifiables : --term day-rate=500..700 ; -o json en donne la liste",
        );
        let coverage = labels::coverage(leaving, breakdown, language);
        let left = language.percent(leaving.not_estimated.share);
        let excluded = tr(
            "of the spend is not included, although it may have to move too",
            "des dépenses en sont exclus, bien qu'un transfert puisse aussi les concerner",
        );
        page.text.push_str(&format!("\n{sentence}.\n{coverage}\n{left} {excluded}. {terms}.\n"));
    }
    page.text
}

/// Lists the names that are not in the facts, the largest first.
fn names(breakdown: &Breakdown, language: Language) -> String {
    let names = &breakdown.unclassified_names.lines;
    let names: Vec<String> =
        names.iter().map(|line| line.key.clone()).filter(|name| !name.is_empty()).collect();
    if names.is_empty() {
        return String::new();
    }
    format!("{} {}", language.choose("owner unknown:", "propriétaire inconnu :"), labels::short(&names))
}

struct Page {
    text: String,
    language: Language,
}

impl Page {
    /// Appends a table with its title, unless it is empty.
    fn table(&mut self, title: &str, fill: impl FnOnce(&mut Table)) {
        let mut table = Table { language: self.language, rows: Vec::new() };
        fill(&mut table);
        if table.rows.is_empty() {
            return;
        }
        if !self.text.is_empty() {
            self.text.push('\n');
        }
        self.text.push_str(&format!("{title}\n{}", table.text()));
    }
}

/// A table of figures.
struct Table {
    language: Language,
    rows: Vec<[String; 5]>,
}

impl Table {
    fn add(&mut self, name: &str, figure: &Figure, remark: &str) {
        let rows = if figure.rows == 1 {
            self.language.choose("row", "ligne")
        } else {
            self.language.choose("rows", "lignes")
        };
        let rows = format!("{} {rows}", self.language.number(figure.rows));
        let (share, amount) = (self.language.percent(figure.share), self.language.amount(figure.amount));
        self.rows.push([harmless(name), share, amount, rows, harmless(remark)]);
    }

    fn text(&self) -> String {
        let shown = &self.rows[..self.rows.len().min(MAX_ROWS)];
        let width = |at: usize| shown.iter().map(|row| row[at].chars().count()).max().unwrap_or(0);
        let [name, share, amount, rows] = [width(0), width(1), width(2), width(3)];
        let line = |row: &[String; 5]| {
            let figures = format!("{:>share$}  {:>amount$}  {:>rows$}", row[1], row[2], row[3]);
            format!("{}\n", format!("  {:name$}  {figures}  {}", row[0], row[4]).trim_end())
        };
        let mut text: String = shown.iter().map(line).collect();
        if self.rows.len() > MAX_ROWS {
            let more = self.language.number((self.rows.len() - MAX_ROWS) as u64);
            text.push_str(&format!("  {more} {}\n", self.language.choose("more", "de plus")));
        }
        text
    }
}

/// Replaces control and bidirectional formatting characters, so that a bill's text cannot control the terminal.
pub(crate) fn harmless(text: &str) -> String {
    let turns = |letter: char| matches!(letter, '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    text.chars().map(|letter| if letter.is_control() || turns(letter) { ' ' } else { letter }).collect()
}
