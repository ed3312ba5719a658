//! Looks a model up in a hub with the Hugging Face API. The revision is resolved first, so that checksum and file belong to one commit.

use rempart_api::inference::{ModelSpec, SelectionError, select_file};
use rempart_api::storage::BlobFormat;
use reqwest::Url;
use serde::Deserialize;
use serde_json::Value;

use crate::blob::BlobName;
use crate::download::{DownloadError, Downloader};

#[derive(Debug, thiserror::Error)]
pub(super) enum HubError {
    #[error("The hub's URL is not valid. Add the model again with a URL such as https://hub.example.")]
    InvalidUrl,
    #[error(
        "{0} does not exist at this revision, or the hub requires you to sign in. Check the name and the hub's URL, or download the \
        file yourself and upload it."
    )]
    NotOffered(String),
    #[error("{0} {1}.")]
    NoFile(String, SelectionError),
    #[error("The hub states no licence for {0}. Look it up, and give it with the model (--license).")]
    NoLicense(String),
    #[error(
        "The hub has no checksum for {0}. Give it with the model (--sha256). If the hub requires you to sign in, upload the file instead."
    )]
    NoChecksum(String),
    #[error("{path} has the SHA-256 {published}, not the expected one. Check the revision and the file.")]
    OtherChecksum { path: String, published: String },
    #[error(transparent)]
    Download(DownloadError),
}

impl HubError {
    /// Describes a failed request for `subject`. A hub answers alike for what is missing and for what is private.
    pub(super) fn of_request(subject: &str, error: DownloadError) -> Self {
        match error {
            DownloadError::Status { status, .. } if matches!(status.as_u16(), 401 | 403 | 404) => {
                Self::NotOffered(subject.to_owned())
            }
            other => Self::Download(other),
        }
    }
}

pub(super) struct PublishedFile {
    pub(super) url: Url,
    pub(super) path: String,
    pub(super) commit: String,
    pub(super) size_bytes: u64,
    pub(super) sha256: String,
    pub(super) license: String,
}

#[derive(Deserialize)]
struct Revision {
    sha: String,
    #[serde(rename = "cardData", default)]
    card: Value,
}

#[derive(Deserialize)]
struct TreeEntry {
    path: String,
    size: u64,
    /// Only files in Git LFS have a SHA-256, which is their `oid`.
    #[serde(default)]
    lfs: Value,
}

/// Returns whether a hub's text is fit to be stored and shown.
fn is_label(text: &str) -> bool {
    (1..=256).contains(&text.len()) && !text.contains(char::is_control)
}

pub(super) async fn look_up(downloader: &Downloader, spec: &ModelSpec) -> Result<PublishedFile, HubError> {
    let repository = spec.repository.as_deref().unwrap_or_default();
    let url = |prefix: &[&str], suffix: &[&str]| -> Result<Url, HubError> {
        let mut url =
            Url::parse(spec.hub.as_deref().unwrap_or_default()).map_err(|_| HubError::InvalidUrl)?;
        url.path_segments_mut()
            .map_err(|()| HubError::InvalidUrl)?
            .pop_if_empty()
            .extend(prefix)
            .extend(repository.split('/'))
            .extend(suffix);
        Ok(url)
    };
    let failed = |error| HubError::of_request(repository, error);
    let revision = url(&["api", "models"], &["revision", spec.revision.as_deref().unwrap_or("main")])?;
    let Revision { sha: commit, card } = downloader.json(revision).await.map_err(failed)?;
    if !is_label(&commit) {
        return Err(HubError::NotOffered(repository.to_owned()));
    }

    let mut tree = url(&["api", "models"], &["tree", &commit])?;
    tree.set_query(Some("recursive=true"));
    let tree: Vec<TreeEntry> = downloader.json(tree).await.map_err(failed)?;
    let paths = tree.iter().map(|entry| entry.path.as_str()).filter(|path| is_label(path));
    let entry = select_file(paths, spec.file.as_deref())
        .and_then(|path| tree.iter().find(|entry| entry.path == path).ok_or(SelectionError::NoModel))
        .map_err(|why| HubError::NoFile(repository.to_owned(), why))?;
    let path = entry.path.clone();
    let published =
        entry.lfs["oid"].as_str().filter(|digest| BlobName::new(digest, BlobFormat::Raw).is_some());
    let sha256 = match (spec.sha256.as_deref(), published) {
        (Some(expected), Some(published)) if expected != published => {
            return Err(HubError::OtherChecksum { path, published: published.to_owned() });
        }
        (Some(digest), _) | (None, Some(digest)) => digest.to_owned(),
        (None, None) => return Err(HubError::NoChecksum(path)),
    };
    let license = spec
        .license
        .clone()
        .or_else(|| license_in(&card))
        .ok_or_else(|| HubError::NoLicense(repository.to_owned()))?;
    let segments: Vec<&str> = ["resolve", &commit].into_iter().chain(path.split('/')).collect();
    Ok(PublishedFile { url: url(&[], &segments)?, size_bytes: entry.size, path, commit, sha256, license })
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
