//! Errors, in English and French: the cause and the next step.

use std::path::Path;

use crate::language::Language;
use crate::read::Format;

/// An error that the user can correct. Cause and next step are sentences without a full stop.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    /// The cause, in English.
    pub text: String,
    /// The next step, in English.
    pub next: String,
    french: (String, String),
    /// The file holds no known table. Some files of a directory are skipped for this reason instead of being refused.
    pub(crate) unrecognised: bool,
}

/// The result type of this crate.
pub type Result<T> = std::result::Result<T, Problem>;

impl Problem {
    /// Creates an error from its cause and next step in each language.
    pub fn new(
        english: (impl Into<String>, impl Into<String>),
        french: (impl Into<String>, impl Into<String>),
    ) -> Problem {
        let french = (french.0.into(), french.1.into());
        Problem { text: english.0.into(), next: english.1.into(), french, unrecognised: false }
    }

    /// Returns the cause and the next step.
    pub fn in_language(&self, language: Language) -> (&str, &str) {
        (language.choose(&self.text, &self.french.0), language.choose(&self.next, &self.french.1))
    }

    /// Describes a file that could not be opened or read.
    pub fn file(path: &Path, error: &std::io::Error) -> Problem {
        use std::io::ErrorKind;
        let (english, french) = match error.kind() {
            ErrorKind::NotFound => {
                (("file not found", "Check the path"), ("fichier introuvable", "Vérifiez le chemin"))
            }
            ErrorKind::PermissionDenied => (
                ("permission denied", "Check the file's permissions"),
                ("accès refusé", "Vérifiez les droits d'accès"),
            ),
            ErrorKind::IsADirectory => {
                (("it is a directory", "Specify a file"), ("c'est un dossier", "Indiquez un fichier"))
            }
            ErrorKind::InvalidData => (
                ("it is not UTF-8 text", "Check that it is the right file"),
                ("ce n'est pas du texte UTF-8", "Vérifiez qu'il s'agit du bon fichier"),
            ),
            _ => return Problem::damaged(&path.display().to_string(), error),
        };
        let path = path.display();
        Problem::new(
            (format!("cannot read {path}: {}", english.0), english.1),
            (format!("impossible de lire {path} : {}", french.0), french.1),
        )
    }

    /// Describes a file whose content a parser rejected.
    pub(crate) fn damaged(name: &str, error: &dyn std::fmt::Display) -> Problem {
        Problem::new(
            (format!("cannot read {name}: {error}"), "Copy or download it again"),
            (
                format!("impossible de lire {name} : fichier incomplet ou endommagé ({error})"),
                "Copiez-le ou téléchargez-le de nouveau",
            ),
        )
    }

    /// Adds the detected format to the cause.
    pub(crate) fn of_format(mut self, format: Format) -> Problem {
        self.text += &format!(" (format: {})", format.name(Language::English));
        self.french.0 += &format!(" (format : {})", format.name(Language::French));
        self
    }

    pub(crate) fn unrecognised(self) -> Problem {
        Problem { unrecognised: true, ..self }
    }
}

impl std::fmt::Display for Problem {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}. {}", self.text, self.next)
    }
}

impl std::error::Error for Problem {}
