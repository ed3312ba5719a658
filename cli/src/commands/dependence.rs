//! `dependence`: measures an organisation's dependence on foreign clouds from its own bills. Requires no server and no context.

use std::fs::File;
use std::io::{ErrorKind, Write as _};
use std::path::{Path, PathBuf};

use rempart_dependence_report::facts::{BUILT_IN, Term};
use rempart_dependence_report::verify::{Difference, Verdict, verify};
use rempart_dependence_report::{
    ColumnRole, Cost, DateOrder, DecimalMark, Facts, Language, Method, Problem, Rate, ReadOptions,
    ReportRequest, RowFilter, classification, configuration, page, report, rows, terminal,
};

use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::output;
use crate::plumbing::screen::Screen;
use crate::plumbing::untrusted::sanitise;

/// `dependence`
#[derive(Debug, Clone, clap::Args)]
#[command(
    args_conflicts_with_subcommands = true,
    subcommand_negates_reqs = true,
    after_help = "\
Examples: rempart dependence bill.csv
          rempart dependence exports/ payments.xlsx --organisation 'Ville de Lorme' --page report.html
          rempart dependence bill.parquet -o json > report.json
          rempart dependence verify report.html exports/ payments.xlsx

Files are cloud bills (FOCUS, AWS, Azure, Google), supplier lists, FEC ledgers, DECP procurement data and Terraform states.
Tables can be CSV (also gzipped), Parquet, xlsx, xls or ods. Nothing leaves this computer."
)]
pub(crate) struct Dependence {
    #[command(subcommand)]
    command: Option<Command>,
    /// Bills, supplier lists and Terraform states, or directories that contain them
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,
    /// Also write a printable HTML report, in French and English
    #[arg(long, value_name = "FILE.html")]
    page: Option<PathBuf>,
    /// Also translate the Terraform states into a configuration for Rempart's provider, in a new directory
    #[arg(long, value_name = "DIRECTORY")]
    terraform: Option<PathBuf>,
    /// Also write the unclassified suppliers to a new file, to fill in for --suppliers
    #[arg(long, value_name = "FILE.csv")]
    unclassified: Option<PathBuf>,
    #[command(flatten)]
    options: ReportOptions,
    /// Language of the report and of errors: en or fr; defaults to the system's
    #[arg(long, global = true, value_name = "LANGUAGE", value_parser = language)]
    language: Option<Language>,
}

#[derive(Debug, Clone, clap::Subcommand)]
enum Command {
    /// Recompute a report from the same files and list the differences
    #[command(after_help = "Example: rempart dependence verify report.html exports/ suppliers.csv

Uses the facts and terms stored in the report. Exits with 1 if anything differs.")]
    Verify {
        /// Report to verify, HTML or JSON
        #[arg(value_name = "REPORT")]
        report: PathBuf,
        /// The report's input files; their names may differ
        #[arg(value_name = "FILE", required = true)]
        files: Vec<PathBuf>,
    },
    /// Print the rows behind a figure as CSV, with file and line
    #[command(
        after_help = "Example: rempart dependence rows --where provider=aws --where month=2026-09 bill.csv

PLACE is jurisdiction, provider, service, class, month, account or currency, and KEY is a value as in the JSON report.
An empty KEY selects the rows for which the value is unknown."
    )]
    Rows {
        /// Filter that selects the rows; repeat it to narrow the selection
        #[arg(long = "where", value_name = "PLACE=KEY", required = true, value_parser = parse_row_filter)]
        places: Vec<RowFilter>,
        /// Bills and supplier lists, or directories that contain them
        #[arg(value_name = "FILE", required = true)]
        files: Vec<PathBuf>,
        #[command(flatten)]
        asked: Box<ReportOptions>,
    },
    /// Print the built-in facts about providers and services, as a basis for corrections
    #[command(after_help = "\
Example: rempart dependence facts > facts.toml
         rempart dependence bill.csv --facts facts.toml")]
    Facts,
}

/// Options for reading and counting the files.
#[derive(Debug, Clone, clap::Args)]
struct ReportOptions {
    /// Cost to use: billed, or effective (prepayments amortised over their term)
    #[arg(long, value_name = "COST", default_value = "billed", value_parser = cost)]
    cost: Cost,
    /// Currency of amounts that have none
    #[arg(long, value_name = "CODE", value_parser = currency)]
    currency: Option<String>,
    /// Convert a currency, such as USD:EUR=0.92
    #[arg(long = "rate", value_name = "FROM:TO=RATE", value_parser = rate)]
    rates: Vec<Rate>,
    /// Decimal mark for ambiguous files: point or comma
    #[arg(long, value_name = "MARK", value_parser = mark)]
    decimal_mark: Option<DecimalMark>,
    /// Group by this tag, such as application, instead of by account
    #[arg(long, value_name = "TAG")]
    by_tag: Option<String>,
    /// Column of a supplier list, such as amount='Total HT'; roles: supplier, amount, description, date, currency, department
    #[arg(long = "column", value_name = "ROLE=HEADING", value_parser = column)]
    columns: Vec<(ColumnRole, String)>,
    /// Date order for ambiguous files: day-first or month-first
    #[arg(long, value_name = "ORDER", value_parser = date_order)]
    date_order: Option<DateOrder>,
    /// Number of months that supplier lists and undated bills cover
    #[arg(long, value_name = "MONTHS", value_parser = clap::value_parser!(u32).range(1..=1200))]
    months: Option<u32>,
    /// Sheet to read from a workbook with several tables; can be repeated
    #[arg(long = "sheet", value_name = "NAME")]
    sheets: Vec<String>,
    /// Add up all files, even those that appear to overlap
    #[arg(long)]
    allow_overlap: bool,
    /// Count rows that may be totals, income or repetitions
    #[arg(long)]
    count_doubtful_rows: bool,
    /// Name of your organisation, for the first page
    #[arg(long, alias = "organization", value_name = "NAME")]
    organisation: Option<String>,
    /// Your own classification of suppliers: CSV with the columns Supplier, Country, Owner and Source
    #[arg(long, value_name = "FILE.csv")]
    suppliers: Vec<PathBuf>,
    /// Corrections to the facts about providers and services
    #[arg(long, value_name = "FILE")]
    facts: Vec<PathBuf>,
    /// Override a term of the migration cost estimate, such as day-rate=500..700
    #[arg(long = "term", value_name = "NAME=LOW..HIGH", value_parser = term)]
    terms: Vec<(String, Term)>,
}

pub(crate) type Parsed<T> = std::result::Result<T, String>;

fn cost(text: &str) -> Parsed<Cost> {
    match text {
        "billed" => Ok(Cost::Billed),
        "effective" => Ok(Cost::Effective),
        _ => Err("expected billed or effective".to_owned()),
    }
}

fn mark(text: &str) -> Parsed<DecimalMark> {
    match text {
        "point" | "." => Ok(DecimalMark::Point),
        "comma" | "," => Ok(DecimalMark::Comma),
        _ => Err("expected point or comma".to_owned()),
    }
}

fn column(text: &str) -> Parsed<(ColumnRole, String)> {
    let found = text.split_once('=').and_then(|(name, heading)| {
        let (role, _) = ColumnRole::ALL.into_iter().find(|(_, own)| *own == name.trim())?;
        Some((role, heading.trim().to_owned()))
    });
    found.ok_or_else(|| {
        format!(
            "expected ROLE=HEADING, such as amount=Total; the roles are {}",
            ColumnRole::ALL.map(|(_, name)| name).join(", ")
        )
    })
}

fn date_order(text: &str) -> Parsed<DateOrder> {
    match text {
        "day-first" | "dmy" => Ok(DateOrder::Day),
        "month-first" | "mdy" => Ok(DateOrder::Month),
        _ => Err("expected day-first or month-first".to_owned()),
    }
}

pub(crate) fn language(text: &str) -> Parsed<Language> {
    match text {
        "en" => Ok(Language::English),
        "fr" => Ok(Language::French),
        _ => Err("expected en or fr".to_owned()),
    }
}

fn currency(text: &str) -> Parsed<String> {
    let is_code = text.len() == 3 && text.bytes().all(|byte| byte.is_ascii_alphabetic());
    is_code.then(|| text.to_uppercase()).ok_or_else(|| "expected a three-letter code, such as EUR".to_owned())
}

fn rate(text: &str) -> Parsed<Rate> {
    let parts = text.split_once('=').and_then(|(pair, rate)| {
        let (from, to) = pair.split_once(':')?;
        let rate: f64 = rate.trim().parse().ok()?;
        let (from, to) = (currency(from).ok()?, currency(to).ok()?);
        (rate.is_finite() && rate > 0.0).then_some(Rate { from, to, rate })
    });
    parts.ok_or_else(|| "expected a rate such as USD:EUR=0.92 (1 USD = 0.92 EUR)".to_owned())
}

fn term(text: &str) -> Parsed<(String, Term)> {
    let found = text.split_once('=').and_then(|(name, bounds)| {
        let (low, high) = bounds.split_once("..").unwrap_or((bounds, bounds));
        let (low, high): (f64, f64) = (low.trim().parse().ok()?, high.trim().parse().ok()?);
        let is_range = low.is_finite() && high.is_finite() && 0.0 <= low && low <= high;
        is_range.then(|| (name.trim().to_owned(), Term::custom(low, high)))
    });
    found.ok_or_else(|| "expected a term such as day-rate=500..700 or day-rate=600".to_owned())
}

fn parse_row_filter(text: &str) -> Parsed<RowFilter> {
    let (rule, key) = text.split_once('=').ok_or("expected a filter such as provider=aws")?;
    if !RowFilter::RULES.contains(&rule) {
        return Err(format!("the filter must be one of {}", RowFilter::RULES.join(", ")));
    }
    Ok(RowFilter { rule: rule.to_owned(), key: key.to_owned() })
}

pub(crate) async fn run(args: &Dependence, screen: &Screen) -> Result<()> {
    let language = args.language.unwrap_or_else(system_language);
    match execute(args.clone(), language, screen).await {
        // The caller would put an English "error:" in front.
        Err(failure) if language == Language::French && !failure.text.is_empty() => {
            screen.note(&format!("erreur : {}", failure.text));
            Err(Failure::new(failure.exit, ""))
        }
        result => result,
    }
}

async fn execute(arguments: Dependence, language: Language, screen: &Screen) -> Result<()> {
    let Dependence { command, files, page: page_at, terraform, unclassified, options: asked, .. } = arguments;
    let wrote = |path: &Path| {
        screen.note(&format!("{} {}", language.choose("wrote", "fichier créé :"), path.display()))
    };
    match command {
        None => {
            page_at
                .as_deref()
                .map(page::check_destination)
                .transpose()
                .map_err(|problem| failure(&problem, language))?;
            let report = run_blocking(screen, language, move || {
                let counts_doubtful_rows = asked.count_doubtful_rows;
                let question = asked.question(files)?;
                let report = report(&question)?;
                report.check_doubts(counts_doubtful_rows)?;
                terraform.map(|at| translate(&question.files, &at)).transpose()?;
                Ok(report)
            });
            let report = report.await?;
            if let Some(at) = unclassified {
                create(&at, &classification::template(&report, language))
                    .map_err(|problem| failure(&problem, language))?;
                wrote(&at);
            }
            if let Some(at) = page_at {
                let text = page::render(&report, language);
                std::fs::write(&at, text).map_err(|error| failure(&unwritable(&at, &error), language))?;
                wrote(&at);
            }
            if screen.shows_tables() {
                return screen.print(&terminal::render(&report, language));
            }
            report.warnings.iter().for_each(|warning| screen.note(&warning.line(language)));
            output::value(screen, &report)
        }
        Some(Command::Verify { report, files }) => {
            let verdict = run_blocking(screen, language, move || {
                verify(&page::read(&report.display().to_string(), &text(&report)?)?, files)
            });
            print_verdict(&verdict.await?, language, screen)
        }
        Some(Command::Rows { places, files, asked }) => {
            let print = move || rows(&asked.question(files)?, &places, &mut std::io::stdout().lock());
            run_blocking(screen, language, print).await.map(drop)
        }
        Some(Command::Facts) => screen.print(BUILT_IN),
    }
}

/// Runs blocking disk I/O in the background, so that Ctrl-C takes effect immediately.
async fn run_blocking<T: Send + 'static>(
    screen: &Screen,
    language: Language,
    work: impl FnOnce() -> rempart_dependence_report::Result<T> + Send + 'static,
) -> Result<T> {
    let _reading = screen.progress(language.choose("reading", "lecture"));
    let result =
        tokio::task::spawn_blocking(work).await.map_err(|error| Failure::failed(error.to_string()))?;
    result.map_err(|problem| failure(&problem, language))
}

/// Writes a Terraform configuration into a directory, without replacing any file.
fn translate(files: &[PathBuf], at: &Path) -> rempart_dependence_report::Result<()> {
    let hcl = configuration(files)?;
    if hcl.is_empty() {
        return Err(Problem::new(
            (
                "none of the files is a Terraform state with instances, volumes or networks",
                "Specify one: terraform state pull > prod.tfstate",
            ),
            (
                "aucun des fichiers n'est un état Terraform avec des instances, des volumes ou des réseaux",
                "Indiquez-en un : terraform state pull > prod.tfstate",
            ),
        ));
    }
    std::fs::create_dir_all(at).map_err(|error| unwritable(at, &error))?;
    hcl.into_iter().try_for_each(|(name, text)| create(&at.join(name), &text))
}

/// Writes a file that must not exist, because the user may have edited an earlier one.
fn create(path: &Path, text: &str) -> rempart_dependence_report::Result<()> {
    let written = File::create_new(path).and_then(|mut file| file.write_all(text.as_bytes()));
    written.map_err(|error| unwritable(path, &error))
}

fn unwritable(path: &Path, error: &std::io::Error) -> Problem {
    let cause = match error.kind() {
        ErrorKind::AlreadyExists => "le fichier existe déjà".to_owned(),
        ErrorKind::NotFound => "dossier introuvable".to_owned(),
        ErrorKind::PermissionDenied => "accès refusé".to_owned(),
        ErrorKind::IsADirectory => "c'est un dossier".to_owned(),
        ErrorKind::StorageFull => "le disque est plein".to_owned(),
        _ => error.to_string(),
    };
    Problem::new(
        (format!("cannot write {}: {error}", path.display()), "Choose another path"),
        (format!("impossible d'écrire {} : {cause}", path.display()), "Choisissez un autre chemin"),
    )
}

pub(crate) fn system_language() -> Language {
    let locale = ["LC_ALL", "LC_MESSAGES", "LANG"].into_iter().filter_map(|name| std::env::var(name).ok());
    Language::of_locale(&locale.into_iter().find(|value| !value.is_empty()).unwrap_or_default())
}

fn print_verdict(verdict: &Verdict, language: Language, screen: &Screen) -> Result<()> {
    const MAX_DIFFERENCES: usize = 20;
    if !screen.shows_tables() {
        output::value(screen, verdict)?;
    } else if verdict.same {
        let facts = match verdict.built_in_facts {
            true => language.choose("the built-in ones", "ceux intégrés à ce programme"),
            false => language.choose("not the built-in ones", "différents de ceux intégrés à ce programme"),
        };
        screen.print(&language.pick(
            format!("The files give the same report. Its facts and terms are {facts}."),
            format!("Les fichiers donnent le même rapport. Ses faits et ses termes sont {facts}."),
        ))?;
        if verdict.earlier_method {
            screen.note(language.choose(
                "The report uses the rules of an earlier release. A new report may have other, more accurate figures.",
                "Le rapport suit les règles d'une version antérieure. Un nouveau rapport peut donner des chiffres plus justes.",
            ));
        }
    } else {
        let line = |Difference { at, report, files }: &Difference| {
            language.pick(
                format!("{at}: the report has {report}, the files give {files}\n"),
                format!("{at} : le rapport indique {report}, les fichiers donnent {files}\n"),
            )
        };
        let lines: String = verdict.differences.iter().take(MAX_DIFFERENCES).map(line).collect();
        screen.print(&lines.lines().map(|line| sanitise(line) + "\n").collect::<String>())?;
    }
    if verdict.same {
        return Ok(());
    }
    let count = verdict.differences.len();
    let text = language.pick(
        format!("the report and the files differ in {count} places"),
        format!("le rapport et les fichiers diffèrent en {count} endroits"),
    );
    Err(Failure::new(Exit::Failed, text).next(language.choose(
        "Check that these are exactly the files listed in the report",
        "Vérifiez qu'il s'agit exactement des fichiers cités dans le rapport",
    )))
}

fn text(path: &Path) -> rempart_dependence_report::Result<String> {
    std::fs::read_to_string(path).map_err(|error| Problem::file(path, &error))
}

impl ReportOptions {
    fn question(self, files: Vec<PathBuf>) -> rempart_dependence_report::Result<ReportRequest> {
        let name = |path: &Path| path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let mut facts = Facts::built_in()?;
        for path in &self.facts {
            facts.correct(&name(path), &text(path)?)?;
        }
        for path in &self.suppliers {
            facts
                .classify(&name(path), &std::fs::read(path).map_err(|error| Problem::file(path, &error))?)?;
        }
        facts.replace_terms(self.terms.into_iter().collect())?;
        let reading = ReadOptions {
            currency: self.currency,
            mark: self.decimal_mark,
            tag: self.by_tag,
            columns: self.columns,
            date_order: self.date_order,
            months: self.months,
            sheets: self.sheets,
            allow_overlap: self.allow_overlap,
            organisation: self.organisation,
            method: Method::default(),
        };
        Ok(ReportRequest { files, read_options: reading, cost: self.cost, rates: self.rates, facts })
    }
}

pub(crate) fn failure(problem: &Problem, language: Language) -> Failure {
    match problem.in_language(language) {
        ("", _) => Failure::failed(""),
        (cause, next) => Failure::usage(sanitise(cause)).next(sanitise(next)),
    }
}
