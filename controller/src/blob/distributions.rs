//! The catalogue of distributions. It only proposes images: nothing stored depends on it, so it may change in any release.

use std::path::Path;

use anyhow::{Context as _, ensure};
use rempart_api::image::{DISK_SIZE_GB, Distribution, DistributionList, ImageSource, OS, no_volume};
use rempart_api::login;
use rempart_api::storage::{BlobFormat, BootMode, CpuArchitecture, ImageSpec, Initializer};
use rempart_model::State;
use serde::Deserialize;

const BUILT_IN: &str = include_str!("distributions.toml");

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct CatalogueFile {
    #[serde(default)]
    distribution: Vec<Entry>,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
struct Entry {
    name: String,
    os: String,
    login_name: String,
    disk_size_gb: u32,
    url: String,
    checksum: String,
    format: Option<BlobFormat>,
    architecture: Option<CpuArchitecture>,
    boot: Option<BootMode>,
    #[serde(default)]
    needs_x86_64_v3: bool,
}

/// The distributions, each with whether it needs x86-64-v3.
#[derive(Debug, Clone, PartialEq)]
pub struct Catalogue(Vec<(Distribution, bool)>);

impl Catalogue {
    /// Returns the distributions, without those that no host could run.
    pub(crate) fn offered(&self, state: &State) -> DistributionList {
        let lacks_v3 = state.lacks_x86_64_v3();
        DistributionList {
            items: self
                .0
                .iter()
                .filter(|(_, needs_v3)| !(*needs_v3 && lacks_v3))
                .map(|(entry, _)| entry.clone())
                .collect(),
        }
    }

    /// Returns whether this is exactly the URL of a distribution's file or checksum file.
    pub(crate) fn lists(&self, url: &str) -> bool {
        self.0
            .iter()
            .filter_map(|(entry, _)| entry.spec.source.as_ref())
            .any(|source| source.url == url || source.checksum == url)
    }
}

/// Reads the operator's catalogue, or else the built-in one.
pub(crate) fn load(path: Option<&Path>) -> anyhow::Result<Catalogue> {
    let Some(path) = path else { return parse(BUILT_IN) };
    let text = std::fs::read_to_string(path).map_err(anyhow::Error::from);
    text.and_then(|text| parse(&text)).with_context(|| {
        format!("cannot read the catalogue {}; correct it, or unset image-catalogue", path.display())
    })
}

fn parse(text: &str) -> anyhow::Result<Catalogue> {
    let mut items: Vec<(Distribution, bool)> = Vec::new();
    for entry in toml::from_str::<CatalogueFile>(text)?.distribution {
        let name = entry.name;
        rempart_api::check_name(&name).with_context(|| format!("{name:?} is not a valid name"))?;
        ensure!(items.iter().all(|(earlier, _)| earlier.name != name), "{name} is listed more than once");
        ensure!(login::is_valid(&entry.login_name), "the login name of {name} is not valid");
        let annotations = [
            (OS, entry.os),
            (login::ANNOTATION, entry.login_name),
            (DISK_SIZE_GB, entry.disk_size_gb.to_string()),
        ];
        let source = ImageSource {
            url: entry.url,
            checksum: entry.checksum,
            format: entry.format,
            refresh: None,
            trigger: None,
        };
        let spec = ImageSpec {
            block_storage_ref: no_volume(),
            cpu_architecture: entry.architecture.unwrap_or(CpuArchitecture::Amd64),
            boot: Some(entry.boot.unwrap_or_default()),
            initializer: Some(Initializer::CloudInit22),
            source: Some(source),
        };
        let annotations = annotations.map(|(key, value)| (key.to_owned(), value)).into();
        items.push((Distribution { name, annotations, spec }, entry.needs_x86_64_v3));
    }
    Ok(Catalogue(items))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn built_in_entries_use_tls_and_can_be_refreshed() {
        for Distribution { name, spec, .. } in load(None).unwrap().offered(&State::default()).items {
            let source = spec.source.unwrap();
            assert!(source.url.starts_with("https://") && source.checksum.starts_with("https://"), "{name}");
        }
    }

    #[test]
    fn a_file_from_windows_is_read_and_a_faulty_one_is_explained() {
        assert_eq!(
            parse(&format!("\u{feff}{}", BUILT_IN.replace('\n', "\r\n"))).unwrap(),
            load(None).unwrap()
        );
        for (text, expected) in [
            (BUILT_IN.repeat(2), "debian-13 is listed more than once"),
            (BUILT_IN.replace("login-name", "user"), "unknown field `user`"),
        ] {
            assert!(format!("{:#}", parse(&text).unwrap_err()).contains(expected));
        }
    }
}
