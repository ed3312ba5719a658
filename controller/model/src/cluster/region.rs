//! Changes to the region's zones, which operators make when a server room opens or closes.
//!
//! Invariants: [`crate::Core::zones`] equal those of the region object, and every object with a zone is in one of them.

use std::collections::BTreeSet;
use std::sync::Arc;

use rempart_api::region::RegionSpec;
use rempart_api::{Kind, Urn};

use crate::core::command::PutCommand;
use crate::core::object::{Detail, Object};
use crate::core::refusal::{Faults as _, FieldError, Refusal, list_names};
use crate::core::spec::{Admission, Admitted, SpecRules, check_count, without};
use crate::core::state::State;
use crate::core::tx::Tx;

impl Tx {
    /// Checks that a PUT names the founding region, the only one, and has no labels or annotations.
    pub(crate) fn check_region(&self, put: &PutCommand, faults: &mut Vec<FieldError>) {
        let region = &*self.state.core.region;
        if put.urn.name() != region {
            let why = format!(
                "must be {region}, the only region of this control plane; other regions cannot be created or changed here"
            );
            faults.add("/metadata/name", why);
        }
        for (pointer, map) in [("/labels", &put.labels), ("/annotations", &put.annotations)] {
            if !map.is_empty() {
                faults.add(pointer, "are not supported on a region; omit them");
            }
        }
    }

    /// Refuses to remove a zone that is not empty. Scans all objects of zonal kinds, but only if a zone is being removed.
    pub(crate) fn check_left_zones(
        &self,
        urn: &Urn,
        old: &RegionSpec,
        new: &RegionSpec,
    ) -> Result<(), Refusal> {
        let left = old.available_zones.iter().filter(|zone| !new.available_zones.contains(zone));
        for zone in left {
            let mut in_zone = objects_in_zone(&self.state, zone).peekable();
            if in_zone.peek().is_some() {
                return Err(Refusal::conflict(format!(
                    "zone {zone:?} cannot be removed from {urn} because it contains {}; empty the zone first",
                    list_names(in_zone.map(|object| object.urn.to_string()))
                )));
            }
        }
        Ok(())
    }
}

/// Everything in a zone, hosts first.
fn objects_in_zone<'a>(state: &'a State, zone: &'a str) -> impl Iterator<Item = &'a Object> + 'a {
    let kinds = [Kind::Host].into_iter().chain(Kind::stored().filter(|kind| *kind != Kind::Host));
    let all = kinds.flat_map(|kind| state.of_kind(kind)).map(|object| &**object);
    all.filter(move |object| object.spec.zone() == Some(zone))
}

impl SpecRules for RegionSpec {
    without!(zone, usage, meters, status, explain, dependents);

    fn check(&self, _state: &State, faults: &mut Vec<FieldError>) {
        check_count(faults, "/spec/availableZones", self.available_zones.len(), 1, 32);
        for (position, zone) in self.available_zones.iter().enumerate() {
            if let Err(error) = rempart_api::check_zone(zone) {
                faults.add(format!("/spec/availableZones/{position}"), error.to_string());
            }
        }
    }

    // Duplicates are checked only on changes, because founding never checked them.
    fn check_change(&self, _old: &Self, _detail: &Detail, faults: &mut Vec<FieldError>) {
        let mut before = BTreeSet::new();
        for (position, zone) in self.available_zones.iter().enumerate() {
            if !before.insert(zone) {
                faults.add(
                    format!("/spec/availableZones/{position}"),
                    message!("field.listed-twice", "is listed more than once"),
                );
            }
        }
    }

    fn admit(&self, tx: &mut Tx, mut object: Object, put: Admission<'_, Self>) -> Admitted {
        if let Some(old) = put.old {
            tx.check_left_zones(&object.urn, old, self)?;
            tx.state.core.zones = Arc::new(self.available_zones.clone());
            // The view fills in the providers.
            object.spec = RegionSpec { providers: Vec::new(), ..self.clone() }.into();
        }
        Ok(put.activate(tx, object))
    }

    fn check_deletion(&self, _tx: &Tx, object: &Object) -> Result<(), Refusal> {
        Err(Refusal::conflict(message!(
            "resource.undeletable",
            "{} cannot be deleted: a region exists as long as its cluster",
            object.urn
        )))
    }
}
