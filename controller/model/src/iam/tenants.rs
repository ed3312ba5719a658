//! Rules for tenants and workspace quotas.

use std::collections::BTreeMap;

use rempart_api::Urn;
use rempart_api::tenancy::{TenantSpec, WorkspaceQuotaSpec};

use crate::core::object::Object;
use crate::core::refusal::{Faults as _, FieldError, Refusal};
use crate::core::spec::{
    Admission, Admitted, SpecRules, StatusFields, check_text, max_subject_length, without,
};
use crate::core::state::State;
use crate::core::state::provider_networks::granted_tenants;
use crate::core::tx::{ObjectChange, Tx};

/// Maximum length of a tenant's subject allowlist.
const MAX_SUBJECTS: usize = 1024;

impl SpecRules for TenantSpec {
    without!(zone, usage, meters, explain);

    fn check(&self, state: &State, faults: &mut Vec<FieldError>) {
        if self.owners.is_empty() || self.owners.len() > 256 {
            faults.add(
                "/spec/owners",
                message!("role.subject-count", "must have 1 to 256 subjects; got {}", self.owners.len()),
            );
        }
        for (position, owner) in self.owners.iter().enumerate() {
            check_text(faults, format!("/spec/owners/{position}"), owner, max_subject_length(state));
        }
        let subjects = self.subjects.as_deref().unwrap_or_default();
        if subjects.len() > MAX_SUBJECTS {
            let why = message!(
                "role.too-many-subjects",
                "must have at most {MAX_SUBJECTS} subjects; got {}",
                subjects.len()
            );
            faults.add("/spec/subjects", why);
        }
        for (position, subject) in subjects.iter().enumerate() {
            check_text(faults, format!("/spec/subjects/{position}"), subject, max_subject_length(state));
        }
    }

    fn admit(&self, tx: &mut Tx, object: Object, put: Admission<'_, Self>) -> Admitted {
        // Grants name their tenants, so a new tenant would inherit those of a deleted one.
        if let Some(offer) = tx.state.provider_offers(object.urn.name()).next().filter(|_| put.old.is_none())
        {
            return Err(Refusal::conflict(message!(
                "tenant.earlier-grant",
                "provider network {} still has a grant for an earlier tenant of this name; remove that grant first",
                offer.name
            )));
        }
        Ok(put.activate(tx, object))
    }

    fn status(&self, state: &State, object: &Object, fields: &mut StatusFields) {
        add_usage(state, object.urn.name(), "", fields);
        fields.set_list("providerNetworks", state.provider_offers(object.urn.name()));
    }

    fn dependents(_state: &State, change: &ObjectChange) -> Vec<Urn> {
        change.versions_of_spec().flat_map(granted_tenants).collect()
    }
}

impl SpecRules for WorkspaceQuotaSpec {
    without!(check, zone, admit, usage, meters, explain, dependents);

    fn status(&self, state: &State, object: &Object, fields: &mut StatusFields) {
        add_usage(state, object.urn.tenant(), object.urn.name(), fields);
    }
}

fn add_usage(state: &State, tenant: &str, workspace: &str, fields: &mut StatusFields) {
    let (extended, usage): (BTreeMap<_, _>, _) =
        state.usage(tenant, workspace).into_iter().partition(|(item, _)| item.is_extended());
    fields.set("usage", usage);
    fields.set_some("extendedUsage", Some(extended).filter(|items| !items.is_empty()));
}
