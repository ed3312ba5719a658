//! Selects a model's file in a repository or a folder, which usually has one file, or one set of parts, for each quantisation.

use std::collections::BTreeMap;

/// The usual compromise between size and quality.
const DEFAULT_QUANTISATION: &str = "Q4_K_M";
const MAX_LISTED: usize = 12;

/// The reason why no file was selected. Its text follows the name of the repository or folder.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SelectionError {
    /// There is no model in GGUF format.
    #[error(
        "has no GGUF file. Use the model's GGUF release, or convert it with llama.cpp's convert_hf_to_gguf.py"
    )]
    NoModel,
    /// The model consists of several files.
    #[error(
        "has this model only in several parts. Join them with llama-gguf-split --merge, and upload the result"
    )]
    Split,
    /// A part of a split model is absent.
    #[error("lacks part {number} of the {count} parts of this model. All parts must be in one folder")]
    MissingPart {
        /// The first absent part, counted from 1.
        number: usize,
        /// The number of parts that the model consists of.
        count: usize,
    },
    /// No file matches, or several do.
    #[error("has these models; choose exactly one with --file: {choices}")]
    Ambiguous {
        /// Some of the files.
        choices: String,
    },
}

/// Returns the one of `paths` that has the `wanted` path or quantisation.
///
/// # Errors
/// No single file holds the wanted model.
pub fn select_file<'a>(
    paths: impl IntoIterator<Item = &'a str>,
    wanted: Option<&str>,
) -> Result<&'a str, SelectionError> {
    let paths = Vec::from_iter(paths);
    let whole = paths.iter().copied().filter(|path| parse_part(path).is_none());
    match select_parts(paths.iter().copied(), wanted) {
        Ok(parts) if parts.len() == 1 => Ok(parts[0]),
        Ok(_) | Err(SelectionError::MissingPart { .. }) => Err(SelectionError::Split),
        // Split models do not make the choice of a single file ambiguous.
        Err(error) => select_parts(whole, wanted).map(|parts| parts[0]).or(Err(error)),
    }
}

/// Like [`select_file`], but also accepts a split model, and returns its parts in order. The path of any part selects them all.
///
/// # Errors
/// No model matches, several do, or a part is missing.
pub fn select_parts<'a>(
    paths: impl IntoIterator<Item = &'a str>,
    wanted: Option<&str>,
) -> Result<Vec<&'a str>, SelectionError> {
    // The parts of each model by their number, under the model's name and its count of parts.
    let mut models: BTreeMap<(&str, usize), BTreeMap<usize, &str>> = BTreeMap::new();
    for path in paths.into_iter().filter(|path| is_model(path)) {
        let (name, number, count) = parse_part(path).unwrap_or((path, 1, 1));
        models.entry((name, count)).or_default().insert(number, path);
    }
    let label = wanted.unwrap_or(DEFAULT_QUANTISATION);
    let criteria: [&dyn Fn(&str) -> bool; 4] = [
        &|path| path == label,
        &|path| has_label(path, label),
        &|path| wanted.is_none() && parse_part(path).is_none(),
        &|_| wanted.is_none(),
    ];
    let mut matching = criteria
        .iter()
        .map(|matches| {
            Vec::from_iter(models.iter().filter(|(_, parts)| parts.values().any(|path| matches(path))))
        })
        .find(|matching| !matching.is_empty())
        .unwrap_or_default();
    // Some publishers offer the same model both whole and split.
    let is_also_whole = |name: &str| {
        let file = format!("{}.gguf", name.rsplit('/').next().unwrap_or(name));
        matching.iter().any(|((path, count), _)| *count == 1 && path.rsplit('/').next() == Some(&file))
    };
    if let [((one, _), _), ((other, _), _)] = matching[..]
        && (is_also_whole(one) || is_also_whole(other))
    {
        matching.retain(|((_, count), _)| *count == 1);
    }
    match matching[..] {
        [(&(_, count), parts)] => (1..=count)
            .map(|number| parts.get(&number).copied().ok_or(SelectionError::MissingPart { number, count }))
            .collect(),
        _ if models.is_empty() => Err(SelectionError::NoModel),
        _ => {
            let mut choices =
                Vec::from_iter(models.values().filter_map(|parts| parts.values().next().copied()));
            if choices.len() > MAX_LISTED {
                choices.splice(MAX_LISTED.., ["and others"]);
            }
            Err(SelectionError::Ambiguous { choices: choices.join(", ") })
        }
    }
}

/// Returns whether `label` is a word of `path`, or several consecutive words, as in `UD-Q4_K_XL`.
fn has_label(path: &str, label: &str) -> bool {
    let words = |text: &str| format!("-{}-", text.to_ascii_lowercase().replace(['.', '/'], "-"));
    words(path).contains(&words(label))
}

/// Returns the name, number and count in `NAME-00001-of-00003.gguf`, or in `NAME.gguf.part1of3`, which is a plain slice of a file.
fn parse_part(path: &str) -> Option<(&str, usize, usize)> {
    let (name, (number, count)) = match path.rsplit_once(".gguf.part") {
        Some((name, position)) => (name, position.split_once("of")?),
        None => {
            let (start, count) = path.rsplit_once('.')?.0.rsplit_once("-of-")?;
            let (name, number) = start.rsplit_once('-').filter(|_| count.len() == 5)?;
            (name, (number, count))
        }
    };
    let (number, count) = (number.parse().ok()?, count.parse().ok()?);
    (1..=count).contains(&number).then_some((name, number, count))
}

/// Excludes the files that accompany a model: image encoders, calibration data, and the metadata that macOS adds.
fn is_model(path: &str) -> bool {
    let path = path.to_ascii_lowercase();
    (path.ends_with(".gguf") || path.contains(".gguf.part") && parse_part(&path).is_some())
        && !path.contains("mmproj")
        && !path.ends_with("imatrix.gguf")
        && !path.split('/').any(|name| name.starts_with("._"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_selected_by_path_by_quantisation_or_by_default() {
        let select = |paths: &'static str, wanted| select_file(paths.split(' '), wanted);
        let many =
            "README.md m-BF16.gguf m.F16.gguf m-q4_k_m.gguf mmproj-F16.gguf Q8_0/m-00001-of-00002.gguf";
        assert_eq!(select(many, None), Ok("m-q4_k_m.gguf"));
        assert_eq!(select(many, Some("f16")), Ok("m.F16.gguf"));
        assert_eq!(select(many, Some("m-BF16.gguf")), Ok("m-BF16.gguf"));
        assert_eq!(select(many, Some("Q8_0")), Err(SelectionError::Split));
        assert_eq!(select("M.GGUF ._M.GGUF", None), Ok("M.GGUF"));
        assert_eq!(select("model.safetensors", None), Err(SelectionError::NoModel));
        assert!(select("b.gguf a.gguf", None).unwrap_err().to_string().ends_with("a.gguf, b.gguf"));
        select("a.gguf", Some("Q2_K")).unwrap_err();
    }

    #[test]
    fn all_parts_of_a_split_model_are_selected_in_order() {
        let select =
            |paths: &str, wanted| select_parts(paths.split(' '), wanted).map(|parts| parts.join(" "));
        let [one, two] = ["UD-Q8_0/m-00001-of-00002.gguf", "UD-Q8_0/m-00002-of-00002.gguf"];
        for wanted in [None, Some("ud-q8_0"), Some(two)] {
            assert_eq!(select(&format!("{two} {one} {one}.lock"), wanted), Ok(format!("{one} {two}")));
        }
        assert_eq!(select(two, None), Err(SelectionError::MissingPart { number: 1, count: 2 }));
        assert_eq!(select(&format!("{one} {two} Q8_0/m.gguf"), Some("Q8_0")).unwrap(), "Q8_0/m.gguf");
        select(&format!("{one} {two} draft-Q8_0.gguf"), Some("Q8_0")).unwrap_err();
        assert_eq!(
            select("m.gguf.part2of2 m.gguf.part1of2", None).unwrap(),
            "m.gguf.part1of2 m.gguf.part2of2"
        );
        assert_eq!(select("a/m.gguf m.gguf", Some("m.gguf")).unwrap(), "m.gguf");
    }
}
