//! Images that the leader downloads.
//!
//! ```text
//!   PUT ──> running ──> succeeded or failed ── a refresh is due, or a PUT asks for one ──> running
//! ```
//!
//! Invariants: an image that has content stays active, whatever happens to later downloads. A refresh replaces the content in one
//! entry, and never affects a volume, because each volume refers to the file that it started from.

use std::sync::Arc;

use rempart_api::image::{DownloadState, DownloadStatus, ImageSource, RefreshInterval, parse_digest};
use rempart_api::{Kind, Phase, Timestamp};

use crate::core::answer::{Answer, Outcome};
use crate::core::command::images::{DownloadCommand, DownloadEvent};
use crate::core::explanation::Explanation;
use crate::core::message::Message;
use crate::core::object::{Detail, DownloadProgress, ImageDetail, ImageDownload, Object};
use crate::core::refusal::{FieldError, Refusal};
use crate::core::spec::{Spec, check_text};
use crate::core::state::{SHARED_TENANT, State};
use crate::core::tx::Tx;

const HOUR_MS: i64 = 3_600_000;

pub(super) fn check_source(source: &ImageSource, faults: &mut Vec<FieldError>) {
    if let Some(trigger) = &source.trigger {
        check_text(faults, "/spec/source/trigger", trigger, 64);
    }
    let mut require = |holds: bool, field: &str, why: Message| {
        faults.extend((!holds).then(|| FieldError::new(format!("/spec/source/{field}"), why)))
    };
    require(
        is_url(&source.url),
        "url",
        message!(
            "pull.url",
            "must be an https:// URL of at most 2048 characters, without a user name or password"
        ),
    );
    require(
        is_url(&source.checksum) || source.checksum.len() <= 2048 && parse_digest(&source.checksum).is_some(),
        "checksum",
        message!(
            "pull.checksum",
            "must be the file's SHA-256 or SHA-512 (sha256sum FILE prints it), or the URL of a checksum file"
        ),
    );
    require(
        source.refresh.is_none() || source.has_checksum_file(),
        "refresh",
        message!(
            "pull.refresh",
            "requires the URL of a checksum file, because a fixed checksum always gives the same content"
        ),
    );
}

/// Checks only the form of a URL. The downloader decides which addresses it connects to.
fn is_url(text: &str) -> bool {
    let Some(("http" | "https", rest)) = text.split_once("://") else { return false };
    let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
    text.len() <= 2048
        && !authority.is_empty()
        && !authority.contains('@')
        && !text.contains(char::is_control)
}

impl Object {
    /// Returns the source file of an image and the state of its download, unless the image is being deleted.
    pub fn image_download(&self) -> Option<(&ImageSource, &ImageDownload)> {
        let (Spec::Image(spec), Detail::Image(detail)) = (&self.spec, &self.detail) else { return None };
        spec.source.as_ref().zip(detail.download.as_deref()).filter(|_| !self.is_deleting())
    }

    /// Returns the time of an image's next scheduled refresh. A failed refresh is repeated after an hour.
    fn next_refresh(&self) -> Option<Timestamp> {
        let (source, download) = self.image_download().filter(|(_, download)| download.stored.is_some())?;
        let hours = match (&download.progress, source.refresh?) {
            (DownloadProgress::Running(_), _) => return None,
            (DownloadProgress::Failed(_), _) => 1,
            (DownloadProgress::Succeeded, RefreshInterval::Daily) => 24,
            (DownloadProgress::Succeeded, RefreshInterval::Weekly) => 7 * 24,
            (DownloadProgress::Succeeded, RefreshInterval::Monthly) => 30 * 24,
        };
        Some(Timestamp::from_unix_ms(download.since.unix_ms() + hours * HOUR_MS))
    }

    pub(crate) fn download_status(&self) -> Option<DownloadStatus> {
        let (_, download) = self.image_download()?;
        let state = match download.progress {
            DownloadProgress::Running(_) => DownloadState::Running,
            DownloadProgress::Succeeded => DownloadState::Succeeded,
            DownloadProgress::Failed(_) => DownloadState::Failed,
        };
        let (checksum, updated_at) = download.stored.clone().unzip();
        Some(DownloadStatus {
            state,
            since: download.since,
            checksum,
            updated_at,
            next_refresh_at: self.next_refresh(),
        })
    }
}

impl State {
    /// Returns whether the leader has to work on this image's download now.
    pub fn is_downloading(&self, image: &Object) -> bool {
        let is_running =
            matches!(&image.detail, Detail::Image(detail) if detail.running_download().is_some());
        is_running && self.may_download(image)
    }

    /// Returns the images that the leader has to download.
    pub fn images_to_download(&self) -> impl Iterator<Item = &Arc<Object>> {
        self.in_flight_of(Kind::Image).filter(|image| self.is_downloading(image))
    }

    /// Returns the images whose scheduled refresh is due.
    pub fn images_to_refresh(&self, now: Timestamp) -> impl Iterator<Item = &Arc<Object>> {
        let is_due = move |image: &Object| image.next_refresh().is_some_and(|due| due <= now);
        self.of_kind(Kind::Image).filter(move |image| is_due(image) && self.may_download(image))
    }

    fn may_download(&self, image: &Object) -> bool {
        !image.is_deleting() && self.read_only().is_none() && !self.is_suspended(image.urn.tenant())
    }
}

impl ImageDetail {
    fn begin_download(&mut self, now: Timestamp) {
        let (attempt, stored) = self
            .download
            .take()
            .map_or((1, None), |earlier| (earlier.attempt.wrapping_add(1), earlier.stored));
        self.download = Some(Box::new(ImageDownload {
            attempt,
            progress: DownloadProgress::Running(0),
            since: now,
            stored,
        }));
    }
}

impl Tx {
    /// Completes the PUT of an image without a source volume. It begins a download if it changes the source, or if the first one failed.
    pub(crate) fn admit_downloaded_image(
        &mut self,
        mut image: Object,
        old: Option<&Spec>,
    ) -> Result<Arc<Object>, Refusal> {
        let invalid = |pointer: &str, why: Message| Refusal::invalid_at(pointer, why);
        let (Spec::Image(spec), Detail::Image(detail)) = (&mut image.spec, &mut image.detail) else {
            return Ok(self.write(image));
        };
        let before = if let Some(Spec::Image(old)) = old { old.source.as_ref() } else { None };
        // Clients that know only SECA drop the source when they update an image.
        let source = spec
            .source
            .as_ref()
            .or(before)
            .cloned()
            .ok_or_else(|| invalid("/spec/blockStorageRef", message!("field.required", "is required")))?;
        if image.urn.tenant() == SHARED_TENANT && (source.url.contains('?') || source.checksum.contains('?'))
        {
            let why = message!(
                "pull.query",
                "must not have a URL with a query, which can hold a secret that every tenant could then read"
            );
            return Err(invalid("/spec/source", why));
        }
        // Neither the schedule nor the removal of a trigger asks for a download.
        let is_changed = before.is_none_or(|before| {
            let trigger = source.trigger.as_ref().and(before.trigger.clone());
            ImageSource { refresh: source.refresh, trigger, ..before.clone() } != source
        });
        if is_changed || detail.content.is_none() && detail.running_download().is_none() {
            detail.begin_download(self.now);
        }
        Arc::make_mut(spec).source = Some(source);
        let phase = if detail.content.is_some() { Phase::Active } else { Phase::Creating };
        if image.status.state != phase {
            image.status.enter(phase, self.now);
        }
        Ok(self.write(image))
    }

    pub(crate) fn record_download(&mut self, command: &DownloadCommand) -> Outcome {
        let obsolete =
            || Refusal::conflict(format!("image {} no longer waits for this download", command.urn.name()));
        let found =
            self.state.get(&command.urn).filter(|image| image.uid == command.uid && !image.is_deleting());
        let mut image = (**found.ok_or_else(obsolete)?).clone();
        let Detail::Image(detail) = &mut image.detail else { return Err(obsolete()) };
        let is_running = detail.running_download().is_some();
        let download = detail
            .download
            .as_mut()
            .filter(|download| download.attempt == command.attempt)
            .ok_or_else(obsolete)?;
        match (&command.event, is_running) {
            (DownloadEvent::Due, false) if detail.content.is_some() => detail.begin_download(self.now),
            (DownloadEvent::Received(percent), true) => {
                download.progress = DownloadProgress::Running(*percent)
            }
            (DownloadEvent::Stored { content, checksum }, true) => {
                let is_same = detail.content.as_deref() == Some(content);
                let stored_at = download.stored.as_ref().filter(|_| is_same).map_or(self.now, |(_, at)| *at);
                download.stored = Some((checksum.clone(), stored_at));
                (download.progress, download.since) = (DownloadProgress::Succeeded, self.now);
                if detail.content.replace(Arc::new(content.clone())).is_none() {
                    image.status.enter(Phase::Active, self.now);
                }
            }
            (DownloadEvent::Failed(why), true) => {
                (download.progress, download.since) = (DownloadProgress::Failed(why.clone()), self.now);
                if detail.content.is_none() {
                    image.status.enter(Phase::Error, self.now);
                }
            }
            _ => return Err(obsolete()),
        }
        self.write(image);
        Ok(Answer::Accepted)
    }
}

pub(crate) fn explain_download(image: &Object, detail: &ImageDetail) -> Option<Explanation> {
    let (_, download) = image.image_download()?;
    let message = match &download.progress {
        DownloadProgress::Succeeded => return None,
        DownloadProgress::Running(0) => {
            message!("pull.starting", "The download is starting, or waits for an earlier one.")
        }
        DownloadProgress::Running(percent) => {
            message!("pull.progress", "The image is being downloaded ({percent} %).")
        }
        DownloadProgress::Failed(why) => {
            let (reason, summary) = match detail.content {
                Some(_) => (
                    "RefreshFailed",
                    message!(
                        "pull.refresh-failed",
                        "The image could not be refreshed, and keeps its earlier content."
                    ),
                ),
                None => ("DownloadFailed", message!("pull.failed", "The image could not be downloaded.")),
            };
            // For a shared image, the cause can name servers in the operator's network.
            let full = message!(_, "{summary} {why}");
            let for_tenants = if image.urn.tenant() == SHARED_TENANT { summary } else { full.clone() };
            return Some(Explanation::new(reason, for_tenants, full));
        }
    };
    Some(Explanation::shared("Downloading", message))
}

#[cfg(test)]
mod tests;
