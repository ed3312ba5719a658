//! The rules that a spec declares on its fields. `#[field_rules]` turns them into schema extensions, and into [`FieldRules`] for the server.
//!
//! | attribute | meaning |
//! |---|---|
//! | `#[immutable]` | an update cannot change the field, so Terraform replaces the resource |
//! | `#[reference(Nic, Strong, exclusive, fixed)]` | the [`Kind`] that the field names, its [`LinkStrength`], and any methods of [`Link`] |
//! | `#[secret(WriteOnly)]` | the field is stored and shown according to its [`Secrecy`], and kept out of plans and from assistants |
//!
//! Refusals list their fields in the order of the declarations, and are stored, so released fields keep their order.

use std::borrow::Cow;

use crate::compute::VolumeReference;
use crate::{Kind, Reference};

/// The declared rules of a spec's top-level fields.
#[diagnostic::on_unimplemented(note = "put #[field_rules] above the #[derive] of the spec")]
pub trait FieldRules {
    /// Returns the references in the fields that have `#[reference]`.
    fn declared_links(&self) -> Vec<Link<'_>>;

    /// Returns the JSON Pointers of the `#[immutable]` fields that differ from `old`.
    fn forbidden_changes(&self, old: &Self) -> Vec<&'static str>
    where
        Self: Sized;

    /// Returns the `#[secret]` fields that are set.
    fn secrets(&self) -> Vec<(&'static str, Secrecy)>;

    /// Returns the texts of those that are stored sealed.
    fn secrets_mut(&mut self) -> Vec<(&'static str, &mut Box<str>)>;

    /// Clears the secret field of this name.
    fn remove_secret(&mut self, name: &str);
}

/// The callers to whom the API returns a secret field.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Secrecy {
    /// Nobody. An update that omits the field keeps it.
    WriteOnly,
    /// Those who may change the resource.
    WritersOnly,
    /// The same, for a URL that may itself grant access, such as a pre-signed one. It is not sealed, because `apply` validates it.
    CapabilityUrl,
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
    /// Other fields of the spec may name the same target, although the reference is strong.
    pub repeatable: bool,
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

impl<'a> Link<'a> {
    /// Creates a link that is mutable and not exclusive.
    pub fn new(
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
            repeatable: false,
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

type Pointer = Cow<'static, str>;

/// The type of a field that holds references.
pub(crate) trait References {
    fn visit<'a>(&'a self, pointer: Pointer, each: &mut impl FnMut(Pointer, &'a Reference));
}

impl References for Reference {
    fn visit<'a>(&'a self, pointer: Pointer, each: &mut impl FnMut(Pointer, &'a Reference)) {
        each(pointer, self);
    }
}

impl References for VolumeReference {
    fn visit<'a>(&'a self, pointer: Pointer, each: &mut impl FnMut(Pointer, &'a Reference)) {
        each([&pointer, "/deviceRef"].concat().into(), &self.device_ref);
    }
}

impl<T: References> References for [T] {
    fn visit<'a>(&'a self, pointer: Pointer, each: &mut impl FnMut(Pointer, &'a Reference)) {
        self.iter().enumerate().for_each(|(at, item)| item.visit(format!("{pointer}/{at}").into(), each));
    }
}
