//! The spec of any kind, its references, and the checks that the [`SpecRules`] of many kinds share.
//!
//! To add a kind, see "Adding a resource kind" in CONTRIBUTING.md.

pub(crate) mod references;
mod rules;
pub(crate) mod secret;
mod shape;
mod status;
mod target;

use std::collections::BTreeSet;
use std::sync::Arc;

use rempart_api::fields::FieldRules as _;
use rempart_api::{Kind, Urn};
use serde::{Deserialize, Serialize};

use super::message::Message;
use super::object::{Detail, Object};
use super::refusal::{Faults as _, FieldError};
use super::state::State;
use super::tx::{ObjectChange, Tx};
use super::version::ClusterVersion;
pub use references::check_references;
pub use rempart_api::fields::{Link, LinkStrength, Mutability};
pub(crate) use rules::{Admission, Admitted, SpecRules, without};
pub use secret::SEALED_PREFIX;
pub use shape::{SpecError, SpecErrorKind, read_shape};
pub(crate) use status::StatusFields;
pub(crate) use target::{ReferenceTarget, has_custom_routes, is_custom_route};

/// Message for a change to an immutable field.
pub(crate) const IMMUTABLE: Message =
    message!("field.immutable", "cannot be changed after creation; delete and recreate the resource instead");

/// Message for a change that requires the instance to be off.
pub(crate) const IMMUTABLE_WHILE_ON: Message = message!(
    "field.requires-instance-off",
    "can be changed only while the instance is stopped; stop it first"
);

/// Message for a change to an address that a NIC uses.
pub(crate) const IMMUTABLE_WHILE_ATTACHED: Message = message!(
    "field.requires-unattached",
    "cannot be changed while a NIC uses it; detach it from the NIC first"
);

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
                match self { $(Spec::$kind(spec) => Arc::make_mut(spec).secrets_mut()),+ }
            }

            /// Returns whether a secret field is set, so that readers may get different views.
            pub fn has_secrets(&self) -> bool {
                !self.rules().secrets().is_empty()
            }

            /// Clears the secret field of this name.
            pub(crate) fn remove_secret(&mut self, name: &str) {
                match self { $(Spec::$kind(spec) => Arc::make_mut(spec).remove_secret(name)),+ }
            }

            /// Returns the hooks of this spec's kind.
            pub(crate) fn rules(&self) -> &dyn SpecRules {
                match self { $(Spec::$kind(spec) => &**spec),+ }
            }

            pub(crate) fn check_change(&self, old: &Spec, detail: &Detail, faults: &mut Vec<FieldError>) {
                match (self, old) {
                    $((Spec::$kind(new), Spec::$kind(old)) => {
                        let changed = new.forbidden_changes(old).into_iter();
                        faults.extend(changed.map(|pointer| FieldError::new(pointer, IMMUTABLE)));
                        new.check_change(old, detail, faults);
                    })+
                    _ => unreachable!("an object never changes its kind"),
                }
            }

            /// Every reference in the spec.
            pub fn links(&self) -> Vec<Link<'_>> {
                self.rules().links()
            }

            /// Returns the zone; `None` for kinds without one, and for a host or subnet whose zone is not set.
            pub(crate) fn zone(&self) -> Option<&str> {
                self.rules().zone().filter(|zone| !zone.is_empty())
            }

            pub(crate) fn admit(&self, tx: &mut Tx, object: Object, old_spec: Option<&Spec>, host: Option<&str>) -> Admitted {
                match self {
                    $(Spec::$kind(spec) => {
                        let old = if let Some(Spec::$kind(old)) = old_spec { Some(&**old) } else { None };
                        spec.admit(tx, object, Admission { old, old_spec, host })
                    })+
                }
            }
        }

        impl State {
            /// Returns the other resources whose views this change affects. Aggregates, such as the usage of a tenant, are left
            /// out, because they change constantly.
            pub fn dependents_of(&self, change: &ObjectChange) -> BTreeSet<Urn> {
                let mut dependents = BTreeSet::from_iter(change.versions().next().and_then(Object::manager).cloned());
                $(dependents.extend(<$spec>::dependents(self, change));)+
                dependents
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
        faults.add(pointer, message!("field.item-count", "must have {low} to {high} items; got {count}"));
    }
}

/// Records a fault unless `value` is within `low..=high`.
pub(crate) fn check_range(faults: &mut Vec<FieldError>, pointer: &str, value: u64, low: u64, high: u64) {
    if !(low..=high).contains(&value) {
        faults.add(pointer, message!("field.out-of-range", "must be between {low} and {high}; got {value}"));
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
        faults.add(pointer, message!("field.length", "must have 1 to {max} characters; got {length}"));
    }
}

/// Records a fault unless `zone` is one of the region's.
pub(crate) fn check_zone(state: &State, faults: &mut Vec<FieldError>, pointer: &str, zone: &str) {
    if rempart_api::check_zone(zone).is_err() || !state.zones().iter().any(|known| known == zone) {
        let known = state.zones().join(", ");
        let truncated: String = zone.chars().take(32).collect();
        faults.add(
            pointer,
            message!(
                "field.unknown-zone",
                "zone {truncated:?} does not exist in this region; available zones: {known}"
            ),
        );
    }
}

/// Records a fault unless `digest` is a SHA-256 in lower-case hexadecimal.
pub(crate) fn check_digest(faults: &mut Vec<FieldError>, pointer: &str, digest: &str) {
    let hexadecimal = |byte: u8| byte.is_ascii_digit() || (b'a'..=b'f').contains(&byte);
    if digest.len() != 64 || !digest.bytes().all(hexadecimal) {
        faults.add(pointer, message!("field.invalid-digest", "must be 64 lower-case hexadecimal digits"));
    }
}

/// Records a fault when an immutable field differs.
pub(crate) fn check_same<T: PartialEq>(faults: &mut Vec<FieldError>, pointer: &str, old: &T, new: &T) {
    if old != new {
        faults.add(pointer, IMMUTABLE);
    }
}

#[cfg(test)]
mod tests;
