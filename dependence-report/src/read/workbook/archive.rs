//! The XML files inside xlsx and ods workbooks.

use std::io::{Cursor, read_to_string};

use zip::ZipArchive;

/// Returns the text of a file in a ZIP archive.
pub(super) fn member(file: &[u8], name: &str) -> Option<String> {
    let mut zip = ZipArchive::new(Cursor::new(file)).ok()?;
    let name = zip.file_names().flatten().find(|own| own.eq_ignore_ascii_case(name))?.into_owned();
    read_to_string(zip.by_name(&name).ok()?).ok()
}

/// An XML start tag. Names are without their namespace prefix.
pub(super) struct Tag<'a> {
    pub(super) name: &'a str,
    attributes: &'a str,
    /// The length of the text between this tag and the next.
    pub(super) text_length: usize,
}

impl<'a> Tag<'a> {
    pub(super) fn get(&self, name: &str) -> Option<&'a str> {
        let mut rest = self.attributes;
        loop {
            let (own, after) = rest.split_once('=')?;
            let after = after.trim_start();
            let quote = after.chars().next().filter(|quote| "\"'".contains(*quote))?;
            let (value, after) = after[1..].split_once(quote)?;
            if local(own.trim()) == name {
                return Some(value);
            }
            rest = after;
        }
    }

    pub(super) fn number<T: std::str::FromStr>(&self, name: &str) -> Option<T> {
        self.get(name)?.parse().ok()
    }
}

fn local(name: &str) -> &str {
    name.rsplit(':').next().unwrap_or(name)
}

pub(super) fn tags(xml: &str) -> impl Iterator<Item = Tag<'_>> {
    xml.split('<').filter_map(|tag| {
        let (name, attributes) = tag.split_at(tag.find([' ', '\t', '\r', '\n', '/', '>'])?);
        let text_length = attributes.split_once('>').map_or(0, |(_, text)| text.trim().len());
        Some(Tag { name: local(name), text_length, attributes: attributes.split("/>").next()? })
    })
}
