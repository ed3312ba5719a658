//! The parts of a sheet's appearance that change the meaning of its cells: hidden rows, merged cells and currency formats.
//!
//! calamine reports values only, so these are taken from the XML of xlsx and ods files, which calamine has already accepted.

use std::collections::{BTreeSet, HashMap};

use super::archive::{Tag, member, tags};
use crate::read::suppliers;

/// The appearance of one sheet. Rows are numbered from 1, columns from 0.
#[derive(Debug, Default)]
pub(super) struct Appearance {
    pub(super) hidden: BTreeSet<u64>,
    /// The last row of each merged range, by its first cell.
    pub(super) merged: HashMap<(u64, usize), u64>,
    /// The currency that a cell's format shows: a code, or `$`.
    pub(super) currencies: HashMap<(u64, usize), &'static str>,
}

impl Appearance {
    /// Reads the sheet at `position` among all sheets. Binary workbooks yield nothing.
    pub(super) fn read(file: &[u8], position: usize) -> Appearance {
        let ods = || member(file, "content.xml").map(|content| of_ods(&content, position));
        of_xlsx(file, position).or_else(ods).unwrap_or_default()
    }
}

fn of_xlsx(file: &[u8], position: usize) -> Option<Appearance> {
    let package = member(file, "_rels/.rels")?;
    let is_workbook = |tag: &Tag<'_>| tag.get("Type").is_some_and(|kind| kind.ends_with("/officeDocument"));
    let path = tags(&package).find(is_workbook)?.get("Target")?.trim_start_matches('/');
    // Most programs write `xl/workbook.xml`.
    let (folder, name) = path.split_at(path.rfind('/').map_or(0, |slash| slash + 1));
    let (workbook, links) = (member(file, path)?, member(file, &format!("{folder}_rels/{name}.rels"))?);
    let id = tags(&workbook).filter(|tag| tag.name == "sheet").nth(position)?.get("id")?;
    let target = tags(&links).find(|tag| tag.get("Id") == Some(id))?.get("Target")?;
    let sheet =
        member(file, &target.strip_prefix('/').map_or_else(|| format!("{folder}{target}"), str::to_owned))?;
    let styles = member(file, &format!("{folder}styles.xml")).unwrap_or_default();
    let mut formats = HashMap::new();
    for tag in tags(&styles).take_while(|tag| tag.name != "cellXfs").filter(|tag| tag.name == "numFmt") {
        formats.insert(tag.get("numFmtId"), tag.get("formatCode").and_then(currency));
    }
    let cell_styles = tags(&styles).skip_while(|tag| tag.name != "cellXfs").filter(|tag| tag.name == "xf");
    let styles: Vec<_> =
        cell_styles.map(|tag| formats.get(&tag.get("numFmtId")).copied().flatten()).collect();
    let mut found = Appearance::default();
    for tag in tags(&sheet) {
        match tag.name {
            "row" if matches!(tag.get("hidden"), Some("1" | "true")) => {
                found.hidden.extend(tag.number::<u64>("r"))
            }
            "c" => {
                let shown = tag.number::<usize>("s").and_then(|style| *styles.get(style)?);
                found.currencies.extend(shown.and_then(|shown| Some((address(tag.get("r")?)?, shown))));
            }
            "mergeCell" => {
                let range = tag.get("ref").and_then(|range| range.split_once(':'));
                found
                    .merged
                    .extend(range.and_then(|(first, last)| Some((address(first)?, address(last)?.0))));
            }
            _ => {}
        }
    }
    Some(found)
}

fn of_ods(content: &str, position: usize) -> Appearance {
    /// Empty rows and cells repeat to the edge of the sheet; no list has that many identical ones.
    const MAX_REPEATED: u16 = 64;
    let (mut found, mut tables, mut rows, mut column) = (Appearance::default(), 0, 1..1_u64, 0_usize);
    for tag in tags(content) {
        tables += usize::from(tag.name == "table");
        match tag.name {
            _ if tables != position + 1 => {}
            "table-row" => {
                (rows, column) =
                    (rows.end..rows.end.saturating_add(tag.number("number-rows-repeated").unwrap_or(1)), 0);
                if matches!(tag.get("visibility"), Some("filter" | "collapse")) {
                    found.hidden.extend(rows.clone().take(MAX_REPEATED.into()));
                }
            }
            "table-cell" | "covered-table-cell" => {
                let end = column.saturating_add(tag.number("number-columns-repeated").unwrap_or(1));
                if let Some(spanned @ 2..) = tag.number::<u64>("number-rows-spanned") {
                    found.merged.insert((rows.start, column), rows.start.saturating_add(spanned - 1));
                }
                if let Some(shown) = tag.get("currency").and_then(currency) {
                    for row in rows.clone().take(MAX_REPEATED.into()) {
                        found
                            .currencies
                            .extend((column..end).take(MAX_REPEATED.into()).map(|at| ((row, at), shown)));
                    }
                }
                column = end;
            }
            _ => {}
        }
    }
    found
}

/// Returns the currency of a number format. In `[$€-40C]`, the first `$` is syntax.
fn currency(format: &str) -> Option<&'static str> {
    let format = format.replace("[$", "[").replace("&#8364;", "€").replace("&#163;", "£");
    suppliers::currency(&format).or_else(|| format.contains('$').then_some("$"))
}

/// Parses a reference such as `AB12`.
fn address(reference: &str) -> Option<(u64, usize)> {
    let (letters, row) = reference.split_at(reference.find(|letter: char| !letter.is_ascii_uppercase())?);
    let column =
        letters.bytes().take(3).fold(0, |column, letter| column * 26 + usize::from(letter - b'A') + 1);
    Some((row.parse().ok()?, column.checked_sub(1)?))
}

#[test]
fn hidden_rows_are_found_wherever_the_package_keeps_its_workbook() {
    use std::io::{Cursor, Write as _};

    for folder in ["xl/", "book/", ""] {
        let mut zip = zip::ZipWriter::new(Cursor::new(Vec::new()));
        for (name, content) in [
            (
                "_rels/.rels".to_owned(),
                &*format!(r#"<Relationship Type="a/officeDocument" Target="/{folder}main.xml"/>"#),
            ),
            (format!("{folder}main.xml"), r#"<sheet r:id="a"/>"#),
            (format!("{folder}_rels/main.xml.rels"), r#"<Relationship Id="a" Target="a.xml"/>"#),
            (format!("{folder}a.xml"), r#"<row r="2" hidden="1"/>"#),
        ] {
            zip.start_file(name, zip::write::SimpleFileOptions::default()).unwrap();
            zip.write_all(content.as_bytes()).unwrap();
        }
        assert_eq!(Appearance::read(&zip.finish().unwrap().into_inner(), 0).hidden, [2].into(), "{folder}");
    }
}
