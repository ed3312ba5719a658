//! PUTs that keep the settings which they omit (`rempart_api::settings`), or the additions that their client cannot know
//! (`rempart_api::additions`).
//!
//! The leader completes the body from the stored resource, so the log holds an ordinary PUT and the rule can change in any release.
//! That PUT is proposed as a batch that expects the version which it was completed from. It therefore undoes no concurrent write.

use rempart_api::settings::{self, SECTIONS};
use rempart_api::{ErrorCode, StringMap};
use rempart_model::{
    BatchCommand, BatchOrigin, BatchStep, Command, ExpectedVersion, FieldError, Object, Refusal, Spec, State,
    view,
};
use serde_json::{Value, json};

use super::view_cache::decrypted;
use super::{Body, Call, Service, ServiceError};

impl Body {
    /// Makes this body keep all settings but those that the request `sent` mentions.
    #[must_use]
    pub fn keeping_all_but(self, sent: &Value) -> Body {
        let members = |section: &'static str| {
            sent[section]
                .as_object()
                .into_iter()
                .flatten()
                .map(move |(key, _)| (section.to_owned(), key.clone()))
        };
        Body { stated: Some(SECTIONS.into_iter().flat_map(members).collect()), ..self }
    }
}

impl Call {
    /// Returns the resource of which this call keeps omitted parts, if any.
    pub(super) fn kept_from<'a>(&self, state: &'a State) -> Option<&'a Object> {
        match self {
            Call::Put { urn, body, .. } if body.stated.is_some() || body.older_client.is_some() => {
                state.get(urn).map(|object| &**object)
            }
            _ => None,
        }
    }
}

impl Service {
    /// Returns `body` with the parts of `existing` that the request omits and keeps.
    pub(super) fn complete(
        &self,
        state: &State,
        existing: &Object,
        body: &Body,
    ) -> Result<Body, ServiceError> {
        // Parsing has filled in defaults, which must not count as stated.
        let parsed = json!({ "annotations": body.annotations, "extensions": body.extensions, "spec": body.spec.to_json() });
        let mut update = if body.stated.is_some() { json!({ "spec": {} }) } else { parsed.clone() };
        for (section, key) in body.stated.iter().flatten() {
            update[section][key] = parsed[section][key].clone();
        }
        // The view lacks the write-only secrets, which `apply` keeps only as long as they go to the same address.
        let opened = decrypted(&self.inner.sealer, existing)?;
        let kind = existing.urn.kind();
        let stored = json!(view(state, &opened, self.presentation("GET", false)));
        let mut merged = if body.stated.is_some() { settings::merge(kind, &stored, &update) } else { parsed };
        if let Some(client) = &body.older_client {
            client.keep_additions(kind, &stored, &mut merged);
        }
        let spec = match merged["spec"] == update["spec"] {
            true => body.spec.clone(),
            false => Spec::parse(kind, &merged["spec"])
                .map_err(|error| Refusal::invalid(vec![FieldError::new(error.pointer, error.message)]))?,
        };
        let map =
            |section: &str| serde_json::from_value::<StringMap>(merged[section].clone()).unwrap_or_default();
        Ok(Body {
            labels: body.labels.clone(),
            annotations: map("annotations"),
            extensions: map("extensions"),
            spec,
            stated: None,
            older_client: None,
        })
    }
}

/// Binds the command of a call that keeps omitted parts to the version that supplied them. Other commands are unchanged.
pub(super) fn guarded(state: &State, call: &Call, command: Command) -> Command {
    match (call.kept_from(state), command) {
        // A restored cluster accepts some PUTs of its operators before it accepts batches.
        (Some(existing), Command::Put(put)) if state.check_batches_are_accepted().is_ok() => {
            let expected =
                vec![ExpectedVersion { uid: existing.uid, resource_version: existing.resource_version }];
            Command::Batch(Box::new(BatchCommand {
                origin: BatchOrigin::Client,
                expected,
                steps: vec![BatchStep::Put(put)],
            }))
        }
        (_, command) => command,
    }
}

/// Returns whether another write came before a guarded command, which then has to be completed again.
pub(super) fn is_overtaken(refusal: &Refusal) -> bool {
    refusal.code == Some(ErrorCode::PlanChanged)
}
