//! The user's own classification of suppliers: a CSV file with the headings Supplier, Country, Owner and Source.

use crate::facts::{Fact, Facts, Name, Provider};
use crate::ledger::text;
use crate::problem::{Problem, Result};
use crate::read::columns::{is_among, letters};
use crate::read::{delimited, encoding, splitter};
use crate::{Language, Report, country};

/// The headings of each column, the English and the French one first.
const HEADINGS: [&str; 4] = ["supplier fournisseur tiers", "country pays", "owner proprietaire", "source"];

/// The start of the id of a provider that the user has classified.
pub(crate) const OWN_PREFIX: &str = "own-";

/// Returns a file to fill in, with the unclassified suppliers of a report, the largest first.
pub fn template(report: &Report, language: Language) -> String {
    // The byte order mark makes spreadsheets read UTF-8.
    let mut file = format!(
        "\u{feff}{}\n",
        language.choose("Supplier;Country;Owner;Source", "Fournisseur;Pays;Propriétaire;Source")
    );
    let mut seen = std::collections::BTreeSet::new();
    for line in report.pictures.iter().flat_map(|breakdown| &breakdown.unclassified_names.lines) {
        // Without its leading signs, a name cannot be a spreadsheet formula. Matching ignores them.
        let name =
            crate::terminal::harmless(line.key.trim_start_matches(|letter: char| !letter.is_alphanumeric()));
        if !name.is_empty() && seen.insert(letters(&name)) {
            file += &format!("\"{}\";;;\n", name.replace('"', "\"\""));
        }
    }
    file
}

impl Facts {
    /// Adds the suppliers of a classification file. Rows without a country stay unclassified.
    pub fn classify(&mut self, name: &str, bytes: &[u8]) -> Result<()> {
        let decoded = encoding::decoded(bytes).map_err(|error| Problem::damaged(name, &error))?;
        let table = delimited::SEPARATORS.iter().find_map(|separator| {
            let rows = splitter::rows(&decoded, name, *separator).ok()?;
            let column = |row: &csv::ByteRecord, known: &str| {
                row.iter().position(|cell| is_among(&letters(&text(cell)), known))
            };
            let mut headers = rows.iter().map(|row| HEADINGS.map(|known| column(row, known))).enumerate();
            let (at, columns) = headers.find(|(_, columns)| columns[0].is_some() && columns[1].is_some())?;
            Some((rows[at + 1..].to_vec(), columns))
        });
        let (rows, columns) = table.ok_or_else(|| {
            Problem::new(
                (
                    format!("{name} lacks the columns Supplier and Country"),
                    "Save it as CSV; --unclassified FILE.csv writes a file to fill in",
                ),
                (
                    format!("{name} n'a pas de colonnes Fournisseur et Pays"),
                    "Enregistrez-le en CSV ; --unclassified FICHIER.csv crée un fichier à compléter",
                ),
            )
        })?;
        for row in rows {
            let [supplier, jurisdiction, owner, source] =
                columns.map(|column| column.and_then(|at| row.get(at)).map(text).unwrap_or_default());
            if letters(&supplier).is_empty() || jurisdiction.is_empty() {
                continue;
            }
            let line = row.position().map_or(0, csv::Position::line);
            let country = country::code(&jurisdiction).ok_or_else(|| {
                Problem::new(
                    (
                        format!("{name} has the unknown country {jurisdiction:?} on line {line}"),
                        "Use its ISO 3166 code, such as FR or US",
                    ),
                    (
                        format!("{name} contient le pays inconnu {jurisdiction:?} à la ligne {line}"),
                        "Indiquez son code ISO 3166, par exemple FR ou US",
                    ),
                )
            })?;
            let source = if source.is_empty() {
                format!("{name}:{line}")
            } else {
                format!("{source} ({name}:{line})")
            };
            let name = (!owner.is_empty()).then_some(Name::Same(owner));
            let owner = Fact {
                name,
                country: Some(country),
                source,
                date: crate::period::today(),
                second_hand: false,
            };
            self.providers.push(Provider {
                id: format!("{OWN_PREFIX}{}", letters(&supplier)),
                name: supplier,
                owner: Some(owner),
                ..Provider::default()
            });
        }
        self.cite(name, bytes);
        Ok(())
    }
}
