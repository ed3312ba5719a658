//! Rempart's components, from the CycloneDX SBOMs in its Debian packages.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::input;

/// The directory where packages install their documentation.
const DOCUMENTS: &str = "/usr/share/doc";
const LIST: &str = "sbom.cdx.json";

/// A component that Rempart contains.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(super) struct SoftwareComponent {
    pub(super) name: String,
    pub(super) version: String,
    /// Registry type, as in package URLs: `cargo`, `npm`. Empty if unknown.
    pub(super) origin: String,
    /// Licence expression. Empty if unknown.
    pub(super) licence: String,
}

#[derive(Deserialize)]
struct Sbom {
    #[serde(default)]
    components: Vec<Component>,
}

#[derive(Deserialize)]
struct Component {
    name: String,
    #[serde(default)]
    version: String,
    #[serde(default)]
    purl: String,
    #[serde(default)]
    licenses: Vec<Licence>,
}

/// CycloneDX has an expression, or a licence with an id or a name.
#[derive(Deserialize)]
struct Licence {
    expression: Option<String>,
    license: Option<LicenceId>,
}

#[derive(Deserialize)]
struct LicenceId {
    id: Option<String>,
    name: Option<String>,
}

/// Reads the components from the SBOMs in `files`, or else from those of the installed packages. Returns none if no package is
/// installed.
pub(super) fn read(files: &[PathBuf]) -> Result<Vec<SoftwareComponent>> {
    let lists = if files.is_empty() { installed(Path::new(DOCUMENTS)) } else { files.to_vec() };
    let mut parts = BTreeSet::new();
    for list in lists {
        let bytes = std::fs::read(&list).map_err(|error| Failure::file("read", &list, &error))?;
        let text = input::decode(&bytes).ok_or_else(|| input::not_text_failure(&list))?;
        let bill: Sbom = serde_json::from_str(&text).map_err(|error| {
            Failure::usage(format!("{} is not a CycloneDX SBOM in JSON: {error}", list.display()))
                .next("Rempart's Debian packages include theirs as sbom.cdx.json")
        })?;
        parts.extend(bill.components.into_iter().map(SoftwareComponent::of));
    }
    Ok(parts.into_iter().collect())
}

fn installed(documents: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(documents).into_iter().flatten().flatten();
    let packages = entries.filter(|entry| entry.file_name().to_string_lossy().starts_with("rempart"));
    packages.map(|entry| entry.path().join(LIST)).filter(|list| list.exists()).collect()
}

impl SoftwareComponent {
    fn of(component: Component) -> SoftwareComponent {
        let licences = component.licenses.into_iter().filter_map(|licence| {
            licence.expression.or_else(|| licence.license.and_then(|named| named.id.or(named.name)))
        });
        let origin = component.purl.strip_prefix("pkg:").and_then(|rest| rest.split_once('/'));
        SoftwareComponent {
            name: component.name,
            version: component.version,
            origin: origin.map_or("", |(origin, _)| origin).to_owned(),
            licence: licences.collect::<Vec<_>>().join(" AND "),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn component_origin_and_licence_come_only_from_the_sbom() {
        let dir = tempfile::tempdir().unwrap();
        let doc = dir.path().join("rempart");
        std::fs::create_dir(&doc).unwrap();
        let list = doc.join(LIST);
        let text = r#"{"components": [
            {"name": "tokio", "version": "1.0.0", "purl": "pkg:cargo/tokio@1.0.0", "licenses": [{"expression": "MIT"}]},
            {"name": "preact", "version": "10.0.0", "purl": "pkg:npm/preact@10.0.0", "licenses": [{"license": {"id": "ISC"}}]},
            {"name": "odd"}]}"#;
        std::fs::write(&list, format!("\u{feff}{text}")).unwrap();
        assert_eq!(installed(dir.path()), std::slice::from_ref(&list));

        let parts = read(&[list.clone(), list]).unwrap();
        let rows: Vec<_> = parts.iter().map(|part| (&*part.name, &*part.origin, &*part.licence)).collect();
        assert_eq!(rows, [("odd", "", ""), ("preact", "npm", "ISC"), ("tokio", "cargo", "MIT")]);
    }
}
