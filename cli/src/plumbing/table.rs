//! Rows of text under headings: no borders, two spaces between columns, nothing cut off.

use console::{Alignment, measure_text_width, pad_str};

use crate::plumbing::screen::{Screen, Tone};
use crate::plumbing::untrusted::sanitise;

/// One field of a row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Cell {
    pub(crate) text: String,
    pub(crate) tone: Tone,
}

impl From<String> for Cell {
    /// Shows an empty value as a dash, so that every row has as many fields as there are headings.
    fn from(text: String) -> Cell {
        let text = if text.trim().is_empty() { "-".to_owned() } else { sanitise(&text) };
        Cell { text, tone: Tone::Plain }
    }
}

impl From<&str> for Cell {
    fn from(text: &str) -> Cell {
        Cell::from(text.to_owned())
    }
}

/// Renders a table. Without rows, only the headings are printed.
pub(crate) fn render(screen: &Screen, headings: &[&'static str], rows: &[Vec<Cell>]) -> String {
    Table::new(screen, headings.to_vec()).add(rows)
}

/// A table that is printed incrementally. Columns widen but never shrink.
pub(crate) struct Table<'a> {
    screen: &'a Screen,
    /// The headings; empty once they have been printed.
    headings: Vec<&'static str>,
    widths: Vec<usize>,
}

impl<'a> Table<'a> {
    pub(crate) fn new(screen: &'a Screen, headings: Vec<&'static str>) -> Table<'a> {
        let widths = headings.iter().map(|heading| heading.chars().count()).collect();
        Table { screen, headings, widths }
    }

    /// Sets a minimum column width, so that later rows line up with earlier ones.
    pub(crate) fn at_least(mut self, width: usize) -> Table<'a> {
        self.widths.iter_mut().for_each(|own| *own = (*own).max(width));
        self
    }

    /// Renders `rows`, preceded by the headings on the first call.
    pub(crate) fn add(&mut self, rows: &[Vec<Cell>]) -> String {
        for row in rows {
            for (width, cell) in self.widths.iter_mut().zip(row) {
                *width = (*width).max(measure_text_width(&cell.text));
            }
        }
        let mut text = String::new();
        if !self.headings.is_empty() {
            let headings = std::mem::take(&mut self.headings);
            text += &self.line(headings.into_iter().map(str::to_owned));
        }
        for row in rows {
            text += &self.line(row.iter().map(|cell| self.screen.tint(cell.tone, &cell.text)));
        }
        text
    }

    fn line(&self, cells: impl Iterator<Item = String>) -> String {
        let pad =
            |(cell, width): (String, &usize)| pad_str(&cell, *width, Alignment::Left, None).into_owned();
        let padded: Vec<String> = cells.zip(&self.widths).map(pad).collect();
        format!("{}\n", padded.join("  ").trim_end())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_fit_their_widest_cell() {
        let rows =
            vec![vec!["web-1".into(), "".into(), "é".into()], vec!["b".into(), "on".into(), "x".into()]];
        let text = render(&Screen::new(), &["NAME", "POWER", "X"], &rows);
        assert_eq!(text, "NAME   POWER  X\nweb-1  -      é\nb      on     x\n");
        assert_eq!(render(&Screen::new(), &["NAME"], &[]), "NAME\n");
        let wide = render(&Screen::new(), &["NAME", "X"], &[vec!["東京都".into(), "x".into()]]);
        assert_eq!(wide, "NAME    X\n東京都  x\n");
    }
}
