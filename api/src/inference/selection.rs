//! Selects a model's file in a repository or a folder, which usually has one file for each quantisation.

/// The usual compromise between size and quality.
const DEFAULT_QUANTISATION: &str = "Q4_K_M";
const MAX_LISTED: usize = 12;

/// The reason why no file was selected. Its text follows the name of the repository or folder.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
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
    let mut models: Vec<&str> = paths.into_iter().filter(|path| is_model(path)).collect();
    models.sort_unstable();
    let label = wanted.unwrap_or(DEFAULT_QUANTISATION);
    let has_label = |path: &&str| {
        *path == label || path.split(['-', '.', '/']).any(|word| word.eq_ignore_ascii_case(label))
    };
    let mut matching: Vec<&str> = models.iter().copied().filter(has_label).collect();
    if matching.is_empty() && wanted.is_none() {
        matching.clone_from(&models);
    }
    let whole: Vec<&str> = matching.iter().copied().filter(|path| !path.contains("-of-000")).collect();
    match whole[..] {
        [only] => Ok(only),
        [] if models.is_empty() => Err(SelectionError::NoModel),
        [] if !matching.is_empty() => Err(SelectionError::Split),
        _ => {
            if models.len() > MAX_LISTED {
                models.splice(MAX_LISTED.., ["and others"]);
            }
            Err(SelectionError::Ambiguous { choices: models.join(", ") })
        }
    }
}

/// Excludes the files that accompany a model: image encoders, calibration data, and the metadata that macOS adds.
fn is_model(path: &str) -> bool {
    let path = path.to_ascii_lowercase();
    path.ends_with(".gguf")
        && !path.contains("mmproj")
        && !path.ends_with("imatrix.gguf")
        && !path.starts_with("._")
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
}
