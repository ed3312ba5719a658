//! The catalogue of language models.
//!
//! ```text
//!   PUT ──> awaited ── the leader downloads the file, or an operator uploads it ──> stored
//!            ^   └──── the download fails ──> failed ──┐
//!            └──────────────── PUT ────────────────────┘
//! ```
//!
//! Invariants: an active model has a licence and a verified file, and that file never changes; it no longer has a token for its hub.

use std::sync::Arc;

use rempart_api::inference::ModelSpec;
use rempart_api::{Kind, Phase};

use crate::core::answer::{Answer, Outcome};
use crate::core::command::inference::ModelCommand;
use crate::core::explanation::Explanation;
use crate::core::message::Message;
use crate::core::object::{Detail, ModelDetail, Object, StoredModel};
use crate::core::refusal::{Faults as _, FieldError, Refusal};
use crate::core::spec::secret::check_stored;
use crate::core::spec::{
    Admission, Admitted, Spec, SpecRules, StatusFields, check_digest, check_text, without,
};
use crate::core::state::State;
use crate::core::transition::{Step, current_step};
use crate::core::tx::Tx;

const NOT_STARTED: ModelDetail = ModelDetail::Awaited { percent: 0 };

/// Returns the fields that locate a model in a hub, with their JSON Pointers.
fn source_fields(spec: &ModelSpec) -> [(&'static str, &Option<String>); 4] {
    [
        ("/spec/hub", &spec.hub),
        ("/spec/repository", &spec.repository),
        ("/spec/revision", &spec.revision),
        ("/spec/file", &spec.file),
    ]
}

impl SpecRules for ModelSpec {
    without!(zone, usage, meters, status, dependents);

    fn check(&self, _state: &State, faults: &mut Vec<FieldError>) {
        for (pointer, text) in source_fields(self) {
            match text {
                Some(_) if self.hub.is_none() => faults.add(
                    pointer,
                    message!("model.hub-required", "applies only to a download; name the hub too"),
                ),
                Some(text) => check_text(faults, pointer, text, 256),
                None => {}
            }
        }
        if let Some(digest) = &self.sha256 {
            check_digest(faults, "/spec/sha256", digest);
        }
        if let Some(license) = &self.license {
            check_text(faults, "/spec/license", license, 128);
        }
        if let Some(token) = &self.hub_token {
            check_stored(faults, "/spec/hubToken", &token.0);
        }
        let mut require = |holds: bool, pointer: &str, why: Message| {
            faults.extend((!holds).then(|| FieldError::new(pointer, why)))
        };
        require(
            self.license.as_ref().is_none_or(|name| !name.trim().is_empty()),
            "/spec/license",
            message!("model.licence-required", "must name a licence"),
        );
        if let Some(hub) = &self.hub {
            require(
                is_plain_url(hub),
                "/spec/hub",
                message!(
                    "model.invalid-hub",
                    "must be a URL without credentials or a query, such as https://hub.example"
                ),
            );
            require(
                self.repository.as_deref().is_some_and(is_repository),
                "/spec/repository",
                message!("model.invalid-repository", "must have the form OWNER/NAME"),
            );
        } else {
            require(
                self.hub_token.is_none(),
                "/spec/hubToken",
                message!("model.hub-required", "applies only to a download; name the hub too"),
            );
            require(
                self.sha256.is_some(),
                "/spec/sha256",
                message!("model.required-for-upload", "is required for an upload"),
            );
            require(
                self.license.is_some(),
                "/spec/license",
                message!("model.required-for-upload", "is required for an upload"),
            );
        }
    }

    fn new_detail(&self) -> Detail {
        Detail::Model(Box::new(NOT_STARTED))
    }

    fn admit(&self, tx: &mut Tx, mut object: Object, put: Admission<'_, Self>) -> Admitted {
        // The hub is immutable, so a kept token cannot be sent elsewhere.
        if let (Spec::Model(new), Some(old)) = (&mut object.spec, put.old)
            && new.hub_token.is_none()
        {
            Arc::make_mut(new).hub_token.clone_from(&old.hub_token);
        }
        if let Detail::Model(detail) = &mut object.detail {
            match **detail {
                ModelDetail::Stored(_) => object.status.enter(Phase::Active, tx.now),
                // A PUT repeats a failed download.
                ModelDetail::Failed(_) => **detail = NOT_STARTED,
                ModelDetail::Awaited { .. } if object.status.state == Phase::Pending => {
                    object.status.enter(Phase::Creating, tx.now)
                }
                ModelDetail::Awaited { .. } => {}
            }
        }
        Ok(tx.write_model(object))
    }

    fn own_status(&self, object: &Object, fields: &mut StatusFields) {
        if let Some(stored) = object.stored_model() {
            fields.set("file", &stored.file);
            fields.set("license", &stored.license);
        }
        fields.set_some("license", self.license.as_ref());
    }

    fn explain(&self, _state: &State, object: &Object) -> Option<Explanation> {
        let Detail::Model(detail) = &object.detail else { return None };
        explain_model(object, detail)
    }
}

fn is_word(text: &str, punctuation: &str) -> bool {
    !text.is_empty()
        && !text.starts_with(['.', '/'])
        && text.chars().all(|c| c.is_ascii_alphanumeric() || punctuation.contains(c))
}

/// Excludes the parts of a URL that can hold a secret, because every tenant reads the catalogue.
fn is_plain_url(url: &str) -> bool {
    matches!(url.split_once("://"), Some(("http" | "https", rest)) if is_word(rest, "-._:/[]"))
}

fn is_repository(repository: &str) -> bool {
    repository.split_once('/').is_some_and(|(owner, name)| is_word(owner, "-._") && is_word(name, "-._"))
}

impl State {
    /// Returns the models that the leader has to download.
    pub fn models_to_download(&self) -> impl Iterator<Item = &Arc<Object>> {
        let is_due = |model: &&Arc<Object>| {
            current_step(self, model).is_some_and(|current| current.step == Step::DownloadingModel)
        };
        self.of_kind(Kind::Model).filter(is_due).filter(|_| self.read_only().is_none())
    }

    /// Returns the stored models whose footprint the leader has to add.
    pub fn models_without_footprint(&self) -> impl Iterator<Item = (&Object, &StoredModel)> {
        let stored = self.of_kind(Kind::Model).filter_map(|model| Some((&**model, model.stored_model()?)));
        stored.filter(|(_, stored)| stored.footprint.is_none() && self.read_only().is_none())
    }
}

impl Object {
    /// Returns the SHA-256 that the file of this model must have, and its licence; `None` while both may still come from a hub.
    pub fn expected_model(&self) -> Option<(&str, &str)> {
        let (Spec::Model(spec), Detail::Model(detail)) = (&self.spec, &self.detail) else { return None };
        match &**detail {
            ModelDetail::Stored(stored) => Some((&stored.file.sha256, &stored.license)),
            _ => spec.sha256.as_deref().zip(spec.license.as_deref()).filter(|_| spec.hub.is_none()),
        }
    }
}

impl Tx {
    fn write_model(&mut self, mut object: Object) -> Arc<Object> {
        if object.stored_model().is_some()
            && let Spec::Model(spec) = &mut object.spec
        {
            Arc::make_mut(spec).hub_token = None;
        }
        self.write(object)
    }

    pub(crate) fn record_model_file(&mut self, command: &ModelCommand) -> Outcome {
        let model =
            self.state.get(&command.urn).filter(|model| model.uid == command.uid && !model.is_deleting());
        let mut object = (**model.ok_or_else(|| Refusal::not_found(&command.urn))?).clone();
        let Detail::Model(detail) = &mut object.detail else { return Err(Refusal::not_found(&command.urn)) };
        match (&**detail, &command.detail) {
            // The leader adds the footprint to a model that an earlier release has stored.
            (ModelDetail::Stored(old), ModelDetail::Stored(new))
                if old.content == new.content && old.footprint.is_none() && new.footprint.is_some() =>
            {
                let mut completed = StoredModel { footprint: new.footprint, ..(**old).clone() };
                // That release knew no rerankers. Its endpoints must keep working, so a model in use keeps its task.
                if self.state.referrers(&command.urn).next().is_none() {
                    (completed.file.task, completed.file.reranker) = (new.file.task, new.file.reranker);
                }
                **detail = ModelDetail::Stored(Box::new(completed));
                self.write(object);
                return Ok(Answer::Accepted);
            }
            // A repeated upload changes nothing here, but gives the controllers a lost file back.
            (ModelDetail::Stored(old), ModelDetail::Stored(new)) if old.content == new.content => {
                return Ok(Answer::Accepted);
            }
            (ModelDetail::Stored(_) | ModelDetail::Failed(_), _) => {
                return Err(Refusal::conflict(message!(
                    "model.not-awaited",
                    "model {} no longer waits for a file",
                    command.urn.name()
                )));
            }
            (_, ModelDetail::Stored(_)) => object.status.enter(Phase::Active, self.now),
            (_, ModelDetail::Failed(_)) => object.status.enter(Phase::Error, self.now),
            (_, ModelDetail::Awaited { .. }) => {}
        }
        **detail = command.detail.clone();
        self.write_model(object);
        Ok(Answer::Accepted)
    }
}

fn explain_model(object: &Object, detail: &ModelDetail) -> Option<Explanation> {
    let (reason, message) = match detail {
        ModelDetail::Stored(_) => return None,
        // The cause can name addresses in the operator's network.
        ModelDetail::Failed(why) => {
            return Some(Explanation::new(
                "DownloadFailed",
                message!("model.download-failed", "The model could not be downloaded."),
                &**why,
            ));
        }
        _ if object.expected_model().is_some() => {
            ("AwaitingUpload", message!("model.not-uploaded", "The model's file has not been uploaded yet."))
        }
        ModelDetail::Awaited { percent: 0 } => (
            "Downloading",
            message!("pull.starting", "The download is starting, or waits for an earlier one."),
        ),
        ModelDetail::Awaited { percent } => {
            ("Downloading", message!("model.downloading", "The model is being downloaded ({percent} %)."))
        }
    };
    Some(Explanation::shared(reason, message))
}

#[cfg(test)]
mod tests;
