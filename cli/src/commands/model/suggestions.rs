//! European open models whose publishers release GGUF files themselves. The catalogue records the hub's licence, not the one here.

use serde::Serialize;

use crate::plumbing::failure::Result;
use crate::plumbing::screen::{Format, Screen};
use crate::plumbing::{output, table};

#[derive(Serialize)]
struct Suggestion {
    name: &'static str,
    publisher: &'static str,
    license: &'static str,
    repository: &'static str,
}

const SUGGESTIONS: [Suggestion; 3] = [
    Suggestion {
        name: "ministral-3b",
        publisher: "Mistral AI",
        license: "apache-2.0",
        repository: "mistralai/Ministral-3-3B-Instruct-2512-GGUF",
    },
    Suggestion {
        name: "ministral-8b",
        publisher: "Mistral AI",
        license: "apache-2.0",
        repository: "mistralai/Ministral-3-8B-Instruct-2512-GGUF",
    },
    Suggestion {
        name: "lucie-7b",
        publisher: "OpenLLM France",
        license: "apache-2.0",
        repository: "OpenLLM-France/Lucie-7B-Instruct-v1.1-gguf",
    },
];

pub(super) fn repository_of(name: &str) -> Option<&'static str> {
    SUGGESTIONS.iter().find(|model| model.name == name).map(|model| model.repository)
}

pub(crate) fn print(screen: &Screen) -> Result<()> {
    match screen.format {
        Format::Json | Format::Yaml => output::value(screen, &SUGGESTIONS),
        Format::Table => {
            let rows = SUGGESTIONS.map(|model| {
                [model.name, model.publisher, model.license, model.repository].map(Into::into).into()
            });
            screen.print(&table::render(screen, &["NAME", "PUBLISHER", "LICENSE", "REPOSITORY"], &rows))?;
            screen.note("An operator adds one to the catalogue with: rempart model pull NAME --hub URL");
            Ok(())
        }
    }
}
