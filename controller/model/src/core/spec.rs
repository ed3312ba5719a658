//! The spec of any kind, and the hooks through which each feature supplies the rules of its kinds.
//!
//! To add a kind, see "Adding a resource kind" in CONTRIBUTING.md.

pub(crate) mod references;
pub(crate) mod secret;
mod shape;
mod target;

use std::borrow::Cow;
use std::sync::Arc;

use rempart_api::{Kind, Reference};
use serde::{Deserialize, Serialize};

use super::object::{Detail, Object};
use super::refusal::FieldError;
use super::state::State;
use super::version::ClusterVersion;
pub use references::check_references;
pub use secret::SEALED_PREFIX;
pub use shape::{SpecError, SpecErrorKind, read_shape};
pub(crate) use target::ReferenceTarget;

/// The kind-specific hooks of a spec. The defaults suit a plain record.
pub(crate) trait SpecRules {
    /// Validates the spec's bounds, patterns and enumerations, and its zones against the region.
    fn check(&self, state: &State, faults: &mut Vec<FieldError>);

    /// Checks immutable fields against `old`, the current spec.
    fn check_change(&self, _old: &Self, _detail: &Detail, _faults: &mut Vec<FieldError>) {}

    /// Every reference in the spec.
    fn links(&self) -> Vec<Link<'_>> {
        Vec::new()
    }

    /// Returns the references that hold a literal address or block instead of a resource, with their JSON Pointers.
    fn literals(&self) -> Vec<(String, &Reference)> {
        Vec::new()
    }

    /// Returns the secret fields by name. Only the owner and the host may read them; `State` stores them sealed.
    fn secrets(&mut self) -> Vec<(&'static str, &mut Box<str>)> {
        Vec::new()
    }

    /// Returns the initial internal state of an object of this kind.
    fn new_detail(&self) -> Detail {
        Detail::None
    }

    /// Returns the resources that a composite kind consists of; `None` for other kinds.
    fn parts(&self, _state: &State, _owner: &Object) -> Option<Vec<super::ownership::Part>> {
        None
    }

    /// Returns the status fields that follow from the spec alone, by their JSON names.
    fn derived_status(&self) -> Vec<(&'static str, serde_json::Value)> {
        Vec::new()
    }
}

/// A reference in a spec, with its constraints.
#[derive(Debug, Clone)]
pub struct Link<'a> {
    /// JSON Pointer of the field.
    pub pointer: Cow<'static, str>,
    /// As sent.
    pub reference: &'a Reference,
    /// Kind it must name.
    pub kind: Kind,
    /// The existence constraint on the target.
    pub strength: LinkStrength,
    /// The mutability of the reference.
    pub mutability: Mutability,
    /// The target may have no other user. For strong references only.
    pub exclusive: bool,
}

/// The mutability of a reference. Another spelling of the same target is not a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mutability {
    /// Mutable at any time.
    Mutable,
    /// Mutable only while the instance is off.
    ImmutableWhileOn,
    /// Immutable.
    Immutable,
    /// Immutable once set.
    ImmutableOnceSet,
}

/// Message for a change to an immutable field.
pub(crate) const IMMUTABLE: &str =
    "cannot be changed after creation; delete and recreate the resource instead";

/// Message for a change that requires the instance to be off.
pub(crate) const IMMUTABLE_WHILE_ON: &str =
    "can be changed only while the instance is stopped; stop it first";

/// Message for a change to an address that a NIC uses.
pub(crate) const IMMUTABLE_WHILE_ATTACHED: &str =
    "cannot be changed while a NIC uses it; detach it from the NIC first";

impl<'a> Link<'a> {
    pub(crate) fn new(
        pointer: impl Into<Cow<'static, str>>,
        reference: &'a Reference,
        kind: Kind,
        strength: LinkStrength,
    ) -> Link<'a> {
        Link {
            pointer: pointer.into(),
            reference,
            kind,
            strength,
            mutability: Mutability::Mutable,
            exclusive: false,
        }
    }

    pub(crate) fn exclusive(self) -> Link<'a> {
        Link { exclusive: true, ..self }
    }

    pub(crate) fn fixed_once_set(self) -> Link<'a> {
        Link { mutability: Mutability::ImmutableOnceSet, ..self }
    }

    pub(crate) fn fixed(self) -> Link<'a> {
        Link { mutability: Mutability::Immutable, ..self }
    }

    pub(crate) fn fixed_while_on(self) -> Link<'a> {
        Link { mutability: Mutability::ImmutableWhileOn, ..self }
    }
}

/// The existence constraint of a reference (the API contract's reference tables).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LinkStrength {
    /// The target must exist when the reference is made, and cannot be deleted while the referrer exists.
    Strong,
    /// The target must exist when the reference is made. It may be deleted later, which leaves the reference dangling.
    AtPut,
    /// The target must exist when the reference is made, and the needed data is copied at that time.
    Copied,
    /// The target need not exist.
    Weak,
}

/// Defines [`Spec`] with one variant per kind, and dispatches to its [`SpecRules`].
macro_rules! specs {
    ($($kind:ident($spec:ty)),+ $(,)?) => {
        /// Desired state of a resource of any kind. Shared, not copied, between versions of an object that differ only in status.
        #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
        #[serde(tag = "kind", content = "spec", rename_all = "kebab-case")]
        #[allow(missing_docs)] // each is its own type's
        pub enum Spec {
            $($kind(Arc<$spec>)),+
        }

        $(impl From<$spec> for Spec {
            fn from(spec: $spec) -> Spec {
                Spec::$kind(Arc::new(spec))
            }
        })+

        impl Spec {
            /// The kind it is a spec of.
            pub fn kind(&self) -> Kind {
                match self { $(Spec::$kind(_) => Kind::$kind),+ }
            }

            /// Reads a client's `spec` for `kind`. The error points at the field.
            pub fn parse(kind: Kind, json: &serde_json::Value) -> Result<Spec, SpecError> {
                match kind {
                    $(Kind::$kind => shape::read_spec::<$spec>(kind, json).map(Spec::from),)+
                }
            }

            /// Writes it as a client sees it: without its kind.
            pub(crate) fn write<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                match self { $(Spec::$kind(spec) => spec.serialize(serializer)),+ }
            }

            /// Returns the spec as a client sees it, as a JSON value.
            pub fn to_json(&self) -> serde_json::Value {
                let json = self.write(serde_json::value::Serializer);
                json.unwrap_or_else(|error| unreachable!("specs are plain data: {error}"))
            }

            /// Fields to be sealed before the spec is proposed, and unsealed before it is shown or sent to a host, by
            /// name below `/spec`. Only those that are set.
            pub fn secrets_mut(&mut self) -> Vec<(&'static str, &mut Box<str>)> {
                match self { $(Spec::$kind(spec) => Arc::make_mut(spec).secrets()),+ }
            }

            pub(crate) fn check(&self, state: &State, faults: &mut Vec<FieldError>) {
                match self { $(Spec::$kind(spec) => spec.check(state, faults)),+ }
            }

            pub(crate) fn check_change(&self, old: &Spec, detail: &Detail, faults: &mut Vec<FieldError>) {
                match (self, old) {
                    $((Spec::$kind(new), Spec::$kind(old)) => new.check_change(old, detail, faults),)+
                    _ => unreachable!("an object never changes its kind"),
                }
            }

            /// Every reference in the spec.
            pub fn links(&self) -> Vec<Link<'_>> {
                match self { $(Spec::$kind(spec) => spec.links()),+ }
            }

            pub(crate) fn literals(&self) -> Vec<(String, &Reference)> {
                match self { $(Spec::$kind(spec) => spec.literals()),+ }
            }

            pub(crate) fn new_detail(&self) -> Detail {
                match self { $(Spec::$kind(spec) => spec.new_detail()),+ }
            }

            pub(crate) fn parts(&self, state: &State, owner: &Object) -> Option<Vec<super::ownership::Part>> {
                match self { $(Spec::$kind(spec) => spec.parts(state, owner)),+ }
            }

            pub(crate) fn derived_status(&self) -> Vec<(&'static str, serde_json::Value)> {
                match self { $(Spec::$kind(spec) => spec.derived_status()),+ }
            }
        }
    };
}

rempart_api::with_spec_types!(specs);

/// Records a fault unless a list has `low..=high` items.
pub(crate) fn check_count(
    faults: &mut Vec<FieldError>,
    pointer: &str,
    count: usize,
    low: usize,
    high: usize,
) {
    if !(low..=high).contains(&count) {
        faults.push(FieldError::new(pointer, format!("must have {low} to {high} items; got {count}")));
    }
}

/// Records a fault unless `value` is within `low..=high`.
pub(crate) fn check_range(faults: &mut Vec<FieldError>, pointer: &str, value: u64, low: u64, high: u64) {
    if !(low..=high).contains(&value) {
        faults.push(FieldError::new(pointer, format!("must be between {low} and {high}; got {value}")));
    }
}

/// Longest subject, in characters: an issuer's prefix of 32, a colon, and the 255 that OpenID Connect lets a subject have.
pub(crate) fn max_subject_length(state: &State) -> usize {
    if state.core.version >= ClusterVersion::WITH_LONG_SUBJECTS { 288 } else { 128 }
}

/// Records a fault unless `text` has 1..=max characters.
pub(crate) fn check_text(faults: &mut Vec<FieldError>, pointer: impl Into<String>, text: &str, max: usize) {
    let length = text.chars().count();
    if length == 0 || length > max {
        faults.push(FieldError::new(pointer, format!("must have 1 to {max} characters; got {length}")));
    }
}

/// Records a fault unless `zone` is one of the region's.
pub(crate) fn check_zone(state: &State, faults: &mut Vec<FieldError>, pointer: &str, zone: &str) {
    if rempart_api::check_zone(zone).is_err() || !state.zones().iter().any(|known| known == zone) {
        let known = state.zones().join(", ");
        let truncated: String = zone.chars().take(32).collect();
        faults.push(FieldError::new(
            pointer,
            format!("zone {truncated:?} does not exist in this region; available zones: {known}"),
        ));
    }
}

/// Records a fault unless `digest` is a SHA-256 in lower-case hexadecimal.
pub(crate) fn check_digest(faults: &mut Vec<FieldError>, pointer: &str, digest: &str) {
    let hexadecimal = |byte: u8| byte.is_ascii_digit() || (b'a'..=b'f').contains(&byte);
    if digest.len() != 64 || !digest.bytes().all(hexadecimal) {
        faults.push(FieldError::new(pointer, "must be 64 lower-case hexadecimal digits"));
    }
}

/// Records a fault when an immutable field differs.
pub(crate) fn check_same<T: PartialEq>(faults: &mut Vec<FieldError>, pointer: &str, old: &T, new: &T) {
    if old != new {
        faults.push(FieldError::new(pointer, IMMUTABLE));
    }
}

/// Returns the zone in a spec; `None` for kinds without one, and for a host whose zone is not set yet.
pub(crate) fn zone_of(spec: &Spec) -> Option<&str> {
    let zone: &str = match spec {
        Spec::Host(host) => &host.zone,
        Spec::Instance(instance) => &instance.zone,
        Spec::Subnet(subnet) => &subnet.zone,
        Spec::NatGateway(gateway) => &gateway.zone,
        _ => return None,
    };
    (!zone.is_empty()).then_some(zone)
}

#[cfg(test)]
mod tests;
