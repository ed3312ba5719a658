//! PUTs that keep the settings or safeguards which they omit (`rempart_api::settings`, `rempart_api::safeguards`).
//!
//! The leader completes the body from the stored resource, so the log holds an ordinary PUT and the rule can change in any release.
//! That PUT is proposed as a batch that expects the version which it was completed from. It therefore undoes no concurrent write.

use rempart_api::settings::{self, SECTIONS};
use rempart_api::{ErrorCode, StringMap};
use rempart_model::{
    BatchCommand, BatchOrigin, BatchStep, Command, ExpectedVersion, FieldError, Object, Refusal, Spec, State,
    ViewOptions, view,
};
use serde_json::{Value, json};

use super::view_cache::decrypted;
use super::{Body, Call, Service, ServiceError};

/// The options for a view that no client gets.
const STORED: ViewOptions<'_> = ViewOptions {
    public_url: "",
    providers: &[],
    verb: "GET",
    operator: false,
    reader: None,
    verdicts: None,
};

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
            Call::Put { urn, body, .. } if body.stated.is_some() || !body.omitted.fields.is_empty() => {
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
        let stored = json!(view(state, &opened, STORED));
        let mut merged = if body.stated.is_some() { settings::merge(kind, &stored, &update) } else { parsed };
        for field in &body.omitted.fields {
            if let Some(value) = stored["spec"].get(field) {
                merged["spec"][field] = value.clone();
            }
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
            omitted: body.omitted.clone(),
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

/// Like [`guarded`], for a retry that admission has refused. The log must record that refusal, which it does not for a batch. The
/// command may still be accepted there, so it gets the version as its precondition.
pub(super) fn pinned(state: &State, call: &Call, mut command: Command) -> Command {
    if let (Some(existing), Command::Put(put)) = (call.kept_from(state), &mut command) {
        put.if_unmodified_since.get_or_insert(existing.resource_version);
    }
    command
}

/// Returns whether another write came before a guarded command, which then has to be completed again.
pub(super) fn is_overtaken(refusal: &Refusal) -> bool {
    refusal.code == Some(ErrorCode::PlanChanged)
}

#[test]
fn a_refused_retry_cannot_undo_a_concurrent_write() {
    use rempart_api::{Kind, Urn};
    use rempart_model::{ENVELOPE_FORMAT, Envelope, FoundCommand, PutCommand};

    use crate::replica::{mint, now};

    let urn = Urn::global(Kind::Tenant, "t");
    let spec = Spec::parse(Kind::Tenant, &json!({ "owners": ["a"] })).expect("a spec");
    let put = || {
        let (labels, annotations, extensions) = Default::default();
        let (urn, spec) = (urn.clone(), spec.clone());
        PutCommand {
            urn,
            if_unmodified_since: None,
            labels,
            annotations,
            extensions,
            spec,
            uid: mint(),
            host: None,
        }
    };
    let apply = |state: &mut State, command| {
        let (request_id, actor) = (mint(), "operator".to_owned());
        let entry = Envelope {
            format: ENVELOPE_FORMAT,
            request_id,
            actor,
            trace: None,
            address: None,
            time: now(),
            command,
        };
        state.apply(state.applied_index() + 1, &entry).outcome.is_ok()
    };
    let mut state = State::default();
    let founding = FoundCommand {
        cluster_id: mint(),
        region: "r".into(),
        zones: vec!["a".into()],
        catalogue: vec![put()],
        version: Some(rempart_model::ClusterVersion::NEWEST),
    };
    assert!(apply(&mut state, Command::Found(founding)));

    let body = Box::new(Body::placeholder().keeping_all_but(&json!({})));
    let call = Call::Put { urn: urn.clone(), if_unmodified_since: None, body };
    let retry = pinned(&state, &call, Command::Put(Box::new(put())));
    assert!(apply(&mut state.clone(), retry.clone()));
    assert!(apply(&mut state, Command::Put(Box::new(put()))));
    assert!(!apply(&mut state, retry));
}
