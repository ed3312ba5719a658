//! Rules for migrations. `fleet::migration` checks whether the resource can move.

use rempart_api::migration::MigrationSpec;

use crate::core::explanation::{Explanation, FleetCauses};
use crate::core::object::{Detail, Object};
use crate::core::refusal::{Faults as _, FieldError, Refusal};
use crate::core::spec::{Admission, Admitted, SpecRules, StatusFields, without};
use crate::core::state::State;
use crate::core::tx::Tx;

impl SpecRules for MigrationSpec {
    without!(zone, usage, meters, status, explain, dependents);

    fn check(&self, _state: &State, faults: &mut Vec<FieldError>) {
        if !(1..=512).contains(&self.resource.len()) {
            faults.add(
                "/spec/resource",
                message!(
                    "migration.resource-required",
                    "must be the full name or the UID of an instance or volume"
                ),
            );
        }
        for (pointer, name) in [("/spec/host", &self.host), ("/spec/pool", &self.pool)] {
            let error = name.as_deref().and_then(|name| rempart_api::check_short_name(name).err());
            faults.extend(error.map(|error| FieldError::new(pointer, error.to_string())));
        }
        if self.bandwidth_mib.is_some_and(|limit| !(1..=1_000_000).contains(&limit)) {
            faults
                .add("/spec/bandwidthMiB", message!("migration.bandwidth", "must be between 1 and 1000000"));
        }
    }

    fn new_detail(&self) -> Detail {
        Detail::Migration(Box::default())
    }

    fn admit(&self, tx: &mut Tx, object: Object, put: Admission<'_, Self>) -> Admitted {
        match tx.state.get(&object.urn).map(|stored| stored.status.clone()) {
            // A PUT changes only the labels of a migration, never its state.
            Some(status) => Ok(tx.write(Object { status, ..object })),
            None => tx.admit_new_migration(object, self, put.host),
        }
    }

    fn check_deletion(&self, tx: &Tx, object: &Object) -> Result<(), Refusal> {
        tx.check_no_unfinished_migration(object)
    }

    fn own_status(&self, object: &Object, fields: &mut StatusFields) {
        let Detail::Migration(detail) = &object.detail else { return };
        fields.set_members(&detail.progress);
    }

    fn explain_work(&self, state: &State, object: &Object, _fleet: &dyn FleetCauses) -> Option<Explanation> {
        let Detail::Migration(detail) = &object.detail else { return None };
        super::explain::explain(state, detail)
    }
}
