//! `sovereignty`: reports this installation's evidence for the objectives of the EU's framework, and the gaps.
//!
//! Invariants: every answer cites its source; unknowns are reported as such; questions that need human attestation are left open.
//! There is no score.

mod access;
mod answers;
mod clear_text;
mod components;
mod evidence;
mod objectives;
mod page;
mod root_key;
mod terminal;

use std::path::PathBuf;

use rempart_api::Timestamp;
use rempart_dependence_report::Language;
use rempart_dependence_report::facts::Text;
use serde::Serialize;

use crate::commands::dependence::{language, system_language};
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::output;
use crate::plumbing::quantity::now_ms;
use crate::plumbing::screen::Format;
use crate::plumbing::session::Session;
use components::SoftwareComponent;
use evidence::Evidence;

/// `sovereignty`
#[derive(Debug, Clone, clap::Args)]
#[command(after_help = "Examples: rempart --context operator sovereignty
          rempart --context operator sovereignty --page report.html
          rempart --context operator sovereignty -o json

Queries the controllers as an operator, and reads Rempart's software bill of materials from the locally installed Debian packages.")]
pub(crate) struct Sovereignty {
    /// Also write a printable HTML report to fill in, in French and English
    #[arg(long, value_name = "FILE.html")]
    page: Option<PathBuf>,
    /// Software bill of materials (CycloneDX JSON) to use instead of those in the Debian packages
    #[arg(long, value_name = "FILE")]
    parts: Vec<PathBuf>,
    /// Language of the report: en or fr; defaults to the system's
    #[arg(long, value_name = "LANGUAGE", value_parser = language)]
    language: Option<Language>,
}

/// The sovereignty report.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Report {
    /// Version of the report format, incremented when readers of reports have to change.
    format: u32,
    /// The version of the program that produced it.
    program: &'static str,
    made: Timestamp,
    region: String,
    framework: &'static str,
    objectives: Vec<Objective>,
    /// Rempart's software components.
    parts: Vec<SoftwareComponent>,
}

/// One of the framework's objectives.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Objective {
    /// The framework's identifier, such as `SOV-1`.
    id: String,
    name: Text,
    /// Questions put to the installation, with its answers.
    answers: Vec<Answer>,
    /// Questions that need human attestation.
    people: Vec<Text>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Answer {
    question: Text,
    /// Whether the answer is known. If not, the text explains how to find out.
    known: bool,
    answer: Text,
    /// Source of the answer: a command, a setting or a documentation page.
    source: String,
}

/// The framework that the questions follow.
const FRAMEWORK: &str = "EU Cloud Sovereignty Framework 1.2.1, October 2025";

pub(crate) async fn run(session: &Session<'_>, args: &Sovereignty) -> Result<()> {
    let parts = components::read(&args.parts)?;
    let evidence = Evidence::gather(session, parts).await?;
    let report = Report {
        format: 1,
        program: env!("CARGO_PKG_VERSION"),
        made: Timestamp::from_unix_ms(now_ms()),
        region: evidence.status.region.clone(),
        framework: FRAMEWORK,
        objectives: objectives::all(&evidence)?,
        parts: evidence.components,
    };
    let language = args.language.unwrap_or_else(system_language);
    if let Some(at) = &args.page {
        rempart_dependence_report::page::check_destination(at)
            .map_err(|problem| crate::commands::dependence::failure(&problem, language))?;
        std::fs::write(at, page::render(&report, language))
            .map_err(|error| Failure::file("write", at, &error))?;
        session.screen.note(&format!("wrote {}", at.display()));
    }
    match session.screen.format {
        Format::Table => session.screen.print(&terminal::render(session.screen, &report, language)),
        _ => output::value(session.screen, &report),
    }
}

impl Report {
    /// Returns the numbers of answered questions, unanswered questions and questions that need human attestation.
    fn counts(&self) -> (usize, usize, usize) {
        let answers = || self.objectives.iter().flat_map(|objective| &objective.answers);
        let known = answers().filter(|answer| answer.known).count();
        let people = self.objectives.iter().map(|objective| objective.people.len()).sum();
        (known, answers().count() - known, people)
    }

    /// Summarises the counts.
    fn summary(&self, language: Language) -> String {
        let (known, unknown, people) = self.counts();
        match language {
            Language::English => format!(
                "The installation answers {known} questions and cannot answer {unknown}; {people} require human attestation. \
                 This is neither a score nor a certificate."
            ),
            Language::French => format!(
                "L'installation répond à {known} questions et ne peut pas répondre à {unknown} ; {people} nécessitent une \
                 attestation humaine. Ce rapport n'est ni une note ni un certificat."
            ),
        }
    }
}
