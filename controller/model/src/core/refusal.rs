//! Refusals of commands. They are deterministic and part of the replicated answer.

use rempart_api::{ErrorCode, ProblemSource, Urn};
use serde::{Deserialize, Serialize};

use super::message::Message;

/// The class of a refusal. The HTTP layer maps it to a status code.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum RefusalClass {
    /// The named resource does not exist.
    NotFound,
    /// The parent named in the path does not exist.
    ParentNotFound,
    /// The present state forbids it.
    Conflict,
    /// `if-unmodified-since` differs from the resource's version.
    PreconditionFailed,
    /// A bound, pattern, enumeration, immutability rule or reference.
    Invalid,
    /// The operation is allowed as such, but involves permissions that the caller does not hold.
    Forbidden,
}

/// A deterministic "no".
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Refusal {
    /// Class.
    pub class: RefusalClass,
    /// The message: object, cause and next step.
    #[serde(flatten, with = "detail")]
    pub detail: Message,
    /// Fields at fault.
    pub sources: Vec<ProblemSource>,
    /// The cause, if callers may need to recognise it.
    #[serde(skip_serializing_if = "Option::is_none", default, deserialize_with = "known_code")]
    pub code: Option<ErrorCode>,
    /// The resources that `code` describes.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub resources: Vec<Urn>,
}

/// Writes a message as `detail` and `detailId`, for the controller that forwarded the request. Released ones ignore the id.
mod detail {
    use rempart_api::message::MessageId;
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use super::Message;

    #[derive(Serialize, Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Members {
        detail: String,
        #[serde(skip_serializing_if = "Option::is_none", default)]
        detail_id: Option<MessageId>,
    }

    pub(super) fn serialize<S: Serializer>(detail: &Message, serializer: S) -> Result<S::Ok, S::Error> {
        Members { detail: detail.as_str().to_owned(), detail_id: detail.id() }.serialize(serializer)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Message, D::Error> {
        Members::deserialize(deserializer).map(|members| Message::with_id(members.detail, members.detail_id))
    }
}

/// Reads a code, and drops one that a later release added: codes need no cluster version.
fn known_code<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Option<ErrorCode>, D::Error> {
    serde_with::As::<serde_with::DefaultOnError>::deserialize(deserializer)
}

/// Maximum number of field errors in one refusal.
const MAX_FAULTS: usize = 32;

impl Refusal {
    /// Creates a refusal without a code or fields.
    pub fn new(class: RefusalClass, detail: impl Into<Message>) -> Refusal {
        Refusal { class, detail: detail.into(), sources: Vec::new(), code: None, resources: Vec::new() }
    }

    /// Refuses a request for a resource that does not exist.
    pub fn not_found(urn: &Urn) -> Refusal {
        Refusal::new(RefusalClass::NotFound, message!("resource.not-found", "{urn} does not exist"))
            .with_code(ErrorCode::NotFound, [urn.clone()])
    }

    /// Adds a code, and the resources that it describes.
    #[must_use]
    pub fn with_code(self, code: ErrorCode, resources: impl IntoIterator<Item = Urn>) -> Refusal {
        Refusal { code: Some(code), resources: resources.into_iter().collect(), ..self }
    }

    /// Names the resource whose fields are at fault, for a request that writes several.
    pub(crate) fn about(self, urn: &Urn) -> Refusal {
        if self.sources.is_empty() {
            self
        } else {
            Refusal { detail: message!(_, "{urn}: {}", self.detail), ..self }
        }
    }

    /// Creates a conflict with the current state.
    pub fn conflict(detail: impl Into<Message>) -> Refusal {
        Refusal::new(RefusalClass::Conflict, detail)
    }

    /// Creates a conflict between the current state and the field at `pointer`.
    pub(crate) fn conflict_at(pointer: impl Into<String>, why: impl Into<Message>) -> Refusal {
        Refusal::from_field_errors(RefusalClass::Conflict, vec![FieldError::new(pointer, why)])
    }

    pub(crate) fn forbidden(detail: impl Into<Message>) -> Refusal {
        Refusal::new(RefusalClass::Forbidden, detail)
    }

    /// Creates a validation refusal from field errors.
    pub fn invalid(faults: Vec<FieldError>) -> Refusal {
        Refusal::from_field_errors(RefusalClass::Invalid, faults)
    }

    /// Creates a validation refusal for the field at `pointer`.
    pub(crate) fn invalid_at(pointer: impl Into<String>, why: impl Into<Message>) -> Refusal {
        Refusal::invalid(vec![FieldError::new(pointer, why)])
    }

    /// Combines field errors into one refusal. The list is truncated, because refusals are stored for retries.
    pub(crate) fn from_field_errors(class: RefusalClass, mut faults: Vec<FieldError>) -> Refusal {
        let untold = faults.len().saturating_sub(MAX_FAULTS);
        faults.truncate(MAX_FAULTS);
        let mut detail = Message::join(
            faults.iter().map(|fault| message!("field.invalid", "{}: {}", fault.pointer, fault.message)),
            "; ",
        );
        if untold > 0 {
            detail = message!("list.further-items", "{detail}; and {untold} more");
        }
        // One that is final takes precedence over one that ends by itself.
        let codes = faults.iter().filter_map(|fault| fault.code);
        let code = codes.min_by_key(|code| *code == ErrorCode::NotReleased);
        let coded = faults.iter().filter(|fault| fault.code == code);
        let resources = coded.flat_map(|fault| fault.resources.clone()).collect();
        let sources = faults
            .into_iter()
            .map(|fault| ProblemSource {
                parameter: fault
                    .pointer
                    .rsplit('/')
                    .find(|part| part.parse::<usize>().is_err())
                    .unwrap_or_default()
                    .chars()
                    .take(64)
                    .collect(),
                pointer: fault.pointer,
            })
            .collect();
        Refusal { class, detail, sources, code, resources }
    }

    /// Refuses one of several writes that the caller may not make.
    pub fn no_permission(verb: &str, urn: &Urn) -> Refusal {
        let why = message!(
            "workflow.no-permission",
            "you do not have permission to {verb} {urn}; ask an owner of the tenant"
        );
        Refusal::forbidden(why).with_code(ErrorCode::PermissionDenied, [])
    }
}

/// A field that breaks a rule or conflicts with the current state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FieldError {
    /// JSON Pointer into the request body.
    pub pointer: String,
    /// The rule, and the offending value.
    pub message: Message,
    code: Option<ErrorCode>,
    resources: Vec<Urn>,
}

impl FieldError {
    /// A fault at `pointer`.
    pub fn new(pointer: impl Into<String>, why: impl Into<Message>) -> FieldError {
        FieldError { pointer: pointer.into(), message: why.into(), code: None, resources: Vec::new() }
    }

    pub(crate) fn with_code(self, code: ErrorCode, resources: impl IntoIterator<Item = Urn>) -> FieldError {
        FieldError { code: Some(code), resources: resources.into_iter().collect(), ..self }
    }

    /// A fault in an extension.
    pub(crate) fn extension(name: &str, why: impl Into<Message>) -> FieldError {
        FieldError::new(format!("/extensions/{}", name.replace('/', "~1")), why)
    }
}

/// The field errors of a request, which are collected so that one refusal names them all.
pub(crate) trait Faults {
    fn add(&mut self, pointer: impl Into<String>, why: impl Into<Message>);
    fn into_result(self) -> Result<(), Refusal>;
}

impl Faults for Vec<FieldError> {
    fn add(&mut self, pointer: impl Into<String>, why: impl Into<Message>) {
        self.push(FieldError::new(pointer, why));
    }

    fn into_result(self) -> Result<(), Refusal> {
        if self.is_empty() { Ok(()) } else { Err(Refusal::invalid(self)) }
    }
}

/// Maximum number of blocking resources named in a refusal.
pub(crate) const MAX_LISTED: usize = 5;

/// Formats the first few names as a list.
pub(crate) fn list_names(mut all: impl Iterator<Item = String>) -> Message {
    let some = all.by_ref().take(MAX_LISTED).collect::<Vec<_>>().join(", ");
    if all.next().is_some() { message!("list.and-others", "{some} and others") } else { some.into() }
}
