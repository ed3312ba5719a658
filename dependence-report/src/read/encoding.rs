//! Normalises text as spreadsheets save it: strips one or more byte order marks, and converts other encodings to UTF-8.

use std::io::{Read, Result};

const BOM: &[u8] = "\u{feff}".as_bytes();

/// Strips leading byte order marks.
pub(crate) fn unmarked(mut text: &[u8]) -> &[u8] {
    while let Some(rest) = text.strip_prefix(BOM) {
        text = rest;
    }
    text
}

/// Returns a reader that converts UTF-16 with a byte order mark to UTF-8, and leaves any other bytes as they are.
pub(crate) fn utf8_reader(reader: impl Read) -> impl Read {
    encoding_rs_io::DecodeReaderBytesBuilder::new().utf8_passthru(true).strip_bom(true).build(reader)
}

/// Converts a short text to UTF-8, without byte order marks.
pub(crate) fn decoded(bytes: &[u8]) -> Result<Vec<u8>> {
    let mut text = Vec::new();
    utf8_reader(bytes).read_to_end(&mut text)?;
    Ok(unmarked(&text).to_vec())
}

/// Decodes a cell as UTF-8 or, failing that, as ISO 8859-15 or Windows-1252.
///
/// Files do not declare which of the two they use. Where the two differ, ISO 8859-15 has the euro sign and seven letters, and
/// Windows-1252 has symbols such as ½, so the neighbouring letters decide.
pub(super) fn western(cell: &[u8]) -> String {
    if let Ok(text) = std::str::from_utf8(cell) {
        return text.to_owned();
    }
    let is_letter = |at: usize| cell.get(at).is_some_and(|byte| byte.is_ascii_alphabetic() || *byte >= 0xc0);
    let decode = |(at, byte): (usize, &u8)| {
        let follows_letter = at.checked_sub(1).is_some_and(is_letter);
        match (*byte, follows_letter || is_letter(at + 1)) {
            (0xa4, _) => '€',
            (0xa6, true) => 'Š',
            (0xa8, true) => 'š',
            // Inside a word, this byte is an acute accent that was typed for an apostrophe.
            (0xb4, true) if !follows_letter => 'Ž',
            (0xb8, true) => 'ž',
            (0xbc, true) => 'Œ',
            (0xbd, true) => 'œ',
            (0xbe, true) => 'Ÿ',
            (byte, _) => crate::ledger::windows_1252(byte),
        }
    };
    cell.iter().enumerate().map(decode).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn utf_16_is_decoded_in_either_byte_order_and_any_chunking() {
        let text = "Fournisseur;Montant\nSociété 𝄞;12,50 €\n".repeat(5000);
        for big in [false, true] {
            let units = std::iter::once(0xfeff).chain(text.encode_utf16());
            let bytes: Vec<u8> = units
                .flat_map(|unit: u16| if big { unit.to_be_bytes() } else { unit.to_le_bytes() })
                .collect();
            // An odd length first, so that characters are split.
            let mut read = String::new();
            utf8_reader(bytes[..777].chain(&bytes[777..])).read_to_string(&mut read).unwrap();
            assert_eq!(unmarked(read.as_bytes()), text.as_bytes());
        }
    }
}
