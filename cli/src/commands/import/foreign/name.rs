//! Derives the names of instances from those of guests, which may be any text.

use std::collections::BTreeSet;
use std::path::Path;

use rempart_foreign_vm::Guest;
use unicode_normalization::UnicodeNormalization as _;
use unicode_normalization::char::is_combining_mark;

/// Leaves room for suffixes such as `-data-10` in the API's 128 characters.
const MAX_CHARACTERS: usize = 112;

/// Returns a distinct name for each guest. One whose name has no Latin letter or digit is named after the file.
pub(super) fn instance_names(guests: &[Guest], file: &Path) -> Vec<String> {
    let file_name = file.file_name().unwrap_or_default().to_string_lossy();
    let stem = file_name.split('.').next().unwrap_or_default();
    let mut taken = BTreeSet::new();
    let name = |guest: &Guest| {
        let base = [slug(&guest.name), slug(stem)]
            .into_iter()
            .find(|name| !name.is_empty())
            .unwrap_or("imported".to_owned());
        let mut candidates =
            std::iter::once(base.clone()).chain((2..).map(|number| format!("{base}-{number}")));
        candidates.find(|name| taken.insert(name.clone())).unwrap_or_default()
    };
    guests.iter().map(name).collect()
}

fn slug(text: &str) -> String {
    let plain = text.nfkd().filter(|one| !is_combining_mark(*one)).collect::<String>().to_lowercase();
    let plain =
        [("œ", "oe"), ("æ", "ae"), ("ß", "ss")].iter().fold(plain, |text, (from, to)| text.replace(from, to));
    let words: Vec<&str> =
        plain.split(|one: char| !one.is_ascii_alphanumeric()).filter(|word| !word.is_empty()).collect();
    words.join("-").chars().take(MAX_CHARACTERS).collect::<String>().trim_end_matches('-').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_text_gives_a_valid_and_distinct_name() {
        let long = format!("{} b", "a".repeat(111));
        let guests = ["Web & Mail_1", "web-mail-1", "Cœur (été)", "測試", "", &long]
            .map(|name| Guest { name: name.into(), ..Guest::default() });
        let names = instance_names(&guests, Path::new("/tmp/My App.vma.zst"));
        assert_eq!(names, ["web-mail-1", "web-mail-1-2", "coeur-ete", "my-app", "my-app-2", &long[..111]]);
        assert_eq!(instance_names(&guests[3..4], Path::new("-")), ["imported"]);
    }
}
