//! The hooks through which a feature supplies the behaviour of its kinds.
//!
//! A hook whose omission would go unnoticed has no default. A kind that does not need it says so with [`without!`].

use std::sync::Arc;

use rempart_api::fields::FieldRules;
use rempart_api::{Phase, Reference, Urn};

use super::{Link, Spec, StatusFields};
use crate::core::explanation::{Explanation, FleetCauses, explain_deletion};
use crate::core::object::{Detail, Meters, Object};
use crate::core::ownership::Part;
use crate::core::refusal::{FieldError, Refusal};
use crate::core::state::State;
use crate::core::state::usage::UsageSums;
use crate::core::tx::{ObjectChange, Tx};

/// The behaviour of a kind. In each hook, `self` is the spec of `object`.
pub(crate) trait SpecRules: FieldRules {
    /// Validates the spec's bounds, patterns and enumerations, and its zones against the region.
    fn check(&self, state: &State, faults: &mut Vec<FieldError>);

    /// Returns the field `zone`, if the resource keeps that zone from being removed.
    fn zone(&self) -> Option<&str>;

    /// Completes a valid PUT: checks `object` against other resources, assigns its data, and writes it.
    fn admit(&self, tx: &mut Tx, object: Object, put: Admission<'_, Self>) -> Admitted
    where
        Self: Sized;

    /// Adds the amounts that `object` counts for in quotas, besides those that its row declares. They must not change unless
    /// `object` is written, because they are subtracted again later.
    fn usage(&self, state: &State, object: &Object, sums: &mut UsageSums);

    /// Returns the quantities that the tenant can be charged for; `None` while there are none. It is called when `object` is written,
    /// unless that is being deleted. [`Object::meters`] still returns the earlier quantities then.
    fn meters(&self, state: &State, object: &Object) -> Option<Meters>;

    /// Adds the kind's status fields. This runs for every read.
    fn status(&self, state: &State, object: &Object, fields: &mut StatusFields);

    /// Explains a problem of a resource whose work is done; `None` if all is well.
    fn explain(&self, state: &State, object: &Object) -> Option<Explanation>;

    /// Returns the resources of this kind whose [`status`](Self::status) or explanation can differ after the `change` of another
    /// resource, so that their watchers are woken. This runs for every change of every kind.
    fn dependents(state: &State, change: &ObjectChange) -> Vec<Urn>
    where
        Self: Sized;

    /// Returns the quantities that `object` will have once its hosts have done their work and its guest runs. Budgets count these,
    /// because only the request can be refused. Like [`usage`](Self::usage), they must not change unless `object` is written.
    fn commitment(&self, state: &State, object: &Object) -> Option<Meters> {
        self.meters(state, object)
    }

    /// Validates the form of the secrets as a client has sent them. `check` sees them only sealed.
    fn check_clear_secrets(&self, _faults: &mut Vec<FieldError>) {}

    /// Returns every reference in the spec. A kind adds those that are nested, or that can name several kinds.
    fn links(&self) -> Vec<Link<'_>> {
        self.declared_links()
    }

    /// Checks the changes from `old`, the current spec, that `#[immutable]` cannot judge.
    fn check_change(&self, _old: &Self, _detail: &Detail, _faults: &mut Vec<FieldError>)
    where
        Self: Sized,
    {
    }

    /// Refuses a deletion for reasons other than children and strong references.
    fn check_deletion(&self, _tx: &Tx, _object: &Object) -> Result<(), Refusal> {
        Ok(())
    }

    /// Returns the references that hold a literal address or block instead of a resource, with their JSON Pointers.
    fn literals(&self) -> Vec<(String, &Reference)> {
        Vec::new()
    }

    /// Returns the initial internal state of an object of this kind.
    fn new_detail(&self) -> Detail {
        Detail::None
    }

    /// Like [`status`](Self::status), for fields that follow from `object` alone. They are cached with its view.
    fn own_status(&self, _object: &Object, _fields: &mut StatusFields) {}

    /// Explains unfinished work, which includes a deletion. It takes precedence over [`explain`](Self::explain).
    fn explain_work(&self, state: &State, object: &Object, _fleet: &dyn FleetCauses) -> Option<Explanation> {
        explain_deletion(state, object)
    }

    /// Returns the resources that a composite kind consists of; `None` for other kinds.
    fn parts(&self, _state: &State, _owner: &Object) -> Option<Vec<Part>> {
        None
    }

    /// Gives a new volume of a composite resource its content.
    fn fill_volume(&self, _state: &State, _owner: &Object, _volume: &mut Object) {}
}

/// The object that a PUT has written, or its refusal.
pub(crate) type Admitted = Result<Arc<Object>, Refusal>;

/// The circumstances of a PUT.
pub(crate) struct Admission<'a, KindSpec> {
    /// The spec that is replaced; `None` for a new resource.
    pub(crate) old: Option<&'a KindSpec>,
    /// The same spec, for code that several kinds share.
    pub(crate) old_spec: Option<&'a Spec>,
    /// The host that the leader proposes.
    pub(crate) host: Option<&'a str>,
}

impl<KindSpec> Admission<'_, KindSpec> {
    /// Writes an object that needs no further work, and is therefore active at once.
    pub(crate) fn activate(self, tx: &mut Tx, mut object: Object) -> Arc<Object> {
        if self.old.is_none() {
            object.status.enter(Phase::Creating, tx.now);
        }
        object.status.enter(Phase::Active, tx.now);
        tx.write(object)
    }
}

/// Implements the named hooks of [`SpecRules`] for a kind that has no use for them.
macro_rules! without {
    ($($hook:ident),+) => { $(without!(@$hook);)+ };
    (@check) => { fn check(&self, _: &$crate::core::state::State, _: &mut Vec<$crate::core::refusal::FieldError>) {} };
    (@zone) => { fn zone(&self) -> Option<&str> { None } };
    (@admit) => {
        fn admit(
            &self, tx: &mut $crate::core::tx::Tx, object: $crate::core::object::Object, put: $crate::core::spec::Admission<'_, Self>,
        ) -> $crate::core::spec::Admitted {
            Ok(put.activate(tx, object))
        }
    };
    (@usage) => {
        fn usage(&self, _: &$crate::core::state::State, _: &$crate::core::object::Object, _: &mut $crate::core::state::usage::UsageSums) {}
    };
    (@meters) => {
        fn meters(
            &self, _: &$crate::core::state::State, _: &$crate::core::object::Object,
        ) -> Option<$crate::core::object::Meters> {
            None
        }
    };
    (@status) => {
        fn status(&self, _: &$crate::core::state::State, _: &$crate::core::object::Object, _: &mut $crate::core::spec::StatusFields) {}
    };
    (@explain) => {
        fn explain(
            &self, _: &$crate::core::state::State, _: &$crate::core::object::Object,
        ) -> Option<$crate::core::explanation::Explanation> {
            None
        }
    };
    (@dependents) => {
        fn dependents(_: &$crate::core::state::State, _: &$crate::core::tx::ObjectChange) -> Vec<rempart_api::Urn> { Vec::new() }
    };
}

pub(crate) use without;
