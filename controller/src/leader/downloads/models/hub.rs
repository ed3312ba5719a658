//! Looks a model up in a hub with the Hugging Face API. The revision is resolved first, so that checksum and file belong to one commit.

use std::collections::BTreeMap;

use rempart_api::inference::{ModelSpec, SelectionError, select_parts};
use rempart_api::storage::BlobFormat;
use reqwest::Url;
use serde::Deserialize;
use serde_json::Value;

use crate::blob::BlobName;
use crate::leader::downloads::downloader::{DownloadError, Downloader, FileDownload};

/// A page of the file list usually has 1,000 entries.
const MAX_PAGES: usize = 100;

#[derive(Debug, thiserror::Error)]
pub(super) enum HubError {
    #[error("The hub's URL is not valid. Add the model again with a URL such as https://hub.example.")]
    InvalidUrl,
    #[error(
        "{0} does not exist at this revision, or is private. Check the name and the hub's URL, or give a token that may read it (--hub-token-file)."
    )]
    NotOffered(String),
    #[error(
        "{0} is gated. Accept its terms on the hub, and give a token of that account (--hub-token-file)."
    )]
    Gated(String),
    #[error(
        "The hub does not accept the token for {0}. Check that it is valid and may read this repository, and that its account has accepted the model's terms."
    )]
    TokenRefused(String),
    #[error(
        "The hub redirects to {0}, which refuses the download. Check that no firewall or proxy blocks it, and that the hub's URL is its final one."
    )]
    StorageRefused(String),
    #[error("The token is empty, or contains spaces or special characters. Copy it from the hub again.")]
    InvalidToken,
    #[error("{0} has too many files to list. Download the model yourself, and upload it.")]
    TooManyFiles(String),
    #[error("{0} {1}.")]
    NoFile(String, SelectionError),
    #[error("The hub states no licence for {0}. Look it up, and give it with the model (--license).")]
    NoLicense(String),
    #[error("The hub has no checksum for {0}. Give it with the model (--sha256).")]
    NoChecksum(String),
    #[error("{path} has the SHA-256 {published}, not the expected one. Check the revision and the file.")]
    OtherChecksum { path: String, published: String },
    #[error(
        "The given checksum is only that of the part {0}. Give the SHA-256 of all parts, concatenated in their order, or none."
    )]
    ChecksumOfPart(String),
    #[error(transparent)]
    Download(DownloadError),
}

pub(super) struct PublishedModel {
    pub(super) commit: String,
    pub(super) license: String,
    /// The parts in their order. A model that is not split has one.
    pub(super) parts: Vec<PublishedPart>,
    /// The SHA-256 of the concatenated parts. Without it, each part has its own.
    pub(super) sha256: Option<String>,
}

#[derive(Clone)]
pub(super) struct PublishedPart {
    pub(super) path: String,
    pub(super) size_bytes: u64,
    pub(super) sha256: Option<String>,
}

#[derive(Deserialize)]
struct Revision {
    sha: String,
    #[serde(rename = "cardData", default)]
    card: Value,
    /// `false`, or the way in which access is granted.
    #[serde(default)]
    gated: Value,
}

#[derive(Deserialize)]
struct TreeEntry {
    path: String,
    #[serde(default)]
    size: u64,
    /// Only files in Git LFS have a SHA-256, which is their `oid`.
    #[serde(default)]
    lfs: Value,
}

/// Returns whether a hub's text is fit to be stored and shown.
fn is_label(text: &str) -> bool {
    (1..=256).contains(&text.len()) && !text.contains(char::is_control)
}

/// The repository of one model.
pub(super) struct Repository<'a> {
    spec: &'a ModelSpec,
    hub: Url,
    name: &'a str,
    downloader: Downloader,
    is_gated: bool,
}

impl<'a> Repository<'a> {
    /// Prepares the requests for `spec`, whose token must be unsealed.
    pub(super) fn new(downloader: &Downloader, spec: &'a ModelSpec) -> Result<Self, HubError> {
        let hub = Url::parse(spec.hub.as_deref().unwrap_or_default()).map_err(|_| HubError::InvalidUrl)?;
        let downloader = match &spec.hub_token {
            Some(token) => {
                downloader.with_token(hub.clone(), token.0.trim()).ok_or(HubError::InvalidToken)?
            }
            None => downloader.clone(),
        };
        Ok(Self {
            spec,
            hub,
            name: spec.repository.as_deref().unwrap_or_default(),
            downloader,
            is_gated: false,
        })
    }

    pub(super) async fn look_up(&mut self) -> Result<PublishedModel, HubError> {
        let (spec, name) = (self.spec, self.name);
        let revision =
            self.url(&["api", "models"], &["revision", spec.revision.as_deref().unwrap_or("main")])?;
        let (Revision { sha: commit, card, gated }, _) =
            self.downloader.json(&revision).await.map_err(|error| self.explain(name, error))?;
        if !is_label(&commit) {
            return Err(HubError::NotOffered(name.to_owned()));
        }
        self.is_gated = gated.is_string() || gated == true;
        let files = self.list_files(&commit).await?;
        let paths = select_parts(files.keys().map(String::as_str), spec.file.as_deref())
            .map_err(|why| HubError::NoFile(name.to_owned(), why))?;
        let mut parts = Vec::from_iter(paths.into_iter().map(|path| files[path].clone()));
        self.check_checksums(&parts)?;
        // The blob store verifies the whole file, so an only part need not be hashed a second time.
        let sha256 =
            spec.sha256.clone().or(if let [only] = &mut parts[..] { only.sha256.take() } else { None });
        let license = spec
            .license
            .clone()
            .or_else(|| license_in(&card))
            .ok_or_else(|| HubError::NoLicense(name.to_owned()))?;
        Ok(PublishedModel { commit, license, parts, sha256 })
    }

    pub(super) async fn download(
        &self,
        commit: &str,
        part: &PublishedPart,
    ) -> Result<FileDownload<'_>, HubError> {
        let segments: Vec<&str> = ["resolve", commit].into_iter().chain(part.path.split('/')).collect();
        let download = self.downloader.file(self.url(&[], &segments)?, Some(part.size_bytes)).await;
        download.map_err(|error| self.explain(&part.path, error))
    }

    async fn list_files(&self, commit: &str) -> Result<BTreeMap<String, PublishedPart>, HubError> {
        let (mut url, mut files) = (self.url(&["api", "models"], &["tree", commit])?, BTreeMap::new());
        url.set_query(Some("recursive=true"));
        for _ in 0..MAX_PAGES {
            let (page, next): (Vec<TreeEntry>, _) =
                self.downloader.json(&url).await.map_err(|error| self.explain(self.name, error))?;
            for TreeEntry { path, size, lfs } in page.into_iter().filter(|entry| is_label(&entry.path)) {
                let sha256 = lfs["oid"].as_str().and_then(|oid| BlobName::new(oid, BlobFormat::Raw));
                files.insert(
                    path.clone(),
                    PublishedPart { path, size_bytes: size, sha256: sha256.map(BlobName::sha256) },
                );
            }
            let Some(next) = next else { return Ok(files) };
            // A mirror passes on the links of its upstream hub, so only their query is used.
            url.set_query(next.query());
        }
        Err(HubError::TooManyFiles(self.name.to_owned()))
    }

    /// Refuses a download that could not be verified, or that is certain to differ from the checksum in the spec.
    fn check_checksums(&self, parts: &[PublishedPart]) -> Result<(), HubError> {
        parts.iter().cloned().try_for_each(|PublishedPart { path, sha256, .. }| {
            match (&self.spec.sha256, sha256) {
                // The hub lists the files of a gated repository for everyone, but masks their checksums.
                (None, None) if self.is_gated => Err(self.access_denied()),
                (None, None) => Err(HubError::NoChecksum(path)),
                (Some(expected), Some(published)) if parts.len() == 1 && *expected != published => {
                    Err(HubError::OtherChecksum { path, published })
                }
                (Some(expected), Some(published)) if parts.len() > 1 && *expected == published => {
                    Err(HubError::ChecksumOfPart(path))
                }
                _ => Ok(()),
            }
        })
    }

    fn url(&self, prefix: &[&str], suffix: &[&str]) -> Result<Url, HubError> {
        let mut url = self.hub.clone();
        url.path_segments_mut()
            .map_err(|()| HubError::InvalidUrl)?
            .pop_if_empty()
            .extend(prefix)
            .extend(self.name.split('/'))
            .extend(suffix);
        Ok(url)
    }

    /// Describes a failed request for `subject`. A hub answers alike for what is missing and for what is private.
    fn explain(&self, subject: &str, error: DownloadError) -> HubError {
        let DownloadError::Status { status, host } = &error else { return HubError::Download(error) };
        match status.as_u16() {
            401 | 403 if self.hub.host_str() != Some(host) => HubError::StorageRefused(host.clone()),
            401 | 403 if self.is_gated || self.spec.hub_token.is_some() => self.access_denied(),
            401 | 403 | 404 => HubError::NotOffered(subject.to_owned()),
            _ => HubError::Download(error),
        }
    }

    fn access_denied(&self) -> HubError {
        let error = if self.spec.hub_token.is_some() { HubError::TokenRefused } else { HubError::Gated };
        error(self.name.to_owned())
    }
}

/// Reads a model card's licence. It can be a list, and a publisher's own licence is `other` with a name of its own.
fn license_in(card: &Value) -> Option<String> {
    let stated = card["license"].as_array().map_or(std::slice::from_ref(&card["license"]), Vec::as_slice);
    let names = stated.iter().map(|license| match license.as_str()? {
        "other" | "unknown" => card["license_name"].as_str(),
        name => Some(name),
    });
    Some(names.collect::<Option<Vec<_>>>()?.join(", ")).filter(|license| is_label(license))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    #[test]
    fn a_licence_is_taken_only_if_the_card_names_it() {
        for (card, expected) in [
            (
                json!({"license": ["mit", "other"], "license_name": "research-only"}),
                Some("mit, research-only"),
            ),
            (json!({"license": ["mit", "other"]}), None),
            (json!({"license": "unknown"}), None),
            (json!({"license": "mit\n"}), None),
            (json!(null), None),
        ] {
            assert_eq!(super::license_in(&card).as_deref(), expected, "{card}");
        }
    }
}
