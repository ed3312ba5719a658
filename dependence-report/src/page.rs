//! Renders a report as one HTML page, for decision-makers and auditors.
//!
//! The page embeds the report as JSON, so that `verify` can read it.

mod answers;
mod evidence;
pub mod html;
mod overview;

use std::io::Read as _;
use std::path::Path;

use crate::{Language, Problem, Report, Result};
use html::{END, START};

/// Renders the page, which opens in `language`.
pub fn render(report: &Report, language: Language) -> String {
    let json = serde_json::to_string(report).unwrap_or_default();
    html::document(title, language, &json, |page, own| {
        overview::add(page, report, own);
        answers::add(page, report, own);
        evidence::add(page, report, own);
    })
}

/// Refuses a path for a page if it holds a file other than an earlier page, such as a bill.
pub fn check_destination(path: &Path) -> Result<()> {
    const DOCTYPE: &[u8] = b"<!DOCTYPE html>";
    if !std::fs::metadata(path).is_ok_and(|file| file.is_file() && file.len() > 0) {
        return Ok(());
    }
    let mut start = [0; DOCTYPE.len()];
    let is_html = std::fs::File::open(path).and_then(|mut file| file.read_exact(&mut start)).is_ok()
        && start == DOCTYPE;
    if is_html && std::fs::read_to_string(path).is_ok_and(|page| page.contains(START)) {
        return Ok(());
    }
    let path = path.display();
    Err(Problem::new(
        (
            format!("{path} exists and is not a report, so --page does not replace it"),
            "Specify a new file, such as --page report.html",
        ),
        (
            format!("{path} existe et n'est pas un rapport : --page ne le remplace pas"),
            "Indiquez un nouveau fichier, par exemple --page rapport.html",
        ),
    ))
}

fn title(language: Language) -> &'static str {
    language.choose("Dependence on foreign clouds", "Dépendance aux clouds étrangers")
}

/// Parses the report embedded in a page, or the JSON that `-o json` wrote.
pub fn read(name: &str, text: &str) -> Result<Report> {
    let json = match text.split_once(START) {
        Some((_, rest)) => rest.split(END).next().unwrap_or_default(),
        None => text.trim_start_matches('\u{feff}'),
    };
    serde_json::from_str(json).map_err(|error| {
        Problem::new(
            (format!("{name} is not a report: {error}"), "Specify the file written by `rempart dependence --page` or `-o json`, \
                followed by its input files"),
            (format!("{name} n'est pas un rapport ({error})"), "Indiquez le fichier produit par `rempart dependence --page` ou `-o json`, puis les fichiers analysés"),
        )
    })
}
